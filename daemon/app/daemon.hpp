// A complete member, minus the process-wide parts: signal handlers, the log and resource limits. This lets
// the simulator run several members in one process (decision 0102).
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>

#include "daemon/config/load.hpp"
#include "daemon/net/file_watch.hpp"
#include "daemon/store/store.hpp"

namespace ringside::app {

class Daemon {
 public:
  virtual ~Daemon() = default;
  // Runs the io_context until the member has left. Returns false if it could not start or join, and logs why.
  virtual bool serve() = 0;
  virtual void on_signal(int number) = 0;  // SIGTERM, SIGINT, SIGQUIT or SIGHUP; call it in the io_context
};

// What a Daemon gets from its process.
struct ProcessContext {
  std::vector<std::string> arguments;
  config::Environment environment{};
  config::FileReader read_file = config::read_file;
  net::FileStamps config_file{};  // metadata from before the file was loaded, to detect changes
  std::function<store::Connector(const store::Options&)> connect_store = store::connector;
};

// The io_context must outlive the Daemon.
[[nodiscard]] std::unique_ptr<Daemon> make_daemon(boost::asio::io_context&, ProcessContext, config::Loaded);

}  // namespace ringside::app
