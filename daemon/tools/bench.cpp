// `ringside bench` sends requests with random keys to a node for a given time. It is a closed-loop load
// generator: each connection has a thread that waits for a response before sending the next request. Slow
// responses therefore reduce the load, so the latencies are not what users arriving at their own pace would
// see.
#include <algorithm>
#include <map>
#include <mutex>
#include <semaphore>
#include <thread>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/tools/latencies.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

constexpr std::uint64_t key_seed = 1;  // fixed, so that every run uses the same keys
constexpr auto progress_period = std::chrono::seconds(1);
constexpr int progress_lines = 10;  // progress lines per run when not writing to a terminal
constexpr int dials_at_once = 32;   // limits concurrent connects, which need extra file descriptors

// The load to generate.
struct Load {
  Endpoint at;
  HttpRequest request;  // template for all requests; its target is the path that the app sees
  std::uint64_t keys = 1;
  int connections = 1;
  Millis time{};
};

// The results of the requests so far.
struct BenchResults {
  std::uint64_t requests = 0;
  std::uint64_t failed = 0;                        // no response, a 5xx, or a response from ringside itself
  std::map<std::string, std::uint64_t> results{};  // request counts by result: "200", "503 no_owner", ...
  std::map<std::string, std::uint64_t> owners{};   // response counts by Ringside-Owner
  Latencies latencies{};                           // response times; omits requests with "no answer"

  void add(const HttpResponse& response, Duration took) {
    const std::string code = response.field("Ringside-Error"), owner = response.field("Ringside-Owner");
    ++requests;
    ++results[std::to_string(response.status) + (code.empty() ? "" : " " + code)];
    if (response.status >= 500 || !code.empty()) ++failed;
    if (!owner.empty()) ++owners[owner];
    latencies.add(took);
  }
};

// What the threads share.
struct SharedState {
  const Load& load;
  const Instant end = Clock::now() + load.time;                   // deadline for sending requests
  const Instant response_deadline = end + limits::bench_timeout;  // deadline for receiving responses
  std::counting_semaphore<dials_at_once> connect_permits{dials_at_once};
  std::mutex mutex{};  // guards what follows
  Rng rng{key_seed};
  BenchResults totals{};
};

// Sends requests over a new connection until it closes or the time is up. Returns a label for the failure, or
// null if there was none.
const char* send_on_new_connection(SharedState& shared) {
  shared.connect_permits.acquire();
  auto connection = attempt([&] { return Connection(shared.load.at, limits::peer_connect_time); });
  shared.connect_permits.release();
  if (!connection) return "not reached";
  HttpRequest request = shared.load.request;
  const Sink sink{.body = [](std::string_view) {},
                  .over = [&] { return Clock::now() >= shared.response_deadline; },
                  .end = shared.response_deadline};
  std::unique_lock lock(shared.mutex);
  do {
    request.target =
        "/v1/route/key:" + std::to_string(shared.rng.below(shared.load.keys)) + shared.load.request.target;
    lock.unlock();
    const Instant began = Clock::now();
    connection->set_timeout(std::chrono::ceil<Millis>(shared.response_deadline - began));
    const auto response = attempt([&] { return connection->ask(request, sink); });
    const Instant now = Clock::now();
    if (!response || now >= shared.response_deadline) return "no answer";
    lock.lock();
    shared.totals.add(*response, now - began);
  } while (connection->is_open() && Clock::now() < shared.end);
  return nullptr;
}

void send_requests(SharedState& shared) {
  while (Clock::now() < shared.end) {
    const char* const failure = send_on_new_connection(shared);
    if (failure == nullptr) continue;
    std::unique_lock lock(shared.mutex);
    ++shared.totals.requests;
    ++shared.totals.failed;
    ++shared.totals.results[failure];
    lock.unlock();
    std::this_thread::sleep_for(limits::bench_redial_pause);
  }
}

std::uint64_t per_second(std::uint64_t requests, Duration time) {
  const auto millis = std::max<std::int64_t>(1, std::chrono::duration_cast<Millis>(time).count());
  return requests * 1000 / static_cast<std::uint64_t>(millis);
}

BenchResults run_load(const Context& cli, const Load& load) {
  SharedState shared{load};
  std::vector<std::jthread> threads;
  for (int i = 0; i < load.connections; ++i) threads.emplace_back([&shared] { send_requests(shared); });
  Progress progress(cli);
  const Duration period =
      std::max<Duration>(progress_period, cli.live ? Duration{} : load.time / progress_lines);
  for (Duration passed = period; passed < load.time; passed += period) {
    std::this_thread::sleep_for(shared.end - load.time + passed - Clock::now());
    const std::lock_guard lock(shared.mutex);
    progress.show(std::to_string(shared.totals.requests) + " requests, " +
                      std::to_string(per_second(shared.totals.requests, passed)) + " per second, " +
                      std::to_string(shared.totals.failed) + " failed",
                  print_duration(std::chrono::round<std::chrono::seconds>(load.time - passed)) + " left");
  }
  threads.clear();
  progress.done("");
  return std::move(shared.totals);
}

Json results_json(const BenchResults& totals, Millis time) {
  const auto& times = totals.latencies;
  return {{"requests", totals.requests},
          {"failed", totals.failed},
          {"duration", print_duration(time)},
          {"per_second", per_second(totals.requests, time)},
          {"latency",
           {{"p50", print_measured(times.at(500))},
            {"p90", print_measured(times.at(900))},
            {"p99", print_measured(times.at(990))},
            {"max", print_measured(times.longest())}}},
          {"results", totals.results},
          {"owners", totals.owners}};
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

std::string render_bench(const Json& done, const BenchResults& totals) {
  const auto time = [](const auto& each) { return each.key() + " " + std::string(each.value()); };
  return table({{"requests", done.at("requests").dump() + " in " + text_at(done, "duration") + ", " +
                                 done.at("per_second").dump() + " per second"},
                {"latency", joined(done.at("latency").items(), ", ", time)}}) +
         counts_table("RESULT", totals.results) +
         (totals.owners.empty() ? "" : counts_table("OWNER", totals.owners));
}

Load read_load(const Context& cli) {
  const std::string path = cli.get("--path").value_or("/");
  Load load{.at = api_address(cli),
            .request = {path},
            .keys = static_cast<std::uint64_t>(cli.number("--keys", 10'000, 1, limits::bench_keys)),
            .connections = static_cast<int>(cli.number("--connections", 16, 1, limits::bench_connections)),
            .time = cli.duration("--duration", Millis{10'000}, Millis{1}, limits::bench_time_max)};
  if (load.at.tls) throw Stop(usage, "bench does not support https://; use a listener without TLS");
  const std::string method = cli.get("--method").value_or("GET");
  if (method.empty() || !http::all_of(method, http::token_byte))
    throw Stop(usage, "--method takes a word such as GET, not '" + method + "'");
  if (!path.starts_with('/') ||
      std::ranges::any_of(path, [](char c) { return static_cast<unsigned char>(c) <= ' ' || c == 0x7F; }))
    throw Stop(usage, "--path takes a path that begins with a slash, without spaces, not '" + path + "'");
  load.request.method = method;
  if (method == "POST" || method == "PUT" || method == "PATCH") load.request.body = "";
  load.request.keep_alive = true;
  return load;
}

}  // namespace

void bench(const Context& cli) {
  const Load load = read_load(cli);
  // Refuse to start until the node forwards requests, or the benchmark would only measure its error
  // responses.
  if (fetch(load.at, {"/v1/outboundz"}).status != 204)
    throw Stop(failed, "the node does not forward requests yet; use `ringside wait --for outbound` first");
  const BenchResults totals = run_load(cli, load);
  const Json done = results_json(totals, load.time);
  print(cli, done.dump(), "", [&] { return render_bench(done, totals); });
  if (totals.failed > 0 || totals.requests == 0) throw Stop(failed);
}

}  // namespace ringside::tools
