// What an erasure does about the messages that other keys have for its keys.
#pragma once

#include "daemon/cli/cli.hpp"

namespace ringside::cli {

// `filter` is a parameter of GET /v1/messages, such as receiver=ann.
bool cancel_incoming(const Context&, const std::string& filter);  // before the erasure; false: there was none
void warn_of_incoming(const Context&, const std::string& filter);  // after it

}  // namespace ringside::cli
