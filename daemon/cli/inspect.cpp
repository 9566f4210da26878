// `ringside inspect` shows everything the cluster knows about one key. The web UI's key page makes the same
// API calls.
#include "daemon/cli/http_client.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/cli/state.hpp"

namespace ringside::cli {
namespace {

// Adds the first page of a list to `found[section]`. A failure is recorded rather than thrown, so that the
// rest is still shown: tokens with the `read` role can't fetch these lists, and operators often inspect a key
// precisely when the store is down.
void add_page(const Context& cli, Json& found, const char* section, const std::string& target,
              const std::function<bool(const Json&)>& is_wanted = {}) {
  const auto page = attempt([&] { return ask(cli, {target}); });
  if (!page) return void(found["errors"][section] = page.error().what());
  for (const Json& item : page->at(section))
    if (!is_wanted || is_wanted(item)) found[section].push_back(item);
  Json& incomplete = found["incomplete"];
  if (!text_or(*page, "next", "").empty() && (incomplete.empty() || incomplete.back() != section))
    incomplete.push_back(section);
}

}  // namespace

void inspect(const Context& cli) {
  const std::string &key = cli.words[0], encoded = http::percent_encode(key);
  if (key.empty()) throw Stop(usage, "the key is empty");
  Json found = ask(cli, {"/v1/keys?key=" + encoded});
  found["state"] = nullptr;
  std::vector<InspectedList> lists;
  for (const Extension* each : cli.handlers->extensions)
    lists.insert(lists.end(), each->inspected.begin(), each->inspected.end());
  found["messages"] = Json::array();
  for (const InspectedList& list : lists) found[list.name] = Json::array();
  found["incomplete"] = Json::array();
  found["errors"] = Json::object();

  // A key sorts before all longer keys that start with it, so if it has state, it is the first result.
  const auto first = attempt([&] { return ask(cli, {"/v1/state?values=true&limit=1&prefix=" + encoded}); });
  if (!first)
    found["errors"]["state"] = first.error().what();
  else if (const Json& keys = first->at("keys"); !keys.empty() && listed_key(keys.front()) == key)
    found["state"] = keys.front();

  add_page(cli, found, "messages", "/v1/messages?limit=100&key=" + encoded);
  add_page(cli, found, "messages", "/v1/messages?limit=100&receiver=" + encoded,
           [&key](const Json& message) { return listed_key(message) != key; });
  for (const InspectedList& list : lists) {
    constexpr std::string_view placeholder = "{key}";
    std::string target(list.target);
    add_page(cli, found, list.name, target.replace(target.find(placeholder), placeholder.size(), encoded));
  }
  print(cli, found.dump(), "", [&] { return render_inspection(found, lists); });
}

}  // namespace ringside::cli
