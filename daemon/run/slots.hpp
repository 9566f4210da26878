// The instances of one app on one machine, and their folders.
//
// Instances find each other through the app's folder. Each instance has a numbered file there, and keeps it
// locked while running. That number is the instance's slot, and determines its member name and ports. A new
// instance takes the lowest free slot. An instance writes its own file before it reads the other files. So if
// two instances start at the same time, at least one finds the other.
//
// The lock is an open file description lock (fcntl, OFD), which can be tested without taking it. Testing an
// flock means taking it briefly, and another instance could then mistake a free slot for a used one.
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
  std::string peer;  // host:port of the instance's peer listener; empty: other instances cannot discover it
  friend bool operator==(const Instance&, const Instance&) = default;
};

// The slot is released when this object is destroyed.
class Slot {
 public:
  // Locks the lowest free slot in the folder $XDG_RUNTIME_DIR/ringside/GROUP or, without that variable,
  // /tmp/ringside-UID/GROUP. Missing folders are created; they must belong to this user and be closed to
  // others. If the slot's last instance was killed, waits up to limits::slot_wait for its processes to exit. The
  // error is one sentence.
  [[nodiscard]] static Result<Slot, std::string> take(const config::Environment&, const std::string& group);

  [[nodiscard]] int number() const { return number_; }
  // A locked file. The daemon inherits it, so the lock lasts while the daemon has its ports and its folder.
  [[nodiscard]] int daemon_lock() const { return daemon_lock_.get(); }
  // Reserves a port until this instance ends; returns false if another instance has reserved the port.
  // Without this, two starting instances of this user, even of different apps, could choose the same port.
  [[nodiscard]] bool reserve(std::uint16_t port);
  // Writes this instance's name, addresses and process id to the slot's file, for other processes to read.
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
  Slot(std::string folder, int number, Descriptor file, Descriptor daemon_lock);
  std::string folder_;
  int number_;
  Descriptor file_, daemon_lock_, watch_;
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
