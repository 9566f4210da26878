// `validate` and `config` check or print the configuration of `ringside agent`, without a running daemon.
//
// `route` shows which ingress route a request matches, its key, and the key's owner. It loads the settings
// like `ringside agent` and uses the same routing code as the workers (routes::decide), so it only contacts a
// daemon to look up the owner.
#include <unistd.h>

#include <algorithm>

#include "daemon/api/json_body.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/config/about.hpp"
#include "daemon/config/show.hpp"
#include "daemon/routes/decide.hpp"
#include "daemon/routes/learner.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::cli {
namespace {

// Returns warnings about settings that are valid but probably unintended.
std::vector<std::string> configuration_warnings(const config::Config& config) {
  std::vector<std::string> all;
  if (auto note = config::routes_without_listener(config); !note.empty()) all.push_back(std::move(note));
  // Not an error, because a configuration is often validated on another machine or by another user.
  for (const std::string& file : config::secret_files(config))
    if (!file.empty() && ::access(file.c_str(), R_OK) != 0)
      all.push_back(file +
                    " is missing or unreadable here; the daemon won't start unless it can read this file");
  for (std::size_t i = 0; i < config.routes.size(); ++i)
    if (joined(config.routes[i].key, " ").find("{cookie:session}") != std::string::npos)
      all.push_back("route " + std::to_string(i + 1) +
                    ": many frameworks store session data in the cookie \"session\", so its value changes. "
                    "Use session: {cookie: session} instead of a key if the app sets this cookie.");
  return all;
}

using Kind = routes::Decision::Kind;

// Builds the request that listen.ingress would receive. Sets `authority` from the Host header or the URL.
HttpRequest read_request(const Context& cli, std::string& authority) {
  std::string url = cli.rest[1];
  if (const auto scheme = url.find("://"); scheme != url.npos && !url.starts_with('/')) {
    const auto end = std::min(url.find_first_of("/?", scheme + 3), url.size());
    authority = url.substr(scheme + 3, end - scheme - 3);
    url.erase(0, end);
    if (!url.starts_with('/')) url.insert(0, "/");
  }
  if (!url.starts_with('/') && url != "*")
    throw Stop(usage, "'" + url + "' is not a URL: http://host/path?query, or /path?query");
  HttpRequest request{url.substr(0, url.find('#'))};
  request.method = cli.rest[0];
  if (!http::all_of(request.target, http::target_byte))
    throw Stop(usage, "'" + url + "' contains a space or a non-ASCII character; percent-encode it");
  for (auto& field : header_flags(cli))
    if (http::equals_ignore_case(field.first, "host"))
      authority = field.second;
    else
      request.fields.push_back(std::move(field));
  return request;
}

// Returns the routes that are tried for the request, up to and including the first match.
Json routes_tried(const http::RequestHead& head, const routes::Table& table) {
  Json all = Json::array();
  routes::Values values;
  for (const auto& compiled : table.rules()) {
    const auto miss = compiled.match(head.method, routes::path_of(head.target), values);
    const std::string methods = compiled.rule.methods.empty() ? "" : joined(compiled.rule.methods, ",") + " ";
    Json one{{"route", compiled.number}, {"match", methods + compiled.rule.match}};
    one["taken"] = miss == routes::CompiledRule::Miss::none;
    if (miss == routes::CompiledRule::Miss::path) one["why_not"] = "the path does not match";
    if (miss == routes::CompiledRule::Miss::method) one["why_not"] = "the method does not match";
    all.push_back(one);
    if (miss == routes::CompiledRule::Miss::none) break;
  }
  return all;
}

Json route_limits_json(const routes::Decision& decision, const config::Config& config) {
  const routes::Rule general{};
  const auto& rule = decision.matched == nullptr ? general : decision.matched->rule;
  Json limits;
  limits["timeout"] = print_duration(rule.timeout.value_or(config.forward.timeout));
  limits["retry"] = rule.retry.value_or(config.forward.retry.max);
  if (rule.takes_upgrades()) limits["upgrade"] = true;
  if (rule.long_poll) limits["long_poll"] = true;
  if (rule.pins_keys())
    limits["pin"] = rule.pin == limits::pin_idle ? Json(true) : Json(print_duration(rule.pin_time()));
  if (rule.spill) limits["spill"] = true;
  if (rule.abort) limits["abort"] = true;
  if (rule.socket) limits["socket"] = true;
  if (rule.turn) limits["turn"] = routes::word_of(*rule.turn);
  if (rule.concurrency) limits["concurrency"] = *rule.concurrency;
  return limits;
}

// A route's `learn` templates extract keys from the app's responses. Returns the key that each one finds, or
// why it finds none. `text` is the response as printed by `curl -i`.
Json explain_response(std::string_view text, const routes::CompiledRule* compiled) {
  if (compiled == nullptr || compiled->learn.empty())
    throw Stop(usage, "--response needs a request whose route has learn");
  http::ResponseHead head;
  const auto next_line = [&text] { return take_until(text, '\n'); };
  do {  // curl also prints interim responses
    auto first = next_line();
    const auto status = take_until(first, ' ').starts_with("HTTP/") ? parse_integer(first.substr(0, 3)) : 0;
    if (!status || *status < 100)
      throw Stop(usage, "--response must begin with a line such as HTTP/1.1 200 OK");
    head = {};
    head.status = static_cast<int>(*status);
    for (auto line = next_line(); !line.empty() && line != "\r"; line = next_line()) {
      const auto name = take_until(line, ':');
      head.fields.push_back({name, http::trim(line.substr(0, line.find('\r')))});
    }
  } while (head.status < 200 && !text.empty());
  Json all = Json::array();
  for (const auto& learn : compiled->rule.learn)
    all.push_back({{"from", learn}, {"why_not", "the status is an error"}});
  for (const auto& [index, found, what] : routes::Learner(compiled->learn, head).read(text, true)) {
    all[index]["why_not"] = found == routes::Found::no ? "the " + what + " is missing" : what;
    if (found != routes::Found::yes) continue;
    all[index].erase("why_not");
    api::put_key(all[index], what);
  }
  return all;
}

Json explain_request(const Context& cli, const http::RequestHead& head, const config::Config& config,
                     const routes::Table& table, std::string& key) {
  const std::string body = read_data(cli, cli.get("--data").value_or(""));
  routes::Decision decision;
  // There is no real client here, so X-Forwarded-For or 127.0.0.1 is used as the client's address.
  const auto forwarded = http::find(head.fields, "x-forwarded-for");
  routes::decide(head, config.ingress.hosts, table, forwarded.value_or("127.0.0.1"), decision, {body});
  Json out{{"method", head.method}, {"target", head.target}};
  out["routes"] = decision.kind == Kind::wrong_host ? Json::array() : routes_tried(head, table);
  for (std::size_t i = 0; i < decision.missed.size() && !decision.matched->rule.key.empty(); ++i)
    out["not_found"].push_back(decision.matched->rule.key[i] + ": the " + decision.missed[i] + " is missing");
  if (const auto response = cli.get("--response"))
    out["learned"] = explain_response(read_data(cli, *response), decision.matched);
  const auto refuse = [&out](const std::string& error, const std::string& why) {
    out["goes_to"] = "nobody: " + error;
    out["refused"] = why;
    return out;
  };
  const auto callbacks = config::callbacks_of(config);
  const auto* callback = routes::find_callback(callbacks, head);
  if (callback != nullptr && decision.is_for_an_app())
    return refuse("403 reserved_path", callback->refusal());
  switch (decision.kind) {
    case Kind::wrong_host: return refuse("421 wrong_host", decision.text);
    case Kind::no_route: return refuse("404 no_route", decision.text);
    case Kind::ambiguous: return refuse("400 bad_request", decision.text);
    case Kind::missing_key: return refuse("400 missing_key", decision.text);
    case Kind::bad_key: return refuse("400 bad_key", decision.text);
    case Kind::needs_body:  // cannot happen, because decide() was given the entire body
    case Kind::too_large: return refuse("413 body_too_large", decision.text);
    case Kind::encoded: return refuse("415 bad_key", decision.text);
    case Kind::begin: out["goes_to"] = "the app on a node with spare capacity"; break;
    case Kind::server: out["goes_to"] = "no app: ringside responds with 204"; return out;
    case Kind::local: out["goes_to"] = "this node's app"; break;
    case Kind::random: out["goes_to"] = "any node's app"; break;
    case Kind::node: out.update({{"goes_to", "the named member"}, {"node", decision.text}}); break;
    case Kind::session:
      out["goes_to"] = "the member that has its session, or any member for a new session";
      out["session"] = routes::print_session(*decision.matched->rule.session);
      break;
    case Kind::key:
      out["goes_to"] = "the owner of the key";
      api::put_key(out, decision.text);
      out["key_from"] = decision.matched == nullptr ? "the header Ringside-Key"
                                                    : decision.matched->rule.key[decision.missed.size()];
      key = decision.text;
  }
  out["limits"] = route_limits_json(decision, config);
  return out;
}

// Adds the key's owner to `out`, or the reason why the owner is unknown.
void add_owner(const Endpoint& api, const std::string& key, Json& out) {
  const auto response = attempt([&] { return fetch(api, {"/v1/lookup?key=" + http::percent_encode(key)}); });
  const Json body = response ? Json::parse(response->body, nullptr, false) : Json();
  out["owner"] = nullptr;
  if (response && response->status == 200 && body.is_object())
    out["owner"] = body["owner"]["name"];
  else
    out["owner_unknown"] = failure_of(response).what();
}

std::string render_route(const Json& out, bool explain, bool has_routes) {
  std::string text;
  const auto row = [&text](const std::string& name, const std::string& value) {
    text += padded(name, 9) + " " + printable(value) + "\n";
  };
  if (explain) {
    row("request", text_at(out, "method") + " " + text_at(out, "target"));
    std::size_t width = 0;
    for (const auto& route : out["routes"]) width = std::max(width, text_at(route, "match").size());
    for (const auto& route : out["routes"])
      row("route " + text_at(route, "route"),
          padded(text_at(route, "match"), width + 2) +
              (route["taken"].get<bool>() ? "takes it" : "no: " + text_at(route, "why_not")));
    if (!has_routes)
      row("route", "none is configured; pass your configuration with -c FILE");
    else if (out["routes"].empty() || !out["routes"].back()["taken"].get<bool>())
      row("route", "none matches");
  }
  row("goes to", text_at(out, "goes_to"));
  if (out.contains("refused")) row("because", text_at(out, "refused"));
  if (explain)
    for (const auto& missed : out.value("not_found", Json::array()))
      row("not found", missed.get<std::string>());
  if (out.contains("key"))
    row("key", text_at(out, "key") + (explain ? "  from " + text_at(out, "key_from") : ""));
  if (out.contains("node")) row("node", text_at(out, "node"));
  if (out.contains("owner"))
    row("owner",
        out["owner"].is_null() ? "not known: " + text_at(out, "owner_unknown") : text_at(out, "owner"));
  for (const auto& each : out.value("learned", Json::array()))
    row("learns", (each.contains("key") ? text_at(each, "key") : "nothing") + "  from " +
                      text_at(each, "from") + (each.contains("key") ? "" : ": " + text_at(each, "why_not")));
  const auto limit = [&](const auto& item) {
    return item.key() + " " + text_at(out["limits"], item.key().c_str());
  };
  if (explain && out.contains("limits")) row("limits", joined(out["limits"].items(), ", ", limit));
  return text;
}

}  // namespace

config::Loaded load_settings(const Terminal& terminal, std::span<const std::string> arguments) {
  auto loaded = config::load(arguments, terminal.environment, config::read_file);
  if (loaded) return std::move(*loaded);
  terminal.err << config::render_problems(loaded.error());
  throw Stop(usage);
}

void validate(const Context& cli) {
  if (cli.rest.empty()) throw Stop(usage, "missing argument; usage: ringside validate -c FILE");
  const config::Config settings = load_settings(cli, cli.rest).config;
  // Routes without a listener are only an error for a standalone member. A member with seeds or a database may get its
  // requests through a gateway, so it gets a note instead.
  if (const std::string fault = config::routes_without_listener(settings);
      !fault.empty() && settings.join.seeds.empty() && !config::has_database(settings))
    throw Stop(usage, fault + ", which must then be reachable through join.seeds");
  const auto found = configuration_warnings(settings);
  print(cli, Json{{"valid", true}, {"notes", found}}.dump(), "", [&] {
    return "the configuration is valid\n" +
           joined(found, "", [](auto& note) { return "note: " + note + "\n"; });
  });
}

void config(const Context& cli) {
  const std::string what = cli.rest.empty() ? "" : cli.rest[0];
  if (what == "default") {
    cli.out << config::generate_yaml();
    return;
  }
  if (what != "show") throw Stop(usage, "use `ringside config show [--origin]` or `ringside config default`");
  const auto loaded = load_settings(cli, std::span(cli.rest).subspan(1));
  const bool origin = cli.has("--origin");
  print(cli, config::show_json(loaded, origin), "", [&] { return config::show(loaded, origin); });
}

void route(const Context& cli) {
  const auto& words = cli.rest;
  if (words.size() < 2 || words[0].starts_with('-') || words[1].starts_with('-'))
    throw Stop(usage, "missing argument; usage: ringside route [--explain] METHOD URL -c FILE");
  const Endpoint api = api_address(cli);
  std::string authority, key;
  const HttpRequest request = read_request(cli, authority);
  const auto loaded = load_settings(cli, std::span(words).subspan(2));
  Json out = explain_request(cli, request.head(authority), loaded.config,
                             *routes::Table::compile(loaded.config.routes), key);
  if (!key.empty()) add_owner(api, key, out);
  print(cli, out.dump(2, ' ', false, Json::error_handler_t::replace), "",
        [&] { return render_route(out, cli.has("--explain"), !loaded.config.routes.empty()); });
  if (out.contains("refused")) throw Stop(failed);
}

}  // namespace ringside::cli
