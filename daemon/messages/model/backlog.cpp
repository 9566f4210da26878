#include "daemon/messages/model/backlog.hpp"

namespace ringside::messages {

bool Backlog::admit(std::string_view queue) {
  if (size_ >= 2 * capacity_ && !lengths_.contains(queue)) return false;
  auto at = lengths_.find(queue);
  if (at == lengths_.end()) at = lengths_.emplace(queue, Length()).first;
  Length& length = at->second;
  if (!length.reopens_at && length.places > 0 && length.places + size_ >= capacity_)
    length.reopens_at = length.places / 2;
  if (length.reopens_at) return false;
  ++length.places;
  ++size_;
  return true;
}

bool Backlog::is_full(std::string_view queue) const {
  const auto at = lengths_.find(queue);
  return at != lengths_.end() && at->second.reopens_at;
}

void Backlog::push(Due due) {
  RINGSIDE_ASSERT(lengths_.contains(due.queue));
  const std::string queue = due.queue;
  slots_.push(queue, std::move(due));
}

std::optional<Due> Backlog::pop() {
  auto due = slots_.pop();
  if (!due) return std::nullopt;
  const auto at = lengths_.find(due->queue);
  Length& length = at->second;
  --size_;
  if (--length.places == length.reopens_at) {
    length.reopens_at.reset();
    wants_sweep_ = true;
  }
  if (length.places == 0) lengths_.erase(at);
  return due;
}

}  // namespace ringside::messages
