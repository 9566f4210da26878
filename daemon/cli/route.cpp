// route: which route of the ingress listener matches a request, its key and the owner. Reads the settings as
// `ringside agent` does and decides as the workers do (routes::decide); a daemon is asked only for the owner.
#include <algorithm>

#include "daemon/api/json_body.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/config/callbacks.hpp"
#include "daemon/routes/decide.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::cli {
namespace {

using Kind = routes::Decision::Kind;

// A request as listen.ingress would receive it. head() returns views into this object.
struct SampleRequest {
  std::string method, target, authority;
  Fields fields;

  [[nodiscard]] http::RequestHead head() const {
    http::RequestHead head;
    head.method = method;
    head.target = target;
    head.authority = authority;
    for (const auto& [name, value] : fields) head.fields.push_back({name, value});
    return head;
  }
};

SampleRequest read_request(const std::string& method, std::string url,
                           const std::vector<std::string>& headers) {
  SampleRequest request{.method = method, .target = {}, .authority = {}, .fields = {}};
  if (const auto scheme = url.find("://"); scheme != url.npos && !url.starts_with('/')) {
    const auto end = std::min(url.find_first_of("/?", scheme + 3), url.size());
    request.authority = url.substr(scheme + 3, end - scheme - 3);
    url.erase(0, end);
    if (!url.starts_with('/')) url.insert(0, "/");
  }
  if (!url.starts_with('/') && url != "*")
    throw Stop(usage, "'" + url + "' is not a URL: http://host/path?query, or /path?query");
  request.target = url.substr(0, url.find('#'));
  if (!http::all_of(request.target, http::target_byte))
    throw Stop(usage, "'" + url + "' contains a blank or a byte that is not ASCII; percent-encode it");
  for (const auto& text : headers) {
    auto field = value_of(parse_header(text));
    if (http::equals_ignore_case(field.first, "host"))
      request.authority = field.second;
    else
      request.fields.push_back(std::move(field));
  }
  return request;
}

std::string shown_route(const routes::Rule& rule) {
  return rule.methods.empty() ? rule.match : joined(rule.methods, ",") + " " + rule.match;
}

// Each route that was compared, up to the one that matches.
Json compared_routes(const http::RequestHead& head, const routes::Table& table) {
  Json all = Json::array();
  routes::Values values;
  for (const auto& entry : table.entries()) {
    const auto miss = entry.match(head.method, routes::path_of(head.target), values);
    Json one{{"route", entry.number}, {"match", shown_route(entry.rule)}};
    one["taken"] = miss == routes::Entry::Miss::none;
    if (miss == routes::Entry::Miss::path) one["why_not"] = "the path does not match";
    if (miss == routes::Entry::Miss::method) one["why_not"] = "the method is not among its methods";
    all.push_back(one);
    if (miss == routes::Entry::Miss::none) break;
  }
  return all;
}

std::string place_of(Kind kind) {
  switch (kind) {
    case Kind::key: return "the owner of the key";
    case Kind::local: return "this node's app";
    case Kind::random: return "any node's app";
    case Kind::node: return "the named member";
    case Kind::session: return "the host of its session, or any host for a new one";
    case Kind::server: return "no app: ringside answers 204";
    case Kind::wrong_host: return "nobody: 421 wrong_host";
    case Kind::no_route: return "nobody: 404 no_route";
    case Kind::missing_key: return "nobody: 400 missing_key";
    case Kind::bad_key: return "nobody: 400 bad_key";
  }
  return {};
}

Json limits_of(const routes::Decision& decision, const config::Config& config) {
  const routes::Rule general{};
  const auto& rule = decision.entry == nullptr ? general : decision.entry->rule;
  Json limits;
  limits["timeout"] = print_duration(rule.timeout.value_or(config.forward.timeout));
  limits["retry"] = rule.retry.value_or(config.forward.retry.max);
  if (rule.takes_upgrades()) limits["upgrade"] = true;
  if (rule.held) limits["held"] = true;
  if (rule.stay) limits["stay"] = true;
  if (rule.concurrency) limits["concurrency"] = *rule.concurrency;
  return limits;
}

Json explain_request(const SampleRequest& request, const config::Config& config, const routes::Table& table,
                     std::string& key) {
  const auto head = request.head();
  routes::Decision decision;
  // X-Forwarded-For or the loopback address stands in for the client address, which only the daemon sees.
  const auto forwarded = http::find(head.fields, "x-forwarded-for");
  routes::decide(head, config.ingress.hosts, table, forwarded.value_or("127.0.0.1"), decision);
  Json out;
  out["method"] = request.method;
  out["target"] = request.target;
  out["routes"] = decision.kind == Kind::wrong_host ? Json::array() : compared_routes(head, table);
  const auto callbacks = config::callbacks_of(config);
  if (const auto* callback = routes::find_callback(callbacks, head);
      callback != nullptr && decision.is_for_an_app()) {
    out["goes_to"] = "nobody: 403 reserved_path";
    out["refused"] = callback->refusal();
    return out;
  }
  out["goes_to"] = place_of(decision.kind);
  switch (decision.kind) {
    case Kind::key: {
      api::put_key(out, decision.text);
      out["key_from"] = decision.entry == nullptr ? "the header Ringside-Key" : decision.entry->rule.key;
      key = decision.text;
      break;
    }
    case Kind::wrong_host:
    case Kind::no_route:
    case Kind::missing_key:
    case Kind::bad_key: out["refused"] = decision.text; return out;
    case Kind::server: return out;
    case Kind::node: out["node"] = decision.text; break;
    case Kind::session: out["session"] = routes::print_session(*decision.entry->rule.session); break;
    case Kind::local:
    case Kind::random: break;
  }
  out["limits"] = limits_of(decision, config);
  return out;
}

// Adds the owner of the key to `out`, or the reason why it is unknown.
void add_owner(const Terminal& terminal, const Endpoint& api, const std::string& key, Json& out) {
  const auto response =
      fetch(api, request_for(terminal, {"/v1/lookup?key=" + http::percent_encode(key)}), ask_timeout);
  const Json body = response ? Json::parse(response->body, nullptr, false) : Json();
  out["owner"] = nullptr;
  if (response && response->status == 200 && body.is_object())
    out["owner"] = body["owner"]["name"];
  else
    out["owner_unknown"] = response ? problem_text(*response) : response.error().text;
}

std::string render_route(const Json& out, bool explain) {
  std::string text;
  const auto row = [&text](const std::string& name, const std::string& value) {
    text += padded(name, 9) + " " + value + "\n";
  };
  if (explain) {
    row("request", text_at(out, "method") + " " + text_at(out, "target"));
    std::size_t width = 0;
    for (const auto& route : out["routes"]) width = std::max(width, text_at(route, "match").size());
    for (const auto& route : out["routes"])
      row("route " + text_at(route, "route"),
          padded(text_at(route, "match"), width + 2) +
              (route["taken"].get<bool>() ? "takes it" : "no: " + text_at(route, "why_not")));
    if (out["routes"].empty() || !out["routes"].back()["taken"].get<bool>()) row("route", "none takes it");
  }
  row("goes to", text_at(out, "goes_to"));
  if (out.contains("refused")) row("because", text_at(out, "refused"));
  if (out.contains("key"))
    row("key", text_at(out, "key") + (explain ? "  from " + text_at(out, "key_from") : ""));
  if (out.contains("node")) row("node", text_at(out, "node"));
  if (out.contains("owner"))
    row("owner",
        out["owner"].is_null() ? "not known: " + text_at(out, "owner_unknown") : text_at(out, "owner"));
  const auto limit = [&](const auto& item) {
    return item.key() + " " + text_at(out["limits"], item.key().c_str());
  };
  if (explain && out.contains("limits")) row("limits", joined(out["limits"].items(), ", ", limit));
  return text;
}

}  // namespace

int route(Terminal& terminal, const Arguments& arguments) {
  const auto& words = arguments.rest;
  if (words.size() < 2 || words[0].starts_with('-') || words[1].starts_with('-'))
    throw Stop(usage, "missing argument; usage: ringside route [--explain] METHOD URL -c FILE");
  const Endpoint api = api_address(terminal, arguments);
  const SampleRequest request = read_request(words[0], words[1], arguments.all("--header"));
  const auto loaded = load_settings(terminal, std::span(words).subspan(2));
  std::string key;
  Json out = explain_request(request, loaded.config, *routes::Table::compile(loaded.config.routes), key);
  if (!key.empty()) add_owner(terminal, api, key, out);
  print(terminal, arguments, out.dump(2, ' ', false, Json::error_handler_t::replace), "",
        [&] { return render_route(out, arguments.has("--explain")); });
  return out.contains("refused") ? failed : ok;
}

}  // namespace ringside::cli
