#include "daemon/items/calls.hpp"

#include "daemon/base/text.hpp"
#include "daemon/items/tables.hpp"
#include "daemon/items/wire.hpp"
#include "daemon/items/worker.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/worker/state/stored_response.hpp"

namespace ringside::items {

// --- reads

void ReadCall::start(const worker::IncomingRequest& call, bool) {
  auto read = parse_read(call.key, call.http().target);
  if (!read) return refuse(std::move(read).error());
  context_.metrics.item_reads.add();
  begin_scan(std::move(*read));
  fetch_next();
}

void ReadCall::begin_scan(ItemRead read) {
  Overlay overlay(read.range);
  turn_items_.reset();
  const bool is_in_turn = join_turn(overlay);
  scan_.emplace(std::move(read), std::move(overlay), is_in_turn && !turn_items_);
}

// If the handler has called its own key, the turn moves on to the items that those calls have committed.
bool ReadCall::join_turn(Overlay& overlay) {
  if (scope_.transaction_id == 0) return false;
  keys::KeyService& service = *context_.key_service;
  const auto open = keys::Transaction::State::open;
  const auto version_of = [](const ItemsPtr& items) { return items ? items->version() : keys::Version(); };
  return open == service.with_turn(scope_.transaction_id, [&](keys::Transaction& turn) {
    if (turn.state != open) return;
    turn_items_ = turn.snapshot.parts.get<Items>();
    service.with_key(turn.key, [&](keys::Table& table) {
      const ItemsPtr latest = table.find(turn.key)->row.parts.get<Items>();
      const keys::Version seen = version_of(turn_items_);
      if (!latest || !latest->follows_from(seen, scope_.transaction_id)) return;
      if (latest->version() != seen) table.note_seen(turn.key, scope_.transaction_id, latest->version());
      turn.snapshot.parts.set(turn_items_ = latest);
    });

    if (turn_items_)
      for (const auto& commit : turn_items_->unstored) overlay.add(commit->changes);
    if (turn.change) overlay.add(turn.change->operations.of<ItemChange>());
    if (turn.preconditions.of<ItemsWereRead>().empty())
      turn.preconditions.add(ItemsWereRead{version_of(turn_items_)});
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
    const keys::Version seen = turn_items_->version();
    begin_scan(scan_->read());
    if (!turn_items_ || turn_items_->version() != seen)
      return fetch_next();  // the turn has moved on, or ended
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
  if (fetched.deleted_rows > 0) context_.features->get<Worker>().purge(key);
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
  const bool is_one_item = names_one_item(target);
  if (is_one_item && scan.items().empty())
    return refuse({.code = api::Code::not_found,
                   .detail = describe_item(scan.read().names.front()) + " does not exist",
                   .remedy = "List the key's items with GET /v1/items/{key}."});
  std::string body =
      is_one_item ? std::string(scan.items().front().content->bytes()) : render_page(scan, target);
  response_bytes_ = body.size() > limits::item_small_response_bytes ? body.size() : 0;
  if (response_bytes_ > 0 &&
      (context_.features->get<Worker>().unsent_bytes += response_bytes_) > limits::item_unsent_bytes) {
    release_response_bytes();
    return refuse({api::Code::overloaded,
                   "too many large responses with items are waiting for their clients to read them"});
  }
  is_one_item ? reply_stored_data(std::move(body), scan.items().front().type)
              : reply_text(200, std::move(body));
  if (!is_active()) release_response_bytes();
}

void ReadCall::more_reply() {
  KeyCall::more_reply();
  if (!is_active()) release_response_bytes();
}

void ReadCall::release_response_bytes() {
  if (response_bytes_ > 0) context_.features->get<Worker>().unsent_bytes -= std::exchange(response_bytes_, 0);
}

// Frees the result, because this object outlives its request.
void ReadCall::cancel() {
  release_response_bytes();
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

// An oversized PUT is parsed with the body that has arrived so far, for an error that names the item.
void ChangeCall::send_body(std::string_view) {
  if (!is_active() || is_replying()) return;
  if (names_one_item(request().http().target) && request_body().received() > limits::item_bytes)
    return send_end({});
  if (request_body().received() > limits::item_batch_bytes)
    refuse({.code = api::Code::body_too_large,
            .detail = "the body is larger than the limit of " + print_size(limits::item_batch_bytes),
            .remedy = "Send the changes in several calls."});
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

  earlier_record_.reset();
  if (changes_.empty()) return finish(keys::Version(), 0);

  const Millis ttl = context_.config.state.idempotency_ttl;
  idempotency_record_ = {
      .id = ttl > Millis::zero() ? worker::repeat_id(call.http(), call.key) : keys::RepeatId(),
      .expires = context_.key_service->now().wall + ttl};
  if (idempotency_record_.id)
    idempotency_record_.response =
        security::hex(security::sha256(to_string(idempotency_record_.id).append(request_body().kept())));
  row_edit_.start(
      call.key, worker::RowEdit::Kind::change,
      [this](const keys::StateSnapshot& snapshot) { return make_change(snapshot); },
      [this, count = used.count](const worker::RowEdit::End& end) { finish(end, count); },
      {.repeat = idempotency_record_.id,
       .turn = scope_.transaction_id,
       .call = call_id(),
       .takes_turn = true,
       .callers = call.metadata.callers,
       .effects = scope_.effects});
}

std::optional<keys::Change> ChangeCall::make_change(const keys::StateSnapshot& snapshot) {
  earlier_record_ = snapshot.response;
  if (earlier_record_) return std::nullopt;
  return keys::Change{.response = idempotency_record_.id
                                      ? std::make_shared<const keys::StoredResponse>(idempotency_record_)
                                      : nullptr,
                      .callers = request().metadata.callers,
                      .operations = changes_};
}

void ChangeCall::finish(const worker::RowEdit::End& end, std::size_t count) {
  cancel();
  if (!end) return refuse(end.error());
  if (earlier_record_ && earlier_record_->response == keys::erased_response)
    return refuse({api::Code::response_not_stored,
                   "the change was already applied, and has since been erased with the key"});
  if (earlier_record_ && earlier_record_->response != idempotency_record_.response)
    return refuse(
        {api::Code::idempotency_mismatch, "this Idempotency-Key was already used with different data"});
  if (!earlier_record_ && !row_edit_.earlier()) context_.metrics.item_changes.add(count);
  reply_text(scope_.transaction_id != 0 ? 202 : 204);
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
