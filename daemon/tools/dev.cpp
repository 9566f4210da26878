// `ringside dev` runs a test cluster in one terminal. This file does the I/O for DevCluster: processes,
// keystrokes or typed commands, the clock and the screen. It runs on one thread, apart from helper threads
// that make the blocking requests to the nodes.
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <csignal>
#include <deque>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <optional>
#include <set>
#include <thread>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/run/process.hpp"
#include "daemon/tools/dev_cluster.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

using namespace std::chrono_literals;

constexpr std::array handled_signals{SIGCHLD, SIGTERM, SIGINT, SIGHUP};
constexpr Millis sample_period = 1000ms;
constexpr Millis result_period = 20ms;  // how often a request in flight is checked for its result
constexpr Millis sample_timeout = 500ms;
constexpr Millis load_timeout = 1000ms;
constexpr Millis load_pause = 40ms;  // pause of each load thread between two requests
constexpr std::uint64_t load_threads = 4;
constexpr std::size_t messages_shown = 6;
constexpr char interrupt_key = 3, escape_key = 27;
// Indexed by NodeState.
constexpr std::array state_names{"running", "stopped", "draining", "killed", "restarting", "ended"};
constexpr const char* keys_help =
    "1-9 select  k kill  s stop  c continue  p partition  h heal  l load  + add  - drain  q quit";

template <class T>
bool has_result(const std::future<T>& result) {
  return result.valid() && result.wait_for(0s) == std::future_status::ready;
}

// --- Requests to the nodes. They block, so they run on helper threads.

using Nodes = std::map<int, Address>;  // API addresses by node number

// The state of the cluster as the nodes report it at one time.
struct Sample {
  struct Member {
    std::string status, app;
    double share = 0;        // the member's share of the ring, 0 to 1
    bool from_self = false;  // the member reported this row itself; another node's report replaces it
  };
  // By node number, for the nodes that responded: how many requests the app has received since the daemon
  // started.
  std::map<int, std::uint64_t> requests;
  std::map<std::string, Member> members;  // by name
  std::set<std::string> checksums;        // the nodes' membership checksums; one if they all agree
};

// Returns how many requests a node's app got from clients and other nodes, according to its metrics.
std::uint64_t count_requests(const std::string& metrics) {
  std::uint64_t all = 0;
  for (const std::string& line : split(metrics, '\n'))
    if (line.starts_with(R"(ringside_requests_total{path="local"})") ||
        line.starts_with(R"(ringside_requests_total{path="received"})"))
      all += std::strtoull(line.c_str() + line.rfind(' '), nullptr, 10);
  return all;
}

// Tells the node at `at` to start or stop dropping what it sends to `peer`. Throws Stop.
void set_fault(const Address& at, const std::string& peer, bool drop) {
  const HttpRequest request{"/v1/faults/" + peer, drop ? "PUT" : "DELETE",
                            drop ? Json{{"drop", true}} : Json()};
  body_of(fetch({at}, request, sample_timeout));
}

Sample take_sample(const Nodes& nodes) {
  Sample sample;
  for (const auto& [number, at] : nodes) {
    try {
      const Json view = Json::parse(body_of(fetch({at}, {"/v1/members"}, sample_timeout)));
      const std::string metrics = body_of(fetch({at}, {"/metrics"}, sample_timeout));
      sample.checksums.insert(view.at("checksum").get<std::string>());
      sample.requests[number] = count_requests(metrics);
      for (const Json& member : view.at("members")) {
        const std::string name = member.at("name");
        const bool self = member.at("self");
        Sample::Member& known = sample.members[name];
        if (known.status.empty() || (known.from_self && !self))
          known = {member.at("status"), member.at("app"), member.at("share"), self};
      }
    } catch (const std::exception&) {  // skip a node that is down or whose response cannot be parsed
    }
  }
  return sample;
}

// Whether a node drops its traffic to another one. It is unknown after a call to change it has failed.
enum class Link : std::uint8_t { open, cut, unknown };

struct LinkChange {
  int from, to;
  Address api;   // of the node `from`
  Link wanted;   // open or cut
  bool is_heal;  // all of the node's links should be open
  std::optional<Stop> failure{};
};

// A heal doesn't name the other node, which may have been dead long enough to be forgotten.
std::vector<LinkChange> change_links(std::vector<LinkChange> changes) {
  for (LinkChange& each : changes) {
    try {
      set_fault(each.api, each.is_heal ? "*" : node_name(each.to), each.wanted == Link::cut);
    } catch (const Stop& stop) {
      each.failure = stop;
    }
  }
  return changes;
}

// Sends requests for random keys to some nodes, from a few threads.
class LoadGenerator {
 public:
  struct Count {
    std::uint64_t good = 0, failed = 0;  // good: a status below 500; failed: all others
  };

  LoadGenerator() {
    for (std::uint64_t i = 0; i < load_threads; ++i)
      threads_.emplace_back([this, i](const std::stop_token& stop) { send_requests(stop, i * 131); });
  }

  void set_nodes(const Nodes& nodes) {  // empty: pauses the load
    const std::lock_guard lock(mutex_);
    nodes_.clear();
    for (const auto& [number, at] : nodes) nodes_.push_back(at);
    changed_.notify_all();
  }

  Count take_count() {  // returns the counts since the last call
    const std::lock_guard lock(mutex_);
    return std::exchange(count_, {});
  }

 private:
  void send_requests(const std::stop_token& stop, std::uint64_t key) {
    std::unique_lock lock(mutex_);
    while (changed_.wait(lock, stop, [this] { return !nodes_.empty(); }) && !stop.stop_requested()) {
      const Address at = nodes_[++key % nodes_.size()];
      lock.unlock();
      const HttpRequest request{"/v1/route/key:" + std::to_string(key % 1000) + "/load"};
      const auto response = attempt([&] { return fetch({at}, request, load_timeout); });
      lock.lock();
      ++(response && response->status < 500 ? count_.good : count_.failed);
      changed_.wait_for(lock, stop, load_pause, [] { return false; });
    }
  }

  std::mutex mutex_;  // guards what follows
  std::condition_variable_any changed_;
  std::vector<Address> nodes_;
  Count count_;
  std::vector<std::jthread> threads_;  // declared last, because the threads use the other members
};

// While this object exists, the terminal delivers single keystrokes without echo. No-op without a terminal.
class KeyInput {
 public:
  KeyInput() {
    if (::isatty(STDIN_FILENO) != 1 || ::isatty(STDOUT_FILENO) != 1) return;
    if (::tcgetattr(STDIN_FILENO, &saved_mode_) != 0) return;
    termios raw = saved_mode_;
    raw.c_lflag &= static_cast<tcflag_t>(~(ICANON | ECHO | ISIG | IEXTEN));
    raw.c_cc[VMIN] = 1;
    raw.c_cc[VTIME] = 0;
    active_ = ::tcsetattr(STDIN_FILENO, TCSANOW, &raw) == 0;
  }
  ~KeyInput() {
    if (active_) ::tcsetattr(STDIN_FILENO, TCSANOW, &saved_mode_);
  }
  KeyInput(const KeyInput&) = delete;
  KeyInput& operator=(const KeyInput&) = delete;
  [[nodiscard]] bool active() const { return active_; }

 private:
  termios saved_mode_{};
  bool active_ = false;
};

// A temporary directory for logs and seeds, which the destructor removes.
class TempFolder {
 public:
  TempFolder() : path_((std::filesystem::temp_directory_path() / "ringside-dev-XXXXXX").string()) {
    if (::mkdtemp(path_.data()) == nullptr)
      throw Stop(failed, "cannot create a folder for the logs in " +
                             std::filesystem::path(path_).parent_path().string() + "; set TMPDIR");
  }
  ~TempFolder() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TempFolder(const TempFolder&) = delete;
  TempFolder& operator=(const TempFolder&) = delete;
  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  std::string path_;
};

// One node's processes, and the commands that start them.
struct Host {
  run::Command daemon, app;
  std::string api;              // URL of the daemon's API
  std::array<pid_t, 2> pids{};  // process ids, indexed by Child; 0: not running
  bool ready = false;           // the node's API has responded since its start
  std::uint64_t requests = 0;   // the node's request count at the last sample
  std::optional<std::uint64_t> requests_per_second{};
  std::map<int, Link> links{};  // by the number of the other node, including the changes in progress
  pid_t& pid(Child child) { return pids[static_cast<std::size_t>(child)]; }
};

// Connects DevCluster to the real processes, keyboard and screen, until the user quits.
class DevSession {
 public:
  DevSession(const Context& cli, const config::Loaded& loaded, int nodes)
      : cli_(cli),
        has_dev_flag_(loaded.config.dev),
        cluster_(nodes, loaded.config.drain.timeout),
        signals_(run::open_signal_fd(handled_signals)) {}

  int run() {
    show_message("the logs of all nodes are in " + folder_.path() + " until you quit");
    DevOutbox out;
    cluster_.start(out);
    perform_all(out);
    while (!exit_code_) run_loop_iteration();
    if (key_input_.active()) cli_.out << "\n" << std::flush;
    return *exit_code_;
  }

 private:
  void run_loop_iteration() {
    std::array<pollfd, 2> sources{
        {{signals_.get(), POLLIN, 0}, {input_open_ ? STDIN_FILENO : -1, POLLIN, 0}}};
    const Instant next =
        pending_sample_.valid() || pending_links_.valid() ? Clock::now() + result_period : next_sample_;
    run::poll_until(sources, std::min(cluster_.next_deadline(), next));
    if (sources[0].revents != 0)
      run::read_signals(signals_, std::bind_front(&DevSession::on_process_exit, this),
                        [this](int) { apply_input({Operation::quit}); });
    if (sources[1].revents != 0) read_input();
    if (has_result(pending_sample_)) on_sample(pending_sample_.get());
    if (has_result(pending_links_)) on_links_changed(pending_links_.get());
    if (!pending_links_.valid() && std::exchange(should_update_links_, false)) update_links();
    if (Clock::now() >= next_sample_) start_sample();
    if (cluster_.next_deadline() <= Clock::now()) step_cluster(&DevCluster::on_deadline);
    if (key_input_.active()) draw();
  }

  // --- inputs

  void on_process_exit(pid_t pid, run::End end) {
    for (auto& [node, host] : hosts_)
      for (const Child child : run::children) {
        if (host.pid(child) != pid) continue;
        if (run::is_group_alive(pid)) run::signal_group(pid, SIGKILL);  // kills leftover child processes
        host.pid(child) = 0;
        if (child == Child::daemon) {
          host.ready = false;
          host.links.clear();
        }
        return step_cluster(&DevCluster::on_ended, node, child, end);
      }
  }

  void read_input() {
    std::array<char, 256> bytes{};
    const ssize_t size = ::read(STDIN_FILENO, bytes.data(), bytes.size());
    if (size <= 0) {
      input_open_ = false;
      return apply_input({Operation::quit});
    }
    const std::string_view typed(bytes.data(), static_cast<std::size_t>(size));
    if (key_input_.active()) return handle_keystrokes(typed);
    take_lines(partial_line_, typed, std::bind_front(&DevSession::handle_command_line, this));
    if (partial_line_.size() > limits::dev_line_bytes) partial_line_.clear();
  }

  void handle_command_line(std::string_view line) {
    if (line.empty()) return;
    const auto wanted = parse_dev_input(line);
    wanted ? apply_input(*wanted) : show_message(wanted.error());
  }

  // Handles keystrokes. An arrow key arrives as three bytes: escape, '[' and a letter.
  void handle_keystrokes(std::string_view typed) {
    for (std::size_t i = 0; i < typed.size(); ++i) {
      const char key = typed[i];
      if (key == escape_key && typed.compare(i + 1, 1, "[") == 0) {
        if (typed.compare(i + 2, 1, "A") == 0) cluster_.select(cluster_.selected() - 1);
        if (typed.compare(i + 2, 1, "B") == 0) cluster_.select(cluster_.selected() + 1);
        i += 2;
      } else if (key >= '0' && key <= '9') {
        cluster_.select(key == '0' ? 10 : key - '0');
      } else if (key == interrupt_key) {
        apply_input({Operation::quit});
      } else if (const auto operation = operation_of_key(key)) {
        apply_input({*operation});
      }
    }
  }

  void apply_input(const DevInput& wanted) {
    step_cluster(&DevCluster::on_input, wanted);
    next_sample_ = Clock::now();
  }

  // --- outputs of the cluster

  // Passes one input to the cluster, and performs the actions that it returns.
  void step_cluster(auto on_input, auto... values) {
    DevOutbox out;
    (cluster_.*on_input)(Clock::now(), values..., out);
    perform_all(out);
  }

  void perform_all(const DevOutbox& out) {
    for (const auto& action : out) std::visit([this](const auto& each) { this->perform(each); }, action);
  }

  void perform(const StartChild& start) {
    if (!hosts_.contains(start.node)) add_host(start.node);
    Host& host = hosts_.at(start.node);
    const run::Command& command = start.child == Child::daemon ? host.daemon : host.app;
    const auto pid = run::start_process(command);
    host.pid(start.child) = pid ? *pid : 0;
    if (pid) return;
    show_message(command.words.front() + " cannot be started: " + pid.error().message());
    step_cluster(&DevCluster::on_ended, start.node, start.child, run::End{run::code_of(pid.error()), false});
  }
  void perform(const SignalChild& signal) {
    const pid_t pid = hosts_.at(signal.node).pid(signal.child);
    if (pid != 0) run::signal_group(pid, signal.number);
  }
  void perform(const SwitchLoad&) { load_.set_nodes(cluster_.loading() ? running_nodes() : Nodes()); }
  void perform(const Partition&) {
    should_update_links_ = true;
    link_messages_.clear();
  }
  void perform(const ShowStatus&) {
    if (!key_input_.active()) cli_.out << status_table() << std::flush;
  }
  void perform(const run::Say& message) { show_message(message.text); }
  void perform(const run::Exit& exit) { exit_code_ = exit.code; }

  void add_host(int number) {
    const std::string name = node_name(number), seeds_file = folder_.path() + "/seeds";
    std::vector<std::string> flags = cli_.rest;
    flags.insert(flags.end(), {"--name", name});
    if (!has_dev_flag_) flags.emplace_back("--dev");
    const auto take_port = [this](std::uint16_t port) {
      return run::port_is_free(port) && used_ports_.insert(port).second;
    };
    const auto any_port = [&] {
      for (;;)
        if (const std::uint16_t port = run::free_port(); take_port(port)) return port;
    };
    // config::load() cannot fail: dev() has validated the same flags, apart from those added above.
    const auto loaded = config::load(flags, cli_.environment, config::read_file);
    const auto plan = plan_instance({flags, *loaded, cli_.environment, "dev", "dev", "", number, seeds_file},
                                    {take_port, any_port});
    const std::string log = folder_.path() + "/" + name + ".log";
    Host added{.daemon = {plan.daemon_arguments, cli_.environment, SIGKILL, log},
               .app = {value_of(run::app_command(cli_.command, plan)), plan.app_environment, SIGKILL, log},
               .api = plan.api};
    added.daemon.words.insert(added.daemon.words.begin(), {run::own_executable_path(), "agent"});
    if (added.app.words.empty()) added.app.words = {run::own_executable_path(), "echo"};
    hosts_.emplace(number, std::move(added));
    std::ofstream(seeds_file, std::ios::app) << plan.peer << "\n";
    if (number == 1) show_message(plan.api + "/ui shows the cluster in a browser");
  }

  // --- requests to the nodes

  [[nodiscard]] Nodes running_nodes(bool only_ready = false) const {
    Nodes nodes;
    for (const auto& [number, host] : hosts_)
      if (cluster_.state(number) != NodeState::stopped && host.pids[0] != 0 && (host.ready || !only_ready))
        nodes[number] = *parse_api_address(host.api);
    return nodes;
  }

  void start_sample() {
    next_sample_ = Clock::now() + sample_period;
    if (!pending_sample_.valid())
      pending_sample_ = std::async(std::launch::async, take_sample, running_nodes());
    if (cluster_.loading()) load_.set_nodes(running_nodes());  // the set of running nodes may have changed
  }

  void on_sample(const Sample& sample) {
    sample_ = sample;
    const Instant now = Clock::now();
    const auto passed = static_cast<std::uint64_t>(
        std::max<std::int64_t>(1, (now - std::exchange(last_sample_at_, now)) / 1ms));
    for (auto& [number, each] : hosts_) each.requests_per_second.reset();
    for (const auto& [number, requests] : sample_.requests) {
      Host& host = hosts_.at(number);
      if (host.pids[0] == 0) continue;
      const std::uint64_t more = requests - std::min(requests, host.requests);
      host.requests_per_second = host.ready ? (more * 1000 + 500) / passed : 0;
      host.requests = requests;
      host.ready = true;
    }
    should_update_links_ = true;  // a node may have started, continued or missed a change
    load_shown_ = load_.take_count();
    const std::string seen = summary(true);
    if (!key_input_.active() && !cluster_.quitting() && std::exchange(last_summary_, seen) != seen)
      show_message(seen);
  }

  // Cuts the links that cross the partition, and opens all others. A node that hasn't responded yet is left for later,
  // because the others don't know its name.
  void update_links() {
    const std::set<int>& side = cluster_.partition();
    std::vector<LinkChange> changes;
    for (const auto& [from, api] : running_nodes(true))
      for (const auto& [to, other] : hosts_) {
        const Link wanted = side.contains(from) == side.contains(to) ? Link::open : Link::cut;
        if (wanted == Link::cut && !other.ready) continue;
        if (std::exchange(hosts_.at(from).links[to], wanted) != wanted)
          changes.push_back({from, to, api, wanted, side.empty()});
      }
    if (!changes.empty()) pending_links_ = std::async(std::launch::async, change_links, std::move(changes));
  }

  void on_links_changed(const std::vector<LinkChange>& changes) {
    for (const LinkChange& each : changes) {
      if (!each.failure) continue;
      hosts_.at(each.from).links[each.to] = Link::unknown;
      const std::string from = node_name(each.from), to = node_name(each.to);
      const std::string verb = each.wanted == Link::cut ? "disconnect" : "reconnect";
      // A node that started during the partition has never heard of the other side, which drops its traffic anyway.
      const std::string text =
          each.failure->code() == not_found
              ? from + " hasn't heard of " + to + " yet, and will " + verb + " when it does"
              : "could not " + verb + " " + from + " and " + to + ", will retry: " + each.failure->what();
      if (link_messages_.insert(text).second) show_message(text);
    }
  }

  // --- the screen

  [[nodiscard]] std::string status_table() const {
    std::vector<std::vector<std::string>> rows{
        {"", "NODE", "STATE", "SEEN AS", "APP", "KEYS", "REQ/S", "API"}};
    for (const auto& [number, host] : hosts_) {
      const std::string name = node_name(number);
      const auto member = sample_.members.find(name);
      const bool known = member != sample_.members.end();
      const auto& rate = host.requests_per_second;
      rows.push_back({number == cluster_.selected() ? ">" : " ", name,
                      state_names[static_cast<std::size_t>(cluster_.state(number))],
                      known ? member->second.status : "-", known ? member->second.app : "-",
                      known ? percent(member->second.share) : "-", rate ? std::to_string(*rate) : "-",
                      host.api});
    }
    return table(rows);
  }

  // Returns e.g. "3 nodes running, 3 answering, one view". `members` adds ": n1 alive, n2 alive, n3 alive".
  [[nodiscard]] std::string summary(bool members) const {
    const auto running = std::ranges::count(cluster_.nodes(), NodeState::running, &DevCluster::Node::state);
    std::string text = plural(static_cast<std::uint64_t>(running), "node") + " running, " +
                       std::to_string(sample_.requests.size()) + " answering";
    if (!sample_.requests.empty()) text += sample_.checksums.size() == 1 ? ", one view" : ", different views";
    if (!members || sample_.members.empty()) return text;
    const auto seen = [](const auto& member) { return member.first + " " + member.second.status; };
    return text + ": " + joined(sample_.members, ", ", seen);
  }

  void show_message(const std::string& text) {
    if (!key_input_.active()) cli_.out << text << "\n" << std::flush;
    messages_.push_back(text);
    if (messages_.size() > messages_shown) messages_.pop_front();
  }

  void draw() {
    std::string text = summary(false);
    if (cluster_.loading())
      text += "; load per second: " + std::to_string(load_shown_.good) + " good, " +
              std::to_string(load_shown_.failed) + " failed";
    text += "\n" + status_table() + keys_help + "\n";
    for (const std::string& message : messages_) text += message + "\n";
    std::string screen = "\x1b[H";
    for (const std::string& line : split(text, '\n')) screen += line + "\x1b[K\r\n";
    screen += "\x1b[J";
    if (last_screen_.empty()) cli_.out << "\x1b[2J";
    if (std::exchange(last_screen_, screen) != screen) cli_.out << screen << std::flush;
  }

  const Context& cli_;
  KeyInput key_input_;
  TempFolder folder_;
  bool has_dev_flag_;
  DevCluster cluster_;
  run::Descriptor signals_;    // declared before the threads below, so that they inherit the blocked signals
  std::map<int, Host> hosts_;  // by node number
  std::set<std::uint16_t> used_ports_;
  std::string partial_line_;  // input after the last complete command line
  bool input_open_ = true;
  Instant next_sample_ = Clock::now(), last_sample_at_ = Clock::now();
  Sample sample_;
  LoadGenerator::Count load_shown_;
  std::string last_summary_, last_screen_;
  std::deque<std::string> messages_;
  std::optional<int> exit_code_;
  LoadGenerator load_;
  std::future<Sample> pending_sample_;
  // The change_links() call in progress. Only one runs at a time, so that changes are applied in order.
  std::future<std::vector<LinkChange>> pending_links_;
  bool should_update_links_ = false;  // call update_links() once that call has ended
  // The failures that were shown since the partition last changed, so that retries don't repeat them.
  std::set<std::string> link_messages_;
};

// Rejects options that must differ between nodes, since the user's settings apply to all of them.
void refuse_per_node_options(const config::Loaded& loaded) {
  for (const std::string_view path :
       {"node.name", "listen.api", "listen.peer", "listen.ingress", "listen.tchannel", "advertise",
        "join.seeds", "app.address", "node.data_dir"})
    if (run::is_set(loaded, path))
      throw Stop(usage, std::string(path) + " (" + loaded.origin_of(path).to_string() +
                            ") must differ between nodes; remove it, because `ringside dev` sets it for you");
}

}  // namespace

void dev(const Context& given) {
  Context cli = given;
  // The container image sets one data directory, which several nodes cannot share, so it is ignored.
  std::erase_if(cli.environment,
                [](const auto& variable) { return variable.first == "RINGSIDE_NODE_DATA_DIR"; });
  const config::Loaded loaded = load_settings(cli, cli.rest);
  refuse_per_node_options(loaded);
  const auto nodes = static_cast<int>(cli.number("--nodes", 3, 1, limits::dev_nodes));
  throw Stop(Exit{DevSession(cli, loaded, nodes).run()});
}

}  // namespace ringside::tools
