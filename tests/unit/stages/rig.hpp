// Runs requests through the real stages of one worker, without sockets or threads. The worker belongs to the member
// `a` of a cluster of `a`, `b` and `c`. The test plays the clients, the app, the other members and the store.
#pragma once

#include <boost/asio/executor_work_guard.hpp>
#include <catch2/catch.hpp>
#include <list>
#include <map>

#include "daemon/app/features.hpp"
#include "daemon/key_service/store_threads.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"
#include "daemon/worker/exchange/load.hpp"
#include "daemon/worker/exchange/restart_queue.hpp"
#include "daemon/worker/stages/open_ended.hpp"
#include "daemon/worker/stages/pipeline.hpp"
#include "daemon/worker/upstream/app_queue.hpp"
#include "daemon/worker/worker.hpp"

namespace stages_rig {

using namespace ringside;
using namespace std::chrono_literals;
using Config = config::Config;
using Fields = std::vector<http::Field>;

// A client's request. It arrives at listen.ingress if the configuration has routes, and else at listen.api.
struct Ask {
  std::string key = "k";  // in Ringside-Key; empty: none, which needs a path such as /v1/local/cart
  std::string_view method = "POST", path = "/";
  Fields fields{};
  std::string_view body{};
  std::size_t missing = 0;  // bytes of the body that the test sends later
  std::string_view upgrade{};
  bool from_peer = false;                      // `b` has forwarded it
  std::string_view passport = "1 1.1 b - id";  // with `from_peer`; it begins with the hops
};

// What one side has received of a request or of a response.
struct Received {
  // Returns the value of a field of the head or of the trailers; "none" if there is no such field.
  std::string operator[](std::string_view name) const {
    for (const auto& [each, value] : fields)
      if (http::equals_ignore_case(each, name)) return value;
    return "none";
  }
  void add(const Fields& more) {
    for (const auto& field : more) fields.emplace_back(field.name, field.value);
  }

  int status = 0;  // 0: a request, or no response head yet
  std::vector<std::pair<std::string, std::string>> fields{};
  std::string body{};
  bool ended = false, aborted = false;
};

struct Caller final : Received, worker::Downstream {
  explicit Caller(worker::Context& context) : exchange(context, *this) {}

  void send_interim(const http::ResponseHead& head) override {
    interims.emplace_back(Received{head.status}).add(head.fields);
  }
  void send_reply(const http::ResponseHead& head, bool end) override {
    status = head.status;
    add(head.fields);
    ended = end;
  }
  void send_reply_body(std::string_view data) override { body += data; }
  void send_reply_end(const http::Trailers& trailers) override {
    add(trailers);
    ended = true;
  }
  void abort_reply() override { aborted = true; }

  std::vector<Received> interims;
  worker::ExchangeHandle exchange;
};

// One attempt, as the app or another member sees it.
struct Try final : Received, worker::Upstream {
  Try(worker::HttpExchange& served, std::string receiver)
      : to(std::move(receiver)), path(served.head().target) {
    add(served.head().fields);
    attach(served.attempt());
  }

  void respond(int code = 200, Fields with = {}, std::string_view text = {}) {
    if (text.empty()) {
      http::ResponseHead head = head_of(code, std::move(with));
      return detach().reply(head, true);
    }
    begin(code, std::move(with));
    if (exchange() != nullptr) exchange()->reply_body(text);
    if (exchange() != nullptr) end();
  }
  // Sends the head of a response whose length is unknown.
  void begin(int code = 200, Fields with = {}, std::string_view upgrade = {}) {
    http::ResponseHead head = head_of(code, std::move(with));
    head.framing.kind = http::BodyKind::chunked;
    head.upgrade = upgrade;
    exchange()->reply(head, false);
  }
  void interim(int code, Fields with) {
    http::ResponseHead head = head_of(code, std::move(with));
    exchange()->interim(head);
  }
  void end(const Fields& trailers = {}) { detach().reply_end(trailers); }
  using Upstream::detach;

  std::string to;  // "app", or the name of a member
  std::string path;

 private:
  static http::ResponseHead head_of(int code, Fields with) {
    http::ResponseHead head;
    head.status = code;
    head.fields = std::move(with);
    return head;
  }
  void send_body(std::string_view data) override { body += data; }
  void send_end(const http::Trailers& trailers) override {
    add(trailers);
    ended = true;
  }
  [[nodiscard]] std::size_t body_backlog() const override { return 0; }
  [[nodiscard]] bool sent() const override { return true; }
  void more_reply() override {}
  void cancel() override { aborted = true; }
};

// A learned key that the control thread is to tell its owner.
struct Announcement {
  std::string key;
  std::function<void(ownership::Announced)> answer;
};

inline void with_turns(Config& config) {
  config.app.key_concurrency = 1;
}
inline void with_store(Config& config) {
  config.state.store = "file";  // never opened
}

class Rig : worker::Dispatcher, worker::Control {
 public:
  // At first `a` owns all keys.
  explicit Rig(void (*configure)(Config&) = [](Config&) {}) : config_(config_of(configure)) {
    if (!config_.state.store.empty())
      shared_.store.emplace(service, store::Connector(), all_metrics.state, nullptr);
    static_cast<worker::Components&>(context) = {.control = this,
                                                 .dispatcher = this,
                                                 .app_queue = &app_queue_,
                                                 .restart_queue = &restart_queue_,
                                                 .detached = &detached_,
                                                 .declarations = &shared_.declarations,
                                                 .features = &features_,
                                                 .upstream_heads = &heads_,
                                                 .load = &load,
                                                 .key_service = &service,
                                                 .access_guards = &access_guards_,
                                                 .store = shared_.store ? &*shared_.store : nullptr,
                                                 .make_pipeline = worker::make_pipeline};
    // The features are never started and hear of no views, so they send no requests of their own.
    for (const auto& node : shared_.features)
      if (auto feature = node->make_worker({context, 0, [] {}})) features_.add(std::move(feature));
    service.on_sooner(nullptr);  // or a stored message or alarm would wake the scheduler
    view_.name = "a";
    view_.address = "a:1";
    view_.phase = api::Phase::ready;
    view_.has_joined = true;
    view_.app.state = api::AppState::up;
    view_.app_settings = config_.app;
    for (const std::string name : {"a", "b", "c"}) {
      view_.members.push_back({name, name + ":1", ringpop::Status::alive, 1, {}, name == "a"});
      view_.session_suffixes.push_back({std::string(routes::session_suffix_length, name[0]), name, true});
    }
    set_ring("a");
  }
  virtual ~Rig() = default;

  // --- clients and attempts

  Caller& send(const Ask& ask = {}) {
    http::RequestHead head;
    head.method = ask.method;
    head.target = ask.path;
    head.authority = "a";
    head.upgrade = ask.upgrade;
    head.fields = ask.fields;
    if (!ask.key.empty()) head.fields.push_back({"Ringside-Key", ask.key});
    const std::size_t length = ask.body.size() + ask.missing;
    if (length > 0) head.framing = {http::BodyKind::length, length};

    Caller& caller = callers_.emplace_back(context);
    if (ask.from_peer) {
      head.fields.push_back({"Ringside-Passport", ask.passport});
      caller.exchange->start_from_peer(head, length == 0);
    } else {
      worker::Client client;
      if (config_.routes.empty() || ask.path.starts_with("/v1/")) {
        worker::api_route(head, shared_.declarations.endpoints, context.route);
      } else {
        client.listener = worker::Listener::ingress;
        worker::ingress_route(head, client, config_, context.routes.back(), context.route);
      }
      REQUIRE(context.route.kind != worker::Route::Kind::refused);
      caller.exchange->start_from_client(head, context.route, client, length == 0);
    }
    caller.exchange->body(ask.body);
    if (ask.missing == 0) caller.exchange->body_end({});
    poll();
    return caller;
  }

  Caller& send_own(const worker::OwnRequest& request) {
    Caller& caller = callers_.emplace_back(context);
    caller.exchange->start_from_node(request);
    caller.exchange->body_end({});
    poll();
    return caller;
  }

  // The attempt of this number, counted from 0. It must be in flight.
  Try& at(std::size_t number) {
    poll();
    REQUIRE(number < tries.size());
    REQUIRE(tries[number].exchange() != nullptr);
    return tries[number];
  }

  // All attempts so far, as in "app/1 b/2": their receivers and paths.
  std::string sent() {
    poll();
    std::string text;
    for (const Try& each : tries) text += (text.empty() ? "" : " ") + each.to + each.path;
    return text;
  }

  // Names everything that requests still hold at this worker. Empty: nothing.
  std::string held() {
    poll();
    std::string text;
    const auto note = [&](const char* name, auto count) {
      if (count != 0) text += (text.empty() ? "" : " ") + (name + ("=" + std::to_string(count)));
    };
    note("requests", metrics.in_flight.value() + metrics.streams.value());
    note("of_route", metrics.route_requests[0].value());
    note("await_owner", metrics.owner_waiting.value());
    note("await_app", metrics.app_waiting.value());
    note("await_slot", metrics.app_queue.value());
    note("await_turn", metrics.turn_waiting.value());
    note("slots", metrics.at_app.value());
    note("at_app", metrics.app_open.value());
    note("tunnels", metrics.upgrades_open.value());
    note("open_ended", context.open_ended.size());
    std::size_t in_use = 0;
    in_tables([&](keys::Table& table) { in_use += table.size(keys::Table::List::in_use); });
    note("keys", in_use);
    return text;
  }

  // --- the event loop

  // Runs everything that is ready. The store answers reads (see `answers_reads`), but no writes.
  void poll() {
    do serve_reads();
    while (io_.poll() > 0);
  }
  // For what a stage does on a timer of its own.
  void run_until(const std::function<bool()>& is_done) {
    const Instant deadline = Clock::now() + 10s;
    while (!is_done())
      if (io_.run_one_until(deadline) == 0) FAIL("the condition was not met within 10 s");
  }

  // --- views

  // Each letter of `names` is a member of the ring.
  void set_ring(std::string_view names) {
    view_.ring = ring_of(names, ++rings_);
    publish(true);
  }
  void set_app(api::AppState state) {
    view_.app.state = state;
    ++view_.app.answers;
    publish(false);
  }
  void change_view(const std::function<void(api::View&)>& change) {
    change(view_);
    publish(true);
  }
  // `shared` is what the adapter refers to. Both outlive the requests.
  void set_adapter(std::unique_ptr<worker::Adapter> adapter, std::shared_ptr<void> shared) {
    adapter_shared_ = std::move(shared);
    adapter_ = std::move(adapter);
    context.adapter = adapter_.get();
  }
  // A key that `member` owns in the current ring.
  [[nodiscard]] std::string key_of(std::string_view member) const {
    for (int i = 0;; ++i)
      if (std::string key = "k" + std::to_string(i);
          view_.ring->server(*view_.ring->owner(key)).name == member)
        return key;
  }
  // A key that `a` still owns in the ring "ab".
  static std::string key_that_remains() {
    const auto ring = ring_of("ab", 1);
    std::string key = "k";
    while (ring->server(*ring->owner_of(ring::fingerprint32(key))).name != "a") key += 'k';
    return key;
  }

  // --- the store

  // Changes a row as another member would.
  void put(const std::string& key, std::string_view value) {
    keys::Row& row = rows[key];
    row = {row.version.next(context.rng), keys::Value::make(value)};
    row.value_version = row.version;
  }
  std::string value(const std::string& key = "k") {
    return std::string(rows[key].value ? rows[key].value->bytes() : "none");
  }
  // Answers the reads that wait. The worker only notices once it polls.
  void serve_reads() {
    if (!answers_reads) return;
    in_tables([this](keys::Table& table) {
      std::vector<keys::WantedRow> reads;
      std::vector<keys::Loaded> found;
      table.take_reads(reads, Clock::now());
      for (const auto& each : reads) found.push_back({rows[std::string(each.key)]});
      if (!found.empty()) table.read(found, net::now());

      std::vector<keys::WantedResponse> wanted;
      std::vector<keys::StoredResponsePtr> stored;
      table.take_lookups(wanted, Clock::now());
      for (const auto& each : wanted) stored.push_back(responses_[each.id]);
      if (!stored.empty()) table.looked_up(stored, net::now());
    });
  }
  // Answers the writes that wait, and returns their number.
  std::size_t serve_writes() {
    std::size_t count = 0;
    in_tables([&](keys::Table& table) {
      keys::Batch batch;
      if (table.take_writes(batch, Clock::now()) == 0) return;
      std::vector<keys::Written> results;
      for (const keys::Write& write : batch.writes) {
        keys::Row& row = rows[std::string(write.key)];
        results.push_back({row.version == write.was, row});
        if (!results.back().stored) continue;
        row = write.row;
        for (const auto& response : write.answers) responses_[response->id] = response;
      }
      count += results.size();
      table.written(results, net::now());
    });
    poll();
    return count;
  }

 private:
  struct Metrics : obs::Metrics {
    Metrics() { workers.push_back(std::make_unique<obs::WorkerMetrics>()); }
  };

  // No test is to depend on a short timeout or on a pause.
  static Config config_of(void (*configure)(Config&)) {
    Config config;
    config.app.address = "app:1";
    config.forward.queue_wait = 1min;
    config.forward.retry.backoff = {};
    configure(config);
    return config;
  }
  static ring::SnapshotPtr ring_of(std::string_view names, std::uint64_t version) {
    std::vector<ring::Server> servers;
    for (const char name : names) servers.push_back({{name}, name + std::string(":1")});
    return ring::build(std::move(servers), 10, version);
  }

  // Tells the same parts of the core as Worker::set_view(). The view has no tenure, so each request reads its row.
  void publish(bool ring_moved) {
    view_.has_turns = service.gives_turns();
    ++view_.index;
    context.view = std::make_shared<const api::View>(view_);
    context.update_self_address();
    if (ring_moved) {
      context.ring_waiters.wake();
      access_guards_.ring_changed();
      for (worker::OpenEndedStage* stage : std::vector(context.open_ended)) stage->end_if_moved();
    }
    restart_queue_.on_view(ring_moved);
    poll();
  }

  void in_tables(const std::function<void(keys::Table&)>& use) {
    service.in_shards(keys::all_shards, [&](keys::Table& table, std::size_t) { use(table); });
  }

  void start(worker::HttpExchange& exchange, worker::UpstreamHead::Towards towards, std::string to) {
    exchange.compose(towards);
    tries.emplace_back(exchange, std::move(to));
    exchange.send_buffered_body();
    exchange.accepted();
  }
  void to_app(worker::HttpExchange& exchange, bool) override {
    start(exchange, worker::UpstreamHead::Towards::app, "app");
  }
  void to_member(worker::HttpExchange& exchange, std::string_view address) override {
    exchange.attempt().address = address;
    start(exchange, worker::UpstreamHead::Towards::ringside, context.name_of(address));
  }
  void after_delay(worker::HttpExchange&, bool) override {}
  void answered(worker::HttpExchange&) override {}
  void detour_failed(worker::HttpExchange&) override {}
  [[nodiscard]] bool is_oldest_at_app(const worker::HttpExchange&) const override { return false; }

  void run(api::Command, api::Reply reply) override {
    reply(api::no_content());
  }  // an erasure waits for this
  void proxy(net::ProxyCall) override {}
  void receive(net::IncomingCall) override {}
  void adopt_gossip(net::Stream::Released, std::string) override {}
  void announce(std::string key, std::function<void(ownership::Announced)> done) override {
    announcements.push_back({std::move(key), std::move(done)});
  }
  void check_app() override {}
  void peer_lost(const std::string&) override {}
  void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)>) override {}

  const Config config_;
  boost::asio::io_context io_;
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> keeps_running_{io_.get_executor()};
  Metrics metrics_;
  worker::Shared shared_{config_, metrics_, app::features(), 1};

 public:
  obs::Metrics& all_metrics = metrics_;
  obs::WorkerMetrics& metrics = *metrics_.workers.front();
  keys::KeyService& service = shared_.key_service;
  worker::Context context{io_, config_, metrics_, metrics, 1};
  worker::Load load{1};
  std::deque<Try> tries;
  std::deque<Announcement> announcements;
  std::map<std::string, keys::Row> rows;  // of the store
  bool answers_reads = true;              // false: reads wait, as with a slow store

 private:
  std::map<keys::RepeatId, keys::StoredResponsePtr> responses_;
  api::View view_;
  std::uint64_t rings_ = 0;
  worker::UpstreamHeads heads_;
  keys::AccessGuards access_guards_{context.batch, service, 0};
  worker::AppQueue app_queue_{context, shared_.slots};
  worker::RestartQueue restart_queue_{context};
  std::shared_ptr<void> adapter_shared_;
  std::unique_ptr<worker::Adapter> adapter_;
  worker::ByType<worker::FeatureWorker> features_;
  worker::DetachedRequests detached_{context, [] {}};
  std::list<Caller> callers_;
};

}  // namespace stages_rig
