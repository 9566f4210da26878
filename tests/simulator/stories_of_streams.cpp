// Stories about live appends and retention. Each has new keys.
#include "daemon/base/text.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

constexpr std::size_t record_bytes = 3000, kept_records = 8;

std::string numbered_record(std::size_t number) {
  std::string record = std::to_string(number);
  record.resize(record_bytes, static_cast<char>('a' + number % 26));
  return record;
}

std::size_t position_of(const std::string& offset) {
  return std::stoull(offset.substr(offset.find('-') + 1), nullptr, 16);
}

}  // namespace

// However often the job runs, the tokens of its runs do not mix, and the stored run has all of its own.
void Clients::stream_tokens(const std::string& key) {
  const std::string shown = rng_.chance(1, 2) ? key : key + "-shown";
  Operation& job =
      history_.add({Operation::Kind::message, key, {.failing_runs = rng_.chance(1, 4), .streams_to = shown}});
  send(job);
  sleep(30s);
  const Id stored = id_in(cluster_.stored_value(key));
  const Call& read = call({shown}, {"GET", "/v1/stream/" + shown + "/tokens"});
  if (read.has_failed()) return;
  std::map<Id, int> tokens;
  Id last = 0;
  for (const std::string& token : split(read.response.is_success() ? read.response.body : "", ';')) {
    const Id run = id_in(token);
    const bool is_mixed = std::exchange(last, run) != run && tokens.contains(run);
    if (!token.empty() && (is_mixed || token != std::to_string(run) + "." + std::to_string(tokens[run]++)))
      return report("wrong_stream", key, "its tokens are " + read.response.body);
  }
  if (stored != 0 && tokens[stored] != Script::tokens)
    report_outdated(history_, read, "tokens of the stored run");
}

// The reader is sometimes too slow. It gets the bytes of its offset, or 410 if enough has followed them.
void Clients::outgrow_retention(const std::string& key) {
  const std::string path = "/v1/stream/" + key, kept = std::to_string(kept_records * record_bytes) + "B";
  const Call& created =
      insist({key}, {"PUT", path, {{"content-type", "text/plain"}, {"ringside-retention", kept}}});
  if (!created.response.is_success()) return;
  const auto sent = std::make_shared<std::string>();
  const Time ends = now() + 8s;
  start([=, this] {
    for (std::size_t number = 0; now() < ends; sleep(between(rng_, 0s, 250ms))) {
      *sent += numbered_record(number);
      const Fields fields{{"content-type", "text/plain"},
                          {"producer-id", "p"},
                          {"producer-epoch", "0"},
                          {"producer-seq", std::to_string(number)}};
      if (!insist({key}, {"POST", path, fields, numbered_record(number++)}).response.is_success()) return;
    }
  });
  for (std::string offset; now() < ends; sleep(between(rng_, 0s, 1500ms))) {
    const std::string query = !offset.empty() ? "?offset=" + offset : rng_.chance(1, 2) ? "?last=5000" : "";
    const HttpMessage& page = call({.key = key, .may_fail = !offset.empty()}, {"GET", path + query}).response;
    if (page.status == 410 && !offset.empty() &&
        sent->size() - position_of(std::exchange(offset, "")) <= kept_records * record_bytes)
      return report("reader_missed_data", key, "data within the retention is gone");
    if (!page.is_success()) continue;
    const std::size_t from = position_of(page.field("stream-next-offset")) - page.body.size();
    if ((!offset.empty() && from != position_of(offset)) ||
        sent->compare(from, page.body.size(), page.body) != 0)
      return report("wrong_stream", key, "a reader has got other bytes than those of its offset");
    if (page.body.size() > (kept_records + 1) * record_bytes)
      return report("wrong_stream", key, "it keeps more than its retention");
    offset = page.field("stream-next-offset");
  }
}

}  // namespace ringside::simulator
