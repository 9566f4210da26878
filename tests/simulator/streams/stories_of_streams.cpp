// Stories about live appends, retention and waiting readers. Each has new keys.
#include "daemon/base/text.hpp"
#include "daemon/streams/model/stream.hpp"
#include "tests/simulator/app.hpp"
#include "tests/simulator/checks.hpp"
#include "tests/simulator/streams/work.hpp"

namespace ringside::simulator {
namespace {

constexpr std::size_t record_bytes = 3000, kept_records = 8;
constexpr int tokens_per_run = 12;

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
void StreamWork::stream_tokens(const std::string& key) {
  const std::string shown = rng_.chance(1, 2) ? key : key + "-shown";
  Operation& job = history_.add({Operation::Kind::message, key, {.failing_runs = rng_.chance(1, 4)}});
  const auto append_live = [key, shown](Handler& handler, const std::string& token, bool may_fail) {
    const HttpMessage request{"POST",
                              "/v1/stream/" + shown + "/tokens",
                              {{"content-type", "text/plain"}, {"ringside-live", "true"}},
                              token + ";"};
    return handler.call({.key = key, .may_fail = may_fail}, request).response.is_success();
  };
  job.script.further_calls = [append_live](Handler& handler) {
    for (int i = 0; i < tokens_per_run; sleep(between(Scheduler::current()->process.chance, 0s, 1500ms)))
      if (!append_live(handler, std::to_string(handler.run()) + "." + std::to_string(i++), false))
        return false;
    return true;
  };
  job.script.after_response = [append_live](Handler& handler) {
    sleep(5s);
    append_live(handler, "late", true);
  };
  clients_.send(job);
  sleep(30s);
  const Id stored = id_in(cluster_.stored_value(key));
  const Call& read = clients_.call({shown}, {"GET", "/v1/stream/" + shown + "/tokens"});
  if (read.has_failed()) return;
  std::map<Id, int> tokens;
  Id last = 0;
  for (const std::string& token : split(read.response.is_success() ? read.response.body : "", ';')) {
    const Id run = id_in(token);
    const bool is_mixed = std::exchange(last, run) != run && tokens.contains(run);
    if (!token.empty() && (is_mixed || token != std::to_string(run) + "." + std::to_string(tokens[run]++)))
      return clients_.report("wrong_stream", key, "its tokens are " + read.response.body);
  }
  if (stored != 0 && tokens[stored] != tokens_per_run)
    report_outdated(history_, read, "tokens of the stored run");
}

// The reader is sometimes too slow. It gets the bytes of its offset, or 410 if enough has followed them.
void StreamWork::outgrow_retention(const std::string& key) {
  const std::string path = "/v1/stream/" + key, kept = std::to_string(kept_records * record_bytes) + "B";
  const Call& created =
      clients_.insist({key}, {"PUT", path, {{"content-type", "text/plain"}, {"ringside-retention", kept}}});
  if (!created.response.is_success()) return;
  const auto sent = std::make_shared<std::string>();
  const Time ends = now() + 8s;
  clients_.start([=, this] {
    for (std::size_t number = 0; now() < ends; sleep(between(rng_, 0s, 250ms))) {
      *sent += numbered_record(number);
      const Fields fields{{"content-type", "text/plain"},
                          {"producer-id", "p"},
                          {"producer-epoch", "0"},
                          {"producer-seq", std::to_string(number)}};
      if (!clients_.insist({key}, {"POST", path, fields, numbered_record(number++)}).response.is_success())
        return;
    }
  });
  for (std::string offset; now() < ends; sleep(between(rng_, 0s, 1500ms))) {
    const std::string query = !offset.empty() ? "?offset=" + offset : rng_.chance(1, 2) ? "?last=5000" : "";
    const HttpMessage& page =
        clients_.call({.key = key, .may_fail = !offset.empty()}, {"GET", path + query}).response;
    if (page.status == 410 && !offset.empty() &&
        sent->size() - position_of(std::exchange(offset, "")) <= kept_records * record_bytes)
      return clients_.report("reader_missed_data", key, "data within the retention is gone");
    if (!page.is_success()) continue;
    const std::size_t from = position_of(page.field("stream-next-offset")) - page.body.size();
    if ((!offset.empty() && from != position_of(offset)) ||
        sent->compare(from, page.body.size(), page.body) != 0)
      return clients_.report("wrong_stream", key, "a reader has got other bytes than those of its offset");
    if (page.body.size() > (kept_records + 1) * record_bytes)
      return clients_.report("wrong_stream", key, "it keeps more than its retention");
    offset = page.field("stream-next-offset");
  }
}

// A reader waits at a stream to which nobody appends, or stops reading. Neither may delay the exit of a member.
void StreamWork::await_append(const std::string& key) {
  const std::string stream = "/v1/stream/" + key;
  const bool stalls = rng_.chance(1, 2);
  const std::string lines(stalls ? 4000 : 0, '\n');  // as events they exceed a small window
  if (clients_.call({key}, {"PUT", stream, {{"content-type", "text/plain"}}, lines}).response.is_success())
    fetch({cluster_.entry().ip, api_port}, {"GET", stream + "?offset=-1&live=sse"}, 30s, stalls ? 30s : 0s);
}

// The only writer of a stream knows each offset.
void StreamWork::keep_calling(const std::string& key, Time end) {
  HttpMessage append{"PUT", "/v1/stream/" + key, {{"content-type", "text/plain"}}, "x"};
  for (std::int64_t length = 1; now() < end; ++length, append.method = "POST") {
    const HttpMessage& response = clients_.call({key}, append).response;
    if (!response.is_success()) return;
    const std::string offset = response.field("stream-next-offset");
    const streams::StreamPtr stored =
        streams::find_stream(streams::streams_in(cluster_.stored_row(key).parts), "");
    if (!stored || stored->length != length)
      return clients_.report("wrong_stream", key, "a confirmed append is not stored exactly once");
    if (response.status != (length == 1 ? 201 : 204) ||
        std::stoll(offset.substr(offset.find('-') + 1), nullptr, 16) != length)
      return clients_.report("wrong_response", key,
                             "an append has got " + response.outcome() + " with " + offset);
  }
}

}  // namespace ringside::simulator
