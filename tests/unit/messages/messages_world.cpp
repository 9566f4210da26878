#include "tests/unit/messages/messages_world.hpp"

#include "tests/unit/messages/cluster.hpp"

namespace ringside::messages_world {
namespace {

using keys::DueEnd;
using State = keys::Transaction::State;

enum class End : std::uint8_t { done, failed, refused, stale, moved };  // as worker::OwnResult
constexpr std::array<std::string_view, 5> end_names{"delivered", "failed", "refused", "stale", "moved"};

struct Request {
  Account account;
  keys::MessagePtr message{};  // null: the request of a client
  bool is_own = false;         // the key has sent the message to itself
  std::function<void(End)> reply = [](End) {};
};

struct Turn : Request {
  keys::AccessId id{};
  std::uint64_t ticket = 0;
  keys::Seen seen{};
  keys::Transaction transaction{};
  Intent intent{};
  std::optional<bool> is_committed{};  // nullopt: the turn has not ended
};
using TurnPtr = std::shared_ptr<Turn>;

struct Delivery {
  Account account;
  keys::Due due;
  std::optional<keys::SendWindow::Slot> slot;
  bool is_gone = false, has_result = false;
};
using DeliveryPtr = std::shared_ptr<Delivery>;

class World final : Cluster {
 public:
  World(std::uint64_t seed, bool is_traced) : Cluster(seed, is_traced) {}

  Played play() {
    for (Account account = 0; account < accounts_; ++account) owners_.push_back(rng_.below(places_.size()));
    for (std::size_t place = 0; place < places_.size(); ++place) start_member(place);
    for (int i = 0; i < 14; ++i) after(up_to(7s), nullptr, [this] { client(); });
    for (auto i = is_calm_ ? 0 : rng_.below(7); i > 0; --i) after(up_to(7s), nullptr, [this] { disturb(); });
    tick();
    for (int events = 0; !agenda_.empty() && played_.violation.empty(); ++events) {
      auditor_.require(events < 1'000'000, "the members never come to rest");
      run_next();
    }
    for (const Member* member : places_) {
      const keys::Table& table = member->table;
      auditor_.require(table.size(keys::Table::List::resident) == 0 && table.counts().untried_alarms == 0 &&
                           table.next_due(keys::Lane::stored) == never,
                       "a timer is left");
      auditor_.require(table.size(keys::Table::List::in_use) == 0 && member->window.in_flight() == 0,
                       "a request or a delivery never ends");
    }
    auditor_.close(store_);
    return std::move(played_);
  }

 private:
  // --- members and their faults

  void start_member(std::size_t place) {
    const keys::Settings settings{.queue = one_in(4) ? 2U : 64U,
                                  .memory = one_in(3) ? rng_.below(1500) : 1 << 20,
                                  .failing_alarms = one_in(4) ? 0U : 100U};
    Member& member = members_.emplace_back(place, settings, keys::SendWindow(slots_, slots_), rng_.next());
    member.owners = owners_;
    member.tenures.assign(accounts_, 1);
    member.clock_ahead = up_to(skew_);
    places_[place] = &member;
  }

  Member& any_member() { return *places_[rng_.below(places_.size())]; }
  Millis length_of_fault() { return is_long_ && one_in(2) ? limits::receipt_time + up_to(100s) : up_to(4s); }

  void believe(Member& member, Account account, std::size_t owner) {
    if (std::exchange(member.owners[account], owner) == owner) return;
    ++member.tenures[account];
    if (member.owns(account)) note(member, account, "is the owner");
  }

  // Each member learns of the new owner at another time.
  void move(Account account, std::size_t owner) {
    owners_[account] = owner;
    for (Member* member : places_)
      after(up_to(1s), member, [=, this] { believe(*member, account, owners_[account]); });
  }

  void disturb() {
    Member& member = any_member();
    const Account account = rng_.below(accounts_);
    const auto replace = [&] {
      for (Account each = 0; each < accounts_; ++each)
        if (owners_[each] == member.place) move(each, any_member().place);
    };
    switch (rng_.below(7)) {
      case 0:
        auditor_.count(member.in_flight.empty() ? "death" : "death during a delivery");
        note(member, account, "the member dies");
        member.is_alive = false;
        start_member(member.place);
        return replace();
      case 1:
        auditor_.count("stopped member");
        member.stopped_until = now_ + length_of_fault();
        return replace();
      case 2: return move(account, member.place);
      case 3: store_.entries[account].locked_until = now_ + up_to(3s); return;
      case 4: mute_until_[account] = now_ + length_of_fault(); return;
      default:  // A split: the member takes all keys, and the others do not notice.
        for (Account each = 0; each < accounts_; ++each) believe(member, each, member.place);
        after(up_to(5s), &member, [this, &member] {
          for (Account each = 0; each < accounts_; ++each) believe(member, each, owners_[each]);
        });
    }
  }

  // After the faults an operator retries the dead messages, and cancels those that repeat.
  void tick() {
    if (one_in(8) && store_.sweep(wall() + skew_) > 0) auditor_.count("receipt that is kept for its message");
    // Polls that can find nothing are left out, because they would take most of the time.
    if (store_.has_due(wall() + skew_ + 2 * limits::alarm_ahead))
      for (Member* member : places_)
        if (member->stopped_until <= now_) after(up_to(900ms), member, [=, this] { poll(*member); });
    bool is_empty = true;
    for (const ModelStore::Entry& entry : store_.entries) {
      is_empty = is_empty && entry.messages.empty() && entry.row.alarm == WallTime{};
      for (const auto& [number, message] : entry.messages)
        if (const bool repeats = message.every > 0ms; now_ > faults_end && (repeats || message.is_dead()))
          operate(letter_of(message), repeats);
    }
    auditor_.require(now_ < faults_end + 1h, "a message is not delivered after the faults have ended");
    if (!is_empty || !agenda_.empty()) after(limits::alarm_poll, nullptr, [this] { tick(); });
  }

  // --- calls of /v1/send and /v1/messages, as in worker::MessageCall

  keys::Message write_letter(const Member& member, Account outbox, Account receiver) {
    Letter letter{.outbox = outbox, .receiver = receiver, .due = now(member).wall};
    const bool is_delayed = one_in(5);
    if (is_delayed) letter.due += up_to(is_long_ && one_in(4) ? 200s : 5s);
    if (one_in(12)) letter.every = 500ms + up_to(2s);
    if (one_in(5) || letter.every > 0ms) letter.name = std::string(1, one_in(2) ? 'a' : 'b');
    if (letter.every == 0ms && !one_in(4)) letter.amount = 1 + static_cast<std::int64_t>(rng_.below(1000));
    letter.is_ordered = !is_delayed && letter.every == 0ms;
    auditor_.letters.push_back(letter);
    return {.id = keys::message_id(letter.due, std::to_string(outbox), rng_),
            .receiver = std::to_string(receiver),
            .name = letter.name,
            .body = keys::Value::make(std::to_string(auditor_.letters.size() - 1)),
            .keeps_order = letter.is_ordered,
            .every = letter.every,
            .due = letter.due};
  }

  std::optional<keys::Change> manage(const Member& member, const keys::MessagePtr& found, bool cancels,
                                     Intent& intent) {
    if (!cancels && found->failures == 0) return std::nullopt;
    note(member, auditor_.letters[letter_of(*found)].outbox, cancels ? "cancels" : "retries", found);
    if (cancels && fault(4, "cancel whose row is locked"))
      store_.entries[auditor_.letters[letter_of(*found)].outbox].locked_until = now_ + up_to(3s);
    if (!cancels) return keys::Change{.messages = {{found->id, found->retried(now(member).wall)}}};
    intent.calls.push_back({letter_of(*found), true});
    return keys::Change{.messages = {{found->id}}};
  }

  void at_owner(Account account, const std::function<void(Member&)>& serve) {
    Member& owner = *places_[any_member().owners[account]];
    if (owner.stopped_until <= now_) after(latency(), &owner, [&owner, serve] { serve(owner); });
  }

  void operate(std::size_t letter, bool cancels) {
    const Account account = auditor_.letters[letter].outbox;
    at_owner(account, [=, this](Member& owner) {
      edit_row(owner, {account, [=, this, &owner](const keys::Seen& seen, Intent& intent) {
                         for (const auto& message : keys::messages_of(seen.outbox))
                           if (letter_of(*message) == letter) return manage(owner, message, cancels, intent);
                         return std::optional<keys::Change>();
                       }});
    });
  }

  void send_alone(Account receiver) {
    at_owner(receiver, [=, this](Member& owner) {
      const keys::Message message = write_letter(owner, receiver, receiver);
      edit_row(owner, {receiver, [=, this](const keys::Seen&, Intent& intent) {
                         intent.calls = {{letter_of(message)}};
                         intent.deposit = auditor_.letters[letter_of(message)].amount;
                         return keys::Change{.messages = {{.message = message}}};
                       }});
    });
  }

  void client() {
    const Account account = rng_.below(accounts_);
    const std::size_t letters = auditor_.letters.size();
    if (one_in(6)) return send_alone(account);
    if (letters > 0 && one_in(5)) {
      const bool cancels = !one_in(3);
      return operate(letters - 1 - rng_.below(std::min<std::size_t>(letters, 6)), cancels);
    }
    at_owner(account, [=, this](Member& owner) { serve(owner, {account}); });
  }

  // --- turns, as in the stages TurnStage and StateApiStage

  void serve(Member& member, const Request& request) {
    if (!member.owns(request.account)) return request.reply(End::moved);
    if (std::ranges::count_if(places_, [&](const Member* each) { return each->owns(request.account); }) > 1)
      auditor_.count("request for a key with two owners");
    const keys::RepeatId receipt =
        request.message && !request.is_own ? request.message->id : keys::RepeatId();
    const std::uint64_t ticket = member.ledger.issue();
    acquire(member, request.account, {.ticket = ticket, .repeat = receipt, .is_message = bool(receipt)},
            false, [=, this, &member](keys::AccessId id, const keys::Seen* seen) {
              if (seen == nullptr) return request.reply(End::failed);
              begin_turn(member, std::make_shared<Turn>(Turn{request, id, ticket, *seen}));
            });
  }

  void begin_turn(Member& member, const TurnPtr& turn) {
    const std::string key = std::to_string(turn->account);
    if (turn->is_own && !turn->seen.has_message(turn->message->id)) {
      member.table.end(key, turn->id, now(member));
      return turn->reply(End::stale);
    }
    if (turn->seen.response) {
      auditor_.count("delivery that finds its receipt");
      return commit(member, turn->account, turn->id, std::nullopt, {}, true, [turn](Result result) {
        turn->reply(result == Result::stored ? End::done : End::failed);
      });
    }
    note(member, turn->account, turn->message ? "the app gets" : "the app gets a request", turn->message);
    turn->transaction = {.key = key, .seen = turn->seen};
    member.ledger.open(turn->ticket, turn->transaction);
    turn->intent = {.received = turn->message, .at = wall()};
    if (turn->message && !turn->message->is_alarm())
      turn->intent.gain = auditor_.letters[letter_of(*turn->message)].amount;
    if (is_wide_ && !turn->message && one_in(6))
      for (Account receiver = 0; receiver < accounts_; ++receiver) transfer(member, *turn, receiver);
    run_app(member, turn, now_ >= faults_end || (turn->message && !one_in(4)) ? 0 : 1 + rng_.below(3));
  }

  void call(Member& member, const Turn& turn, const keys::Edit& edit) {
    const State state = member.ledger.find(turn.ticket, [&](keys::Transaction& transaction) {
      auditor_.require(transaction.add(edit, {}, now(member).wall), "a call does not fit its turn");
    });
    auditor_.require(state == State::open, "a running turn is not open");
  }

  void transfer(Member& member, Turn& turn, Account receiver) {
    const keys::Message message = write_letter(member, turn.account, receiver);
    if (is_traced_)
      note(member, turn.account,
           "the app sends letter " + std::to_string(letter_of(message)) + " to " + message.receiver);
    turn.intent.calls.push_back({letter_of(message)});
    turn.intent.gain -= auditor_.letters.back().amount;
    call(member, turn, [&](const keys::Seen&) { return keys::Change{.messages = {{.message = message}}}; });
  }

  void run_app(Member& member, const TurnPtr& turn, std::uint64_t calls) {
    after(latency(), &member, [=, this, &member] {
      if (calls == 0) return respond(member, turn);
      if (one_in(6)) {
        call(member, *turn, [&](const keys::Seen& seen) {
          const auto all = keys::messages_of(seen.outbox);
          if (all.empty()) return std::optional<keys::Change>();
          const bool cancels = !one_in(3);
          return manage(member, all[rng_.below(all.size())], cancels, turn->intent);
        });
      } else if (one_in(8)) {
        turn->intent.alarm = one_in(4) ? WallTime{} : now(member).wall + up_to(4s);
        call(member, *turn, [&](const keys::Seen&) { return keys::Change{.alarm = turn->intent.alarm}; });
      } else {
        transfer(member, *turn, rng_.below(accounts_));
      }
      run_app(member, turn, calls - 1);
    });
  }

  // The app sets its balance either by a PUT in the turn or by its response.
  void respond(Member& member, const TurnPtr& turn) {
    keys::Change change{.over = turn->seen.version};
    const auto value = keys::Value::make(std::to_string(balance_in(turn->seen.value) + turn->intent.gain));
    if (turn->intent.gain != 0 && one_in(2)) change.value = value;
    if (turn->intent.gain != 0 && !change.value)
      call(member, *turn, [&](const keys::Seen&) { return keys::Change{.value = value}; });
    if (now_ < faults_end && one_in(12))
      after(latency(), &member, [=, this, &member] { call_late(member, turn); });

    if (now_ < faults_end && one_in(7)) {
      const bool refuses = turn->message && !turn->message->is_alarm() && one_in(3);
      if (refuses) auditor_.letters[letter_of(*turn->message)].was_refused = true;
      auditor_.count(refuses ? "app refuses a message" : "app crashes or answers 500");
      member.table.end(turn->transaction.key, turn->id, now(member));
      return end_turn(member, *turn, refuses ? End::refused : End::failed);
    }
    turn->transaction.state = State::committing;
    const auto& calls = turn->transaction.change;
    const bool changes = change.value || calls || turn->message;
    if (calls) keys::merge(change, *calls);
    if (turn->is_own) change.delivered = turn->message->id;
    if (turn->message && !turn->is_own)
      change.response = keys::receipt_of(turn->message->id, now(member).wall);
    commit(member, turn->account, turn->id, changes ? std::optional(change) : std::nullopt, turn->intent,
           true, [=, this, &member](Result result) {
             end_turn(member, *turn, result == Result::stored ? End::done : End::failed);
           });
  }

  void end_turn(Member& member, Turn& turn, End end) {
    turn.is_committed = end == End::done;
    if (end == End::done) turn.transaction.state = State::committed;
    member.ledger.close(turn.ticket);
    turn.reply(end);
  }

  // The handler sends a message after its response. The call may also reach a member that does not know the turn.
  void call_late(Member& member, const TurnPtr& turn) {
    const auto state_at = [&](const Member& at) {
      return at.ledger.find(turn->ticket, [](keys::Transaction&) {});
    };
    if (const Member& other = any_member(); &other != &member)
      auditor_.require(state_at(other) == State::unknown, "a member knows the turn of another");
    const State state = state_at(member);
    auditor_.require(state == (!turn->is_committed   ? State::committing
                               : *turn->is_committed ? State::committed
                                                     : State::aborted),
                     "a late call gets the wrong state of its turn");
    if (state == State::committing)
      return after(50ms, &member, [=, this, &member] { call_late(member, turn); });
    auditor_.count(state == State::committed ? "late call of a committed turn"
                                             : "late call of an aborted turn");
    if (state == State::committed) send_alone(rng_.below(accounts_));
  }

  // --- deliveries, as in worker::Scheduler

  void poll(Member& member) {
    keys::Slices slices;
    for (Account account = 0; account < accounts_; ++account)
      if (member.owns(account)) slices.set(static_cast<std::size_t>(store_.entries[account].slice));
    for (const bool of_messages : {false, true}) {
      member.polls[of_messages].tick(now(member), slices, member.table.next_due(keys::Lane::stored));
      read_page(member, of_messages);
    }
  }

  void read_page(Member& member, bool of_messages) {
    auto scan = member.polls[of_messages].next(member.table.counts().untried_alarms);
    if (!scan) return;
    scan->of_messages = of_messages;
    after(latency(), &member, [this, &member, of_messages, page = store_.scan(*scan)] {
      if (fault(30, "failed poll")) return member.polls[of_messages].failed();
      for (const keys::Alarm& alarm : page.alarms)
        if (member.owns(number_in(alarm.key))) member.table.add_alarm(alarm, now(member));
      member.polls[of_messages].read(page);
      read_page(member, of_messages);
    });
  }

  void run_timers(Member& member) override {
    while (member.window.opens_at() <= now_ && played_.violation.empty()) {
      const auto due = member.destinations.can_resume() ? member.destinations.resume()
                                                        : member.table.fire(keys::Lane::stored, now(member));
      if (!due) break;
      const auto delivery =
          std::make_shared<Delivery>(Delivery{number_in(due->key), *due, member.window.begin(now_)});
      auditor_.require(member.window.in_flight() <= 2 * slots_, "a member has too many deliveries in flight");
      auditor_.require(++looks_ < 100'000, "a timer fires without end");
      member.owns(delivery->account) ? look(member, delivery) : finish(member, *delivery, DueEnd::elsewhere);
    }
    const Instant due = member.destinations.can_resume() ? now_ : member.table.next_due(keys::Lane::stored);
    const Instant next = std::max(due, member.window.opens_at());
    if (member.wakes_at <= now_) member.wakes_at = never;
    if (next < member.wakes_at) after((member.wakes_at = next) - now_, &member, [] {});
  }

  void look(Member& member, const DeliveryPtr& delivery) {
    keys::Due& due = delivery->due;
    if (!member.table.find(due.key)->known) auditor_.count("timer whose row is not in memory");
    const auto claim = [=, this, &member, &due](const keys::Seen& seen, Intent&) {
      if (!due.message) due.message = member.table.claim(due.key, now(member));
      delivery->is_gone = !due.permits.empty() && !seen.has_message(due.message->id);
      return std::optional<keys::Change>();
    };
    const auto then = [=, this, &member, &due](bool is_done) {
      if (!is_done) return finish(member, *delivery, DueEnd::failed);
      if (!due.message) return leave_window(member, *delivery);
      if (delivery->is_gone) return finish(member, *delivery, DueEnd::goes_on);
      due.message->receiver == due.key ? send(member, delivery) : take_permits(member, delivery);
    };
    edit_row(member, {delivery->account, claim, then, false});
  }

  void take_permits(Member& member, const DeliveryPtr& delivery) {
    using enum keys::Destinations::Taken;
    const std::string& receiver = delivery->due.message->receiver;
    const std::size_t owner = member.owners[number_in(receiver)];
    const std::array<keys::Destinations::Limit, 3> permits{
        {{receiver, permits_, permits_},
         {"member " + std::to_string(owner), 2 * permits_, 100},
         {"", 3 * permits_, 100}}};
    const auto taken =
        member.destinations.take(delivery->due, std::span(permits).first(owner == member.place ? 1 : 3));
    if (taken != all)
      auditor_.count(taken == waits ? "delivery that waits for a permit" : "full queue of a receiver");
    if (taken == too_many_wait) return message_ended(member, delivery, End::failed);
    if (taken == waits || owner != member.place) leave_window(member, *delivery);
    if (taken == all) send(member, delivery);
  }

  void check_limits(const Member& member, Account sender, Account receiver) {
    std::size_t of_pair = 0, of_sender = 0, to_receiver = 0;
    for (const auto& [from, to] : member.in_flight) {
      of_pair += from == sender && to == receiver;
      of_sender += from == sender && to != sender;
      to_receiver += from != to && to == receiver;
    }
    auditor_.require(of_pair == 1, "a key has two deliveries to one receiver in flight");
    auditor_.require(to_receiver <= permits_, "a member has too many deliveries to one key in flight");
    auditor_.require(of_sender <= limits::outbox_in_flight, "a key has too many deliveries in flight");
    if (of_sender == limits::outbox_in_flight) auditor_.count("key at its limit of deliveries");
  }

  void send(Member& member, const DeliveryPtr& delivery) {
    const keys::MessagePtr& message = delivery->due.message;
    const Account sender = delivery->account, receiver = number_in(message->receiver);
    note(member, sender, "sends", message);
    auditor_.sends(*message, wall(), is_calm_);
    const auto entry = member.in_flight.emplace(sender, receiver);
    check_limits(member, sender, receiver);

    const auto reply_after = [=, this, &member](Millis time, End end) {
      after(time, &member, [=, this, &member] {
        if (std::exchange(delivery->has_result, true)) return;
        member.in_flight.erase(entry);
        message_ended(member, delivery, end);
      });
    };
    if (receiver == sender)
      return serve(member, {receiver, message, true, [=](End end) { reply_after(0ms, end); }});
    reply_after(is_calm_ ? 20s : 1s + up_to(6s), End::failed);  // the timeout
    if (fault(20, "lost delivery")) return;
    const auto reply = [=, this](End end) {
      if (mute_until_[receiver] > now_ || fault(10, "lost reply")) return;
      reply_after(fault(20, "delayed reply") ? length_of_fault() : latency(), end);
    };
    Member& owner = *places_[member.owners[receiver]];
    after(fault(12, "delayed delivery") ? length_of_fault() : latency(), &owner,
          [=, this, &owner] { serve(owner, {receiver, message, false, reply}); });
  }

  void message_ended(Member& member, const DeliveryPtr& delivery, End end) {
    const keys::Message& message = *delivery->due.message;
    note(member, delivery->account, end_names[static_cast<std::size_t>(end)], delivery->due.message);
    const bool is_own = message.receiver == delivery->due.key, is_done = end == End::done;
    if (is_own && (is_done || end == End::stale)) return finish(member, *delivery, DueEnd::goes_on);
    if (is_own && end == End::moved) return finish(member, *delivery, DueEnd::elsewhere);
    if (message.is_alarm()) return finish(member, *delivery, DueEnd::failed);
    if (!member.owns(delivery->account)) return finish(member, *delivery, DueEnd::elsewhere);

    keys::Change change;
    if (is_done)
      change.delivered = message.id;
    else
      change.messages = {{message.id, message.failed("failed", end == End::refused, now(member).wall)}};
    const auto then = [=, this, &member](bool is_stored) {
      finish(member, *delivery, is_stored ? DueEnd::goes_on : DueEnd::failed);
    };
    edit_row(member,
             {delivery->account, [change](const keys::Seen&, Intent&) { return change; }, then, !is_done});
  }

  void leave_window(Member& member, Delivery& delivery) {
    if (const auto slot = std::exchange(delivery.slot, std::nullopt)) member.window.end(*slot, now_);
  }

  void finish(Member& member, Delivery& delivery, DueEnd end) {
    member.table.end_due(delivery.due, end, now(member));
    member.destinations.release(delivery.due);
    leave_window(member, delivery);
  }

  const std::size_t slots_ = !is_wide_ && one_in(3) ? 2 : limits::alarms_at_once;
  const std::size_t permits_ = !is_wide_ && one_in(2) ? 1 : limits::receiver_in_flight;
  std::vector<Member*> places_ = std::vector<Member*>(2 + rng_.below(2));
  std::vector<std::size_t> owners_;  // by Account: the members agree on it in the end
  std::vector<Instant> mute_until_ = std::vector<Instant>(accounts_);  // all replies of the key are lost
  int looks_ = 0;
};

}  // namespace

Played play(std::uint64_t seed, bool is_traced) {
  return World(seed, is_traced).play();
}

}  // namespace ringside::messages_world
