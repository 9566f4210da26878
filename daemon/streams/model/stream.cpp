// Validates and applies changes to a key's streams. A turn is a request's exclusive access to its key, and
// its changes are committed together. A fork is a point at which the store was copied or restored.
#include "daemon/streams/model/stream.hpp"

#include <algorithm>
#include <charconv>

#include "daemon/base/text.hpp"
#include "daemon/streams/limits.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::streams {
namespace {

// Returns `applies` if the append is the producer's next one.
StreamVerdict judge_producer(const Stream& stream, const Producer& sent) {
  using enum StreamVerdict;
  const Producer known = stream.producer(sent.id).value_or(Producer{{}, sent.epoch, -1});
  if (sent.epoch < known.epoch) return stale_epoch;
  if (sent.epoch > known.epoch) return sent.seq == 0 ? applies : bad_epoch;
  return sent.seq <= known.seq ? repeated : sent.seq == known.seq + 1 ? applies : gap;
}

// Duplicates are checked first, because the stream may have been closed since an earlier attempt whose
// response was lost.
StreamVerdict judge_append(const Stream& stream, const StreamChange& change) {
  using enum StreamVerdict;
  const StreamVerdict producer_verdict = change.producer ? judge_producer(stream, *change.producer) : applies;
  if (producer_verdict == repeated) return repeated;
  if (change.turn && change.turn->seq > 0 &&
      stream.producer(change.turn->id).value_or(*change.turn).epoch != change.turn->epoch)
    return stale_turn;
  if (stream.is_closed) return change.data || change.producer ? closed : repeated;
  if (change.data && change.type != stream.type &&
      http::media_type(change.type) != http::media_type(stream.type))
    return differs;
  if (producer_verdict != applies) return producer_verdict;
  return !change.seq.empty() && change.seq <= stream.seq ? stale_seq : applies;
}

bool has_same_settings(const Stream& stream, const StreamChange& change) {
  return http::media_type(stream.type) == http::media_type(change.type) &&
         stream.is_closed == change.closes && stream.retention.limits == change.retention &&
         stream.lifetime == change.lifetime && (stream.lifetime || stream.expires == change.expires);
}

// Removes the first number from a text such as " 12 34", and returns it.
std::int64_t take_listed_number(std::string_view& text) {
  take_prefix(text, " ");
  const std::string_view digits = take_until(text, ' ');
  std::int64_t number = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), number);
  return number;
}

// Clients may compare offsets as text, so the id grows with each fork, unless it wraps around.
std::int64_t id_after_fork(std::int64_t id, keys::Generation generation) {
  return static_cast<std::int64_t>(
      (static_cast<std::uint64_t>(id) + static_cast<std::uint64_t>(generation)) << 1 >> 1);
}

// The list of producers is written with every append, so this limits the number of entries that turns can add
// to it.
void record_live_turn(std::string& producers, const Producer& turn) {
  record_producer(producers, turn);
  if (std::ranges::count(producers, turn_id_prefix) <= limits::stream_live_keys) return;
  const auto first = producers.find(turn_id_prefix);
  producers.erase(first, producers.find('\n', first) + 1 - first);
}

Stream new_stream(const StreamChange& change, WallTime now) {
  Stream stream{change.name, change.id, change.type, change.lifetime,
                change.lifetime ? now : std::max(now, change.expires)};
  stream.retention.limits = change.retention;
  return stream;
}

// A stream with a size-based retention limit drops old data to make room. It is only too long if that limit
// itself exceeds length_max, which is checked while the stream is still empty.
bool is_too_long(const Stream& stream, const StreamChange& change, WallTime now) {
  if (stream.retention.limits.bytes > 0)
    return stream.length == 0 && stream.retention.limits.bytes > change.length_max;
  return change.data && stream.length - stream.retention.start_at(now) + std::ssize(change.data->bytes()) >
                            change.length_max;
}

StreamVerdict judge_data_and_size(const StreamsPtr& all, const Stream& stream, const StreamChange& change,
                                  WallTime now) {
  using enum StreamVerdict;
  if (change.kind == StreamChange::Kind::append)
    if (const StreamVerdict verdict = judge_append(stream, change); verdict != applies) return verdict;
  if (is_too_long(stream, change, now)) return too_long;
  return change.data && all && all->chunk_bytes > limits::streams_unstored_bytes ? busy : applies;
}

// A renewal extends the expiry by an extra tenth of the lifetime, so that most reads don't cause a write.
StreamPtr changed_stream(Stream stream, const StreamChange& change, WallTime now) {
  if (stream.needs_renewal(now)) stream.expires = now + *stream.lifetime + *stream.lifetime / 10;
  if (!change.seq.empty()) stream.seq = change.seq;
  if (change.producer) record_producer(stream.producers, *change.producer);
  if (change.turn) record_live_turn(stream.producers, *change.turn);
  if (change.data && stream.retention.limits) stream.retention.append(std::ssize(change.data->bytes()), now);
  if (change.closes) stream.is_closed = true;
  if (change.data) stream.tail += change.data->bytes();
  stream.length += static_cast<std::int64_t>(change.bytes());
  if (stream.tail.size() >= limits::stream_tail_bytes) {
    stream.chunks = stream.chunks.with({stream.tail_start(), keys::Value::make(stream.tail)});
    std::string().swap(stream.tail);
  }
  return std::make_shared<const Stream>(std::move(stream));
}

}  // namespace

Chunks Chunks::with(Chunk last) const {
  std::vector<Chunk> all;
  all.reserve(size() + 1);
  all.assign(begin(), end());
  all.push_back(std::move(last));
  return Chunks(std::move(all));
}

Chunks Chunks::from(std::int64_t start) const {
  return Chunks(std::vector<Chunk>(std::ranges::lower_bound(*this, start, {}, &Chunk::start), end()));
}

void record_producer(std::string& producers, const Producer& producer) {
  const std::string start = "\n" + producer.id + " ";
  if (const auto at = producers.find(start); at != producers.npos)
    producers.erase(at, producers.find('\n', at + 1) - at);
  producers += start + std::to_string(producer.epoch) + " " + std::to_string(producer.seq);
  while (producers.size() > limits::stream_producers_bytes) producers.erase(0, producers.find('\n', 1));
}

std::optional<Producer> Stream::producer(const std::string& producer_id) const {
  const auto at = producers.find("\n" + producer_id + " ");
  if (at == producers.npos) return std::nullopt;
  std::string_view rest = std::string_view(producers).substr(at + producer_id.size() + 2);
  return Producer{producer_id, take_listed_number(rest), take_listed_number(rest)};
}

std::int64_t Stream::offset_id() const {
  std::string_view last = std::string_view(forks).substr(forks.rfind(' ') + 1);
  return id_after_fork(id, take_listed_number(last));
}

bool Stream::has_offset(std::int64_t wanted_id, std::int64_t position) const {
  std::int64_t before = id;
  for (std::string_view rest = forks; !rest.empty(); before = id_after_fork(id, take_listed_number(rest)))
    if (const std::int64_t shared = take_listed_number(rest); wanted_id == before) return position <= shared;
  return wanted_id == before;
}

bool have_same_content(const StreamPtr& a, const StreamPtr& b) {
  return a == b || (a && b && a->id == b->id && a->length == b->length && a->is_closed == b->is_closed &&
                    a->forks == b->forks);
}

std::span<const StreamPtr> streams_of(const StreamsPtr& all) {
  return all ? std::span(all->streams) : std::span<const StreamPtr>();
}

StreamPtr find_stream(const StreamsPtr& all, std::string_view name, WallTime now) {
  const auto streams = streams_of(all);
  const auto at = std::ranges::lower_bound(streams, name, {}, &Stream::name);
  return at != streams.end() && (*at)->name == name && (*at)->expires > now ? *at : nullptr;
}

StreamChange with_stream_id(StreamChange change, const StreamsPtr& all, WallTime now, Rng& rng) {
  const StreamPtr existing = find_stream(all, change.name, now);
  change.id = existing ? existing->id : static_cast<std::int64_t>(rng.next() >> 1);
  change.creates = change.creates && !existing;
  return change;
}

StreamVerdict judge_stream_change(const StreamsPtr& all, const StreamChange& change, WallTime now) {
  using enum StreamVerdict;
  const StreamPtr stream = find_stream(all, change.name, now);
  if (!stream) {
    if (change.kind != StreamChange::Kind::create && !change.creates) return missing;
    const auto is_unexpired = [now](const StreamPtr& each) { return each->expires > now; };
    if (std::ranges::count_if(streams_of(all), is_unexpired) >= limits::key_streams) return too_many;
    return judge_data_and_size(all, new_stream(change, now), change, now);
  }
  if (change.kind == StreamChange::Kind::create)
    return has_same_settings(*stream, change) ? repeated : differs;
  if (change.id != 0 && change.id != stream->id && !change.creates) return missing;
  return change.kind == StreamChange::Kind::append ? judge_data_and_size(all, *stream, change, now) : applies;
}

StreamsPtr Streams::make(std::vector<StreamPtr> ascending) {
  if (ascending.empty()) return nullptr;
  constexpr std::size_t allocation = 32;  // what the allocator and a reference count add
  const boost::intrusive_ptr<Streams> all(new Streams());
  for (const StreamPtr& each : ascending) {
    all->chunk_bytes += static_cast<std::size_t>(each->tail_start() - each->memory_start());
    all->bytes += sizeof(Stream) + 4 * allocation + each->name.size() + each->type.size() + each->seq.size() +
                  each->producers.capacity() + each->forks.size() + each->tail.capacity() +
                  each->retention.segments.capacity() * sizeof(Retention::Segment) +
                  each->chunks.size() * (sizeof(Chunk) + allocation);
    all->expires = std::max(all->expires, each->expires);
  }
  // Doubled, because one malloc arena can't reuse what another frees.
  all->bytes = 2 * (all->bytes + all->chunk_bytes);
  all->streams = std::move(ascending);
  return all;
}

std::optional<StreamsPtr> Streams::with(StreamsPtr all, std::span<const StreamChange> changes, WallTime now) {
  std::vector<std::int64_t> created;
  for (const StreamChange& given : changes) {
    // If a turn meant to create a stream and another writer has done so first, all of the turn's appends must
    // go to that writer's stream.
    std::optional<StreamChange> redirected;
    if (given.creates)
      created.push_back(given.id);
    else if (given.kind == StreamChange::Kind::append && std::ranges::count(created, given.id) > 0)
      redirected.emplace(given).creates = true;
    const StreamChange& change = redirected ? *redirected : given;
    if (judge_stream_change(all, change, now) != StreamVerdict::applies) return std::nullopt;
    std::vector<StreamPtr> next;
    for (const StreamPtr& each : streams_of(all))
      if (each->expires > now) next.push_back(each);
    const auto at = std::ranges::lower_bound(next, change.name, {}, &Stream::name);
    if (at == next.end() || (*at)->name != change.name) {
      next.insert(at, changed_stream(new_stream(change, now), change, now));
    } else if (change.kind == StreamChange::Kind::remove) {
      next.erase(at);
    } else {
      *at = changed_stream(**at, change, now);
    }
    all = make(std::move(next));
  }
  return all;
}

// The streams keep half of the limit between them, so that readers who are following a stream rarely need the
// store.
keys::PartPtr Streams::trimmed(const keys::Parts& stored_parts, keys::Version) const {
  if (chunk_bytes <= limits::streams_cached_bytes) return this;
  const StreamsPtr stored = streams_in(stored_parts);
  std::vector<StreamPtr> next = streams;
  const auto has_chunks = [](const StreamPtr& each) { return !each->chunks.empty(); };
  const auto share = std::int64_t{limits::streams_cached_bytes / 2} / std::ranges::count_if(next, has_chunks);
  for (StreamPtr& each : next) {
    const StreamPtr stored_stream = has_chunks(each) ? find_stream(stored, each->name) : nullptr;
    if (!stored_stream || stored_stream->id != each->id) continue;
    Stream shorter = *each;
    shorter.chunks = each->chunks.from(stored_stream->tail_start() - share);
    each = std::make_shared<const Stream>(std::move(shorter));
  }
  return make(std::move(next));
}

bool StreamsType::apply(keys::Draft& draft) const {
  const auto changes = draft.operations.of<StreamChange>();
  if (changes.empty()) return true;
  const auto after = Streams::with(streams_in(draft.parts), changes, draft.now);
  if (!after) return false;
  draft.set(*after);
  if (draft.commit != nullptr && draft.commit->change.call)
    if (const StreamPtr stream = find_stream(*after, changes.front().name))
      draft.commit->call_result = {stream->offset_id(), stream->length};
  return true;
}

std::string StreamsType::add_usage(keys::TurnUsage& used, const keys::Operations& operations) const {
  for (const StreamChange& each : operations.of<StreamChange>())
    used = {used.count + 1, used.bytes + each.bytes()};
  if (used.count <= limits::turn_appends && used.bytes <= limits::turn_append_bytes) return {};
  return "change streams at most " + std::to_string(limits::turn_appends) + " times with " +
         print_size(limits::turn_append_bytes) + " in total";
}

}  // namespace ringside::streams
