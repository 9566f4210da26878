// Maintains the file of known members in node.data_dir: reads it at startup, and writes it one second after
// the members change. An unusable file never prevents startup: it is renamed or ignored, with a warning. A
// write creates a new file, syncs it and renames it over the old one, so the file is always complete. Control
// thread. Writes run on a separate thread, because a slow disk must not make other members suspect this node.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/control/membership/members_file.hpp"
#include "daemon/obs/catalog.hpp"

namespace ringside::control {

class MembersKeeper {
 public:
  // `folder` must exist and belong to this member alone; empty: nothing is stored.
  MembersKeeper(boost::asio::io_context&, const std::string& folder, std::string cluster,
                obs::ControlMetrics&);
  ~MembersKeeper();  // writes pending changes first
  MembersKeeper(const MembersKeeper&) = delete;
  MembersKeeper& operator=(const MembersKeeper&) = delete;

  [[nodiscard]] bool keeps() const { return disk_.has_value(); }
  // What the file held at the start.
  [[nodiscard]] const std::vector<std::string>& remembered() const { return remembered_; }
  [[nodiscard]] std::string remembered_name(const std::string& address) const;  // empty: none
  // Whether the file held a member with this name, or one with this address.
  [[nodiscard]] bool remembers(std::string_view name, const std::string& address) const;
  // Sets the other members, in order. An empty list is not written: this member may not have found them yet.
  void keep(std::vector<std::string> addresses, MemberNames = {});

 private:
  void read();
  void set_aside(const std::string& cause);
  void write();
  void write_after(Duration pause);
  void on_written(const std::string& error);
  void complain(const std::string& error);

  boost::asio::io_context& io_;
  std::string path_, cluster_;
  obs::ControlMetrics& metrics_;
  std::vector<std::string> remembered_;
  std::vector<std::string> addresses_;  // written or pending
  MemberNames remembered_names_, names_;
  bool dirty_ = false;     // a write is pending, and the timer runs
  std::string complaint_;  // the last error, logged once
  boost::asio::steady_timer timer_;
  std::optional<boost::asio::thread_pool> disk_;  // one thread; none when nothing is kept
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace ringside::control
