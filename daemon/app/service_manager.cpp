#include "daemon/app/service_manager.hpp"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdlib>

#include "daemon/base/text.hpp"

namespace ringside::app {
namespace {

std::string environment_variable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

}  // namespace

ServiceManager::ServiceManager(boost::asio::io_context& io)
    : socket_path_(environment_variable("NOTIFY_SOCKET")), timer_(io) {
  // The watchdog variables may be inherited from a parent. WATCHDOG_PID names the process they are meant for.
  const std::string pid = environment_variable("WATCHDOG_PID");
  const auto period = parse_integer(environment_variable("WATCHDOG_USEC"));
  if (period && *period > 0 && (pid.empty() || pid == std::to_string(::getpid())))
    watchdog_timeout_ = std::chrono::microseconds(*period);
}

void ServiceManager::ready() {
  notify("READY=1");
  if (watchdog_timeout_.count() > 0 && !socket_path_.empty()) ping_watchdog();
}

void ServiceManager::status(std::string_view text) {
  if (text == status_) return;
  status_ = text;
  std::string line = "STATUS=" + status_;
  std::ranges::replace(line, '\n', ' ');  // systemd would read a newline as the start of another assignment
  notify(line);
}

// Errors are ignored: the socket may have no listener, or be full because systemd is busy.
void ServiceManager::notify(const std::string& message) const {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket_path_.empty() || socket_path_.size() >= sizeof address.sun_path) return;
  std::ranges::copy(socket_path_, address.sun_path);
  if (socket_path_.front() == '@') address.sun_path[0] = 0;
  const int fd = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + socket_path_.size());
  [[maybe_unused]] const auto sent = ::sendto(fd, message.data(), message.size(), MSG_DONTWAIT | MSG_NOSIGNAL,
                                              reinterpret_cast<const sockaddr*>(&address), length);
  ::close(fd);
}

// Pings at twice the required rate, as sd_watchdog_enabled(3) recommends.
void ServiceManager::ping_watchdog() {
  notify("WATCHDOG=1");
  timer_.expires_after(watchdog_timeout_ / 2);
  timer_.async_wait([this](boost::system::error_code error) {
    if (!error) ping_watchdog();
  });
}

}  // namespace ringside::app
