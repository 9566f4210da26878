// Sends a stream to a client, a page at a time. A page is a range of a stream's bytes, fetched from the key's
// owner in one request.
#include "daemon/streams/reader.hpp"

#include "daemon/net/clock.hpp"
#include "daemon/streams/worker.hpp"
#include "daemon/worker/exchange/own_response.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::streams {

// --- one reader

StreamReader::StreamReader(worker::Context& context, worker::Downstream& client, StreamRead read)
    : context_(context),
      client_(client),
      read_(std::move(read)),
      timer_(context.timers, [this] { on_timer(); }) {
  read_.cursor = next_cursor(read_.cursor, net::wall_now(), context.rng);
  context_.metrics.stream_readers.add(1);
  worker_of(context_).readers.readers_.push_back(*this);
  worker_of(context_).readers.fetch(*this, read_.offset, true);
}

void StreamReader::on_page(std::shared_ptr<SharedPage> page) {
  // If the stream did not exist yet, the response headers announced an assumed content type. Abort if the
  // real type differs, because the client would decode the events wrongly.
  if (response_end_ && was_missing_ && !(page->is_last() && page->bytes.empty()) &&
      http::media_type(page->stream.type) != http::media_type(read_.empty_type))
    return abort();
  was_missing_ = page->stream.id == 0;
  page_ = std::move(page);
  progressed_at_ = Clock::now();
  if (tail_search_ == TailSearch::asked && !tail_position_) tail_position_ = page_->stream.length;
  const bool is_first = !response_end_;
  if (read_.mode == Mode::long_poll && page_->bytes.empty() && !page_->is_last() && !context_.draining) {
    timer_.after(std::min<Millis>(limits::stream_poll_time, read_.timeout));
    return worker_of(context_).readers.fetch(*this, to_string({page_->stream.id, page_->end()}), false);
  }
  if (is_first) begin_response();
  if (!page_) return;
  unsent_ = encode_page(is_first);
  drained();
}

std::string_view StreamReader::encode_page(bool is_first) {
  if (read_.mode != Mode::events) return encoded_page_ = body_part(*page_, is_first, *response_end_);
  std::string& shared = read_.frames == Frames::none ? page_->event : page_->frames;
  if (shared.empty()) shared = read_.frames == Frames::none ? data_event(*page_) : data_frames(*page_);
  return shared;
}

void StreamReader::begin_response() {
  response_end_ = end_of_read(read_, *page_);
  api::Response response = read_response(read_, *page_, *response_end_);
  // The app's headers replace ours, except Content-Security-Policy. Browsers enforce every policy that they
  // get, so keeping ours prevents the app's middleware from lifting the sandbox.
  for (const auto& field : read_.fields)
    std::erase_if(response.headers, [&](const auto& own) {
      return http::equals_ignore_case(own.first, field.first) && own.first != "Content-Security-Policy";
    });
  std::ranges::move(std::exchange(read_.fields, {}), std::back_inserter(response.headers));
  http::ResponseHead head = worker::head_of(response);
  if (response.status == 200) head.framing.kind = http::BodyKind::chunked;
  const bool is_whole = response.status != 200 || read_.mode == Mode::metadata;
  is_whole
      ? cancel()
      : timer_.after(std::min<Duration>(limits::event_comment_time, context_.config.forward.idle_timeout));
  client_.send_reply(head, is_whole);
}

// The next page is fetched only after this one has been sent, so a slow client holds at most one page in
// memory.
void StreamReader::drained() {
  if (!page_ || !response_end_ || is_paused_) return;
  const bool sends_control_event = read_.mode == Mode::events && read_.frames == Frames::none;
  while (!unsent_.empty()) {
    const std::string_view piece = unsent_.substr(0, client_.reply_room());
    if (piece.empty()) return;
    // The end of a data event shares an HTTP chunk with its control event, because the protocol's conformance suite
    // expects both in one read (findings/durable-streams-conformance-needs-one-chunk.sh).
    if (sends_control_event && piece.size() == unsent_.size()) break;
    unsent_.remove_prefix(piece.size());
    send_to_client(piece);
  }
  const auto page = std::move(page_);
  progressed_at_ = Clock::now();
  std::string().swap(encoded_page_);
  const bool tells_start = read_.last.has_value();  // only for the first page
  if (sends_control_event)
    send_to_client(std::string(std::exchange(unsent_, {})) + control_event(*page, read_.cursor, tells_start));
  if (read_.frames == Frames::with_control) send_to_client(control_frame(*page, tells_start));
  const bool is_at_tail = tail_position_ && page->end() >= *tail_position_;
  if (read_.mode == Mode::events ? page->is_last() || is_at_tail || context_.draining
                                 : page->end() >= *response_end_)
    return finish();
  read_.offset = to_string({page->stream.id, page->end()});
  read_.last.reset();
  fetch_next();
}

// To learn the stream's current length, the page is fetched like a first page. Joining a request that is
// already in flight could miss the last append.
void StreamReader::fetch_next() {
  const bool asks_for_length = tail_search_ == TailSearch::wanted;
  if (asks_for_length) tail_search_ = TailSearch::asked;
  worker_of(context_).readers.fetch(*this, read_.offset, asks_for_length);
}

// A pending request for the first page is not replaced, because it determines where `now` and `last` begin.
bool StreamReader::end_at_tail() {
  if (!worker_hook_.is_linked()) return false;
  if (tail_search_ != TailSearch::not_needed) return true;
  tail_search_ = TailSearch::wanted;
  if (response_end_ && !page_) {
    fetch_hook_.unlink();
    fetch_next();
  }
  return true;
}

void StreamReader::send_to_client(std::string_view piece) {
  bytes_sent_ += piece.size();
  client_.send_reply_body(piece);
}

// An EventSource never reconnects after an error response, so event readers wait out transient errors
// indefinitely. A response that has already begun is aborted, because some clients would mistake a normal end
// for the end of the stream.
void StreamReader::on_error(api::Response error, bool is_final) {
  const bool waits = read_.mode == Mode::events || Clock::now() - progressed_at_ < read_.timeout;
  if (!is_final && (waits || page_) && !context_.draining) return;
  if (response_end_ || (!is_final && read_.mode == Mode::events)) return abort();
  for (auto& field : read_.fields)
    if (!http::equals_ignore_case(field.first, "cache-control")) error.headers.push_back(std::move(field));
  cancel();
  worker::send_whole(client_, error, read_.mode == Mode::metadata);
}

// Ends a long poll, or checks that the client is still reading. An SSE comment keeps proxies from closing an
// idle connection.
void StreamReader::on_timer() {
  if (!response_end_) return begin_response();
  const Instant now = Clock::now();
  const Millis max_wait = context_.config.forward.idle_timeout;
  const std::size_t backlog = client_.reply_backlog(), taken = bytes_sent_ - std::min(bytes_sent_, backlog);
  if (std::exchange(bytes_taken_, taken) < taken) progressed_at_ = now;
  if (backlog > 0 && now - progressed_at_ >= max_wait) return abort(true);
  if (read_.mode == Mode::events && read_.frames == Frames::none && !page_ && backlog == 0)
    send_to_client(":\n");
  timer_.after(std::min<Duration>(limits::event_comment_time, max_wait));
  if (backlog > 0) worker_of(context_).readers.enforce_memory_limit();
}

void StreamReader::finish() {
  cancel();
  client_.send_reply_end({});
}

void StreamReader::abort(bool is_slow) {
  was_too_slow_ = is_slow;
  if (is_slow) context_.metrics.stream_readers_slow.add();
  cancel();
  client_.abort_reply();
}

void StreamReader::cancel() {
  if (worker_hook_.is_linked()) context_.metrics.stream_readers.add(-1);
  worker_hook_.unlink();
  fetch_hook_.unlink();
  timer_.cancel();
  page_.reset();
  std::string().swap(encoded_page_);
}

// --- one page

PageFetch::PageFetch(worker::Context& context, const StreamReader& reader, std::string target)
    : context_(context),
      key_(reader.read_.key),
      target_(std::move(target)),
      is_head_(reader.read_.mode == StreamReader::Mode::metadata),
      timer_(context.timers, [this] { on_timer(); }),
      exchange_(context, *this) {}

void PageFetch::send_request() {
  response_ = {};
  sent_at_ = Clock::now();
  timer_.after(limits::stream_poll_time);
  const bool is_long_poll = !map_entry_->first.empty();
  exchange_->start_from_node(
      {.key = key_,
       .method = is_head_ ? "HEAD" : "GET",
       .target = target_,
       .timeout = limits::stream_retry_time + (is_long_poll ? limits::stream_watch_time : Millis()),
       .is_state_call = true,
       .is_long_poll = is_long_poll});
}

void PageFetch::send_reply(const http::ResponseHead& head, bool end) {
  if (auto page = parse_page(head))
    response_.page = std::make_shared<SharedPage>(SharedPage{std::move(*page)});
  else if (head.status != 204)
    response_.error = api::find_row(http::find(head.fields, "ringside-error").value_or("peer_unreachable"));
  if (end) send_reply_end({});
}

void PageFetch::abort_reply() {
  response_ = {nullptr, &api::row(api::Code::peer_unreachable), {}};
  send_reply_end({});
}

// A fetch that has lost its readers is kept until the next timer tick, because a long-polling client will
// soon be back.
void PageFetch::on_timer() {
  FetchMap& all = worker_of(context_).readers.fetches_;
  if (readers_.empty()) return void(all.erase(map_entry_));
  if (exchange_->active()) return timer_.after(limits::stream_poll_time);
  if (std::exchange(is_waiting_to_send_, false)) return send_request();

  const auto& [page, error, body] = response_;
  if (page && (map_entry_->first.empty() || !body.empty() || page->is_last())) {
    page->bytes = std::move(response_.body);
    const auto self = all.extract(map_entry_);
    while (!readers_.empty()) {
      StreamReader& reader = readers_.front();
      readers_.pop_front();
      reader.on_page(page);
    }
    return worker_of(context_).readers.enforce_memory_limit();
  }
  if (error != nullptr) {
    using enum api::Code;
    api::Response refusal =
        api::render({.code = error->code, .fields = {{"X-Content-Type-Options", "nosniff"}}});
    if (error->code != peer_unreachable) refusal.body = body;  // that body may not be from a ringside
    const bool is_final = error->code == no_stream || error->code == bad_offset || error->code == stream_gone;
    for (auto next = readers_.begin(); next != readers_.end();) next++->on_error(refusal, is_final);
    if (readers_.empty()) return void(all.erase(map_entry_));
  }
  // Back off exponentially while requests end immediately. Half of the delay is jitter, because many fetches
  // fail together.
  const bool has_waited = Clock::now() - sent_at_ > limits::stream_pause_max / 2;
  backoff_ = std::clamp<Duration>(has_waited ? Duration() : 2 * backoff_, limits::stream_pause,
                                  limits::stream_pause_max);
  is_waiting_to_send_ = true;
  timer_.after(backoff_ - backoff_ / 200 * static_cast<int>(context_.rng.below(100)));
}

// --- all readers

void StreamReaders::fetch(StreamReader& reader, std::string_view offset, bool is_first) {
  std::string target = std::string(stream_prefix) + http::percent_encode(reader.read_.key) + "/" +
                       http::percent_encode(reader.read_.name);
  target += is_first && reader.read_.before ? "?before=" + to_string(*reader.read_.before)
                                            : "?offset=" + std::string(offset);
  if (is_first && reader.read_.last) target += "&last=" + std::to_string(*reader.read_.last);
  if (!reader.read_.empty_type.empty()) target += "&empty=" + http::percent_encode(reader.read_.empty_type);
  if (const auto shared = is_first ? fetches_.end() : fetches_.find(target); shared != fetches_.end())
    return shared->second.readers_.push_back(reader);
  // A first page must not be older than the read that wants it, so a read can only join a fetch that has not
  // been sent yet.
  if (const auto end = fetches_.upper_bound(""); is_first && end != fetches_.begin()) {
    PageFetch& last = std::prev(end)->second;
    if (last.is_waiting_to_send_ && last.target_ == target &&
        last.is_head_ == (reader.read_.mode == StreamReader::Mode::metadata))
      return last.readers_.push_back(reader);
  }
  const auto place = fetches_.emplace(std::piecewise_construct, std::tuple(is_first ? "" : target),
                                      std::tie(reader.context_, reader, target));
  place->second.map_entry_ = place;
  place->second.readers_.push_back(reader);
  if (!is_first) return place->second.send_request();
  place->second.is_waiting_to_send_ = true;
  place->second.timer_.after({});
}

// Disconnects slow readers once their combined unsent data exceeds limits::stream_readers_bytes. The oldest
// readers are counted first, so the newest are disconnected.
void StreamReaders::enforce_memory_limit() {
  const Instant now = Clock::now(), recent = now - limits::stream_pause_max;
  if (memory_checked_at_ > recent) return;
  memory_checked_at_ = now;
  std::int64_t bytes = 0;
  for (auto next = readers_.begin(); next != readers_.end();) {
    StreamReader& reader = *next++;
    const auto& page = reader.page_;
    const auto backlog = static_cast<std::int64_t>(reader.client_.reply_backlog());
    if ((reader.unsent_.empty() && backlog == 0) || reader.progressed_at_ > recent) continue;
    bytes += backlog;
    if (page)
      bytes +=
          std::ssize(reader.encoded_page_) +
          (std::ssize(page->bytes) + std::ssize(page->event) + std::ssize(page->frames)) / page.use_count();
    if (bytes > limits::stream_readers_bytes) reader.abort(true);
  }
}

void StreamReaders::drain() {
  for (auto next = readers_.begin(); next != readers_.end();) {
    StreamReader& reader = *next++;
    if (!reader.response_end_ && reader.page_) reader.begin_response();
    if (!reader.response_end_ || reader.read_.mode != StreamReader::Mode::events) continue;
    // A client that is behind would delay the exit. It resumes elsewhere, after its last complete event.
    reader.page_ || reader.client_.reply_backlog() > 0 ? reader.abort() : reader.finish();
  }
}

}  // namespace ringside::streams
