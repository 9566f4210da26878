#include "daemon/tools/dev_probe.hpp"

#include <cstdlib>
#include <optional>
#include <utility>

#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"

namespace ringside::tools {
namespace {

using cli::Json;
using namespace std::chrono_literals;

constexpr Millis sample_timeout = 500ms;
constexpr Millis load_timeout = 1000ms;
constexpr Millis load_pause = 40ms;  // of each thread, between two requests
constexpr std::uint64_t load_threads = 4;

// The body of a 200, or nullopt.
std::optional<std::string> get(const Address& at, const std::string& path) {
  auto response = cli::fetch({at}, {.target = path}, sample_timeout);
  if (!response || response->status != 200) return std::nullopt;
  return std::move(response->body);
}

// The requests that a node's app got, from clients and from other nodes.
std::uint64_t count_requests(const std::string& metrics) {
  std::uint64_t all = 0;
  for (const std::string& line : split(metrics, '\n'))
    if (line.starts_with(R"(ringside_requests_total{path="local"})") ||
        line.starts_with(R"(ringside_requests_total{path="received"})"))
      all += std::strtoull(line.c_str() + line.rfind(' '), nullptr, 10);
  return all;
}

// Drops what a node sends to `peer`, or no longer drops it. Returns what failed.
std::string set_fault(const Address& at, const std::string& peer, bool drop) {
  cli::HttpRequest request{
      .method = drop ? "PUT" : "DELETE", .target = "/v1/faults/" + peer, .has_body = drop};
  if (drop) request.body = R"({"drop": true})";
  const auto response = cli::fetch({at}, request, sample_timeout);
  if (!response) return response.error().text;
  return response->status == 200 ? "" : cli::problem_text(*response);
}

}  // namespace

bool Sample::agreed() const {
  std::set<std::string> views;
  for (const auto& [number, node] : nodes) views.insert(node.checksum);
  return views.size() == 1;
}

Sample take_sample(const Nodes& nodes) {
  Sample sample;
  for (const auto& [number, at] : nodes) {
    const auto page = get(at, "/v1/members");
    const auto metrics = page ? get(at, "/metrics") : std::nullopt;
    if (!metrics) continue;
    try {
      const Json view = Json::parse(*page);
      sample.nodes[number] = {view.at("checksum"), count_requests(*metrics)};
      for (const Json& member : view.at("members")) {
        const std::string name = member.at("name");
        const bool self = member.at("self");
        Sample::Member& known = sample.members[name];
        if (known.status.empty() || (known.from_self && !self))
          known = {member.at("status"), member.at("app"), member.at("share"), self};
      }
    } catch (const Json::exception&) {  // not a ringside: as if it had not answered
    }
  }
  return sample;
}

std::string apply_partition(const Nodes& nodes, const std::set<int>& side) {
  std::string faults;
  for (const auto& [number, at] : nodes) {
    std::string fault = set_fault(at, "*", false);
    for (const auto& [other, ignored] : nodes)
      if (fault.empty() && side.contains(other) != side.contains(number))
        fault = set_fault(at, "n" + std::to_string(other), true);
    if (!fault.empty()) faults += (faults.empty() ? "n" : "; n") + std::to_string(number) + ": " + fault;
  }
  return faults;
}

LoadGenerator::LoadGenerator() {
  for (std::uint64_t i = 0; i < load_threads; ++i)
    threads_.emplace_back([this, i](const std::stop_token& stop) { work(stop, i * 131); });
}

void LoadGenerator::set_nodes(const Nodes& nodes) {
  const std::lock_guard lock(mutex_);
  nodes_.clear();
  for (const auto& [number, at] : nodes) nodes_.push_back(at);
  changed_.notify_all();
}

LoadGenerator::Count LoadGenerator::take_count() {
  const std::lock_guard lock(mutex_);
  return std::exchange(count_, {});
}

void LoadGenerator::work(const std::stop_token& stop, std::uint64_t key) {
  std::unique_lock lock(mutex_);
  while (changed_.wait(lock, stop, [this] { return !nodes_.empty(); }) && !stop.stop_requested()) {
    const Address at = nodes_[++key % nodes_.size()];
    lock.unlock();
    const auto response =
        cli::fetch({at}, {.target = "/v1/route/key:" + std::to_string(key % 1000) + "/load"}, load_timeout);
    lock.lock();
    ++(response && response->status < 500 ? count_.good : count_.failed);
    changed_.wait_for(lock, stop, load_pause, [] { return false; });
  }
}

}  // namespace ringside::tools
