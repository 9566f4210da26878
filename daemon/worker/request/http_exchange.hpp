// Handles one HTTP request on this node, as the shell around forward::Request. It reports the events of the
// Downstream (a client's connection or a peer's stream) and of the Upstream (a connection to the app, or a
// stream to another member), and carries out the actions that it gets back.
//
// Bodies are streamed. The request body is buffered (RequestBody), so that another attempt can resend it.
// Until an attempt is accepted, the client may only fill that buffer. After that each side may send as much
// as the other side's buffer has room for, and a body that outgrows RequestBody is no longer retained.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/problem.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/dapr/app_config.hpp"
#include "daemon/forward/request.hpp"
#include "daemon/net/pipe.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/downstream/client.hpp"
#include "daemon/worker/request/admission.hpp"
#include "daemon/worker/request/attempt.hpp"
#include "daemon/worker/request/incoming_request.hpp"
#include "daemon/worker/request/kept_answer.hpp"
#include "daemon/worker/request/reply_links.hpp"
#include "daemon/worker/request/request_body.hpp"
#include "daemon/worker/request/restart_queue.hpp"
#include "daemon/worker/request/state_fields.hpp"
#include "daemon/worker/request/upgrade.hpp"
#include "daemon/worker/request/upstream_head.hpp"
#include "daemon/worker/state/state_client.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// The side that has sent the request. HttpExchange calls these functions, and none of them may destroy it.
class Downstream {
 public:
  virtual void send_continue() = 0;  // the request was accepted: the rest of its body may come
  virtual void send_interim(const http::ResponseHead&) = 0;  // the app's 102 to 199
  virtual void send_reply(const http::ResponseHead&, bool end) = 0;
  virtual void send_reply_body(std::string_view) = 0;
  virtual void send_reply_body_of(net::Pipe&);  // sends the whole content of the pipe
  virtual void send_reply_end(const http::Trailers&) = 0;
  virtual void abort_reply() = 0;  // the client must not take the unfinished response for complete
  [[nodiscard]] virtual std::size_t reply_backlog() const = 0;  // bytes that the client has not read yet
  [[nodiscard]] virtual std::size_t reply_room() const;         // bytes that it accepts now
  virtual void more_body() = 0;                                 // body_room() has grown
  // Returns false if the client is not reading and too many of this node's own responses are queued for it.
  [[nodiscard]] virtual bool reads_answers() const { return true; }

 protected:
  ~Downstream() = default;
};

// Returns the free bytes of a hop's buffer that holds `backlog` bytes. A nearly full buffer counts as full,
// because each small piece would cost a frame or a chunk.
std::size_t room_beside(std::size_t backlog);

class ExchangeHandle;
class KeyCall;

class HttpExchange final : public RingWaiter,
                           public Admission::Request,
                           public AppWaiter,
                           public StateClient::User,
                           public Deletable {
 public:
  HttpExchange(Context&, ExchangeHandle&);
  ~HttpExchange() override;  // cancels a request in flight
  HttpExchange(const HttpExchange&) = delete;
  HttpExchange& operator=(const HttpExchange&) = delete;

  // --- from the Downstream
  // Starts a request. `route` is not of kind api or refused. `end`: no body follows. The head's views are
  // needed only during the call.
  void start_from_client(const http::RequestHead&, const Route& route, const Client&, bool end);
  void start_from_peer(const http::RequestHead&, bool end);
  // For a request from the ringpop-node at `from`. Only this node's app serves it. `key` may be empty.
  void start_from_ringpop(const http::RequestHead&, std::string key, std::string from, Instant deadline,
                          bool end);
  void start_from_node(const OwnRequest&);
  [[nodiscard]] std::size_t body_room() const;  // bytes that body() accepts now
  void body(std::string_view);                  // at most body_room() bytes
  void body_end(const http::Trailers&);
  void reply_drained();  // reply_backlog() has fallen
  // For ExchangeHandle::leave(). Returns true if the request has its key's turn and continues with `nobody`
  // as its Downstream. Otherwise the request has ended.
  [[nodiscard]] bool outlive_client(Downstream& nobody);
  // The client has half-closed its connection and may be gone, so the request stops counting for its key.
  // Returns false if the client was waiting for events (a long poll, an event stream); the response is then
  // no longer needed.
  [[nodiscard]] bool client_ended();
  [[nodiscard]] bool active() const { return request_.active(); }
  [[nodiscard]] bool body_finished() const { return body_.ended(); }

  // --- from the Upstream. It detaches itself before it reports the end of the response or a failure.
  [[nodiscard]] Attempt& attempt() { return attempt_; }
  void accepted();                    // the request is being executed, or passed on and accepted there
  void interim(http::ResponseHead&);  // an interim response of the app, except 101
  void reply(http::ResponseHead&, bool end);       // modifies the head
  [[nodiscard]] std::size_t reply_room() const;    // bytes to pass on now
  [[nodiscard]] std::size_t reply_window() const;  // bytes that may be in flight; at least reply_room()
  void reply_body(std::string_view);
  void reply_body_of(net::Pipe&);  // the pipe's whole content, at most reply_room() bytes
  void reply_end(const http::Trailers&);
  void failed(forward::Outcome, std::string_view why);  // no response head arrived
  void failed_for_good(api::Code, std::string why);     // likewise, and a retry would not help
  void refuse_call(api::Problem);                       // called by KeyCall
  // Connecting to the app has failed. `nobody_listens`: the connection was refused; the app is not running.
  void app_unreachable(const std::string& why, bool nobody_listens);
  void refused_by_app(const std::string& why);  // the app has certainly not run the request
  // The app closed a reused connection instead of responding, or had corrupted it before. Called only if
  // may_use_kept_connection().
  void kept_connection_lost(std::string_view why);
  void reply_broken();  // the response body was truncated
  void body_drained();  // body_backlog() has fallen

  // --- from the Worker
  void ring_changed() override;  // while waiting
  void ring_moved();             // while it is in Context::open_ended
  void close_upgrade(UpgradeEnd);
  void cut(Cut);             // ends the request if the Cut covers it
  void its_turn() override;  // while queued

  // --- from the RestartQueue, while queued
  void app_is_back() override;
  void app_is_gone() override;
  void ring_moved_on() override;

  // --- from the StateClient, while it waits for its key or for the store
  void state_is_here(state::Seen&&) override;
  void store_is_away() override;
  void answer_settled(const state::Settled&) override;
  void ring_moved_while_waiting() override;

  // The head that the Upstream sends for the current attempt. `fields` are complete except for the framing.
  // The Upstream may change the framing and keep_alive.
  [[nodiscard]] http::RequestHead& head() { return upstream_head_->get(); }
  // The current attempt can be repeated, and the app may get it twice.
  [[nodiscard]] bool may_run_twice() const;
  // Apps written for Dapr expect reused connections, because daprd keeps its connections open.
  [[nodiscard]] bool may_use_kept_connection() const { return asked_.actor || may_run_twice(); }
  [[nodiscard]] const std::string& key() const { return asked_.key; }
  [[nodiscard]] Instant deadline() const { return request_.deadline(); }
  // The client waits for the app's 100 Continue, which has not been sent, and none of the body has arrived.
  [[nodiscard]] bool expects_continue() const { return request_.awaits_continue(); }
  [[nodiscard]] bool to_head() const { return asked_.to_head(); }
  [[nodiscard]] bool held() const { return asked_.passport.held; }

 private:
  // How this node may end a response that is not complete.
  enum class Ending : unsigned char { none, anywhere, grpc_status };

  void start(bool end);
  void decide_anew(bool awaits_continue);
  [[nodiscard]] bool admit();
  [[nodiscard]] bool take_route_slot();

  // --- actions of forward::Request
  void act(const forward::Action&);
  void carry_out(const forward::Nothing&) {}
  void carry_out(const forward::SendToPeer&);
  void carry_out(const forward::SendToApp&);
  void carry_out(const forward::Wait&);
  void carry_out(const forward::AwaitApp&);
  void carry_out(const forward::Proceed&);
  void carry_out(const forward::Deliver&);
  void carry_out(const forward::AllowBody&);
  void carry_out(const forward::BecomeStream&);
  void carry_out(const forward::CountAsQueued&);
  void carry_out(const forward::EndEarly&);
  void carry_out(const forward::Abort&);
  void carry_out(const forward::GiveUp&);

  [[nodiscard]] forward::Facts facts() const;
  void set_timer();
  void out_of_time();
  void count_at_app();
  void use_key(bool begins);
  void visit_key(bool begins);

  // --- attempts
  void enter_app();
  void ask_app();
  void send_to_app();
  void ask_other_app();
  void send_to_member(const std::string& address);
  [[nodiscard]] std::string way_to(const std::string& owner);
  void attempt_began();
  void limit_reached(api::Code, obs::Counter&, std::string why);
  void leave_owner_queue();
  [[nodiscard]] std::size_t held_bytes() const;
  [[nodiscard]] bool without_body() const { return body_.empty(); }

  // --- the key's turn (http_exchange_state.cpp)
  [[nodiscard]] bool key_is_too_long();
  void call_state();
  [[nodiscard]] bool enter_key();
  [[nodiscard]] bool body_is_ready(Instant now) const;
  void await_body();
  void awaited_body_grew();
  [[nodiscard]] bool take_state(state::Seen&&);
  [[nodiscard]] bool is_grpc_call() const;
  void watch_upload();
  void check_upload();
  [[nodiscard]] bool runs_in_turn() const;
  [[nodiscard]] Instant end_of_turn(Instant now) const;
  [[nodiscard]] bool only_client_is_out_of_time(Instant now);
  void leave_key_state();

  // --- what the response changes, and repeats (http_exchange_commit.cpp)
  using MaybeChange = Result<std::optional<state::Change>, api::Problem>;
  enum class Kept : unsigned char { whole, too_large, stream };
  void settle(http::ResponseHead&, bool end);
  [[nodiscard]] MaybeChange change_in(const http::ResponseHead&, const http::Trailers&, bool failed);
  [[nodiscard]] std::optional<RefusedField> objection_to(const state::Change&) const;
  [[nodiscard]] state::Answered end_turn(const std::optional<state::Change>&);
  void hold_back(const http::ResponseHead&, bool end);
  [[nodiscard]] bool gathers() const { return waiting_reply_ && waiting_reply_->gathering; }
  void gather(const http::ResponseHead&, bool end);
  void time_gathering();
  void gathered_all();
  void reply_body_waits();
  void end_gathering(Kept);
  [[nodiscard]] state::KeptAnswerPtr keep_answer(Kept);
  void commit_waiting_reply(const std::optional<state::Change>&);
  void release_reply();
  void state_has_changed(state::Fate);
  void refuse_own_conflict();
  [[nodiscard]] bool drops_body() const;
  void replay();
  [[nodiscard]] std::optional<api::Problem> objection_to_replay(const http::ResponseHead& stored) const;

  // --- actors of Dapr (http_exchange_actors.cpp)
  [[nodiscard]] const dapr::ActorType& actor_type() const;
  [[nodiscard]] bool join_chain_of_actors();
  [[nodiscard]] bool enter_actor(const state::Seen&);
  void abandon_actor();
  void leave_actor(std::optional<int> status = {});  // of the app's response

  // --- calls among keys (http_exchange_calls.cpp)
  void watch_call();
  void look_at_call();
  [[nodiscard]] bool gives_way(const state::WaitPaths&);
  void take_waits(std::string_view text);
  void tell_caller(std::string text);
  void send_waits();
  void end_call_wait();

  // --- the response (http_exchange_response.cpp)
  [[nodiscard]] bool is_answered_by_app() const;
  void warn_of_fields(const std::vector<http::Field>&, std::string_view why_not_state);
  void warn_of_field(std::string_view name, std::string_view cause);
  [[nodiscard]] std::string_view why_no_state() const;
  void end_with_late_fields(const http::Trailers&);
  void pass_on(http::ResponseHead&, const ReplyNotes&, bool end);
  [[nodiscard]] bool takes_refusal(const ReplyNotes&);
  void add_fields(http::ResponseHead&, const ReplyNotes&, Instant now, LinkStore&, routes::Store&);
  void add_routing_fields(http::ResponseHead&);
  void write_server_timing(Instant now);
  void finish();

  // --- responses generated by this node (http_exchange_errors.cpp)
  void refuse(api::Code, obs::Counter& limit, std::string detail);
  void answer(const api::Problem&);
  void send_problem(Downstream&, const api::Problem&);
  [[nodiscard]] std::string note_on_size(bool was_named) const;
  [[nodiscard]] bool takes_refusal_of_size(int status);
  [[nodiscard]] api::Problem problem(api::Code, std::string detail) const;
  [[nodiscard]] api::Problem problem_of(const forward::GiveUp&) const;
  [[nodiscard]] std::string receiver() const;

  // --- open-ended requests: tunnels, event streams, long polls (http_exchange_tunnel.cpp)
  void join_open();
  void leave_open();
  void begin_upgrade(std::string_view protocol);
  void leave_upgraded();
  void upgraded_body(std::string_view);
  void upgraded_body_end();
  void upgraded_reply(std::string_view);
  void upgraded_reply_end();
  void end_to_app();
  void end_to_asker();
  void half_ended();
  void close_to_app();
  void close_to_asker();

  Context& context_;
  ExchangeHandle* handle_;  // the owner; null: owned by DetachedRequests
  Downstream* downstream_;
  Attempt attempt_{*this};  // stays active while the response is passed on

  IncomingRequest asked_;
  RequestBody body_;
  forward::Request request_;
  std::unique_ptr<UpstreamHead> upstream_head_;  // only while active
  std::unique_ptr<Upgrade> upgrade_;             // once the app has switched protocols
  std::optional<std::size_t> open_place_;        // index in Context::open_ended

  // A response that is held back until the state that it has read and changed is in the store.
  struct WaitingReply : WholeResponse {
    bool complete = false;  // it has no body
    bool broken = false;
    // Set while the turn lasts until the end of the response, because a repeat needs the whole response or
    // the gRPC status is still to come. When the timer fires, the response is treated as a stream. nullopt:
    // the commit has been requested.
    std::optional<net::Timer> gathering{};

    [[nodiscard]] bool has_ended() const { return complete || trailers; }
  };
  std::unique_ptr<WaitingReply> waiting_reply_;
  std::unique_ptr<net::Timer> upload_timer_;  // for a turn that began before the end of the body
  std::unique_ptr<Fingerprint> fingerprint_;  // set if IncomingRequest::repeat is set
  // The deadlock detection state of a call among keys, kept until the call has a response.
  struct CallWait {
    net::Timer next_look;
    std::string told{};  // the Ringside-Waits value last sent to the caller's node
    int changes = 0;     // number of updates of `told`
    Duration pause = limits::deadlock_look;
    bool is_in_deadlock = false;  // result of the last check
  };
  std::unique_ptr<CallWait> call_wait_;
  std::unique_ptr<KeyCall> key_call_;  // the last call that was served in place of the app
  bool key_call_of_actor_ = false;
  bool at_actor_ = false;  // the request calls an actor and has its turn

  std::string last_failure_;       // why the last attempt failed
  std::string delayed_to_;         // the address that a delayed attempt is for
  std::string attempts_, timing_;  // storage for response field values
  bool detour_ = false;            // the attempt goes to another member, which passes it on to the owner
  bool has_route_slot_ = false;    // counted towards its route's concurrency
  bool counted_at_app_ = false, counted_stream_ = false;  // for a drain
  std::string_view repeat_note_;                          // Ringside-Repeat of the response; empty: none
  bool state_changed_ = false;                            // the state changed during the last attempt
  bool told_queued_ = false;  // the forwarding member knows that the request waits for its key
  bool holds_key_ = false;    // HeldKeys::enter() was called
  bool visits_key_ = false;   // HeldKeys::begin_visit() has succeeded
  Ending ending_ = Ending::none;
  Instant started_{}, asked_app_{};
  net::Timer timer_;
};

}  // namespace ringside::worker
