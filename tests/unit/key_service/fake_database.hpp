// A store in memory with several servers, each of which can fail or hang. Like the workers of Citus, each server
// serves all keys. All functions are thread-safe.
#pragma once

#include <condition_variable>
#include <map>
#include <mutex>

#include "daemon/store/store.hpp"

namespace ringside::test {

class FakeDatabase {
 public:
  struct Server {
    enum class Mode : std::uint8_t { works, fails, hangs } mode = Mode::works;
    Mode loads = Mode::works, logins = Mode::works;  // of only load() and only connect(), besides `mode`
    std::string incarnation;
    int connections = 0, closed = 0;  // are open now; have been closed
    int checks = 0;                   // successful calls of status()
    int renewals = 0;                 // of the lease
    int hanging_rows = 0;             // rows of reads and writes that wait for the server
    ring::Slices maintained;
  };
  struct State {
    std::array<Server, 3> servers;
    std::shared_ptr<const store::Layout> layout;
    std::map<std::string, keys::Row, std::less<>> rows;
    std::map<std::string, keys::ServerId, std::less<>> written_at;  // the server of each key's last write
    Millis clock_offset{};
    Millis round_trip{};  // as status() reports it; no call takes that long
  };

  void change(const std::function<void(State&)>& edit) {
    const std::lock_guard lock(mutex_);
    edit(state_);
    changed_.notify_all();
  }
  [[nodiscard]] State state() const {
    const std::lock_guard lock(mutex_);
    return state_;
  }
  [[nodiscard]] store::Connector connector() {
    return [this](keys::ServerId server) -> store::Answer<std::unique_ptr<store::Store>> {
      return std::unique_ptr<store::Store>(std::make_unique<Connection>(*this, server));
    };
  }

 private:
  class Connection final : public store::Store {
   public:
    template <class T>
    using Answer = store::Answer<T>;

    Connection(FakeDatabase& database, keys::ServerId id) : database_(database), id_(id) {
      database_.change([this](State&) { ++server_.connections; });
    }
    ~Connection() override {
      database_.change([this](State&) {
        --server_.connections;
        ++server_.closed;
      });
    }

    Answer<void> connect()
        override {  // an open connection needs no round trip, so `mode` does not make it hang
      std::unique_lock lock(database_.mutex_);
      const bool works = await(lock, server_.logins, 0) && server_.mode != Server::Mode::fails;
      return works ? Answer<void>() : down_;
    }
    Answer<store::Status> status() override {
      return ask<store::Status>(0, [this] {
        ++server_.checks;
        const Instant asked = Clock::now();
        const auto time = std::chrono::floor<std::chrono::microseconds>(std::chrono::system_clock::now());
        return store::Status{time + state_.clock_offset, asked - state_.round_trip, Clock::now(),
                             server_.incarnation, state_.layout};
      });
    }
    Answer<std::vector<keys::Loaded>> load(std::span<const keys::WantedRow> wanted) override {
      if (std::unique_lock lock(database_.mutex_); !await(lock, server_.loads, wanted.size())) return down_;
      return ask<std::vector<keys::Loaded>>(wanted.size(), [&] {
        std::vector<keys::Loaded> rows;
        for (const auto& each : wanted) rows.push_back({state_.rows[std::string(each.key)]});
        return rows;
      });
    }
    Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::WantedResponse> wanted,
                                                         WallTime) override {
      using Responses = std::vector<keys::StoredResponsePtr>;
      return ask<Responses>(0, [&] { return Responses(wanted.size()); });
    }
    Answer<std::vector<keys::Written>> write(std::span<const keys::Write> writes, WallTime) override {
      return ask<std::vector<keys::Written>>(writes.size(), [&] {
        std::vector<keys::Written> results;
        for (const keys::Write& each : writes) {
          keys::Row& row = state_.rows[std::string(each.key)];
          results.push_back({row.version == each.was, row});
          if (results.back().stored) row = each.row;
          state_.written_at[std::string(each.key)] = id_;
        }
        return results;
      });
    }
    Answer<Millis> maintain(WallTime, const ring::Slices& slices) override {
      return ask<Millis>(0, [&] {
        server_.maintained = slices;
        return Millis(100);
      });
    }
    // The page has one alarm, whose key is the number of the server.
    Answer<keys::AlarmPage> scan_alarms(const keys::AlarmScan& scan, int) override {
      return ask<keys::AlarmPage>(0, [&] { return keys::AlarmPage{{{std::to_string(id_), scan.from}}}; });
    }
    [[nodiscard]] const std::string& id() const override { return store_id_; }

    Answer<std::vector<keys::Row>> read(std::span<const std::string_view>) override { return unsupported_; }
    Answer<keys::ResponseList> response_ids(std::string_view, std::size_t) override { return unsupported_; }
    Answer<store::Page<store::ListedKey>> list(std::string_view, std::string_view, int, WallTime) override {
      return unsupported_;
    }
    Answer<store::Page<std::string>> list_keys_with_responses(std::string_view, std::string_view,
                                                              int) override {
      return unsupported_;
    }
    Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm&, WallTime, int) override {
      return unsupported_;
    }
    Answer<store::Page<store::ListedKey>> list_values(std::string_view, std::string_view, int,
                                                      WallTime) override {
      return store::Page<store::ListedKey>();
    }
    Answer<void> select(const std::string&, std::initializer_list<store::Parameter>,
                        const store::OnRow&) override {
      return unsupported_;
    }
    Answer<void> modify(std::span<const store::SqlCall>) override { return unsupported_; }
    Answer<void> select_of_keys(const std::string&, std::span<const std::string_view>,
                                const store::OnRow&) override {
      return unsupported_;
    }
    Answer<void> select_of_ids(const std::string&, std::span<const keys::RepeatId>,
                               const store::OnRow&) override {
      return unsupported_;
    }
    Answer<void> select_in(const ring::Slices&, const store::ShardSql&, std::optional<WallTime>,
                           const store::OnRow&) override {
      return unsupported_;
    }
    Answer<ownership::Renewal> renew_member(const ownership::Presence&, bool) override {
      return ask<ownership::Renewal>(0, [this] {
        ++server_.renewals;
        return ownership::Renewal::calm;
      });
    }
    Answer<void> remove_member(const ownership::Presence&) override { return unsupported_; }
    Answer<std::vector<ownership::Presence>> members() override { return std::vector<ownership::Presence>(); }

   private:
    // Waits while `mode` is `hangs`, and returns whether it is `works` then.
    bool await(std::unique_lock<std::mutex>& lock, const Server::Mode& mode, std::size_t rows) {
      server_.hanging_rows += static_cast<int>(rows);
      database_.changed_.wait(lock, [&mode] { return mode != Server::Mode::hangs; });
      server_.hanging_rows -= static_cast<int>(rows);
      return mode == Server::Mode::works;
    }
    template <class T>
    Answer<T> ask(std::size_t rows, const std::function<Answer<T>()>& answer) {
      std::unique_lock lock(database_.mutex_);
      if (!await(lock, server_.mode, rows)) return down_;
      return answer();
    }

    FakeDatabase& database_;
    const keys::ServerId id_;
    State& state_ = database_.state_;
    Server& server_ = state_.servers.at(id_);
    const std::string store_id_ = "fake";
    const store::Failure down_{"it is down"}, unsupported_{"the fake database lacks this function"};
  };

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  State state_;
};

}  // namespace ringside::test
