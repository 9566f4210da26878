// Serves changes to a stream, and reads of its pages (ranges of its bytes), at the key's owner. A stream is
// stored as chunks (runs of whole appends), followed by a short tail. A key's row is everything that is
// stored for it.
#include "daemon/streams/calls.hpp"

#include "daemon/base/text.hpp"
#include "daemon/key_service/store_threads.hpp"
#include "daemon/streams/model/live.hpp"
#include "daemon/streams/worker.hpp"
#include "daemon/worker/state/placement.hpp"
#include "daemon/worker/state/stored_response.hpp"

namespace ringside::streams {

// --- changes

void StreamCall::start(const worker::IncomingRequest& call, bool end) {
  if (!call.metadata.alarm.empty() || !call.metadata.state_ttl.empty())
    return refuse(
        {api::Code::bad_request,
         "a stream cannot have Ringside-Alarm or Ringside-State-TTL; use Stream-TTL to make it expire"});
  if (end) send_end({});
}

// A body that is too large is read to its end, because a client that is still sending may miss the response.
void StreamCall::send_body(std::string_view data) {
  is_too_large_ = is_too_large_ || body_.size() + data.size() > limits::stream_append_bytes;
  if (!is_too_large_) body_.append(data);
}

void StreamCall::send_end(const http::Trailers&) {
  const http::RequestHead& head = request().http();
  std::string body = std::exchange(body_, {});
  if (std::exchange(is_too_large_, false))
    return refuse({.code = api::Code::body_too_large,
                   .detail = "an append is limited to " + print_size(limits::stream_append_bytes),
                   .remedy = "Send the data in several appends."});
  auto name = stream_name(request().key, stream_path(head.target).name);
  auto change = name ? parse_stream_change(head, std::move(body),
                                           scope_.transaction_id != 0 || !live_value(head).empty())
                     : name.error();
  if (!change) return refuse(change.error());

  const auto& settings = context_.config.state;
  change_ = std::move(*change);
  change_.name = std::move(*name);
  change_.turn = parse_live_writer(live_value(head));
  change_.length_max = settings.stream_max;
  idempotency_record_ = {.id = settings.idempotency_ttl > Millis::zero()
                                   ? worker::repeat_id(head, request().key)
                                   : keys::RepeatId(),
                         .expires = context_.key_service->now().wall + settings.idempotency_ttl};
  if (idempotency_record_.id)
    idempotency_record_.response =
        security::hex(security::sha256(to_string(idempotency_record_.id) + (change_.closes ? "c" : "o") +
                                       std::string(change_.data ? change_.data->bytes() : "")));
  start_row_edit();
}

void StreamCall::start_row_edit() {
  const auto on_end = [this](const worker::RowEdit::End& end) {
    if (!end && end.error().code == api::Code::state_changed && (change_.producer || idempotency_record_.id))
      return start_row_edit();
    if (end && row_edit_.earlier()) restore_earlier_result(*row_edit_.earlier());
    auto result = end ? build_response() : end.error();
    if (end && !row_edit_.earlier() && verdict_ == StreamVerdict::applies && change_.data) {
      context_.metrics.stream_appends.add();
      context_.metrics.stream_appended_bytes.add(change_.bytes());
    }
    cancel();
    respond(std::move(result));
  };
  row_edit_.start(request().key, worker::RowEdit::Kind::change,
                  [this](const keys::StateSnapshot& snapshot) { return make_change(snapshot); }, on_end,
                  {.repeat = idempotency_record_.id, .turn = scope_.transaction_id, .call = call_id()});
}

// Reconstructs the stream as an earlier attempt of this call left it, for build_response(). The real stream
// may have changed since then.
void StreamCall::restore_earlier_result(keys::CallResult result) {
  verdict_ = StreamVerdict::applies;
  earlier_record_ = nullptr;
  parts_ = {};
  if (change_.kind == StreamChange::Kind::remove) return;
  Stream stream{.name = change_.name,
                .id = result.first,
                .type = change_.type,
                .length = result.second,
                .is_closed = change_.closes};
  if (change_.producer) record_producer(stream.producers, *change_.producer);
  parts_.set(Streams::make({std::make_shared<const Stream>(std::move(stream))}));
}

std::optional<keys::Change> StreamCall::make_change(const keys::StateSnapshot& snapshot) {
  const WallTime now = context_.key_service->now().wall;
  parts_ = snapshot.parts;
  const StreamsPtr streams = streams_in(parts_);
  StreamChange change = with_stream_id(change_, streams, now, context_.rng);
  earlier_record_ = snapshot.response;
  verdict_ = earlier_record_ ? StreamVerdict::repeated : judge_stream_change(streams, change, now);
  if (verdict_ != StreamVerdict::applies) return std::nullopt;
  return keys::Change{.response = idempotency_record_.id
                                      ? std::make_shared<const keys::StoredResponse>(idempotency_record_)
                                      : nullptr,
                      .operations = keys::just(std::move(change)),
                      .parts_after = &parts_};
}

Result<api::Response, api::Problem> StreamCall::build_response() const {
  if (earlier_record_ && earlier_record_->response == keys::erased_response)
    return api::Problem{api::Code::response_not_stored,
                        "the change was already applied, and has since been erased with the key's state"};
  if (earlier_record_ && earlier_record_->response != idempotency_record_.response)
    return api::Problem{api::Code::idempotency_mismatch,
                        "this Idempotency-Key was already used with different data"};
  auto result = stream_response(change_, verdict_, find_stream(streams_in(parts_), change_.name));
  if (scope_.transaction_id != 0 && result) return api::Response{.status = 202};  // no offset is known yet
  const http::RequestHead& head = request().http();
  if (result && result->status == 201 && !head.authority.empty())
    result->headers.emplace_back(
        "Location", (request().metadata.secured ? "https://" : "http://") +
                        std::string(head.authority).append(head.target.substr(0, head.target.find('?'))));
  return result;
}

// Frees all buffers, because this object outlives its request.
void StreamCall::cancel() {
  row_edit_.cancel();
  std::string().swap(body_);
  is_too_large_ = false;
  change_.data.reset();
  parts_ = {};
}

// --- pages

PageCall::PageCall(worker::HttpExchange& owner)
    : worker::KeyCall(owner),
      row_edit_(context_, handoff_test()),
      watch_(*context_.access_guards, *this),
      timer_(context_.timers, [this] { wait_for_change(); }) {}

// The watch begins before the read, so that no change falls between them.
void PageCall::start(const worker::IncomingRequest& call, bool) {
  auto name = stream_name(call.key, stream_path(call.http().target).name);
  auto wanted = name ? parse_stream_read(call.http()) : name.error();
  if (!wanted) return refuse(wanted.error());
  name_ = std::move(*name);
  offset_ = std::move(wanted->offset);
  last_count_ = wanted->last;
  before_ = wanted->before;
  missed_position_.reset();
  const auto query = worker::query_of(call.http().target);
  empty_type_ = query ? query->get("empty").value_or("") : "";
  if (call.metadata.is_long_poll) watch_.watch(call.key, StreamWatch{name_});
  read_row(worker::RowEdit::Kind::read);
}

// The read completes only when everything that it has seen is in the store, so a reader never gets data that
// could still be lost.
void PageCall::read_row(worker::RowEdit::Kind kind) {
  has_changed_ = false;
  const auto inspect_row = [this](const keys::StateSnapshot& snapshot) -> std::optional<keys::Change> {
    const WallTime now = context_.key_service->now().wall;
    stream_ = find_stream(streams_in(snapshot.parts), name_, now);
    is_row_unverified_ = snapshot.unchecked;
    if (!stream_ || is_row_unverified_ || request().to_head() || !stream_->needs_renewal(now))
      return std::nullopt;
    return keys::Change{.operations =
                            keys::just(StreamChange{.kind = StreamChange::Kind::renew, .name = name_})};
  };
  row_edit_.start(request().key, kind, inspect_row, [this, kind](const worker::RowEdit::End& row) {
    row ? on_row(kind) : end_with(row.error());
  });
}

void PageCall::on_row(worker::RowEdit::Kind kind) {
  StreamPtr stream = std::move(stream_);
  if (is_row_unverified_) return end_with(worker::store_unavailable(context_, request().key));
  const auto named = before_ ? before_ : parse_offset(offset_);
  if (!stream && !empty_type_.empty() && named.value_or(StreamOffset()).id == 0)
    stream = std::make_shared<const Stream>(Stream{.type = empty_type_});
  const WallTime now = context_.key_service->now().wall;
  const auto from = before_ ? position_of(stream, *before_) : position_in(stream, offset_, now);
  // An error ends the reader, so it must not be based on a stale row. Kind::change rereads the row from the
  // store.
  if (!from)
    return kind == worker::RowEdit::Kind::read ? read_row(worker::RowEdit::Kind::change)
                                               : end_with(from.error());
  if (last_count_)
    return find_start_of_last(stream, {*stream, *last_count_, before_ ? *from : stream->length, now});
  const bool is_idle = *from == stream->length && !stream->is_closed;
  if (is_idle && has_changed_) return read_row(worker::RowEdit::Kind::read);
  if (!is_idle || !watch_.is_active()) return send_page(stream, *from);
  // The next request renews the stream, or finds that it has expired.
  const Millis left = stream->lifetime ? *stream->lifetime / 3 : stream->expires - now;
  waits_until_ = Clock::now() + std::min<Millis>(limits::stream_watch_time, left);
  wait_for_change();
}

// There is no event when a pin (which keeps a key on one member until it is idle) expires, so this
// periodically checks that the key is still served here. It also stops waiting during a drain, which would
// otherwise wait for this call.
void PageCall::wait_for_change() {
  const Instant now = Clock::now();
  const bool leaves = context_.view->drain.state != api::DrainState::none || context_.draining;
  const bool is_here = worker::place_of(context_, request().key).member.address == context_.self_address;
  // A handoff request keeps waiting, because the release of the key will end its watch.
  const bool is_handoff =
      !is_here && request().metadata.to_holder && context_.key_service->is_in_use(request().key);
  if (now >= waits_until_ || ((leaves || !is_here) && !is_handoff))
    return end_with(api::Response{.status = 204});
  timer_.at(std::min(waits_until_, now + limits::stream_pause_max));
}

void PageCall::find_start_of_last(const StreamPtr& stream, BackwardSearch last) {
  while (!last.is_done() && last.position() >= stream->memory_start())
    if (auto problem = last.take(*stream, stream->chunks)) return end_with(std::move(*problem));
  if (last.is_done()) return send_page(stream, last.position());
  read_chunks(stream, last.position(), [this, stream, last](Chunks chunks) mutable {
    auto problem = last.take(*stream, chunks);
    problem ? end_with(std::move(*problem)) : find_start_of_last(stream, last);
  });
}

void PageCall::send_page(const StreamPtr& stream, std::int64_t from) {
  const auto until = before_ ? std::optional(before_->position) : std::nullopt;
  const auto send = [this, stream, from, until](Chunks chunks) {
    end_with(page_response(*stream, chunks, from, until));
  };
  from < stream->memory_start() && from != until ? read_chunks(stream, from, send) : send(stream->chunks);
}

// Retention may delete the chunks in the meantime. The read then starts over, and if it named no offset, it
// begins at a later position.
void PageCall::read_chunks(const StreamPtr& stream, std::int64_t from, std::function<void(Chunks)> then) {
  on_chunks_ = std::make_shared<OnChunks>([this, stream, from, then](const auto& chunks) {
    if (!chunks) return end_with(api::Problem{api::Code::store_unreachable, chunks.error().text});
    const bool may_be_trimmed =
        chunks->empty() && stream->retention.limits && std::exchange(missed_position_, from) != from;
    may_be_trimmed ? read_row(worker::RowEdit::Kind::read) : then(*chunks);
  });
  const std::string& key = request().key;
  auto& queued =
      worker_of(context_).node.chunk_reads[context_.key_service->store.server_of(ring::fingerprint32(key))];
  const auto on_result = [&queued, weak = std::weak_ptr(on_chunks_),
                          &batch = context_.batch](store::Answer<std::vector<Chunk>> found) {
    --queued;
    batch.post([weak, chunks = std::move(found)] {
      if (const auto callback = weak.lock()) (*callback)(chunks);
    });
  };
  if (++queued > limits::stream_page_reads)
    return on_result(store::Failure{"too many stream reads are waiting for it"});
  context_.store->query([=](store::Store& store) { return streams::read_chunks(store, key, *stream, from); },
                        on_result, key);
}

void PageCall::on_settled(const keys::Settled&) {
  has_changed_ = true;
  if (!timer_.pending()) return;
  timer_.cancel();
  read_row(worker::RowEdit::Kind::read);
}

void PageCall::on_ring_change(bool) {
  if (timer_.pending()) wait_for_change();
}

void PageCall::end_with(Result<api::Response, api::Problem> result) {
  cancel();
  respond(std::move(result));
}

void PageCall::cancel() {
  row_edit_.cancel();
  watch_.release();
  timer_.cancel();
  on_chunks_.reset();
  stream_.reset();
}

// --- the list

// The streams of a single key are always returned as one page.
void StreamList::start(const worker::IncomingRequest& call, bool) {
  if (!call.is_read())
    return refuse({api::Code::method_not_allowed,
                   "the list only supports GET; a stream is at /v1/stream/{key}/{name}"});
  const auto query = worker::query_of(call.http().target);
  const auto limit = query ? worker::page_limit(*query) : query.error();
  if (!limit) return refuse(limit.error());
  const std::vector<std::string_view> known{"key", "limit", "after", "after_name"};
  if (auto refusal = api::refuse_other_parameters(*query, known, known)) return refuse(std::move(*refusal));

  const int most = *limit;
  const WallTime now = context_.key_service->now().wall;
  const std::string key(query->get("key").value_or(query->get("after").value_or(""))),
      name(query->get("after_name").value_or(""));
  if (!query->get("key"))
    return reply_page([=](store::Store& store) { return list_streams(store, key, name, most, now); },
                      [=](const auto& found) { return stream_list(found, most); });
  reply_page([=](store::Store& store) { return store.read(std::array{std::string_view(key)}); },
             [=](const std::vector<keys::Row>& rows) {
               const StreamsPtr streams = streams_in(rows.front().parts);
               std::vector<KeyedStream> all;
               for (const StreamPtr& stream : streams_of(streams))
                 if (stream->expires > now) all.push_back({key, stream});
               return stream_list({all}, most);
             });
}

}  // namespace ringside::streams
