// The limits of a worker, and the queue for slots at the app. Every HttpExchange is a Request of it. Nothing is allocated for
// one: the queue is a list through the requests, and keys are counted by their hash in a fixed table (two keys may
// share a count; with the default limits that takes two hot ones).
//
//   in flight   from the head of the request to the end of its reply, or to a second after the reply's head
//   streams     replies that go on after that second, and requests that wait long for their key's turn; when there are
//               too many, they stay in flight
//   of a key    at this node's app, without a reply's head yet
//   at the app  from being sent to it to the end of its reply, or to becoming a stream (app.max_concurrency)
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
    virtual void its_turn() = 0;  // after Entry::wait: it has a place at the app now

   protected:
    virtual ~Request() = default;

   private:
    friend class Admission;
    Request *before_ = nullptr, *after_ = nullptr;  // in the queue
    std::uint16_t key_ = 0;                         // 1 and up: its place in the table of keys
    bool in_flight_ = false, stream_ = false, queued_ = false, at_app_ = false;
  };

  enum class Entry : std::uint8_t {
    go,
    wait,        // in the queue; its_turn() or leave() ends it
    key_full,    // forward.queue_per_key
    queue_full,  // app.queue
  };

  // `slots`: nullptr without app.max_concurrency.
  Admission(Context&, std::shared_ptr<AppSlots> slots, std::size_t worker);
  ~Admission() override;

  [[nodiscard]] bool enter(Request&);  // false: forward.in_flight
  [[nodiscard]] Entry enter_app(Request&, std::string_view key);
  void leave_key(
      Request&);  // the head of its reply has come, or its client may be gone: it counts for no key
  [[nodiscard]] bool become_stream(Request&);  // false: forward.streams
  void leave_app(Request& request) {
    if (request.key_ != 0 || request.queued_ || request.at_app_) give_up_app(request);
  }
  void leave(Request&);

  // By AppSlots, on another worker's thread.
  void hand_over();

  void flush() override;  // slots that came back go to the head of the queue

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
  int spare_ = 0;  // slots that are ours and not used yet
  Request *first_ = nullptr, *last_ = nullptr;
  std::array<std::uint16_t, keys> keys_{};
};

}  // namespace ringside::worker
