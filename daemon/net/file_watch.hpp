// Reports when a file is written, replaced or created, so that it can be reloaded at once. The folder is
// watched, not the file, because editors and deployers replace files by renaming. If the system cannot watch
// (no folder, no watches left), nothing is reported and the reader must rely on its own polling. Use a
// FileWatch only on the thread of its io_context.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <span>
#include <string>

namespace ringside::net {

class FileWatch {
 public:
  using Changed = std::function<void()>;
  // The FileWatch may be destroyed inside `changed`. No callback follows its destruction.
  FileWatch(boost::asio::io_context&, std::span<const std::string> paths, Changed changed);

 private:
  struct State;
  std::shared_ptr<State> state_;  // a pending read holds only a weak pointer to the state
};

}  // namespace ringside::net
