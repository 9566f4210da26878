// status, health, wait: show the state of a node. labels, weight, reload, log-level: change it.
#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/cli/render.hpp"

namespace ringside::cli {
namespace {

using Json = nlohmann::ordered_json;

constexpr Millis poll_interval{100};
constexpr Millis stable_time{3'000};  // 15 gossip periods by default: enough to reach every member

// The result of checking a condition. If it does not hold, `text` says what is missing. `exit` is not `ok` if
// the node gave no usable response.
struct Answer {
  bool yes = false;
  Exit exit = ok;
  std::string text;
};

// Checks a condition that the node evaluates itself. It responds with 204, or with 503 and reasons.
Answer ask_health(const Terminal& terminal, const Endpoint& at, const std::string& path, Millis timeout) {
  const auto response = fetch(at, request_for(terminal, path), timeout);
  if (!response) return {false, exit_of(response.error()), response.error().text};
  if (response->status == 204) return {true, ok, ""};
  if (response->status != 503) return {false, failed, problem_text(*response)};
  const Json body = Json::parse(response->body, nullptr, false);
  std::string reasons;
  if (body.is_object() && body.contains("reasons"))
    for (const Json& reason : body["reasons"])
      reasons += (reasons.empty() ? "" : "; ") + reason.get<std::string>();
  return {false, ok, "not ready: " + (reasons.empty() ? "the node gave no reason" : reasons)};
}

// Returns /v1/members as JSON, or the error.
Result<Json, Answer> read_members(const Terminal& terminal, const Endpoint& at, Millis timeout) {
  using Read = Result<Json, Answer>;
  const auto response = fetch(at, request_for(terminal, "/v1/members"), timeout);
  if (!response)
    return Read(Read::in_place_error, Answer{false, exit_of(response.error()), response.error().text});
  if (response->status != 200)
    return Read(Read::in_place_error, Answer{false, failed, problem_text(*response)});
  return Read(Read::in_place_value, Json::parse(response->body));
}

// Whether `wanted` members are alive with their apps up. A member without an app, which only forwards, counts
// too.
Answer ask_members(const Terminal& terminal, const Endpoint& at, std::int64_t wanted, Millis timeout) {
  const auto page = read_members(terminal, at, timeout);
  if (!page) return page.error();
  std::int64_t ready = 0;
  std::string down;
  for (const Json& member : page->at("members")) {
    if (member.at("status") != "alive") continue;
    if (member.at("app") == "down")
      down += (down.empty() ? "; the app is down on " : ", ") + member.at("name").get<std::string>();
    else
      ++ready;
  }
  return {ready >= wanted, ok,
          std::to_string(ready) + " of " + std::to_string(wanted) + " members are ready" + down};
}

// Whether the node is ready, suspects no member, and has seen no change of members or ring for stable_time.
class Stability {
 public:
  Answer ask(const Terminal& terminal, const Endpoint& at, Millis timeout) {
    const Instant now = terminal.now();
    if (Answer ready = ask_health(terminal, at, "/v1/readyz", timeout); !ready.yes) return unstable(ready);
    const auto page = read_members(terminal, at, timeout);
    if (!page) return unstable(page.error());
    std::string seen = page->at("checksum");
    for (const Json& member : page->at("members")) {
      if (member.at("status") == "suspect")
        return unstable({false, ok, member.at("name").get<std::string>() + " is suspect"});
      seen += member.at("in_ring").get<bool>() ? '1' : '0';
    }
    if (std::exchange(seen_, seen) != seen) since_ = now;
    return {now - since_ >= stable_time, ok,
            "members or ring changed less than " + print_duration(stable_time) + " ago"};
  }

 private:
  Answer unstable(Answer answer) {
    seen_.clear();
    return answer;
  }

  std::string seen_;
  Instant since_{};
};

using Condition = std::function<Answer(const Endpoint&, Millis timeout)>;
Condition parse_condition(const Terminal& terminal, const std::string& text) {
  if (text == "stable")
    return [&terminal, stability = Stability()](const Endpoint& at, Millis timeout) mutable {
      return stability.ask(terminal, at, timeout);
    };
  if (text == "ready" || text == "outbound")
    return [&terminal, path = text == "ready" ? "/v1/readyz" : "/v1/outboundz"](
               const Endpoint& at, Millis timeout) { return ask_health(terminal, at, path, timeout); };
  const auto count = parse_integer(text.starts_with("members=") ? text.substr(8) : "");
  if (!count || *count < 1)
    throw Stop(usage, "--for takes ready, outbound, stable or members=N, not '" + text + "'");
  return [&terminal, wanted = *count](const Endpoint& at, Millis timeout) {
    return ask_members(terminal, at, wanted, timeout);
  };
}

std::string label_lines(const Json& self) {
  std::string out;
  for (const auto& [key, value] : self.at("labels").items())
    out += key + "=" + value.get<std::string>() + "\n";
  return out;
}

int get_labels(Terminal& terminal, const Arguments& arguments) {
  const Json self = Json::parse(ask(terminal, arguments, "/v1/self"));
  const Json& labels = self.at("labels");
  if (arguments.words.size() == 1) {
    print(terminal, arguments, labels.dump(), "", [&] { return label_lines(self); });
    return ok;
  }
  const std::string& key = arguments.words[1];
  if (!labels.contains(key)) throw Stop(not_found, "the node has no label '" + key + "'");
  terminal.out << labels.at(key).get<std::string>() << "\n";
  return ok;
}

// Reports whether the members that responded agree. Empty for a cluster of one member.
std::string agreement_of(const Json& cluster) {
  if (cluster.at("asked") == 1) return {};
  std::vector<std::string> answered;
  for (const Json& member : cluster.at("members"))
    if (!member.at("report").is_null()) answered.push_back(member.at("report").at("self").dump());
  return "\n" + compare(answered).text + cluster.at("answered").dump() + " of " + cluster.at("asked").dump() +
         " members answered\n";
}

std::string change_line(const Json& change) {
  const auto text = [&](const char* name) { return change.at(name).get<std::string>(); };
  return text("option") + ": " + text("from") + " -> " + text("to") + " (" + text("origin") + ")\n";
}

}  // namespace

int status(Terminal& terminal, const Arguments& arguments) {
  std::vector<std::string> all{ask(terminal, arguments, "/v1/self")};
  for (const std::string& word : arguments.words) {
    const auto address = api_endpoint(terminal, arguments, word);
    if (!address) throw Stop(usage, "'" + word + "' is not an API address: " + address.error());
    all.push_back(ask(*address, request_for(terminal, "/v1/self")));
  }
  if (for_people(arguments) && all.size() == 1) {
    terminal.out << render_self(all.front())
                 << agreement_of(Json::parse(ask(terminal, arguments, "/v1/cluster")));
    return ok;
  }
  const Agreement agreement = compare(all);
  if (!for_people(arguments))
    for (const std::string& json : all) print(terminal, arguments, json, "", {});
  else
    terminal.out << render_self(all.front()) << (all.size() > 1 ? "\n" + agreement.text : "");
  return agreement.agrees ? ok : failed;
}

int health(Terminal& terminal, const Arguments& arguments) {
  const Answer answer = ask_health(terminal, api_address(terminal, arguments), "/v1/readyz", ask_timeout);
  if (!answer.yes) throw Stop(answer.exit == ok ? failed : answer.exit, answer.text);
  print(terminal, arguments, R"({"ready":true})", "", [] { return "ready\n"; });
  return ok;
}

int wait(Terminal& terminal, const Arguments& arguments) {
  const Endpoint at = api_address(terminal, arguments);
  const Condition condition = parse_condition(terminal, arguments.get("--for").value_or("ready"));
  const Millis patience = arguments.duration("--timeout", Millis{30'000});
  const Instant deadline = terminal.now() + patience;
  std::string told;
  for (;;) {
    const auto left = std::chrono::ceil<Millis>(deadline - terminal.now());
    const Answer answer = condition(at, std::clamp(left, Millis{1}, ask_timeout));
    if (answer.yes) return ok;
    if (std::exchange(told, answer.text) != answer.text)
      terminal.err << "waiting: " << answer.text << "\n" << std::flush;
    if (terminal.now() + poll_interval >= deadline)
      throw Stop(timed_out, "gave up after " + print_duration(patience) + ": " + answer.text);
    terminal.sleep(poll_interval);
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
  const std::string self = tell(terminal, arguments, "PATCH", "/v1/self", Json{{"labels", wanted}}.dump());
  print(terminal, arguments, self, "", [&] { return label_lines(Json::parse(self)); });
  return ok;
}

int weight(Terminal& terminal, const Arguments& arguments) {
  const auto wanted = parse_integer(arguments.words[0]);
  if (!wanted) throw Stop(usage, "the weight must be a whole number, not '" + arguments.words[0] + "'");
  const std::string self = tell(terminal, arguments, "PATCH", "/v1/self", Json{{"weight", *wanted}}.dump());
  print(terminal, arguments, self, "",
        [&] { return "the weight is " + Json::parse(self).at("weight").dump() + "; keys are moving\n"; });
  return ok;
}

int reload(Terminal& terminal, const Arguments& arguments) {
  const std::string body = tell(terminal, arguments, "POST", "/v1/reload");
  print(terminal, arguments, body, "", [&] {
    const Json done = Json::parse(body);
    std::string out;
    for (const Json& change : done.at("applied")) out += "applied        " + change_line(change);
    for (const Json& change : done.at("needs_restart")) out += "needs restart  " + change_line(change);
    return out.empty() ? "no setting has changed; keys and tokens were read again\n" : out;
  });
  return ok;
}

int log_level(Terminal& terminal, const Arguments& arguments) {
  const std::string body =
      tell(terminal, arguments, "PUT", "/v1/log-level", Json{{"level", arguments.words[0]}}.dump());
  print(terminal, arguments, body, "", [&] {
    const Json done = Json::parse(body);
    return "the log level is " + done.at("level").get<std::string>() + ", it was " +
           done.at("before").get<std::string>() + "\n";
  });
  return ok;
}

}  // namespace ringside::cli
