#include "tests/simulator/cluster.hpp"

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <csignal>
#include <stdexcept>

#include "daemon/app/daemon.hpp"
#include "daemon/app/features.hpp"
#include "daemon/config/show.hpp"
#include "tests/simulator/app.hpp"

namespace ringside::simulator {
namespace {

constexpr std::uint32_t first_ip = 0x0a000001;  // 10.0.0.1
constexpr Duration exit_time = 35s;  // drain.timeout, and the 5 s that the guide asks of a supervisor

// All timeouts have their defaults.
constexpr std::string_view configuration = R"(
listen: {api: ["0.0.0.0:7600"], ingress: ["0.0.0.0:8080"], telemetry: ["0.0.0.0:9100"]}
net: {io: epoll}
security: {insecure: true}
queues: [{match: "few:*", concurrency: 2}, {match: "slow:*", rate: 2/1s}]
routes:
  - {match: "/keys/{key}/**", key: "{key}"}
  - {match: "/abort/{key}/**", key: "{key}", abort: true}
  - {match: "/watch/{key}/**", key: "{key}", turn: none}
)";
// With such a route a member hands all its keys over in another way, so only some plans have them.
constexpr std::string_view pinning_routes = R"(
  - {match: "/stay/{key}/**", key: "{key}", pin: 3s}
  - match: "/learn/**"
    key: "{path ~ ^/learn/keys/([^/]+)}"
    learn: "{header:Location ~ /learn/keys/([^/]+)}"
    pin: 3s
)";

std::string peer_address(std::size_t member) {
  return "10.0.0." + std::to_string(member + 1) + ":" + std::to_string(peer_port);
}

}  // namespace

std::string metrics_of(const Host& host) {
  return fetch({host.ip, untraced_port}, {"GET", "/metrics"}, 5s).body;
}

std::size_t value_of(std::string_view metrics, const std::string& gauge) {
  const std::string name = "\nringside_" + gauge + " ";
  const std::size_t at = metrics.find(name);
  if (at == metrics.npos) return at;
  const std::string_view text = metrics.substr(at + name.size());
  return text.starts_with('-') ? text.npos : id_in(text);
}

struct Cluster::Member {
  std::size_t index;
  Host& host;
  StoreLink store;
  Process* app = nullptr;
  Thread* daemon = nullptr;                // its main thread; null: never started
  std::function<void(int)> send_signal{};  // null: the daemon does not serve
  bool is_ready = false;                   // for the load balancer
  bool is_out = true;  // it has not joined, or a fault has stopped or drained it or its app
  Time told_to_exit{};

  [[nodiscard]] bool runs() const {
    return daemon != nullptr && daemon->process.state != Process::State::ended;
  }
};

// The store is on the caller's host.
Cluster::Cluster(const Plan& plan, History& history, const std::string& folder)
    : plan_(plan),
      history_(history),
      store_file_("file:" + folder + "/state.db"),
      store_(checked(store::open({.schema = &app::schema(), .where = store_file_}))) {
  for (std::uint32_t i = 0; i < most_members; ++i) {
    Host& host = Network::get().add_host({member_name(i), first_ip + i, between(rng_, 1h, 1000h),
                                          server_.host.wall_offset + between(rng_, 0s, plan.clock_error)});
    members_.push_back({i, host, {server_, plan.store_latency}});
  }
  for (Member& member : std::span(members_).first(plan.members))
    begin(member, {Fault::Kind::join, {}, {}, {}});
  if (plan.has(Work::moving_shards)) spawn([this] { move_shards(); });
}

Cluster::~Cluster() = default;

void Cluster::start_app(Member& member) {
  member.app = &scheduler_.add_process(member.host);
  scheduler_.spawn(*member.app, [this] { run_app(history_, *this); });
}

void Cluster::start_daemon(Member& member) {
  member.send_signal = nullptr;
  member.daemon = &scheduler_.spawn(scheduler_.add_process(member.host), [this, &member] {
    run_daemon(member);
    Process& process = member.daemon->process;
    if (!process.files.empty())
      history_.violations.push_back({"leak", "", now(), member.host.name + " has left descriptors open"});
    scheduler_.kill(process);
  });
}

void Cluster::run_daemon(Member& member) {
  std::string file(configuration);
  if (plan_.has(Work::pin) || plan_.has(Work::learn)) file += pinning_routes;
  for (const auto& [kind, feature] : features())
    if (plan_.has(kind)) file += feature.routes;
  if (member.host.name != plan_.gateway)
    file += "app: {address: '127.0.0.1:" + std::to_string(app_port) + "'}\n";
  if (plan_.has(Work::little_memory))
    file += "state: {memory: " + std::to_string(Plan::little_memory) + "B}\n";
  app::ProcessContext surroundings{.arguments = {"-c", "simulated.yaml", "--name", member.host.name,
                                                 "--listen-peer", peer_address(member.index), "--workers",
                                                 std::to_string(plan_.workers), "--state-store", store_file_},
                                   .read_file = [file](const std::string&) { return file; },
                                   .connect_store = std::bind_front(remote_store, std::cref(member.store))};
  for (const Member& seed : members_)
    if (!plan_.has_no_seeds)
      surroundings.arguments.insert(surroundings.arguments.end(), {"--join", peer_address(seed.index)});
  if (plan_.has(Work::backlog))  // no request is shed, so that each one's delay can be checked
    surroundings.arguments.insert(surroundings.arguments.end(),
                                  {"--app-max-concurrency=" + std::to_string(Plan::app_slots),
                                   "--forward-queue-wait=30s", "--app-queue=1000"});
  if (RINGSIDE_DAPR && plan_.has(Work::actors))
    surroundings.arguments.push_back("--listen-dapr=0.0.0.0:" + std::to_string(dapr_port));
  auto loaded = config::load(surroundings.arguments, {}, surroundings.read_file);
  if (!loaded) throw std::runtime_error(config::render_problems(loaded.error()));

  boost::asio::io_context io(1);
  const auto daemon = app::make_daemon(io, std::move(surroundings), std::move(*loaded));
  member.send_signal = [&](int number) {
    scheduler_.spawn(member.daemon->process,
                     [&, number] { boost::asio::post(io, [&, number] { daemon->on_signal(number); }); });
  };
  if (!daemon->serve() || !member.is_out)
    history_.violations.push_back(
        {"daemon_failed", "", now(), member.host.name + " has failed, or has left by itself"});
  member.send_signal = nullptr;
}

void Cluster::terminate(Member& member) {
  member.is_out = true;
  member.told_to_exit = now();
  member.send_signal(SIGTERM);
}

void Cluster::await_exit(Member& member) {
  const Time told = member.told_to_exit;
  const bool has_exited = scheduler_.join(*member.daemon, told + exit_time);
  const Time drained = history_.drained[member.host.name];
  const bool has_lingered = drained > told && now() > end_of_work(drained) + 5s;
  if ((member.runs() || has_lingered) && !history_.has_failure({told, now()}))
    history_.violations.push_back(
        {"slow_exit", "", now(), member.host.name + " was slow to exit after SIGTERM"});
  if (!has_exited) scheduler_.kill(member.daemon->process);
}

// When the requests and messages have ended that a member may have been forwarding. Readers of streams do not count.
Time Cluster::end_of_work(Time begun_by) const {
  Time end = begun_by;
  for (const Call& call : history_.calls)
    if (call.span.begin <= begun_by && call.request.find("&live=") == std::string::npos)
      end = std::max(end, call.span.end);
  for (const Run& run : history_.runs)
    if (history_.operation(run.operation).began <= begun_by) end = std::max(end, run.span.end);
  return end;
}

void Cluster::stop() {
  for (Member& member : members_)
    if (member.runs()) terminate(member);
  for (Member& member : members_)
    if (member.runs()) await_exit(member);
}

// --- the load balancer

void Cluster::check_readiness(Member& member) {
  for (;; sleep(1s))
    member.is_ready = fetch({member.host.ip, api_port}, {"GET", "/v1/readyz"}, 1s).is_success();
}

const Host& Cluster::entry(std::string_view wanted) {
  std::vector<const Host*> ready;
  for (const Member& member : members_)
    if (member.is_ready) ready.push_back(&member.host);
  for (const Host* host : ready)
    if (host->name == wanted) return *host;
  return ready.empty() ? members_[rng_.below(most_members)].host : *ready[rng_.below(ready.size())];
}

std::vector<const Host*> Cluster::running() const {
  std::vector<const Host*> hosts;
  for (const Member& member : members_)
    if (member.runs()) hosts.push_back(&member.host);
  return hosts;
}

// --- faults

void Cluster::play(Fault fault) {
  History::Played played{fault, {now()}};
  for (Member& member : members_) {
    if (!fault.members[member.index]) continue;
    if (is_spared(member, fault))
      played.fault.members.reset(member.index);
    else
      begin(member, fault);
  }
  const Members hit = played.fault.members;
  if (hit.none()) return;
  Span& span = history_.faults.emplace_back(played).span;
  for (Member& member : members_)
    if (hit[member.index] && (fault.kind == Fault::Kind::restart || fault.kind == Fault::Kind::shutdown))
      await_exit(member);
  if (fault.lasts != forever) {
    sleep(fault.lasts);
    for (Member& member : members_)
      if (hit[member.index]) end(member, fault);
  }
  span.end = now();
}

void Cluster::await_write(const Fault& fault, Duration max_wait) {
  const auto is_hit = [&](const Member& member) { return fault.members[member.index]; };
  std::ranges::find_if(members_, is_hit)->store.written.wait(now() + max_wait);
}

void Cluster::crash(const Host& host, bool with_daemon) {
  Member& member = members_[host.ip - first_ip];
  if (std::exchange(member.is_out, true)) return;
  scheduler_.spawn(process_, [this, &member, with_daemon] {
    Fault of_app{Fault::Kind::app_crash, Members().set(member.index), now(), between(rng_, 100ms, 3s)};
    of_app.is_by_handler = true;
    Fault of_daemon = of_app;
    of_daemon.kind = Fault::Kind::kill;
    Span& span = history_.faults.emplace_back(History::Played{of_app, {now()}}).span;
    if (with_daemon) begin(member, of_daemon);
    begin(member, of_app);
    sleep(of_app.lasts);
    end(member, of_app);
    if (with_daemon) end(member, of_daemon);
    span.end = now();
  });
  sleep(1min);  // the new thread may start late, and the handler must not respond before its app is killed
}

void Cluster::advance_clocks(Duration by) {
  process_.host.wall_offset += by;
  for (Member& member : members_) member.host.wall_offset += by;
}

bool Cluster::is_spared(const Member& member, const Fault& fault) const {
  if (fault.kind == Fault::Kind::join) return false;
  if (!member.runs()) return true;
  if (fault.kind == Fault::Kind::pause) return member.daemon->process.state == Process::State::paused;
  if (fault.is_silence() || fault.is_of_store()) return false;
  if (member.is_out || !member.send_signal) return true;
  const auto remains = [&](const Member& other) {
    return &other != &member && !other.is_out && other.is_ready && other.host.name != plan_.gateway;
  };
  return !fault.members.all() && std::ranges::none_of(members_, remains);
}

void Cluster::begin(Member& member, const Fault& fault) {
  using enum Fault::Kind;
  if (!fault.is_silence() && !fault.is_of_store()) member.is_out = fault.kind != join;
  if (fault.kind == kill || fault.kind == power_loss) history_.deaths.emplace_back(now(), member.host.name);
  switch (fault.kind) {
    case join:
      spawn([this, &member] { check_readiness(member); });
      start_app(member);
      return start_daemon(member);
    case shutdown:
    case restart: return terminate(member);
    case drain: return order_drain(member, "POST");
    case kill: return scheduler_.kill(member.daemon->process);
    case power_loss:
      member.host.has_power = false;
      scheduler_.kill(member.daemon->process);
      [[fallthrough]];
    case app_crash: return scheduler_.kill(*member.app);
    case app_hang: return scheduler_.pause(*member.app);
    case pause: return scheduler_.pause(member.daemon->process);
    case split:
    case isolation:
    case broken_link:
    case one_way_cut: return change_links(member, fault, &Network::cut);
    case slow_store: ++member.store.slow; return;
    case lost_replies: ++member.store.loses_replies; return;
    case no_store: ++member.store.cut; return;
    case renewal:
      if (const auto done = scheduler_.at_host(
              server_.host, [&] { return store::renew({.schema = &app::schema(), .where = store_file_}); });
          !done)
        throw std::runtime_error(done.error().text);
  }
}

void Cluster::end(Member& member, const Fault& fault) {
  using enum Fault::Kind;
  switch (fault.kind) {
    case join:
    case renewal: return;
    case power_loss:
      member.host.has_power = true;
      start_app(member);
      [[fallthrough]];
    case shutdown:
    case restart:
    case kill: start_daemon(member); break;
    case drain: order_drain(member, "DELETE"); break;
    case app_crash: start_app(member); break;
    case app_hang: scheduler_.resume(*member.app); break;
    case pause: return scheduler_.resume(member.daemon->process);
    case split:
    case isolation:
    case broken_link:
    case one_way_cut: return change_links(member, fault, &Network::mend);
    case slow_store: --member.store.slow; return;
    case lost_replies: --member.store.loses_replies; return;
    case no_store: --member.store.cut; return;
  }
  member.is_out = false;
}

// A daemon that has just started does not listen yet.
void Cluster::order_drain(const Member& member, const std::string& method) {
  HttpMessage response;
  while (!(response = fetch({member.host.ip, api_port}, {method, "/v1/drain"}, 5min)).is_complete)
    sleep(100ms);
  if (!response.is_success())
    history_.violations.push_back({"request_failed", "", now(), method + " /v1/drain: " + response.body});
}

// Clients and the store reach both sides.
void Cluster::change_links(const Member& member, const Fault& fault,
                           void (Network::*change)(const Host&, const Host&)) {
  const bool loses_two = plan_.members > 3 && member.index % 2 == 1;  // so that a relay may be cut off too
  for (const Member& other : members_) {
    if (fault.kind == Fault::Kind::isolation ? &other == &member : fault.members[other.index]) continue;
    const bool is_next = other.index == (member.index + 1) % plan_.members ||
                         (loses_two && other.index == (member.index + 2) % plan_.members);
    if (fault.kind == Fault::Kind::broken_link && !is_next) continue;
    (Network::get().*change)(member.host, other.host);
    if (fault.kind != Fault::Kind::one_way_cut) (Network::get().*change)(other.host, member.host);
  }
}

// --- the store

void Cluster::move_shards() {
  for (; now() < Plan::load_ends; sleep(between(rng_, 0s, 10s))) {
    store::Layout layout{.addresses = {"", "first worker", "second worker"}};
    const std::uint64_t servers = 1 + rng_.below(3);
    for (auto& server : layout.map) server = static_cast<keys::ServerId>(rng_.below(servers));
    server_.layout = std::make_shared<const store::Layout>(layout);
  }
}

// Many threads share the connection, so none may be preempted in a statement.
keys::Row Cluster::stored_row(std::string_view key) {
  return checked(scheduler_.at_host(server_.host, [&] { return store_->read(std::span(&key, 1)); })).front();
}

void Cluster::change_row(std::string_view key, const std::function<void(keys::Write&)>& change) {
  const keys::Row row = stored_row(key);
  keys::Write write{.key = key, .row = row, .was = row.version, .had = row.parts};
  write.row.version = row.version.next(rng_);
  change(write);
  const auto written = checked(scheduler_.at_host(server_.host, [&] {
    return store_->write(std::span(&write, 1), std::chrono::floor<Millis>(std::chrono::system_clock::now()));
  }));
  if (!written.front().stored) throw std::runtime_error("the store has refused a direct write");
}

void Cluster::modify(const store::SqlCall& call) {
  const auto done = scheduler_.at_host(server_.host, [&] { return store_->modify(std::span(&call, 1)); });
  if (!done) throw std::runtime_error(done.error().text);
}

std::string Cluster::stored_value(std::string_view key) {
  const keys::Row row = stored_row(key);
  return row.value ? std::string(row.value->bytes()) : std::string();
}

std::map<std::string, std::string> Cluster::stored_pairs(const std::string& select, std::string_view key) {
  std::map<std::string, std::string> pairs;
  const auto add = [&pairs](const store::ResultRow& row) { pairs.emplace(row.text(0), row.text(1)); };
  const auto done = scheduler_.at_host(
      server_.host, [&] { return store_->select(select + " WHERE key = $1", {store::key_text(key)}, add); });
  if (!done) throw std::runtime_error(done.error().text);
  return pairs;
}

std::string Cluster::key_with_delivery() {
  for (const auto& each : stored_messages())
    if (!each.message->is_dead()) return each.key;
  return scheduler_.at_host(server_.host, [this] {
    const auto alarms = checked(store_->alarms({}, WallTime::max(), 1));
    return alarms.empty() ? std::string() : alarms.front().key;
  });
}

std::vector<messages::KeyedMessage> Cluster::stored_messages() {
  return checked(scheduler_.at_host(server_.host,
                                    [this] { return messages::list_messages(*store_, {}, 100'000); }))
      .items;
}

}  // namespace ringside::simulator
