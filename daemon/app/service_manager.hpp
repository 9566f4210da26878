// Notifies systemd: READY=1 when the listeners are open, STATUS= with the phase, WATCHDOG=1 while the control
// thread runs, STOPPING=1 when leaving begins. Each is a datagram to the socket that NOTIFY_SOCKET names, see
// sd_notify(3). Does nothing if that is unset. Control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <string>
#include <string_view>

namespace ringside::app {

class ServiceManager {
 public:
  // Reads the environment: NOTIFY_SOCKET (a path, or @ and an abstract name), WATCHDOG_USEC (microseconds)
  // and WATCHDOG_PID.
  explicit ServiceManager(boost::asio::io_context& io);

  // Reports that the listeners are open, and starts the watchdog pings.
  void ready();
  void stopping() { notify("STOPPING=1"); }
  // Sets the line that `systemctl status` shows. Sent only when it changes.
  void status(std::string_view text);
  // Stops the watchdog, because the event loop is ending.
  void stop() { timer_.cancel(); }

 private:
  void notify(const std::string& message) const;
  void ping_watchdog();

  std::string socket_path_;
  std::string status_;
  std::chrono::microseconds watchdog_timeout_{0};  // systemd's watchdog timeout; 0: disabled
  boost::asio::steady_timer timer_;
};

}  // namespace ringside::app
