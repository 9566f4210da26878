// Lets the instances of one app on one machine find each other, and assigns their folders.
//
// The instances share a folder, in which each of them keeps a numbered file locked while it runs. That number
// is the instance's slot, and determines its member name and ports. A new instance takes the lowest free
// slot. Each instance writes its own file before it reads the others, so if two instances start at the same
// time, at least one of them finds the other.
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
  // Locks the lowest free slot in the folder $XDG_RUNTIME_DIR/ringside/GROUP, or in /tmp/ringside-UID/GROUP
  // if that variable is unset. Missing folders are created. Existing ones must belong to this user and be
  // inaccessible to others. If the slot's previous instance was killed, waits up to limits::slot_wait for its
  // processes to exit. The error is one sentence.
  [[nodiscard]] static Result<Slot, std::string> take(const config::Environment&, const std::string& group);

  [[nodiscard]] int number() const { return number_; }
  // The descriptor of a locked file, for the daemon to inherit. The lock then lasts as long as the daemon is
  // using the slot's ports and data folder.
  [[nodiscard]] int daemon_lock() const { return daemon_lock_.get(); }
  // Reserves a port until this instance ends; returns false if another instance has reserved the port.
  // Without this, two starting instances of this user, even of different apps, could choose the same port.
  [[nodiscard]] bool reserve(std::uint16_t port);
  // Writes this instance's name, addresses and process id to the slot's file, for other processes to read.
  void announce(const std::string& name, const std::string& peer, const std::string& api);
  // Returns the running instances in slot order. This instance is included after announce().
  [[nodiscard]] std::vector<Instance> instances() const;
  // The file that lists the instances' addresses, for join.seeds. write_seeds() rewrites the file if the
  // addresses have changed.
  [[nodiscard]] std::string seeds_file() const { return folder_ + "/" + std::to_string(number_) + ".seeds"; }
  void write_seeds();

  // A descriptor that is readable when the folder has changed; -1 if the system cannot watch it.
  [[nodiscard]] int watch() const { return watch_.get(); }
  // Discards the pending notifications on watch().
  void drain_watch() const;

 private:
  Slot(std::string folder, int number, Descriptor file, Descriptor daemon_lock);
  std::string folder_;
  int number_;
  Descriptor file_, daemon_lock_, watch_;
  std::vector<Descriptor> ports_;  // locked files of reserved ports
  std::string seeds_;              // the text last written to seeds_file()
};

// Returns the folder for data shared by all instances of a group: $XDG_STATE_HOME/ringside/GROUP, or
// ~/.local/state/ringside/GROUP if that variable is unset. The error is one sentence.
[[nodiscard]] Result<std::string, std::string> group_folder(const config::Environment&,
                                                            const std::string& group);

// Returns the store's location. `state.store: file` means one file for this cluster's nodes on this machine.
[[nodiscard]] std::string store_location(const config::Config&, const config::Environment&);

// Returns the folder for data that an instance keeps across restarts (node.data_dir), which is the subfolder
// SLOT of group_folder(). Creates the folder if it is missing, and makes it inaccessible to other users. The
// error is one sentence.
[[nodiscard]] Result<std::string, std::string> state_folder(const config::Environment&,
                                                            const std::string& group, int slot);

}  // namespace ringside::run
