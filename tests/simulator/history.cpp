#include "tests/simulator/history.hpp"

#include <algorithm>
#include <array>
#include <charconv>

namespace ringside::simulator {

Id id_in(std::string_view text) {
  Id id = 0;
  std::from_chars(text.data(), text.data() + text.size(), id);
  return id;
}

bool Call::has_failed() const {
  if (!response.is_complete) return true;
  const auto is = [this](std::string_view start) { return request.starts_with(start); };
  if (is("PUT /v1.0/actors/"))  // all apps with the actor's type may be out
    return response.status != 200 && response.body.find("no app in the cluster has") == std::string::npos;
  if (response.status == 404)
    return !is("GET /v1/state/") && !is("GET /v1/stream/") && !is("GET /v1/items/") &&
           !is("GET /v1/steps/") && !is("DELETE /v1/messages/") && !is("DELETE /v1/pauses");
  if (response.status == 412) return !is("PUT /v1/state/");
  return response.fields.contains("ringside-error");
}

Operation::Promise Call::promise() const {
  using enum Operation::Promise;
  return response.is_success() ? arrives : had_no_effect() ? never_arrives : none;
}

Operation& History::add(Operation operation) {
  operation.id = operations.size() + 1;
  operation.began = now();
  return operations.emplace_back(std::move(operation));
}

Run& History::add(Run run) {
  run.id = runs.size() + 1;
  run.span.begin = now();
  return runs.emplace_back(std::move(run));
}

Call& History::call(Call about, Endpoint to, const HttpMessage& request, Duration max_wait) {
  Call& made = calls.emplace_back(std::move(about));
  made.request = request.method + " " + request.target;
  if (made.operation != 0) made.may_fail |= operation(made.operation).may_fail;
  made.span.begin = now();
  made.response = fetch(to, request, max_wait);
  made.span.end = now();
  return made;
}

bool History::has_fault(Span span, const std::function<bool(const Fault&)>& is_such, Duration healing) const {
  return std::ranges::any_of(faults, [&](const Played& each) {
    return is_such(each.fault) && span.overlaps({each.span.begin, each.span.end + healing});
  });
}

bool History::has_failure(Span span) const {
  return has_fault(span, [](const Fault& fault) { return !fault.is_planned(); });
}

bool History::has_failure_of_members(Span span) const {
  return has_fault(span, [](const Fault& fault) { return !fault.is_planned() && !fault.is_of_store(); });
}

bool History::is_calm(Span span) const {
  return !has_fault(span, [](const Fault&) { return true; });
}

bool History::has_move(Span span) const {
  return std::ranges::any_of(ring_changes, [&](const auto& change) {
    return span.overlaps({change.first - 1s, change.first + 1s});
  });
}

std::string History::story_of(const Violation& violation) const {
  using std::to_string;
  constexpr std::array kinds = {"POST",           "GET",   "GET",   "PUT", "message", "alarm", "open",
                                "socket message", "close", "resume"};
  const Span shown{violation.at - 6s, violation.at + 1s};
  std::multimap<Time, std::string> lines;
  const auto add_line = [&](Span span, const std::string& text) {
    lines.emplace(span.begin, seconds(span.begin) + " to " +
                                  (span.end == forever ? "no end" : seconds(span.end)) + "  " + text);
  };
  for (const Played& each : faults)
    if (each.span.begin < shown.end) add_line(each.span, "FAULT " + describe(each.fault));
  for (const auto& [at, member] : ring_changes)
    if (shown.overlaps({at, at}))
      lines.emplace(at, seconds(at) + "            " + member + " has a new ring");
  for (const Call& each : calls) {
    if (each.key != violation.key || !shown.overlaps(each.span)) continue;
    std::string text = each.request + " at " + each.entry + ": " + each.response.outcome();
    if (each.response.is_success() && id_in(each.response.body) != 0 && each.operation != 0)
      text += ", value " + to_string(id_in(each.response.body));
    if (const auto owner = each.response.field("ringside-owner"); !owner.empty()) text += ", owner " + owner;
    add_line(each.span, text);
  }
  for (const Run& each : runs) {
    const Operation& of = operations[each.operation - 1];
    if (of.key != violation.key || !shown.overlaps(each.span)) continue;
    add_line(each.span, "  run " + to_string(each.id) + " of " + kinds[static_cast<std::size_t>(of.kind)] +
                            " " + to_string(of.id) + " at " + (each.host.empty() ? "a client" : each.host) +
                            " sees " + to_string(each.saw) + ", responds " + to_string(each.status));
  }
  std::string story;
  for (const auto& [at, line] : lines) story += line + "\n";
  return story;
}

}  // namespace ringside::simulator
