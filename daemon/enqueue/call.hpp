// Serves the internal call that makes a key's owner import the jobs that apps have enqueued for the key, which moves
// them into its outbox. Like any call for a key, it waits for a handover and follows a pin.
#pragma once

#include "daemon/enqueue/waiting.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::enqueue {

// POST, routed by the key. It is safe to repeat.
inline constexpr std::string_view import_path = "/v1/enqueued";
// The statuses of its response. If the outbox is full, the call fails with outbox_full.
inline constexpr int all_imported = 204, more_to_import = 202;

class ImportCall final : public worker::KeyCall {
 public:
  explicit ImportCall(worker::HttpExchange& owner) : KeyCall(owner), row_edit_(context_, handoff_test()) {}

  void start(const worker::IncomingRequest&, bool end) override;
  void cancel() override;

 private:
  // What one call has read. The messages correspond to `Import::numbers`, and invalid jobs are dead letters.
  struct Batch {
    Import rows{};
    std::vector<messages::Message> messages{};
    bool may_have_more = false;
    std::size_t taken = 0;  // how many of the messages the last edit has added
    bool is_stale = false;  // the last edit found that the key has had another import since the read
    std::optional<Openings> openings{};  // set if the last edit found no room
  };

  enum class Pass : std::uint8_t { in_order, replacing, using_reserve };

  void import_jobs(EnqueuedJobs);
  void import_overtaking_jobs(Openings);
  void refuse_full_outbox();
  [[nodiscard]] std::optional<keys::Change> change_for(const keys::StateSnapshot&);
  [[nodiscard]] std::optional<keys::Change> take_first_jobs(const messages::OutboxPtr&);
  void on_edit_end(const worker::RowEdit::End&);

  Pass pass_ = Pass::in_order;  // one of the others follows if the first job has no room
  Batch batch_;
  worker::RowEdit row_edit_;
};

}  // namespace ringside::enqueue
