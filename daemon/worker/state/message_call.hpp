// Serves the calls that change an outbox (keys/outbox.hpp):
//
//   POST   /v1/send/{receiver}/{path}      adds a message: to the outbox of the call's turn, or else of the receiver
//   DELETE /v1/messages/{key}/{id}         cancels one. A name, or ids with commas, can stand in place of the id
//   POST   /v1/messages/{key}/{id}/retry   makes a failing or dead one due
#pragma once

#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::worker {

// Takes tracestate and baggage from the request, unless the message has its own.
void inherit_trace_context(keys::MessageOptions&, const http::RequestHead&);

class MessageCall final : public KeyCall {
 public:
  explicit MessageCall(HttpExchange& owner) : KeyCall(owner), row_(context_, guest_test()) {}

  void start(const IncomingRequest&, bool end) override;
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override;

 private:
  [[nodiscard]] std::string_view outbox_key() const;
  [[nodiscard]] std::optional<api::Problem> read_message(std::string_view target);
  [[nodiscard]] std::optional<api::Problem> read_times();
  [[nodiscard]] std::optional<api::Problem> read_options();
  [[nodiscard]] std::optional<api::Problem> objection_to_target(const std::string& target) const;
  [[nodiscard]] std::optional<keys::Change> add(const keys::Seen&, keys::RepeatId repeat);
  void send();
  void choose();
  void look_for_dead();
  void change(std::optional<store::DeadMessages>);
  [[nodiscard]] bool needs_dead(const keys::Seen&) const;
  [[nodiscard]] std::optional<keys::Change> change_of(const keys::Seen&,
                                                      const std::optional<store::DeadMessages>&);
  [[nodiscard]] bool retries() const { return request().http().method == "POST"; }
  [[nodiscard]] api::Problem no_room_for(const keys::Message& dead) const;
  void on_end(const RowEdit::End&);

  keys::Message message_;
  keys::RepeatId sent_id_;  // for the response
  store::MessageChoice choice_;
  bool lacks_dead_ = false;              // the last edit needs dead messages from the store
  std::optional<api::Problem> refusal_;  // of the last edit
  RowEdit row_;
};

}  // namespace ringside::worker
