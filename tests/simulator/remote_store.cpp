#include "tests/simulator/remote_store.hpp"

namespace ringside::simulator {
namespace {

using store::Answer;

template <class Statement>
std::invoke_result_t<Statement> over(const StoreLink& link, const Statement& statement) {
  Rng& rng = Scheduler::current()->process.chance;
  const auto travel = [&] {
    const Duration most = link.slow > 0 ? (rng.chance(1, 5) ? 1500ms : 200ms) : 2 * link.latency;
    sleep(between(rng, link.latency, most));
  };
  const auto fail = [&] {
    sleep(rng.chance(1, 2) ? 0s : 3s);  // a reset, or a timeout
    return store::Failure{"the simulated store has not answered"};
  };
  travel();
  if (link.cut > 0) return fail();
  auto answer = Scheduler::get().at_host(link.server.host, statement);
  travel();
  if (link.cut > 0 || (link.loses_replies > 0 && rng.chance(1, 4))) return fail();
  return answer;
}

class RemoteStore final : public store::Store {
  // Calls `function` with the engine and the arguments, over the link.
  auto ask(auto function, const auto&... arguments) {
    auto answer = over(link_, [&] { return std::invoke(function, *engine_, arguments...); });
    is_connected_ = answer.has_value();
    return answer;
  }

  // Some replies take longer, so that those of other connections overtake them.
  auto sometimes_late(auto answer) {
    Rng& rng = Scheduler::current()->process.chance;
    if (rng.chance(1, 4)) sleep(between(rng, 0s, 6 * link_.latency));
    return answer;
  }

  // SQLite has no locks of rows and no triggers here, so the obstacles of PostgreSQL are added to it.
  Answer<std::vector<keys::Written>> write_free_rows(std::span<const keys::Write> writes, WallTime time) {
    const auto& obstacles = link_.server.obstacles;
    std::vector<keys::Write> free(writes.begin(), writes.end());
    std::erase_if(free, [&](const keys::Write& each) { return obstacles.contains(each.key); });
    auto results = engine_->write(free, time);
    link_.written.wake_all();
    for (auto each = writes.begin(); results && each != writes.end(); ++each) {
      link_.server.note_statement(each->key);
      if (const auto found = obstacles.find(each->key); found != obstacles.end())
        results->insert(
            results->begin() + (each - writes.begin()),
            {false, checked(engine_->read({&each->key, 1})).front(), found->second, "an obstacle"});
    }
    return results;
  }

 public:
  RemoteStore(const StoreLink& link, std::unique_ptr<Store> engine)
      : link_(link), engine_(std::move(engine)) {}

  Answer<void> connect() override { return is_connected_ ? Answer<void>() : ask(&Store::connect); }
  Answer<store::Status> status() override {
    const Instant asked = Clock::now();
    auto found = ask(&Store::status);
    if (!found) return found;
    found->layout = link_.server.layout;
    found->asked = asked;
    found->answered = Clock::now();
    return found;
  }
  Answer<std::vector<keys::Row>> read(std::span<const std::string_view> keys) override {
    return ask(&Store::read, keys);
  }
  Answer<std::vector<keys::Loaded>> load(std::span<const keys::WantedRow> wanted) override {
    return sometimes_late(ask([&](Store& engine) {
      for (const keys::WantedRow& each : wanted) link_.server.note_statement(each.key);
      return engine.load(wanted);
    }));
  }
  Answer<keys::ResponseList> response_ids(std::string_view key, std::size_t most) override {
    return sometimes_late(ask([&](Store& engine) {
      link_.server.note_statement(key);
      return engine.response_ids(key, most);
    }));
  }
  Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::WantedResponse> wanted,
                                                       WallTime time) override {
    for (const keys::WantedResponse& each : wanted) link_.server.looked_up.insert(each.id);
    return ask(&Store::answers, wanted, time);
  }
  Answer<std::vector<keys::Written>> write(std::span<const keys::Write> writes, WallTime time) override {
    return sometimes_late(ask([&](Store&) { return write_free_rows(writes, time); }));
  }
  Answer<store::Page<store::ListedKey>> list(std::string_view prefix, std::string_view after, int most,
                                             WallTime time) override {
    return ask(&Store::list, prefix, after, most, time);
  }
  Answer<store::Page<std::string>> list_keys_with_responses(std::string_view prefix, std::string_view after,
                                                            int most) override {
    return ask(&Store::list_keys_with_responses, prefix, after, most);
  }
  Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm& after, WallTime until, int most) override {
    return ask(&Store::alarms, after, until, most);
  }
  Answer<store::Page<store::ListedKey>> list_values(std::string_view prefix, std::string_view after, int most,
                                                    WallTime time) override {
    return ask(&Store::list_values, prefix, after, most, time);
  }
  Answer<keys::AlarmPage> scan_alarms(const keys::AlarmScan& scan, int most) override {
    return ask(&Store::scan_alarms, scan, most);
  }
  Answer<Millis> maintain(WallTime time, const ring::Slices& slices) override {
    return ask(&Store::maintain, time, slices);
  }
  Answer<ownership::Renewal> renew_member(const ownership::Presence& own, bool inserts) override {
    return ask(&Store::renew_member, own, inserts);
  }
  Answer<void> remove_member(const ownership::Presence& row) override {
    return ask(&Store::remove_member, row);
  }
  Answer<std::vector<ownership::Presence>> members() override { return ask(&Store::members); }
  [[nodiscard]] const std::string& id() const override { return engine_->id(); }

  // The features' statements. As with PostgreSQL, each is a round trip, and may fail after it has yielded rows.
  Answer<void> select(const std::string& sql, std::initializer_list<store::Parameter> parameters,
                      const store::OnRow& on_row) override {
    return sometimes_late(ask(&Store::select, sql, parameters, on_row));
  }
  Answer<void> modify(std::span<const store::SqlCall> calls) override { return ask(&Store::modify, calls); }
  Answer<void> select_of_keys(const std::string& sql, std::span<const std::string_view> keys,
                              const store::OnRow& on_row) override {
    return ask(&Store::select_of_keys, sql, keys, on_row);
  }
  Answer<void> select_of_ids(const std::string& sql, std::span<const keys::RepeatId> ids,
                             const store::OnRow& on_row) override {
    return ask(&Store::select_of_ids, sql, ids, on_row);
  }
  // SQLite has no shards, so the server of the first slice answers for all.
  Answer<void> select_in(const ring::Slices& slices, const store::ShardSql& sql, std::optional<WallTime> time,
                         const store::OnRow& on_row) override {
    // A search from a cursor isn't a count, so it can return the rows of other slices too.
    return slices[0] || sql.text ? ask(&Store::select_in, slices, sql, time, on_row) : Answer<void>();
  }

 private:
  const StoreLink& link_;
  std::unique_ptr<Store> engine_;
  bool is_connected_ = true;
};

}  // namespace

store::Connector remote_store(const StoreLink& link, const store::Options& options) {
  return [&link,
          open = store::connector(options)](keys::ServerId server) -> Answer<std::unique_ptr<store::Store>> {
    auto engine = over(link, [&] { return open(server); });
    if (!engine) return engine;
    return std::unique_ptr<store::Store>(std::make_unique<RemoteStore>(link, std::move(*engine)));
  };
}

}  // namespace ringside::simulator
