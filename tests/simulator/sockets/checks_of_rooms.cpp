#include "tests/simulator/sockets/checks_of_rooms.hpp"

#include <algorithm>

#include "tests/simulator/sockets/websocket.hpp"

namespace ringside::simulator {
namespace {

using std::to_string;

constexpr Duration close_time = 30s;       // from the end of a client or its entry to the close event
constexpr Duration unlisted_time = 15s;    // an entry compares its sockets with the store every 10 s
constexpr Duration forward_timeout = 60s;  // the default
constexpr Duration harmless_silence = 4s;  // an entry that is silent for longer may be declared dead
constexpr Duration fatal_pause = 25s;      // one that pauses for longer must be
constexpr Duration output_time = 3s;       // from a turn to its clients, without a failure
constexpr Duration answer_time = 1s;       // for what an entry does without the owner, such as a pong
constexpr Duration idle_limit = 700ms;     // less than the backoff after a close handler's first failure
constexpr Duration expiry_time = 5s;       // from the expiry of a socket to its Close frame
constexpr Duration drain_timeout = 30s;    // the default
constexpr int most_lost_attempts = 3;      // of a message that is in flight when its app or host dies
constexpr int most_proxy_errors = 5;       // 502 and 504 for one message
constexpr std::size_t most_awaited_messages = 16;  // ahead of a close that later opens wait for
constexpr Duration awaited_time = 5s;              // for those, after the first has been handled
constexpr int most_deferred_runs = 5;

class RoomJudge {
 public:
  RoomJudge(History& history, const std::string& key, const Room& room, Id stored)
      : history_(history), key_(key), room_(room) {
    for (Id id = stored; id != 0; id = history.run(id).saw) commits_.insert(id);
    for (const Run& run : history.runs) {
      if (operation_of(run.id).key != key) continue;
      runs_[run.operation].push_back(&run);
      turns_.push_back(run.span);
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
      check_handshake(visit);
      check_events(visit);
      check_messages(visit);
      for (const Id message : visit.messages) check_attempts(visit, history_.operation(message));
      check_keepalive(visit);
      check_received(visit);
      check_missed(visit);
      for (const auto& [other_id, other] : room_.visits)
        if (other_id < id) check_same_order(visit, other);
      check_end(visit);
      check_expiry(visit);
      check_close_precedes_opens(visit);
      check_is_not_delayed(visit);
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

  // The story of a violation has only the last few seconds of its key, and nothing of what clients have seen.
  std::string story_of(const Visit& visit) {
    std::string story;
    const auto add_event = [&](const char* name, Id event) {
      story += std::string("\n  ") + name + " " + to_string(event) + ":";
      if (event != visit.close) story += " sent at " + seconds(history_.operation(event).began) + ";";
      const std::vector<const Run*>& runs = runs_[event];
      for (const Run* run : std::span(runs).last(std::min<std::size_t>(runs.size(), 6)))
        story += " " + to_string(run->status) + " at " + run->host + " " + seconds(run->span.begin) +
                 (commits_.contains(run->id) ? ", committed;" : ";");
    };
    add_event("open", visit.open);
    for (const Id message : visit.messages) add_event("message", message);
    add_event("close", visit.close);
    if (visit.code != 0)
      story += std::string("\n  ended by ") + (visit.client_left ? "the client" : "ringside") + " at " +
               seconds(visit.ended) + " with " + to_string(visit.code);
    if (visit.answer)
      story += ", answered at " + seconds(visit.answer->at) + " with " + to_string(visit.answer->code);
    return visit.reason.empty() ? story : story + " (" + visit.reason + ")";
  }

  void report(std::string check, const Visit& visit, Time at, const std::string& text) {
    found_.push_back(
        {std::move(check), key_, at,
         "socket " + to_string(visit.open) + " at " + visit.entry + " " + text + story_of(visit)});
  }

  std::ptrdiff_t count_runs(Id operation, const std::function<bool(int status)>& is_such) {
    return std::ranges::count_if(runs_[operation], is_such, &Run::status);
  }

  // --- the handshake

  // Many clients never retry after an HTTP error. So only the app's own 500 may be one, and all else is a close code.
  void check_handshake(const Visit& visit) {
    const HttpMessage& response = visit.handshake->response;
    const std::string error = response.field("ringside-error");
    const auto broken = [&](const std::string& text) { report("wrong_refusal", visit, visit.ended, text); };
    const bool is_apps_verdict = response.status == 500 && error.empty() &&
                                 history_.operation(visit.open).script.status == response.status;
    if (response.is_complete && response.status != 101 && !is_apps_verdict)
      broken("was refused with " + response.outcome());
    if (!visit.turned_away) return;
    const int code = *visit.turned_away;
    const bool is_cut_off = code == WebSocket::no_close_frame && death_of_entry(visit) != forever;
    if (code != (error == "draining" ? 1012 : 1013) && !is_cut_off)
      broken("was turned away with " + to_string(code) + " after " + response.outcome());
    if (response.field("sec-websocket-protocol") != Room::first_protocol)
      broken("was turned away without the first subprotocol that it offered");
    // check_history() judges whether an error of ringside had a cause.
    if (error.empty() && count_runs(visit.open, Script::means_not_now) == 0 &&
        count_runs(visit.open, Script::is_of_proxy) == 0)
      broken("was turned away without a Ringside-Error, and not by the app");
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

  // The committed messages are the first ones that were sent. If a Close frame follows them, all must be committed,
  // unless ringside had its own cause to end the socket. The app then must not get the client's code.
  void check_messages(const Visit& visit) {
    const Id close = commit_of(visit.close);
    const bool has_sent_close = visit.client_left && visit.code != WebSocket::no_close_frame;
    const bool owes_all = close != 0 && has_sent_close &&
                          (room_.events.at(close).code == visit.code || !may_be_cut_short(visit));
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
      if (owes_all)
        report("lost_message", visit, sent.began,
               "has sent message " + to_string(message) + " before its Close frame");
    }
  }

  void check_attempts(const Visit& visit, const Operation& message) {
    const std::vector<const Run*>& runs = runs_[message.id];
    if (runs.empty()) return;
    const auto broken = [&](const char* check, const Run& run, const std::string& text) {
      report(check, visit, run.span.begin, "has had message " + to_string(message.id) + " attempted " + text);
    };
    const std::string count = to_string(runs.size()) + " times";
    if (message.script.ends != Script::Ends::nothing && std::ssize(runs) > most_lost_attempts)
      broken("poison_survived", *runs.back(), count);
    // The entry cannot heed a response that it has not got.
    if (history_.has_failure({message.began, runs.back()->span.begin})) return;
    const auto is_live_proxy_error = [](const Run* run) {
      return run->message_id.empty() && Script::is_of_proxy(run->status);
    };
    if (std::ranges::count_if(runs, is_live_proxy_error) > most_proxy_errors ||
        count_deferred_runs(message.id) > most_deferred_runs)
      broken("wrong_attempts", *runs.back(), count);
    for (std::size_t i = 1; i < runs.size(); ++i)
      if (runs[i]->span.begin < runs[i - 1]->span.end + message.script.retry_after)
        broken("early_delivery", *runs[i], "before its Retry-After had passed");
  }

  // --- pings and heartbeats

  // These need only the entry, so neither a busy key nor the failure of another member may delay them.
  void check_keepalive(const Visit& visit) {
    if (visit.accepted == forever) return;
    const Time end = std::min({visit.ended, death_of_entry(visit), now()});
    const auto pauses_entry = [&](const Fault& fault) {
      return fault.kind == Fault::Kind::pause && fault.hits(visit.entry);
    };
    const auto check_wait = [&](Span wait, Duration limit, const std::string& what) {
      const Time due = wait.begin + limit;
      if (std::min(wait.end, end) > due && !history_.has_fault({wait.begin, due}, pauses_entry, 0s))
        report("late_keepalive", visit, due, "has waited for " + what + " since " + seconds(wait.begin));
    };
    const auto check_period = [&](Time last, const std::vector<Time>& arrivals, Duration period,
                                  const std::string& what) {
      for (const Time at : arrivals) check_wait({std::exchange(last, at), at}, period + answer_time, what);
      check_wait({last}, period + answer_time, what);
    };
    // Ringside reads no further frames once it has decided to close a socket.
    const auto check_answer = [&](Span wait, const std::string& what) {
      if (wait.end != forever || !may_be_cut_short(visit)) check_wait(wait, answer_time, what);
    };
    for (const Span ping : visit.own_pings) check_answer(ping, "a pong");
    for (const Span beat : visit.own_beats) check_answer(beat, "the reply to a heartbeat");
    check_period(visit.accepted, visit.pings, Visit::ping_interval, "a ping");
    if (visit.has_heartbeat)  // the first one is rounded up to a whole second
      check_period(visit.accepted + 1s, visit.beats, Heartbeat::every, "a heartbeat");
    else if (!visit.beats.empty())
      report("wrong_output", visit, visit.beats.front(), "has got the heartbeat of another route");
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
      // An expired socket gets no more output, but its Close frame may still carry the reason of the app's disconnect.
      if (may_have_expired(visit, sent.end + answer_time)) continue;
      if ((is_gap || is_overdue) && !history_.has_failure({sent.begin, sent.end + output_time}))
        report("lost_output", visit, sent.end, "lacks " + name_of(index) + ", and nothing has failed");
    }
  }

  // --- the end of a socket

  // Whether the entry may keep the socket after the connection has ended, until its messages are handled.
  static bool may_linger(const Visit& visit) {
    return (visit.client_left || visit.has_expired()) && !visit.messages.empty();
  }

  Span life_of(const Visit& visit) {
    const std::vector<const Run*>& closes = runs_[visit.close];
    const bool lingers = may_linger(visit) && !closes.empty();
    return {history_.operation(visit.open).began,
            lingers ? std::max(visit.ended, closes.front()->span.begin) : visit.ended};
  }

  bool has_response(const Visit& visit, int status) {
    return std::ranges::any_of(visit.messages, [&](Id message) {
      return std::ranges::count(runs_[message], status, &Run::status) > 0;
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
    return has_response(visit, Script::refusal) ||
           (close != 0 && room_.events.at(close).code == Room::disconnect_code);
  }

  // The app did not ask for these repeats, so it either died or its response was lost.
  bool has_lost_three_attempts(const Visit& visit) {
    const auto is_lost = [](int status) {
      return !Script::means_not_now(status) && !Script::is_of_proxy(status);
    };
    return std::ranges::any_of(
        visit.messages, [&](Id message) { return count_runs(message, is_lost) >= most_lost_attempts; });
  }

  bool has_crashed_three_apps(const Visit& visit) {
    const auto crashes = std::ranges::count_if(history_.faults, [&](const History::Played& each) {
      return each.fault.kind == Fault::Kind::app_crash && life_of(visit).overlaps(each.span);
    });
    return crashes >= most_lost_attempts && has_lost_three_attempts(visit);
  }

  // An entry cannot tell whether a message had reached the app of a member that is lost. So a message can use up its
  // attempts without any run, for example while it waits behind a poison message.
  bool has_met_three_failures(const Visit& visit) {
    if (visit.messages.empty()) return false;
    const Id waiting = *std::find_if_not(visit.messages.begin(), visit.messages.end() - 1,
                                         [&](Id message) { return is_handled(message); });
    const Span wait{history_.operation(waiting).began, life_of(visit).end};
    std::size_t failures = 0;
    for (const auto& [fault, span] : history_.faults)
      if (!fault.is_planned() && !fault.is_of_store() && wait.overlaps(span))
        failures += fault.members.count();
    return failures >= most_lost_attempts;
  }

  bool has_had_all_proxy_errors(const Visit& visit) {
    return std::ranges::any_of(visit.messages, [&](Id message) {
      return count_runs(message, Script::is_of_proxy) >= most_proxy_errors;
    });
  }

  // The runs of a message that its leaving entry has moved to the outbox. They have a Ringside-Message-Id.
  std::ptrdiff_t count_deferred_runs(Id message) {
    return std::ranges::count_if(runs_[message], [](const Run* run) { return !run->message_id.empty(); });
  }

  // Opens do not wait for a deferred message that has failed or is part of a long backlog, so its close is not confirmed.
  bool has_unawaited_message(const Visit& visit) {
    return std::ranges::any_of(visit.messages, [&](Id message) {
      const std::ptrdiff_t deferred = count_deferred_runs(message);
      return deferred > 0 &&
             (deferred < std::ssize(runs_[message]) || visit.messages.size() > most_awaited_messages);
    });
  }

  bool has_dead_letter(const Visit& visit) {
    return std::ranges::any_of(visit.messages, [&](Id message) {
      return !is_handled(message) && count_deferred_runs(message) > 0 &&
             std::ssize(runs_[message]) >= most_proxy_errors;
    });
  }

  // Ringside gives up as soon as the next attempt would come after the deadline.
  bool has_timed_out(const Visit& visit) {
    const Time end = life_of(visit).end;
    return std::ranges::any_of(visit.messages, [&](Id id) {
      const Operation& message = history_.operation(id);
      return message.began + forward_timeout - message.script.retry_after - 1s < end &&
             (history_.has_failure({message.began, end}) ||
              (count_runs(id, Script::means_not_now) > 0 && !is_handled(id)));
    });
  }

  // For each response that gave the socket a TTL: when it was sent, and when the socket expires by it.
  std::vector<Span> ttls_of(const Visit& visit) {
    std::vector<Span> ttls;
    for (const auto& [id, event] : room_.events)
      if (const Time set = history_.run(id).span.end;
          event.visit == visit.open && event.ttl > 0s && may_be_committed(id))
        ttls.push_back({set, set + event.ttl});
    return ttls;
  }

  // A renewal counts only if it can have reached the entry in time.
  bool may_have_expired(const Visit& visit, Time by) {
    const std::vector<Span> ttls = ttls_of(visit);
    return std::ranges::any_of(ttls, [&](Span ttl) {
      return ttl.end <= by && std::ranges::none_of(ttls, [&](Span renewal) {
               return renewal.begin > ttl.begin && renewal.begin + answer_time < ttl.end &&
                      !history_.has_failure({renewal.begin, ttl.end});
             });
    });
  }

  void check_expiry(const Visit& visit) {
    const std::vector<Span> ttls = ttls_of(visit);
    if (ttls.empty() || visit.accepted == forever) return;
    const Span last{ttls.back().begin, ttls.back().end + expiry_time};
    if (std::min(visit.ended, now()) > last.end && !history_.has_failure(last))
      report("late_close", visit, last.end, "is open, and has expired at " + seconds(ttls.back().end));
  }

  // 1001 has no cause here, and 1008 and 1011 are only for the app's verdict or bug. Each of the two pings of a mute
  // client may be up to a second early.
  bool has_cause(const Visit& visit, int code) {
    switch (code) {
      case WebSocket::no_close_frame:
        // An entry that has to drop a socket's messages aborts it, so that the client can't take them for handled.
        return death_of_entry(visit) != forever || has_outlasted_drain(visit) ||
               (visit.is_mute && visit.ended > life_of(visit).begin + Visit::mute_time - 2s);
      case 1008: return has_response(visit, Script::refusal);
      case 1011: return has_response(visit, 500) || has_crashed_three_apps(visit);
      case 1012:
        if (visit.has_expired()) return may_have_expired(visit, visit.ended);
        return has_entry_left(visit) || may_seem_dead(visit) ||
               (was_closed_by_app(visit) && history_.has_failure(life_of(visit)));
      case 1013:
        return has_timed_out(visit) || has_had_all_proxy_errors(visit) || has_lost_three_attempts(visit) ||
               has_met_three_failures(visit) || has_dead_letter(visit);
      default: return code == Room::disconnect_code;  // its reason is judged as output
    }
  }

  // Whether the entry was told to leave, and a failure kept it from deferring the socket's messages by drain.timeout.
  bool has_outlasted_drain(const Visit& visit) {
    const Span life = life_of(visit);
    return std::ranges::any_of(history_.faults, [&](const History::Played& each) {
      return each.fault.kind == Fault::Kind::restart && each.fault.hits(visit.entry) &&
             life.overlaps(each.span) && each.span.begin + drain_timeout - answer_time < life.end &&
             history_.has_failure({each.span.begin, each.span.begin + drain_timeout});
    });
  }

  // Whether something but the client's Close frame may have ended the socket while messages were waiting. An entry
  // that already has that frame when it is told to leave sends or defers them all.
  bool may_be_cut_short(const Visit& visit) {
    const Span life = life_of(visit);
    const auto stops_too_soon = [&](const History::Played& each) {
      if (!each.fault.hits(visit.entry) || !life.overlaps(each.span)) return false;
      return each.fault.kind == Fault::Kind::shutdown ||
             (each.fault.kind == Fault::Kind::restart && each.span.begin < visit.ended + answer_time);
    };
    return was_closed_by_app(visit) || has_cause(visit, 1011) || has_cause(visit, 1013) ||
           may_have_expired(visit, life.end) || death_of_entry(visit) != forever || may_seem_dead(visit) ||
           has_outlasted_drain(visit) || std::ranges::any_of(history_.faults, stops_too_soon);
  }

  void check_end(const Visit& visit) {
    if (visit.code == 0) return;
    if (!visit.client_left && !has_cause(visit, visit.code))
      report("needless_close", visit, visit.ended, "was closed with " + to_string(visit.code));
    if (visit.answer && visit.answer->code == WebSocket::no_close_frame && !has_outlasted_drain(visit) &&
        !may_have_expired(visit, visit.answer->at) && !has_unawaited_message(visit) &&
        !history_.has_failure({visit.ended, visit.answer->at}))
      report("late_close", visit, visit.answer->at,
             "has got no answer to its Close frame of " + seconds(visit.ended));
    if (visit.is_mute && visit.ended > visit.accepted + Visit::longest_mute_time &&
        !history_.has_failure(life_of(visit)))
      report("late_close", visit, visit.ended, "has stayed open without a pong");
  }

  // When the last attempt of a message ended that began before `limit`.
  Time end_of_messages(const Visit& visit, Time limit) {
    Time end{};
    for (const Id message : visit.messages)
      for (const Run* run : runs_[message])
        if (run->span.begin < limit)
          end = std::max(end, run->span.end == forever ? run->span.begin : run->span.end);
    return end;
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
    const Time left = may_linger(visit) ? std::max(visit.ended, end_of_messages(visit, came)) : visit.ended;
    // A paused entry may pass a handshake on long after its client has left.
    const Id open = commit_of(visit.open);
    const Time gone = std::max(std::min({left, entry_died, long_pause_of_entry(visit)}),
                               open == 0 ? Time() : history_.run(open).span.begin);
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
    const bool may_cross = was_closed_by_app(visit) || has_response(visit, 500) || code == 1012 ||
                           (code == 1013 && has_cause(visit, code));
    if (visit.code != 0 && code != visit.code && !may_cross && !history_.has_failure({gone, came}))
      report("wrong_event", visit, came,
             "has ended with " + to_string(visit.code) + ", not " + to_string(code));
  }

  // --- closes and later opens

  // Whether the owner must have known of the socket's Close frame throughout this wait of an open.
  bool was_close_announced(const Visit& visit, Span wait) {
    Time first_end = forever;  // of a message that was pending at the Close frame
    const auto goes_well = [&](Id message) {
      if (runs_[message].empty()) return false;
      const Run& run = *runs_[message].front();
      if (run.span.end + answer_time >= visit.ended) first_end = std::min(first_end, run.span.end);
      return run.status == 200 && run.span.end - first_end < awaited_time - answer_time;
    };
    return visit.client_left && visit.code != WebSocket::no_close_frame &&
           wait.begin >= visit.ended + answer_time && wait.end < visit.ended + forward_timeout &&
           visit.messages.size() <= most_awaited_messages && std::ranges::all_of(visit.messages, goes_well) &&
           history_.is_calm({visit.accepted, wait.end});
  }

  // This is about the opens of all clients, because ringside cannot know which of them is the same user's.
  void check_close_precedes_opens(const Visit& visit) {
    const Id close = commit_of(visit.close);
    const auto stops_app = [](const Fault& fault) {
      return fault.kind == Fault::Kind::app_crash || fault.kind == Fault::Kind::app_hang;
    };
    for (const auto& [id, next] : room_.visits) {
      const Id open = commit_of(next.open);
      if (open == 0 || (close != 0 && close < open)) continue;
      const Time dialled = next.handshake->span.begin, opened = history_.run(open).span.begin;
      const bool was_confirmed = visit.is_close_confirmed() && dialled >= visit.answer->at;
      if (!was_confirmed && !was_close_announced(visit, {dialled, opened})) continue;
      const auto has_failed = [&](const Run* run) { return run->id < open && run->status != 200; };
      const bool has_handler_failed =
          std::ranges::any_of(runs_[visit.close], has_failed) ||
          std::ranges::any_of(visit.messages, [&](Id message) {
            return count_deferred_runs(message) > 0 && std::ranges::any_of(runs_[message], has_failed);
          });
      // An attempt that meets an app which is down fails without a run.
      if (has_handler_failed || history_.has_fault({visit.ended, opened}, stops_app, 0s)) continue;
      return report("close_overtaken", visit, opened,
                    "sent its Close frame at " + seconds(visit.ended) + ", before the handshake of socket " +
                        to_string(id) + ", whose open came first");
    }
  }

  // The longest part of the span in which the app had no turn of this key.
  Duration longest_idle_time(Span span) {
    Duration longest{};
    Time idle_since = span.begin;
    for (const Span turn : turns_) {
      if (turn.end == forever || !span.overlaps(turn)) continue;
      longest = std::max(longest, turn.begin - idle_since);
      idle_since = std::max(idle_since, turn.end);
    }
    return std::max(longest, span.end - idle_since);
  }

  // Whether the run had to wait because its app was full, apart from the slot that events leave for requests.
  bool has_waited_for_slot(const Run& waiting, Span wait) {
    const Time middle = wait.begin + (wait.end - wait.begin) / 2;
    const auto running = std::ranges::count_if(history_.runs, [&](const Run& run) {
      return run.host == waiting.host && run.span.overlaps({middle, middle});
    });
    return history_.flood && running + 1 >= static_cast<std::ptrdiff_t>(Plan::app_slots);
  }

  // An open or a close waits only for turns, and so never for the retry of a close that has failed.
  void check_is_not_delayed(const Visit& visit) {
    const auto check_wait = [&](Time since, Id event, const std::string& name) {
      if (runs_[event].empty()) return;
      const Span wait{since, runs_[event].front()->span.begin};
      const Duration idle = longest_idle_time(wait);
      if (idle <= idle_limit || !history_.is_calm(wait)) return;
      // At a busy app an event also waits for a slot, but only for the next one.
      const bool meets_flood = history_.flood && wait.overlaps(*history_.flood);
      if (idle > idle_limit + 2s || !(meets_flood || has_waited_for_slot(*runs_[event].front(), wait)))
        report("needless_wait", visit, wait.end,
               "has waited for its " + name + " event since " + seconds(since) + ", while the key was idle");
    };
    check_wait(visit.handshake->span.begin, visit.open, "open");
    if (visit.is_close_confirmed()) check_wait(visit.answer->at, visit.close, "close");
  }

  History& history_;
  const std::string& key_;
  const Room& room_;
  std::set<Id> commits_;  // a run sees only earlier ones, so this is the order of their values
  std::map<Id, std::vector<const Run*>> runs_;  // by operation
  std::vector<Span> turns_;                     // of all runs, by their beginning
  Id last_resume_ = 0;                          // a committed run
  std::vector<Violation> found_;
};

}  // namespace

std::optional<Violation> owed_to_rooms(History& history, Cluster& cluster, const Rooms& rooms) {
  for (const auto& [key, room] : rooms)
    if (const auto debts = RoomJudge(history, key, room, id_in(cluster.stored_value(key))).debts();
        !debts.empty())
      return debts.front();
  return std::nullopt;
}

void check_rooms(History& history, Cluster& cluster, const Rooms& rooms) {
  for (const auto& [key, room] : rooms)
    for (Violation& each : RoomJudge(history, key, room, id_in(cluster.stored_value(key))).violations())
      history.violations.push_back(std::move(each));
}

}  // namespace ringside::simulator
