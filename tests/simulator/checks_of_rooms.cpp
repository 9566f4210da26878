#include "tests/simulator/checks_of_rooms.hpp"

#include <algorithm>

#include "tests/simulator/websocket.hpp"

namespace ringside::simulator {
namespace {

using std::to_string;

constexpr Duration close_time = 30s;       // from the end of a client or its entry to the close event
constexpr Duration unlisted_time = 15s;    // an entry compares its sockets with the store every 10 s
constexpr Duration forward_timeout = 60s;  // the default
constexpr Duration harmless_silence = 4s;  // an entry that is silent for longer may be declared dead
constexpr Duration fatal_pause = 25s;      // one that pauses for longer must be
constexpr Duration output_time = 3s;       // from a turn to its clients, without a failure

class RoomJudge {
 public:
  RoomJudge(History& history, const std::string& key, const Room& room, Id stored)
      : history_(history), key_(key), room_(room) {
    for (Id id = stored; id != 0; id = history.run(id).saw) commits_.insert(id);
    for (const Run& run : history.runs) {
      if (operation_of(run.id).key != key) continue;
      runs_[run.operation].push_back(&run);
      if (commits_.contains(run.id) && operation_of(run.id).kind == Operation::Kind::socket_resume)
        last_resume_ = run.id;
    }
  }

  std::vector<Violation> debts() && {
    for (const auto& [id, visit] : room_.visits) {
      if (visit.is_open())
        check_is_served(visit);
      else if (commit_of(visit.open) != 0 && commit_of(visit.close) == 0)
        report("lost_close", visit, std::min(visit.ended, now()), "has ended, and no close is committed");
    }
    return std::move(found_);
  }

  std::vector<Violation> violations() && {
    for (const auto& [id, visit] : room_.visits) {
      check_events(visit);
      check_messages(visit);
      check_received(visit);
      check_missed(visit);
      for (const auto& [other_id, other] : room_.visits)
        if (other_id < id) check_same_order(visit, other);
      check_end(visit);
      if (commit_of(visit.close) != 0) check_close(visit, *runs_[visit.close].front());
      if (std::ranges::mismatch(visit.followed, commits_).in1 != visit.followed.end())
        report("reader_missed_data", visit, visit.accepted,
               "has got other messages than those of its stream");
    }
    for (const auto& [id, runs] : runs_)
      if (const Operation& event = history_.operation(id);
          event.kind == Operation::Kind::socket_resume && !history_.has_failure({Time(), event.began}))
        found_.push_back({"needless_resume", key_, event.began, "nothing has failed"});
    return std::move(found_);
  }

 private:
  const Operation& operation_of(Id run) { return history_.operation(history_.run(run).operation); }
  bool writes(Id run) { return run != 0 && operation_of(run).script.writes != Script::Writes::nothing; }

  // 0: no run of the operation is committed.
  Id commit_of(Id operation) {
    for (const Run* run : runs_[operation])
      if (commits_.contains(run->id)) return run->id;
    return 0;
  }

  // A run that writes nothing leaves no proof of its commit.
  bool may_be_committed(Id run) {
    return writes(run) ? commits_.contains(run) : history_.run(run).status == 200;
  }

  bool is_handled(Id message) {
    return std::ranges::any_of(runs_[message], [this](const Run* run) { return may_be_committed(run->id); });
  }

  Span span_of(std::size_t index) {
    const Output& output = room_.outputs.at(index);
    return output.run != 0 ? history_.run(output.run).span : output.call ? output.call->span : Span();
  }

  // The sender of an output without a write may be outdated, or may repeat it, but only after a failure.
  bool is_certain(std::size_t index) {
    const Span span = span_of(index);
    return writes(room_.outputs[index].run) || !history_.has_failure({span.begin, span.end + output_time});
  }

  std::string name_of(std::size_t index) {
    const Id run = room_.outputs[index].run;
    return "output " + to_string(index) + (run == 0 ? " without a turn" : " of run " + to_string(run));
  }

  void report(std::string check, const Visit& visit, Time at, const std::string& text) {
    found_.push_back(
        {std::move(check), key_, at, "socket " + to_string(visit.open) + " at " + visit.entry + " " + text});
  }

  // --- events

  void check_events(const Visit& visit) {
    const Id open = commit_of(visit.open), close = commit_of(visit.close);
    if (visit.accepted != forever && open == 0)
      report("lost_write", visit, visit.accepted, "was accepted, and its open is not committed");
    Id attachment = 0;
    for (const auto& [id, event] : room_.events) {
      if (event.visit != visit.open) continue;
      const Run& run = history_.run(id);
      if (run.operation != visit.open && open == 0)
        report("wrong_event", visit, run.span.begin, "has an event without an open");
      // An outdated owner may not know of the close, but it cannot commit.
      if (run.operation != visit.close && close != 0 && run.saw >= close && commits_.contains(run.saw))
        report("event_after_close", visit, run.span.begin, "has run " + to_string(id) + " after its close");
      if (!commits_.contains(id)) continue;
      if (event.attachment != attachment)
        report("wrong_event", visit, run.span.begin, "lacks the attachment of run " + to_string(attachment));
      if (event.sets_attachment) attachment = id;
    }
  }

  // The committed messages are the first ones that were sent. A close frame is behind all of them.
  void check_messages(const Visit& visit) {
    const Id close = commit_of(visit.close);
    const bool has_read_all = close != 0 && room_.events.at(close).code == Room::leaving_code;
    Id last = 0;
    bool is_over = false;
    for (const Id message : visit.messages) {
      const Operation& sent = history_.operation(message);
      if (const Id run = commit_of(message); run != 0 && (is_over || std::exchange(last, run) > run))
        report("message_overtaken", visit, history_.run(run).span.begin,
               "has message " + to_string(message) + " out of its order");
      is_over |= sent.script.status != 200;
      if (is_over || is_handled(message)) continue;
      is_over = true;
      if (has_read_all)
        report("lost_message", visit, sent.began, "has left after message " + to_string(message));
    }
  }

  void check_is_served(const Visit& visit) {
    if (const Id close = commit_of(visit.close); close != 0)
      report("closed_socket_stays", visit, history_.run(close).span.end, "is open after its close event");
    for (const Id message : visit.messages)
      if (!is_handled(message))
        report("lost_message", visit, history_.operation(message).began,
               "is open without message " + to_string(message));
    for (const std::size_t index : missed_by(visit))
      if (const Id run = room_.outputs[index].run; writes(run) && run >= last_resume_)
        report("lost_output", visit, span_of(index).end,
               "lacks " + name_of(index) + ", and no resume has followed");
    if (visit.follows_stream && visit.followed.size() < commits_.size())
      report("reader_stuck", visit, now(), "lacks the end of its stream");
  }

  // --- output

  static bool is_for(const Visit& visit, const Output& output) {
    return output.to == 0 ? output.except != visit.open : output.to == visit.open;
  }

  void check_received(const Visit& visit) {
    std::set<std::size_t> seen;
    std::pair<Id, std::size_t> last{commit_of(visit.open), 0};  // a run, and its output
    for (const std::size_t index : visit.received) {
      const Output& output = room_.outputs.at(index);
      const auto broken = [&](const char* check, const char* how) {
        report(check, visit, span_of(index).begin, "has got " + name_of(index) + how);
      };
      if (!is_for(visit, output)) broken("wrong_output", ", which is for others");
      if (output.run != 0 && !may_be_committed(output.run)) broken("uncommitted_output", "");
      if (!is_certain(index)) continue;
      if (!seen.insert(index).second)
        broken("double_output", " twice");
      else if (const std::pair place(output.run, index);
               output.run != 0 && std::exchange(last, place) > place)
        broken("output_out_of_order", " after a later one");
    }
  }

  // This also places the output that has no turn.
  void check_same_order(const Visit& visit, const Visit& other) {
    auto last = other.received.begin();
    for (const std::size_t index : visit.received) {
      const auto place = std::ranges::find(other.received, index);
      if (place != other.received.end() && is_certain(index) && std::exchange(last, place) > place)
        report("output_out_of_order", visit, span_of(index).begin,
               "has got " + name_of(index) + " later than socket " + to_string(other.open));
    }
  }

  // What was sent to the socket after its open, and has not come. That includes all output after its end.
  std::vector<std::size_t> missed_by(const Visit& visit) {
    std::vector<std::size_t> missed;
    const Id open = commit_of(visit.open);
    for (std::size_t index = 0; index < room_.outputs.size(); ++index) {
      const Output& output = room_.outputs[index];
      const bool is_sent = output.run != 0 ? output.run >= open && may_be_committed(output.run)
                                           : output.call && output.call->response.is_success() &&
                                                 output.call->span.begin > visit.accepted;
      if (is_sent && is_for(visit, output) && std::ranges::count(visit.received, index) == 0)
        missed.push_back(index);
    }
    return missed;
  }

  void check_missed(const Visit& visit) {
    if (visit.accepted == forever) return;
    for (const std::size_t index : missed_by(visit)) {
      const Span sent = span_of(index);
      const bool is_gap = !visit.received.empty() && span_of(visit.received.back()).begin > sent.end &&
                          room_.outputs[visit.received.back()].run != 0;
      const bool is_overdue = sent.end + output_time < std::min(visit.ended, now());
      if ((is_gap || is_overdue) && !history_.has_failure({sent.begin, sent.end + output_time}))
        report("lost_output", visit, sent.end, "lacks " + name_of(index) + ", and nothing has failed");
    }
  }

  // --- the end of a socket

  Span life_of(const Visit& visit) { return {history_.operation(visit.open).began, visit.ended}; }

  bool has_response(const Visit& visit, int status_class) {
    return std::ranges::any_of(visit.messages, [&](Id message) {
      return std::ranges::any_of(runs_[message],
                                 [&](const Run* run) { return run->status / 100 == status_class; });
    });
  }

  // `forever`: the entry has outlived the socket.
  Time death_of_entry(const Visit& visit) {
    for (const auto& [at, member] : history_.deaths)
      if (member == visit.entry && life_of(visit).overlaps({at, at})) return at;
    return forever;
  }

  // When a pause has begun that is too long to go unnoticed; `forever`: none has.
  Time long_pause_of_entry(const Visit& visit) {
    for (const auto& [fault, span] : history_.faults)
      if (fault.kind == Fault::Kind::pause && fault.hits(visit.entry) && fault.lasts > fatal_pause &&
          span.begin > visit.accepted)
        return span.begin;
    return forever;
  }

  bool has_entry_left(const Visit& visit) {
    const auto stops_it = [&](const Fault& fault) {
      return (fault.kind == Fault::Kind::restart || fault.kind == Fault::Kind::shutdown) &&
             fault.hits(visit.entry);
    };
    return history_.has_fault(life_of(visit), stops_it, 0s);
  }

  // Either side of a cut may give up the other one.
  bool may_seem_dead(const Visit& visit) {
    Duration silence{};
    for (const auto& [fault, span] : history_.faults) {
      const bool is_cut = fault.is_silence() && fault.kind != Fault::Kind::pause;
      const bool is_own = (fault.is_silence() || fault.is_of_store()) && fault.hits(visit.entry);
      if ((is_cut || is_own) && life_of(visit).overlaps({span.begin, span.end + close_time}))
        silence += span.end - span.begin;
    }
    return silence > harmless_silence;
  }

  // The output of a disconnect may be lost, and the socket is unlisted all the same.
  bool was_closed_by_app(const Visit& visit) {
    const Id close = commit_of(visit.close);
    return has_response(visit, 4) || (close != 0 && room_.events.at(close).code == Room::disconnect_code);
  }

  bool has_lost_three_attempts(const Visit& visit) {
    return std::ranges::any_of(visit.messages, [&](Id message) { return runs_[message].size() >= 3; });
  }

  bool has_timed_out(const Visit& visit) {
    return std::ranges::any_of(visit.messages, [&](Id message) {
      const Time sent = history_.operation(message).began;
      return sent + forward_timeout - 1s < visit.ended && history_.has_failure({sent, visit.ended});
    });
  }

  bool has_cause(const Visit& visit) {
    switch (visit.code) {
      case 1001:
        return may_seem_dead(visit) || (was_closed_by_app(visit) && history_.has_failure(life_of(visit)));
      case WebSocket::no_close_frame:
        return death_of_entry(visit) != forever ||
               (visit.is_mute && visit.ended > life_of(visit).begin + Visit::mute_time - 1s);
      case 1008: return has_response(visit, 4);
      case 1011: return has_response(visit, 5) || has_lost_three_attempts(visit);
      case 1012: return has_entry_left(visit);
      case 1013: return has_timed_out(visit);
      default: return visit.code == Room::disconnect_code;  // its reason is judged as output
    }
  }

  void check_end(const Visit& visit) {
    if (visit.code == 0) return;
    if (!visit.client_left && !has_cause(visit))
      report("needless_close", visit, visit.ended, "was closed with " + to_string(visit.code));
    if (visit.is_mute && visit.ended > visit.accepted + Visit::longest_mute_time &&
        !history_.has_failure(life_of(visit)))
      report("late_close", visit, visit.ended, "has stayed open without a pong");
  }

  // A failure delays no close if it is the only one, and only takes members away.
  bool may_delay_close(Span span) {
    using enum Fault::Kind;
    int failures = 0;
    return history_.has_fault(span, [&](const Fault& fault) {
      if (fault.is_planned()) return false;
      return ++failures > 1 || (fault.kind != kill && fault.kind != power_loss && fault.kind != pause);
    });
  }

  // `first` is the first run of its close event.
  void check_close(const Visit& visit, const Run& first) {
    const Time came = first.span.begin, entry_died = death_of_entry(visit);
    const Time gone = std::min({visit.ended, entry_died, long_pause_of_entry(visit)});
    if (came > gone + close_time && !may_delay_close({gone, came}))
      report("late_close", visit, came, "has been gone since " + seconds(gone));

    const Time seen = std::min({visit.ended, entry_died, now()});
    const auto is_failure = [](const Fault& fault) { return !fault.is_planned(); };
    if (visit.accepted != forever && seen > came + unlisted_time &&
        !history_.has_fault({seen - unlisted_time, seen}, is_failure, store_healing_time))
      report("closed_socket_stays", visit, came,
             "was open until " + seconds(seen) + ", long after its close event");

    // The close of a client may cross one of ringside or the app.
    const int code = room_.events.at(first.id).code;
    const bool may_cross = was_closed_by_app(visit) || has_response(visit, 5) || code == 1012;
    if (visit.code != 0 && code != visit.code && !may_cross && !history_.has_failure({gone, came}))
      report("wrong_event", visit, came,
             "has ended with " + to_string(visit.code) + ", not " + to_string(code));
  }

  History& history_;
  const std::string& key_;
  const Room& room_;
  std::set<Id> commits_;  // a run sees only earlier ones, so this is the order of their values
  std::map<Id, std::vector<const Run*>> runs_;  // by operation
  Id last_resume_ = 0;                          // a committed run
  std::vector<Violation> found_;
};

}  // namespace

std::optional<Violation> owed_to_rooms(History& history, Cluster& cluster) {
  for (const auto& [key, room] : cluster.rooms())
    if (const auto debts = RoomJudge(history, key, room, id_in(cluster.stored_value(key))).debts();
        !debts.empty())
      return debts.front();
  return std::nullopt;
}

void check_rooms(History& history, Cluster& cluster) {
  for (const auto& [key, room] : cluster.rooms())
    for (Violation& each : RoomJudge(history, key, room, id_in(cluster.stored_value(key))).violations())
      history.violations.push_back(std::move(each));
}

}  // namespace ringside::simulator
