#include "tests/simulator/streams/work.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "tests/simulator/app.hpp"

namespace ringside::simulator {
namespace {

[[maybe_unused]] const bool has_streams =
    add_feature(Work::streams, {start_work<StreamWork>, {"stream_readers"}});

constexpr std::size_t keys_with_stream = 3;

// Adds the data of each complete pair of events to `text`. Returns whether the stream is closed.
bool take_events(std::string_view events, std::string& text, std::string& offset) {
  bool is_closed = false;
  std::string data;
  for (events = events.substr(0, events.rfind('\n') + 1); !events.empty();) {
    std::string_view line = take_until(events, '\n');
    if (take_prefix(line, R"(data:{"streamNextOffset":")")) {
      offset = take_until(line, '"');
      text += std::exchange(data, {});
      is_closed = line.find(R"("streamClosed":true)") != line.npos;
    } else if (take_prefix(line, "data:")) {
      data += line;
    }
  }
  return is_closed;
}

}  // namespace

void StreamWork::meet(const Fault& fault) {
  if (!plan_.has(Work::streams)) return;
  clients_.begin_at(fault.at - 1s, 3, [this](Clients&, const std::string& key) { stream_tokens(key); });
  clients_.begin_at(fault.at - 2s, 1, [this](Clients&, const std::string& key) { outgrow_retention(key); });
}

std::vector<Task> StreamWork::stories() {
  const Task story = [this](Clients&, const std::string& key) { await_append(key); };
  return std::vector<Task>(plan_.has(Work::streams) ? 2 : 0, story);
}

void StreamWork::prepare_plan_keys() {
  if (!plan_.has(Work::streams)) return;
  for (const std::string& key : clients_.plan_keys().first(keys_with_stream)) {
    clients_.call({key}, {"PUT", "/v1/stream/" + key, {{"content-type", "text/plain"}}});
    streams_[key];
    clients_.start([this, key] { produce(key); });
    clients_.start([this, key] { append_plainly(key); });
    for (int i = 0; i < 2; ++i) readers_.push_back(&spawn([this, key] { follow(key); }));
  }
}

void StreamWork::extend_post(Operation& post) {
  if (!streams_.contains(post.key) || !rng_.chance(1, 2)) return;
  appending_.insert(post.id);
  post.script.further_calls = [&post](Handler& handler) {
    const std::string record = "r" + std::to_string(handler.run()) + ";";
    if (!post.script.uses_effects)
      return handler.joins({"POST", "/v1/stream/" + post.key, {{"content-type", "text/plain"}}, record});
    handler.add_effect(R"({"append":"","text":")" + record + R"("})");
    return true;
  };
}

// Some records are longer than the window of a connection.
void StreamWork::produce(const std::string& key) {
  while (now() < Plan::load_ends && append_record(key, rng_.chance(1, 20) ? 20'000 : 0))
    sleep(between(rng_, 0s, 1500ms));
}

bool StreamWork::append_record(const std::string& key, std::size_t padding) {
  std::size_t& confirmed = streams_[key].produced;
  const std::string number = std::to_string(confirmed);
  const HttpMessage append{"POST",
                           "/v1/stream/" + key,
                           {{"content-type", "text/plain"},
                            {"producer-id", "p"},
                            {"producer-epoch", "0"},
                            {"producer-seq", number}},
                           "p" + number + std::string(padding, '.') + ";"};
  if (!clients_.insist({key}, append).response.is_success()) return false;
  ++confirmed;
  if (rng_.chance(1, 5)) clients_.call({key}, append);
  return true;
}

// These appends have no producer, and the client repeats none.
void StreamWork::append_plainly(const std::string& key) {
  for (auto& appends = streams_[key].plain; now() < Plan::load_ends; sleep(between(rng_, 0s, 2s))) {
    const std::string record = "a" + std::to_string(appends.size()) + ";";
    appends.push_back(
        &clients_.call({key}, {"POST", "/v1/stream/" + key, {{"content-type", "text/plain"}}, record}));
  }
}

void StreamWork::follow(const std::string& key) {
  std::string &text = streams_[key].read.emplace_back(), offset = "-1";
  sleep(between(rng_, 0s, 20s));
  for (bool is_closed = false; !is_closed; sleep(between(rng_, 0s, 500ms))) {
    const bool by_events = rng_.chance(1, 3);
    const HttpMessage request{
        "GET", "/v1/stream/" + key + "?offset=" + offset + (by_events ? "&live=sse" : "&live=long-poll")};
    Call& read = clients_.call({.key = key, .client_left = by_events}, request,
                               by_events ? between(rng_, 1s, 15s) : 20s);
    if (by_events && read.response.status == 200) {
      is_closed = take_events(read.response.body, text, offset);
    } else if (read.response.is_success()) {
      text += read.response.body;
      offset = read.response.field("stream-next-offset");
      is_closed = read.response.field("stream-closed") == "true";
    }
  }
}

// The last record of one stream exceeds a member's buffer for a reader, who is slow if the network's window is small.
// During the load it would delay the other requests between two members by seconds.
void StreamWork::finish() {
  for (auto& [key, stream] : streams_) {
    if (key == clients_.plan_keys().front()) append_record(key, 400'000);
    clients_.insist({key}, {"POST", "/v1/stream/" + key, {{"stream-closed", "true"}}});
    const HttpMessage& read = clients_.insist({key}, {"GET", "/v1/stream/" + key}).response;
    if (read.is_success())
      stream.contents = read.body;
    else
      clients_.report("not_healed", key, "its stream gives " + read.outcome());
  }
  const Time deadline = now() + 30s;
  for (Thread* reader : readers_)
    if (!Scheduler::get().join(*reader, deadline))
      clients_.report("reader_stuck", "", "a reader has not seen its stream's end");
}

void StreamWork::check_after_stop() {
  for (const auto& [name, stream] : streams_)
    if (stream.contents) check_stream(name, stream);
}

// A record is "r" and a run, "a" and the number of a plain append, or "p" and the producer's number.
void StreamWork::check_stream(const std::string& name, const Stream& stream) {
  const auto broken = [&](const char* check, const std::string& text) {
    history_.violations.push_back({check, name, Plan::load_ends, text});
  };
  std::vector<Id> appended, committed;
  std::size_t produced = 0;
  std::multiset<Id> plain;
  for (std::string_view rest = *stream.contents; !rest.empty();) {
    std::string_view record = take_until(rest, ';');
    if (take_prefix(record, "r"))
      appended.push_back(id_in(record));
    else if (take_prefix(record, "a"))
      plain.insert(id_in(record));
    else if (!take_prefix(record, "p") || id_in(record) != produced++)
      return broken("wrong_stream", "the producer's records are not 0, 1, 2 and so on");
  }
  if (!stream.contents->ends_with(';')) broken("reader_missed_data", "the last record is cut off");
  if (produced < stream.produced) broken("wrong_stream", "a confirmed append is missing");
  for (Id number = 0; const Call* append : stream.plain) {
    const std::size_t count = plain.count(number++);
    if (count > 1 || (count == 0 ? append->response.is_success() : append->had_no_effect()))
      history_.violations.push_back(
          {"wrong_stream", name, append->span.end,
           append->request + " at " + append->entry + " is stored " + std::to_string(count) + " times"});
  }
  for (Id id = id_in(cluster_.stored_value(name)); id != 0; id = history_.run(id).saw)
    if (appending_.contains(history_.run(id).operation)) committed.push_back(id);
  std::ranges::reverse(committed);
  if (appended != committed)
    broken("wrong_stream", "the appends of turns are not those of the committed turns");
  for (const std::string& read : stream.read)
    if (read != *stream.contents) broken("reader_missed_data", "a reader's text differs from the stream");
}

}  // namespace ringside::simulator
