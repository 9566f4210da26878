// Builds the request line and headers for one attempt. This node's app gets headers that describe the
// request, another ringside gets the forwarding metadata, and a ringpop-node gets the headers that its app
// may need.
//
// A view is a snapshot of the cluster's members and hash ring. A stage is request middleware. A pin keeps a
// key on the member whose app serves it, even if the hash ring names another owner.
#pragma once

#include <cassert>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/forward/request.hpp"
#include "daemon/security/tokens.hpp"
#include "daemon/worker/exchange/context.hpp"
#include "daemon/worker/exchange/incoming_request.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class UpstreamHead {
 public:
  enum class Towards : unsigned char { app, ringside, ringpop_node };  // the kind of receiver

  // Computes the values that all attempts of a new request share: the encoded key and Via.
  void begin(const Context&, const IncomingRequest&);
  // Replaces the previous attempt's head. `detour` is true if the attempt goes to a member that will relay it
  // to the owner.
  void compose(Towards, Context&, const IncomingRequest&, const forward::Request&, bool body_ended,
               bool detour);

  // The connection that sends the head may change its framing and keep_alive.
  [[nodiscard]] http::RequestHead& get() { return head_; }
  [[nodiscard]] const http::RequestHead& get() const { return head_; }
  [[nodiscard]] const std::string& key() const { return key_; }  // encoded for a header

  // --- for stages to use once compose() has built a head

  // Adds a header without copying it, so `value` must stay valid until the attempt ends.
  void add(std::string_view name, std::string_view value, http::Name known = http::Name::ringside) {
    head_.fields.push_back({name, value, known});
  }
  // The result remains valid for as long as the head does.
  [[nodiscard]] std::string_view app_origin() const { return view_->app_settings.origin; }
  void remove(http::Name);  // removes a header that the client sent
  // Drops optional headers if the head is too large. Call after the last add() or remove().
  void trim_to_fit() { fit_head(head_, client_fields_); }

  bool wants_kept_connection = false;  // reuse a connection even if the request is unsafe to retry

 private:
  void add_metadata(const IncomingRequest&, const Context&, const forward::Request&, int hops, bool detour);
  void add_timeout_and_retries(const IncomingRequest&, const Context&, const forward::Request&);
  void add_app_headers(const IncomingRequest&, Context&, const forward::Request&, bool body_ended);

  friend class UpstreamHeads;
  http::RequestHead head_;
  std::size_t client_fields_ = 0;  // number of leading headers in `head_` that came from the client
  // Keeps the View that compose() used alive, because the head points into it and may be sent after the
  // worker has received a new View.
  api::ViewPtr view_;
  // Storage for the header values of `head_`.
  std::string key_, binary_key_, via_, hops_, timeout_, metadata_, retry_, response_timeout_, check_,
      session_, pin_time_, owner_since_, deadline_;
  std::int64_t printed_owner_since_ =
      0;  // the number formatted in `owner_since_`; cached because most keys share it
  security::AppTokenPtr app_token_;
};

// A pool of unused heads, so that idle connections don't hold one and requests can reuse earlier allocations.
class UpstreamHeads {
 public:
  [[nodiscard]] std::unique_ptr<UpstreamHead> take() {
    if (unused_heads_.empty()) return std::make_unique<UpstreamHead>();
    auto head = std::move(unused_heads_.back());
    unused_heads_.pop_back();
    return head;
  }
  void give_back(std::unique_ptr<UpstreamHead> head) {
    assert(head != nullptr);
    unused_heads_.push_back(std::move(head));
  }
  // Drops the unused heads' references to old views, so that those can be freed.
  void release_views() {
    for (const auto& head : unused_heads_) head->view_.reset();
  }

 private:
  std::vector<std::unique_ptr<UpstreamHead>> unused_heads_;
};

}  // namespace ringside::worker
