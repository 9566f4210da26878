#include "daemon/items/calls.hpp"

#include "daemon/base/text.hpp"
#include "daemon/items/purger.hpp"
#include "daemon/items/tables.hpp"
#include "daemon/items/wire.hpp"

namespace ringside::items {

// --- reads

void ReadCall::start(const worker::IncomingRequest& call, bool) {
  auto read = parse_read(call.key, call.http().target);
  if (!read) return refuse(std::move(read).error());
  context_.metrics.item_reads.add();
  Overlay overlay(read->range);
  const bool is_in_turn = join_turn(overlay);
  scan_.emplace(std::move(*read), std::move(overlay), is_in_turn && !turn_items_);
  fetch_next();
}

bool ReadCall::join_turn(Overlay& overlay) {
  if (scope_.transaction_id == 0) return false;
  const auto open = keys::Transaction::State::open;
  return open == context_.key_service->with_turn(scope_.transaction_id, [&](keys::Transaction& turn) {
    if (turn.state != open) return;
    turn_items_ = turn.snapshot.parts.get<Items>();
    if (turn_items_)
      for (const auto& commit : turn_items_->unstored) overlay.add(commit->changes);
    if (turn.change) overlay.add(turn.change->operations.of<ItemChange>());
    if (turn.preconditions.of<ItemsWereRead>().empty())
      turn.preconditions.add(ItemsWereRead{turn_items_ ? turn_items_->version() : keys::Version()});
  });
}

void ReadCall::fetch_next() {
  auto fetch = scan_->next();
  if (!fetch) return finish();
  query_.run(
      request().key,
      [key = request().key, wanted = std::move(*fetch)](store::Sql& db) {
        return fetch_rows(db, key, wanted);
      },
      [this](Fetched fetched) { on_rows(std::move(fetched)); }, keys::QueryKind::read);
}

// The store removes the row of a key that has been empty for a day, so a missing row just means no items.
void ReadCall::on_rows(Fetched fetched) {
  const std::string& key = request().key;
  if (turn_items_ && fetched.version && !turn_items_->builds_on(*fetched.version)) {
    context_.key_service->with_key(key,
                                   [&](keys::Table& table) { table.mark_stale(key, scope_.transaction_id); });
    cancel();
    return refuse({.code = api::Code::state_changed,
                   .detail = "the key's items have changed since this turn began",
                   .remedy =
                       "Let the request fail. Ringside runs a GET or a job again, and the client can retry "
                       "any other request."});
  }
  if (turn_items_) fetched.version.reset();  // to a turn, all versions that it builds on look the same
  if (fetched.deleted_rows > 0) context_.features->get<Purger>().add(key);
  scan_->take(std::move(fetched));
  fetch_next();
}

void ReadCall::finish() {
  const Scan scan = std::move(*scan_);
  cancel();
  const std::string_view target = request().http().target;
  if (!scan.read().names.empty() && scan.has_more())
    return refuse(
        {.code = api::Code::bad_request,
         .detail = "these items are larger than " + print_size(limits::item_names_bytes) + " together",
         .remedy = "Read fewer of them in one call."});
  if (!names_one_item(target)) return reply_text(200, render_page(scan, target));
  if (scan.items().empty())
    return refuse({.code = api::Code::not_found,
                   .detail = describe_item(scan.read().names.front()) + " does not exist",
                   .remedy = "List the key's items with GET /v1/items/{key}."});
  const Item& item = scan.items().front();
  reply_stored_data(std::string(item.content->bytes()), item.type);
}

// Frees the result, because this object outlives its request.
void ReadCall::cancel() {
  query_.cancel();
  scan_.reset();
  turn_items_.reset();
}

// --- changes

void ChangeCall::start(const worker::IncomingRequest& call, bool end) {
  is_complete_ = false;
  if (!call.metadata.alarm.empty() || !call.metadata.state_ttl.empty())
    return refuse(
        {api::Code::bad_request, "a change to items cannot have Ringside-Alarm or Ringside-State-TTL"});
  if (end) send_end({});
}

void ChangeCall::send_body(std::string_view) {
  if (is_active() && !is_replying() && request_body().received() > limits::item_batch_bytes)
    refuse({.code = api::Code::body_too_large,
            .detail = "an item is limited to " + print_size(limits::item_bytes) +
                      ", and the body of a POST to " + print_size(limits::item_batch_bytes),
            .remedy = "Split the data into several items or calls."});
}

void ChangeCall::send_end(const http::Trailers&) {
  if (!is_active() || is_replying() || std::exchange(is_complete_, true)) return;
  const worker::IncomingRequest& call = request();
  auto changes = parse_changes(call.key, call.http(), request_body().kept());
  if (!changes) return refuse(std::move(changes).error());
  for (ItemChange& change : *changes) changes_.add(std::move(change));
  keys::TurnUsage used;
  if (const std::string limit = ItemsType().add_usage(used, changes_); !limit.empty()) {
    cancel();
    return refuse({.code = api::Code::body_too_large,
                   .detail = "one call can " + limit,
                   .remedy = "Send them in several calls."});
  }

  const int status = scope_.transaction_id != 0 ? 202 : 204;
  if (changes_.empty()) return reply_text(status);
  const auto on_end = [this, status, count = used.count](const worker::RowEdit::End& end) {
    if (end && !row_edit_.earlier()) context_.metrics.item_changes.add(count);
    cancel();
    end ? reply_text(status) : refuse(end.error());
  };
  row_edit_.start(call.key, worker::RowEdit::Kind::change,
                  [this](const keys::StateSnapshot&) { return keys::Change{.operations = changes_}; }, on_end,
                  {.turn = scope_.transaction_id,
                   .call = call_id(),
                   .takes_turn = true,
                   .callers = call.metadata.callers});
}

void ChangeCall::cancel() {
  row_edit_.cancel();
  changes_ = {};
}

void ChangeCall::explain_timeout(api::Problem& problem) const {
  if (!is_complete_ || !row_edit_.is_queued()) return;
  problem.detail = "the change timed out while waiting for the key's turn; nothing was changed";
  problem.remedy =
      "In a handler, pass on the request's Ringside-Call-Chain, or the call waits for its own caller.";
}

}  // namespace ringside::items
