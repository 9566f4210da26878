// Reads and writes the file in node.data_dir that lists the members to contact after a restart.
#include "daemon/control/membership/members_keeper.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "daemon/base/address.hpp"
#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/net/whole_file.hpp"
#include "daemon/obs/log.hpp"
#include "proto/tchannel/checksum.hpp"

namespace ringside::control {
namespace {

using obs::Level;

constexpr std::string_view first_line = "ringside members 1\n";
constexpr std::string_view first_line_prefix = "ringside members ";
constexpr std::string_view cluster_field = "cluster: ";
constexpr std::string_view member_field = "member: ";
constexpr std::string_view name_field = "name: ";
constexpr std::string_view checksum_field = "checksum: ";

std::string checksum_line(std::string_view text) {
  return std::string(checksum_field) + hex(tchannel::crc32c(0, text), 8) + "\n";
}

// Parses the lines between the first line and the checksum line. The caller has verified the checksum.
Result<MembersFile, std::string> read_fields(std::string_view lines) {
  MembersFile file;
  while (!lines.empty()) {
    const std::string_view line = take_until(lines, '\n');
    if (line.starts_with(cluster_field)) file.cluster = line.substr(cluster_field.size());
    if (line.starts_with(name_field) && !file.addresses.empty())
      file.names[file.addresses.back()] = line.substr(name_field.size());
    if (!line.starts_with(member_field)) continue;
    const std::string_view address = line.substr(member_field.size());
    const auto parsed = parse_address(address);
    if (!parsed || parsed->is_unix() || parsed->port == 0)
      return "names a member at " + quote(address) + ", which is not a host:port";
    if (file.addresses.size() >= limits::members)
      return "names more than " + std::to_string(limits::members) + " members";
    file.addresses.emplace_back(address);
  }
  if (file.cluster.empty()) return std::string("names no cluster");
  return file;
}

// Reads up to the size limit plus one byte, so that an oversized file is detected. The error is an errno.
Result<std::string, int> read_file(const std::string& path) {
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (file < 0) return errno;
  std::string text(limits::members_file_bytes + 1, '\0');
  std::size_t size = 0;
  int error = 0;
  while (size < text.size() && error == 0) {
    const ssize_t got = ::read(file, text.data() + size, text.size() - size);
    if (got == 0) break;
    if (got > 0) size += static_cast<std::size_t>(got);
    if (got < 0 && errno != EINTR) error = errno;
  }
  ::close(file);
  if (error != 0) return error;
  text.resize(size);
  return text;
}

}  // namespace

std::string write_members_file(const MembersFile& file) {
  std::string text(first_line);
  text.append(cluster_field).append(file.cluster).append("\n");
  for (const std::string& address : file.addresses) {
    text.append(member_field).append(address).append("\n");
    // A Ringpop node's name may be any text. A name with a newline would break the format and is omitted.
    const auto name = file.names.find(address);
    if (name != file.names.end() && name->second.find('\n') == std::string::npos)
      text.append(name_field).append(name->second).append("\n");
  }
  text += checksum_line(text);
  // Drops the names if the file exceeds the reader's size limit. The addresses alone always fit.
  if (text.size() > limits::members_file_bytes && !file.names.empty())
    return write_members_file({file.cluster, file.addresses});
  return text;
}

Result<MembersFile, std::string> read_members_file(std::string_view text) {
  if (text.size() > limits::members_file_bytes)
    return "is larger than " + std::to_string(limits::members_file_bytes) + " bytes";
  if (text.empty()) return std::string("is empty");
  if (!text.starts_with(first_line)) {
    if (first_line.starts_with(text)) return std::string("is truncated");
    return text.starts_with(first_line_prefix) ? std::string("was written by another version of ringside")
                                               : std::string("is not a list of members");
  }
  if (text.back() != '\n') return std::string("is truncated");
  const std::size_t last = text.rfind('\n', text.size() - 2) + 1;
  const std::string_view before = text.substr(0, last);
  if (!text.substr(last).starts_with(checksum_field)) return std::string("is truncated");
  if (text.substr(last) != checksum_line(before)) return std::string("is damaged: its checksum is wrong");
  return read_fields(before.substr(first_line.size()));
}

MembersKeeper::MembersKeeper(boost::asio::io_context& io, const std::string& folder, std::string cluster,
                             obs::ControlMetrics& metrics)
    : io_(io),
      path_(folder.empty() ? folder : folder + "/members"),
      metrics_(metrics),
      current_{std::move(cluster), {}} {
  if (path_.empty()) return;
  writer_thread_.emplace(1);
  read();
}

MembersKeeper::~MembersKeeper() {
  *alive_ = false;
  if (!writer_thread_) return;
  writer_thread_->join();
  if (!write_timer_.pending()) return;
  const auto written = net::write_file_atomically(path_, write_members_file(current_));
  if (!written) log_write_error(written.error());
}

void MembersKeeper::read() {
  const auto text = read_file(path_);
  if (!text) {
    if (text.error() == ENOENT) return;  // no file yet, which is normal at the first start
    return obs::log(Level::warn, "members_file_unreadable",
                    {{"file", path_},
                     {"cause", std::strerror(text.error())},
                     {"meaning", "this member joins using only its seeds"},
                     {"remedy", "let this user read it, or remove it"}});
  }
  auto file = read_members_file(*text);
  if (!file) return set_file_aside(file.error());
  if (file->cluster != current_.cluster)
    return set_file_aside("belongs to the cluster '" + file->cluster + "', but this member belongs to '" +
                          current_.cluster + "'");
  current_ = remembered_ = std::move(*file);
  obs::log(Level::info, "members_remembered",
           {{"file", path_}, {"members", std::uint64_t{remembered().size()}}});
}

void MembersKeeper::set_file_aside(const std::string& cause) {
  const std::string aside = path_ + ".set-aside";
  const bool moved = ::rename(path_.c_str(), aside.c_str()) == 0;
  obs::log(Level::warn, "members_file_set_aside",
           {{"file", path_},
            {"cause", "the file " + cause},
            {"now", moved ? aside : "where it was: " + std::string(std::strerror(errno))},
            {"meaning", "this member joins using only its seeds, and creates a new file"}});
}

std::string MembersKeeper::remembered_name(const std::string& address) const {
  const auto found = remembered_.names.find(address);
  return found == remembered_.names.end() ? std::string() : found->second;
}

bool MembersKeeper::remembers(std::string_view name, const std::string& address) const {
  return std::ranges::any_of(remembered_.names,
                             [&](const auto& each) { return each.first == address || each.second == name; });
}

void MembersKeeper::keep(std::vector<std::string> addresses, MemberNames names) {
  if (!writer_thread_ || addresses.empty() || (addresses == current_.addresses && names == current_.names))
    return;
  current_.names = std::move(names);
  current_.addresses = std::move(addresses);
  if (!write_timer_.pending()) write_timer_.after(limits::members_file_pause);
}

void MembersKeeper::write() {
  boost::asio::post(*writer_thread_, [this, alive = alive_, text = write_members_file(current_)] {
    const auto written = net::write_file_atomically(path_, text);
    boost::asio::post(io_, [this, alive, error = written ? std::string() : written.error()] {
      if (*alive) on_written(error);
    });
  });
}

void MembersKeeper::on_written(const std::string& error) {
  (error.empty() ? metrics_.members_file_written : metrics_.members_file_failed).add();
  if (error != logged_error_) log_write_error(error);
  if (!error.empty() && !write_timer_.pending()) write_timer_.after(limits::members_file_retry);
}

void MembersKeeper::log_write_error(const std::string& error) {
  logged_error_ = error;
  if (error.empty()) return;
  obs::log(Level::warn, "members_not_kept",
           {{"file", path_},
            {"cause", error},
            {"meaning", "after a restart this member knows only its seeds"},
            {"remedy",
             "free some disk space, or let this user write to node.data_dir; the write will be retried"}});
}

}  // namespace ringside::control
