#include "daemon/config/queues.hpp"

#include <algorithm>

#include "daemon/base/queue_names.hpp"
#include "daemon/base/text.hpp"
#include "daemon/config/yaml.hpp"

namespace ringside::config {
namespace {

constexpr std::size_t most_queue_limits = 1000;  // each delivery searches the list
constexpr std::int64_t largest_queue_limit = 1'000'000;
constexpr Millis longest_rate_period = std::chrono::hours(24);

// Returns 0 unless the text is a number in the allowed range.
std::int64_t limit_number(std::string_view text) {
  const std::int64_t number = integer_or(text, 0);
  return number >= 1 && number <= largest_queue_limit ? number : 0;
}

void read_queue_field(ListReader& reader, QueueLimit& limit, const std::string& name,
                      const YAML::Node& value) {
  const std::string text = value.IsScalar() ? value.Scalar() : "",
                    range = "a number from 1 to " + std::to_string(largest_queue_limit);
  const auto refuse = [&](const std::string& expected, const std::string& suggestion) {
    reader.refuse(value.Mark(),
                  name + ": expected " + expected + (text.empty() ? "" : ", not " + quote(text)), suggestion);
  };
  if (name == "match") {
    if (!is_queue_pattern(text))
      return refuse("a queue's name, or a prefix followed by *", R"(e.g. emails or "export:*")");
    if (text.starts_with('/'))
      return refuse("a queue's name",
                    "a job's default queue is the first segment of its path, without slashes");
    if (text.starts_with(own_queue_prefix))
      return reader.refuse(value.Mark(), "match: ringside's own queues cannot be limited",
                           "remove the entry");
    limit.match = text;
  } else if (name == "concurrency") {
    limit.concurrency = limit_number(text);
    if (limit.concurrency == 0) refuse(range, "to stop a queue, use `ringside queues --pause`");
  } else {
    std::string_view period = text;
    limit.rate = limit_number(take_until(period, '/'));
    const auto parsed = parse_duration(period == "s" || period == "m" || period == "h" || period == "d"
                                           ? "1" + std::string(period)
                                           : std::string(period));
    if (limit.rate == 0 || !parsed || *parsed == Millis::zero() || *parsed > longest_rate_period)
      return refuse(range + ", a slash, and a duration of up to 24h", "e.g. 100/1m or 5/1s");
    limit.period = *parsed;
  }
}

// Whether every queue that `later` matches is also matched by `earlier`.
bool shadows(std::string_view earlier, std::string_view later) {
  return !later.empty() && matches_queue(earlier, later);
}

}  // namespace

Found<QueueLimits> read_queue_limits(const YAML::Node& node) {
  ListReader reader{.path = "queues",
                    .noun = "limit",
                    .example = R"({match: "export:*", concurrency: 5, rate: 100/1m})",
                    .keys = {"match", "concurrency", "rate"}};
  if (!reader.expect_list(node)) return reader.problems;
  if (node.size() > most_queue_limits) {
    reader.refuse(node.Mark(), "at most " + std::to_string(most_queue_limits) + " limits are allowed",
                  R"(one entry such as "export:*" covers any number of queues)");
    return reader.problems;
  }
  QueueLimits all;
  for (const auto& item : node) {
    QueueLimit limit;
    const auto given =
        reader.read_item(item, [&](const std::string& name, const YAML::Mark&, const YAML::Node& value) {
          read_queue_field(reader, limit, name, value);
        });
    const auto earlier =
        std::ranges::find_if(all, [&](const QueueLimit& each) { return shadows(each.match, limit.match); });
    if (item.IsMap() && !given.contains("match"))
      reader.refuse(item.Mark(), "has no match", "e.g. " + reader.example);
    else if (item.IsMap() && !given.contains("concurrency") && !given.contains("rate"))
      reader.refuse(item.Mark(), "has neither a concurrency nor a rate", "e.g. " + reader.example);
    else if (earlier != all.end())
      reader.refuse(item.Mark(), "never applies, because " + quote(earlier->match) + " matches first",
                    earlier->match == limit.match ? "merge the two entries" : "move it above that entry");
    all.push_back(std::move(limit));
  }
  if (!reader.problems.empty()) return reader.problems;
  return all;
}

const QueueLimit* find_queue_limit(const QueueLimits* limits, std::string_view queue) {
  if (limits == nullptr) return nullptr;
  const auto found =
      std::ranges::find_if(*limits, [&](const QueueLimit& each) { return matches_queue(each.match, queue); });
  return found == limits->end() ? nullptr : &*found;
}

std::string print_rate(const QueueLimit& limit) {
  return std::to_string(limit.rate) + "/" + print_duration(limit.period);
}

}  // namespace ringside::config
