// What StoreHealth reports to the control plane and the metrics.
#include "daemon/key_service/store_health.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

namespace ringside::store_health_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;
using keys::Role;
using Report = StoreHealth::Report;
using Reports = std::vector<Report>;

struct Health {
  void all_work(ServerId server) {
    for (const Role role : roles) health.works(server, role, "id");
  }
  void add_workers() {
    store::Layout layout{.addresses = {"", "one:5432", "", "three:5432"}};
    layout.map.fill(1);
    layout.map.back() = 3;
    health.set_layout(&layout);
  }
  Reports take() { return std::exchange(reports, {}); }

  obs::StateMetrics metrics;
  Reports reports;
  StoreHealth health{metrics, [this](const Report& report) { reports.push_back(report); }};
};

}  // namespace

TEST_CASE_METHOD(Health, "the store's id is reported once all threads of server 0 work at the same time") {
  all_work(1);
  health.works(0, Role::reader, "id");
  health.works(0, Role::writer, "id");
  CHECK(take().empty());
  health.failed(0, Role::reader, {"no"});
  health.works(0, Role::maintainer, "id");
  CHECK(take() == Reports{{"", "no"}});
  CHECK(metrics.store_up.value() == 0);

  all_work(0);
  CHECK(take() == Reports{{"id"}});
  CHECK(metrics.store_up.value() == 1);
}

TEST_CASE_METHOD(Health, "a server fails until each of its failed threads works again") {
  all_work(0);
  take();
  health.failed(0, Role::writer, {"no writes"});
  health.failed(0, Role::writer, {"no writes"});
  health.failed(0, Role::maintainer, {"no checks"});
  health.works(0, Role::reader, "id");
  CHECK(take() == Reports{{"id", "no writes"}});
  CHECK(metrics.store_failures.value() == 3);
  CHECK(metrics.servers_failing.value() == 1);

  health.works(0, Role::writer, "id");
  CHECK(health.trouble(0) == "no checks");
  CHECK(metrics.store_up.value() == 0);
  health.works(0, Role::maintainer, "id");
  CHECK(take() == Reports{{"id", "no checks"}, {"id"}});
  CHECK(metrics.store_up.value() == 1);
  CHECK(metrics.servers_failing.value() == 0);
}

TEST_CASE_METHOD(Health, "a failed worker is named and counted, and is no trouble of the other servers") {
  all_work(0);
  add_workers();
  CHECK(metrics.servers.value() == 3);
  health.failed(3, Role::reader, {"gone"});
  CHECK(reports.back() == Report{"id", "the worker three:5432: gone"});
  CHECK(health.trouble(0).empty());
  CHECK(health.trouble(1).empty());
  CHECK(metrics.store_up.value() == 0);
  health.failed(1, Role::writer, {"gone"});
  CHECK(metrics.servers_failing.value() == 2);

  health.set_layout(nullptr);
  CHECK(metrics.servers.value() == 1);
}

TEST_CASE_METHOD(Health, "a member lacks connections only while server 0 refuses one") {
  const store::Failure full{.text = "full", .lacks_connections = true};
  all_work(0);
  add_workers();
  health.failed(1, Role::reader, full);
  CHECK_FALSE(reports.back().lacks_connections);
  health.works(1, Role::reader, "id");
  take();

  health.failed(0, Role::writer, full);
  health.failed(0, Role::writer, {"gone"});
  health.failed(0, Role::writer, full);
  all_work(0);
  CHECK(take() == Reports{{"id", "full", true}, {"id", "gone"}, {"id", "full", true}, {"id"}});
}

TEST_CASE_METHOD(Health, "the clock's offset is shown in whole seconds") {
  for (const auto& [offset, shown] : {std::pair{499ms, 0}, {600'400ms, 600}, {-1600ms, -2}, {-1ms, 0}}) {
    health.set_clock_offset(offset);
    CHECK(metrics.clock_offset.value() == shown);
  }
}

TEST_CASE_METHOD(Health, "each lost key is counted, and is no failure of the store") {
  all_work(0);
  health.report(std::vector<Loss>{{"a", {2}, {1}}, {"b", {2}, {}}});
  CHECK(metrics.lost.value() == 2);
  CHECK(metrics.store_up.value() == 1);
  CHECK(take() == Reports{{"id"}});
}

}  // namespace ringside::store_health_test
