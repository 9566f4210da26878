// The members of the bank with their store: virtual time, the store's threads, keys::Lease and worker::RowEdit.
#pragma once

#include "daemon/keys/table.hpp"
#include "daemon/keys/transaction.hpp"
#include "tests/unit/messages/auditor.hpp"

namespace ringside::messages_world {

using namespace std::chrono_literals;
using Action = std::function<void()>;

struct Member {
  Member(std::size_t at, const keys::Settings& settings, keys::SendWindow sends, std::uint64_t seed)
      : place(at), table(settings, status, seed), ledger(seed), window(std::move(sends)) {}

  std::size_t place;  // a member that has died gets a successor in its place
  keys::StoreStatus status;
  keys::Table table;
  keys::Ledger ledger;
  keys::SendWindow window;
  keys::Destinations destinations{limits::alarms_at_once / 4};
  std::array<keys::AlarmPolls, 2> polls{};  // by AlarmScan::of_messages

  std::vector<std::size_t> owners{};    // by Account: the place of its owner, as this member believes
  std::vector<std::int64_t> tenures{};  // by Account
  std::map<keys::AccessId, std::function<void(const keys::Event&)>> waiting{};
  std::multimap<Account, Account> in_flight{};  // the senders and receivers of the deliveries
  bool is_alive = true, is_reading = false, is_writing = false;
  Millis clock_ahead{};
  Instant stopped_until{}, wakes_at = never;

  [[nodiscard]] bool owns(Account account) const { return owners[account] == place; }
};

class Cluster {
 protected:
  enum class Result : std::uint8_t { stored, conflict, failed };
  using Edit = std::function<std::optional<keys::Change>(const keys::Seen&, Intent&)>;
  struct RowEdit {
    Account account;
    Edit edit;
    std::function<void(bool is_done)> then = [](bool) {};
    bool awaits_store = true;
  };

  static constexpr Instant start{1h};
  static constexpr Instant faults_end = start + 8s;  // no fault or request begins later

  Cluster(std::uint64_t seed, bool is_traced) : rng_(seed), is_traced_(is_traced) {
    for (Account account = 0; account < accounts_; ++account)
      store_.entries.push_back({.slice = keys::slice_of(std::to_string(account))});
  }
  virtual ~Cluster() = default;
  virtual void run_timers(Member&) = 0;

  bool one_in(std::uint64_t count) { return rng_.chance(1, count); }
  bool fault(std::uint64_t count, std::string_view situation) {
    const bool occurs = !is_calm_ && now_ < faults_end && one_in(count);
    if (occurs) auditor_.count(situation);
    return occurs;
  }
  Millis up_to(Millis most) { return Millis(rng_.below(static_cast<std::uint64_t>(most.count()) + 1)); }
  Millis latency() { return up_to(one_in(12) ? 400ms : 4ms); }
  [[nodiscard]] WallTime wall() const {
    return WallTime(500'000h + std::chrono::floor<Millis>(now_ - start));
  }
  [[nodiscard]] Now now(const Member& member) const { return {now_, wall() + member.clock_ahead}; }

  void note(const Member& member, Account account, std::string_view what,
            const keys::MessagePtr& message = {}) {
    if (!is_traced_) return;
    std::string line = std::to_string((now_ - start) / 1ms) + " ms, member " + std::to_string(member.place) +
                       ", key " + std::to_string(account) + ": " + std::string(what);
    if (message)
      line += message->is_alarm() ? " the alarm" : " letter " + std::to_string(letter_of(*message));
    played_.trace.push_back(std::move(line));
  }

  // An action of a member is dropped if the member dies, and waits while it is stopped.
  void after(Duration time, Member* member, Action action) {
    agenda_.emplace(now_ + time, std::pair(member, std::move(action)));
  }

  void run_next() {
    const auto next = agenda_.extract(agenda_.begin());
    const auto& [member, action] = next.mapped();
    now_ = next.key();
    if (member == nullptr) return action();
    if (!member->is_alive) return;
    if (member->stopped_until > now_) return after(member->stopped_until - now_, member, action);
    action();
    run_timers(*member);
    if (!member->is_reading && member->table.servers_with_reads() != 0)
      one_in(2) ? read(*member) : look_up(*member);
    if (!member->is_reading && member->table.servers_with_reads() != 0) after({}, member, [] {});
    if (!member->is_writing) write(*member);
    for (keys::Event& event : member->table.take_events())
      after(up_to(2ms), member, [&waiting = member->waiting, event = std::move(event)] {
        waiting.extract(keys::id_of(event)).mapped()(event);
      });
  }

  // `then` gets null if the access is refused.
  void acquire(Member& member, Account account, keys::Access access, bool rereads,
               std::function<void(keys::AccessId, const keys::Seen*)> then) {
    access.id = {++last_id_};
    access.tenure = rereads || !member.owns(account) ? 0 : member.tenures[account];
    keys::Seen seen;
    const keys::Begun begun = member.table.begin(std::to_string(account), access, now(member), seen);
    if (begun != keys::Begun::waits) return then(access.id, begun == keys::Begun::runs ? &seen : nullptr);
    member.waiting[access.id] = [then = std::move(then)](const keys::Event& event) {
      const auto* const runs = std::get_if<keys::Runs>(&event);
      then(keys::id_of(event), runs != nullptr ? &runs->seen : nullptr);
    };
  }

  void commit(Member& member, Account account, keys::AccessId id, const std::optional<keys::Change>& change,
              Intent intent, bool awaits_store, std::function<void(Result)> then) {
    const std::string key = std::to_string(account);
    const keys::Version before = member.table.find(key)->row.version;
    const keys::Committed committed = member.table.commit(key, id, change ? &*change : nullptr, now(member));
    if (committed != keys::Committed::waits)
      return then(committed == keys::Committed::stored ? Result::stored : Result::conflict);
    Auditor::Step* step = nullptr;
    if (change) {
      const keys::Version made = member.table.find(key)->row.version;
      if (is_traced_) note(member, account, "makes " + to_string(made));
      step = &auditor_.changed(account, before, made, std::move(intent));
    }
    if (!awaits_store) {
      member.table.end(key, id, now(member));
      return then(Result::stored);
    }
    member.waiting[id] = [this, step, then = std::move(then)](const keys::Event& event) {
      using enum keys::CommitResult;
      const keys::CommitResult result = std::get<keys::Settled>(event).result;
      if (step != nullptr && result != unsure && result != late) {
        auditor_.require(step->is_stored == (result == stored), "the result of a commit is wrong");
        step->is_aborted = result != stored;
      }
      if (result == unsure || result == dropped)
        auditor_.count(result == unsure ? "unsure commit" : "dropped commit");
      then(result == stored ? Result::stored : result == refused ? Result::conflict : Result::failed);
    };
  }

  void edit_row(Member& member, const RowEdit& row, bool rereads = false) {
    acquire(member, row.account, {.takes_turn = false}, rereads,
            [=, this, &member](keys::AccessId id, const keys::Seen* seen) {
              if (seen == nullptr) return row.then(false);
              Intent intent;
              const auto change = row.edit(*seen, intent);
              if (!change && !(rereads && row.awaits_store)) {
                member.table.end(std::to_string(row.account), id, now(member));
                return row.awaits_store ? edit_row(member, row, true) : row.then(true);
              }
              commit(member, row.account, id, change, std::move(intent), row.awaits_store,
                     [=, this, &member](Result result) {
                       result == Result::conflict ? edit_row(member, row, true)
                                                  : row.then(result == Result::stored);
                     });
            });
  }

  Rng rng_;
  const bool is_traced_, is_calm_ = one_in(8);
  const bool is_long_ = !is_calm_ && one_in(3);  // some faults last longer than limits::receipt_time
  const bool is_wide_ = one_in(16);              // there are more accounts than limits::outbox_in_flight
  const std::size_t accounts_ = is_wide_ ? limits::outbox_in_flight + 4 : 2 + rng_.below(3);
  const Millis skew_ = !is_calm_ && one_in(4) ? up_to(3s) : 0ms;
  Played played_;
  Auditor auditor_{played_, accounts_, skew_};
  ModelStore store_;
  std::deque<Member> members_;  // with the dead ones
  std::multimap<Instant, std::pair<Member*, Action>> agenda_;
  Instant now_ = start;
  std::uint64_t last_id_ = 0;

 private:
  void end_reading(Member& member, Action report) {
    after(latency(), &member, [this, &member, report = std::move(report)] {
      member.is_reading = false;
      fault(40, "failed read") ? member.table.reads_failed(now(member)) : report();
      // The store's thread probes a server that has failed.
      if (auto& has_failed = member.status.servers[0].read_failed; has_failed)
        after(100ms, &member, [&has_failed] { has_failed = false; });
    });
  }

  // The messages are read by a second statement, so they may be newer than their row.
  void read(Member& member) {
    std::vector<std::string_view> names;
    if (member.table.take_reads(names, now_) == 0) return;
    member.is_reading = true;
    after(latency(), &member, [this, &member, names] {
      std::vector<keys::Loaded> rows;
      for (const auto name : names)
        rows.push_back({store_.row(number_in(name)), store_.receipt_ids(number_in(name), ids_read_)});
      after(latency(), &member, [this, &member, names, rows]() mutable {
        for (std::size_t i = 0; i < rows.size(); ++i)
          if (rows[i].row.outbox) rows[i].row.outbox = store_.outbox(number_in(names[i]));
        end_reading(member, [this, &member, rows] { member.table.read(rows, now(member)); });
      });
    });
  }

  // As SqlStore::answers().
  void look_up(Member& member) {
    std::vector<keys::WantedResponse> wanted;
    if (member.table.take_lookups(wanted, now_) == 0) return;
    member.is_reading = true;
    if (const auto listing = member.table.take_listing())
      after(latency(), &member, [this, &member, listing] {
        const keys::ResponseIds::Stored ids(
            *store_.receipt_ids(number_in(listing->key), limits::response_ids), {});
        after(latency(), &member,
              [this, &member, listing, ids] { member.table.listed(*listing, ids, now(member)); });
      });
    after(latency(), &member, [this, &member, wanted, asked = now(member).wall] {
      std::vector<keys::StoredResponsePtr> found;
      for (const auto& each : wanted) found.push_back(store_.answer(each, asked));
      after(latency(), &member, [this, &member, wanted, asked, found]() mutable {
        for (std::size_t i = 0; i < wanted.size(); ++i) {
          const keys::RepeatId id = wanted[i].id;
          if (found[i] || !wanted[i].is_receipt || !keys::is_late(id, asked) || store_.has_message(id))
            continue;
          auditor_.count("late delivery whose receipt is gone");
          found[i] = keys::receipt_of(id, asked);
        }
        end_reading(member, [this, &member, found] { member.table.looked_up(found, now(member)); });
      });
    });
  }

  // A batch may be stored after its member has died, or has given it up.
  void write(Member& member) {
    if (member.table.servers_with_writes() == 0 && member.status.servers[0].retry_at.load() > now_) return;
    keys::Batch batch = member.status.next_batch(now_);
    if (member.table.take_writes(batch, now_) == 0) return after({}, &member, [] {});
    member.is_writing = true;
    std::vector<Account> accounts;
    for (keys::Write& each : batch.writes) accounts.push_back(number_in(std::exchange(each.key, {})));
    const bool is_lost = fault(25, "lost reply of the store");
    if (is_lost)
      after(up_to(1500ms), &member, [this, &member] {
        member.is_writing = false;
        member.table.write_failed(now(member));
      });
    if (is_lost && one_in(3)) return;
    after(is_lost ? up_to(1s) : latency(), nullptr,
          [this, &member, batch = std::move(batch), accounts, is_lost] {
            std::vector<keys::Written> results;
            for (std::size_t i = 0; i < accounts.size(); ++i)
              results.push_back(store(member, accounts[i], batch.writes[i]));
            if (is_lost) return;
            after(latency(), &member, [this, &member, results, retries = batch.retries_locked] {
              member.is_writing = false;
              member.table.written(results, now(member));
              member.status.end_batch({.retries_locked = retries}, now_);
              if (member.status.servers[0].retry_at.load() != never)
                after(member.status.lock_pause, &member, [] {});
            });
          });
  }

  keys::Written store(const Member& member, Account account, const keys::Write& write) {
    const ModelStore::Entry& entry = store_.entries[account];
    const bool is_locked = entry.locked_until > now_;
    if (is_locked || entry.row.version != write.was) {
      auditor_.count(is_locked ? "locked row" : "refused write");
      note(member, account, is_locked ? "the row is locked" : "the store refuses a write");
      return {.now = store_.row(account),
              .obstacle = is_locked ? keys::Obstacle::locked : keys::Obstacle::none};
    }
    if (is_traced_) note(member, account, "the store has " + to_string(write.row.version));
    auditor_.require(store_.write(account, write), "two stored messages have the same id or number");
    auditor_.stored(account, write.was, entry);
    return {.stored = true};
  }

  const std::size_t ids_read_ = one_in(2) ? 1 : limits::response_ids_read;
};

}  // namespace ringside::messages_world
