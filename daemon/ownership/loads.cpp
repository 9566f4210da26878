// Chooses a member with spare capacity for a new key or request, from the loads that members have reported.
#include "daemon/ownership/loads.hpp"

#include <algorithm>
#include <array>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::ownership {
namespace {

std::uint64_t weight_of(const ring::Server& server) {
  return static_cast<std::uint64_t>(server.weight);
}

bool has_refused(const Loads::Question& question, const ring::Server& server) {
  return std::ranges::find(question.refused, server.address) != question.refused.end();
}

// The result is capped just below `no_bound`.
std::uint32_t divide_rounding_up(std::uint64_t dividend, std::uint64_t divisor) {
  return static_cast<std::uint32_t>(
      std::min<std::uint64_t>((dividend + divisor - 1) / divisor, no_bound - 1));
}

}  // namespace

std::string to_text(Load load) {
  return std::to_string(load.keys) + " " + std::to_string(load.requests);
}

// Any further words are ignored, so that later versions can add some. The limit keeps sums and products of
// loads within 64 bits.
std::optional<Load> read_load(std::string_view text) {
  constexpr std::int64_t max_count = 1 << 24;
  const auto keys = parse_integer(take_until(text, ' ')), requests = parse_integer(take_until(text, ' '));
  if (!keys || !requests || std::min(*keys, *requests) < 0 || std::max(*keys, *requests) > max_count)
    return std::nullopt;
  return Load{static_cast<std::uint32_t>(*keys), static_cast<std::uint32_t>(*requests)};
}

void Loads::report(std::string_view address, Load load) {
  loads_by_address_.insert_or_assign(std::string(address), load);
}

void Loads::keep_only(const ring::Snapshot& ring) {
  boost::unordered::erase_if(loads_by_address_,
                             [&](const auto& item) { return !ring.find_address(item.first); });
}

std::optional<Load> Loads::load_of(const Question& question, const ring::Server& server) const {
  if (server.address == question.self) return question.own;
  const auto found = loads_by_address_.find(server.address);
  return found == loads_by_address_.end() ? std::nullopt : std::optional(found->second);
}

// A member that hasn't reported its load counts as empty, so that new members get tried.
std::optional<Choice> Loads::begin(const Question& question, bool may_keep, std::uint32_t margin, Rng& rng) {
  const auto servers = question.ring.servers();
  const auto self = may_keep ? question.ring.find_address(question.self) : std::nullopt;
  const bool is_last_offer = question.refused.size() >= limits::room_offers;
  if (self ? is_last_offer : question.refused.size() > limits::room_offers) return std::nullopt;

  std::uint64_t all_keys = 0, all_weights = 0, candidates = 0, ties = 0;
  std::uint64_t lightest_keys = 0, weight = 0;  // of the lightest candidate
  MemberId lightest{};
  for (std::uint32_t i = 0; i < servers.size(); ++i) {
    const std::uint64_t keys = load_of(question, servers[i]).value_or(Load()).keys;
    all_keys += keys;
    all_weights += weight_of(servers[i]);
    if (servers[i].address == question.self || has_refused(question, servers[i])) continue;
    const auto order = candidates++ == 0
                           ? std::strong_ordering::less
                           : (keys + 1) * weight <=> (lightest_keys + 1) * weight_of(servers[i]);
    if (std::is_gt(order)) continue;
    ties = std::is_lt(order) ? 1 : ties + 1;
    if (rng.below(ties) == 0)
      std::tie(lightest, lightest_keys, weight) = std::tuple(MemberId{i}, keys, weight_of(servers[i]));
  }
  if (candidates == 0) return std::nullopt;

  // Both are numbers of keys for a member of weight `of`, scaled by all_weights.
  const auto mean = [&](std::uint64_t of) { return all_keys * of; };
  const auto slack = [&](std::uint64_t of) { return std::max(margin * all_weights, mean(of) / 10); };
  Choice choice{lightest};
  if (self) {
    const std::uint64_t own = question.own.keys + 1ULL, own_weight = weight_of(question.ring.server(*self));
    const bool is_above = own * all_weights > mean(own_weight) + slack(own_weight);
    const bool is_below = lightest_keys * all_weights + slack(weight) < mean(weight);
    // The other member must still have the lower load after it has taken the key.
    choice.bound = divide_rounding_up(own * weight, own_weight) - 1;
    if ((!is_above && !is_below) || lightest_keys >= choice.bound) return std::nullopt;
  } else if (!is_last_offer && candidates > 1) {
    choice.bound = divide_rounding_up(mean(weight) + slack(weight), all_weights);
  }
  ++loads_by_address_[question.ring.server(lightest).address].keys;
  return choice;
}

// Members that haven't reported their load are left out of the mean, unless they are candidates for this
// request. In a large cluster they would otherwise drag the mean down.
std::optional<Choice> Loads::spill(const Question& question, std::string_view key) const {
  std::array<MemberId, limits::spill_members> buffer;
  const auto order = std::span(buffer).first(question.ring.owners(key, buffer));
  if (order.empty() || question.refused.size() > order.size()) return std::nullopt;

  const auto next = std::ranges::find_if(
      order, [&](MemberId id) { return !has_refused(question, question.ring.server(id)); });
  if (next == order.end()) {
    return Choice{*std::ranges::min_element(order, {}, [&](MemberId id) {
      const ring::Server& server = question.ring.server(id);
      const auto load = load_of(question, server);
      return load ? load->requests * 1000ULL / weight_of(server) : UINT64_MAX;
    })};
  }
  std::uint64_t requests = 1, weights = 0;
  for (const ring::Server& server : question.ring.servers()) {
    const auto load = load_of(question, server);
    if (load) weights += weight_of(server);
    requests += load.value_or(Load()).requests;
  }
  for (const MemberId id : order)
    if (!load_of(question, question.ring.server(id))) weights += weight_of(question.ring.server(id));
  return Choice{*next,
                divide_rounding_up(limits::spill_percent * requests * weight_of(question.ring.server(*next)),
                                   100 * weights)};
}

}  // namespace ringside::ownership
