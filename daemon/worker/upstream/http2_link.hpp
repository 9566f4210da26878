// One outgoing HTTP/2 connection, to another ringside or to this node's app, and its streams. Streams can
// start before the connection is open. If connecting fails, their requests were certainly not executed.
//
// No request is sent to another ringside until its first bytes have arrived, so that the requests can safely
// be sent elsewhere if that process hangs or is exiting. While requests wait for responses, PeerWatch pings
// the other end. A link that doesn't respond to the pings is "silent" and gets no new requests.
//
// Links to ringsides and to apps differ in two ways. A ringside sends an interim 100 when it has accepted a
// request, whereas an app is assumed to execute a request as soon as the headers have been written to the
// socket. And a request that a ringside refuses waits for the ring to change, whereas one that the app
// refuses is retried on another connection.
//
// An exchange (HttpExchange) routes one request and relays its response. Each try at sending the request is
// an attempt.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "daemon/base/text_hash.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/owned.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/upstream/peer_watch.hpp"
#include "daemon/worker/upstream/stream_window.hpp"
#include "proto/http2/session.hpp"

namespace ringside::worker {

class Http2Link;

// One request on the link. The object lives until the HTTP/2 stream closes, even if the attempt ends earlier.
class LinkStream final : public Upstream {
 public:
  explicit LinkStream(Http2Link& link) : link_(link) {}
  // Binds this object to a new stream. `end` means that the request has no body.
  void begin(http2::StreamId id, HttpExchange& exchange, bool end);
  // --- Upstream: called by the exchange
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  [[nodiscard]] std::size_t body_backlog() const override;
  [[nodiscard]] bool sent() const override;  // some of the request may have left this process
  void more_reply() override;                // the client has room for more of the response
  void cancel() override;
  void client_ended() override;  // tells a peer that the client has half-closed
  void client_reads() override;  // tells a peer that a slow client is still reading
  // Records that the request is queued behind others for its key.
  void mark_queued() override;

 private:
  friend class Http2Link;
  Http2Link& link_;
  http2::StreamId id_ = 0;
  bool request_ended_ = false;        // END_STREAM has been submitted
  bool response_began_ = false;       // the response headers have been passed on
  bool upgraded_ = false;             // the stream is a tunnel, open until both sides have ended it
  bool remote_ended_tunnel_ = false;  // the peer or app has ended its half of the tunnel; the client has not
  bool unanswered_ = true;            // no final response yet; counted in Http2Link::unanswered_
  // True for a long poll, or a request that is queued behind others for its key. Counted in
  // Http2Link::waiting_long_.
  bool waiting_long_ = false;
  int interim_responses_ = 0;
  StreamWindow window_{StreamWindow::Grows::no};
};

class Http2Link final : public net::StreamEvents,
                        public http2::Events,
                        public PeerWatch::Link,
                        public net::Flushable,
                        public net::Deletable {
 public:
  enum class RemoteKind : unsigned char { peer, app };
  using OnClosed = std::function<void(Http2Link&)>;
  // `target`: the peer's address in the ring; empty for the app.
  Http2Link(Context&, RemoteKind, std::string target, const std::vector<Address>&, OnClosed);
  ~Http2Link() override;

  bool start(HttpExchange&, bool end);  // returns false if the connection accepts no more streams
  [[nodiscard]] bool takes_streams() const {
    return !closed_ && !received_goaway_ && !peer_watch_.silent() && session_.takes_requests();
  }
  // Whether request bodies that the other end hasn't read have used up the connection-level flow-control
  // window.
  [[nodiscard]] bool is_window_exhausted() const {
    return session_.connection_send_window() < http2::frame_bytes_min && !is_unused();
  }
  [[nodiscard]] std::size_t head_bytes_max() const { return session_.peer_head_bytes_max(); }
  // Whether the link is ready to carry requests. While false, no request has been sent on it.
  [[nodiscard]] bool is_open() const {
    return has_received_input_ || (remote_kind_ == RemoteKind::app && stream_ && !stream_->handshaking());
  }
  [[nodiscard]] bool is_plaintext() const {
    return stream_ && stream_->tls() == nullptr;
  }  // connected, without TLS
  void retire();  // accepts no new streams, and closes when the open ones have ended
  [[nodiscard]] bool is_unused() const { return streams_.empty() && waiting_upgrades_.empty(); }
  // The number of streams that are waiting for response headers, excluding long polls and requests queued
  // behind others for their key.
  [[nodiscard]] int unanswered_streams() const { return unanswered_ - waiting_long_; }
  // Whether the other end may be gone, because it has sent nothing since the oldest pending request began. In
  // that case, and if the link is open, this also sends a PING to find out whether the other end is merely
  // busy.
  [[nodiscard]] bool probe_if_silent();
  [[nodiscard]] const std::string& target() const { return target_; }
  // Whether this node's address has changed, or the peer's address now belongs to another member.
  [[nodiscard]] bool is_stale() const {
    return context_.is_stale(self_address_at_open_, target_, member_name_);
  }
  void set_liveness(Liveness);
  // Closes the link, with a TCP reset if the member is dead or silent. After a normal close the kernel keeps
  // retransmitting, so an old request could arrive after an outage and overwrite a newer request's change.
  void close(Liveness = Liveness::alive);

  // --- events of the socket, and the flush at the end of each loop iteration
  void on_bytes() override;
  void on_eof() override;
  void on_drained() override;  // all buffered output has been written
  void on_broken(boost::system::error_code) override;
  [[nodiscard]] std::size_t spliceable_bytes() const override;
  void on_piped(net::Pipe&) override;  // response bytes were spliced into the pipe
  void flush() override;

  // --- events of the HTTP/2 session
  void on_request(http2::StreamId, const http::RequestHead&, bool end) override;
  void on_response(http2::StreamId, const http::ResponseHead&, bool end) override;
  void on_data(http2::StreamId, std::string_view data) override;
  void on_end(http2::StreamId, const http::Trailers&) override;
  void on_close(http2::StreamId, http2::Code code, bool unprocessed) override;
  void on_writable(http2::StreamId) override;
  void on_goaway() override;
  void on_settings() override;

 private:
  friend class LinkStream;
  void on_connected(Result<net::Socket> socket);
  void on_greeting_timeout();
  void begin_peer_watch();
  // The next four serve PeerWatch.
  [[nodiscard]] bool awaits_answer() const override { return unanswered_ > 0; }
  [[nodiscard]] bool in_use() const override { return !is_unused(); }
  void send_ping() override;
  void give_up() override;  // fails the link, because the peer is gone
  [[nodiscard]] security::TlsSessionPtr new_tls() const;
  void fail_link(std::string_view why);
  void fail_to_open(boost::system::error_code);
  void write_output();
  // Reports the requests whose headers have been written as accepted by the app.
  void report_sent_as_accepted();
  void start_waiting_upgrades();
  std::vector<std::unique_ptr<LinkStream>> take_all_streams();
  [[nodiscard]] std::string remote_description() const {
    return remote_kind_ == RemoteKind::peer ? "the peer" : "the app";
  }
  // Schedules flush() for the end of this loop iteration.
  void wants_flush() { context_.batch.flush_link(*this); }
  [[nodiscard]] LinkStream* find(http2::StreamId id) const;
  void stop_counting_as_unanswered(LinkStream& stream) {
    if (std::exchange(stream.unanswered_, false)) --unanswered_;
    if (std::exchange(stream.waiting_long_, false)) --waiting_long_;
  }
  void reset_if_incomplete(http2::StreamId id, bool request_ended);
  void handle_interim(LinkStream&);

  Context& context_;
  RemoteKind remote_kind_;
  std::string target_;
  std::string member_name_;  // the name of the member that is expected at `target_`; empty: any
  std::string_view self_address_at_open_ = context_.self_address;
  OnClosed on_closed_;
  http2::Session session_;
  net::Connector connector_;
  std::optional<net::Stream> stream_;
  std::string greeting_;             // the preface and SETTINGS, which are sent to a peer before any request
  bool has_received_input_ = false;  // the other end has sent something
  net::Timer greeting_timer_;        // limits the wait for the other end's first bytes
  PeerWatch peer_watch_;             // checks that a peer is alive, once has_received_input_ is set
  boost::unordered_flat_map<http2::StreamId, std::unique_ptr<LinkStream>> streams_;
  std::vector<std::unique_ptr<LinkStream>>
      waiting_upgrades_;                                  // upgrade requests that await the peer's SETTINGS
  std::vector<std::unique_ptr<LinkStream>> stream_pool_;  // ended streams, kept for reuse
  http::ResponseHead reply_;                              // the response that is being passed on
  std::vector<http2::StreamId> unsent_streams_;  // streams to the app whose headers are not yet written
  // Tunnels whose client has left. They are reset when the client's last bytes have been written.
  std::vector<http2::StreamId> abandoned_tunnels_;
  // The numbers of streams that have the LinkStream flags of the same names.
  int unanswered_ = 0, waiting_long_ = 0;
  int streams_since_input_ = 0;   // streams begun since the other end last sent something
  bool received_goaway_ = false;  // the other side accepts no new streams
  bool retired_ = false;          // retire() was called: this side starts no new streams
  bool is_wrong_member_ = false;  // the other end is not `member_name_`, or belongs to another cluster
  bool closed_ = false;
};

// HTTP/2 links of one worker to other ringsides, one for each peer. A link opens with the first request for
// the peer, carries all requests to it, and closes when the peer has left the membership. All output for a
// peer in one iteration of the event loop goes out in one write.
class PeerLinks {
 public:
  explicit PeerLinks(Context& context) : context_(context) {}

  // Starts the exchange's attempt on the link to `address`, unless forward.in_flight_per_owner has been
  // reached. If it has, `full` is set to true if the peer is just busy, and to false if it may be gone
  // (Http2Link::probe_if_silent).
  void start(HttpExchange&, std::string_view address, bool end, bool& full);
  // Call after the membership has changed. Closes the unused links to members that are dead or have left.
  // Every other link is told its member's Liveness, and fails its requests if the member is both dead and
  // silent.
  void on_view();
  void retire_plain();  // retires the links without TLS; new requests open new links

 private:
  Http2Link& open_link(const std::string& address);
  void discard(Http2Link&);

  Context& context_;
  std::unordered_map<std::string, Http2Link*, TextHash, std::equal_to<>>
      current_links_;  // the link that takes new streams, by the peer's address
  net::Owned<Http2Link> links_;
};

// One worker's HTTP/2 connections to one server, usually this node's app (app.protocol: h2c). All requests
// share one connection. Another is opened only when the existing ones have reached the server's stream limit,
// or when a request has a body and their flow-control windows are exhausted (Http2Link::is_window_exhausted).
class AppLinks {
 public:
  // `on_closed` is called after a connection has ended.
  AppLinks(Context& context, std::function<void()> on_closed)
      : context_(context), on_closed_(std::move(on_closed)) {}

  // Starts the exchange's attempt. Returns false if limits::app_links connections exist and all are full.
  [[nodiscard]] bool start(HttpExchange&, const std::vector<Address>& server);
  // Whether the request's headers are within the size limit that the server has announced. Some servers react
  // to larger headers by closing the connection, which would also fail the requests of all other clients.
  [[nodiscard]] bool accepts_head_size(const http::RequestHead&) const;
  [[nodiscard]] std::size_t size() const { return links_.size(); }
  // Call when the app's address has changed. Each connection closes once its current requests have finished.
  void leave();

 private:
  void discard(Http2Link&);

  Context& context_;
  std::function<void()> on_closed_;
  std::vector<std::unique_ptr<Http2Link>> links_;
};

}  // namespace ringside::worker
