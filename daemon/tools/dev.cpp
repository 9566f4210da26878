// dev: a cluster in one terminal. The shell around DevCluster: processes, keys or lines, the clock and the
// screen. It runs on one thread, plus the threads of dev_probe.hpp.
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <deque>
#include <filesystem>
#include <fstream>
#include <future>
#include <optional>
#include <set>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/run/plan.hpp"
#include "daemon/run/ports.hpp"
#include "daemon/run/process.hpp"
#include "daemon/tools/dev_cluster.hpp"
#include "daemon/tools/dev_probe.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

using namespace std::chrono_literals;

constexpr std::array handled_signals{SIGCHLD, SIGTERM, SIGINT, SIGHUP};
constexpr Millis sample_period = 1000ms;
constexpr Millis result_period = 20ms;  // between two checks whether a request in flight has ended
constexpr std::size_t messages_shown = 6;
constexpr char interrupt_key = 3, escape_key = 27;

template <class T>
bool has_result(const std::future<T>& result) {
  return result.valid() && result.wait_for(0s) == std::future_status::ready;
}

// Reads single keys, without echo, until it is destroyed; without a terminal it does nothing.
class KeyInput {
 public:
  KeyInput() {
    if (::isatty(STDIN_FILENO) != 1 || ::isatty(STDOUT_FILENO) != 1) return;
    if (::tcgetattr(STDIN_FILENO, &before_) != 0) return;
    termios raw = before_;
    raw.c_lflag &= static_cast<tcflag_t>(~(ICANON | ECHO | ISIG | IEXTEN));
    raw.c_cc[VMIN] = 1;
    raw.c_cc[VTIME] = 0;
    active_ = ::tcsetattr(STDIN_FILENO, TCSANOW, &raw) == 0;
  }
  ~KeyInput() {
    if (active_) ::tcsetattr(STDIN_FILENO, TCSANOW, &before_);
  }
  KeyInput(const KeyInput&) = delete;
  KeyInput& operator=(const KeyInput&) = delete;
  [[nodiscard]] bool active() const { return active_; }

 private:
  termios before_{};
  bool active_ = false;
};

// A folder for logs and seeds, removed at the end.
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

// The processes of one node, and how they are started.
struct Host {
  run::Command daemon, app;
  std::string api;  // as a URL
  Address api_address;
  std::array<pid_t, 2> pids{};  // by Child; 0: not running
  bool ready = false;           // its API has answered since it was started
  bool partitioned = false;     // it knows of the present partition
  std::uint64_t requests = 0;   // at the last sample
  std::optional<std::uint64_t> requests_per_second{};
};

class Dev {
 public:
  Dev(Terminal& terminal, const Arguments& arguments, const config::Loaded& loaded, int nodes)
      : terminal_(terminal),
        arguments_(arguments),
        has_dev_flag_(loaded.config.dev),
        cluster_(nodes, loaded.config.drain.timeout),
        signals_(run::take_signals(handled_signals)) {}

  int run() {
    say("the logs of all nodes are in " + folder_.path() + " until the end");
    DevOutbox out;
    cluster_.start(out);
    perform_all(out);
    while (!code_) turn();
    if (keys_.active()) terminal_.out << "\n" << std::flush;
    return *code_;
  }

 private:
  void turn() {
    std::array<pollfd, 2> sources{
        {{signals_.get(), POLLIN, 0}, {input_open_ ? STDIN_FILENO : -1, POLLIN, 0}}};
    const Instant next =
        sampling_.valid() || partitioning_.valid() ? Clock::now() + result_period : next_sample_;
    run::poll_until(sources, std::min(cluster_.next_deadline(), next));
    if (sources[0].revents != 0)
      run::read_signals(signals_, std::bind_front(&Dev::on_end, this),
                        [this](int) { input({Operation::quit}); });
    if (sources[1].revents != 0) read_input();
    if (has_result(sampling_)) on_sample(sampling_.get());
    if (const auto fault = has_result(partitioning_) ? partitioning_.get() : ""; !fault.empty())
      say("not all nodes were disconnected or connected: " + fault);
    if (!partitioning_.valid() && std::exchange(partition_changed_, false)) start_partition();
    if (Clock::now() >= next_sample_) start_sample();
    if (cluster_.next_deadline() <= Clock::now()) step(&DevCluster::on_deadline);
    if (keys_.active()) draw();
  }

  Host& host(int node) { return hosts_[static_cast<std::size_t>(node - 1)]; }

  // --- inputs

  void on_end(pid_t pid, run::End end) {
    for (int node = 1; node <= static_cast<int>(hosts_.size()); ++node)
      for (const Child child : run::children) {
        pid_t& known = host(node).pids[static_cast<std::size_t>(child)];
        if (known != pid) continue;
        if (run::group_lives(pid)) run::signal_group(pid, SIGKILL);  // the app's child processes
        known = 0;
        if (child == Child::daemon) host(node).ready = host(node).partitioned = false;
        step(&DevCluster::on_ended, node, child, end);
        return;
      }
  }

  void read_input() {
    std::array<char, 256> bytes{};
    const ssize_t size = ::read(STDIN_FILENO, bytes.data(), bytes.size());
    if (size <= 0) {
      input_open_ = false;
      return input({Operation::quit});
    }
    const std::string_view typed(bytes.data(), static_cast<std::size_t>(size));
    keys_.active() ? take_keys(typed) : take_commands(typed);
  }

  void take_commands(std::string_view bytes) {
    take_lines(typed_, bytes, [this](std::string_view line) {
      if (line.empty()) return;
      const auto wanted = parse_dev_input(line);
      wanted ? input(*wanted) : say(wanted.error());
    });
    if (typed_.size() > limits::dev_line_bytes) typed_.clear();
  }

  // An arrow key is an escape, '[' and a letter.
  void take_keys(std::string_view typed) {
    for (std::size_t i = 0; i < typed.size(); ++i) {
      const char key = typed[i];
      if (key == escape_key && typed.compare(i + 1, 1, "[") == 0) {
        if (typed.compare(i + 2, 1, "A") == 0) cluster_.select(cluster_.selected() - 1);
        if (typed.compare(i + 2, 1, "B") == 0) cluster_.select(cluster_.selected() + 1);
        i += 2;
      } else if (key >= '0' && key <= '9') {
        cluster_.select(key == '0' ? 10 : key - '0');
      } else if (key == interrupt_key) {
        input({Operation::quit});
      } else if (const auto operation = operation_of_key(key)) {
        input({*operation});
      }
    }
  }

  void input(const DevInput& wanted) {
    step(&DevCluster::on_input, wanted);
    next_sample_ = Clock::now();
  }

  // --- outputs of the cluster

  // Passes one input to the cluster, and performs the actions that it returns.
  void step(auto on_input, auto... values) {
    DevOutbox out;
    (cluster_.*on_input)(Clock::now(), values..., out);
    perform_all(out);
  }

  void perform_all(const DevOutbox& out) {
    for (const auto& action : out) std::visit([this](const auto& each) { this->perform(each); }, action);
  }

  void perform(const StartChild& start) {
    while (hosts_.size() < static_cast<std::size_t>(start.node)) add_host();
    Host& one = host(start.node);
    const run::Command& command = start.child == Child::daemon ? one.daemon : one.app;
    const auto pid = run::start_process(command);
    if (pid) {
      one.pids[static_cast<std::size_t>(start.child)] = *pid;
      return;
    }
    say(command.words.front() + " cannot be started: " + pid.error().message());
    step(&DevCluster::on_ended, start.node, start.child, run::End{run::code_of(pid.error()), false});
  }
  void perform(const SignalChild& signal) {
    const pid_t pid = host(signal.node).pids[static_cast<std::size_t>(signal.child)];
    if (pid != 0) run::signal_group(pid, signal.number);
  }
  void perform(const SwitchLoad&) { load_.set_nodes(load_targets()); }
  void perform(const Partition&) { partition_changed_ = true; }
  void perform(const ShowStatus&) {
    if (!keys_.active()) terminal_.out << status_table() << std::flush;
  }
  void perform(const run::Say& message) { say(message.text); }
  void perform(const run::Exit& exit) { code_ = exit.code; }

  void add_host() {
    const int number = static_cast<int>(hosts_.size()) + 1;
    const std::string name = "n" + std::to_string(number), seeds_file = folder_.path() + "/seeds";
    std::vector<std::string> flags = arguments_.rest;
    flags.insert(flags.end(), {"--name", name});
    if (!has_dev_flag_) flags.emplace_back("--dev");
    const auto take_port = [this](std::uint16_t port) {
      return run::port_is_free(port) && ports_.insert(port).second;
    };
    const run::Ports ports{take_port, [&] {
                             std::uint16_t port = 0;
                             do port = run::free_port();
                             while (!take_port(port));
                             return port;
                           }};
    // The flags were valid without the name, so they are valid with it.
    const auto loaded = config::load(flags, terminal_.environment, config::read_file);
    const auto plan =
        run::make_plan({flags, *loaded, terminal_.environment, "dev", "dev", "", number, seeds_file}, ports);
    const std::string log = folder_.path() + "/" + name + ".log";
    Host added{.daemon = {{run::own_program(), "agent"}, terminal_.environment, SIGKILL, log},
               .app = {arguments_.command, plan->app_environment, SIGKILL, log},
               .api = plan->api,
               .api_address = *parse_api_address(plan->api)};
    auto& words = added.daemon.words;
    words.insert(words.end(), plan->daemon_arguments.begin(), plan->daemon_arguments.end());
    if (added.app.words.empty()) added.app.words = {run::own_program(), "echo"};
    hosts_.push_back(std::move(added));
    std::ofstream(seeds_file, std::ios::app) << plan->peer << "\n";
    if (number == 1) say(plan->api + "/ui shows the cluster in a browser");
  }

  // --- requests to the nodes

  [[nodiscard]] Nodes running_nodes(bool only_ready = false) const {
    Nodes nodes;
    for (std::size_t i = 0; i < hosts_.size(); ++i)
      if (cluster_.nodes()[i].state != NodeState::stopped && hosts_[i].pids[0] != 0 &&
          (hosts_[i].ready || !only_ready))
        nodes[static_cast<int>(i) + 1] = hosts_[i].api_address;
    return nodes;
  }

  [[nodiscard]] Nodes load_targets() const {
    return cluster_.loading() && !cluster_.quitting() ? running_nodes() : Nodes();
  }

  void start_sample() {
    next_sample_ = Clock::now() + sample_period;
    if (!sampling_.valid()) sampling_ = std::async(std::launch::async, take_sample, running_nodes());
    if (cluster_.loading()) load_.set_nodes(load_targets());  // other nodes may run now
  }

  void on_sample(const Sample& sample) {
    sample_ = sample;
    const Instant now = Clock::now();
    const auto passed =
        static_cast<std::uint64_t>(std::max<std::int64_t>(1, (now - std::exchange(sampled_, now)) / 1ms));
    for (Host& each : hosts_) each.requests_per_second.reset();
    for (const auto& [number, node] : sample_.nodes) {
      Host& one = host(number);
      if (one.pids[0] == 0) continue;
      const std::uint64_t more = node.requests - std::min(node.requests, one.requests);
      one.requests_per_second = one.ready ? (more * 1000 + 500) / passed : 0;
      one.requests = node.requests;
      one.ready = true;
    }
    // Nodes that started after the partition must also be assigned to a side.
    if (!cluster_.partition().empty() && std::ranges::any_of(sample_.nodes, [this](const auto& node) {
          return !host(node.first).partitioned;
        }))
      partition_changed_ = true;
    load_shown_ = load_.take_count();
    const std::string seen = summary(true);
    if (!keys_.active() && !cluster_.quitting() && std::exchange(summary_, seen) != seen) say(seen);
  }

  // Only nodes that have answered: the others do not know the members' names yet.
  void start_partition() {
    const Nodes nodes = running_nodes(true);
    for (const auto& [number, ignored] : nodes) host(number).partitioned = true;
    partitioning_ = std::async(std::launch::async, apply_partition, nodes, cluster_.partition());
  }

  // --- the screen

  [[nodiscard]] std::string status_table() const {
    std::vector<std::vector<std::string>> rows{
        {"", "NODE", "STATE", "SEEN AS", "APP", "KEYS", "REQ/S", "API"}};
    for (std::size_t i = 0; i < hosts_.size(); ++i) {
      const int number = static_cast<int>(i) + 1;
      const std::string name = "n" + std::to_string(number);
      const auto member = sample_.members.find(name);
      const bool known = member != sample_.members.end();
      const auto& rate = hosts_[i].requests_per_second;
      rows.push_back({number == cluster_.selected() ? ">" : " ", name,
                      std::string(to_string(cluster_.nodes()[i].state)), known ? member->second.status : "-",
                      known ? member->second.app : "-", known ? percent(member->second.share) : "-",
                      rate ? std::to_string(*rate) : "-", hosts_[i].api});
    }
    return table(rows);
  }

  // "3 nodes running, 3 answering, one view", and with `members`: ": n1 alive, n2 alive, n3 alive".
  [[nodiscard]] std::string summary(bool members) const {
    const auto running = std::ranges::count(cluster_.nodes(), NodeState::running, &DevCluster::Node::state);
    std::string text = plural(static_cast<std::uint64_t>(running), "node") + " running, " +
                       std::to_string(sample_.nodes.size()) + " answering";
    if (!sample_.nodes.empty()) text += sample_.agreed() ? ", one view" : ", different views";
    if (!members) return text;
    std::string seen;
    for (const auto& [name, member] : sample_.members)
      seen += (seen.empty() ? ": " : ", ") + name + " " + member.status;
    return text + seen;
  }

  void say(const std::string& text) {
    if (!keys_.active()) {
      terminal_.out << text << "\n" << std::flush;
      return;
    }
    messages_.push_back(text);
    if (messages_.size() > messages_shown) messages_.pop_front();
  }

  void draw() {
    std::string text = summary(false);
    if (cluster_.loading())
      text += "; load per second: " + std::to_string(load_shown_.good) + " good, " +
              std::to_string(load_shown_.failed) + " failed";
    text += "\n" + status_table() + std::string(keys_help()) + "\n";
    for (const std::string& message : messages_) text += message + "\n";
    std::string screen = "\x1b[H";
    for (const std::string& line : split(text, '\n')) screen += line + "\x1b[K\r\n";
    screen += "\x1b[J";
    if (drawn_.empty()) terminal_.out << "\x1b[2J";
    if (std::exchange(drawn_, screen) != screen) terminal_.out << screen << std::flush;
  }

  Terminal& terminal_;
  const Arguments& arguments_;
  KeyInput keys_;
  TempFolder folder_;
  bool has_dev_flag_;
  DevCluster cluster_;
  run::Descriptor signals_;  // blocked before the threads below begin
  std::vector<Host> hosts_;
  std::set<std::uint16_t> ports_;
  std::string typed_;  // an incomplete line
  bool input_open_ = true;
  Instant next_sample_ = Clock::now(), sampled_ = Clock::now();
  Sample sample_;
  LoadGenerator::Count load_shown_;
  std::string summary_, drawn_;
  std::deque<std::string> messages_;
  std::optional<int> code_;
  LoadGenerator load_;
  std::future<Sample> sampling_;
  std::future<std::string> partitioning_;  // one at a time, so that the nodes get the changes in order
  bool partition_changed_ = false;         // since partitioning_ began
};

// Options that differ from node to node cannot be set for all of them.
void refuse_per_node_options(const config::Loaded& loaded) {
  for (const std::string_view path :
       {"node.name", "listen.api", "listen.peer", "listen.ingress", "listen.tchannel", "advertise",
        "join.seeds", "app.address", "node.data_dir"})
    if (const auto& origin = loaded.origin_of(path); origin.source != config::Source::built_in)
      throw Stop(usage, std::string(path) + " (" + origin.to_string() +
                            ") differs from node to node; leave it out, `ringside dev` sets it");
}

}  // namespace

int dev(Terminal& terminal, const Arguments& arguments) {
  // The container image sets this variable for its single daemon. These daemons are many and store nothing.
  std::erase_if(terminal.environment,
                [](const auto& variable) { return variable.first == "RINGSIDE_NODE_DATA_DIR"; });
  const config::Loaded loaded = load_settings(terminal, arguments.rest);
  refuse_per_node_options(loaded);
  const auto nodes = static_cast<int>(arguments.number("--nodes", 3, 1, limits::dev_nodes));
  return Dev(terminal, arguments, loaded, nodes).run();
}

}  // namespace ringside::tools
