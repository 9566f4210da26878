// The head that an attempt sends. This node's app gets what it may want to know of the request, another
// ringside what the ringsides tell each other, and a ringpop-node what its app may want to know.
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

  // For another request: its key and Via are the same for all attempts.
  void begin(const Context&, const IncomingRequest&);
  // Replaces the head of the attempt before. `detour`: it goes to a member that passes it on to the owner.
  void compose(Towards, Context&, const IncomingRequest&, const forward::Request&, bool body_ended,
               bool detour);

  // The connection that sends it may change the framing and keep_alive.
  [[nodiscard]] http::RequestHead& get() { return head_; }
  // For a request that is answered here without a head (worker/state/state_call.hpp).
  void count_hops(const IncomingRequest& request) { hops_ = std::to_string(request.passport.hops); }
  [[nodiscard]] const std::string& key() const { return key_; }    // as a header field has it
  [[nodiscard]] const std::string& hops() const { return hops_; }  // that the receiver has counted
  // Of the last head for the app, in bytes: its size, and the part of it that is the key's value.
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
  // That the head was composed with. It has views into it, and may be written after the worker has got another one.
  api::ViewPtr view_;
  // Memory for values of its fields.
  std::string key_, binary_key_, via_, hops_, timeout_, passport_, retry_, patience_, check_, session_,
      since_, deadline_, state_version_, state_length_, callers_;
  TimeText alarm_{};
  security::AppTokenPtr app_token_;
};

// Those that no request needs now. Idle connections hold none, and a request finds the memory of an earlier one.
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
