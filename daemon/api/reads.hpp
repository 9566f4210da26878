// The API's endpoint handlers ("pages"); api.cpp has the table of routes. Used only inside api/.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#include "daemon/api/admin.hpp"
#include "daemon/api/api.hpp"
#include "daemon/api/query.hpp"
#include "daemon/ring/ranges.hpp"

namespace ringside::api {

// A handler's input. `rest` is the raw path after the route's prefix; empty if the route is not a prefix.
struct Call {
  const Context& context;
  const Request& request;
  const Query& query;
  std::string_view rest;
};

Response lookup_page(const Call&);         // GET /v1/lookup/{key}, or ?key=
Response lookup_many(const Call&);         // POST /v1/lookup
Response owners_page(const Call&);         // GET /v1/owners/{key}, or ?key=
Response key_page(const Call&);            // GET /v1/keys/{key}, or ?key=
Response erase_turn_details(const Call&);  // DELETE /v1/keys?prefix=
Response failed_turns_page(const Call&);
Response ring_page(const Call&);
Response ranges_page(const Call&);
Response plan_page(const Call&);
Response members_page(const Call&);
Response member_page(const Call&);
Response self_page(const Call&);
Response app_page(const Call&);
Response register_app(const Call&);  // PUT {"address": "127.0.0.1:5000"}
Response faults_page(const Call&);
Response set_fault(const Call&);     // PUT {"drop": true}, or {"delay": "200ms"}
Response remove_fault(const Call&);  // DELETE /v1/faults/{peer}
Response events_page(const Call&);
Response stats_page(const Call&);
Response logs_page(const Call&);
Response drain_page(const Call&);
Response drained_page(const Call&);
// Turns a read into a long poll, which waits until the view changes or `wait` has passed. Returns 503 if this
// worker already has too many long polls.
Response wait_for_change(const Context&, Millis wait);
Response start_drain(const Call&);    // POST /v1/drain
Response leave_cluster(const Call&);  // POST /v1/leave?wait=
Response evict_member(const Call&);   // DELETE /v1/members/{name}?force=
Response join_peers(const Call&);     // POST {"peers": [..]}
Response config_page(const Call&);
Response reload_config(const Call&);
Response set_log_level(const Call&);  // PUT {"level": "debug"}
Response keyring_page(const Call&);
Response install_key(const Call&);   // POST {"key": "..."}
Response use_key(const Call&);       // PUT {"id": "1a2b3c4d"}
Response remove_key(const Call&);    // DELETE /v1/keyring/{id}
Response scatter_page(const Call&);  // POST {"path": "/online"}
Response patch_self(const Call&);    // PATCH {"labels": {"zone": "eu"}, "weight": 2}

// Returns a Response that makes the control thread call `operation` with the Admin and `arguments`.
// `operation` either returns the client's response, or takes a Reply as its last parameter and calls that.
template <class Operation, class... Arguments>
Response admin_command(Operation operation, Arguments... arguments) {
  return {.command = [=](Admin& admin, const Reply& reply) {
    if constexpr (std::is_invocable_v<Operation, Admin&, const Arguments&...>)
      reply(std::invoke(operation, admin, arguments...));
    else
      std::invoke(operation, admin, arguments..., reply);
  }};
}

// Finds a member by its percent-encoded name or address. The error is the response to send.
[[nodiscard]] Result<const MemberView*, Response> member_in_path(const View&, std::string_view raw);

Response problem(Code, std::string detail, std::string_view key = {});
// The 503 response for a worker that has too many long polls, event streams or log streams; Later says which.
Response overloaded_response(Later, std::string detail);

[[nodiscard]] std::string hex32(std::uint32_t);  // "0x0000002a"
[[nodiscard]] std::string_view phase_name(Phase) noexcept;
// The fraction of the keys that the server at that address owns.
[[nodiscard]] double share_at(const ring::Snapshot&, std::string_view address) noexcept;
// This node's score of how much the member has been flapping (leaving the ring and returning); 0 if unknown.
[[nodiscard]] int damp_score(const View&, std::string_view address) noexcept;

}  // namespace ringside::api
