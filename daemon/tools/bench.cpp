// bench: sends requests with random keys to a node for a given time. Each connection has a thread, which
// sends its next request when it has the response to the last one (a closed loop). Slower responses therefore
// mean fewer requests: the latencies are those of the requests that were sent, not of users who arrive at
// their own pace.
#include <algorithm>
#include <map>
#include <mutex>
#include <semaphore>
#include <thread>

#include "daemon/base/limits.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/tools/latencies.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

constexpr std::uint64_t key_seed = 1;  // the same keys each time
constexpr auto progress_period = std::chrono::seconds(1);
constexpr int progress_lines = 10;  // without a terminal
constexpr int dials_at_once = 32;   // each takes three more descriptors for a moment

struct Load {
  Endpoint at;
  HttpRequest request;  // without its target
  std::string path;
  std::uint64_t keys = 1;
  int connections = 1;
  Millis time{};
};

struct Tally {
  std::uint64_t requests = 0;
  std::uint64_t failed = 0;                        // no response, a 5xx, or a response from ringside itself
  std::map<std::string, std::uint64_t> results{};  // by status and code: "200", "503 no_owner", "no answer"
  std::map<std::string, std::uint64_t> owners{};   // by Ringside-Owner
  Latencies latencies{};                           // of requests with a response

  void add(const HttpResponse& response, Duration took) {
    const std::string code = response.field("Ringside-Error"), owner = response.field("Ringside-Owner");
    ++requests;
    ++results[std::to_string(response.status) + (code.empty() ? "" : " " + code)];
    if (response.status >= 500 || !code.empty()) ++failed;
    if (!owner.empty()) ++owners[owner];
    latencies.add(took);
  }
  void add_failure(const char* why) {
    ++requests;
    ++failed;
    ++results[why];
  }
};

// What the threads share.
struct Shared {
  explicit Shared(const Load& what)
      : load(what), end(Clock::now() + what.time), last(end + limits::bench_patience) {}

  const Load& load;
  const Instant end, last;  // deadlines for sending requests and for receiving responses
  std::counting_semaphore<dials_at_once> dials{dials_at_once};
  std::mutex mutex;  // guards what follows
  Rng rng{key_seed};
  Tally tally;
};

// Whether there is a connection; failures are counted.
bool connect(Connection& connection, Shared& shared) {
  if (connection.is_open()) return true;
  shared.dials.acquire();
  const bool connected = connection.connect(limits::peer_connect_time).has_value();
  shared.dials.release();
  if (connected) return true;
  const std::lock_guard lock(shared.mutex);
  shared.tally.add_failure("not reached");
  return false;
}

void send_requests(Shared& shared) {
  Connection connection(shared.load.at);
  HttpRequest request = shared.load.request;
  const Sink sink{.body = [](std::string_view) {},
                  .over = [&] { return Clock::now() >= shared.last; },
                  .end = shared.last};
  while (Clock::now() < shared.end) {
    bool answered = connect(connection, shared);
    if (answered) {
      {
        const std::lock_guard lock(shared.mutex);
        request.target =
            "/v1/route/key:" + std::to_string(shared.rng.below(shared.load.keys)) + shared.load.path;
      }
      const Instant began = Clock::now();
      const auto response = connection.ask(request, std::chrono::ceil<Millis>(shared.last - began), sink);
      const Instant now = Clock::now();
      answered = response && now < shared.last;
      const std::lock_guard lock(shared.mutex);
      if (answered)
        shared.tally.add(*response, now - began);
      else
        shared.tally.add_failure("no answer");
    }
    if (!answered) std::this_thread::sleep_for(limits::bench_redial_pause);
  }
}

std::uint64_t per_second(std::uint64_t requests, Duration time) {
  const auto millis = std::max<std::int64_t>(1, std::chrono::duration_cast<Millis>(time).count());
  return requests * 1000 / static_cast<std::uint64_t>(millis);
}

Tally run_load(Terminal& terminal, const Load& load) {
  Shared shared(load);
  std::vector<std::jthread> threads;
  for (int i = 0; i < load.connections; ++i) threads.emplace_back([&shared] { send_requests(shared); });
  Progress progress(terminal);
  const Duration period =
      std::max<Duration>(progress_period, terminal.live ? Duration{} : load.time / progress_lines);
  for (Duration passed = period; passed < load.time; passed += period) {
    std::this_thread::sleep_for(shared.end - load.time + passed - Clock::now());
    const std::lock_guard lock(shared.mutex);
    progress.show(std::to_string(shared.tally.requests) + " requests, " +
                      std::to_string(per_second(shared.tally.requests, passed)) + " per second, " +
                      std::to_string(shared.tally.failed) + " failed",
                  print_duration(std::chrono::round<std::chrono::seconds>(load.time - passed)) + " left");
  }
  threads.clear();
  progress.done("");
  return std::move(shared.tally);
}

Json report(const Tally& tally, Millis time) {
  const auto& times = tally.latencies;
  return {{"requests", tally.requests},
          {"failed", tally.failed},
          {"duration", print_duration(time)},
          {"per_second", per_second(tally.requests, time)},
          {"latency",
           {{"p50", print_measured(times.at(500))},
            {"p90", print_measured(times.at(900))},
            {"p99", print_measured(times.at(990))},
            {"max", print_measured(times.longest())}}},
          {"results", tally.results},
          {"owners", tally.owners}};
}

std::string counts_table(const char* title, const std::map<std::string, std::uint64_t>& counts) {
  std::uint64_t all = 0;
  for (const auto& [what, count] : counts) all += count;
  std::vector<std::vector<std::string>> rows{{title, "REQUESTS", "SHARE"}};
  for (const auto& [what, count] : counts)
    rows.push_back(
        {what, std::to_string(count), percent(static_cast<double>(count) / static_cast<double>(all))});
  return "\n" + table(rows);
}

std::string render_bench(const Json& done, const Tally& tally) {
  std::string times;
  for (const auto& [name, time] : done.at("latency").items())
    times += (times.empty() ? "" : ", ") + name + " " + time.get<std::string>();
  return table({{"requests", done.at("requests").dump() + " in " + text_at(done, "duration") + ", " +
                                 done.at("per_second").dump() + " per second"},
                {"latency", times}}) +
         counts_table("RESULT", tally.results) +
         (tally.owners.empty() ? "" : counts_table("OWNER", tally.owners));
}

Load read_load(const Terminal& terminal, const Arguments& arguments) {
  Load load{
      .at = api_address(terminal, arguments),
      .request = request_for(terminal, {""}),
      .path = arguments.get("--path").value_or("/"),
      .keys = static_cast<std::uint64_t>(arguments.number("--keys", 10'000, 1, limits::bench_keys)),
      .connections = static_cast<int>(arguments.number("--connections", 16, 1, limits::bench_connections)),
      .time = arguments.duration("--duration", Millis{10'000}, Millis{1}, limits::bench_time_max)};
  if (load.at.tls) throw Stop(usage, "bench does not support https://; use a listener without TLS");
  const std::string method = arguments.get("--method").value_or("GET");
  if (method.empty() || !http::all_of(method, http::token_byte))
    throw Stop(usage, "--method takes a word such as GET, not '" + method + "'");
  if (!load.path.starts_with('/') || std::ranges::any_of(load.path, [](char c) {
        return static_cast<unsigned char>(c) <= ' ' || c == 0x7F;
      }))
    throw Stop(usage,
               "--path takes a path that begins with a slash, without blanks, not '" + load.path + "'");
  load.request.method = method;
  load.request.has_body = method == "POST" || method == "PUT" || method == "PATCH";
  load.request.keep_alive = true;
  return load;
}

}  // namespace

int bench(Terminal& terminal, const Arguments& arguments) {
  const Load load = read_load(terminal, arguments);
  // If the node does not forward yet, only its refusals would be measured.
  if (fetch_or_stop(load.at, request_for(terminal, {"/v1/outboundz"})).status != 204)
    throw Stop(failed, "the node does not forward requests yet; use `ringside wait --for outbound` first");
  const Tally tally = run_load(terminal, load);
  const Json done = report(tally, load.time);
  print(terminal, arguments, done.dump(), "", [&] { return render_bench(done, tally); });
  return tally.failed == 0 && tally.requests > 0 ? ok : failed;
}

}  // namespace ringside::tools
