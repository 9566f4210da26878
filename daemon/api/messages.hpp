// The parameters and the JSON of /v1/messages and /v1/pauses. Pure.
#pragma once

#include <set>

#include "daemon/api/problem.hpp"
#include "daemon/api/query.hpp"
#include "daemon/store/store.hpp"

namespace ringside::api {

// What the row of a message does not tell.
struct MessageStates {
  keys::PausedPaths paused{};
  std::set<keys::RepeatId> running{};
};

struct MessageQuery {
  store::MessageScan scan;
  int most;
  std::string state{};       // empty: any
  std::string parameters{};  // for the link to the next page
};
// `most` is the parameter `limit`, or its default.
[[nodiscard]] Result<MessageQuery, Problem> read_message_query(const Query&, int most);

// Reads /v1/messages/{key}/{name, or ids with commas}{suffix}?receiver=
[[nodiscard]] Result<store::MessageChoice, Problem> read_message_choice(std::string_view target,
                                                                        std::string_view suffix);
[[nodiscard]] Result<store::MessageChoice, Problem> message_choice(std::string_view name,
                                                                   std::string_view receiver);
[[nodiscard]] Problem no_such_message(const store::MessageChoice&, bool must_have_failed);

// Each parameter must be among `known`, and be there once. It needs a value unless it is among `may_be_empty`.
[[nodiscard]] std::optional<Problem> refuse_other_parameters(
    const Query&, const std::vector<std::string_view>& known,
    const std::vector<std::string_view>& may_be_empty = {});

[[nodiscard]] std::string message_page(const store::Page<store::KeyedMessage>&, const MessageQuery&,
                                       const MessageStates&);
[[nodiscard]] std::string whole_message(const store::KeyedMessage&, const MessageStates&);  // with its body
[[nodiscard]] std::string paused_page(const keys::PausedPaths&);

}  // namespace ringside::api
