// Maintains the file of known members in node.data_dir: reads it at startup, and writes it one second after
// the members change. An unusable file never prevents startup: it is renamed or ignored, with a warning. A
// write creates a new file, syncs it and renames it over the old one, so the file is always complete. Control
// thread. Writes run on a separate thread, because a slow disk must not make other members suspect this node.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/catalog.hpp"

namespace ringside::control {

using MemberNames = std::map<std::string, std::string>;  // address -> name; unnamed members are left out

// The format of the file in node.data_dir that lists the members to contact after a restart. It holds the
// addresses of all known members, including faulty ones, because after a power cut all others may be faulty.
// The file only says whom to contact, not who is a member, so it contains neither status nor incarnation.
//
//   ringside members 1
//   cluster: shop
//   member: 10.0.0.1:7601
//   member: 10.0.0.2:7601
//   name: shop-b
//   checksum: 72fe9003
//
// A `name` line belongs to the member above it. The checksum is the CRC-32C of all preceding lines. Unknown
// fields, which later releases may add, are skipped. A release that changes a field's meaning must change the
// version number in the first line.
struct MembersFile {
  std::string cluster;                 // the cluster's name: printable, without spaces
  std::vector<std::string> addresses;  // host:port
  MemberNames names{};
  friend bool operator==(const MembersFile&, const MembersFile&) = default;
};

[[nodiscard]] std::string write_members_file(const MembersFile&);  // returns the text; no file I/O
// Parses the text. The error is a phrase that continues "the file", such as "is cut short".
// A text with more than limits::members_file_bytes bytes or limits::members members is an error.
[[nodiscard]] Result<MembersFile, std::string> read_members_file(std::string_view text);

class MembersKeeper {
 public:
  // `folder` must exist and belong to this member alone; empty: nothing is stored.
  MembersKeeper(boost::asio::io_context&, const std::string& folder, std::string cluster,
                obs::ControlMetrics&);
  ~MembersKeeper();  // writes pending changes first

  // Whether a members file is maintained, which requires node.data_dir.
  [[nodiscard]] bool keeps() const { return writer_thread_.has_value(); }
  // The addresses that were in the file at startup.
  [[nodiscard]] const std::vector<std::string>& remembered() const { return remembered_.addresses; }
  [[nodiscard]] std::string remembered_name(const std::string& address) const;  // "" if the file had none
  // Whether the file at startup listed `name` or `address`. Members saved without a name do not count.
  [[nodiscard]] bool remembers(std::string_view name, const std::string& address) const;
  // Schedules a write of the file. An empty list is ignored, so the file survives until this node has joined.
  void keep(std::vector<std::string> addresses, MemberNames = {});

 private:
  void read();
  void set_file_aside(const std::string& cause);
  void write();
  void on_written(const std::string& error);
  void log_write_error(const std::string& error);

  boost::asio::io_context& io_;
  std::string path_;
  obs::ControlMetrics& metrics_;
  MembersFile remembered_;
  MembersFile current_;       // the latest content, written or waiting to be written
  std::string logged_error_;  // the last write error, so that it is not logged twice
  net::Timers timers_{io_};
  net::Timer write_timer_{timers_, [this] { write(); }};   // armed while a change waits to be written
  std::optional<boost::asio::thread_pool> writer_thread_;  // the writer thread; absent without node.data_dir
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace ringside::control
