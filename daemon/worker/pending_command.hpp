// An admin command that the control thread runs for an API request, which owns this object. The reply is
// posted back to this thread. A reply that arrives after forget() or after destruction is dropped.
#pragma once

#include <boost/asio/post.hpp>
#include <functional>
#include <memory>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/worker/context.hpp"

namespace ringside::worker {

class PendingCommand {
 public:
  using OnReply = std::function<void(const api::Response&)>;

  void start(Context& context, api::Command command, OnReply on_reply) {
    waiting_ = std::make_shared<OnReply>(std::move(on_reply));
    context.control->run(std::move(command),
                         [weak = std::weak_ptr(waiting_), &io = context.io](api::Response reply) {
                           boost::asio::post(io, [weak, reply = std::move(reply)] {
                             if (const auto waiting = weak.lock()) (*waiting)(reply);
                           });
                         });
  }
  void forget() { waiting_.reset(); }

 private:
  std::shared_ptr<OnReply> waiting_;
};

}  // namespace ringside::worker
