// The instances of one app on one machine, and their folders.
//
// Instances find each other through a folder of the app with a file for each instance, which is locked while
// the instance runs. The number of the file is the instance's slot; its name and ports follow from it. The
// next instance takes the lowest slot that is free. An instance writes its file before it reads the others,
// so that of two that start at the same time at least one finds the other.
//
// The lock is an open file description lock (fcntl, OFD). Unlike flock it can be tested without taking it: a
// lock that is taken for a moment could make another instance believe that the slot is in use.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/config/load.hpp"
#include "daemon/run/descriptor.hpp"

namespace ringside::run {

struct Instance {
  int slot = 0;
  std::string name;
  std::string peer;  // host:port for other members; empty: not discoverable
  friend bool operator==(const Instance&, const Instance&) = default;
};

// The slot is released when this object is destroyed.
class Slot {
 public:
  // The lowest free slot, in $XDG_RUNTIME_DIR/ringside/GROUP or, without that variable,
  // /tmp/ringside-UID/GROUP. Missing folders are created; they must belong to this user and be closed to
  // others. The error is one sentence.
  [[nodiscard]] static Result<Slot, std::string> take(const config::Environment&, const std::string& group);

  [[nodiscard]] int number() const { return number_; }
  // Reserves a port until this instance ends. Otherwise two instances of this user, of any app, that start at
  // the same time could both find it free. Returns false if another instance has reserved it.
  [[nodiscard]] bool reserve(std::uint16_t port);
  // Writes the file of this instance, with the id of this process.
  void announce(const std::string& name, const std::string& peer, const std::string& api);
  // Returns the running instances in slot order. This instance is included after announce().
  [[nodiscard]] std::vector<Instance> instances() const;
  // The file with the instances' addresses, for join.seeds. write_seeds() rewrites it if they have changed.
  [[nodiscard]] std::string seeds_file() const { return folder_ + "/" + std::to_string(number_) + ".seeds"; }
  void write_seeds();

  // A descriptor that is readable when the folder has changed; -1 if the system cannot watch it.
  [[nodiscard]] int watch() const { return watch_.get(); }
  void drain_watch() const;

 private:
  Slot(std::string folder, int number, Descriptor file);
  std::string folder_;
  int number_;
  Descriptor file_, watch_;
  std::vector<Descriptor> ports_;  // locked files of reserved ports
  std::string seeds_;
};

// The folder for what all instances of a group share: $XDG_STATE_HOME/ringside/GROUP, or
// ~/.local/state/ringside/GROUP without that variable. The error is one sentence.
[[nodiscard]] Result<std::string, std::string> group_folder(const config::Environment&,
                                                            const std::string& group);

// The folder for what an instance keeps over restarts (node.data_dir): $XDG_STATE_HOME/ringside/GROUP/SLOT,
// or ~/.local/state/ringside/GROUP/SLOT without that variable. Created if it is missing, closed to others.
// The error is one sentence.
[[nodiscard]] Result<std::string, std::string> state_folder(const config::Environment&,
                                                            const std::string& group, int slot);

}  // namespace ringside::run
