// This member's private folder, node.data_dir. It is created if missing and locked, so that two daemons never
// share a folder, as after cloning a volume or copying a systemd unit. Used on the main thread.
#pragma once

#include <string>

#include "daemon/base/result.hpp"
#include "daemon/run/descriptor.hpp"

namespace ringside::app {

class DataFolder {
 public:
  // Creates and locks the folder. The lock lasts until this object is destroyed or the process exits.
  // The error is one sentence that names the folder and the cause.
  [[nodiscard]] Result<void, std::string> open(const std::string& path);

 private:
  run::Descriptor lock_;
};

}  // namespace ringside::app
