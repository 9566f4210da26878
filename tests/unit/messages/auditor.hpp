// The books of the bank. The auditor learns from the apps what each change is meant to do, and from the store which
// changes are committed. It derives what the store must contain without the code under test.
#pragma once

#include <deque>

#include "tests/unit/messages/messages_world.hpp"
#include "tests/unit/messages/model_store.hpp"

namespace ringside::messages_world {

// One call of /v1/send. The body of its message is the index of the letter.
struct Letter {
  Account outbox = 0, receiver = 0;
  std::int64_t amount = 0;
  std::string name{};
  WallTime due{};
  Millis every{};
  bool is_ordered = false;

  bool is_committed = false, is_cancelled = false;
  bool was_refused = false, was_overtaken = false;
  int effects = 0;
  WallTime last_for{}, last_at{};  // the last effect: the time for which it was sent, and that of its turn
};

[[nodiscard]] inline std::size_t letter_of(const keys::Message& message) {
  return number_in(message.body->bytes());
}

// What one change of a key is meant to do.
struct Intent {
  struct Call {
    std::size_t letter;
    bool cancels = false;
  };
  keys::MessagePtr received{};
  WallTime at{};
  std::int64_t gain = 0, deposit = 0;  // the change of the balance; money from outside the bank
  std::vector<Call> calls{};
  std::optional<WallTime> alarm{};
};

class Auditor {
 public:
  struct Step {
    keys::Version parent;
    Intent intent;
    bool is_stored = false, is_aborted = false;
  };

  // The members' clocks are ahead of the auditor's by at most `skew`.
  Auditor(Played& played, std::size_t accounts, Millis skew)
      : played_(played), books_(accounts), skew_(skew) {}

  std::deque<Letter> letters;

  void count(std::string_view situation) { ++played_.situations[situation]; }
  void require(bool holds, std::string_view otherwise, std::optional<std::size_t> letter = {}) {
    if (holds || !played_.violation.empty()) return;
    played_.violation = std::string(otherwise) + (letter ? ": letter " + std::to_string(*letter) : "");
  }

  Step& changed(Account account, keys::Version from, keys::Version to, Intent intent) {
    return books_[account].steps[to] = {from, std::move(intent)};
  }

  // `is_sole_owner`: no other member can have changed the key.
  void sends(const keys::Message& message, WallTime now, bool is_sole_owner) {
    require(keys::time_of(message.id) <= now + skew_, "a message or an alarm is sent early");
    if (message.is_alarm()) return;
    const std::size_t index = letter_of(message);
    require(letters[index].is_committed, "a message is sent that is not committed", index);
    require(letters[index].due <= now + skew_, "a message is sent before its delay", index);
    require(!is_sole_owner || !letters[index].is_cancelled, "a cancelled message is sent", index);
    require(!message.is_dead(), "a dead message is sent", index);
  }

  // The store has replaced the version `was` by `entry`.
  void stored(Account account, keys::Version was, const ModelStore::Entry& entry) {
    Book& book = books_[account];
    commit(book, was, entry.row.version);
    require(balance_in(entry.row.value) == book.balance, "a balance is not the sum of its committed changes");
    require(entry.row.alarm == book.alarm, "an alarm is not the one that was committed");
    std::vector<bool> is_there(letters.size());
    for (const auto& [number, message] : entry.messages) {
      const std::size_t index = letter_of(message);
      is_there[index] = true;
      require(letters[index].is_committed, "a message of an aborted turn is stored", index);
      require(!letters[index].is_cancelled, "a cancelled or replaced message is still stored", index);
    }
    for (const std::size_t index : book.sent) {
      const Letter& letter = letters[index];
      const bool has_ended = letter.is_cancelled || (letter.effects > 0 && letter.every == Millis::zero());
      require(is_there[index] || has_ended, "a message is lost", index);
    }
  }

  void close(const ModelStore& store) {
    std::int64_t sum = 0;
    for (const auto& entry : store.entries) sum += balance_in(entry.row.value);
    for (std::size_t index = 0; index < letters.size(); ++index) {
      const Letter& letter = letters[index];
      if (!letter.is_committed) count("message of an aborted turn");
      if (letter.is_cancelled && letter.effects == 0) sum += letter.amount;
      require(!letter.is_committed || letter.is_cancelled || letter.effects > 0, "a message has no effect",
              index);
      require(!letter.was_overtaken || letter.is_cancelled || letter.was_refused, "a message is out of order",
              index);
    }
    require(sum == deposits_, "the sum of the balances has changed");
  }

 private:
  struct Book {
    std::map<keys::Version, Step> steps;
    std::vector<std::size_t> sent;  // the committed letters, oldest first
    std::int64_t balance = 0;
    WallTime alarm{};
  };

  // One write may store several changes.
  void commit(Book& book, keys::Version from, keys::Version to) {
    if (from == to) return;
    Step& step = book.steps.at(to);
    commit(book, from, step.parent);
    require(!step.is_aborted, "a change is stored that was reported as not stored");
    step.is_stored = true;
    const Intent& intent = step.intent;
    book.balance += intent.gain;
    deposits_ += intent.deposit;
    if (intent.received && intent.received->is_alarm()) {
      count("alarm");
      require(std::exchange(book.alarm, {}) == intent.received->due,
              "an alarm has an effect that is not set");
    } else if (intent.received) {
      receive(letter_of(*intent.received), keys::time_of(intent.received->id), intent.at);
    }
    if (intent.alarm) book.alarm = *intent.alarm;
    for (const auto [index, cancels] : intent.calls) cancels ? cancel(index, "cancel") : send(book, index);
  }

  void cancel(std::size_t index, std::string_view how) {
    Letter& letter = letters[index];
    if (letter.effects == 0) count(how);
    letter.is_cancelled = true;
  }

  void send(Book& book, std::size_t index) {
    Letter& letter = letters[index];
    require(!std::exchange(letter.is_committed, true), "a message is committed twice", index);
    for (const std::size_t earlier : book.sent)
      if (!letter.name.empty() && letters[earlier].name == letter.name)
        cancel(earlier, "replacement by name");
    book.sent.push_back(index);
  }

  void receive(std::size_t index, WallTime time, WallTime at) {
    Letter& letter = letters[index];
    count(letter.outbox == letter.receiver ? "effect at the sender itself" : "effect at another key");
    if (letter.was_refused) count("effect of a dead message");
    if (letter.effects++ > 0) {
      count("repetition");
      require(letter.every > Millis::zero() && time > letter.last_for, "a message has two effects", index);
      require(time + skew_ > letter.last_at, "a missed time is made up more than once", index);
    }
    if (letter.every > Millis::zero())
      require((time - letter.due) % letter.every == Millis::zero(), "a repeating message drifts", index);
    letter.last_for = time;
    letter.last_at = at;
    const auto& sent = books_[letter.outbox].sent;
    letter.was_overtaken = std::any_of(std::ranges::find(sent, index), sent.end(), [&](std::size_t later) {
      const Letter& other = letters[later];
      return later != index && letter.is_ordered && other.is_ordered && other.receiver == letter.receiver &&
             other.effects > 0;
    });
  }

  Played& played_;
  std::vector<Book> books_;
  Millis skew_;
  std::int64_t deposits_ = 0;
};

}  // namespace ringside::messages_world
