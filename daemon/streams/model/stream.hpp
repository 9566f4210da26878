// Streams: the append-only logs of a key (decisions/0095). Pure. The rules are those of the Durable Streams
// protocol, sections 4 and 5.1 to 5.4.
//
// Like its outbox, a key's streams are part of its row. They are therefore stored in the same write as its
// value, and the row's version prevents two owners from forking them. Only the end of a stream is kept in
// memory.
//
// A turn is a request's exclusive access to its key, and its changes are committed together. A live append is
// stored at once, instead of with the turn that makes it.
#pragma once

#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <span>

#include "daemon/keys/part_type.hpp"
#include "daemon/streams/limits.hpp"
#include "daemon/streams/model/retention.hpp"

namespace ringside::streams {

// A contiguous part of a stream. A chunk always holds whole appends.
struct Chunk {
  std::int64_t start;
  keys::ValuePtr bytes;

  [[nodiscard]] std::int64_t end() const { return start + std::ssize(bytes->bytes()); }
};

// A list of consecutive chunks. Copies share the same list, because every append copies its Stream.
class Chunks {
 public:
  Chunks() = default;
  explicit Chunks(std::vector<Chunk> all)
      : all_(std::make_shared<const std::vector<Chunk>>(std::move(all))) {}

  [[nodiscard]] const Chunk* begin() const { return all_ ? all_->data() : nullptr; }
  [[nodiscard]] const Chunk* end() const { return begin() + size(); }
  [[nodiscard]] std::size_t size() const { return all_ ? all_->size() : 0; }
  [[nodiscard]] bool empty() const { return size() == 0; }
  [[nodiscard]] Chunks with(Chunk last) const;
  [[nodiscard]] Chunks from(std::int64_t start) const;  // the chunks that begin at or after `start`

 private:
  std::shared_ptr<const std::vector<Chunk>> all_;
};

// An idempotent producer, whose appends are deduplicated (section 5.2.1).
struct Producer {
  std::string id;  // without spaces and line breaks
  std::int64_t epoch = 0, seq = 0;
};
inline constexpr char turn_id_prefix = '@';  // the prefix that is reserved for the ids in StreamChange::turn

struct Stream {
  std::string name{};   // empty: the key's own stream
  std::int64_t id = 0;  // 63 random bits that distinguish it from earlier streams of the same name
  std::string type{};   // Content-Type
  std::optional<Millis> lifetime{};  // how long the stream is kept after its last use
  WallTime expires = WallTime::max();
  std::int64_t length = 0;
  bool is_closed = false;
  std::string seq{};        // the last Stream-Seq
  std::string producers{};  // "\nID EPOCH SEQ" for each, the most recent last
  // The bytes after the last chunk. They are stored together with the fields above, so that most appends
  // don't add a row to the store.
  std::string tail{};
  Chunks chunks{};  // the chunks before `tail` that are in memory, including all unstored ones
  // " LENGTH GENERATION" for each time that the store was copied or restored while the stream was open,
  // oldest first. The data after LENGTH may differ between the two stores, so offsets from there on get a new
  // id (decisions/0099).
  std::string forks{};
  Retention retention{};

  [[nodiscard]] std::int64_t offset_id() const;  // the id in the offsets that the stream gives out now
  // Whether an offset with this id still refers to the same bytes as when it was issued. `position` may
  // exceed `length`.
  [[nodiscard]] bool has_offset(std::int64_t offset_id, std::int64_t position) const;
  // The position at which `tail` begins, and the first position that is still in memory.
  [[nodiscard]] std::int64_t tail_start() const { return length - std::ssize(tail); }
  [[nodiscard]] std::int64_t memory_start() const {
    return chunks.empty() ? tail_start() : chunks.begin()->start;
  }
  [[nodiscard]] std::optional<Producer> producer(const std::string& producer_id) const;
  // Whether using the stream now has to extend its expiry.
  [[nodiscard]] bool needs_renewal(WallTime now) const { return lifetime && expires < now + *lifetime; }
};
using StreamPtr = std::shared_ptr<const Stream>;

void record_producer(std::string& producers, const Producer&);  // updates Stream::producers
// Whether a reader would find no difference. Either may be null.
[[nodiscard]] bool have_same_content(const StreamPtr&, const StreamPtr&);

struct StreamChange {
  enum class Kind : std::uint8_t { create, append, renew, remove };

  Kind kind = Kind::renew;
  std::string name{}, type{};
  keys::ValuePtr data{};  // null: none
  // Whether the stream is closed after the data has been appended.
  bool closes = false;
  std::int64_t length_max = 0;  // the maximum length of the stream, in bytes
  std::int64_t id = 0;          // the Stream::id to create or to change; 0: any stream of this name
  // --- for a new stream, as in Stream
  std::optional<Millis> lifetime{};
  WallTime expires = WallTime::max();
  RetentionLimits retention{};
  // --- only for `append`
  std::string seq{};  // empty: none
  std::optional<Producer> producer{};
  bool creates = false;  // applies to any stream of this name, and creates the stream if it is missing
  // For a live append, identifies the turn that makes it: `id` stands for the turn's key, and `epoch` for the
  // turn itself. The turn's first append has `seq` 0, and supersedes the previous turn of that key. Further
  // appends only apply as long as the turn hasn't been superseded itself.
  std::optional<Producer> turn{};

  [[nodiscard]] std::size_t bytes() const { return data ? data->bytes().size() : 0; }
};

enum class StreamVerdict : std::uint8_t {
  applies,
  repeated,  // a duplicate: the change has already taken effect
  missing,
  differs,  // the stream has another type or, for `create`, other settings
  closed,
  stale_seq,    // Stream-Seq is not above the last one
  stale_epoch,  // a later instance of the producer has appended
  stale_turn,   // a later turn of the same key has appended
  bad_epoch,    // a new epoch does not begin with 0
  gap,          // an earlier append of the producer is missing
  too_long,     // exceeds StreamChange::length_max
  too_many,     // exceeds limits::key_streams
  busy,         // exceeds limits::streams_unstored_bytes
};

class Streams;
using StreamsPtr = boost::intrusive_ptr<const Streams>;  // null stands for none

// The streams of one key, by name.
class Streams final : public keys::Part {
 public:
  [[nodiscard]] static StreamsPtr make(std::vector<StreamPtr> ascending);
  // Applies the changes in order, and drops expired streams. Returns nullopt if any of the changes doesn't
  // apply.
  [[nodiscard]] static std::optional<StreamsPtr> with(StreamsPtr, std::span<const StreamChange>,
                                                      WallTime now);
  // If the chunks in memory exceed limits::streams_cached_bytes, drops the oldest of those that are already
  // in `stored`.
  [[nodiscard]] keys::PartPtr trimmed(const keys::Parts& stored, keys::Version) const override;
  [[nodiscard]] std::size_t cached_bytes() const override { return bytes; }  // for state.memory
  [[nodiscard]] WallTime lasts_until() const override { return expires; }

  std::vector<StreamPtr> streams;
  std::size_t bytes = 0, chunk_bytes = 0;  // memory usage; `bytes` includes `chunk_bytes`
  WallTime expires{};                      // the latest expiry time of all streams
};

[[nodiscard]] inline StreamsPtr streams_in(const keys::Parts& parts) {
  return parts.get<Streams>();
}
[[nodiscard]] std::span<const StreamPtr> streams_of(const StreamsPtr&);
// Returns null if there is no such stream, or if it has expired by `now`.
[[nodiscard]] StreamPtr find_stream(const StreamsPtr&, std::string_view name, WallTime now = {});
// Returns the change with its `id` filled in, so that it can't apply to a later stream of the same name.
[[nodiscard]] StreamChange with_stream_id(StreamChange, const StreamsPtr&, WallTime now, Rng&);
// Returns whether the change can be applied, or else why not.
[[nodiscard]] StreamVerdict judge_stream_change(const StreamsPtr&, const StreamChange&, WallTime now);

// The predicate with which a long poll watches a key: whether a commit has changed what a reader of the
// stream sees.
struct StreamWatch {
  std::string name;

  bool operator()(const keys::Parts& before, const keys::Parts& after) const {
    return !have_same_content(find_stream(streams_in(before), name), find_stream(streams_in(after), name));
  }
};

// Applies StreamChanges when a key commits. They are stale if any of them no longer applies, so concurrent
// appends don't conflict.
class StreamsType final : public keys::PartType {
 public:
  StreamsType() : PartType(type_tag<Streams>) {}

  // Returns false if one of the changes no longer applies.
  [[nodiscard]] bool apply(keys::Draft&) const override;
  // Adds the changes to what a turn has used. Returns the text of the limit if that is exceeded, or else "".
  [[nodiscard]] std::string add_usage(keys::TurnUsage&, const keys::Operations&) const override;
};

}  // namespace ringside::streams
