#include "daemon/sockets/model/output_queue.hpp"

#include "daemon/sockets/limits.hpp"

namespace ringside::sockets {

void OutputQueue::add(Output output, Instant now) {
  // Large outputs may only use part of the queue, so that one key can't crowd out the small messages of all
  // the others.
  const bool is_large = output.bytes() > limits::socket_input_bytes;
  if (bytes_ > limits::push_queue_bytes / 4 * (is_large ? 3 : 4)) return record_loss(output);
  if (queue_.empty()) moved_at_ = now;
  bytes_ += output.bytes();
  queue_.push_back({++serial_, std::move(output)});
}

// A loss report has no serial number, because receiving it twice is harmless.
std::string OutputQueue::next_push() {
  std::string push;
  while (!lost_.empty() && losses_in_flight_.size() < limits::worker_sockets)
    losses_in_flight_.insert(lost_.extract(lost_.begin()));
  if (!losses_in_flight_.empty())
    append_output(push,
                  {0, {.sockets = {losses_in_flight_.begin(), losses_in_flight_.end()}, .owner = self_}});
  for (auto next = queue_.begin(); next != queue_.end() && push.size() < limits::push_bytes; ++next) {
    append_output(push, *next);
    last_sent_serial_ = next->serial;
  }
  return push;
}

void OutputQueue::confirmed(Instant now) {
  for (; !queue_.empty() && queue_.front().serial <= last_sent_serial_; queue_.pop_front()) {
    bytes_ -= queue_.front().output.bytes();
    ended_.keys.push_back(std::move(queue_.front().output.key));
  }
  losses_in_flight_.clear();
  moved_at_ = now;
}

void OutputQueue::failed(Instant now, bool is_alive_in_gossip) {
  if (now - moved_at_ >= (is_alive_in_gossip ? limits::push_max_wait : limits::push_timeout))
    drop_queued_output();
}

// A closed socket doesn't need the snapshot that a loss asks for. A leaving member often exits just before the
// confirmation of its last close arrives.
void OutputQueue::record_loss(Output& output) {
  if (output.payload.kind == Payload::Kind::close)
    for (const std::uint64_t socket : output.sockets) lost_.erase(socket);
  else
    lost_.insert(output.sockets.begin(), output.sockets.end());
  ended_.keys.push_back(std::move(output.key));
  ++ended_.lost;
}

void OutputQueue::drop_queued_output() {
  for (SerialOutput& each : std::exchange(queue_, {})) record_loss(each.output);
  bytes_ = 0;
}

}  // namespace ringside::sockets
