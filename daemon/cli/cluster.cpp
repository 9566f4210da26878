// members, partitions: show the membership. join, heal, evict, reap: repair it.
#include <nlohmann/json.hpp>

#include "daemon/cli/api_client.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/cli/render.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

using Json = nlohmann::ordered_json;

}  // namespace

int members(Terminal& terminal, const Arguments& arguments) {
  const bool wide = arguments.has("--wide");
  if (!arguments.words.empty()) {
    show(terminal, arguments, "/v1/members/" + http::percent_encode(arguments.words[0]), "",
         [&](const std::string& body) { return render_member(body, wide); });
    return ok;
  }
  std::string path = "/v1/members";
  for (const auto& [flag, parameter] : {std::pair{"--status", "status="}, std::pair{"--label", "label="}})
    for (const std::string& value : arguments.all(flag))
      path +=
          (path.find('?') == path.npos ? "?" : "&") + std::string(parameter) + http::percent_encode(value);
  show(terminal, arguments, path, "members",
       [&](const std::string& body) { return render_members(body, wide); });
  return ok;
}

int partitions(Terminal& terminal, const Arguments& arguments) {
  const std::string body = show(terminal, arguments, "/v1/partitions", "groups", render_partitions);
  return Json::parse(body).at("agree") == true ? ok : failed;
}

int join(Terminal& terminal, const Arguments& arguments) {
  const std::string body =
      tell(terminal, arguments, "POST", "/v1/join", Json{{"peers", arguments.words}}.dump());
  print(terminal, arguments, body, "peers", [&] {
    const Json done = Json::parse(body);
    std::string out;
    for (const Json& peer : done.at("peers"))
      out += peer.at("peer").get<std::string>() + ": " +
             (peer.at("joined") == true ? "joined" : peer.at("error").get<std::string>()) + "\n";
    return out;
  });
  return ok;
}

int heal(Terminal& terminal, const Arguments& arguments) {
  const std::string body = tell(terminal, arguments, "POST", "/v1/heal");
  print(terminal, arguments, body, "", [&] {
    const Json done = Json::parse(body);
    std::string out;
    for (const Json& address : done.at("reached")) out += "reached " + address.get<std::string>() + "\n";
    return out.empty() ? "no other partition was found among the seeds\n" : out;
  });
  return ok;
}

int evict(Terminal& terminal, const Arguments& arguments) {
  const std::string body = tell(terminal, arguments, "DELETE",
                                "/v1/members/" + http::percent_encode(arguments.words[0]) +
                                    (arguments.has("--force") ? "?force=true" : ""));
  print(terminal, arguments, body, "",
        [&] { return "removed " + Json::parse(body).at("evicted").get<std::string>() + "\n"; });
  return ok;
}

int reap(Terminal& terminal, const Arguments& arguments) {
  const std::string body = tell(terminal, arguments, "POST", "/v1/reap");
  print(terminal, arguments, body, "", [&] {
    return "removed " + plural(Json::parse(body).at("reaped").get<std::uint64_t>(), "faulty member") + "\n";
  });
  return ok;
}

}  // namespace ringside::cli
