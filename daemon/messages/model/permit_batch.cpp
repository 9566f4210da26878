#include "daemon/messages/model/permit_batch.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

// Neither an address nor a queue's name can contain a space or a line break.
std::string to_string(const PermitBatch& batch) {
  std::string text;
  const auto add_line = [&text](std::string_view kind, std::string_view name,
                                std::initializer_list<std::int64_t> numbers) {
    text.append(kind).append(" ").append(name);
    for (const std::int64_t number : numbers) text.append(" ").append(std::to_string(number));
    text += '\n';
  };
  add_line("from", batch.from,
           {batch.ring, batch.number, batch.acknowledged, batch.report, batch.is_report_complete,
            batch.asks_for_report});
  for (const PermitClaim& each : batch.claims)
    add_line("claim", each.queue, {each.held, each.wanted, each.unused, each.pause.count()});
  for (const PermitGrant& each : batch.grants) add_line("grant", each.queue, {each.count});
  return text;
}

// Unknown lines and extra fields are ignored, so that a later version can add some.
std::optional<PermitBatch> parse_permit_batch(std::string_view text) {
  PermitBatch batch;
  bool is_valid = true;
  while (!text.empty()) {
    std::string_view line = take_until(text, '\n');
    const auto number = [&](std::int64_t most = INT32_MAX) {
      const std::int64_t value = integer_or(take_until(line, ' '), -1);
      is_valid = is_valid && value >= 0 && value <= most;
      return value;
    };
    const std::string_view kind = take_until(line, ' ');
    std::string name(take_until(line, ' '));
    if (kind == "claim") {
      batch.claims.push_back({std::move(name), number(), number(), number(),
                              Millis(number(Millis(limits::queue_pause_max).count()))});
    } else if (kind == "grant") {
      batch.grants.push_back({std::move(name), number()});
    } else if (kind == "from") {
      batch.from = std::move(name);
      batch.ring = static_cast<std::uint32_t>(number(UINT32_MAX));
      for (std::int64_t* field : {&batch.number, &batch.acknowledged, &batch.report})
        *field = number(INT64_MAX);
      for (bool* flag : {&batch.is_report_complete, &batch.asks_for_report}) *flag = number(1) == 1;
    }
  }
  if (!is_valid || batch.from.empty()) return std::nullopt;
  return batch;
}

}  // namespace ringside::messages
