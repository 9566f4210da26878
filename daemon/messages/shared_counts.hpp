// Lets one member count a large backlog for the whole cluster (decisions/0132). Otherwise the store's work for the
// metrics would grow with both the backlog and the number of members. Only the first worker has one.
#pragma once

#include "daemon/messages/delivery_call.hpp"
#include "daemon/messages/node.hpp"
#include "daemon/worker/state/own_call.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::messages {

class SharedCounts {
 public:
  SharedCounts(worker::Context& context, Node& node) : context_(context), node_(node), call_(context) {
    node_.on_large_counts([this] { boost::asio::post(context_.io, [this] { ask_counting_member(); }); });
  }
  ~SharedCounts() { node_.on_large_counts(nullptr); }

 private:
  static constexpr std::string_view counting_key = "ringside:counts";  // its owner does the counting

  // If that member doesn't respond, its last counts expire, and this one counts for itself again.
  void ask_counting_member() {
    if (!call_.is_idle()) return;
    const std::string_view address = worker::place_of(context_, counting_key).member.address;
    const api::MemberView* const member = api::member_at(*context_.view, address);
    if (member == nullptr || address == context_.self_address) return node_.stop_borrowing_counts();
    call_.send(
        {.method = "GET", .target = counts_path, .timeout = limits::members_ask_time, .node = member->name},
        [this](const worker::OwnCall::Answer& answer) {
          if (answer.status == 200) node_.borrow_counts(parse_counts(answer.body));
        });
  }

  worker::Context& context_;
  Node& node_;
  worker::OwnCall call_;
};

}  // namespace ringside::messages
