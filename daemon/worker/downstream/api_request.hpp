// A request for the API itself, over HTTP/1.1 or HTTP/2. It is collected completely, then answered from the
// view.
#pragma once

#include <string>
#include <string_view>

#include "daemon/api/api.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/downstream/client.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class ApiRequest {
 public:
  // Both return false if the body is, or will be, larger than limits::api_body_bytes.
  [[nodiscard]] bool begin(const http::RequestHead&, const Client&);
  [[nodiscard]] bool add(std::string_view body);
  // The results of waiting, for a response that could not be sent at once.
  struct Since {
    bool waited = false;
    const api::Stats* stats = nullptr;
  };
  [[nodiscard]] api::Response answer(const Context&, const Since&) const;

  [[nodiscard]] const Client& client() const { return *client_; }
  [[nodiscard]] const std::string& authority() const { return authority_; }
  [[nodiscard]] bool takes_trailers() const { return takes_trailers_; }

 private:
  std::string method_, target_, authority_, body_, last_event_id_;
  bool takes_trailers_ = false;
  const Client* client_ = nullptr;  // of the connection, which outlives its requests
};

// Whether the response is a stream. A response to HEAD has no body, so it is not a stream.
[[nodiscard]] inline bool has_no_end(api::Later later) {
  return later == api::Later::stream || later == api::Later::logs;
}

// The response to an API request whose body is too large.
[[nodiscard]] api::Problem api_body_too_large();

// The head of a response that ringside generates. Its string views point into the response. No body follows
// if the response has none.
[[nodiscard]] http::ResponseHead head_of(const api::Response&);
class Downstream;
// Sends a complete response that ringside generated. `to_head`: without its body.
void send_whole(Downstream&, const api::Response&, bool to_head);

}  // namespace ringside::worker
