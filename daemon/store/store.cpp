#include "daemon/store/store.hpp"

#include <algorithm>
#include <iterator>
#include <random>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/store/engines.hpp"
#include "proto/http/message.hpp"

namespace ringside::store {
namespace {

using state::Obstacle;
using state::Written;

Answer<std::vector<Written>> write_apart(std::span<const state::Write> writes,
                                         const WriteTogether& together) {
  auto all = together(writes);
  if (all || all.error().obstacle == Obstacle::none) return all;
  if (writes.size() == 1) return std::vector{not_written(all.error())};
  auto first = write_apart(writes.first(writes.size() / 2), together);
  if (!first) return first;
  auto second = write_apart(writes.subspan(writes.size() / 2), together);
  if (!second) return second;
  std::ranges::move(*second, std::back_inserter(*first));
  return first;
}

}  // namespace

Written not_written(const Failure& failure) {
  Written result;
  result.obstacle = failure.obstacle;
  result.cause = failure.text;
  return result;
}

Answer<std::vector<Written>> write_batch(Store& store, std::span<const state::Write> writes,
                                         const WriteTogether& together) {
  auto results = write_apart(writes, together);
  if (!results) return results;
  std::vector<std::string_view> unwritten;
  for (std::size_t i = 0; i < writes.size(); ++i)
    if (!(*results)[i].stored) unwritten.push_back(writes[i].key);
  if (unwritten.empty()) return results;
  auto rows = store.read(unwritten);
  if (!rows) return std::move(rows).error();
  auto row = rows->begin();
  for (std::size_t i = 0; i < writes.size(); ++i) {
    Written& result = (*results)[i];
    if (result.stored) continue;
    result.now = std::move(*row++);
    // A trigger has skipped the row. Treating that as a conflict would retry the request forever.
    if (result.obstacle == Obstacle::none && result.now.version == writes[i].was) {
      result.obstacle = Obstacle::rejected;
      result.cause =
          "the database has skipped the row without an error; check the triggers of ringside_state";
    }
  }
  return results;
}

std::string key_text(std::string_view key) {
  std::string text;
  http::encode_value(key, text);
  return text;
}

std::string key_of(std::string_view text) {
  return http::percent_decode(text).value_or(std::string(text));  // fallback: a row of another program
}

std::string new_id() {
  std::random_device device;
  return hex((std::uint64_t{device()} << 32) | device(), 16);
}

Answer<void> check_tables(const std::string& where, int its_format, std::string_view its_app,
                          const std::string& app) {
  if (its_format > format)
    return Failure{where + " has state of format " + std::to_string(its_format) +
                       ", and this ringside knows " + std::to_string(format) + "; update this ringside",
                   true};
  if (!app.empty() && !its_app.empty() && its_app != app)
    return Failure{where + " has the state of the app '" + std::string(its_app) + "', and this one is '" +
                       app + "'; give each app a store of its own (state.store)",
                   true};
  return {};
}

Answer<std::unique_ptr<Store>> open(const Options& options) {
  constexpr std::string_view file = "file:";
  if (options.where.starts_with(file)) return open_file(options.where.substr(file.size()), options);
  return open_postgres(options.where, options);
}

}  // namespace ringside::store
