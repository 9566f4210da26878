// Renders the API's JSON as tables and text for people. A turn is the exclusive right to handle a request for
// a key.
#include "daemon/cli/render.hpp"

#include <algorithm>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"

namespace ringside::cli {
namespace {

// Joins an array of strings with commas. Returns `otherwise` if the array is empty.
std::string join_or_default(const Json& list, const char* otherwise) {
  return list.empty() ? otherwise : joined(list.get<std::vector<std::string>>(), ", ");
}

std::string member_status(const Json& member) {
  if (member.contains("not_serving")) return "not serving";
  if (member.value("damped", false)) return "damped";
  return member.value("unreachable", false) ? "unreachable" : text_at(member, "status");
}

std::string member_app(const Json& member) {
  return member.at("app") == "unknown" ? "-" : text_at(member, "app");
}

std::string member_share(const Json& member) {
  const bool has_keys = member.at("in_ring").get<bool>() && !member.contains("not_serving");
  return has_keys ? percent(member.at("share").get<double>()) : "-";
}

std::string member_labels(const Json& member) {
  return joined(member.at("labels").items(), ",",
                [](const auto& label) { return label.key() + "=" + std::string(label.value()); });
}

std::string render_explanation(const Json& why) {
  const auto mark = [&](const Json& point) { return point.at("position") == why.at("position") ? ">" : ""; };
  const auto share = [&](const Json& point) {
    return percent(why.at("shares").at(text_at(point, "member")).get<double>());
  };
  const std::string out =
      "\n" + printable(text_at(why, "why")) + "\n\n" +
      table_of(why.at("around"),
               {{"", mark}, {"POINT", "position"}, {"HASH", "hash"}, {"MEMBER", "member"}}) +
      "\nnext members, each with its first point:\n" +
      table_of(why.at("walk"),
               {{"MEMBER", "member"}, {"POINT", "position"}, {"HASH", "hash"}, {"KEYS", share}});
  const Json& absent = why.at("not_in_ring");
  if (absent.empty()) return out;
  return out + "\nnot in the ring:\n" +
         table_of(absent, {{"NAME", "name"}, {"STATUS", "status"}, {"APP", "app"}, {"ADDRESS", "address"}});
}

std::string app_line(const Json& app) {
  if (app.at("address").is_null()) return "none, this node owns no keys";
  return text_at(app, "address") + ", " + text_at(app, "state") + " since " + text_at(app, "since") +
         (app.contains("reason") ? ": " + text_at(app, "reason") : "");
}

std::string health_line(const Json& health) {
  if (health.at("max") == 0) return "not kept";
  const std::string score = text_at(health, "score") + " of " + text_at(health, "max");
  if (health.at("score") == 0) return score + ", good";
  return score + ": this node is slow or poorly connected, so it waits longer before suspecting others";
}

// Lists the features that are not off.
std::string enabled_features_text(const Json& all) {
  std::string out;
  for (const auto& [name, how] : all.items())
    if (how != "off")
      out += (out.empty() ? "" : ", ") + name + (how == "on" ? "" : " " + how.get<std::string>());
  return out.empty() ? "no optional features" : out;
}

std::string status_counts_text(const Json& counts) {
  std::string out;
  for (const auto& [status, count] : counts.items())
    if (count != 0) out += (out.empty() ? "" : ", ") + count.dump() + " " + status;
  return out.empty() ? "none" : out;
}

std::string duration_at(const Json& json, const char* field) {
  const std::chrono::duration<double, std::milli> time(json.at(field).get<double>());
  return print_measured(std::chrono::round<std::chrono::microseconds>(time));
}

// Returns the key of a `slow_keys` item, followed by "..." if the node has truncated it.
std::string slow_key_text(const Json& item) {
  return text_at(item, "key") + (item.at("bytes").get<std::size_t>() > limits::hot_key_bytes ? "..." : "");
}

std::string recent_load_line(const Json& recent) {
  if (recent.is_null()) return "no requests in the last few seconds";
  return plural(recent.at("requests").get<std::uint64_t>(), "request") + " in the last few seconds at " +
         text_at(recent, "node") + "; mean wait " + duration_at(recent, "waited_ms") + ", app " +
         duration_at(recent, "app_ms") + ", commit " + duration_at(recent, "commit_ms") + "; longest " +
         duration_at(recent, "longest_ms");
}

Column::Cell duration_cell(const char* field) {
  return [field](const Json& row) { return duration_at(row, field); };
}

std::string render_requests(const Json& requests) {
  return table_of(requests, {{"NODE", "node"},
                             {"STEP", "step"},
                             {"IN STEP", duration_cell("step_ms")},
                             {"AGE", duration_cell("age_ms")},
                             {"METHOD", "method"},
                             {"PATH", "path"},
                             {"REQUEST ID", "request_id"}});
}

std::string turn_status(const Json& turn) {
  return text_or(turn, "status", "-") + (turn.contains("error") ? " " + text_at(turn, "error") : "") +
         (turn.contains("replayed") ? " replayed" : "");
}

// Describes a trigger or an effect, such as "send account:7 /charge". Only the JSON output has the id.
std::string link_text(const Json& link) {
  std::string text = text_at(link, "kind");
  if (link.contains("key"))
    text += " " + text_at(link, "key") + (link.contains("key_truncated") ? "..." : "");
  if (link.contains("name")) text += " " + text_at(link, "name");
  return text;
}

std::string turn_trigger(const Json& turn) {
  return turn.contains("trigger") ? link_text(turn.at("trigger")) : "-";
}

std::string turn_effects(const Json& turn) {
  if (!turn.contains("effects")) return "-";
  return joined(turn.at("effects"), ", ", link_text) +
         (turn.contains("effects_omitted") ? " and " + text_at(turn, "effects_omitted") + " more" : "");
}

// Returns the start of an error response on one line, without the indentation of a stack trace or an HTML page.
std::string response_line(const Json& failure, std::size_t most = std::string::npos) {
  std::string line;
  for (const char c : text_or(failure, "response", "")) {
    const bool is_space = c == ' ' || c == '\t' || c == '\r' || c == '\n';
    if (!is_space || !line.ends_with(' ')) line += is_space ? ' ' : c;
  }
  if (line.size() <= most) return line;
  return std::string(without_split_character(std::string_view(line).substr(0, most))) + "...";
}

// `ringside messages --show` prints the whole response.
std::string cause_with_response(const Json& message) {
  constexpr std::size_t shown_bytes = 120;
  return text_or(message, "cause", "-") +
         (message.contains("response") ? ": " + response_line(message, shown_bytes) : "");
}

std::string render_failed_turns(const Json& turns) {
  std::vector<Column> columns({{"LAST", "at"},
                               {"COUNT", "count"},
                               {"KIND", "kind"},
                               {"PATH", "path"},
                               {"STATUS", turn_status},
                               {"NODE", "node"},
                               {"REQUEST ID", "request_id"},
                               {"TRIGGER", turn_trigger},
                               {"RESPONSE", [](const Json& turn) { return response_line(turn); }}});
  if (!turns.empty() && turns.front().contains("key")) columns.insert(columns.begin(), {"KEY", "key"});
  return table_of(turns, columns);
}

std::string render_turns(const Json& turns) {
  const auto version = [](const Json& turn) {
    if (turn.at("changed").is_null()) return std::string("maybe changed");
    return text_or(turn, "version", "-") + (turn.at("changed") == true ? " changed" : "");
  };
  return table_of(turns, {{"TIME", "at"},
                          {"KIND", "kind"},
                          {"METHOD", "method"},
                          {"PATH", "path"},
                          {"STATUS", turn_status},
                          {"TOOK", duration_cell("took_ms")},
                          {"WAITED", duration_cell("waited_ms")},
                          {"NODE", "node"},
                          {"VERSION", version},
                          {"REQUEST ID", "request_id"},
                          {"TRIGGER", turn_trigger},
                          {"EFFECTS", turn_effects}});
}

std::string render_key_summary(const Json& json) {
  const Json &state = json.at("state"), &errors = json.at("errors");
  std::vector<std::vector<std::string>> rows{
      {"key", text_at(json, "key")},
      {"value", errors.contains("state") ? "unknown: " + text_at(errors, "state") : render_value(state)}};
  for (const char* field : {"version", "type", "expires"})
    if (state.contains("value") && state.contains(field)) rows.push_back({field, text_at(state, field)});
  if (state.contains("changed"))
    rows.push_back({"written", text_at(state, "changed") + " (any part of the key)"});
  rows.push_back({"owner", text_or(json, "owner", "none")});
  rows.push_back({"pinned to", text_or(json, "pinned_to", "none")});
  rows.push_back({"alarm", json.contains("alarm_error") ? "unknown: " + text_at(json, "alarm_error")
                                                        : text_or(json, "alarm", "none")});
  rows.push_back({"now", text_at(json, "running") + " running, " + text_at(json, "waiting") + " waiting"});
  rows.push_back({"recent", recent_load_line(json.at("recent"))});
  if (!json.at("silent").empty()) rows.push_back({"no answer", join_or_default(json.at("silent"), "")});
  return table(rows);
}

}  // namespace

std::string render_members(const Json& members, bool wide) {
  std::vector<Column> columns{{"NAME", "name"},
                              {"STATUS", member_status},
                              {"APP", member_app},
                              {"ADDRESS", "address"},
                              {"KEYS", member_share}};
  // The KIND column is shown only in clusters with Ringpop nodes.
  if (std::ranges::any_of(members,
                          [](const Json& each) { return text_at(each, "kind").starts_with("ringpop"); }))
    columns.emplace_back("KIND", "kind");
  if (wide)
    columns.insert(columns.end(), {{"VERSION", "ringside_version"},
                                   {"RTT", "rtt"},
                                   {"FLAPS", "damp_score"},
                                   {"WEIGHT", "weight"},
                                   {"INCARNATION", "incarnation"}});
  columns.emplace_back("LABELS", member_labels);
  std::string text = table_of(members, columns);
  for (const Json& member : members)
    if (member.contains("not_serving"))
      text += "\n" +
              printable(text_at(member, "name") + " is not serving: " + text_at(member, "not_serving")) +
              "\n";
  return text;
}

std::string render_keyring(const Json& keyring) {
  const auto accepted = [](const Json& node) {
    return node.at("ok") == true ? join_or_default(node.at("keys"), "nothing")
                                 : "failed: " + text_at(node, "reason");
  };
  const auto primary = [](const Json& node) {
    return node.at("ok") == true ? text_at(node, "primary") : "-";
  };
  return table_of(keyring.at("nodes"), {{"NAME", "name"}, {"DIALS WITH", primary}, {"ACCEPTS", accepted}});
}

std::string render_lookup(const Json& json, std::size_t wanted) {
  const Json& owners = json.at("owners");
  std::string names;
  for (std::size_t i = 0; i < std::min(wanted, owners.size()); ++i)
    names += (i == 0 ? "" : ", ") + text_at(owners[i], "name");
  std::string out =
      printable(text_at(json, "key")) + " -> " + printable(names) + "  (hash " + text_at(json, "hash");
  if (wanted == 1 && owners.size() > 1) out += ", next " + printable(text_at(owners[1], "name"));
  out += ", version " + text_at(json, "version") + ")\n";
  if (json.contains("pinned_to"))
    out += "the key is pinned to " + printable(text_at(json, "pinned_to")) +
           " while it is in use, as far as this node knows\n";
  return json.contains("explain") ? out + render_explanation(json.at("explain")) : out;
}

std::string render_past_owner(const Json& json) {
  std::string out = printable(text_at(json, "key") + " -> " + text_or(json, "owner", "(none)") + "  (at " +
                              text_at(json, "at") + ", as recorded by " + text_at(json, "node") + ")") +
                    "\n";
  for (const Json& other : json.at("disagreeing"))
    out += printable(text_at(other, "node") + " considered " + text_or(other, "owner", "nobody")) +
           " the owner at that time\n";
  if (json.at("may_be_pinned") == true)
    out += "this was its owner on the ring; a route with pin may have pinned the key to another member\n";
  if (json.at("changes").empty())
    return out + "its owner has not changed since " + text_at(json, "known_since") + "\n";
  out += "\n" +
         table_of(json.at("changes"),
                  {{"TIME", "at"}, {"FROM", "from", "(none)"}, {"TO", "to", "(none)"}, {"CAUSE", "cause"}});
  const auto more = json.at("more").get<std::uint64_t>();
  return more == 0 ? out : out + "and " + plural(more, "later change") + "\n";
}

std::string render_value(const Json& item) {
  if (!item.contains("value")) return "none";
  const std::string value = item.at("value"), size = plural(item.at("bytes"), "byte");
  if (item.contains("value_encoding")) return "(" + size + ", not text)";
  if (value.empty()) return "(empty)";
  std::size_t shown = 400;
  if (value.size() <= shown) return value;
  while ((value[shown] & 0xC0) == 0x80) --shown;  // don't split a UTF-8 character
  return value.substr(0, shown) + "... (" + size + ")";
}

std::string render_messages(const Json& messages) {
  return table_of(messages, {{"KEY", "key"},
                             {"ID", "id"},
                             {"NAME", "name"},
                             {"RECEIVER", "receiver"},
                             {"PATH", "path"},
                             {"STATE", "state"},
                             {"DUE", "due"},
                             {"CAUSE", cause_with_response}});
}

std::string render_schedules(const Json& messages) {
  const auto schedule = [](const Json& message) {
    return message.contains("every") ? "every " + text_at(message, "every") : text_at(message, "cron");
  };
  return table_of(messages, {{"KEY", "key"},
                             {"ID", "id"},
                             {"NAME", "name"},
                             {"RECEIVER", "receiver"},
                             {"PATH", "path"},
                             {"SCHEDULE", schedule},
                             {"NEXT RUN", "due"},
                             {"STATE", "state"},
                             {"CAUSE", cause_with_response}});
}

std::string render_failures(const Json& json) {
  const auto of_example = [](std::string (*cell)(const Json&)) {
    return [cell](const Json& group) { return group.contains("example") ? cell(group.at("example")) : "-"; };
  };
  return table_of(json.at("failures"),
                  {{"QUEUE", "queue"},
                   {"CAUSE", "cause"},
                   {"FAILING", "failing"},
                   {"DEAD", "dead"},
                   {"EXAMPLE", of_example([](const Json& each) {
                      return text_at(each, "key") + " " + text_at(each, "id");
                    })},
                   {"RESPONSE", of_example([](const Json& each) { return response_line(each); })}}) +
         (json.at("incomplete") == true ? "only the largest groups are shown\n" : "");
}

std::string render_newest_failed_turns(const Json& json) {
  const Json& silent = json.at("silent");
  return render_failed_turns(json.at("failed_turns")) +
         (silent.empty() ? "" : "no answer from " + printable(join_or_default(silent, "")) + "\n");
}

std::string render_inspection(const Json& json, std::span<const InspectedList> of_features) {
  const Json &errors = json.at("errors"), &incomplete = json.at("incomplete");
  const auto section = [&](const std::string& title, const char* part, std::string (*render)(const Json&),
                           std::string_view command = {}) {
    const Json& items = json.at(part);
    std::string note = items.empty() ? " none" : "";
    if (std::count(incomplete.begin(), incomplete.end(), part) > 0)
      note = " there may be more; `ringside " + std::string(command) + "` lists them all";
    if (errors.contains(part)) note = " unknown: " + printable(text_at(errors, part));
    return "\n" + title + ":" + note + "\n" + (items.empty() ? "" : render(items));
  };
  std::string text = render_key_summary(json) +
                     section("running and waiting requests", "requests", render_requests) +
                     section("failed turns", "failed_turns", render_failed_turns) +
                     section("recent turns", "turns", render_turns) +
                     section("messages", "messages", render_messages, "messages");
  for (const InspectedList& list : of_features)
    text += section(list.name, list.name, list.render, list.command);
  return text;
}

std::string render_slow_keys(const Json& keys) {
  return table_of(keys, {{"KEY", slow_key_text},
                         {"NODE", "node"},
                         {"REQUESTS", "requests"},
                         {"WAITING", "waiting"},
                         {"RUNNING", "running"},
                         {"WAITED MS", "waited_ms"},
                         {"APP MS", "app_ms"},
                         {"COMMIT MS", "commit_ms"},
                         {"LONGEST MS", "longest_ms"}});
}

std::string render_long_waits(const Json& cluster) {
  const auto wait_of = [](const Json& json) {
    return json.is_object() ? json.value("longest_wait_ms", 0.0) : 0.0;
  };
  std::vector<std::vector<std::string>> rows;
  for (const Json& member : cluster.at("members")) {
    const Json& report = member.at("report");
    if (wait_of(report) < Millis(limits::long_wait).count()) continue;
    const Json& keys = report.at("slow_keys");
    const auto worst = std::ranges::max_element(keys, {}, wait_of);
    const bool has_key = worst != keys.end() && wait_of(*worst) == wait_of(report);
    rows.push_back({"warning", "requests" + (has_key ? " for " + quote(slow_key_text(*worst)) : "") +
                                   " have waited up to " + duration_at(report, "longest_wait_ms") + " at " +
                                   text_at(member, "name") + "; `ringside top` lists the slow keys"});
  }
  return table(rows);
}

std::string render_ring(const Json& json) {
  const Json& members = json.at("members");
  const std::string out =
      "version " + text_at(json, "version") + ", checksum " + text_at(json, "checksum") + ", " +
      plural(members.size(), "member") + ", " + text_at(json, "points") + " points each, hashed by " +
      text_at(json, "identity") + "\n\n" +
      table_of(
          members,
          {{"NAME", "name"}, {"ADDRESS", "address"}, {"WEIGHT", "weight"}, {"KEYS", percent_at("share")}});
  if (!json.contains("point_list")) return out;
  return out + "\nreplica checksum " + text_at(json, "replica_checksum") + "\n\n" +
         table_of(json.at("point_list"), {{"HASH", "hash"}, {"MEMBER", "member"}});
}

std::string render_partitions(const Json& json) {
  std::vector<std::vector<std::string>> rows{{"CHECKSUM", "COUNT", "MEMBERS"}};
  for (const Json& group : json.at("groups"))
    rows.push_back({text_at(group, "checksum"), std::to_string(group.at("members").size()),
                    join_or_default(group.at("members"), "none")});
  if (const Json& silent = json.at("silent"); !silent.empty())
    rows.push_back({"no answer", std::to_string(silent.size()), join_or_default(silent, "none")});
  const bool agree = json.at("agree") == true;
  std::string text =
      table(rows) +
      (agree ? "\nall members that responded see the same cluster\n"
             : "\nthe members see different clusters; if this lasts, use `ringside partitions --heal`\n");
  for (const Json& setting : json.value("settings", Json::array())) text += setting.get<std::string>() + "\n";
  return text;
}

std::string render_self(const Json& json) {
  const Json& ring = json.at("ring");
  std::string phase = text_at(json, "phase");
  if (json.contains("reason")) phase += ": " + text_at(json, "reason");
  std::vector<std::vector<std::string>> rows{
      {"node",
       text_at(json, "name") + " at " + text_at(json, "address") + ", cluster " + text_at(json, "cluster")},
      {"phase", phase},
      {"ring", "version " + text_at(ring, "version") + ", checksum " + text_at(ring, "checksum") + ", " +
                   plural(ring.at("members").get<std::size_t>(), "member") + ", " + text_at(ring, "points") +
                   " points each"},
      {"members", status_counts_text(json.at("membership").at("by_status")) + ", checksum " +
                      text_at(json.at("membership"), "checksum")},
      {"app", app_line(json.at("app"))},
      {"health", health_line(json.at("local_health"))},
      {"api", join_or_default(json.at("api_listeners"), "none")},
      {"process", "ringside " + text_at(json, "ringside_version") + ", pid " + text_at(json, "pid") +
                      ", up " + text_at(json, "uptime")},
  };
  if (json.contains("io")) rows.push_back({"io", text_at(json, "io")});
  if (json.contains("config_digest"))
    rows.push_back({"config", "digest " + text_at(json, "config_digest") + "; " +
                                  enabled_features_text(json.at("features"))});
  if (ring.at("members") == 0 && json.at("app").value("state", "") == "down")
    rows.push_back({"warning", "no member has an app that is up, so requests fail and messages wait"});
  for (const Json& warning : json.at("warnings")) rows.push_back({"warning", text_at(warning, "detail")});
  return table(rows);
}

Agreement compare(const Json& selves) {
  const auto ring = [](const Json& self) { return text_at(self.at("ring"), "checksum"); };
  const auto membership = [](const Json& self) { return text_at(self.at("membership"), "checksum"); };
  const bool agrees = std::ranges::all_of(selves, [&](const Json& self) {
    return ring(self) == ring(selves.front()) && membership(self) == membership(selves.front());
  });
  return {agrees, table_of(selves, {{"NODE", "name"}, {"RING", ring}, {"MEMBERSHIP", membership}}) +
                      (agrees ? "the nodes agree\n"
                              : "the nodes disagree; if this lasts for more than a few seconds, check that "
                                "they can connect to each other's peer address\n")};
}

}  // namespace ringside::cli
