// The marks by which session ids name members (routes/session.hpp): a keyed hash of the member's name and its
// app_life. A mark reveals neither, and stays the same when only ringside restarts or moves. It changes when
// the app loses its sessions, so that their requests are no longer routed to it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "daemon/api/view.hpp"

namespace ringside::control {

class SessionMarks {
 public:
  // `secrets`: one for each accepted cluster key, the current one first; or one text that all members know.
  explicit SessionMarks(std::vector<std::string> secrets) : secrets_(std::move(secrets)) {}

  // Sorted by mark.
  [[nodiscard]] std::vector<api::SessionMark> of(const std::vector<api::MemberView>&);

 private:
  std::vector<std::string> secrets_;
  std::map<std::string, std::vector<std::string>, std::less<>> made_;  // by host: a mark for each secret
};

}  // namespace ringside::control
