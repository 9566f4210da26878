// Handles one request, in the same way for HTTP/1 and HTTP/2. A request for a key or a member becomes an
// HttpExchange, which routes it and relays the response. An API request is served from the view (this
// worker's snapshot of the cluster's state), by the control thread, or by a Watch (a long poll or a stream).
// A feature can take over from the exchange to send a long-lived response itself (Takeover). "The adapter" is
// the optional compatibility API that has its own listener (config::adapter_option).
//
// The connection does the framing. It reports its input to this class, and receives output through the
// Downstream interface.
#pragma once

#include <boost/asio/post.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/forward/body_pace.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "daemon/worker/downstream/scatter_call.hpp"
#include "daemon/worker/exchange/context.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"
#include "daemon/worker/state/adapter.hpp"

namespace ringside::worker {

// An admin command that the control thread is running for an API request. The request owns this object. The
// reply is posted back to this thread, and is dropped if it arrives after forget() or after destruction.
class PendingCommand {
 public:
  using OnReply = std::function<void(const api::Response&)>;

  void start(Context& context, api::Command command, OnReply on_reply) {
    on_reply_ = std::make_shared<OnReply>(std::move(on_reply));
    context.control->run(std::move(command),
                         [weak = std::weak_ptr(on_reply_), &io = context.io](api::Response reply) {
                           boost::asio::post(io, [weak, reply = std::move(reply)] {
                             if (const auto waiting = weak.lock()) (*waiting)(reply);
                           });
                         });
  }
  void forget() { on_reply_.reset(); }

 private:
  std::shared_ptr<OnReply> on_reply_;
};

class ClientRequest;

// Buffers the body of a request until the key can be extracted from it (routes/decide.hpp).
class BodyKeySearch : public SearchHook {
 public:
  BodyKeySearch(Context& context, ClientRequest& owner, const http::RequestHead& request_head,
                const Client& from)
      : request(owner), client(from), table(context.routes.back()), worker_bytes_(context.key_body_bytes) {
    context.open_searches.push_back(*this);
    head.assign(request_head);
    head.get().expect_continue = false;  // this node sends 100 Continue itself
  }
  ~BodyKeySearch() { worker_bytes_ -= reserved_bytes_; }
  BodyKeySearch(const BodyKeySearch&) = delete;
  BodyKeySearch& operator=(const BodyKeySearch&) = delete;

  // Reserves `bytes` of the worker's budget until this object is destroyed. Returns false if that would
  // exceed limits::key_bodies_bytes.
  [[nodiscard]] bool reserve(std::size_t bytes) {
    if (worker_bytes_ + bytes > limits::key_bodies_bytes) return false;
    worker_bytes_ += bytes;
    reserved_bytes_ += bytes;
    return true;
  }
  [[nodiscard]] std::size_t bytes() const { return reserved_bytes_; }

  ClientRequest& request;
  const Instant began = Clock::now();
  const Client& client;        // belongs to the connection
  const routes::Table& table;  // the routes when the request began; a reload doesn't affect them
  OwnedHead head;
  std::vector<char> text;           // the body so far; unlike a string, a vector reserves the exact capacity
  bool has_enough_for_key = false;  // the key can be determined without the rest of the body

 private:
  std::size_t& worker_bytes_;
  std::size_t reserved_bytes_ = 0;
};

class ClientRequest {
 public:
  ClientRequest(Context&, Downstream& connection);
  ~ClientRequest() {
    set_postponed(false);
    leave_takeover();
  }

  // --- from the connection
  // Begins the next request. `end` means that it has no body. The head's strings may be freed after the call.
  void begin(const http::RequestHead&, const Client&, bool end);
  void begin_for_peer(const http::RequestHead&, bool end);  // begins a request from another member
  // Sends an error for a request whose headers could not be parsed, and writes it to the access log.
  void refuse_unread(const Client&, const api::Problem&, bool to_head);

  // Call before body() to check the size limit. `announced` is the number of bytes that are known to follow.
  // Returns false if the body is too large; the request has then been refused. A tunnel has no limit.
  [[nodiscard]] bool count_body(std::size_t bytes, std::uint64_t announced = 0);
  [[nodiscard]] std::size_t body_room() const;  // bytes that body() takes now
  void body_room_grew();                        // call from Downstream::more_body()
  void body(std::string_view);
  void body_end(const http::Trailers&);
  // Fails a request whose body is invalid, too large or too slow. The app never sees that body as complete.
  void fail(api::Problem);

  void drained();  // the connection has room for more of the response
  // Call when the client has half-closed the connection. Returns false if the response is no longer needed.
  [[nodiscard]] bool client_ended();
  void time_out_half_closed();  // sends 408 to a half-closed client after limits::half_closed_time
  void client_reset() {         // an upgraded connection was reset; buffered input still follows
    if (is_taken_over()) takeover_->client_reset();
  }
  void cancel();  // the client is gone
  // Aborts the request if it is of the kind that `what` selects, for example at shutdown.
  void cut(Cut what) {
    if (kind_ == Kind::exchange) exchange_->cut(what);
    if (kind_ == Kind::search && what == Cut::all)
      refuse({api::Code::draining, "this member had to shut down before the request body was complete"});
    if (kind_ == Kind::scatter) scatter_->cut(what);
    if (kind_ == Kind::adapter) adapter_->cut(what);
    if (is_taken_over()) takeover_->cut(what);
  }
  void hand_over(const BeginTakeover&);  // lets a feature respond, after the exchange has ended
  void turn_away(api::Response&&);       // sends a response that asks the client to reconnect

  // --- for FeatureWorker::intercept()
  void refuse(const api::Problem&);
  // Makes a request without a body wait for a call of forward() or turn_away(). `pending` is told if the client
  // leaves meanwhile, and takes over once a stage calls Downstream::hand_over().
  void postpone(std::unique_ptr<Takeover> pending);
  // Starts an exchange in place of the client's postponed request.
  void forward(const http::RequestHead&, const Route&, const Client&);
  [[nodiscard]] Downstream& connection() const { return connection_; }
  [[nodiscard]] AccessRecord* access_record() const { return access_record_.get(); }  // null: not logged

  // --- called by the connection to report what it has sent
  void continue_sent();  // 100 Continue was sent; restarts the body's timeout
  void response_began(const http::ResponseHead&);
  void response_sent(std::size_t bytes);
  void response_ended();

  // --- state
  [[nodiscard]] bool active() const {
    return kind_ == Kind::exchange ? exchange_->active() : kind_ != Kind::none;
  }
  [[nodiscard]] bool body_finished() const {
    return kind_ == Kind::exchange ? exchange_->body_finished() : body_ended_;
  }
  [[nodiscard]] bool is_exchange() const { return kind_ == Kind::exchange && exchange_->active(); }
  [[nodiscard]] bool is_taken_over() const { return kind_ == Kind::takeover; }
  [[nodiscard]] bool is_command() const { return kind_ == Kind::command; }
  // Whether the response is a Takeover's session, or asks the client to reconnect.
  [[nodiscard]] bool may_ask_to_reconnect() const {
    return (is_taken_over() && takeover_->is_session()) || kind_ == Kind::refusal;
  }
  [[nodiscard]] bool refused() const {
    return was_refused_;
  }  // if true, the request body may be partly unread
  [[nodiscard]] bool to_head() const { return is_head_request_; }  // the method is HEAD
  [[nodiscard]] bool has_response() const { return response_began_; }
  // Returns the time from which the request's body counts as stalled (limits::stall_time). Returns `never` if
  // the request isn't waiting for its body, or is an established gRPC call.
  [[nodiscard]] Instant stalled_since() const;

 private:
  enum class Kind : unsigned char {
    none,       // no request, or its response is complete
    search,     // a request for an app, whose body is being read to find the key
    exchange,   // a request for an app
    api,        // an API request whose body is being collected
    command,    // an API request that the control thread is executing
    watch,      // an API long poll or event stream
    scatter,    // an API request that fans out to many apps
    adapter,    // a request for the adapter's API
    postponed,  // a request that a feature will forward later
    takeover,   // a feature is responding
    refusal,    // a WebSocket or an EventSource that is being asked to reconnect
  };

  // Enters Kind::postponed, or leaves it for Kind::none, and keeps Context::postponed_requests up to date.
  void set_postponed(bool);
  void begin_key_search(const http::RequestHead&, const Client&);
  void buffer_and_search(std::string_view data);
  void end_key_search(const http::Trailers&);
  // Reserves memory for the body, evicting other searches if needed. Returns false if there is none.
  [[nodiscard]] bool reserve_for_search(std::size_t bytes);
  void refuse_key_search();
  void add_key_to_access_record(const Route&);
  void begin_api(const http::RequestHead&, const Client&, bool end);
  void begin_adapter(const http::RequestHead&, const Client&, bool end);
  [[nodiscard]] bool may_be_grpc_stream() const;
  void start_body_timeout();
  void answer_api();
  void send_response(const api::Response&);  // sends a complete response that ringside has generated
  // Finishes the delayed response of Kind::refusal.
  void end_refusal();
  void check_body_progress();
  [[nodiscard]] bool is_backpressured() const;
  [[nodiscard]] ExchangeHandle& exchange() {
    exchange_.restore();
    return kind_ == Kind::adapter ? adapter_->exchange() : exchange_;
  }
  // These tell the exchange or the Takeover that the client no longer waits for it.
  void leave_exchange();
  void leave_takeover() {
    if (takeover_) takeover_->client_left();
  }

  Context& context_;
  Downstream& connection_;
  Kind kind_ = Kind::none;
  bool is_head_request_ = false, is_grpc_call_ = false;
  bool from_peer_ = false;
  bool body_ended_ = false, was_refused_ = false, response_began_ = false;
  bool is_tunnel_ = false;  // the connection has been upgraded
  forward::BodyPace body_pace_;
  std::unique_ptr<ApiRequest> api_request_;          // only for a request for the API; usually null
  std::unique_ptr<BodyKeySearch> key_search_;        // usually null; kept while the exchange buffers the body
  std::unique_ptr<api::Response> delayed_response_;  // the 101 that Kind::refusal delays
  PendingCommand command_;
  std::unique_ptr<Watch> watch_;                 // kept until the next request begins
  std::unique_ptr<ScatterCall> scatter_;         // kept until the next request begins
  std::unique_ptr<Takeover> takeover_;           // kept until the next request begins
  std::unique_ptr<AdapterRequest> adapter_;      // only on the adapter's listener
  std::unique_ptr<AccessRecord> access_record_;  // null: the request gets no line in the access log
  net::Timer timer_;                             // detects a body that arrives too slowly
  ExchangeHandle exchange_;
};

}  // namespace ringside::worker
