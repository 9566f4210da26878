// `ringside agent`: assembles a member from its control plane, workers and store, and runs it until it has
// left the cluster. A view is the snapshot of the cluster that the control thread publishes to the workers. A
// pin keeps a key on one member, even if the ring assigns the key to another.
#include "daemon/app/agent.hpp"

#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <csignal>
#include <cstdio>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "daemon/app/cpu_limit.hpp"
#include "daemon/app/daemon.hpp"
#include "daemon/app/data_folder.hpp"
#include "daemon/app/features.hpp"
#include "daemon/app/heap_trimmer.hpp"
#include "daemon/app/running_config.hpp"
#include "daemon/app/service_manager.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/config/about.hpp"
#include "daemon/config/load.hpp"
#include "daemon/config/show.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/span_exporter.hpp"
#include "daemon/net/io_thread.hpp"
#include "daemon/net/listener.hpp"
#include "daemon/obs/access_log.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/routes/rule.hpp"
#include "daemon/run/slots.hpp"
#include "daemon/worker/worker.hpp"

#if RINGSIDE_DAPR
#include "daemon/dapr/service/service.hpp"
#endif

namespace ringside::app {
namespace {

std::size_t worker_count(const config::Config& config) {
  if (config.workers > 0) return static_cast<std::size_t>(config.workers);
  return usable_cpus();
}

// Returns the line that `systemctl status` shows for this node.
std::string status_line(const api::View& view) {
  if (!view.phase_reason.empty()) return view.phase_reason;
  switch (view.phase) {
    case api::Phase::joining: return "joining";
    case api::Phase::ready: return "ready";
    case api::Phase::draining: return "leaving";
  }
  return "";
}

// Raises the soft limit of open files to the hard limit, because each connection needs a descriptor.
void raise_descriptor_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

// Opens a listener for each address and appends it to `into`. The error is one sentence.
Result<void, std::string> open_listeners(const std::vector<std::string>& addresses, std::string_view option,
                                         std::vector<net::ListeningSocket>& into) {
  for (const auto& text : addresses) {
    auto listener = net::ListeningSocket::open(*parse_http_address(text), option);
    if (!listener) return std::move(listener).error();
    into.push_back(std::move(*listener));
  }
  return {};
}

std::string addresses_text(const std::vector<net::ListeningSocket>& listeners) {
  return joined(listeners, ",", [](const auto& listener) { return listener.address().to_string(); });
}

class Agent final : public Daemon, public control::Workers, public worker::Control, public ConfigUser {
 public:
  Agent(boost::asio::io_context& io, ProcessContext process_context, config::Loaded loaded)
      : io_(io),
        process_(std::move(process_context)),
        settings_(io_, {process_.arguments, process_.environment, process_.read_file}, std::move(loaded),
                  *this),
        config_(settings_.in_force()),
        service_manager_(io_) {
    for (std::size_t i = 0; i < worker_count(config_); ++i)
      metrics_.workers.push_back(std::make_unique<obs::WorkerMetrics>());
    shared_.emplace(config_, metrics_, features(), control::random_bits());
#if RINGSIDE_DAPR
    if (!config_.state.store.empty()) {
      dapr_.emplace(shared_->key_service, !config_.listen.dapr.empty());
      shared_->make_adapter = std::bind_front(&dapr::Service::make_adapter, &*dapr_);
    }
#endif
    control_ = std::make_unique<control::ControlPlane>(io_, config_, metrics_, *this, settings_,
                                                       [this](const std::string& error) { end(error); });
  }

  // Stops the threads first: the store's threads call the control plane and workers, which are freed next.
  ~Agent() override { stop_threads(); }

  // Opens the data folder, the secrets, the store and the listeners. The error is one sentence.
  Result<void, std::string> open() {
    if (const auto& folder = config_.node.data_dir; !folder.empty())
      if (auto opened = data_folder_.open(folder); !opened) return opened;
    if (auto read = settings_.open_secrets(process_.config_file); !read) return read;
    if (config_.security.insecure) {
      metrics_.control.insecure.set(1);
      obs::log(obs::Level::warn, "insecure",
               {{"option", "security.insecure"},
                {"risk", "anyone who can reach a non-loopback listener can use it"},
                {"remedy", "set security.cluster_key_file and security.api_token_file"}});
    }
    if (auto opened = open_urings(); !opened) return opened;
    if (auto opened = open_store(); !opened) return opened;
    const auto& listen = config_.listen;
    for (const auto& [listed, option, into] :
         {std::tuple(&listen.api, "listen.api, --listen-api", &api_listeners_),
          std::tuple(&listen.ingress, "listen.ingress, --listen-ingress", &ingress_listeners_),
          std::tuple(&listen.tchannel, "listen.tchannel, --listen-tchannel", &tchannel_listeners_),
          std::tuple(&listen.telemetry, "listen.telemetry, --listen-telemetry", &telemetry_listeners_),
          std::tuple(&listen.dapr, "listen.dapr, --listen-dapr", &dapr_listeners_)})
      if (auto opened = open_listeners(*listed, option, *into); !opened) return opened;
    auto peer = control_->listen();
    if (!peer) return std::move(peer).error();
    exporter_ = control::SpanExporter::start(process_.environment, config_.node.name, metrics_.control);
    if (exporter_) shared_->spans = &exporter_->queue();
    std::vector<std::string> names;
    for (const auto& listener : api_listeners_) names.push_back(listener.address().to_string());
    control_->set_api_listeners(std::move(names));
    const std::string io = urings_.empty() ? "epoll" : "uring";
    control_->set_io(io);
    show_config(config_);
    const auto& hosts = config_.security.api_hosts;
    if (std::ranges::find(hosts, "*") != hosts.end())
      obs::log(obs::Level::warn, "any_host_answered",
               {{"option", "security.api_hosts"},
                {"risk", "any web page can reach the API through DNS rebinding"},
                {"remedy", "list the host names instead of *"}});
    obs::log(obs::Level::info, "agent_listening",
             {{"node", config_.node.name},
              {"api", addresses_text(api_listeners_)},
              {"ingress", addresses_text(ingress_listeners_)},
              {"tchannel", addresses_text(tchannel_listeners_)},
              {"telemetry", addresses_text(telemetry_listeners_)},
              {"dapr", addresses_text(dapr_listeners_)},
              {"peer", peer->to_string()},
              {"app", config_.app.address},
              {"workers", std::uint64_t{metrics_.workers.size()}},
              {"io", io},
              {"pid", ::getpid()}});
    return {};
  }

  // Returns false if the member could not start or join.
  bool serve() override {
    if (const auto opened = open(); !opened) {
      obs::log(obs::Level::error, "cannot_start", {{"cause", opened.error()}});
      return false;
    }
    control_->start();  // publishes the first view; publish() then starts the workers
    service_manager_.ready();
    net::run_until_stopped(io_, "ringside");
    stop_threads();
    std::int64_t lost = 0;
    shared_->key_service.scan(keys::Table::List::in_use,
                              [&](auto&, auto& key) { lost += key.has_unstored(); });
    if (lost > 0) obs::log(obs::Level::warn, "unconfirmed_changes_dropped", {{"keys", lost}});
    return !failed_to_join_;
  }

 private:
  void stop_threads() {
    for (auto& worker : workers_) worker->stop();
    if (shared_->store) shared_->store->stop();
  }

  // Opens an io_uring for each worker. If one fails, all workers use epoll, unless net.io demands uring.
  Result<void, std::string> open_urings() {
    if (config_.net.io == config::NetIo::epoll) return {};
    while (urings_.size() < metrics_.workers.size()) {
      auto uring = net::Uring::open();
      if (!uring) {
        if (config_.net.io == config::NetIo::uring)
          return "net.io is uring, but " + uring.error() + "; or set net.io: auto";
        obs::log(obs::Level::info, "using_epoll", {{"cause", uring.error()}});
        urings_.clear();
        break;
      }
      urings_.push_back(std::move(*uring));
    }
    return {};
  }

  Result<void, std::string> open_store() {
    if (config_.state.store.empty()) return {};
    const store::Options options{.schema = &schema(),
                                 .where = run::store_location(config_, process_.environment),
                                 .app = config_.app.id,
                                 .fsync = config_.state.fsync,
                                 .password = store_password_};
    const auto on_health = [this](const keys::StoreHealth::Report& report) {
      std::vector<api::Warning> warnings;
      if (!report.trouble.empty())
        warnings.push_back({"store_failed", "the state of keys cannot be changed: " + report.trouble});
      for (const auto& [code, detail] : report.warnings) warnings.push_back({code, detail});
      control_->set_store(report.id, report.trouble, report.lacks_connections, std::move(warnings));
    };
    return shared_->store
        .emplace(shared_->key_service, process_.connect_store(options), metrics_.state, on_health)
        .start();
  }

  // --- control::Workers

  // Hands a new view to the workers, and starts them with the first one.
  void publish(api::ViewPtr view) override {
    service_manager_.status(status_line(*view));
#if RINGSIDE_DAPR
    if (dapr_) dapr_->on_view(*view);
#endif
    // Drop all pins when can_pin_keys() turns false, because other members may take those keys over. Do so
    // again when it turns true, because a worker with an outdated view may have pinned a key in the meantime.
    if (std::exchange(can_pin_keys_, api::can_pin_keys(*view)) != api::can_pin_keys(*view))
      shared_->key_service.scan_pins([](const std::string&, ownership::Pin& pin) { pin.give_up(); });
    if (workers_.empty()) return start_workers(view);
    for (auto& worker : workers_) worker->set_view(view);
  }
  // The adopt functions hand an accepted connection to a worker. `first_bytes` has already been read from it.
  void adopt_http2(int fd, std::string first_bytes) override {
    next_worker().adopt_http2(fd, std::move(first_bytes));
  }
  // Takes a connection on which another member sends TChannel calls.
  void adopt_calls(int fd, std::string first_bytes) override {
    next_worker().adopt_tchannel(fd, std::move(first_bytes));
  }
  void adopt_tls(int fd, std::string first_bytes, std::string remote) override {
    next_worker().adopt_tls(fd, std::move(first_bytes), std::move(remote));
  }
  // Serves a request that a ringpop-node member has forwarded.
  void serve_proxied(net::ProxiedRequest request) override {
    next_worker().serve_proxied(std::move(request));
  }
  // Gives a worker the calls for the app that arrived on a Ringpop peer's gossip connection.
  void relay(net::TunnelUpdate update) override {
    workers_[update.connection % workers_.size()]->pass_tunnel_update(std::move(update));
  }
  void gather_served_keys(ServedKeys answer) override {
    keys::KeyService& service = shared_->key_service;
    std::vector<std::string> names, encoded;
    const std::size_t bytes = limits::served_keys_bytes * workers_.size();
    bool complete = true;
    service.in_shards(keys::all_shards, [&](const keys::Table& table, std::size_t) {
      complete = table.list_served(names, bytes / service.shards()) && complete;
    });
    for (const std::string& name : names) http::encode_value(name, encoded.emplace_back());
    std::ranges::sort(encoded);
    boost::asio::post(io_, [answer = std::move(answer), encoded = std::move(encoded), complete] {
      answer(encoded, complete);
    });
  }
  // Calls `done` once all workers have received the latest view.
  void after_view(std::function<void()> done) override { after_all_workers(0, std::move(done)); }
  std::string_view owner_of(const api::View& view, std::string_view key) const override {
#if RINGSIDE_DAPR
    const auto host = dapr::is_actor(key) ? dapr::place_of_actor(view, key).member.address : "";
    if (!host.empty()) return host;
#endif
    const auto id = view.ring->owner(key);
    return id ? std::string_view(view.ring->server(*id).address) : "";
  }
  // Collects the statistics and open requests of a single key from all workers.
  void inquire(api::KeyInquiry inquiry,
               std::function<void(std::shared_ptr<const api::Stats>)> answer) override {
    auto sum = std::make_shared<api::Stats>();
    sum->inquiry = std::move(inquiry);
    add_stats_of(0, std::move(sum), std::move(answer));
  }
  void erase_turn_details(const obs::ErasedKeys& keys, std::function<void()> done) override {
    for (auto& worker : workers_) worker->erase_turn_details(keys);
    after_all_workers(0, std::move(done));
  }
  void read_alarm(const std::string& key, std::function<void(control::Alarm)> answer) override {
    if (!shared_->store) return answer(WallTime{});
    shared_->store->query(
        [key](store::Store& store) { return store.read(std::array{std::string_view(key)}); },
        [answer = std::move(answer)](const store::Answer<std::vector<keys::Row>>& rows) {
          answer(rows ? control::Alarm(rows->front().alarm) : control::Alarm(rows.error().text));
        });
  }
  keys::KeyService& key_service() override { return shared_->key_service; }
  [[nodiscard]] bool features_delay_exit() const override {
    return std::ranges::any_of(shared_->features, &worker::FeatureNode::delays_exit);
  }
  // Unpins keys that this member has lost to another member.
  void give_up_keys(const std::vector<std::string>& keys) override {
    for (const std::string& key : keys) shared_->key_service.use_pin(key, &ownership::Pin::give_up);
    for (auto& worker : workers_) worker->end_moved();
  }
#if RINGSIDE_DAPR
  std::unique_ptr<control::AppObserver> observe_app(boost::asio::io_context& io, const control::AppWatch& app,
                                                    std::function<void(std::string)> changed) override {
    if (config_.listen.dapr.empty()) return nullptr;
    return std::make_unique<dapr::ActorTypes>(io, app, std::move(changed));
  }
#endif
  // Called when a drain times out. Aborts the requests in flight at the app, or all requests if `all` is set.
  void cut(bool all) override {
    for (auto& worker : workers_) worker->cut(all);
  }
  // Stops accepting new work, and calls `done` when no connection is left.
  void depart(std::function<void()> done) override {
    busy_workers_ = workers_.size();
    for (auto* listeners : {&api_listeners_, &ingress_listeners_, &tchannel_listeners_, &telemetry_listeners_,
                            &dapr_listeners_})
      listeners->clear();
    for (auto& worker : workers_)
      worker->drain([this, done] {
        boost::asio::post(io_, [this, done] {
          if (--busy_workers_ == 0) done();
        });
      });
  }

  // --- worker::Control; these functions are called on the workers' threads

  // Runs an admin command from the API.
  void run(api::Command command, api::Reply reply) override {
    control_->run(std::move(command), std::move(reply));
  }
  // Sends a request to a ringpop-node member.
  void proxy(net::ProxyCall call) override { control_->call_proxy(std::move(call)); }
  // Handles a TChannel call to this node itself.
  void receive(net::IncomingCall call) override { control_->receive(std::move(call)); }
  void adopt_gossip(net::Stream::Released connection, std::string remote) override {
    control_->adopt_gossip(std::move(connection), std::move(remote));
  }
  // Tells the key's owner that the key is pinned to this node.
  void announce(std::string key, std::function<void(ownership::Announced)> done) override {
    control_->announce(std::move(key), std::move(done));
  }
  void check_app() override { control_->check_app(); }
  void peer_lost(const std::string& address) override { control_->peer_lost(address); }
  void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)> answer) override {
    add_stats_of(0, std::make_shared<api::Stats>(), std::move(answer));
  }

  // --- ConfigUser

  void use_secrets(const Secrets& secrets) override {
    control_->set_security(secrets.peers, secrets.app_token, secrets.webhooks);
    store_password_->set(secrets.store_password);
    std::vector<std::string> session_suffix_secrets;
    if (secrets.keyring)
      for (const auto& key : secrets.keyring->keys())
        session_suffix_secrets.emplace_back(key.bytes.begin(), key.bytes.end());
    if (session_suffix_secrets.empty()) session_suffix_secrets.push_back(config_.cluster);
    control_->set_session_suffix_secrets(std::move(session_suffix_secrets));
    metrics_.control.cluster_keys.set(
        secrets.keyring ? static_cast<std::int64_t>(secrets.keyring->keys().size()) : 0);
    metrics_.control.certificates_end.set(secrets.certificates_end);
    for (auto& worker : workers_)
      worker->set_security({secrets.peers, secrets.clients, secrets.tokens, secrets.app_token});
  }
  // Publishes the configuration in force to the control plane.
  void show_config(const config::Config& in_force) override {
    if (routes::have_sessions(in_force.routes)) metrics_.sessions.enable();
    if (const std::string cause = config::routes_without_listener(in_force); !cause.empty())
      obs::log(obs::Level::warn, "routes_without_listener", {{"cause", cause}});
    control_->set_settings(in_force);
  }
  void show_reload_error(std::string error) override { control_->set_reload_error(std::move(error)); }
  [[nodiscard]] std::string ringpop_member() const override { return control_->ringpop_member(); }

  // --- workers

  worker::Worker& next_worker() {
    next_worker_ = (next_worker_ + 1) % workers_.size();
    return *workers_[next_worker_];
  }

  void start_workers(const api::ViewPtr& view) {
    for (std::size_t i = 0; i < metrics_.workers.size(); ++i)
      workers_.push_back(std::make_unique<worker::Worker>(static_cast<int>(i), config_, metrics_,
                                                          control::random_bits(), view, *this, *shared_));
    use_secrets(settings_.secrets());
    for (std::size_t i = 0; i < workers_.size(); ++i)
      workers_[i]->start(
          {api_listeners_, ingress_listeners_, tchannel_listeners_, telemetry_listeners_, dapr_listeners_},
          urings_.empty() ? nullptr : std::move(urings_[i]));
  }

  // Adds to `sum` the statistics of the workers from `index` on, one after another, so no lock is needed.
  void add_stats_of(std::size_t index, std::shared_ptr<api::Stats> sum,
                    std::function<void(std::shared_ptr<const api::Stats>)> answer) {
    if (index == workers_.size()) return answer(std::move(sum));
    workers_[index]->add_stats(sum, [this, index, sum, answer = std::move(answer)]() mutable {
      add_stats_of(index + 1, std::move(sum), std::move(answer));
    });
  }
  // Calls `done` on the control thread once all workers from `index` on have run the tasks posted so far.
  void after_all_workers(std::size_t index, std::function<void()> done) {
    if (index == workers_.size()) return boost::asio::post(io_, std::move(done));
    workers_[index]->after_pending_work(
        [this, index, done = std::move(done)]() mutable { after_all_workers(index + 1, std::move(done)); });
  }
  // --- signals and shutdown

  void on_signal(int number) override {
    if (number != SIGHUP) return leave(number);
    settings_.reload("SIGHUP", [](const api::Response&) {});
  }

  // A second SIGTERM has no effect, because drain.timeout already limits the time to leave. A second SIGINT
  // (Ctrl-C) stops waiting for requests in flight, and so does SIGQUIT.
  void leave(int signal_number) {
    const bool is_hurried =
        signal_number == SIGQUIT || (signal_number == SIGINT && std::exchange(interrupted_, true));
    const char* const event = std::exchange(told_to_leave_, true) ? "still_leaving" : "told_to_leave";
    obs::log(obs::Level::info, is_hurried ? "cut_short" : event, {{"signal", signal_number}});
    service_manager_.stopping();
    control_->leave(config_.drain.timeout);
    if (is_hurried) control_->hurry();
  }

  // Stops the event loop. `error` says why the member gave up joining; empty: it has left normally.
  void end(const std::string& error) {
    failed_to_join_ = !error.empty();
    if (failed_to_join_)
      obs::log(
          obs::Level::error, "gave_up",
          {{"cause", error},
           {"remedy", "start the other members, correct join.seeds, or set join.timeout: 0 to keep trying"}});
    service_manager_.stop();
    io_.stop();
    obs::log(obs::Level::info, "stopped", {{"node", config_.node.name}});
  }

  boost::asio::io_context& io_;
  const ProcessContext process_;
  RunningConfig settings_;
  const config::Config config_;  // a copy from startup; constant because all threads read it
  ServiceManager service_manager_;
  obs::Metrics metrics_;
  DataFolder data_folder_;
  const std::shared_ptr<store::Password> store_password_ = std::make_shared<store::Password>();
  std::vector<net::ListeningSocket> api_listeners_, ingress_listeners_, tchannel_listeners_,
      telemetry_listeners_, dapr_listeners_;
  std::unique_ptr<control::SpanExporter> exporter_;  // outlives the workers, whose last requests add spans
  std::optional<worker::Shared> shared_;
#if RINGSIDE_DAPR
  std::optional<dapr::Service> dapr_;  // set only with state.store
#endif
  std::unique_ptr<control::ControlPlane> control_;
  std::vector<std::unique_ptr<net::Uring>> urings_;  // handed to the workers when they start
  std::vector<std::unique_ptr<worker::Worker>> workers_;
  std::size_t next_worker_ = 0, busy_workers_ = 0;
  bool can_pin_keys_ = false;  // api::can_pin_keys() of the last view
  bool told_to_leave_ = false, interrupted_ = false, failed_to_join_ = false;
};

void forward_signals(boost::asio::signal_set& signals, Daemon& daemon) {
  signals.async_wait([&](boost::system::error_code error, int number) {
    if (error) return;
    daemon.on_signal(number);
    forward_signals(signals, daemon);
  });
}

}  // namespace

std::unique_ptr<Daemon> make_daemon(boost::asio::io_context& io, ProcessContext process_context,
                                    config::Loaded loaded) {
  return std::make_unique<Agent>(io, std::move(process_context), std::move(loaded));
}

int run_agent(std::span<const char* const> args) {
  ProcessContext process_context{{args.begin(), args.end()}, config::environment(::environ)};
  process_context.config_file = net::stamps_of(std::array{config::file_of(process_context.arguments)});
  auto loaded =
      config::load(process_context.arguments, process_context.environment, process_context.read_file);
  if (!loaded) {
    std::fputs(config::render_problems(loaded.error()).c_str(), stderr);
    return 2;
  }
  ::signal(SIGPIPE, SIG_IGN);  // a write to a closed connection must fail, not kill the process
  ::mallopt(M_ARENA_MAX, 2);   // saves memory; the few threads do not need a malloc arena each
  const auto trimmer = loaded->config.state.store.empty() ? std::jthread() : start_heap_trimmer();
  raise_descriptor_limit();
  const auto& log = loaded->config.observability.log;
  obs::start_log(log_level(log.level), log.format == config::LogFormat::json);
  int exit_code = 0;
  const std::string access_log = loaded->config.observability.access_log.file;
  const auto started = access_log.empty() ? Result<void, std::string>() : obs::start_access_log(access_log);
  if (!started) {
    obs::log(obs::Level::error, "cannot_start", {{"cause", started.error()}});
    exit_code = 1;
  } else {
    boost::asio::io_context io(1);
    boost::asio::signal_set signals(io, SIGTERM, SIGINT, SIGHUP);
    signals.add(SIGQUIT);
    const auto daemon = make_daemon(io, std::move(process_context), std::move(*loaded));
    forward_signals(signals, *daemon);
    if (!daemon->serve()) exit_code = 1;
  }
  obs::stop_access_log();
  obs::stop_log();
  return exit_code;
}

}  // namespace ringside::app
