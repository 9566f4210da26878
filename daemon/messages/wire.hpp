// Parses the parameters of /v1/messages, /v1/queues, /v1/failures and /v1/pauses, and renders their JSON responses. Pure: no clock, I/O
// or threads.
#pragma once

#include <set>

#include "daemon/api/problem.hpp"
#include "daemon/api/query.hpp"
#include "daemon/config/queues.hpp"
#include "daemon/messages/model/queue_meter.hpp"
#include "daemon/messages/tables.hpp"

namespace ringside::messages {

inline constexpr std::string_view send_path = "/v1/send",
                                  messages_path = "/v1/messages";  // followed by a key
inline constexpr std::string_view pauses_path = "/v1/pauses";      // followed by a path of the app
inline constexpr std::string_view queues_path = "/v1/queues", failures_path = "/v1/failures";

// The parts of a message's state that its row in the store doesn't record: which paths are paused, and which
// messages are being delivered right now.
struct MessageStates {
  PausedPaths paused{};
  std::set<keys::RepeatId> running{};
};

// A parsed GET /v1/messages. `most` is the page size.
struct MessageQuery {
  MessageScan scan;
  int most;
  std::string state{};       // lists only messages in this state; empty: any
  std::string parameters{};  // the query without `after`, for the link to the next page
};
// Parses the query of GET /v1/messages. `most` is the value of the `limit` parameter, or its default.
[[nodiscard]] Result<MessageQuery, api::Problem> read_message_query(const api::Query&, int most);

// Parses which messages a request refers to. `target` has the form
// /v1/messages/{key}/{name}{suffix}?receiver=, where {name} is a message's name or a comma-separated list of
// ids.
[[nodiscard]] Result<MessageChoice, api::Problem> read_message_choice(std::string_view target,
                                                                      std::string_view suffix);
// Like read_message_choice(), for a name or list of ids that has already been extracted.
[[nodiscard]] Result<MessageChoice, api::Problem> message_choice(std::string_view name,
                                                                 std::string_view receiver);
[[nodiscard]] api::Problem no_such_message(const MessageChoice&);

[[nodiscard]] std::string render_message_list(const store::Page<KeyedMessage>&, const MessageQuery&,
                                              const MessageStates&);
[[nodiscard]] std::string render_message_with_body(const KeyedMessage&,
                                                   const MessageStates&);  // with its body

// Lists the first `most` groups, and says whether there are more.
[[nodiscard]] std::string render_failure_groups(std::span<const FailureGroup>, int most,
                                                const MessageStates&);

// Parses what follows /v1/pauses into one of PausedPaths::patterns. Empty: neither a path nor a queue is given.
[[nodiscard]] Result<std::string, api::Problem> read_pause_pattern(std::string_view target);
[[nodiscard]] std::string render_paused_paths(const PausedPaths&);

struct QueueSettings {
  const PausedPaths& paused;
  const config::QueueLimits* limits;  // may be null
};
[[nodiscard]] Result<QueueScan, api::Problem> read_queue_query(const api::Query&, int most);
[[nodiscard]] std::string render_queue_list(const QueueScan&, const std::vector<QueueDepth>&,
                                            const QueueActivities&, const QueueSettings&, WallTime now);

}  // namespace ringside::messages
