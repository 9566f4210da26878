// members, partitions: show the membership. join, evict, partitions --heal: repair it.

#include "daemon/base/joined.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/render.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {

int members(Terminal& terminal, const Arguments& arguments) {
  const bool wide = arguments.has("--wide");
  if (!arguments.words.empty()) {
    show(terminal, arguments, {"/v1/members/" + http::percent_encode(arguments.words[0])}, "",
         [&](const Json& member) { return render_members(Json::array({member}), wide); });
    return ok;
  }
  std::string path = "/v1/members";
  for (const std::string filter : {"status", "label"})
    for (const std::string& value : arguments.all("--" + filter))
      path += (path.find('?') == path.npos ? "?" : "&") + filter + "=" + http::percent_encode(value);
  show(terminal, arguments, {path}, "members",
       [&](const Json& page) { return render_members(page.at("members"), wide); });
  return ok;
}

int partitions(Terminal& terminal, const Arguments& arguments) {
  if (!arguments.has("--heal"))
    return show(terminal, arguments, {"/v1/partitions"}, "groups", render_partitions).at("agree") == true
               ? ok
               : failed;
  show(terminal, arguments, {"/v1/heal", "POST"}, "", [](const Json& done) {
    std::string out;
    for (const Json& address : done.at("reached")) out += "reached " + address.get<std::string>() + "\n";
    return out.empty() ? "no other partition was found among the seeds\n" : out;
  });
  return ok;
}

int join(Terminal& terminal, const Arguments& arguments) {
  show(terminal, arguments, {"/v1/join", "POST", {{"peers", arguments.words}}}, "peers",
       [](const Json& done) {
         return joined(done.at("peers"), "", [](const Json& peer) {
           return text_at(peer, "peer") + ": " +
                  (peer.at("joined") == true ? "joined" : text_at(peer, "error")) + "\n";
         });
       });
  return ok;
}

int evict(Terminal& terminal, const Arguments& arguments) {
  arguments.allow_one_of({"--faulty", "--force"});
  if (arguments.has("--faulty") != arguments.words.empty())
    throw Stop(usage, "use `ringside evict NODE` or `ringside evict --faulty`");
  if (arguments.has("--faulty")) {
    show(terminal, arguments, {"/v1/reap", "POST"}, "", [](const Json& done) {
      return "removed " + plural(done.at("reaped").get<std::uint64_t>(), "faulty member") + "\n";
    });
    return ok;
  }
  const std::string path = "/v1/members/" + http::percent_encode(arguments.words[0]);
  show(terminal, arguments, {path + (arguments.has("--force") ? "?force=true" : ""), "DELETE"}, "",
       [](const Json& done) { return "removed " + text_at(done, "evicted") + "\n"; });
  return ok;
}

}  // namespace ringside::cli
