// Serves the calls that change a key's outbox, which holds the messages that it has yet to deliver:
//
//   POST   /v1/send/{receiver}/{path}      adds a message to the outbox of the calling turn's key, or
//                                          to the receiver's outbox if the call is not part of a turn
//   DELETE /v1/messages/{key}/{id}         cancels a message; {id} can also be a name or a list of ids
//                                          separated by commas
//   POST   /v1/messages/{key}/{id}/retry   runs a waiting, failing or dead-lettered message now
//
// A turn is a request's exclusive access to its key, and its changes are committed together.
#pragma once

#include "daemon/messages/message_edit.hpp"
#include "daemon/messages/wire.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::messages {

class MessageCall final : public worker::KeyCall {
 public:
  explicit MessageCall(worker::HttpExchange& owner)
      : worker::KeyCall(owner),
        edit_(context_, [this](const MessageEdit::End& end) { on_edit_end(end); }, handoff_test()) {}

  void start(const worker::IncomingRequest&, bool end) override;
  // These two receive the request's body, and then its end.
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override { edit_.cancel(); }

 private:
  [[nodiscard]] bool is_send() const { return request().endpoint->path == send_path; }
  [[nodiscard]] std::string_view outbox_key() const;
  [[nodiscard]] MessageEdit::Scope edit_scope() const;
  void add_to_outbox();
  void cancel_or_retry();
  void on_edit_end(const MessageEdit::End&);

  Message message_;  // the message to send, while its body is arriving
  MessageEdit edit_;
};

}  // namespace ringside::messages
