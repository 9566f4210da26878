// Builds the request head of an attempt. This node's app gets fields that describe the request, another
// ringside gets the forwarding metadata, and a ringpop-node gets the fields that its app may need.
#pragma once

#include <cassert>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/forward/request.hpp"
#include "daemon/security/tokens.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/request/incoming_request.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class UpstreamHead {
 public:
  enum class Towards : unsigned char { app, ringside, ringpop_node };

  // Starts a new request. Its key and Via are the same for all attempts.
  void begin(const Context&, const IncomingRequest&);
  // Replaces the previous attempt's head. `detour`: it goes to a member that relays it to the owner.
  void compose(Towards, Context&, const IncomingRequest&, const forward::Request&, bool body_ended,
               bool detour);

  // The connection that sends it may change the framing and keep_alive.
  [[nodiscard]] http::RequestHead& get() { return head_; }
  // For a request that is answered here without a head (worker/state/state_call.hpp).
  void count_hops(const IncomingRequest& request) { hops_ = std::to_string(request.passport.hops); }
  [[nodiscard]] const std::string& key() const { return key_; }    // encoded as a field value
  [[nodiscard]] const std::string& hops() const { return hops_; }  // hop count at the receiver
  // The size of the last head for the app, and the size of the key's value within it, in bytes.
  struct Size {
    std::size_t all = 0, value = 0;
  };
  [[nodiscard]] Size size() const;

 private:
  void add(std::string_view name, std::string_view value) {
    head_.fields.push_back({name, value, http::Name::ringside});
  }
  void add_metadata(const IncomingRequest&, const Context&, const forward::Request&, int hops, bool detour);
  void add_state(const state::Seen&);
  void add_limits(const IncomingRequest&, const Context&, const forward::Request&);
  void add_for_app(const IncomingRequest&, Context&, const forward::Request&, bool body_ended);

  friend class UpstreamHeads;
  http::RequestHead head_;
  // The View used by compose(). The head points into it, and may be written after the worker gets a new View.
  api::ViewPtr view_;
  // Memory for values of its fields.
  std::string key_, binary_key_, via_, hops_, timeout_, passport_, retry_, patience_, check_, session_,
      since_, deadline_, state_version_, state_length_, callers_;
  TimeText alarm_{};
  security::AppTokenPtr app_token_;
};

// A pool of unused heads. Idle connections hold no head, and a request reuses the memory of an earlier one.
class UpstreamHeads {
 public:
  [[nodiscard]] std::unique_ptr<UpstreamHead> take() {
    if (spare_.empty()) return std::make_unique<UpstreamHead>();
    auto head = std::move(spare_.back());
    spare_.pop_back();
    return head;
  }
  void give_back(std::unique_ptr<UpstreamHead> head) {
    assert(head != nullptr);
    spare_.push_back(std::move(head));
  }
  void release_views() {
    for (const auto& head : spare_) head->view_.reset();
  }

 private:
  std::vector<std::unique_ptr<UpstreamHead>> spare_;
};

}  // namespace ringside::worker
