#include "tests/simulator/kernel/files.hpp"

#include <algorithm>
#include <cerrno>
#include <stdexcept>
#include <utility>

namespace ringside::simulator {
namespace {

constexpr std::uint32_t always_wanted = EPOLLERR | EPOLLHUP;

}  // namespace

File::~File() {
  while (!interests_.empty()) interests_.back()->epoll.remove(*interests_.back());
}

void File::signal(std::uint32_t happened) {
  waiting_.wake_all();
  for (Interest* interest : interests_)
    if ((happened & (interest->wanted.events | always_wanted)) != 0) interest->epoll.list(*interest);
}

bool File::await(std::uint32_t wanted, Time deadline) {
  while ((events() & (wanted | always_wanted)) == 0)
    if (now() >= deadline || !waiting_.wait(deadline)) return false;
  return true;
}

Epoll::~Epoll() {
  while (!watched_.empty()) remove(watched_.begin()->second);
}

std::uint32_t Epoll::true_of(const Interest& interest) {
  return interest.file.events() & (interest.wanted.events | always_wanted);
}

std::uint32_t Epoll::events() {
  return std::ranges::any_of(listed_, [](const Interest* each) { return true_of(*each) != 0; }) ? EPOLLIN
                                                                                                : 0U;
}

int Epoll::control(int operation, int descriptor, File& file, const epoll_event* wanted) {
  if (operation == EPOLL_CTL_ADD) {
    const auto [added, is_new] = watched_.emplace(descriptor, Interest{*this, file, descriptor, {}});
    if (!is_new) return -EEXIST;
    file.interests_.push_back(&added->second);
  }
  const auto found = watched_.find(descriptor);
  if (found == watched_.end()) return -ENOENT;
  Interest& interest = found->second;
  if (operation == EPOLL_CTL_DEL) {
    remove(interest);
  } else {
    interest.wanted = *wanted;
    if (true_of(interest) != 0) list(interest);
  }
  return 0;
}

int Epoll::take(std::span<epoll_event> room) {
  std::size_t count = 0;
  std::erase_if(listed_, [&](Interest* interest) {
    if (count == room.size()) return false;
    const std::uint32_t found = true_of(*interest);
    if (found != 0) room[count++] = {found, interest->wanted.data};
    interest->is_listed = found != 0 && (interest->wanted.events & EPOLLET) == 0;
    return !interest->is_listed;
  });
  return static_cast<int>(count);
}

void Epoll::list(Interest& interest) {
  if (!std::exchange(interest.is_listed, true)) listed_.push_back(&interest);
  signal(EPOLLIN);
}

void Epoll::remove(Interest& interest) {
  std::erase(interest.file.interests_, &interest);
  std::erase(listed_, &interest);
  watched_.erase(int{interest.descriptor});
}

void TimerFile::set(Time due) {
  due_ = due;
  Scheduler::get().at(due, [weak = weak_from_this(), due] {
    if (const auto self = weak.lock(); self && self->due_ == due) self->signal(EPOLLIN);
  });
}

int add_descriptor(std::shared_ptr<File> file) {
  static int next = first_descriptor;
  Scheduler::current()->process.files.emplace(next, std::move(file));
  return next++;
}

void close_descriptor(int descriptor) {
  if (Scheduler::current()->process.files.erase(descriptor) == 0)
    throw std::logic_error("a descriptor is closed twice");
}

}  // namespace ringside::simulator
