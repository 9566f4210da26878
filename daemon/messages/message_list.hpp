// Serves the calls about messages that any member can handle directly from the store:
//
//   GET          /v1/messages              a page of the list
//   GET          /v1/messages/{key}/{id}   one message, with its body
//   GET          /v1/queues                a page of the queues, with their depths and rates
//   GET          /v1/failures              the failing and dead-lettered messages, grouped by cause
//   GET          /v1/pauses                the paused paths and queues
//   PUT, DELETE  /v1/pauses?queue={name}   pauses or resumes a queue
//   PUT, DELETE  /v1/pauses/{path}         pauses or resumes the deliveries to a path
#pragma once

#include <deque>

#include "daemon/messages/wire.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/own_call.hpp"

namespace ringside::messages {

class MessageList final : public worker::KeyCall {
 public:
  explicit MessageList(worker::HttpExchange& owner) : worker::KeyCall(owner) {}

  void start(const worker::IncomingRequest&, bool end) override;
  void cancel() override;

 private:
  void reply_with_list(const api::Query&);
  void reply_with_message();
  void reply_with_queues(const api::Query&);
  void reply_with_failures(const api::Query&);
  void serve_pauses(const std::string& pattern);
  void reply_with_states(std::span<const KeyedMessage>,
                         std::function<std::string(const MessageStates&)> render);
  // Sends a GET to every member. `then` gets the concatenated bodies of the responses that arrive in time.
  void get_from_all_members(std::string_view target, std::function<void(const std::string&)> then);

  std::deque<worker::OwnCall> member_calls_;
};

}  // namespace ringside::messages
