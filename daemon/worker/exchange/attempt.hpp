// Links a request to whatever is serving its current attempt. The link has two ends, Attempt and Upstream.
// Detaching or destroying either end clears the pointers in both, so neither can dangle.
//
// An attempt is one try at having an app or another member serve the request. A detour goes through a third
// member when the target can't be reached directly. A stage is request middleware.
#pragma once

#include <cassert>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "proto/http/message.hpp"

namespace ringside::worker {

class HttpExchange;
class Attempt;

// The side that serves one attempt: a connection or stream to an app or member, or a call served locally.
class Upstream {
 public:
  Upstream(const Upstream&) = delete;
  Upstream& operator=(const Upstream&) = delete;

  // The request being served; null before attach() and after the attempt has ended.
  [[nodiscard]] HttpExchange* exchange() const;

 protected:
  Upstream() = default;
  virtual ~Upstream() { release(); }

  void attach(Attempt&);  // links to the Attempt; neither object may be linked already
  // Ends the attempt. Returns the exchange, so that the caller can report the response's end or a failure.
  [[nodiscard]] HttpExchange& detach();
  void release();  // ends the attempt, if any, without notifying the request

 private:
  friend class Attempt;
  virtual void send_body(std::string_view) = 0;
  virtual void send_end(const http::Trailers&) = 0;
  [[nodiscard]] virtual std::size_t body_backlog() const = 0;  // bytes of the body not sent yet
  [[nodiscard]] virtual bool sent() const = 0;  // some of the request may have left this process
  virtual void more_reply() = 0;                // the client can take more of the response (reply_room())
  virtual void cancel() = 0;      // the request has ended the attempt; exchange() is already null
  virtual void client_ended() {}  // the client has half-closed; a link to a peer passes this on
  // Tells the app that the rest of the body will not come, and keeps waiting for its response. Returns false
  // if the protocol cannot signal that without ending the attempt.
  [[nodiscard]] virtual bool break_off_body() { return false; }
  virtual void client_reads() {}  // the client is slow but still reading; a link to a peer passes this on
  // The remote member has reported that the request is queued behind others for its key.
  virtual void mark_queued() {}

  Attempt* attempt_ = nullptr;
};

// A request's link to its Upstream. While no Upstream is attached, the member functions do nothing.
class Attempt {
 public:
  explicit Attempt(HttpExchange& exchange) : exchange_(exchange) {}
  ~Attempt() { cancel(); }
  Attempt(const Attempt&) = delete;
  Attempt& operator=(const Attempt&) = delete;

  [[nodiscard]] bool active() const { return upstream_ != nullptr; }
  // Whether some of the request may have left this process.
  [[nodiscard]] bool sent() const { return active() && upstream_->sent(); }
  [[nodiscard]] std::size_t body_backlog() const { return active() ? upstream_->body_backlog() : 0; }

  void send_body(std::string_view data) {
    if (active()) upstream_->send_body(data);
  }
  void send_end(const http::Trailers& trailers) {
    if (active()) upstream_->send_end(trailers);
  }
  // Tells the Upstream that the client can take more of the response.
  void more_reply() {
    if (active()) upstream_->more_reply();
  }
  // Tells the Upstream that the client has half-closed its connection.
  void client_ended() {
    if (active()) upstream_->client_ended();
  }
  // Tells the app that the rest of the body will not come. Returns false if that cannot be signalled.
  [[nodiscard]] bool break_off_body() { return active() && upstream_->break_off_body(); }
  // Tells the Upstream that the client is slow but still reading.
  void client_reads() {
    if (active()) upstream_->client_reads();
  }
  void mark_queued() {
    if (active()) upstream_->mark_queued();
  }
  void cancel() {
    if (!active()) return;
    Upstream& upstream = *upstream_;
    upstream.release();
    upstream.cancel();
  }

  // The Dispatcher sets the next two fields for each attempt that is sent to another member.
  std::string address;     // the member that the attempt is sent to
  bool is_detour = false;  // the member at `address` is a relay, because the owner is unreachable
  // True if another member could serve the request equally well, so the attempt should fail rather than wait
  // or take a detour. A stage sets this for each SendToPeer.
  bool has_alternative = false;

 private:
  friend class Upstream;
  HttpExchange& exchange_;
  Upstream* upstream_ = nullptr;
};

// Finds an Upstream for each attempt (worker/upstream/connections.hpp), or tells the exchange why it cannot.
class Dispatcher {
 public:
  // Sends the attempt to this node's app. `is_resent` means that the same attempt has already been tried on
  // another connection.
  virtual void to_app(HttpExchange&, bool is_resent) = 0;
  virtual void to_member(HttpExchange&, std::string_view owner_address) = 0;
  virtual void after_delay(HttpExchange&, bool lost) = 0;  // a delay injected by /v1/faults is over
  virtual void answered(HttpExchange&) = 0;       // the response headers are about to go to the client
  virtual void detour_failed(HttpExchange&) = 0;  // the relay cannot reach the owner either
  [[nodiscard]] virtual bool is_oldest_at_app(const HttpExchange&) const = 0;

 protected:
  ~Dispatcher() = default;
};

inline HttpExchange* Upstream::exchange() const {
  return attempt_ == nullptr ? nullptr : &attempt_->exchange_;
}

inline void Upstream::attach(Attempt& attempt) {
  assert(attempt_ == nullptr && !attempt.active());
  attempt_ = &attempt;
  attempt.upstream_ = this;
}

inline HttpExchange& Upstream::detach() {
  assert(attempt_ != nullptr);
  HttpExchange& served = attempt_->exchange_;
  release();
  return served;
}

inline void Upstream::release() {
  if (attempt_ != nullptr) std::exchange(attempt_, nullptr)->upstream_ = nullptr;
}

}  // namespace ringside::worker
