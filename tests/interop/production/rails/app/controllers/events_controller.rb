class EventsController < ApplicationController
  def handle
    event = request.headers["Ringside-Socket-Event"]
    return render plain: form_authenticity_token if request.get? && !event

    body = request.raw_post.to_s
    response.headers["Ringside-State"] = "#{request.headers["Ringside-State"]}#{event || request.path}:#{body.unpack1("H*")};"
    render body: event == "message" ? body : "", content_type: request.media_type || "text/plain"
  end
end
