// Manages the sockets that one worker keeps open for the app. A socket's entry member is the cluster member
// that has the client's connection. A key's socket registry is the stored list of its sockets. A turn is a
// request's exclusive access to its key. A `resume` event tells the app that output may have been lost.
#include "daemon/sockets/held_sockets.hpp"

#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/exchange/connection_limiter.hpp"
#include "daemon/worker/request/handshake.hpp"

namespace ringside::sockets {
namespace {

// Messages may use a half of the worker's forwarding capacity and opens a quarter, which leaves the rest to requests.
constexpr std::size_t message_share = 2, open_share = 4;

// Returns the limits for one `divisor`th of the capacity. Each owner gets an equal part of it, so that the slots of a
// healthy owner stay free however many others hang. But in a large cluster a part must still suffice for a busy room.
RoomLimiter::Limits share_of_forwarding(const worker::Context& context, std::size_t divisor) {
  constexpr std::size_t most_parts = 16;
  const auto share_of = [divisor](int limit) {
    return (static_cast<std::size_t>(limit) + divisor - 1) / divisor;
  };
  const auto& config = context.config.forward;
  const std::size_t total = share_of(config.in_flight),
                    owners = context.view ? context.view->ring->servers().size() : 0;
  std::size_t per_owner = std::max<std::size_t>(1, total / std::clamp<std::size_t>(owners, 1, most_parts));
  const bool forwards = owners != 1 || !context.view->ring->find_address(context.view->address);
  if (forwards) per_owner = std::min(per_owner, share_of(config.in_flight_per_owner));
  return {total, per_owner, static_cast<std::size_t>(config.queue_per_key) / 4 + 1};
}

}  // namespace

HeldSockets::HeldSockets(worker::Context& context, OutputRouter& router, std::size_t worker,
                         std::function<void()> on_progress)
    : context_(context),
      router_(router),
      worker_index_(worker),
      first_number_(std::uint64_t{worker} << SocketId::worker_shift | 1),
      message_limiter_(share_of_forwarding(context, message_share)),
      open_limiter_(share_of_forwarding(context, open_share)),
      pusher_(context, std::move(on_progress)) {
  router_.connect(worker_index_, [this] { context_.batch.post([this] { dispatch_outputs(); }); });
}

HeldSockets::~HeldSockets() {
  router_.connect(worker_index_, nullptr);
}

// --- sockets

std::optional<api::Problem> HeldSockets::validation_error() const {
  if (!accepts_sockets_ || gives_up_sockets(*context_.view))
    return api::Problem{api::Code::draining, "this member is leaving"};
  if (worker::descriptors_are_scarce(context_))
    return api::Problem{api::Code::overloaded, "this member is running out of file descriptors (ulimit -n)"};
  if (sockets_.size() < limits::worker_sockets) return std::nullopt;
  return api::Problem{api::Code::overloaded,
                      "this worker already has " + std::to_string(sockets_.size()) + " sockets"};
}

Result<HeldSocket*, api::Problem> HeldSockets::add(const http::RequestHead& head, const worker::Route& route,
                                                   worker::Downstream& client, std::string flow) {
  if (auto refusal = validation_error()) return std::move(*refusal);
  if (next_number_ == first_number_) {
    ++router_.workers_with_sockets;
    audit_timer_.after(limits::socket_audit);
  }
  const Millis timeout = route.matched->rule.timeout.value_or(context_.config.forward.timeout);
  HeldSocket::Handshake handshake{{router_.self, next_number_},
                                  route.key,
                                  route.target,
                                  timeout == Millis::zero() ? limits::timeout_max : timeout,
                                  worker::asks_for_websocket(head),
                                  route.matched->rule.heartbeat,
                                  std::move(flow)};
  return &sockets_.try_emplace(next_number_++, *this, client, std::move(handshake)).first->second;
}

std::string_view HeldSockets::flow_of(SocketId id) const {
  const auto at = sockets_.find(id.number);
  return at == sockets_.end() ? std::string_view() : at->second.handshake.flow;
}

// The write batch flushes links before connections, so registering as a link lets the output of all sockets
// go out together. If a key has a backlog of messages, each one waits for many turns anyway, so its
// completion is delayed briefly and processed in a batch, which is cheaper.
void HeldSockets::schedule(HeldSocket& socket) {
  scheduled_numbers_.push_back(socket.handshake.id.number);
  const bool may_wait =
      socket.request_ && scheduled_numbers_.size() < limits::socket_batch && socket.has_backlog();
  if (!may_wait) return context_.batch.flush_link(*this);
  if (!batch_timer_.pending()) batch_timer_.after(limits::socket_batch_time);
}

void HeldSockets::flush() {
  const Instant now = Clock::now();
  for (const std::uint64_t number : std::exchange(scheduled_numbers_, {})) {
    const auto at = sockets_.find(number);
    if (at == sockets_.end()) continue;
    at->second.is_scheduled_ = false;
    if (!at->second.advance(now)) remove(at->second);
  }
  for (RoomLimiter* limiter : {&message_limiter_, &last_attempt_limiter_, &open_limiter_})
    while (RoomLimiter::Claim* const next = limiter->next()) static_cast<HeldSocket*>(next)->use_slot(now);
  enforce_memory_limit();
}

void HeldSockets::remove(HeldSocket& socket) {
  using W = obs::WorkerMetrics;
  static constexpr std::array by_cause{&W::sockets_by_client, &W::sockets_by_app,  &W::sockets_vanished,
                                       &W::sockets_invalid,   &W::sockets_failed,  &W::sockets_overloaded,
                                       &W::sockets_leaving,   &W::sockets_unlisted};
  if (socket.accepted_at_ != never) {
    context_.metrics.sockets_open.add(-1);
    (context_.metrics.*by_cause[static_cast<std::size_t>(socket.core_.ending().cause)]).add();
  }
  context_.metrics.sockets_bytes.add(-static_cast<std::int64_t>(socket.counted_memory_));
  socket.release();
  sockets_.erase(sockets_.find(socket.handshake.id.number));
}

// Closes the sockets that use the most memory first, so that one greedy client cannot push out modest ones.
void HeldSockets::enforce_memory_limit() {
  if (context_.metrics.sockets_bytes.value() <= limits::sockets_bytes || memory_timer_.pending()) return;
  memory_timer_.after(limits::socket_pause);
  const Instant now = Clock::now();
  std::multimap<std::size_t, HeldSocket*, std::greater<>> largest;
  for (auto& [number, socket] : sockets_)
    if (const std::size_t bytes = socket.counted_memory_ + socket.output_.shared_memory();
        bytes > limits::sockets_bytes / limits::worker_sockets)
      largest.emplace(bytes, &socket);
  std::int64_t excess = context_.metrics.sockets_bytes.value() - limits::sockets_bytes / 8 * 7;
  for (auto next = largest.begin(); next != largest.end() && excess > 0; ++next) {
    HeldSocket& socket = *next->second;
    // The memory of a message in flight stays in use.
    const std::size_t kept = socket.request_ ? socket.core_.message().data.size() : 0;
    const std::size_t freed = socket.queued_bytes() - kept + socket.output_.shared_memory();
    if (socket.request_ && freed <= limits::socket_input_bytes) continue;
    excess -= static_cast<std::int64_t>(next->first - std::min(next->first, kept));
    socket.core_.shed(
        now, {HeldSocket::Cause::overloaded, websocket::try_again_later, "the server is low on memory"});
    socket.schedule();
  }
}

// enforce_memory_limit() cannot free messages in flight, so they get only a part of the memory. The larger a
// message is, the more room it must leave to others.
bool HeldSockets::has_room_in_flight(std::size_t message_bytes) const {
  constexpr auto quarter = static_cast<std::size_t>(limits::sockets_bytes / 4);
  const std::size_t reserve = quarter / limits::socket_message_bytes * message_bytes;
  return message_bytes <= limits::socket_input_bytes || bytes_in_flight_ + reserve <= 3 * quarter;
}

// The larger a handshake is, the more room it must leave to others, so huge headers can't keep ordinary clients out.
bool HeldSockets::has_room_to_wait(std::size_t handshake_bytes) const {
  constexpr std::size_t reserve_factor = 1024;
  return std::cmp_less_equal(opening_bytes_ + reserve_factor * handshake_bytes, limits::sockets_bytes / 2);
}

// Events that are waiting for a hung owner must follow their key when it moves to another member.
void HeldSockets::follow_ring() {
  message_limiter_.set_per_owner(share_of_forwarding(context_, message_share).per_owner);
  open_limiter_.set_per_owner(share_of_forwarding(context_, open_share).per_owner);
  for (auto& [number, socket] : sockets_) {
    socket.owner_ = 0;
    if (socket.is_waiting()) socket.move_to(socket.owner());
  }
  if (!sockets_.empty()) context_.batch.flush_link(*this);
}

std::unique_ptr<MessageRequest> HeldSockets::take_request() {
  if (spare_requests_.empty()) return std::make_unique<MessageRequest>(context_);
  auto request = std::move(spare_requests_.back());
  spare_requests_.pop_back();
  return request;
}

void HeldSockets::recycle_request(std::unique_ptr<MessageRequest> request) {
  constexpr std::size_t spare_requests = 128;
  if (spare_requests_.size() < spare_requests) spare_requests_.push_back(std::move(request));
}

void HeldSockets::cut(worker::Cut what) {
  std::uint64_t unfinished = 0;
  for (auto& [number, socket] : sockets_) {
    if (socket.request_) socket.request_->cut(what);
    if (what == worker::Cut::hanging || !context_.view->drain.leaving) continue;
    unfinished += socket.core_.has_messages();
    socket.core_.shed(Clock::now(), leaving());
    socket.schedule();
  }
  if (unfinished > 0)
    obs::log(
        obs::Level::warn, "socket_messages_dropped",
        {{"sockets", unfinished},
         {"cause", "the drain ended before these sockets' remaining messages could be handled or stored"},
         {"remedy", "check that the store and the keys' owners are reachable, or raise drain.timeout"}});
}

// --- output

void HeldSockets::dispatch_outputs() {
  for (Output& output : router_.take(worker_index_))
    output.process == router_.self ? deliver_to_sockets(output) : pusher_.add(std::move(output));
  pusher_.flush();
}

void HeldSockets::deliver_to_sockets(const Output& output) {
  using enum OutputFilter::Verdict;
  const Payload& payload = output.payload;
  std::array<std::shared_ptr<const OutputBytes>, 2> encoded;  // by Handshake::is_websocket
  for (const std::uint64_t number : output.sockets) {
    if (payload.kind == Payload::Kind::close) announcements_.withdraw(number);
    const auto at = sockets_.find(number);
    if (at == sockets_.end()) continue;
    HeldSocket& socket = at->second;
    const auto verdict = socket.filter_.judge(output);
    if (verdict == lost || verdict == rolled_back) queue_loss_report(socket.handshake.key);
    if (verdict == lost || verdict == repeated) continue;
    socket.has_owners_output_ = true;
    if (payload.kind == Payload::Kind::close) {
      const auto cause =
          payload.code == websocket::abnormal_closure ? unlisted().cause : HeldSocket::Cause::app;
      socket.on_closed_by_owner({cause, payload.code, std::string(payload.data->bytes())});
      continue;
    }
    if (socket.core_.has_expired()) continue;
    auto& bytes = encoded[socket.handshake.is_websocket];
    if (!bytes)
      bytes = std::make_shared<const OutputBytes>(encode_for_client(payload, socket.handshake.is_websocket),
                                                  context_.metrics.sockets_bytes);
    context_.metrics.socket_messages_out.add();
    socket.send({bytes});
  }
}

// Right after a rollback, new output looks late and is dropped. If the app were told at once, its snapshot
// would be dropped too, which would cause another resume, and so on.
void HeldSockets::queue_loss_report(const std::string& key) {
  keys_with_loss_.insert(key);
  if (!loss_timer_.pending()) loss_timer_.after(limits::output_clock_skew);
}

void HeldSockets::report_losses() {
  for (const std::string& key : std::exchange(keys_with_loss_, {})) reports_.add(key, "loss");
}

// --- keeping the socket registries in sync

Connection::End HeldSockets::unlisted() {
  return {HeldSocket::Cause::unlisted, websocket::service_restart, "the socket is no longer known"};
}

Connection::End HeldSockets::leaving() {
  return {HeldSocket::Cause::leaving, websocket::service_restart, "this member is leaving"};
}

void HeldSockets::report_close(const std::string& key, SocketId id, const Connection::End& end) {
  reports_.add(key, "closed=" + to_string(id),
               "&code=" + std::to_string(end.code) + "&reason=" + http::percent_encode(end.reason));
}

// Repairs any difference between the socket registries and the actual connections, whether caused by a lost
// response, by this member being wrongly declared dead, or by a restored backup.
void HeldSockets::audit() {
  scanner_.run({router_.self, first_number_}, {router_.self, next_number_},
               [this, began = Clock::now()](const std::optional<SocketScanner::Found>& listed) {
                 if (listed) reconcile(*listed, began);
                 audit_timer_.after(listed ? limits::socket_audit : limits::socket_sweep);
               });
}

// A socket that is missing from the store is not closed at once, because its close code may still arrive from
// the owner.
void HeldSockets::reconcile(const SocketScanner::Found& listed, Instant read_at) {
  for (const auto& [id, key] : listed)
    if (!sockets_.contains(id.number))
      report_close(key, id, {HeldSocket::Cause::vanished, websocket::abnormal_closure});
  for (auto& [number, socket] : sockets_)
    if (socket.accepted_at_ < read_at &&
        !std::ranges::binary_search(listed, socket.handshake.id, {},
                                    &SocketScanner::Found::value_type::first)) {
      socket.core_.missing(Clock::now(), unlisted());
      socket.schedule();
    }
}

// --- draining this member

void HeldSockets::on_view(bool have_members_changed) {
  if (have_members_changed) follow_ring();
  if (worker_index_ == 0 && have_members_changed) {
    orphan_sweep_.on_membership_change();
    sender_record_sweep_.on_membership_change();
  }
  if (gives_up_sockets(*context_.view)) return begin_to_leave();
  // With a short drain.timeout, the notice period would leave no time for the sockets.
  if (context_.view->drain.leaving && !leave_start_timer_.pending())
    leave_start_timer_.after((context_.view->drain.deadline - net::wall_now()) / 2);
}

void HeldSockets::begin_to_leave() {
  if (!std::exchange(accepts_sockets_, false) || next_number_ == first_number_) return;
  for (auto& [number, socket] : sockets_)
    if (socket.open_) socket.schedule();  // turns away the handshakes that are still waiting
  // The sockets are closed in the first half of the time, and messages that are left are deferred after that.
  const Duration time = context_.view->drain.deadline - net::wall_now();
  const Duration step = limits::socket_leave_step * std::ssize(context_.all_metrics.workers);
  leaving_ = {Clock::now(), std::clamp(time / 2 / (std::ssize(sockets_) + 1), Duration(), step),
              Clock::now() + time / 8 * 5, Clock::now() + time / 4 * 3, Clock::now() + time / 8 * 7};
  close_next_sockets();
}

// Closes the sockets gradually, because clients reconnect at once and each open needs a turn.
void HeldSockets::close_next_sockets() {
  const Instant now = Clock::now();
  auto next = sockets_.lower_bound(leaving_->next);
  for (; next != sockets_.end() && leaving_->next_at <= now; ++next) {
    next->second.end_when_idle();
    leaving_->next = next->first + 1;
    leaving_->next_at += leaving_->step;
  }
  // An attempt that is about to end is not abandoned at once, because its handler would then run twice.
  const auto consume_if_due = [now](Instant& time) {
    if (now < time) return false;
    time = never;
    return true;
  };
  const bool defers = consume_if_due(leaving_->defer_at), abandons = consume_if_due(leaving_->abandon_at),
             closes = consume_if_due(leaving_->close_at);
  if (defers || abandons || closes) {
    for (auto& [number, socket] : sockets_) {
      if (abandons && socket.request_) socket.request_->abandon();
      if (closes && socket.input_.empty()) socket.core_.end(leaving());
      socket.core_.skip_backoff(now);
      socket.schedule();
    }
  }
  const auto is_open = [](const auto& each) {
    return each.second.core_.takes_output() || each.second.core_.has_messages();
  };
  if (std::ranges::none_of(sockets_, is_open)) {
    leaving_->until = std::min(leaving_->until, now + limits::socket_close_time);
    if (reports_.idle() || now >= leaving_->until) {
      announcements_.withdraw_all();
      return void(--router_.workers_with_sockets);
    }
  }
  leave_timer_.after(limits::socket_leave_step);
}

}  // namespace ringside::sockets
