// The data behind GET /v1/stats: requests per owner, hot keys and slow keys. Each worker counts separately,
// and the counts are summed on request. Also declares the reports that members exchange for GET /v1/cluster,
// which include these keys, and for GET /v1/keys/{key}.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/api/key_activity.hpp"
#include "daemon/base/result.hpp"

namespace ringside::api {

struct HotKey {
  std::string key;          // the key's first bytes, at most limits::hot_key_bytes
  std::uint64_t bytes = 0;  // length of the whole key
  std::uint64_t count = 0;  // estimated number of sampled requests with this key; never too low
  std::uint64_t error = 0;  // the most by which `count` may be too high
};
struct Stats {
  std::map<std::string, std::uint64_t> owners;  // number of requests sent to each owner, by its address
  std::vector<HotKey> hot_keys;                 // unordered
  std::uint64_t counted = 0;                    // requests sampled for hot_keys
  KeyLoads key_loads{};                         // only keys with at least one request
  std::optional<KeyInquiry> inquiry{};          // if the caller sets this, key_loads covers only that key
};

// Adds one worker's owners and hot keys to the sum.
void add(Stats& sum, const Stats& one);

// To serve GET /v1/cluster, a node asks the other members for their report(). It calls this endpoint of the
// TChannel service `ringside` (proto/README.md).
inline constexpr std::string_view report_endpoint = "/report";

// Returns this member's report as JSON: the body of GET /v1/self, the traffic since startup, and the hottest
// and slowest keys.
[[nodiscard]] std::string report(const Context&, const Stats&);

struct MemberReport {
  std::string address;
  std::optional<std::string> report{};  // the member's report() JSON; nullopt: no response
};
// The response to GET /v1/cluster, which lists all members in the view. `reports` has one item for each
// member that was asked.
[[nodiscard]] Response cluster_answer(const View&, std::span<const MemberReport> reports);

// For GET /v1/keys/{key}, a node asks the other members for their key_report() at this endpoint.
inline constexpr std::string_view key_endpoint = "/key";
// After erasing a key, its owner calls this endpoint of the other members, which then erase its obs::TurnDetails.
inline constexpr std::string_view erased_key_endpoint = "/erased-key";

// For GET /v1/failed-turns, a node asks the other members for their failed_turns_report() at this endpoint.
inline constexpr std::string_view failed_turns_endpoint = "/failed-turns";
// Returns the failed turns in Stats::inquiry, which must be a query for all keys, as JSON.
[[nodiscard]] std::string failed_turns_report(const View&, const Stats&);
[[nodiscard]] Response failed_turns_answer(const View&, std::span<const MemberReport>);

// The body of a call to key_endpoint, erased_key_endpoint or past_owner_endpoint.
struct KeyReportRequest {
  std::string key;
  WallTime at{};             // only for past_owner_endpoint (ring_history.hpp)
  bool has_details = false;  // only for key_endpoint, as in KeyInquiry
  bool is_prefix = false;    // only for erased_key_endpoint, as in obs::ErasedKeys
};
[[nodiscard]] std::string to_json(const KeyReportRequest&);
[[nodiscard]] std::optional<KeyReportRequest> read_key_report_request(std::string_view json);

// Returns what this member knows about the key in Stats::inquiry, as JSON. Stats::inquiry must be set.
[[nodiscard]] std::string key_report(const View&, const Stats&);
// The response to GET /v1/keys/{key}. `alarm` is the time of the key's alarm in the store (the epoch if there
// is no alarm), or the reason why that time is unknown.
[[nodiscard]] Response key_answer(const View&, const KeyReportRequest&,
                                  const Result<WallTime, std::string>& alarm, std::span<const MemberReport>);

}  // namespace ringside::api
