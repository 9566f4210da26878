// The border between the daemon and the simulated kernel. The linker sends the daemon's calls of each function that is
// named in a REPLACE to this file (ld --wrap; CMakeLists.txt reads the names here). Shared libraries, such as SQLite,
// keep the real functions. So does code outside a simulated thread, and a call for a real descriptor.
#include <fcntl.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/timerfd.h>

#include <bit>
#include <cerrno>
#include <condition_variable>
#include <cstring>
#include <mutex>
#include <stdexcept>
#include <thread>
#include <unordered_map>

#include "tests/simulator/kernel/network.hpp"

#define REPLACE(name, Result, ...)              \
  extern "C" Result __real_##name(__VA_ARGS__); \
  extern "C" Result __wrap_##name(__VA_ARGS__)

namespace ringside::simulator {
namespace {

bool is_simulated() {
  return Scheduler::current() != nullptr;
}

Process& this_process() {
  if (!is_simulated()) throw std::logic_error("only a simulated thread may make this system call");
  return Scheduler::current()->process;
}

[[noreturn]] void not_simulated(const std::string& call) {
  throw std::logic_error(call + " is not simulated; add it to tests/simulator/kernel/system_calls.cpp");
}

int with_errno(int result) {
  if (result >= 0) return result;
  errno = -result;
  return -1;
}

Duration duration_of(const timespec& time) {
  return std::chrono::seconds(time.tv_sec) + Duration(time.tv_nsec);
}

Time time_of_steady(const timespec& time) {
  return duration_of(time) - this_process().host.steady_offset;
}

Time deadline_after(int milliseconds) {
  return milliseconds < 0 ? forever : now() + Millis(milliseconds);
}

Endpoint endpoint_of(const sockaddr* address) {
  sockaddr_in in{};
  std::memcpy(&in, address, sizeof in);
  return {ntohl(in.sin_addr.s_addr), ntohs(in.sin_port)};
}

int write_endpoint(Endpoint endpoint, sockaddr* address, socklen_t* size) {
  const sockaddr_in in{AF_INET, htons(endpoint.port), {htonl(endpoint.ip)}, {}};
  if (address != nullptr) std::memcpy(address, &in, *size = sizeof in);
  return 0;
}

// The threads that wait for a mutex or a condition variable, by its address.
WaitQueue& waiting_for(const void* address) {
  static auto& queues = *new std::unordered_map<const void*, WaitQueue>;
  return queues[address];
}

// The states of a mutex are those of glibc, in its own field.
enum : int { unlocked, locked, contended };

void lock(pthread_mutex_t* mutex) {
  while (mutex->__data.__lock != unlocked) {
    mutex->__data.__lock = contended;
    waiting_for(mutex).wait();
  }
  mutex->__data.__lock = locked;
}

void unlock(pthread_mutex_t* mutex) {
  if (std::exchange(mutex->__data.__lock, unlocked) == contended) waiting_for(mutex).wake_all();
}

int await_condition(const void* condition, pthread_mutex_t* mutex, Time deadline) {
  unlock(mutex);
  const bool is_woken = waiting_for(condition).wait(deadline);
  lock(mutex);
  return is_woken ? 0 : ETIMEDOUT;
}

}  // namespace

// --- clocks and chance

REPLACE(_ZNSt6chrono3_V212steady_clock3nowEv, Duration::rep, void) {
  if (!is_simulated()) return __real__ZNSt6chrono3_V212steady_clock3nowEv();
  return (now() + this_process().host.steady_offset).count();
}

REPLACE(_ZNSt6chrono3_V212system_clock3nowEv, Duration::rep, void) {
  if (!is_simulated()) return __real__ZNSt6chrono3_V212system_clock3nowEv();
  const Host* const other = Scheduler::current()->handoff_of;
  return (now() + (other != nullptr ? *other : this_process().host).wall_offset).count();
}

REPLACE(nanosleep, int, const timespec* time, timespec*) {
  sleep(duration_of(*time));
  return 0;
}

REPLACE(_ZNSt13random_device9_M_getvalEv, unsigned, void*) {
  return static_cast<unsigned>(this_process().chance.next());
}

REPLACE(RAND_bytes, int, unsigned char* bytes, int count) {
  std::generate_n(bytes, count, [] { return static_cast<unsigned char>(this_process().chance.next()); });
  return 1;
}

// --- the host

REPLACE(getrlimit, int, int resource, rlimit* limit) {
  if (!is_simulated()) return __real_getrlimit(resource, limit);
  *limit = {65536, 65536};
  return 0;
}

REPLACE(gethostname, int, char* name, std::size_t room) {
  if (!is_simulated()) return __real_gethostname(name, room);
  name[this_process().host.name.copy(name, room - 1)] = '\0';
  return 0;
}

// Like sock_diag(7), it needs a netlink socket.
REPLACE(getifaddrs, int, ifaddrs**) {
  return with_errno(-EAFNOSUPPORT);
}

REPLACE(getpid, pid_t, void) {
  return is_simulated() ? this_process().pid : __real_getpid();
}

// --- threads. A std::thread consists of its pthread_t, and a std::condition_variable of its pthread_cond_t.

REPLACE(pthread_create, int, pthread_t* id, const pthread_attr_t*, void* (*body)(void*), void* argument) {
  *id = std::bit_cast<pthread_t>(&spawn([=] { body(argument); }));
  return 0;
}

REPLACE(pthread_join, int, pthread_t id, void**) {
  Scheduler::get().join(*std::bit_cast<Thread*>(id));
  return 0;
}

REPLACE(_ZNSt6thread15_M_start_threadESt10unique_ptrINS_6_StateESt14default_deleteIS1_EEPFvvE, void,
        pthread_t* id, std::unique_ptr<std::thread::_State> body, void (*)()) {
  *id = std::bit_cast<pthread_t>(&spawn([shared = std::shared_ptr(std::move(body))] { shared->_M_run(); }));
}

REPLACE(_ZNSt6thread4joinEv, void, pthread_t* id) {
  __wrap_pthread_join(std::exchange(*id, {}), nullptr);
}

REPLACE(pthread_mutex_lock, int, pthread_mutex_t* mutex) {
  if (!is_simulated()) return __real_pthread_mutex_lock(mutex);
  Scheduler::get().maybe_preempt();
  lock(mutex);
  return 0;
}

REPLACE(pthread_mutex_unlock, int, pthread_mutex_t* mutex) {
  if (!is_simulated()) return __real_pthread_mutex_unlock(mutex);
  unlock(mutex);
  return 0;
}

REPLACE(pthread_cond_wait, int, void* condition, pthread_mutex_t* mutex) {
  return await_condition(condition, mutex, forever);
}

REPLACE(pthread_cond_clockwait, int, void* condition, pthread_mutex_t* mutex, clockid_t clock,
        const timespec* end) {
  if (clock != CLOCK_MONOTONIC) not_simulated("a wait by the wall clock");
  return await_condition(condition, mutex, time_of_steady(*end));
}

// Reached if the C++ library waits by the wall clock for a steady deadline (scripts/cmake/Toolchain.cmake).
REPLACE(pthread_cond_timedwait, int, void*, pthread_mutex_t*, const timespec*) {
  not_simulated("a wait by the wall clock");
}

REPLACE(pthread_cond_signal, int, void* condition) {
  waiting_for(condition).wake_one();
  return 0;
}

REPLACE(pthread_cond_broadcast, int, void* condition) {
  waiting_for(condition).wake_all();
  return 0;
}

REPLACE(_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE, void, void* condition,
        std::unique_lock<std::mutex>& guard) {
  await_condition(condition, guard.mutex()->native_handle(), forever);
}

REPLACE(_ZNSt18condition_variable10notify_oneEv, void, void* condition) {
  waiting_for(condition).wake_one();
}

REPLACE(_ZNSt18condition_variable10notify_allEv, void, void* condition) {
  waiting_for(condition).wake_all();
}

// --- descriptors and events

REPLACE(close, int, int fd) {
  if (fd < first_descriptor) return __real_close(fd);
  close_descriptor(fd);
  return 0;
}

REPLACE(write, ssize_t, int fd, const void* bytes, std::size_t count) {
  if (fd < first_descriptor) return __real_write(fd, bytes, count);
  file_of<EventFile>(fd).signal(EPOLLIN);
  return static_cast<ssize_t>(count);
}

REPLACE(fcntl, int, int fd, int command, long argument) {
  if (fd < first_descriptor) return __real_fcntl(fd, command, argument);
  if (command != F_DUPFD_CLOEXEC) not_simulated("this fcntl");
  return add_descriptor(this_process().files.at(fd));
}

REPLACE(ioctl, int, int fd, unsigned long request, int* value) {
  if (fd < first_descriptor) return __real_ioctl(fd, request, value);
  if (request == TIOCOUTQ)
    *value = static_cast<int>(file_of<Socket>(fd).unacknowledged());
  else if (request != FIONBIO)
    not_simulated("this ioctl");
  return 0;
}

// Without a pipe the daemon copies long bodies.
REPLACE(pipe2, int, int*, int) {
  return with_errno(-EMFILE);
}

REPLACE(eventfd, int, unsigned, int) {
  return add_descriptor(std::make_shared<EventFile>());
}

REPLACE(timerfd_create, int, int, int) {
  return add_descriptor(std::make_shared<TimerFile>());
}

REPLACE(timerfd_settime, int, int fd, int flags, const itimerspec* time, itimerspec*) {
  file_of<TimerFile>(fd).set(flags == TFD_TIMER_ABSTIME ? time_of_steady(time->it_value)
                                                        : now() + duration_of(time->it_value));
  return 0;
}

REPLACE(epoll_create1, int, int) {
  return add_descriptor(std::make_shared<Epoll>());
}

REPLACE(epoll_ctl, int, int epoll, int operation, int fd, epoll_event* event) {
  return with_errno(file_of<Epoll>(epoll).control(operation, fd, file_of(fd), event));
}

REPLACE(epoll_wait, int, int fd, epoll_event* events, int room, int milliseconds) {
  Epoll& epoll = file_of<Epoll>(fd);
  epoll.await(EPOLLIN, deadline_after(milliseconds));
  return epoll.take({events, static_cast<std::size_t>(room)});
}

REPLACE(poll, int, pollfd* wanted, nfds_t count, int milliseconds) {
  if (count != 1) not_simulated("a poll of several descriptors");
  File& file = file_of(wanted->fd);
  file.await(static_cast<std::uint32_t>(wanted->events), deadline_after(milliseconds));
  wanted->revents =
      static_cast<short>(static_cast<int>(file.events()) & (wanted->events | POLLERR | POLLHUP));
  return wanted->revents != 0 ? 1 : 0;
}

// --- sockets. Other families are missing as in a sandbox, so the daemon does without sock_diag(7).

REPLACE(socket, int, int family, int type, int) {
  if (family != AF_INET || (type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM)
    return with_errno(-EAFNOSUPPORT);
  return add_descriptor(std::make_shared<Socket>(this_process().host));
}

REPLACE(bind, int, int fd, const sockaddr* address, socklen_t) {
  file_of<Socket>(fd).local = endpoint_of(address);
  return 0;
}

REPLACE(listen, int, int fd, int) {
  return with_errno(file_of<Socket>(fd).listen());
}

REPLACE(accept, int, int fd, sockaddr* address, socklen_t* size) {
  auto accepted = file_of<Socket>(fd).accept();
  if (!accepted) return with_errno(-EAGAIN);
  write_endpoint(accepted->remote, address, size);
  return add_descriptor(std::move(accepted));
}

REPLACE(connect, int, int fd, const sockaddr* address, socklen_t) {
  return with_errno(file_of<Socket>(fd).connect(endpoint_of(address)));
}

REPLACE(send, ssize_t, int fd, const char* bytes, std::size_t count, int) {
  return with_errno(file_of<Socket>(fd).send({bytes, count}));
}

REPLACE(sendmsg, ssize_t, int fd, const msghdr* message, int) {
  std::string bytes;
  for (const iovec& part : std::span(message->msg_iov, message->msg_iovlen))
    bytes.append(static_cast<const char*>(part.iov_base), part.iov_len);
  return with_errno(file_of<Socket>(fd).send(bytes));
}

REPLACE(recv, ssize_t, int fd, char* bytes, std::size_t room, int flags) {
  if ((flags & ~MSG_DONTWAIT) != 0) not_simulated("this flag of recv");
  return with_errno(file_of<Socket>(fd).receive({bytes, room}));
}

// _FORTIFY_SOURCE calls this if it knows the size of the buffer.
REPLACE(__recv_chk, ssize_t, int fd, char* bytes, std::size_t room, std::size_t, int flags) {
  return __wrap_recv(fd, bytes, room, flags);
}

REPLACE(shutdown, int, int fd, int how) {
  if (how != SHUT_WR) not_simulated("this shutdown");
  file_of<Socket>(fd).shut_down();
  return 0;
}

REPLACE(getsockname, int, int fd, sockaddr* address, socklen_t* size) {
  return write_endpoint(file_of<Socket>(fd).local, address, size);
}

REPLACE(getpeername, int, int fd, sockaddr* address, socklen_t* size) {
  const Socket& socket = file_of<Socket>(fd);
  return socket.is_connected() ? write_endpoint(socket.remote, address, size) : with_errno(-ENOTCONN);
}

REPLACE(getsockopt, int, int fd, int level, int option, int* value, socklen_t*) {
  if (level != SOL_SOCKET || (option != SO_ERROR && option != SO_DOMAIN)) not_simulated("this getsockopt");
  *value = option == SO_ERROR ? file_of<Socket>(fd).take_error() : AF_INET;
  return 0;
}

// The other options only tune.
REPLACE(setsockopt, int, int fd, int level, int option, const int* value, socklen_t) {
  Socket::Options& options = file_of<Socket>(fd).options;
  if (level == SOL_SOCKET && option == SO_KEEPALIVE) options.keeps_alive = *value != 0;
  if (level == SOL_SOCKET && option == SO_LINGER) options.resets_at_close = *value != 0;
  if (level == SOL_SOCKET && option == SO_ATTACH_FILTER) options.drops_syns = true;
  if (level == IPPROTO_TCP && option == TCP_USER_TIMEOUT) options.user_timeout = Millis(*value);
  return 0;
}

}  // namespace ringside::simulator

// Frames that AddressSanitizer moves to the heap would be lost at a switch of fibers.
extern "C" const char* __asan_default_options() {
  return "detect_stack_use_after_return=0";
}
