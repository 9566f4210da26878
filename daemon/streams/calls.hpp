// Serves /v1/stream/{key}/{name} at the key's owner (decisions/0095). Neither call takes a turn.
//
// A turn is a request's exclusive access to its key. A page is a range of a stream's bytes, which are stored
// in runs called chunks.
#pragma once

#include "daemon/streams/wire.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::streams {

// Creates a stream, appends to it or deletes it: on its own, or as part of the caller's turn.
class StreamCall final : public worker::KeyCall {
 public:
  explicit StreamCall(worker::HttpExchange& owner)
      : worker::KeyCall(owner), row_edit_(context_, handoff_test()) {}

 private:
  void start(const worker::IncomingRequest&, bool end) override;
  // These two receive the request's body, and then its end.
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override;

  void start_row_edit();
  void restore_earlier_result(keys::CallResult);  // for a retry of a call that has already been applied
  [[nodiscard]] std::optional<keys::Change> make_change(const keys::StateSnapshot&);
  [[nodiscard]] Result<api::Response, api::Problem> build_response() const;

  std::string body_;
  bool is_too_large_ = false;
  StreamChange change_;
  keys::StoredResponse
      idempotency_record_;  // the request's digest for its Idempotency-Key; id 0: no such key
  // What the last edit found. If the change is applied, the commit updates `parts_`.
  StreamVerdict verdict_{};
  keys::Parts parts_;
  keys::StoredResponsePtr earlier_record_;  // the record of an earlier request with this Idempotency-Key
  worker::RowEdit row_edit_;
};

// Serves one page of a stream to the member that a reader is connected to (reader.hpp). Clients
// never make this call. A long poll waits until there is something to read. A 204 tells the member to route
// and send the request again.
class PageCall final : public worker::KeyCall, keys::AccessGuard::Listener {
 public:
  explicit PageCall(worker::HttpExchange& owner);

 private:
  using Chunks = std::span<const Chunk>;
  using OnChunks = std::function<void(const store::Answer<std::vector<Chunk>>&)>;

  void start(const worker::IncomingRequest&, bool end) override;
  void cancel() override;

  void read_row(worker::RowEdit::Kind);
  void on_row(worker::RowEdit::Kind);
  void find_start_of_last(const StreamPtr&, BackwardSearch);
  void send_page(const StreamPtr&, std::int64_t from);
  void read_chunks(const StreamPtr&, std::int64_t from, std::function<void(Chunks)> then);
  void end_with(Result<api::Response, api::Problem>);
  void wait_for_change();

  // Callbacks of watch_. on_settled() means that a commit has changed the stream, and on_ring_change() that
  // the key may have moved. A watch needs neither of the first two.
  void on_granted(keys::StateSnapshot&&) override {}
  void on_store_unavailable() override {}
  void on_settled(const keys::Settled&) override;
  void on_ring_change(bool) override;

  std::string name_, offset_;               // the stream, and where to start reading it
  std::string empty_type_;                  // if set, a missing stream is read as an empty one of this type
  std::optional<std::int64_t> last_count_;  // start this many messages or bytes before the end
  std::optional<StreamOffset> before_;      // where the page ends, and what `last_count_` counts back from
  std::optional<std::int64_t> missed_position_;  // the last position for which the store had no chunks
  StreamPtr stream_;                             // the stream as seen by the read in progress
  bool is_row_unverified_ = false;               // the row may be stale, because the store is unavailable
  bool has_changed_ = false;                     // the stream has changed since the current read began
  worker::RowEdit row_edit_;
  keys::AccessGuard watch_;  // tells a long poll about changes to the stream
  Instant waits_until_{};
  net::Timer timer_;  // pending while the call waits for a change
  std::shared_ptr<OnChunks> on_chunks_;
};

// Serves GET /v1/streams from the store, at any member.
class StreamList final : public worker::KeyCall {
 public:
  explicit StreamList(worker::HttpExchange& owner) : KeyCall(owner) {}

 private:
  void start(const worker::IncomingRequest&, bool end) override;
  void cancel() override { query_.cancel(); }
};

}  // namespace ringside::streams
