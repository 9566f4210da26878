// Sends and receives through io_uring(7). An inbox holds the bytes that the kernel has received for one
// socket.
#include "daemon/net/uring.hpp"

#include <liburing.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <cstring>
#include <system_error>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::net {
namespace {

constexpr unsigned submission_slots = 128;
constexpr unsigned completion_slots = 2 * limits::uring_buffers;  // the kernel queues any overflow
constexpr std::size_t buffer_list_bytes = limits::uring_buffers * sizeof(io_uring_buf);
constexpr std::size_t buffer_memory_bytes =
    buffer_list_bytes + limits::uring_buffers * limits::uring_buffer_bytes;
// From Linux 6.13 on, io_uring_enter(2) may return after this many completions, so wait() calls it again.
constexpr std::size_t completions_per_enter = 20;
// wait() stops collecting input at this many buffers, so that the next hop does not idle waiting for data.
constexpr std::size_t max_buffers_per_wait = 64;
// IORING_FEAT_NO_IOWAIT and IORING_ENTER_NO_IOWAIT from Linux 6.15, which liburing 2.3 doesn't define.
constexpr unsigned feature_no_iowait = 1U << 17;
constexpr unsigned enter_no_iowait = 1U << 7;

// An operation's user_data is the address of its object (such as an Inbox), with the Operation in the low 2
// bits.
enum class Operation : std::uint8_t { receive, send, cancel, poll };
constexpr std::uint64_t operation_bits = 3;

std::uint64_t operation_id(Operation kind, const void* object = nullptr) {
  return reinterpret_cast<std::uintptr_t>(object) | static_cast<std::uint64_t>(kind);
}

template <class T>
T& object_of(const io_uring_cqe& completion) {
  static_assert(alignof(T) > operation_bits);
  return *reinterpret_cast<T*>(completion.user_data & ~operation_bits);
}

std::string why_refused(int error) {
  const std::string text = std::string("the kernel refuses io_uring (") + std::strerror(error) + ")";
  switch (error) {
    case EINVAL: return text + ": it needs Linux 6.1 or later";
    case ENOMEM: return text + ": raise the limit of locked memory (ulimit -l)";
    case ENOSYS:
    case EACCES:
    case EPERM:
      return text + ": allow it in the seccomp profile and with the sysctl kernel.io_uring_disabled";
    default: return text;
  }
}

}  // namespace

// --- an inbox

void Uring::Inbox::consume(std::size_t count) {
  bytes_.remove_prefix(count);
  if (bytes_.empty() && !owned_bytes_.empty()) std::string().swap(owned_bytes_);
}

void Uring::Inbox::keep() {
  if (owned_bytes_.empty()) bytes_ = owned_bytes_.assign(bytes_);
}

void Uring::Inbox::append(std::string_view more) {
  const std::size_t size = bytes_.size() + more.size();
  if (bytes_.empty()) {
    bytes_ = more;
  } else if (owned_bytes_.empty() && bytes_.data() + bytes_.size() == more.data()) {
    bytes_ = {bytes_.data(), size};
  } else {
    keep();
    owned_bytes_ += more;
    bytes_ = std::string_view(owned_bytes_).substr(owned_bytes_.size() - size);
  }
}

// --- opening and closing

struct Uring::Queues {
  ~Queues() {
    if (made) io_uring_queue_exit(&uring);
    if (memory != MAP_FAILED) ::munmap(memory, buffer_memory_bytes);
    if (wakeup_epoll >= 0) ::close(wakeup_epoll);
  }

  // Returns 0 or an errno.
  int open(Sleep sleep) {
    io_uring_params params{};
    params.flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_R_DISABLED |
                   IORING_SETUP_SUBMIT_ALL | IORING_SETUP_CQSIZE;
    params.cq_entries = completion_slots;
    if (const int result = io_uring_queue_init_params(submission_slots, &uring, &params)) return -result;
    made = true;
    // Tests whether seccomp allows io_uring_enter(2). EBADFD is expected, since enable() has not run yet.
    if (const int result = io_uring_get_events(&uring); result < 0 && result != -EBADFD) return -result;
    memory = ::mmap(nullptr, buffer_memory_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) return errno;
    io_uring_buf_reg buffers{};
    buffers.ring_addr = reinterpret_cast<std::uintptr_t>(memory);
    buffers.ring_entries = limits::uring_buffers;
    if (const int result = io_uring_register_buf_ring(&uring, &buffers, 0)) return -result;
    if (sleep == Sleep::as_kernel_allows && (uring.features & feature_no_iowait) != 0) return 0;
    wakeup_epoll = ::epoll_create1(EPOLL_CLOEXEC);
    return wakeup_epoll < 0 ? errno : 0;
  }

  [[nodiscard]] io_uring_buf_ring* buffer_list() const { return static_cast<io_uring_buf_ring*>(memory); }
  [[nodiscard]] char* buffer(std::uint16_t id) const {
    return static_cast<char*>(memory) + buffer_list_bytes + id * limits::uring_buffer_bytes;
  }
  [[nodiscard]] bool sleeps_in_poll() const { return wakeup_epoll >= 0; }

  io_uring uring{};
  bool made = false;
  void* memory = MAP_FAILED;  // one mapping: the list of free buffers, followed by the buffers
  int wakeup_epoll = -1;      // for sleep_in_poll(): an epoll descriptor with the sockets of all inboxes
};

Uring::Uring() : queues_(std::make_unique<Queues>()) {}

Result<std::unique_ptr<Uring>, std::string> Uring::open(Sleep sleep) {
  std::unique_ptr<Uring> made(new Uring);
  if (const int error = made->queues_->open(sleep)) return why_refused(error);
  for (std::uint16_t id = 0; id < limits::uring_buffers; ++id) made->used_buffers_.push_back(id);
  made->provide_buffers();
  return made;
}

// Uses the raw system call: liburing 2.3 declares io_uring_enable_rings(), but does not export it.
void Uring::enable() {
  if (::syscall(SYS_io_uring_register, queues_->uring.ring_fd, IORING_REGISTER_ENABLE_RINGS, nullptr, 0) != 0)
    throw std::system_error(errno, std::system_category(), "io_uring_register");
}

// Cancels the receives explicitly. Closing the io_uring would cancel them asynchronously, which keeps the
// sockets open in the meantime.
Uring::~Uring() {
  while (pending_receives_ > 0) {
    io_uring_sqe& submission = next_submission();
    io_uring_prep_cancel64(&submission, 0, IORING_ASYNC_CANCEL_ANY);
    submission.user_data = operation_id(Operation::cancel);
    enter(1);
  }
  while (has_ready_inbox())
    if (Inbox* inbox = next()) inbox->keep();
}

// --- operations

void Uring::receive(int socket, Inbox& inbox) {
  assert(!inbox.receiving() && !inbox.ended);
  epoll_event readable{EPOLLIN, {}};
  if (queues_->sleeps_in_poll() && ::epoll_ctl(queues_->wakeup_epoll, EPOLL_CTL_ADD, socket, &readable) != 0)
    return;
  io_uring_sqe& submission = next_submission();
  io_uring_prep_recv_multishot(&submission, socket, nullptr, 0, 0);
  submission.flags |= IOSQE_BUFFER_SELECT;
  submission.user_data = operation_id(Operation::receive, &inbox);
  inbox.socket_ = socket;
  ++pending_receives_;
}

// Repeats the cancellation until the receive has ended, because the kernel may miss a receive that is about
// to run.
void Uring::stop(Inbox& inbox) {
  while (inbox.receiving()) {
    io_uring_sqe& submission = next_submission();
    io_uring_prep_cancel64(&submission, operation_id(Operation::receive, &inbox), 0);
    submission.user_data = operation_id(Operation::cancel);
    enter(1);
  }
}

void Uring::forget(Inbox& inbox) {
  stop(inbox);
  if (inbox.ready_position_ > 0) ready_inboxes_[std::exchange(inbox.ready_position_, 0) - 1] = nullptr;
}

void Uring::send(std::span<Send> sends) {
  for (Send& each : sends) {
#ifdef __SANITIZE_THREAD__  // see WatchedSocket::receive
    ::send(each.socket, "", 0, MSG_NOSIGNAL | MSG_DONTWAIT);
#endif
    io_uring_sqe& submission = next_submission();
    io_uring_prep_send(&submission, each.socket, each.bytes.data(), each.bytes.size(),
                       MSG_NOSIGNAL | MSG_DONTWAIT);
    submission.user_data = operation_id(Operation::send, &each);
    ++pending_sends_;
  }
  while (pending_sends_ > 0) enter(1);
}

std::array<bool, 2> Uring::wait(std::array<int, 2> descriptors, int timeout_ms) {
  for (std::size_t i = 0; i < descriptors.size(); ++i) {
    if (descriptors_[i] != Descriptor::unwatched) continue;
    io_uring_sqe& submission = next_submission();
    io_uring_prep_poll_add(&submission, descriptors[i], POLLIN);
    submission.user_data = operation_id(Operation::poll, &descriptors_[i]);
    descriptors_[i] = Descriptor::watched;
  }
  const bool must_sleep =
      timeout_ms != 0 && !has_ready_inbox() && std::ranges::count(descriptors_, Descriptor::readable) == 0;
  if (must_sleep && queues_->sleeps_in_poll()) sleep_in_poll(descriptors, timeout_ms);
  std::size_t completed = must_sleep && !queues_->sleeps_in_poll() ? enter(1, timeout_ms) : enter(0);
  while (completed >= completions_per_enter && used_buffers_.size() < max_buffers_per_wait)
    completed = enter(0);
  const std::array readable{descriptors_[0] == Descriptor::readable, descriptors_[1] == Descriptor::readable};
  std::ranges::replace(descriptors_, Descriptor::readable, Descriptor::unwatched);
  return readable;
}

// Sleeps until there is input. `wakeup_epoll` watches the sockets directly, because ring_fd does not show
// bytes that have newly arrived at a socket. An eventfd on the io_uring cannot be used instead, because it is
// signalled late (findings/liburing-eventfd-comes-late.sh).
void Uring::sleep_in_poll(std::array<int, 2> descriptors, int timeout_ms) {
  std::array<pollfd, 4> watched{{{queues_->wakeup_epoll, POLLIN, 0},
                                 {queues_->uring.ring_fd, POLLIN, 0},
                                 {descriptors[0], POLLIN, 0},
                                 {descriptors[1], POLLIN, 0}}};
  ::poll(watched.data(), watched.size(), timeout_ms);
}

Uring::Inbox* Uring::next() {
  while (has_ready_inbox()) {
    Inbox* inbox = ready_inboxes_[next_ready_index_++];
    if (inbox == nullptr) continue;
    inbox->ready_position_ = 0;
    return inbox;
  }
  ready_inboxes_.clear();
  next_ready_index_ = 0;
  provide_buffers();
  return nullptr;
}

// --- the queues

io_uring_sqe& Uring::next_submission() {
  while (io_uring_sq_space_left(&queues_->uring) == 0) enter(0);
  return *io_uring_get_sqe(&queues_->uring);
}

// Submits the prepared operations, waits for `wait_for` completions, and processes all that are available.
// Returns how many it processed.
std::size_t Uring::enter(unsigned wait_for, int timeout_ms) {
  io_uring& uring = queues_->uring;
  // Submits by hand, because io_uring_submit() cannot pass IORING_ENTER_NO_IOWAIT.
  io_uring_smp_store_release(uring.sq.ktail, uring.sq.sqe_head = uring.sq.sqe_tail);
  const unsigned flags =
      IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG | (queues_->sleeps_in_poll() ? 0 : enter_no_iowait);
  const __kernel_timespec timeout{timeout_ms / 1000, timeout_ms % 1000 * 1'000'000LL};
  io_uring_getevents_arg argument{};
  if (timeout_ms >= 0) argument.ts = reinterpret_cast<std::uintptr_t>(&timeout);
  const int result =
      io_uring_enter2(static_cast<unsigned>(uring.ring_fd), io_uring_sq_ready(&uring), wait_for, flags,
                      reinterpret_cast<sigset_t*>(&argument), sizeof argument);
  if (result < 0 && result != -EINTR && result != -EAGAIN && result != -EBUSY && result != -ETIME)
    throw std::system_error(-result, std::system_category(), "io_uring_enter");
  unsigned head = 0, count = 0;
  const io_uring_cqe* completion = nullptr;
  io_uring_for_each_cqe(&uring, head, completion) {
    handle_completion(*completion);
    ++count;
  }
  io_uring_cq_advance(&uring, count);
  return count;
}

void Uring::handle_completion(const io_uring_cqe& completion) {
  switch (static_cast<Operation>(completion.user_data & operation_bits)) {
    case Operation::receive: return fill_inbox(object_of<Inbox>(completion), completion);
    case Operation::send:
      object_of<Send>(completion).sent = static_cast<std::size_t>(std::max(completion.res, 0));
      --pending_sends_;
      return;
    case Operation::poll: object_of<Descriptor>(completion) = Descriptor::readable; return;
    case Operation::cancel: return;
  }
}

void Uring::fill_inbox(Inbox& inbox, const io_uring_cqe& completion) {
  const int result = completion.res;
  if ((completion.flags & IORING_CQE_F_BUFFER) != 0) {
    const auto id = static_cast<std::uint16_t>(completion.flags >> IORING_CQE_BUFFER_SHIFT);
    used_buffers_.push_back(id);
    if (result > 0) inbox.append({queues_->buffer(id), static_cast<std::size_t>(result)});
  }
  if (result <= 0 && result != -ENOBUFS && result != -ECANCELED && result != -EAGAIN) {
    inbox.ended = true;
    inbox.error = -result;
  }
  if ((completion.flags & IORING_CQE_F_MORE) == 0) {
    if (queues_->sleeps_in_poll()) ::epoll_ctl(queues_->wakeup_epoll, EPOLL_CTL_DEL, inbox.socket_, nullptr);
    inbox.socket_ = -1;
    --pending_receives_;
  }
  if (inbox.ready_position_ > 0) return;
  ready_inboxes_.push_back(&inbox);
  inbox.ready_position_ = static_cast<std::uint32_t>(ready_inboxes_.size());
}

void Uring::provide_buffers() {
  int count = 0;
  for (const std::uint16_t id : used_buffers_)
    io_uring_buf_ring_add(queues_->buffer_list(), queues_->buffer(id), limits::uring_buffer_bytes, id,
                          io_uring_buf_ring_mask(limits::uring_buffers), count++);
  io_uring_buf_ring_advance(queues_->buffer_list(), count);
  used_buffers_.clear();
}

}  // namespace ringside::net
