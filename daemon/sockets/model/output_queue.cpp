#include "daemon/sockets/model/output_queue.hpp"

#include "daemon/sockets/limits.hpp"

namespace ringside::sockets {

void OutputQueue::add(Output output, Instant now) {
  // Large outputs may only use part of the queue, so that one key can't crowd out the small messages of all
  // the others.
  const bool is_large = output.bytes() > limits::socket_input_bytes;
  if (bytes_ > limits::push_queue_bytes / 4 * (is_large ? 3 : 4)) return lose(output);
  if (queue_.empty()) moved_at_ = now;
  bytes_ += output.bytes();
  queue_.push_back({++serial_, std::move(output)});
}

// A loss report has no serial number, because receiving it twice is harmless.
std::string OutputQueue::next_push() {
  std::string push;
  while (!lost_.empty() && reported_.size() < limits::worker_sockets)
    reported_.insert(lost_.extract(lost_.begin()));
  if (!reported_.empty())
    append_output(push, {0, {.sockets = {reported_.begin(), reported_.end()}, .owner = self_}});
  for (auto next = queue_.begin(); next != queue_.end() && push.size() < limits::push_bytes; ++next) {
    append_output(push, *next);
    sent_ = next->serial;
  }
  return push;
}

void OutputQueue::confirmed(Instant now) {
  for (; !queue_.empty() && queue_.front().serial <= sent_; queue_.pop_front()) {
    bytes_ -= queue_.front().output.bytes();
    ended_.keys.push_back(std::move(queue_.front().output.key));
  }
  reported_.clear();
  moved_at_ = now;
}

void OutputQueue::failed(Instant now, bool is_heard) {
  if (now - moved_at_ >= (is_heard ? limits::push_max_wait : limits::push_timeout)) give_up();
}

void OutputQueue::lose(Output& output) {
  lost_.insert(output.sockets.begin(), output.sockets.end());
  ended_.keys.push_back(std::move(output.key));
  ++ended_.lost;
}

void OutputQueue::give_up() {
  for (SerialOutput& each : std::exchange(queue_, {})) lose(each.output);
  bytes_ = 0;
}

}  // namespace ringside::sockets
