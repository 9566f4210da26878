// `ringside debug bundle` saves the output of a node's diagnostic endpoints in a tar file. If an endpoint
// fails, the bundle records the error instead, because bundles are needed most when a node is in trouble.
#include <algorithm>
#include <array>
#include <chrono>

#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/tools/tar.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

using Page = std::pair<const char*, const char*>;  // a file name in the archive, and the API path to fetch
constexpr std::array pages{Page{"self.json", "/v1/self"},
                           Page{"members.json", "/v1/members"},
                           Page{"ring.json", "/v1/ring"},
                           Page{"ranges.json", "/v1/ring/ranges"},
                           Page{"partitions.json", "/v1/partitions"},
                           Page{"app.json", "/v1/app"},
                           Page{"drain.json", "/v1/drain"},
                           Page{"config.json", "/v1/config"},
                           Page{"stats.json", "/v1/stats"},
                           Page{"metrics.txt", "/metrics"},
                           Page{"events.txt", "/v1/events?follow=false"},
                           Page{"logs.txt", "/v1/logs?level=trace"}};

constexpr std::size_t node_name_bytes = 40;  // keeps paths within tar's limit of 100 bytes

// Returns the current UTC time in the form "20250102T030405Z".
std::string now_text() {
  std::string text = rfc3339(std::chrono::floor<Millis>(std::chrono::system_clock::now()));
  std::erase_if(text, [](char c) { return c == '-' || c == ':'; });
  return text.substr(0, text.find('.')) + "Z";
}

}  // namespace

void debug(const Context& cli) {
  if (cli.words[0] != "bundle") throw Stop(usage, "use `ringside debug bundle [--file FILE]`");
  const Endpoint api = api_address(cli);
  std::vector<TarFile> files;
  Json self;
  for (const Page& page : pages) {
    const auto response = attempt([&] { return fetch(api, {page.second}); });
    if (!response && files.empty()) throw response.error();
    const bool succeeded = response && response->status == 200;
    if (succeeded && files.empty()) self = Json::parse(response->body, nullptr, false);
    const std::string text = succeeded ? response->body : failure_of(response).what() + std::string("\n");
    files.push_back({page.first + std::string(succeeded ? "" : ".failed"), text});
  }
  const std::string time = now_text();
  const Json versions{
      {"command_line", RINGSIDE_VERSION}, {"node", text_or(self, "ringside_version", "")}, {"made", time}};
  files.push_back({"versions.json", versions.dump() + "\n"});
  std::string name = text_or(self, "name", "").substr(0, node_name_bytes);
  std::ranges::replace(name, '/', '-');
  const std::string folder = "ringside-" + (name.empty() ? "node" : name) + "-" + time;
  for (TarFile& file : files) file.name = folder + "/" + file.name;
  const std::string to = cli.get("--file").value_or(folder + ".tar");
  write_new(to, tar(files), 0600);
  print(cli, Json{{"file", to}}.dump(), "", [&] { return to + "\n"; });
}

}  // namespace ringside::tools
