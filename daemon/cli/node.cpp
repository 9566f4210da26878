// status, wait: show the state of a node. labels, weight, reload, log-level: change it.
#include <algorithm>
#include <utility>

#include "daemon/api/json_body.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/render.hpp"

namespace ringside::cli {
namespace {

constexpr Millis poll_interval{100};
constexpr Millis stable_time{3'000};  // 15 gossip periods by default: enough to reach every member

// Returns why a condition does not hold; empty: it holds. Throws Stop if the node gives no usable response.
using Condition = std::function<std::string(const Endpoint&, Millis timeout)>;

// Checks a condition that the node evaluates itself. It responds with 204, or with 503 and reasons.
std::string check_health(const Terminal& terminal, const Endpoint& at, const std::string& path,
                         Millis timeout) {
  const auto response = fetch_or_stop(at, request_for(terminal, {path}), timeout);
  if (response.status == 204) return "";
  if (response.status != 503) throw Stop(failed, problem_text(response));
  const Json body = Json::parse(response.body, nullptr, false);
  const std::string reasons =
      body.contains("reasons") ? joined(body["reasons"].get<std::vector<std::string>>(), "; ") : "";
  return "not ready: " + (reasons.empty() ? "the node gave no reason" : reasons);
}

Json read_members(const Terminal& terminal, const Endpoint& at, Millis timeout) {
  return Json::parse(body_of(fetch_or_stop(at, request_for(terminal, {"/v1/members"}), timeout)));
}

// Whether `wanted` members are alive with their apps up. A member without an app, which only forwards, counts
// too.
std::string check_members(const Json& page, std::int64_t wanted) {
  std::int64_t ready = 0;
  std::string down;
  for (const Json& member : page.at("members")) {
    if (member.at("status") != "alive") continue;
    if (member.at("app") == "down")
      down += (down.empty() ? "; the app is down on " : ", ") + text_at(member, "name");
    else
      ++ready;
  }
  return ready >= wanted
             ? ""
             : std::to_string(ready) + " of " + std::to_string(wanted) + " members are ready" + down;
}

// Whether the node is ready, suspects no member, and has seen no change of members or ring for stable_time.
struct Stability {
  const Terminal& terminal;
  std::string seen{};  // at the previous poll; empty: that poll failed
  Instant since{};

  std::string operator()(const Endpoint& at, Millis timeout) {
    const Instant now = terminal.now();
    const std::string before = std::exchange(seen, "");
    if (auto why_not = check_health(terminal, at, "/v1/readyz", timeout); !why_not.empty()) return why_not;
    const Json page = read_members(terminal, at, timeout);
    std::string view = text_at(page, "checksum");
    for (const Json& member : page.at("members")) {
      if (member.at("status") == "suspect") return text_at(member, "name") + " is suspect";
      view += member.at("in_ring").get<bool>() ? '1' : '0';
    }
    seen = view;
    if (seen != before) since = now;
    return now - since >= stable_time
               ? ""
               : "members or ring changed less than " + print_duration(stable_time) + " ago";
  }
};

Condition parse_condition(const Terminal& terminal, const std::string& text) {
  if (text == "stable") return Stability{terminal};
  if (text == "ready" || text == "outbound")
    return [&terminal, text](const Endpoint& at, Millis timeout) {
      return check_health(terminal, at, "/v1/" + text + "z", timeout);
    };
  const auto count = parse_integer(text.starts_with("members=") ? text.substr(8) : "");
  if (!count || *count < 1)
    throw Stop(usage, "--for takes ready, outbound, stable or members=N, not " + quote(text));
  return [&terminal, wanted = *count](const Endpoint& at, Millis timeout) {
    return check_members(read_members(terminal, at, timeout), wanted);
  };
}

std::string label_lines(const Json& self) {
  std::string out;
  for (const auto& [key, value] : self.at("labels").items())
    out += key + "=" + value.get<std::string>() + "\n";
  return out;
}

int get_labels(Terminal& terminal, const Arguments& arguments) {
  const Json self = ask(terminal, arguments, {"/v1/self"});
  const Json& labels = self.at("labels");
  if (arguments.words.size() == 1) {
    print(terminal, arguments, labels.dump(), "", [&] { return label_lines(self); });
    return ok;
  }
  const std::string& key = arguments.words[1];
  if (!labels.contains(key)) throw Stop(not_found, "the node has no label " + quote(key));
  terminal.out << labels.at(key).get<std::string>() << "\n";
  return ok;
}

// Reports whether the members that responded agree. Empty for a cluster of one member.
std::string agreement_of(const Json& cluster) {
  if (cluster.at("asked") == 1) return {};
  Json answered = Json::array();
  for (const Json& member : cluster.at("members"))
    if (!member.at("report").is_null()) answered.push_back(member.at("report").at("self"));
  return "\n" + compare(answered).text + text_at(cluster, "answered") + " of " + text_at(cluster, "asked") +
         " members answered\n";
}

std::string change_line(const Json& change) {
  return text_at(change, "option") + ": " + text_at(change, "from") + " -> " + text_at(change, "to") + " (" +
         text_at(change, "origin") + ")\n";
}

int check_ready(Terminal& terminal, const Arguments& arguments) {
  if (!arguments.words.empty()) throw Stop(usage, "--ready checks one node; name it with --addr");
  const auto why_not = check_health(terminal, api_address(terminal, arguments), "/v1/readyz", ask_timeout);
  if (!why_not.empty()) throw Stop(failed, why_not);
  print(terminal, arguments, R"({"ready":true})", "", [] { return "ready\n"; });
  return ok;
}

}  // namespace

int status(Terminal& terminal, const Arguments& arguments) {
  if (arguments.has("--ready")) return check_ready(terminal, arguments);
  Json all = Json::array({ask(terminal, arguments, {"/v1/self"})});
  for (const std::string& word : arguments.words) {
    const auto address = api_endpoint(terminal, arguments, word);
    if (!address) throw Stop(usage, quote(word) + " is not an API address: " + address.error());
    all.push_back(Json::parse(body_of(fetch_or_stop(*address, request_for(terminal, {"/v1/self"})))));
  }
  const Agreement agreement = compare(all);
  if (!wants_text(arguments))
    for (const Json& self : all) print(terminal, arguments, api::dump(self), "", {});
  else if (all.size() > 1)
    terminal.out << render_self(all.front()) << "\n" << agreement.text;
  else
    terminal.out << render_self(all.front()) << agreement_of(ask(terminal, arguments, {"/v1/cluster"}));
  return agreement.agrees ? ok : failed;
}

int wait(Terminal& terminal, const Arguments& arguments) {
  const Endpoint at = api_address(terminal, arguments);
  const Condition condition = parse_condition(terminal, arguments.get("--for").value_or("ready"));
  const Millis timeout = arguments.duration("--timeout", Millis{30'000});
  const Instant deadline = terminal.now() + timeout;
  for (std::string why_not, printed;; terminal.sleep(poll_interval)) {
    try {
      const auto left = std::chrono::ceil<Millis>(deadline - terminal.now());
      why_not = condition(at, std::clamp(left, Millis{1}, ask_timeout));
    } catch (const Stop& stop) {  // the node may not have started yet
      why_not = stop.what();
    }
    if (why_not.empty()) return ok;
    if (std::exchange(printed, why_not) != why_not)
      terminal.err << "waiting: " << why_not << "\n" << std::flush;
    if (terminal.now() + poll_interval >= deadline)
      throw Stop(timed_out, "gave up after " + print_duration(timeout) + ": " + why_not);
  }
}

int labels(Terminal& terminal, const Arguments& arguments) {
  const std::string& what = arguments.words[0];
  const std::span<const std::string> words = std::span(arguments.words).subspan(1);
  if (what == "get" && words.size() <= 1) return get_labels(terminal, arguments);
  if ((what != "set" && what != "rm") || words.empty())
    throw Stop(
        usage,
        "use `ringside labels get [KEY]`, `ringside labels set KEY=VALUE...` or `ringside labels rm KEY...`");
  Json wanted = Json::object();
  for (const std::string& word : words) {
    const auto equals = word.find('=');
    if (what == "rm")
      wanted[word] = nullptr;
    else if (equals == word.npos)
      throw Stop(usage, "a label is written KEY=VALUE, not '" + word + "'");
    else
      wanted[word.substr(0, equals)] = word.substr(equals + 1);
  }
  show(terminal, arguments, {"/v1/self", "PATCH", {{"labels", wanted}}}, "", label_lines);
  return ok;
}

int weight(Terminal& terminal, const Arguments& arguments) {
  const auto wanted = parse_integer(arguments.words[0]);
  if (!wanted) throw Stop(usage, "the weight must be a whole number, not " + quote(arguments.words[0]));
  show(terminal, arguments, {"/v1/self", "PATCH", {{"weight", *wanted}}}, "",
       [](const Json& self) { return "the weight is " + text_at(self, "weight") + "; keys are moving\n"; });
  return ok;
}

int reload(Terminal& terminal, const Arguments& arguments) {
  show(terminal, arguments, {"/v1/reload", "POST"}, "", [](const Json& done) {
    std::string out;
    for (const Json& change : done.at("applied")) out += "applied        " + change_line(change);
    for (const Json& change : done.at("needs_restart")) out += "needs restart  " + change_line(change);
    return out.empty() ? "no setting has changed; keys and tokens were read again\n" : out;
  });
  return ok;
}

int log_level(Terminal& terminal, const Arguments& arguments) {
  show(terminal, arguments, {"/v1/log-level", "PUT", {{"level", arguments.words[0]}}}, "",
       [](const Json& done) {
         return "the log level is " + text_at(done, "level") + ", it was " + text_at(done, "before") + "\n";
       });
  return ok;
}

}  // namespace ringside::cli
