// Encodes, finds and counts the rows of ringside_messages, and stores the paused paths, for both engines.
//
// The `request` column consists of four lines followed by the body. The fields of a line are separated by
// spaces, and percent-encoded like keys. Most messages have only the first field of each line.
//
//   1  the flags `s` (has_sender), `o` (keeps_order) and `d` (is_detached); attempts; timeout; most_runs; cron; on_dead
//   2  the target
//   3  the Content-Type
//   4  the traceparent; tracestate; baggage; socket
#include <algorithm>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/store/engines.hpp"

namespace ringside::store {
namespace {

std::string take_text(std::string_view& line) {
  return key_of(take_until(line, ' '));
}

}  // namespace

std::string request_column(const keys::Message& message) {
  const keys::MessageOptions& options = message.options();
  std::string text;
  text.reserve(message.target.size() + message.body->bytes().size() + 128);
  if (message.has_sender) text += 's';
  if (message.keeps_order) text += 'o';
  if (message.is_detached) text += 'd';
  if (message.own_options || message.attempts != keys::Attempts())
    text += " " + to_string(message.attempts) + " " + std::to_string(options.timeout.count()) + " " +
            std::to_string(options.most_runs) + " " + key_text(options.cron) + " " +
            key_text(options.on_dead);
  text.append("\n").append(message.target).append("\n").append(message.body->type());
  text.append("\n").append(message.trace);
  if (message.own_options)
    text +=
        " " + key_text(options.tracestate) + " " + key_text(options.baggage) + " " + key_text(options.socket);
  text.append("\n").append(message.body->bytes());
  return text;
}

KeyedMessage message_of(const ResultRow& row) {
  std::string_view rest = row.text(11);
  auto words = take_until(rest, '\n'), target = take_until(rest, '\n'), type = take_until(rest, '\n'),
       context = take_until(rest, '\n');
  const auto flags = take_until(words, ' ');
  keys::Message message{.id = keys::parse_repeat_id(row.text(3)).value_or(keys::RepeatId{0, 1}),
                        .receiver = key_of(row.text(5)),
                        .name = key_of(row.text(4)),
                        .target = std::string(target),
                        .body = keys::Value::make(rest, type),
                        .trace = std::string(take_until(context, ' ')),
                        .has_sender = flags.find('s') != flags.npos,
                        .keeps_order = flags.find('o') != flags.npos,
                        .is_detached = flags.find('d') != flags.npos,
                        .every = Millis(row.number(7)),
                        .due = row.time(6),
                        .failures = row.number(8),
                        .failing_since = row.time(9),
                        .cause = key_of(row.text(10)),
                        .number = row.number(2)};
  if (!words.empty()) {
    message.attempts = keys::parse_attempts(take_until(words, ' '));
    const Millis timeout(integer_or(take_until(words, ' '), 0));
    const std::int64_t most_runs = integer_or(take_until(words, ' '), 0);
    message.set_options({take_text(words), take_text(words), timeout, most_runs, take_text(context),
                         take_text(context), take_text(context)});
  }
  return {key_of(row.text(0)), std::make_shared<const keys::Message>(std::move(message))};
}

Answer<DeadMessages> SqlStore::find_dead(std::string_view key, const MessageChoice& choice) {
  const std::string of_key = " WHERE key = $1 AND slice = $2", encoded = key_text(key),
                    messages = "SELECT " + message_column_names + " FROM ringside_messages" + of_key;
  const std::int64_t slice = ring::slice_of(key);
  DeadMessages found;
  const auto add = [&](const ResultRow& row) {
    if (auto message = message_of(row).message; choice.has(*message)) found.messages.push_back(message);
  };
  auto done = select("SELECT version FROM ringside_state" + of_key, {encoded, slice},
                     [&](const ResultRow& row) { found.since = {row.number(0)}; });
  for (const keys::RepeatId handle : choice.handles)
    if (done) done = select(messages + " AND number = $3", {encoded, slice, keys::dead_number(handle)}, add);
  if (done && found.messages.empty() && choice.handles.size() <= 1)
    done = select(messages + " AND " + is_dead_sql + " AND name = $3 AND ($4 = '' OR receiver = $4) LIMIT " +
                      std::to_string(limits::chosen_messages + 1),
                  {encoded, slice, key_text(choice.name), key_text(choice.receiver)}, add);
  if (!done) return std::move(done).error();
  return found;
}

bool MessageChoice::has(const keys::Message& message) const {
  return (receiver.empty() || receiver == message.receiver) &&
         (message.name == name ||
          std::ranges::any_of(handles, [&](keys::RepeatId each) { return message.has_handle(each); }));
}

// All these statements use partial indexes, so messages scheduled for later add no cost.
Answer<MessageCounts> SqlStore::count_messages(const ring::Slices& slices, WallTime now) {
  MessageCounts counts;
  auto done =
      select_in(slices, {"SELECT count(*), count(nullif(due, 0)) FROM ringside_messages", "failures > 0"},
                std::nullopt, [&](const ResultRow& row) {
                  counts.dead += row.number(0) - row.number(1);
                  counts.failing += row.number(1);
                });
  if (!done) return std::move(done).error();
  const ShardSql due{
      "SELECT CAST(sum(count) AS bigint), min(next_message) FROM (SELECT next_message, (SELECT count(*) FROM "
      "ringside_messages AS own WHERE own.key = ringside_state.key AND own.slice = ringside_state.slice "
      "AND " +
          is_living_sql + " AND due <= $2) AS count FROM ringside_state",
      "next_message > 0 AND next_message <= $2 ORDER BY next_message LIMIT " +
          std::to_string(limits::counted_outboxes) + ") AS outboxes"};
  const ShardSql alarms{"SELECT count(*), min(alarm) FROM (SELECT alarm FROM ringside_state",
                        "alarm > 0 AND alarm <= $2 ORDER BY alarm LIMIT " +
                            std::to_string(limits::counted_outboxes) + ") AS alarms"};
  const auto add_due = [&](const ResultRow& row) {
    if (row.is_null(1)) return;
    counts.due += row.number(0);
    counts.oldest_due = std::max(counts.oldest_due, now - row.time(1));
  };
  done = select_in(slices, due, now, add_due);
  if (done) done = select_in(slices, alarms, now, add_due);
  if (!done) return std::move(done).error();
  return counts;
}

// In the `paused` column, each pattern is surrounded by spaces.
Answer<keys::PausedPaths> SqlStore::paused_paths() {
  keys::PausedPaths paused;
  auto done = select("SELECT paused FROM ringside_store", {}, [&](const ResultRow& row) {
    for (const std::string& word : split(row.text(0), ' '))
      if (!word.empty() && std::ranges::count(paused.patterns, key_of(word)) == 0)
        paused.patterns.push_back(key_of(word));
  });
  if (!done) return std::move(done).error();
  return paused;
}

Answer<void> SqlStore::set_paused(std::string_view pattern, bool is_paused) {
  const std::string sql = "UPDATE ringside_store SET paused = replace(paused, $1, '') || $2",
                    word = " " + key_text(pattern) + " ";
  auto done = modify(std::array{SqlCall{sql, {word, is_paused ? std::string_view(word) : ""}}});
  const auto paused = done ? paused_paths() : done.error();
  if (!paused) return paused.error();
  if ((std::ranges::count(paused->patterns, pattern) > 0) == is_paused) return {};
  return Failure{"another change of ringside_store came at the same time; try again"};
}

}  // namespace ringside::store
