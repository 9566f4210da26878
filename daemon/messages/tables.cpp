// Stores each key's undelivered messages (its outbox) in the table ringside_messages. A slice is one of the
// fixed hash ranges by which stored rows are indexed.
//
// The `request` column consists of four lines followed by the body. The fields of a line are separated by
// spaces, and percent-encoded like keys. Most messages have only the first field of each line.
//
//   1  the flags `s` (has_sender), `o` (keeps_order), `d` (is_detached), `e` (may_be_early), and `b` or `c` (queue_check);
//      attempts; timeout; most_runs; cron; on_dead; deadline (may be empty); the last error response
//   2  the target
//   3  the Content-Type
//   4  the traceparent; tracestate; baggage; event
//
// The `number` column sorts a key's resident messages first, then the spilled ones, and then the dead letters.
//
// Erasing a key only marks its spill lists as erased, because they may have millions of rows. Queries ignore the rows of
// such a list until they have been *purged*, which means deleted in small steps.
#include "daemon/messages/tables.hpp"

#include <algorithm>
#include <map>

#include "daemon/base/text.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::messages {

namespace {

using Type = store::Column::Type;

// One Message per row. A write never updates a row, but deletes it and inserts the new version.
// The functions below read these columns by position.
const store::TableSchema message_table({
    .name = "ringside_messages",
    .columns =
        {{"number", Type::number},
         {"id", Type::sorted_text},
         {.name = "name", .type = Type::text, .constraint = ""},
         {"receiver", Type::sorted_text},
         {"request", Type::bytes},
         {"due", Type::number},
         {"every", Type::number},
         {"failures", Type::number},
         {"failing_since", Type::number},
         {.name = "cause", .type = Type::text, .constraint = ""},
         {"queue", Type::sorted_text},
         {.name = "valid_from", .type = Type::number, .constraint = ""},
         // These are 0 unless the message is spilled. `sequence` is a hash of the receiver, because an index
         // entry has no room for two keys, and is only set in a SpillList::Kind::queue.
         {.name = "list", .type = Type::number, .constraint = "NOT NULL DEFAULT 0"},
         {.name = "place", .type = Type::number, .constraint = "NOT NULL DEFAULT 0"},
         {.name = "sequence", .type = Type::number, .constraint = "NOT NULL DEFAULT 0"}},
    .primary_key = {"key", "slice", "number"},
    .indexes = {{"ringside_messages_id", "(id)"},
                {"ringside_messages_failing", "(key, slice, number, due, failures) WHERE failures > 0"},
                {"ringside_messages_repeating", "(key, slice, number) WHERE every <> 0"},
                {"ringside_messages_valid", "(valid_from) WHERE valid_from > 0"},
                {"ringside_messages_list", "(key, slice, list, place, number) WHERE list > 0"},
                {"ringside_messages_sequence", "(key, slice, sequence, place) WHERE sequence > 0"}},
});
constexpr int list_column = 14, place_column = 15;
constexpr auto page_bytes = static_cast<std::int64_t>(limits::resident_bytes);

// One SpillList per row.
const store::TableSchema list_table({
    .name = "ringside_spill_lists",
    .columns = {{"list", Type::number},
                {"kind", Type::number, store::Column::Update::always},
                {"name", Type::text, store::Column::Update::always},
                {"messages", Type::number, store::Column::Update::always},
                {"bytes", Type::number, store::Column::Update::always},
                {"first_place", Type::number, store::Column::Update::always},
                {"last_number", Type::number, store::Column::Update::always},
                {"due", Type::number, store::Column::Update::always},
                {"blocked", Type::number, store::Column::Update::always}},  // Totals::blocked_before
    .primary_key = {"key", "slice", "list"},
    .is_updated_often = true,
    .outlives_erasure = true,
});

constexpr std::int64_t spilled_number_offset = first_dead_number / 2;

const std::string is_resident_sql = "number < " + std::to_string(spilled_number_offset),
                  is_pending_sql = "number < " + std::to_string(first_dead_number),
                  is_dead_sql = "number >= " + std::to_string(first_dead_number);

const std::string erased_kind = "3";  // in the column `kind`, after the values of SpillList::Kind

// The condition that a row of ringside_messages, which the query calls `row`, isn't waiting to be purged.
std::string is_live_sql(const std::string& row) {
  return "NOT EXISTS (SELECT 1 FROM ringside_spill_lists AS erased WHERE " + store::in_shard_sql +
         "erased.key = " + row + ".key AND erased.slice = " + row + ".slice AND erased.list = " + row +
         ".list AND erased.kind = " + erased_kind + ")";
}

// The same for a query with the key in $1 and its slice in $2. Citus only picks one worker if the subquery names the slice too.
std::string is_live_in_key_sql(const std::string& row) {
  return "NOT EXISTS (SELECT 1 FROM ringside_spill_lists AS erased WHERE erased.key = $1 AND erased.slice = "
         "$2 AND erased.list = " +
         row + ".list AND erased.kind = " + erased_kind + ")";
}

std::string take_decoded_word(std::string_view& line) {
  return store::key_of(take_until(line, ' '));
}

std::string request_column(const Message& message) {
  const MessageOptions& options = message.options();
  std::string text;
  text.reserve(message.target.size() + message.body->bytes().size() + 128);
  if (message.has_sender) text += 's';
  if (message.keeps_order) text += 'o';
  if (message.is_detached) text += 'd';
  if (message.may_be_early) text += 'e';
  if (message.queue_check != QueueCheck::needed) text += message.queue_check == QueueCheck::clear ? 'c' : 'b';
  if (message.own_options || message.attempts != Attempts() || message.response)
    text += " " + to_string(message.attempts) + " " + std::to_string(options.timeout.count()) + " " +
            std::to_string(options.most_runs) + " " + store::key_text(options.cron) + " " +
            store::key_text(options.on_dead);
  if (options.deadline || message.response) text += ' ';
  if (options.deadline) text += std::to_string(options.deadline->count());
  if (message.response) text += " " + store::key_text(message.response->bytes());
  text.append("\n").append(message.target).append("\n").append(message.body->type());
  text.append("\n").append(message.trace);
  if (message.own_options)
    text += " " + store::key_text(options.tracestate) + " " + store::key_text(options.baggage) + " " +
            store::key_text(options.event);
  text.append("\n").append(message.body->bytes());
  return text;
}

Message parse_message_row(const store::ResultRow& row) {
  std::string_view rest = row.text(6);
  auto words = take_until(rest, '\n'), target = take_until(rest, '\n'), type = take_until(rest, '\n'),
       context = take_until(rest, '\n');
  const auto flags = take_until(words, ' ');
  Message message{.id = keys::parse_repeat_id(row.text(3)).value_or(keys::RepeatId{0, 1}),
                  .receiver = store::key_of(row.text(5)),
                  .name = store::key_of(row.text(4)),
                  .target = std::string(target),
                  .queue = store::key_of(row.text(12)),
                  .body = keys::Value::make(rest, type),
                  .trace = std::string(take_until(context, ' ')),
                  .has_sender = flags.find('s') != flags.npos,
                  .keeps_order = flags.find('o') != flags.npos,
                  .is_detached = flags.find('d') != flags.npos,
                  .may_be_early = flags.find('e') != flags.npos,
                  .queue_check = flags.find('c') != flags.npos   ? QueueCheck::clear
                                 : flags.find('b') != flags.npos ? QueueCheck::blocked
                                                                 : QueueCheck::needed,
                  .every = Millis(std::max<std::int64_t>(0, row.number(8))),
                  .due = row.time(7),
                  .failures = row.number(9),
                  .failing_since = row.time(10),
                  .cause = store::key_of(row.text(11)),
                  .number = row.number(2),
                  .valid_from = row.time(13)};
  if (!words.empty()) {
    message.attempts = parse_attempts(take_until(words, ' '));
    const Millis timeout(integer_or(take_until(words, ' '), 0));
    const std::int64_t most_runs = integer_or(take_until(words, ' '), 0);
    MessageOptions options{
        take_decoded_word(words),   take_decoded_word(words),  timeout, most_runs, take_decoded_word(context),
        take_decoded_word(context), take_decoded_word(context)};
    if (const auto deadline = take_until(words, ' '); !deadline.empty())
      options.deadline = Millis(integer_or(deadline, 0));
    message.set_options(std::move(options));
    if (!words.empty()) message.response = keys::Value::make(take_decoded_word(words));
  }
  return message;
}

KeyedMessage message_from_row(const store::ResultRow& row) {
  return {store::key_of(row.text(0)), std::make_shared<const Message>(parse_message_row(row))};
}

SpilledMessage spilled_from_row(const store::ResultRow& row) {
  Message message = parse_message_row(row);
  message.number -= spilled_number_offset;
  return {std::make_shared<const Message>(std::move(message)), row.number(list_column)};
}

SpillList list_from_row(const store::ResultRow& row) {
  return {row.number(2),
          static_cast<SpillList::Kind>(row.number(3)),
          store::key_of(row.text(4)),
          {std::max<std::int64_t>(1, row.number(5)), row.number(6), row.number(7), row.number(8), row.time(9),
           row.number(10)}};
}

std::int64_t sequence_of(const Message& message) {
  return std::int64_t{1} + ring::fingerprint32(message.receiver);
}

// A cron schedule has no interval, but stores -1 so that one partial index finds all schedules among a large backlog.
std::int64_t every_column(const Message& message) {
  return message.every == Millis::zero() && !message.options().cron.empty() ? -1 : message.every.count();
}

// `list` is the one that the message is spilled to, if any.
void insert_message(const Message& message, store::PartRows& rows, const SpillList* list = nullptr) {
  const std::int64_t sequence =
      list != nullptr && list->kind == SpillList::Kind::queue ? sequence_of(message) : 0;
  const auto text = [&rows](std::string_view raw) { return rows.keep(store::key_text(raw)); };
  rows.insert(
      message_table,
      {message.number + (list != nullptr ? spilled_number_offset : 0), rows.keep(to_string(message.id)),
       text(message.name), text(message.receiver), store::Bytes{rows.keep(request_column(message))},
       store::millis(message.due), every_column(message), message.failures,
       store::millis(message.failing_since), text(message.cause), text(message.queue),
       store::millis(message.is_dead() ? WallTime{} : message.valid_from), list != nullptr ? list->id : 0,
       list != nullptr ? list->place_of(message) : 0, sequence});
}

const SpillList* list_with_id(const OutboxPtr& outbox, std::int64_t id) {
  if (!outbox) return nullptr;
  const auto found = std::ranges::lower_bound(outbox->lists, id, {}, &SpillList::id);
  return found != outbox->lists.end() && found->id == id ? &*found : nullptr;
}

// A message may have moved several times since the last write, and only its last move says where it is now.
void write_spilled_messages(const OutboxPtr& outbox, store::PartRows& rows) {
  std::set<keys::RepeatId> moved;
  outbox->spill_log.visit_backwards([&](const SpillLog::Entry& entry) {
    const keys::RepeatId id = entry.message->id;
    if (moved.contains(id)) return true;
    if (entry.from != 0) {
      moved.insert(id);
      rows.remove_by_id(message_table, id);
    }
    if (entry.to != 0) insert_message(*entry.message, rows, list_with_id(outbox, entry.to));
    return true;
  });
}

void write_lists(const OutboxPtr& before, const OutboxPtr& after, store::PartRows& rows) {
  static const std::string remove = list_table.erase + " AND list = $3";
  if (before)
    for (const SpillList& list : before->lists)
      if (list_with_id(after, list.id) == nullptr) rows.run(remove, {list.id});
  if (!after) return;
  for (const SpillList& list : after->lists) {
    const SpillList* const former = list_with_id(before, list.id);
    if (former != nullptr &&
        std::tie(former->kind, former->name, former->totals) == std::tie(list.kind, list.name, list.totals))
      continue;
    const auto& [messages, bytes, first_place, last_number, due, blocked_before] = list.totals;
    rows.insert(list_table,
                {list.id, static_cast<std::int64_t>(list.kind), rows.keep(store::key_text(list.name)),
                 messages, bytes, first_place, last_number, store::millis(due), blocked_before});
  }
}

// Call this before reading the key's messages, so that they are at least as new as the version.
store::Answer<void> read_version(store::Sql& db, std::string_view key, keys::Version& version) {
  return db.select("SELECT version FROM ringside_state WHERE key = $1 AND slice = $2",
                   {store::key_text(key), ring::slice_of(key)},
                   [&](const store::ResultRow& row) { version = {row.number(0)}; });
}

// Continues a subquery for the messages of a row of ringside_state. A further condition must follow.
const std::string own_messages_sql = " FROM ringside_messages AS own WHERE " + store::in_shard_sql +
                                     "own.key = ringside_state.key AND own.slice = ringside_state.slice AND ";
// The same for its spill lists, without a further condition.
const std::string own_lists_sql = " FROM ringside_spill_lists AS lists WHERE " + store::in_shard_sql +
                                  "lists.key = ringside_state.key AND lists.slice = ringside_state.slice" +
                                  " AND lists.kind <> " + erased_kind;

// The rows of the list $3 from the place $4 on. That bound skips the index entries of deleted rows, which PostgreSQL
// keeps until its next vacuum.
const std::string list_rows_sql =
    " FROM ringside_messages WHERE key = $1 AND slice = $2 AND list > 0 AND list = $3 AND place >= $4";

// Deletes some rows of the key's erased lists. Returns true if none are left. Several members may do this at once.
store::Answer<bool> purge_step(store::Sql& db, std::string_view encoded_key, std::int64_t slice) {
  static const std::string
      select_lists =
          "SELECT list, first_place FROM ringside_spill_lists WHERE key = $1 AND slice = $2 AND kind = " +
          erased_kind + " ORDER BY list LIMIT $3",
      select_rows = "SELECT place, number, CAST(length(request) AS bigint)" + list_rows_sql +
                    " ORDER BY place, number LIMIT $5",
      remove_rows = "DELETE" + list_rows_sql + " AND (place, number) <= ($5, $6)",
      advance =
          "UPDATE ringside_spill_lists SET first_place = $1 WHERE key = $2 AND slice = $3 AND list = $4",
      remove_list = list_table.erase + " AND list = $3";
  std::vector<std::pair<std::int64_t, std::int64_t>> lists;
  auto done =
      db.select(select_lists, {encoded_key, slice, limits::purged_lists},
                [&](const store::ResultRow& row) { lists.emplace_back(row.number(0), row.number(1)); });
  if (!done) return std::move(done).error();
  if (lists.empty()) return true;

  std::vector<store::SqlCall> calls;
  std::int64_t rows_left = limits::purged_messages, bytes_left = limits::purged_bytes;
  const auto has_room = [&] { return rows_left > 0 && bytes_left > 0; };
  for (const auto& [list, first_place] : lists) {
    std::int64_t place = first_place, number = 0;
    done = db.select(select_rows, {encoded_key, slice, list, first_place, rows_left},
                     [&](const store::ResultRow& row) {
                       if (!has_room()) return;
                       place = row.number(0);
                       number = row.number(1);
                       bytes_left -= row.number(2);
                       --rows_left;
                     });
    if (!done) return std::move(done).error();
    calls.push_back({remove_rows, {encoded_key, slice, list, first_place, place, number}});
    if (!has_room()) {
      calls.push_back({advance, {place, encoded_key, slice, list}});
      break;
    }
    calls.push_back({remove_list, {encoded_key, slice, list}});
  }
  if (done = db.modify(calls); !done) return std::move(done).error();
  return false;
}

// Some of a key's spilled messages, in the order of their places.
struct SpilledRange {
  const std::string& sql;  // from FROM on, with the parameters $1 to $4
  const char* order;       // exactly that of the index, or PostgreSQL may sort the whole backlog
  std::int64_t id, first_place, last_place;
  std::int64_t most_rows, most_bytes;  // the last message may exceed `most_bytes`
};

// Appends the range's messages to `found`, and returns the message after them, if any. The sizes are read first, because
// a page of the largest bodies would be 64 MiB.
store::Answer<MessagePtr> read_range(store::Sql& db, std::string_view key, const SpilledRange& range,
                                     std::vector<SpilledMessage>& found) {
  const std::string encoded = store::key_text(key);
  const std::int64_t slice = ring::slice_of(key);
  std::int64_t rows = 0, bytes = 0;
  auto done = db.select(
      "SELECT CAST(length(request) AS bigint)" + range.sql + " AND place <= $5 ORDER BY place LIMIT $6",
      {encoded, slice, range.id, range.first_place, range.last_place, range.most_rows},
      [&](const store::ResultRow& row) {
        if (bytes < range.most_bytes) ++rows;
        bytes += row.number(0);
      });
  MessagePtr next;
  const auto add = [&](const store::ResultRow& row) {
    if (rows-- > 0 && row.number(place_column) <= range.last_place)
      found.push_back(spilled_from_row(row));
    else if (!next)
      next = spilled_from_row(row).message;
  };
  if (done)
    done = db.select(
        "SELECT " + message_table.column_names + range.sql + " ORDER BY " + range.order + " LIMIT $5",
        {encoded, slice, range.id, range.first_place, rows + 1}, add);
  if (!done) return std::move(done).error();
  return next;
}

// Sets SpilledMessage::is_blocked in a page of a `queue` list. If a receiver's messages alternate between queues, that
// would leave all but its first one blocked. So the page then gets the other lists' messages in between as well.
//
// The search for a receiver's first message in another list goes forwards, so it only passes rows of this page. Any
// that the list has skipped come after the message that blocks them.
store::Answer<void> check_other_lists(store::Sql& db, std::string_view key, const WantedPage& wanted,
                                      std::vector<SpilledMessage>& page) {
  static const std::string select_blockers =
      "WITH page AS (SELECT sequence, max(place) AS last_place" + list_rows_sql +
      " AND place <= $5 GROUP BY sequence) SELECT sequence, (SELECT place FROM ringside_messages AS earlier "
      "WHERE earlier.key = $1 AND earlier.slice = $2 AND earlier.sequence > 0 AND earlier.sequence = "
      "page.sequence AND earlier.place >= $6 AND earlier.place < page.last_place AND earlier.list <> $3 "
      "AND " +
      is_live_in_key_sql("earlier") + " ORDER BY place LIMIT 1) FROM page";
  static const std::string sequence_rows =
      " FROM ringside_messages AS own WHERE key = $1 AND slice = $2 AND sequence > 0 AND sequence = $3 AND "
      "place >= $4 AND " +
      is_live_in_key_sql("own");
  struct Sequence {
    std::int64_t blocker = 0;                      // the place of the first message that isn't in the page
    std::int64_t free = 0, blocked = 0, last = 0;  // two counts and a place, of the page's messages
  };
  std::map<std::int64_t, Sequence> sequences;
  auto done = db.select(select_blockers,
                        {store::key_text(key), ring::slice_of(key), wanted.list, wanted.first_place,
                         page.back().message->number, *wanted.others_first_place},
                        [&](const store::ResultRow& row) {
                          if (!row.is_null(1)) sequences[row.number(0)].blocker = row.number(1);
                        });
  if (!done) return done;
  for (const SpilledMessage& each : page)
    if (const auto at = sequences.find(sequence_of(*each.message)); at != sequences.end()) {
      ++(each.message->number < at->second.blocker ? at->second.free : at->second.blocked);
      at->second.last = each.message->number;
    }

  // A receiver whose first message is blocked may be waiting for a paused queue, which has to stay in the store.
  const auto alternates = [](const auto& entry) {
    return entry.second.free > 0 && std::cmp_greater_equal(entry.second.blocked, limits::refill_min);
  };
  const std::int64_t alternating = std::ranges::count_if(sequences, alternates);
  for (auto& entry : sequences) {
    if (!alternates(entry)) continue;
    auto& [id, sequence] = entry;
    std::vector<SpilledMessage> merged;
    const auto next = read_range(db, key,
                                 {sequence_rows, "place", id, sequence.blocker, sequence.last,
                                  4 * sequence.blocked, page_bytes / alternating},
                                 merged);
    if (!next) return next.error();
    std::erase_if(merged, [&](const SpilledMessage& each) { return each.list == wanted.list; });
    sequence.blocker = *next ? (*next)->number : sequence.last + 1;
    // A blocker must be in another list, because the messages behind it are only read again once it has left.
    if (std::ranges::any_of(
            page, [&](const SpilledMessage& each) { return each.message->number == sequence.blocker; }) &&
        !merged.empty()) {
      sequence.blocker = merged.back().message->number;
      merged.pop_back();
    }
    page.insert(page.end(), merged.begin(), merged.end());
  }
  std::ranges::sort(page, {}, [](const SpilledMessage& each) { return each.message->number; });
  for (SpilledMessage& each : page)
    if (const auto at = sequences.find(sequence_of(*each.message)); at != sequences.end())
      each.is_blocked = each.message->number >= at->second.blocker;
  return {};
}

// The columns for parse_message_row(), with only the start of `request`, which is enough for its first three lines.
const std::string listed_columns =
    "key, slice, number, id, name, receiver, substr(request, 1, 6144), due, every, failures, "
    "failing_since, cause, queue, valid_from, list";

KeyedMessage listed_message(const store::ResultRow& row) {
  return row.number(list_column) == 0
             ? message_from_row(row)
             : KeyedMessage{store::key_of(row.text(0)), spilled_from_row(row).message};
}

struct ListedRow {
  KeyedMessage item;
  bool is_live;
};

// Returns the scan's next `most` rows, sorted by key and Message::number. Unlike the column `number`, that doesn't
// change in a refill, which therefore can't move a message behind the cursor.
//
// The query for a single key names its slice, so that Citus needs only one worker.
store::Answer<std::vector<ListedRow>> read_listed_rows(store::Sql& db, const MessageScan& scan, int most) {
  const auto select = [&](const std::string& is_live) {
    return "SELECT " + listed_columns + ", CAST(CASE WHEN list = 0 OR " + is_live +
           " THEN 1 ELSE 0 END AS bigint) FROM ringside_messages AS listed WHERE " +
           (scan.only_failed ? "failures > 0 AND " : "") + (scan.only_repeating ? "every <> 0 AND " : "");
  };
  std::vector<ListedRow> rows;
  const auto add = [&](const store::ResultRow& row) {
    rows.push_back({listed_message(row), row.number(list_column + 1) != 0});
  };
  const auto read_key = [&](std::string_view key, std::int64_t after) {
    const std::string branch =
        "SELECT * FROM (" + select(is_live_in_key_sql("listed")) + "key = $1 AND slice = $2 AND number > ";
    return db.select(branch + "$3 AND " + is_resident_sql +
                         " ORDER BY number LIMIT $4) AS resident UNION ALL " + branch +
                         "$5 ORDER BY number LIMIT $4) AS others",
                     {store::key_text(key), ring::slice_of(key), after, most,
                      after < spilled_number_offset ? after + spilled_number_offset : after},
                     add);
  };

  const std::string& first = !scan.key.empty()                     ? scan.key
                             : scan.after.starts_with(scan.prefix) ? scan.after
                                                                   : scan.prefix;
  auto done = read_key(first, std::max<std::int64_t>(0, scan.after_number));
  for (std::string last = first; done && scan.key.empty() && std::ssize(rows) < most;) {
    done = db.select(
        select(is_live_sql("listed")) + "key > $1 AND key < $2 ORDER BY key, slice, number LIMIT $3",
        {store::key_text(last), store::key_text(scan.prefix) + "\x7f", most - std::ssize(rows)}, add);
    if (!done || std::ssize(rows) < most) break;
    // The limit may have cut off spilled messages of the last key that come before some of its resident ones.
    last = rows.back().item.key;
    std::erase_if(rows, [&](const ListedRow& each) { return each.item.key == last; });
    done = read_key(last, 0);
  }
  if (!done) return std::move(done).error();
  for (auto begin = rows.begin(); begin != rows.end();) {
    const auto end = std::find_if(begin, rows.end(),
                                  [&](const ListedRow& each) { return each.item.key != begin->item.key; });
    std::ranges::sort(begin, end, {}, [](const ListedRow& each) { return each.item.message->number; });
    begin = end;
  }
  if (std::ssize(rows) > most) rows.erase(rows.begin() + most, rows.end());
  return rows;
}

class MessageTables final : public store::PartTables {
 public:
  // SQLite doesn't need the index by slice, because only a few members share a file.
  MessageTables()
      : PartTables({.part = type_tag<Outbox>,
                    .contents = "messages",
                    .summary = {.column = next_due_column,
                                .indexes = {{"ringside_state_next",
                                             "(next_message, key, slice) WHERE next_message > 0"},
                                            {"ringside_state_sends",
                                             "(slice, next_message, key) WHERE next_message > 0",
                                             store::Index::In::postgres}}},
                    .tables = {&list_table, &message_table},  // copy_filter() needs this order
                    .store_column = "paused",
                    .has_own_erasure = true,
                    .needs_purge = true}) {}

  // The value of the summary column that the constructor declares, in the key's row of ringside_state.
  [[nodiscard]] std::int64_t summarise(const keys::Part& part) const override {
    return store::millis(next_due(static_cast<const Outbox*>(&part)));
  }

  // Dead letters are only counted, and spilled messages are only described by their lists.
  [[nodiscard]] store::Answer<std::vector<keys::PartPtr>> load(
      store::Sql& db, const store::WantedParts& wanted) const override {
    static const std::string count_dead = "SELECT key, (SELECT count(*)" + own_messages_sql + is_dead_sql +
                                          "), (SELECT count(*)" + own_lists_sql +
                                          ") FROM ringside_state WHERE ",
                             select_lists = "SELECT " + list_table.column_names +
                                            " FROM ringside_spill_lists WHERE kind <> " + erased_kind +
                                            " AND ",
                             select_pending = "SELECT " + message_table.column_names +
                                              " FROM ringside_messages WHERE " + is_resident_sql + " AND ";
    std::map<std::string, std::int64_t> dead;
    std::map<std::string, std::vector<MessagePtr>> pending;
    std::map<std::string, std::vector<SpillList>> lists;
    bool has_lists = false;
    auto done = db.select_of_keys(count_dead, wanted.keys, [&](const store::ResultRow& row) {
      dead[store::key_of(row.text(0))] = row.number(1);
      has_lists = has_lists || row.number(2) > 0;
    });
    if (done && has_lists)
      done = db.select_of_keys(select_lists, wanted.keys, [&](const store::ResultRow& row) {
        lists[store::key_of(row.text(0))].push_back(list_from_row(row));
      });
    if (done)
      done = db.select_of_keys(select_pending, wanted.keys, [&](const store::ResultRow& row) {
        auto [key, message] = message_from_row(row);
        pending[std::move(key)].push_back(std::move(message));
      });
    if (!done) return std::move(done).error();

    std::vector<keys::PartPtr> parts;
    for (std::size_t i = 0; i < wanted.keys.size(); ++i) {
      const std::string key(wanted.keys[i]);
      // If another member has written between these queries, we may have missed a list that holds back a message. A
      // stand-in has the same effect, and the attempt to refill from it finds the conflict.
      if (std::ranges::any_of(pending[key], &Message::may_be_early)) {
        keys::Version latest;
        if (done = read_version(db, key, latest); !done) return std::move(done).error();
        if (latest != wanted.versions[i]) {
          lists[key] = {{1, SpillList::Kind::queue, {}, {.messages = 1, .due = pending[key].front()->due}}};
          for (MessagePtr& each : pending[key]) {
            Message unchecked = *each;
            unchecked.queue_check = QueueCheck::needed;
            each = std::make_shared<const Message>(std::move(unchecked));
          }
        }
      }
      std::ranges::sort(pending[key], {}, &Message::number);
      std::ranges::sort(lists[key], {}, &SpillList::id);
      parts.push_back(Outbox::make(pending[key], dead[key], wanted.versions[i], lists[key]));
    }
    return parts;
  }

  // Turns the difference between the key's old and new data into SQL rows.
  void write(const keys::Write& write, store::PartRows& rows) const override {
    static const std::array erasure{
        message_table.erase + " AND " + is_resident_sql, message_table.erase + " AND " + is_dead_sql,
        "UPDATE ringside_spill_lists SET kind = " + erased_kind +
            ", name = '', first_place = 0 WHERE key = $1 AND slice = $2 AND kind <> " + erased_kind};
    if (write.erases)
      for (const std::string& each : erasure) rows.run(each);
    const OutboxPtr before = write.erases ? nullptr : outbox_of(write.had),
                    after = outbox_of(write.row.parts);
    for (const MessagePtr& each : only_in(before, after)) rows.remove_by_id(message_table, each->id);
    for (const MessagePtr& each : only_in(after, before)) insert_message(*each, rows);
    write_lists(before, after, rows);
    if (!after) return;
    write_spilled_messages(after, rows);
    for (const Outbox::DeadChange& each : after->dead_changes) {
      rows.remove_by_id(message_table, each.id);
      if (each.message) insert_message(*each.message, rows);
    }
  }

  [[nodiscard]] store::Answer<bool> has_rows_to_purge(store::Sql& db, std::string_view key) const override {
    bool found = false;
    auto done = db.select(
        "SELECT 1 FROM ringside_spill_lists WHERE key = $1 AND slice = $2 AND kind = " + erased_kind +
            " LIMIT 1",
        {store::key_text(key), ring::slice_of(key)}, [&](const store::ResultRow&) { found = true; });
    if (!done) return std::move(done).error();
    return found;
  }

  [[nodiscard]] store::Answer<bool> purge(store::Sql& db, std::string_view key) const override {
    return purge_step(db, store::key_text(key), ring::slice_of(key));
  }

  // Purges the lists that no erasure is waiting for, one step at a time. Only keys with a backlog have any lists, so
  // finding the erased ones doesn't need an index.
  [[nodiscard]] store::Answer<bool> sweep(store::Sql& db, const ReadExpired& read) const override {
    static const std::string select =
        "SELECT expires, key, slice FROM (SELECT CAST(1 AS bigint) AS expires, key, slice FROM "
        "ringside_spill_lists WHERE kind = " +
        erased_kind + ") AS erased";
    std::string encoded_key;
    std::int64_t slice = 0;
    auto done = read(select, [&](const store::ResultRow& row) {
      encoded_key = row.text(1);
      slice = row.number(2);
    });
    if (!done) return std::move(done).error();
    if (encoded_key.empty()) return true;
    const auto stepped = purge_step(db, encoded_key, slice);
    return stepped ? store::Answer<bool>(false) : stepped;
  }

  // Leaves out erased lists and their messages.
  [[nodiscard]] CopyFilter copy_filter(WallTime) const override {
    return [erased = std::set<std::pair<std::string, std::int64_t>>()](const store::TableSchema& table,
                                                                       store::CopiedRow& row) mutable {
      const std::pair list(std::string(row.text("key")), row.number("list"));
      if (&table == &list_table && std::to_string(row.number("kind")) == erased_kind) erased.insert(list);
      return !erased.contains(list);
    };
  }

  // Returns those of `ids` that are still in an outbox, so that their receivers keep recognising duplicates.
  [[nodiscard]] store::Answer<std::set<keys::RepeatId>> undelivered(
      store::Sql& db, std::span<const keys::RepeatId> ids) const override {
    std::set<keys::RepeatId> found;
    auto done =
        db.select_of_ids("SELECT id FROM ringside_messages WHERE ", ids, [&](const store::ResultRow& row) {
          if (const auto id = keys::parse_repeat_id(row.text(0))) found.insert(*id);
        });
    if (!done) return std::move(done).error();
    return found;
  }
};

}  // namespace

const store::PartTables& tables() {
  static const MessageTables instance;
  return instance;
}

std::string_view only_queue_sql() {
  static const std::string sql =
      "(SELECT CASE WHEN count(*) < 32 AND min(queue) = max(queue) THEN min(queue) ELSE '' END FROM (SELECT "
      "queue" +
      own_messages_sql + is_pending_sql + " LIMIT 32) AS queues)";
  return sql;
}

store::Answer<DeadMessages> find_dead(store::Sql& db, std::string_view key, const MessageChoice& choice) {
  const std::string where_key = " WHERE key = $1 AND slice = $2", encoded = store::key_text(key),
                    messages = "SELECT " + message_table.column_names + " FROM ringside_messages" + where_key;
  const std::int64_t slice = ring::slice_of(key);
  DeadMessages found;
  const auto add = [&](const store::ResultRow& row) {
    if (auto message = message_from_row(row).message; choice.has(*message)) found.messages.push_back(message);
  };
  auto done = read_version(db, key, found.since);
  for (const keys::RepeatId handle : choice.handles)
    if (done) done = db.select(messages + " AND number = $3", {encoded, slice, dead_number(handle)}, add);
  if (done && found.messages.empty() && choice.handles.size() <= 1)
    done =
        db.select(messages + " AND " + is_dead_sql + " AND name = $3 AND ($4 = '' OR receiver = $4) LIMIT " +
                      std::to_string(limits::chosen_messages + 1),
                  {encoded, slice, store::key_text(choice.name), store::key_text(choice.receiver)}, add);
  if (!done) return std::move(done).error();
  return found;
}

store::Answer<Refill> read_spilled(store::Sql& db, std::string_view key, const WantedPage& wanted) {
  // If the message itself is in the store, so are all earlier ones.
  static const std::string if_clear =
      "SELECT id FROM ringside_messages WHERE key = $1 AND slice = $2 AND number = $3 AND (SELECT place FROM "
      "ringside_messages AS earlier WHERE earlier.key = $1 AND earlier.slice = $2 AND earlier.sequence > 0 "
      "AND earlier.sequence = $4 AND earlier.place >= $5 AND earlier.place < $3 AND " +
      is_live_in_key_sql("earlier") + " ORDER BY place DESC LIMIT 1) IS NULL";
  const std::string encoded = store::key_text(key);
  const std::int64_t slice = ring::slice_of(key);
  Refill page{.list = wanted.list};
  auto done = read_version(db, key, page.since);
  page.since = std::min(page.since, wanted.since);
  if (done && wanted.list != 0) {
    const auto next = read_range(db, key,
                                 {list_rows_sql, "place, number", wanted.list, wanted.first_place,
                                  wanted.last_place, wanted.size, page_bytes},
                                 page.messages);
    if (!next) return next.error();
    page.next = *next;
  }
  if (done && wanted.others_first_place && !page.messages.empty())
    done = check_other_lists(db, key, wanted, page.messages);
  for (const MessagePtr& each : wanted.to_check) {
    QueueCheck& result = page.checked.emplace_back(each->id, QueueCheck::blocked).second;
    const auto on_row = [&](const store::ResultRow& row) {
      if (row.text(0) == to_string(each->id)) result = QueueCheck::clear;
    };
    if (done)
      done =
          db.select(if_clear, {encoded, slice, each->number, sequence_of(*each), wanted.checks_from}, on_row);
  }
  if (!done) return std::move(done).error();
  return page;
}

// The query names only the ids, because with the key as well a planner might choose to scan the key's whole backlog.
store::Answer<Refill> find_spilled(store::Sql& db, std::string_view key, const MessageChoice& choice) {
  static const std::string select = "SELECT " + message_table.column_names +
                                    " FROM ringside_messages WHERE " + is_live_sql("ringside_messages") +
                                    " AND ";
  std::vector<keys::RepeatId> ids = choice.handles;
  std::erase_if(ids, [&](keys::RepeatId id) { return keys::sender_slice(id) != ring::slice_of(key); });
  Refill found;
  if (ids.empty()) return found;
  auto done = read_version(db, key, found.since);
  if (done)
    done = db.select_of_ids(select, ids, [&](const store::ResultRow& row) {
      if (row.number(list_column) == 0 || store::key_of(row.text(0)) != key) return;
      if (SpilledMessage spilled = spilled_from_row(row); choice.has(*spilled.message))
        found.messages.push_back(std::move(spilled));
    });
  if (!done) return std::move(done).error();
  return found;
}

bool MessageChoice::has(const Message& message) const {
  return (receiver.empty() || receiver == message.receiver) &&
         (message.name == name ||
          std::ranges::any_of(handles, [&](keys::RepeatId each) { return message.has_handle(each); }));
}

// All these statements use partial indexes, so messages scheduled for later add no cost. Neither do spilled ordered
// messages, which are all due.
store::Answer<MessageCounts> count_messages(store::Sql& db, const ring::Slices& slices, WallTime now) {
  MessageCounts counts;
  auto done =
      db.select_in(slices, {"SELECT count(*), count(nullif(due, 0)) FROM ringside_messages", "failures > 0"},
                   std::nullopt, [&](const store::ResultRow& row) {
                     counts.dead += row.number(0) - row.number(1);
                     counts.failing += row.number(1);
                   });
  if (!done) return std::move(done).error();
  const store::ShardSql due{
      "SELECT CAST(sum(count) AS bigint), min(next_message) FROM (SELECT next_message, (SELECT count(*)" +
          own_messages_sql + is_resident_sql +
          " AND due <= $2) + (SELECT coalesce(sum(CASE WHEN lists.kind <> " +
          std::to_string(static_cast<int>(SpillList::Kind::delayed)) +
          " THEN lists.messages ELSE (SELECT count(*)" + own_messages_sql +
          "own.list > 0 AND own.list = lists.list AND own.place >= lists.first_place AND own.place <= $2) "
          "END), 0)" +
          own_lists_sql + ") AS count FROM ringside_state",
      "next_message > 0 AND next_message <= $2 ORDER BY next_message LIMIT " +
          std::to_string(limits::counted_outboxes) + ") AS outboxes"};
  const store::ShardSql alarms{"SELECT count(*), min(alarm) FROM (SELECT alarm FROM ringside_state",
                               "alarm > 0 AND alarm <= $2 ORDER BY alarm LIMIT " +
                                   std::to_string(limits::counted_outboxes) + ") AS alarms"};
  const auto add_due = [&](const store::ResultRow& row) {
    if (row.is_null(1)) return;
    counts.due += row.number(0);
    counts.oldest_due = std::max(counts.oldest_due, now - row.time(1));
  };
  done = db.select_in(slices, due, now, add_due);
  if (done) done = db.select_in(slices, alarms, now, add_due);
  if (!done) return std::move(done).error();
  return counts;
}

store::Answer<std::vector<std::string>> keys_ahead_of_clock(store::Sql& db, const ring::Slices& slices,
                                                            WallTime now) {
  std::set<std::string> found;
  auto done =
      db.select_in(slices,
                   {"SELECT key FROM ringside_messages",
                    "valid_from > 0 AND valid_from > $2 LIMIT " + std::to_string(limits::clock_repairs)},
                   now, [&](const store::ResultRow& row) { found.insert(store::key_of(row.text(0))); });
  if (!done) return std::move(done).error();
  return std::vector(found.begin(), found.end());
}

store::Answer<std::vector<QueueDepth>> count_queues(store::Sql& db, const QueueScan& scan, WallTime now) {
  const std::string prefix = store::key_text(scan.prefix);
  std::vector<QueueDepth> depths;
  auto done = db.select(
      "SELECT queue, count(*) FILTER (WHERE due > 0 AND due <= $1), count(*) FILTER (WHERE due > $1), "
      "count(*) FILTER (WHERE due = 0), count(*) FILTER (WHERE due > 0 AND failures > 0), min(nullif(due, "
      "0)) "
      "FROM ringside_messages WHERE queue > $2 AND queue >= $3 AND queue < $4 AND " +
          is_live_sql("ringside_messages") + " GROUP BY queue ORDER BY queue LIMIT $5",
      {store::millis(now), store::key_text(scan.after), prefix, prefix + "\x7f", scan.most},
      [&](const store::ResultRow& row) {
        depths.push_back({store::key_of(row.text(0)), row.number(1), row.number(2), row.number(3),
                          row.number(4), row.number(1) > 0 ? now - row.time(5) : Millis()});
      });
  if (!done) return std::move(done).error();
  return depths;
}

// A message's id begins with the time that it was scheduled for, so the greatest one is the newest.
store::Answer<std::vector<FailureGroup>> group_failures(store::Sql& db, int most) {
  std::vector<FailureGroup> groups;
  std::vector<keys::RepeatId> examples;
  auto done = db.select(
      "SELECT queue, cause, count(nullif(due, 0)), count(*), min(key), max(id) FROM ringside_messages WHERE "
      "failures > 0 AND (list = 0 OR " +
          is_live_sql("ringside_messages") +
          ") GROUP BY queue, cause ORDER BY count(*) DESC, queue, cause LIMIT $1",
      {most}, [&](const store::ResultRow& row) {
        groups.push_back({store::key_of(row.text(0)), store::key_of(row.text(1)), row.number(2),
                          row.number(3) - row.number(2), store::key_of(row.text(4))});
        examples.push_back(keys::parse_repeat_id(row.text(5)).value_or(keys::RepeatId()));
      });
  if (done && !examples.empty())
    done = db.select_of_ids("SELECT " + listed_columns + " FROM ringside_messages WHERE ", examples,
                            [&](const store::ResultRow& row) {
                              const KeyedMessage found = listed_message(row);
                              for (FailureGroup& each : groups)
                                if (each.queue == found.message->queue && each.cause == found.message->cause)
                                  each.example = found;
                            });
  if (!done) return std::move(done).error();
  return groups;
}

// In the `paused` column, each pattern is surrounded by spaces.
store::Answer<PausedPaths> paused_paths(store::Sql& db) {
  PausedPaths paused;
  auto done = db.select("SELECT paused FROM ringside_store", {}, [&](const store::ResultRow& row) {
    for (const std::string& word : split(row.text(0), ' '))
      if (!word.empty() && std::ranges::count(paused.patterns, store::key_of(word)) == 0)
        paused.patterns.push_back(store::key_of(word));
  });
  if (!done) return std::move(done).error();
  return paused;
}

store::Answer<void> set_paused(store::Sql& db, std::string_view pattern, bool is_paused) {
  const std::string sql = "UPDATE ringside_store SET paused = replace(paused, $1, '') || $2",
                    word = " " + store::key_text(pattern) + " ";
  auto done = db.modify(std::array{store::SqlCall{sql, {word, is_paused ? std::string_view(word) : ""}}});
  const auto paused = done ? paused_paths(db) : done.error();
  if (!paused) return paused.error();
  if ((std::ranges::count(paused->patterns, pattern) > 0) == is_paused) return {};
  return store::Failure{"another change of ringside_store came at the same time; try again"};
}

// Usually `most` rows are enough. If the filter rejects some, we try again with limits::state_list_rows.
store::Answer<store::Page<KeyedMessage>> list_messages(store::Sql& db, const MessageScan& scan, int most) {
  for (int wanted = most;; wanted = limits::state_list_rows) {
    const auto rows = read_listed_rows(db, scan, wanted);
    if (!rows) return rows.error();
    store::Page<KeyedMessage> page;
    int count = 0;
    for (const auto& [item, is_live] : *rows) {
      if (is_live && scan.has(*item.message)) page.items.push_back(item);
      if (++count < wanted && std::ssize(page.items) < most) continue;
      page.last = item;
      break;
    }
    if (!page.last || std::ssize(page.items) == most || wanted >= limits::state_list_rows) return page;
  }
}

}  // namespace ringside::messages
