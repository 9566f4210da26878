// Serves /v1/items/{key}. A turn is the time during which the app handles one request for a key, and a call that
// the app makes meanwhile joins the turn's transaction.
#pragma once

#include "daemon/items/model/scan.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::items {

// A GET or HEAD. Outside a turn it only reads the store, which has every change that anybody has been told about,
// so any member can serve it. In a turn it also sees the changes that are still on their way to the store.
class ReadCall final : public worker::KeyCall {
 public:
  explicit ReadCall(worker::HttpExchange& owner) : KeyCall(owner) {}

 private:
  void start(const worker::IncomingRequest&, bool end) override;
  void cancel() override;

  void more_reply() override;
  void release_response_bytes();

  void begin_scan(ItemRead);
  // Returns false if the call belongs to no open turn. Otherwise sets `turn_items_`, and fills the overlay.
  [[nodiscard]] bool join_turn(Overlay&);
  void fetch_next();
  void on_rows(Fetched);
  void finish();

  std::optional<Scan> scan_;
  std::size_t response_bytes_ = 0;  // this call's share of Worker::unsent_bytes
  ItemsPtr turn_items_;  // the items that the turn sees, without its own changes; null outside a turn
};

// A PUT, DELETE or POST. Outside a turn it waits for the key's turn, so that no handler sees the items change.
class ChangeCall final : public worker::KeyCall {
 public:
  explicit ChangeCall(worker::HttpExchange& owner) : KeyCall(owner), row_edit_(context_, handoff_test()) {}

 private:
  void start(const worker::IncomingRequest&, bool end) override;
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override;
  void explain_timeout(api::Problem&) const override;

  [[nodiscard]] std::optional<keys::Change> make_change(const keys::StateSnapshot&);
  void finish(const worker::RowEdit::End&, std::size_t count);

  keys::Operations changes_;
  keys::StoredResponse idempotency_record_;  // a digest of the request; id 0: it has no Idempotency-Key
  keys::StoredResponsePtr earlier_record_;   // that of an earlier request with the same Idempotency-Key
  bool is_complete_ = false;                 // the body has arrived
  worker::RowEdit row_edit_;
};

}  // namespace ringside::items
