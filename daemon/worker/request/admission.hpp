// Enforces a worker's request limits and holds the queue for slots at the app. Every HttpExchange is an
// Admission::Request. Nothing is allocated per request: the queue is an intrusive list, and keys are counted
// by hash in a fixed table. Two keys may share a count; with the default limits that matters only if both are
// hot.
//
//   in flight   from the request head to the end of the response, or to one second after the response head
//   streams     responses that last beyond that second, and requests that wait long for their key's turn;
//               if there are too many streams, they stay in flight
//   per key     requests at this node's app that have no response head yet
//   at the app  from sending until the response ends or becomes a stream (app.max_concurrency)
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/upstream/app_slots.hpp"

namespace ringside::worker {

class Admission final : public Flushable {
 public:
  class Request {
   public:
    virtual void its_turn() = 0;  // after Entry::wait: the request now has a slot at the app

   protected:
    virtual ~Request() = default;

   private:
    friend class Admission;
    Request *before_ = nullptr, *after_ = nullptr;  // in the queue
    std::uint16_t key_ = 0;                         // index in keys_ plus 1; 0: not counted
    bool in_flight_ = false, stream_ = false, queued_ = false, at_app_ = false;
  };

  enum class Entry : std::uint8_t {
    go,
    wait,        // queued until its_turn() or leave()
    key_full,    // forward.queue_per_key
    queue_full,  // app.queue
  };

  // `slots`: nullptr without app.max_concurrency.
  Admission(Context&, std::shared_ptr<AppSlots> slots, std::size_t worker);
  ~Admission() override;

  [[nodiscard]] bool enter(Request&);  // false: forward.in_flight is reached
  [[nodiscard]] Entry enter_app(Request&, std::string_view key);
  void leave_key(
      Request&);  // stops counting it for its key: the response head has arrived, or the client may be gone
  [[nodiscard]] bool become_stream(Request&);  // false: forward.streams is reached
  void leave_app(Request& request) {
    if (request.key_ != 0 || request.queued_ || request.at_app_) give_up_app(request);
  }
  void leave(Request&);

  // Gives this worker a slot. AppSlots calls it on another worker's thread.
  void hand_over();

  void flush() override;  // gives returned slots to the head of the queue

 private:
  static constexpr std::size_t keys = 8192;  // a power of two

  void give_up_app(Request&);
  void forget_key(Request&);
  void unlink(Request&);
  void place_came_back();

  Context& context_;
  std::shared_ptr<AppSlots> slots_;
  std::size_t worker_;
  int streams_ = 0, queued_ = 0;
  int spare_ = 0;  // slots that this worker holds and has not used yet
  Request *first_ = nullptr, *last_ = nullptr;
  std::array<std::uint16_t, keys> keys_{};
};

}  // namespace ringside::worker
