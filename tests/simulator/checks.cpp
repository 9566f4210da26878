#include "tests/simulator/checks.hpp"

#include <algorithm>
#include <set>

#include "daemon/messages/limits.hpp"

namespace ringside::simulator {
namespace {

class Judge {
 public:
  Judge(History& history, bool has_settled) : history_(history), has_settled_(has_settled) {
    for (const Operation& operation : history.operations) keys_[operation.key];
    for (const Run& run : history.runs) keys_[operation_of(run).key].runs.push_back(&run);
    for (const Call& call : history.calls)
      if (call.operation != 0) keys_[call.key].calls.push_back(&call);
  }

  void check(const std::function<std::string(const std::string&)>& stored_value) {
    for (auto& [name, key] : keys_) find_commits(name, key, id_in(stored_value(name)));
    for (const auto& [name, key] : keys_) {
      check_effects(key);
      check_linearizable(key);
      check_etags(key);
      check_turns(key);
      check_single_runs(key);
      check_message_order(key);
      check_alarms(key);
    }
    for (const Operation& operation : history_.operations)
      if (operation.kind == Operation::Kind::message) check_message(operation);
    for (const Call& call : history_.calls) {
      check_served(call);
      check_error(call);
      check_own_call(call);
    }
  }

 private:
  struct Key {
    std::vector<const Run*> runs, commits;  // by their beginning; in the order of their values
    std::vector<const Call*> calls;         // by their beginning
  };

  const Operation& operation_of(const Run& run) { return history_.operation(run.operation); }
  static std::string name_of(const Run& run) { return "run " + std::to_string(run.id); }
  static std::string name_of(const Call& call) { return call.request + " at " + call.entry; }
  [[nodiscard]] bool is_committed(Id run) const { return positions_.contains(run); }

  void report(std::string check, const Run& run, const std::string& text) {
    history_.violations.push_back(
        {std::move(check), operation_of(run).key, run.span.begin, name_of(run) + text});
  }
  void report(std::string check, const Call& call, const std::string& text) {
    history_.violations.push_back({std::move(check), call.key, call.span.end, name_of(call) + text});
  }

  void find_commits(const std::string& name, Key& key, Id last) {
    for (Id id = last; id != 0; id = history_.run(id).saw) {
      const Run& run = history_.run(id);
      if (operation_of(run).key != name) return report("wrong_key", run, " has written a value of " + name);
      key.commits.push_back(&run);
    }
    std::ranges::reverse(key.commits);
    for (std::size_t i = 0; i < key.commits.size(); ++i) positions_[key.commits[i]->id] = i + 1;
  }

  // An operation has at most one effect, and none if it has failed for certain.
  void check_effects(const Key& key) {
    std::set<Id> refused, perhaps_done;
    for (const Call* call : key.calls)
      (call->had_no_effect() ? refused : perhaps_done).insert(call->operation);
    std::set<std::string> repetitions;
    for (const Run* run : key.commits) {
      const bool is_first = effects_.emplace(run->operation, run).second;
      // ringside repeats a GET after a failure, even if it has changed the value.
      const bool may_repeat =
          operation_of(*run).kind == Operation::Kind::get && history_.has_failure(run->span);
      if (operation_of(*run).period > 0s ? !repetitions.insert(run->message_id).second
                                         : !is_first && !may_repeat)
        report("double_effect", *run, " is stored, and so is an earlier run of its operation");
      const bool closes_socket =
          operation_of(*run).kind == Operation::Kind::socket_message && run->status == Script::refusal;
      if (run->status != 200 && !closes_socket)
        report("failed_turn_stored", *run, " has failed, and its value is stored");
      if (refused.contains(run->operation) && !perhaps_done.contains(run->operation))
        report("refused_request_stored", *run, " is stored, and its client was told `executed: no`");
    }
  }

  // Each result is a committed value, and none is older than one that was returned before its operation began.
  void check_linearizable(const Key& key) {
    std::vector<std::pair<const Call*, std::size_t>> results;  // with the position of the value
    for (const Call* call : key.calls) {
      const Operation& operation = history_.operation(call->operation);
      const bool writes = operation.script.writes != Script::Writes::nothing;
      const bool is_empty = operation.kind == Operation::Kind::state_get && call->response.status == 404;
      if (!call->response.is_success() && !is_empty) continue;
      const Id value = id_in(call->response.body);
      if (value != 0 && !is_committed(value)) {
        report(writes ? "lost_write" : "dirty_read", *call,
               " returned " + call->response.body + ", which was never stored");
        continue;
      }
      const bool is_foreign = value == 0 ? writes
                              : writes   ? history_.run(value).operation != operation.id
                                         : operation_of(history_.run(value)).key != call->key;
      if (is_foreign) {
        report("wrong_response", *call, " returned " + call->response.body + ", which is another's result");
        continue;
      }
      const std::size_t position = value == 0 ? 0 : positions_[value];
      const bool is_outdated = std::ranges::any_of(results, [&](const auto& earlier) {
        return earlier.second > position && earlier.first->span.end < operation.began;
      });
      results.emplace_back(call, position);
      if (!is_outdated) continue;
      // A write cannot get here: a later value has seen it, and so was returned after it had begun.
      const Run& missed = *key.commits.at(position);
      report_outdated(history_, *call, name_of(missed));
    }
  }

  // No two runs write the same value, so each value has one ETag, and each ETag one value.
  void check_etags(const Key& key) {
    std::map<std::string, std::string> etags, values;
    for (const Call* call : key.calls) {
      const std::string etag = call->response.field("etag"), &value = call->response.body;
      if (!call->response.is_success() || etag.empty()) continue;
      if (etags.emplace(value, etag).first->second != etag)
        report("wrong_etag", *call, " has a second ETag for the value " + value);
      if (values.emplace(etag, value).first->second != value)
        report("wrong_etag", *call, " has a second value for the ETag " + etag);
    }
  }

  void check_turns(const Key& key) {
    std::vector<const Run*> running;
    for (const Run* run : key.runs) {
      if (run->host.empty() || !operation_of(*run).has_turn) continue;
      std::erase_if(running, [&](const Run* other) { return other->span.end <= run->span.begin; });
      for (const Run* other : running) {
        const Span both{other->span.begin, run->span.begin};
        const auto is_read = [&](const Run* each) {
          return operation_of(*each).kind == Operation::Kind::get;
        };
        if (is_read(run) && is_read(other)) continue;
        if (operation_of(*other).script.may_be_aborted) continue;  // that handler outlasts its turn
        // An app gets two turns of a key only if its own host has failed.
        const auto excuses = [&](const Fault& fault) {
          // With no member to take over, a queue can last until drain.timeout, which cuts its turn.
          if (fault.kind == Fault::Kind::shutdown) return other->span.end > fault.at + 30s;
          if (fault.kind == Fault::Kind::kill) return fault.hits(other->host);
          return !fault.is_planned() &&
                 (run->host != other->host || (fault.hits(run->host) && !fault.is_of_store()));
        };
        if (history_.has_fault(both, excuses)) continue;
        report("turns_overlap", *run, " began during " + name_of(*other));
      }
      running.push_back(run);
    }
  }

  // Only a failure makes a handler run again after it has succeeded. A read that writes may lose against another.
  void check_single_runs(const Key& key) {
    std::map<std::pair<Id, std::string>, const Run*> succeeded;  // by operation and message id
    for (const Run* run : key.runs) {
      const Operation& operation = operation_of(*run);
      const bool is_once = operation.kind != Operation::Kind::get;
      if (!is_once || operation.may_fail || operation.has_rival || run->status != 200) continue;
      const Run* const first = succeeded.try_emplace({operation.id, run->message_id}, run).first->second;
      if (first != run && !history_.has_failure({first->span.begin, run->span.begin}))
        report("ran_twice", *run, " repeats " + name_of(*first));
    }
  }

  // A long job can be running during so many of the plan's crashes that ringside has to take it for their cause.
  [[nodiscard]] bool looks_like_poison(const Operation& message) const {
    using enum Fault::Kind;
    const auto is_cut_off = [&](const Run& run) {
      const auto hits_host = [&](const History::Played& each) {
        const Fault::Kind kind = each.fault.kind;
        return (kind == app_crash || kind == kill || kind == power_loss) && each.fault.hits(run.host) &&
               each.span.begin >= run.span.begin;
      };
      if (run.operation != message.id || run.status != 0) return false;
      const auto next_crash = std::ranges::find_if(history_.faults, hits_host);
      return next_crash != history_.faults.end() && !next_crash->fault.is_by_handler;
    };
    return std::ranges::count_if(history_.runs, is_cut_off) > limits::message_crashes;
  }

  void check_message(const Operation& message) {
    using enum Operation::Promise;
    const auto promise =
        message.parent == 0 || is_committed(message.parent) ? message.promise : never_arrives;
    const auto effect = effects_.find(message.id);
    if (effect == effects_.end()) {
      if (promise == arrives && has_settled_ && !looks_like_poison(message))
        history_.violations.push_back({"lost_message", message.key, message.began,
                                       "message " + std::to_string(message.id) + " has had no effect"});
      return;
    }
    const Run& run = *effect->second;
    if (promise == never_arrives)
      report("unsent_message_arrived", run, " is of a message that was not sent, withdrawn or done before");
    if (run.span.begin < message.began + message.delay - clock_error(history_, run.span))
      report("early_delivery", run, " began before its message was due");
  }

  void check_message_order(const Key& key) {
    std::map<std::string, std::pair<std::size_t, Id>>
        last;  // by sender: the position of its turn, and the message
    for (const Run* run : key.commits) {
      const Operation& message = operation_of(*run);
      if (message.kind != Operation::Kind::message || !is_committed(message.parent)) continue;
      if (message.began > history_.run(message.parent).span.end) continue;  // it may be stored on its own
      // The member that replaces a message can't know that another owner of the outbox is still delivering it.
      const auto hides_owner = [](const Fault& fault) {
        return !fault.is_planned() && !fault.is_of_store() && fault.kind != Fault::Kind::app_crash &&
               fault.kind != Fault::Kind::app_hang;
      };
      if (message.may_be_replaced && history_.has_fault({message.began, run->span.end}, hides_owner))
        continue;
      const std::string& sender = operation_of(history_.run(message.parent)).key;
      const std::pair sent(positions_[message.parent], message.id);
      if (std::exchange(last[sender], sent) > sent)
        report("message_overtaken", *run, " follows a later message of " + sender);
    }
  }

  void check_alarms(const Key& key) {
    const Run* setter = nullptr;
    for (const Run* run : key.commits) {
      if (operation_of(*run).script.alarm > 0s) setter = run;
      if (operation_of(*run).kind != Operation::Kind::alarm) continue;
      if (setter == nullptr)
        report("double_effect", *run, " is of an alarm that was not set");
      else if (run->span.begin <
               setter->span.end + operation_of(*setter).script.alarm - clock_error(history_, run->span))
        report("early_delivery", *run, " began before the alarm of " + name_of(*setter) + " was due");
      setter = nullptr;
    }
    if (setter != nullptr && has_settled_) report("lost_alarm", *setter, " has set an alarm that never came");
  }

  // A call that ringside answers itself needs no app, and survives the kill of any member but its entry.
  void check_own_call(const Call& call) {
    const auto has = [&](const char* path) { return call.request.find(path) != std::string::npos; };
    if (!call.has_failed() || !(has(" /v1/state/") || has(" /v1/send/") || has(" /v1/stream/") ||
                                has(" /v1/items/") || has(" /v1/messages/")))
      return;
    if (call.response.field("ringside-error") == "app_error") report("wrong_error", call, " blames the app");
    const auto excuses = [&](const Fault& fault) {
      return !fault.is_planned() && (fault.kind != Fault::Kind::kill || fault.hits(call.entry));
    };
    // check_served() judges calls without a failure. The turn of an app's call may be lost with its own entry.
    if (call.client_left || call.may_fail || call.caller != 0 || !history_.has_failure(call.span)) return;
    if (!history_.has_fault(call.span, excuses))
      report("own_call_failed", call, ": " + call.response.outcome() + " " + call.response.body);
  }

  // Trouble with the store has errors of its own, and they come soon.
  void check_error(const Call& call) {
    if (!call.has_failed() || history_.has_failure_of_members(call.span)) return;
    if (call.response.status == 504 && call.request.find(" /v1/state/") != std::string::npos)
      report("wrong_error", call, " has timed out: " + call.response.body);
    const auto renews = [](const Fault& fault) { return fault.kind == Fault::Kind::renewal; };
    const bool has_one_writer = call.key.starts_with("key") && !history_.has_fault(call.span, renews) &&
                                !history_.has_move({Plan::load_begins, call.span.end});
    if (has_one_writer && call.response.body.find("another member has changed") != std::string::npos)
      report("wrong_error", call, " blames another member, and the key has had one owner");
  }

  // Without a failure every request is served, also during planned changes.
  void check_served(const Call& call) {
    const std::string error = call.response.field("ringside-error");
    const bool is_late = call.caller != 0 && call.span.begin > history_.run(call.caller).span.end;
    if (!call.has_failed() || call.client_left || call.may_fail || is_late) return;
    if (history_.has_failure_of_members(call.span) ||
        history_.has_fault(call.span, &Fault::is_of_store, store_healing_time))
      return;
    // The scripts of two keys may call each other.
    if (error == "deadlock" && call.caller != 0 && call.operation != 0 &&
        history_.operation(call.operation).has_turn)
      return;
    report("request_failed", call, ": " + call.response.outcome() + " " + call.response.body);
  }

  History& history_;
  bool has_settled_;
  std::map<std::string, Key> keys_;
  std::map<Id, std::size_t> positions_;  // of each committed run among those of its key, from 1
  std::map<Id, const Run*> effects_;     // the first committed run of each operation
};

}  // namespace

void check_history(History& history, const std::function<std::string(const std::string&)>& stored_value,
                   bool has_settled) {
  Judge(history, has_settled).check(stored_value);
}

void report_outdated(History& history, const Call& read, const std::string& what) {
  const std::string owner =
      read.response.field("ringside-served-by");  // the entry may have named a former one
  // A statement that has begun during the fault fails up to 3 s later, and the next try follows a pause.
  for (const auto& [fault, span] : history.faults)
    if ((fault.kind == Fault::Kind::no_store || fault.kind == Fault::Kind::lost_replies) &&
        fault.hits(owner) && read.span.overlaps({span.begin, span.end + 5s}))
      return;
  history.violations.push_back(
      {"outdated_read", read.key, read.span.end, read.request + " at " + read.entry + " has missed " + what});
}

Duration clock_error(const History& history, Span span) {
  return history.has_failure(span) ? 2000ms : 50ms;
}

}  // namespace ringside::simulator
