// Every limit in the system, in one place. Exceeding a limit causes a clear error, and each limit is
// exercised by a test.
//
// A key's owner is the member that the ring assigns it to. A turn is the exclusive right to handle a request
// for a key. A pin keeps a key on one member, even if another owns it. The entry member is the one that
// received a request from the client. A link is a connection between two members, and a view is the snapshot
// of the cluster that the workers use.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace ringside::limits {

using namespace std::chrono_literals;

// HTTP/1 (RFC 9112 section 3 asks for at least 8,000 bytes of request line)
inline constexpr std::size_t request_line_bytes = 16 * 1024;
inline constexpr std::size_t field_line_bytes = 16 * 1024;
inline constexpr std::size_t head_bytes = 64 * 1024;
inline constexpr std::size_t fields = 100;
inline constexpr std::size_t method_bytes = 32;
inline constexpr std::size_t chunk_line_bytes = 256;
inline constexpr std::size_t trailer_fields = 20;
inline constexpr std::size_t trailer_bytes = 4 * 1024;
inline constexpr std::size_t h2_trailer_bytes = 16 * 1024;  // larger than in HTTP/1, for gRPC status details
inline constexpr int interim_replies = 100;
inline constexpr auto continue_time = 1s;  // ringside sends 100 Continue if the app has not by then
inline constexpr auto head_time = 10s;
inline constexpr auto idle_time = 60s;
inline constexpr auto body_grace = 20s;                    // body_bytes_a_second applies after this time
inline constexpr std::uint64_t body_bytes_a_second = 240;  // a slower request body gets a 408
inline constexpr auto timeout_max = 24h;                   // a larger Ringside-Timeout is reduced to this
inline constexpr auto peer_connect_time = 500ms;
inline constexpr auto next_address_time = 250ms;  // wait for a connect before also trying the next address
inline constexpr auto linger_time = 1s;           // time for a client to read the last bytes before the close
inline constexpr auto half_closed_time = 1s;      // time for the app to respond after a client's FIN
inline constexpr std::size_t linger_bytes = 1024 * 1024;  // most input discarded during linger_time
inline constexpr auto upgrade_close_time = 2s;  // time for both ends to close after a WebSocket Close frame
inline constexpr auto announced_time = 250ms;   // time for a leave announcement to reach other members
inline constexpr std::size_t request_id_bytes = 128;  // a longer X-Request-Id is not kept
inline constexpr auto accept_queue_pause = 5ms;       // retry delay if a unix socket's accept queue is full
inline constexpr auto silent_peer_time = 20s;         // longest wait for a TCP ACK on a dialled connection
inline constexpr auto out_of_descriptors_pause = 100ms;  // delay of accept() when out of file descriptors
inline constexpr std::size_t host_name_bytes = 253;      // longest name in ingress.hosts, as in DNS
// A thread accepts one extra connection per batch for each work_per_accept that it has spent on other work,
// up to accepts_at_once.
inline constexpr auto work_per_accept = 250us;
inline constexpr int accepts_at_once = 64;

// Keys
inline constexpr std::size_t key_bytes = 4096;

// Most retries of a request that an app may already have run. Neither the configuration nor another member
// can raise this.
inline constexpr int retries = 5;

// Routes of listen.ingress
inline constexpr std::size_t routes = 256;
inline constexpr std::size_t route_text_bytes = 1024;       // longest path template or key template
inline constexpr std::size_t route_variables = 8;           // most variables in one path template
inline constexpr std::size_t route_key_parts = 16;          // most texts and variables in one key template
inline constexpr std::size_t route_templates = 8;           // most templates in a route's `key` or `learn`
inline constexpr std::size_t key_body_bytes = 1024 * 1024;  // most bytes of a request body searched for a key
inline constexpr std::size_t key_bodies_bytes = 64 * 1024 * 1024;  // memory of such bodies, per worker
inline constexpr std::size_t searched_bytes = 16 * 1024;  // most bytes that a pattern or `learn` searches
inline constexpr std::size_t json_key_bytes = 256;        // a longer JSON string is replaced by its hash

// Forwarding
inline constexpr std::size_t waiting = 8192;  // most requests waiting for an owner or the app, per worker
inline constexpr std::size_t waiting_bytes = 64 * 1024 * 1024;  // memory of waiting requests, per worker
inline constexpr auto wait_margin = 100ms;  // waits end this long before a deadline, so errors arrive in time
// How long requests wait for an owner after this node has started or the ring has become empty.
inline constexpr auto owner_expected = 30s;
// Requests in flight to a member that has left are ended once that member has been silent this long.
inline constexpr auto left_silence = 5s;
inline constexpr auto pulse_time = 500ms;  // interval of liveness checks on a connection to a member
// Requests go via another member once an owner has been unreachable this long while gossip says it is alive.
inline constexpr auto detour_time = 2s;
inline constexpr auto breaker_idle_time = 30s;  // an unused circuit breaker is dropped after this
inline constexpr auto greeting_time = 2s;       // longest wait for a member's first bytes on a new link
inline constexpr auto owned_lately = 10s;       // a key's former owner may serve it this long after a move
inline constexpr std::size_t past_rings = 8;    // earlier rings that are kept for owned_lately and handovers
inline constexpr auto heap_trim_pause = 5s;     // interval for returning free memory to the kernel
inline constexpr auto idle_buffer_time = 1s;    // an idle HTTP/1 connection keeps large buffers this long
// A ring::OwnershipHistory records when this member gained each piece of its hash ranges. It merges pieces
// once it has about this many more than there are ranges.
inline constexpr std::size_t ownership_epochs = 16 * 1024;
inline constexpr std::size_t stream_window_bytes = 256 * 1024;  // buffer of one stream, each way
// Between ringsides, a stream's flow-control window grows to this after stream_window_grows_after bytes.
inline constexpr std::size_t stream_window_most_bytes = 1024 * 1024;
inline constexpr std::uint64_t stream_window_grows_after = 16 * 1024 * 1024;  // more than socket buffers hold
inline constexpr std::size_t replay_bytes = 64 * 1024;  // most bytes of a request body kept for a retry
// After a slow page has been asked for an event stream, such requests keep their slots for this long.
inline constexpr auto false_stream_memory = 10min;
inline constexpr auto stream_grace = 1s;  // a response still open after this counts as a stream
// A request whose Via header names this node this often is looping.
inline constexpr std::size_t via_same = 8;
inline constexpr std::size_t api_body_bytes = 1024 * 1024;  // largest API body; it is buffered whole
inline constexpr std::size_t read_ahead_bytes = 32 * 1024;  // an input buffer holds head_bytes plus this
// Pieces of a body of at least this size are sent without a copy, if possible.
inline constexpr std::size_t long_piece_bytes = 8 * 1024;
inline constexpr std::uint32_t link_frame_bytes = 256 * 1024;  // largest DATA frame between ringsides
inline constexpr std::size_t link_buffer_bytes = 256 * 1024;   // buffer of a peer link, each way
// Most stream objects kept for reuse by a connection to a member (link) and by a connection from a client.
inline constexpr std::size_t link_streams_kept = 256;
inline constexpr std::size_t client_streams_kept = 64;
inline constexpr std::size_t client_connections = 16384;  // per kind of listener, per worker
// Each worker's io_uring has this many receive buffers. A paused connection can fill at most all of them.
inline constexpr std::size_t uring_buffers = 256;  // a power of two
inline constexpr std::size_t uring_buffer_bytes = 1024;
// A socket that delivers more than this at once is read directly instead of through io_uring.
inline constexpr std::size_t uring_message_bytes = 8 * 1024;
inline constexpr int uring_short_reads = 16;  // a socket returns to io_uring after this many small reads
inline constexpr std::size_t app_connections_idle = 256;  // most idle connections to the app, per worker
inline constexpr auto app_idle_time = 1s;       // a connection to the app is closed after this idle time
inline constexpr auto app_parting_time = 10ms;  // time for the app to close a connection when asked to
// Longest wait for the end of a request body of unknown length, so that the app can get a Content-Length.
inline constexpr auto app_body_time = 100ms;
// A single-threaded app may ignore a new connection while an idle one is open. So ringside closes an idle
// connection if the first response on a new connection is overdue by this time.
inline constexpr auto app_unblock_time = 10ms;
inline constexpr auto app_unblock_time_max = 1s;  // the wait of app_unblock_time doubles up to this limit
// Reuse of connections to the app is suspended for this long after idle connections have delayed requests.
inline constexpr auto app_reuse_pause = 60s;
// After the app closes a keep-alive connection, requests that must not run twice use new connections for this
// long.
inline constexpr auto app_doubt_time = 10s;
// The same period after such a request was actually lost on a keep-alive connection: for the first, the
// second and every later loss.
inline constexpr std::array<std::chrono::seconds, 3> app_loss_pauses{1min, 1h, 24h};
inline constexpr auto app_close_report_time = 1s;  // time for the kernel to report what the app has read
inline constexpr unsigned app_measured = 16;  // one in this many responses on reused connections is timed
inline constexpr std::size_t app_links = 16;  // most HTTP/2 connections to the app, per worker
inline constexpr std::size_t client_streams = 128;  // most open streams on a client's HTTP/2 connection
inline constexpr std::uint64_t client_resets_burst = 1000;      // most requests a client may cancel at once
inline constexpr std::uint64_t client_resets_per_second = 100;  // sustained rate of cancellations
// Most bytes of API responses that a client may leave unread on one HTTP/2 connection.
inline constexpr std::size_t api_unread_bytes = 1024 * 1024;

// Slow and idle clients (decisions/0098)
// A request is stalled if its client has sent or read fewer than stall_bytes within stall_time.
inline constexpr auto stall_time = 2s;
inline constexpr std::uint64_t stall_bytes = 16 * 1024;
// How often a stalled request checks whether another request needs its slot, and an upload checks whether it
// can get a slot.
inline constexpr auto slot_check_pause = 10ms;
inline constexpr auto slot_deadlock_check =
    50ms;  // how often a call that is waiting for a slot checks for a deadlock
inline constexpr auto slot_overdue =
    1s;  // after this wait, a request may take the slot that is kept for calls
inline constexpr int slots_per_reserved = 4;  // one in this many app slots is off limits to uploads
// Most connections examined when looking for one to evict.
inline constexpr std::size_t connections_compared = 64;
// Percentages of RLIMIT_NOFILE. The first two cap the connections of the ingress and telemetry listeners.
// Once descriptor usage reaches the third, no new long-lived stream may begin.
inline constexpr std::size_t descriptors_percent_ingress = 60, descriptors_percent_telemetry = 5;
inline constexpr std::size_t descriptors_percent_long_lived = 80;
// Memory limit, per worker, for complete responses that HTTP/2 clients haven't read yet.
inline constexpr std::size_t unread_responses_bytes = 256 * 1024 * 1024;

// /proxy/req, ringpop-node's HTTP over TChannel: one message each way, so bodies are buffered whole
inline constexpr std::size_t proxy_body_bytes = 4 * 1024 * 1024;  // ringpop-node accepts 1 MB by default
// Most bytes that a worker buffers for outgoing /proxy/req calls. The same limit applies to incoming calls.
inline constexpr std::size_t proxy_buffered_bytes = 64 * 1024 * 1024;
inline constexpr std::size_t proxy_in_flight = 5000;  // most incoming requests, as in ringpop-node

// TChannel
inline constexpr std::size_t tchannel_message_bytes = 8 * 1024 * 1024;
inline constexpr std::size_t tchannel_half_built = 256;  // most incomplete calls on one connection
inline constexpr std::size_t tchannel_in_flight = 1024;  // most unanswered calls sent on one connection
// Most bytes of frames that are buffered between the control thread and a worker, each way.
inline constexpr std::size_t tchannel_foreign_bytes = 1024 * 1024;
inline constexpr std::size_t tchannel_write_bytes = 16 * 1024 * 1024;  // send queue of one connection
inline constexpr std::size_t tchannel_app_bytes = 8 * 1024 * 1024;  // send queue space for non-gossip frames
inline constexpr std::size_t relay_calls = 4096;  // most open calls on a relayed connection, each way
inline constexpr std::size_t relay_queue_bytes = 256 * 1024;  // senders pause at this send queue size
inline constexpr auto relay_stall_time = 10s;  // a peer that reads nothing this long is disconnected
inline constexpr std::size_t relay_app_connections = 4;  // most TChannel connections to the app, per worker
inline constexpr std::size_t relay_app_calls = 64;       // calls per app connection before another is opened
inline constexpr std::size_t tchannel_tool_bytes = 64 * 1024;  // largest request body of a Ringpop tool
inline constexpr auto tchannel_init_time = 5s;
inline constexpr auto tchannel_drain_time = 10s;    // time for open calls to end on a draining connection
inline constexpr auto tchannel_farewell_time = 1s;  // time to send the last frame before the close

// Apps and seeds can start in any order, so a missing one is only logged as a warning after this time.
inline constexpr auto start_max_wait = 30s;

// The app's health
inline constexpr auto app_probe_fast = 200ms;  // probe interval while the app isn't responding
inline constexpr auto app_quiet_time = 4s;     // a healthy app is probed after being silent this long
// While the app is not up, a probe that is unanswered for this long is replaced by a new probe.
inline constexpr auto app_ask_again_time = 5s;
inline constexpr auto app_answer_time = 10min;  // probe timeout; long, as a request may be blocking the app
inline constexpr auto app_half_close_time = 700ms;  // an unanswered probe sends a FIN after this time
// Some probes open a second, idle connection, to detect an app that serves several connections at once. That
// connection stays idle for this long.
inline constexpr auto app_silence_time = 300ms;
// Interval between searches for the ports of a starting app.
inline constexpr auto app_port_search_pause = 1s;
inline constexpr int app_concurrency_probes = 3;       // most probes that open a second, idle connection
inline constexpr std::size_t app_refusal_bytes = 200;  // most bytes logged of a failed probe's response
inline constexpr std::size_t app_causes_told = 8;      // most distinct causes logged while the app is not up

// Membership
inline constexpr std::size_t members = 4096;
inline constexpr std::size_t inquests = 64;          // most concurrent checks that a member has died
inline constexpr std::size_t gossip_sources = 1024;  // most senders tracked for new-member quotas
inline constexpr std::size_t left_pings = 16;        // most concurrent pings to members that have left
inline constexpr std::size_t newcomer_pings = 16;    // most concurrent pings to members known only by gossip
inline constexpr std::size_t full_syncs = 5;
inline constexpr std::size_t peer_connections = 1024;
inline constexpr std::size_t name_bytes = 63;  // longest member name: a DNS label, so that host names fit
inline constexpr std::size_t cluster_bytes = 255;
// Most labels that an operator can give a member. The three label limits are those of ringpop-go.
inline constexpr std::size_t labels = 5;
inline constexpr std::size_t label_key_bytes = 32;
inline constexpr std::size_t label_value_bytes = 128;
inline constexpr int weight = 64;  // highest weight of a member; it multiplies the member's ring points
inline constexpr int ringpop_points = 100;  // ring points per member; fixed in every Ringpop
inline constexpr int ring_points = 10'000;  // highest ring.points
// The list of keys sent to drain.app_path has at most this many bytes times the number of workers.
inline constexpr std::size_t served_keys_bytes = 128 * 1024;
inline constexpr int leave_periods = 10;        // most gossip periods spent on announcing a leave
inline constexpr auto drain_close_time = 2s;    // time for aborted requests to end after drain.timeout
inline constexpr auto own_address_time = 1s;    // interval of the check that this host still has its address
inline constexpr auto own_address_trial = 3s;   // wait before an unreachable node tries its next address
inline constexpr auto first_member_time = 5s;   // time to wait for a seed before starting a new cluster
inline constexpr auto ingress_notice = 5s;      // the default of drain.notice with listen.ingress
inline constexpr auto drain_begin_time = 10s;   // longest wait of GET /v1/drained for a drain to begin
inline constexpr auto file_check_time = 250ms;  // interval at which watched files are compared
inline constexpr auto seed_look_up_pause = 1s;  // shortest time between two look-ups of the seeds
inline constexpr auto seed_look_up_time = 5s;
inline constexpr std::size_t seed_look_ups = 32;  // most concurrent look-ups, each on a helper thread
inline constexpr auto late_address_time = 1s;     // extra wait for DNS once every seed has an address

// Host names of the app and of webhooks (net/host_watch.hpp)
inline constexpr auto host_look_up_time = 5s;
inline constexpr auto host_refresh_time = 5s;  // look-up interval: a restarted container changes its address
inline constexpr auto host_retry_time = 1s;    // minimum time between two look-ups
inline constexpr auto host_gone_time = 30s;    // addresses are dropped after this long of "no such name"
inline constexpr std::size_t seed_file_bytes = 1024 * 1024;
inline constexpr std::size_t srv_targets = 64;
// Largest file of saved members in node.data_dir. It has room for limits::members addresses.
inline constexpr std::size_t members_file_bytes = 512 * 1024;
inline constexpr auto members_file_pause = 1s;          // delay from a change until the file is written
inline constexpr auto members_file_retry = 30s;         // delay before a failed write is repeated
inline constexpr std::size_t remembered_seeds = 16;     // most saved members tried besides join.seeds
inline constexpr std::size_t node_peers_named = 1024;   // most ringpop_node_peer errors in the log
inline constexpr std::size_t peer_kinds = 2 * members;  // most peers whose PeerKind is remembered
inline constexpr std::size_t strangers_dialled = 8;     // most peers dialled at once to learn their PeerKind
inline constexpr std::size_t version_bytes = 63;        // a peer's longer version text is truncated
// In a cluster of up to this many members, each membership change is published at once.
inline constexpr int few_members = 32;
// In a larger cluster, the delay between views is this much per member, unless the ring changes.
inline constexpr auto view_pause_per_member = 1ms;
inline constexpr auto view_time = 2s;  // interval at which the view is republished with new measurements

// Security
inline constexpr std::size_t secret_file_bytes = 64 * 1024;
inline constexpr auto secret_pipe_time = 5s;        // longest wait for a secret that is read from a pipe
inline constexpr std::size_t cluster_keys = 8;      // most cluster keys accepted at the same time
inline constexpr std::size_t keyring_asks = 32;     // most members asked at once for their cluster keys
inline constexpr auto keyring_ask_time = 2s;        // timeout for each member in a keyring call
inline constexpr auto tls_handshake_time = 5s;      // timeout of a handshake with a peer, dialled or accepted
inline constexpr std::size_t tls_handshakes = 256;  // most incoming handshakes of peers at once, per worker
// Most TLS records under one traffic key: a third of the limit in RFC 8446 5.5.
inline constexpr std::uint64_t tls_records_per_key = 1U << 23;
inline constexpr std::size_t api_tokens_per_role = 2;  // the old and the new token during a rotation
inline constexpr std::size_t api_token_bytes_min = 16;
inline constexpr std::size_t api_token_bytes = 256;

// Ringpop's traces (proto/spec/ringpop.md, B.4)
inline constexpr std::size_t traces = 16;  // each trace costs a call or a log line per membership change
inline constexpr std::size_t trace_text_bytes = 256;
inline constexpr auto trace_time = 24h;  // longest life of a trace that is not renewed
inline constexpr auto trace_call_time = 1s;

// Statistics for StatsD
inline constexpr std::size_t statsd_prefix_bytes = 200;
inline constexpr std::uint64_t statsd_file_bytes = std::uint64_t{1} << 30;  // writing stops at this size
inline constexpr auto statsd_look_up_time = 5s;    // timeout for resolving the server's name
inline constexpr std::size_t statsd_early = 1024;  // most statistics buffered during the DNS look-up

// Events (api/events.hpp), long polls and webhooks
inline constexpr std::size_t events_kept = 1024;
inline constexpr std::size_t events_kept_bytes = 4 * 1024 * 1024;  // above this, old events are dropped
inline constexpr std::size_t event_streams = 256;                  // most open event streams, per worker
inline constexpr std::size_t event_backlog_bytes = 256 * 1024;     // unread bytes at which a stream pauses
inline constexpr auto event_comment_time = 15s;    // a stream that is silent this long gets a comment line
inline constexpr auto event_stall_time = 60s;      // a reader that reads nothing this long is disconnected
inline constexpr std::size_t long_polls = 1024;    // most waiting long polls, per worker
inline constexpr auto long_poll_time = 30s;        // timeout of a long poll without ?wait=
inline constexpr auto long_poll_time_max = 10min;  // a longer ?wait= is reduced to this
inline constexpr std::size_t webhooks = 8;
inline constexpr auto webhook_time = 5s;      // time for a webhook to respond
inline constexpr auto webhook_pause = 100ms;  // first retry delay; doubles up to webhook_pause_max
inline constexpr auto webhook_pause_max = 30s;

// Log messages of the same kind are at least this far apart. The metrics still count all of them.
inline constexpr auto log_throttle_interval = 1s;

// The log as GET /v1/logs shows it (obs/log_tap.hpp)
inline constexpr std::size_t log_lines_kept = 1024;
inline constexpr std::size_t log_streams = 16;         // most open log streams, per worker
inline constexpr std::size_t log_stream_lines = 1024;  // most unread lines per stream; the oldest are dropped
inline constexpr std::size_t log_line_bytes = 4 * 1024;  // a longer line is truncated

// Hot keys (forward/hot_keys.hpp)
inline constexpr std::size_t hot_keys = 64;         // most keys counted at the same time, per worker
inline constexpr std::size_t hot_key_bytes = 128;   // a longer key is shown truncated
inline constexpr std::uint64_t hot_key_sample = 8;  // one of this many requests is counted

// Slow keys (obs/slow_keys.hpp), and diagnostics for one key (api/key_activity.hpp, api/ring_history.hpp)
inline constexpr auto slow_keys_period = 5s;        // statistics cover the current and the previous period
inline constexpr std::size_t slow_keys_kept = 128;  // most keys tracked per period, per worker
inline constexpr std::size_t slow_keys_shown = 20;
inline constexpr auto long_wait = 1s;  // a request that waits this long deserves a warning
// Recent turns kept for a key: this many reads, and this many other turns.
inline constexpr std::size_t key_turns = 32;
// Hash buckets of recent turns per worker. Each holds key_turns entries, for at most 6 MiB in total, plus their details.
inline constexpr std::size_t turn_groups = 512;
inline constexpr std::size_t key_failures = 16;  // distinct failed turns kept for a key
// Limits the failures with the same path and status: the responses kept for one key, and the keys in a list.
inline constexpr std::size_t failure_variants = 4;
inline constexpr std::size_t failures_shown = 50;   // length of the list of failed turns across all keys
inline constexpr std::size_t failure_groups = 256;  // hash buckets per worker, each with key_failures entries
inline constexpr std::size_t turn_links_bytes = 768;       // memory for a turn's trigger, and for its effects
inline constexpr std::size_t turn_link_field_bytes = 200;  // a longer key or name in them is truncated
inline constexpr std::size_t error_response_bytes = 512;   // how much of an error response is kept
inline constexpr auto error_response_time = 1s;  // wait for an error's body, if no client needs the response
// How much of another member's error response is read to find its `detail`.
inline constexpr std::size_t problem_bytes = 16 * 1024;
inline constexpr std::size_t key_requests_shown = 20;    // most open requests shown for a key, per member
inline constexpr std::size_t ring_history_moves = 2048;  // most joins and departures that a member remembers
inline constexpr std::size_t owner_changes_shown = 32;   // most changes shown after the requested time

// Traces (trace/span_queue.hpp, control/span_exporter.hpp)
inline constexpr std::size_t span_batch_bytes = 512 * 1024;  // size of one export; about 3,000 spans
inline constexpr std::size_t span_batches = 8;               // most queued batches; further spans are dropped
inline constexpr std::size_t span_text_bytes = 256;          // a longer path or key is truncated
inline constexpr auto span_export_period = 500ms;
inline constexpr auto span_export_pause_max = 8s;  // cap of the backoff after a failed export
inline constexpr auto last_spans_time = 1s;        // time to export the remaining spans at shutdown

// Largest configuration text: the file, or routes in a flag or variable
inline constexpr std::size_t config_bytes = 1024 * 1024;

// Sessions and pinned keys
// A session without a request for this long counts as ended, and a drain doesn't wait for it.
inline constexpr auto session_idle = 60s;
inline constexpr auto pin_idle = 60s;     // a key with `pin` returns to its owner when idle this long
inline constexpr auto learned_idle = 1h;  // the same for a route with `learn`
inline constexpr auto pin_max = 720h;     // longest duration of `pin`
// Most pins that a member tracks, whether the key is pinned to itself or to another member. A long key counts
// once for each `placed_key_bytes` of its name.
inline constexpr std::int64_t placed_keys = 250'000;
inline constexpr std::size_t placed_key_bytes = 128;
// Most cached hints, per shard, about where other members' keys are pinned.
inline constexpr std::size_t holder_hints = 512;
// How often an owner checks that a key is still pinned to the member that it has on record.
inline constexpr auto holder_check_period = 60s;
// The same interval for a newly assigned pin, until that member's app has accepted a request.
inline constexpr auto grant_check_period = 500ms;
// Most of `placed_keys` that may be such unconfirmed assignments. Beyond that, an owner pins new keys to
// itself instead of assigning them to other members.
inline constexpr std::size_t granted_keys = placed_keys / 10;
// How long a pin assignment may still arrive at the other member after its connection broke.
inline constexpr auto lost_grant_time = 500ms;
// How long a member keeps a key pinned after telling the entry member to resend a request to it directly.
inline constexpr auto redirect_time = 1s;
// Longest time that a response is delayed until the owner has been told of a newly learned key.
inline constexpr auto announce_time = 10s;
// Timeout of one such announcement, after which the owner is looked up again.
inline constexpr auto announce_call_time = 1s;
inline constexpr std::size_t keys_per_call = 1000;               // most keys announced or checked in one call
inline constexpr std::size_t held_page_bytes = 2 * 1024 * 1024;  // page size of a report of pinned keys
// A member's load only counts as different from the mean if it is off by 10%, and by at least this many keys.
inline constexpr std::uint32_t room_margin = 2;
// The same margin for a session opened by an event stream or an upgrade, which may end if its entry member
// fails.
inline constexpr std::uint32_t room_margin_of_streams = 8;
inline constexpr std::size_t room_offers = 2;  // most members that may refuse a new key or session
// For this long, the new sessions of one HTTP/2 client all go to the same member.
inline constexpr auto connection_host_time = 5s;
inline constexpr std::size_t spill_members = 8;      // most members that may refuse a request with `spill`
inline constexpr std::uint64_t spill_percent = 125;  // a member's load limit, as a percentage of the mean
inline constexpr auto holders_ask_time = 3s;         // time for other members to report their pinned keys
// Longest time that a member delays its response to a key's new owner that asks whether it has finished with
// the key, in case it can give a better one. Also the polling interval for overdue members, and for the last
// turns of an app that has unregistered.
inline constexpr auto handover_hold = 1s;
// A returning member hears of all others within this time. Any peer that appears during it may have served
// the member's keys.
inline constexpr auto return_time = 5s;
inline constexpr auto holders_ask_pause = 50ms;  // delay before asking a member again for its pinned keys
// Slots in the table of active sessions. It takes 1 MiB, and exists only with session routes.
inline constexpr std::size_t session_slots = std::size_t{1} << 17;

// POST /v1/lookup: most keys, and most owners per key. Together they limit the response to 8 MiB.
inline constexpr std::size_t lookup_keys = 10'000;
inline constexpr std::size_t lookup_many_owners = 8;
inline constexpr std::size_t plan_changes = 256;  // most members added and removed in one ring plan
inline constexpr int plan_weight = 256;           // highest total weight of the members that a plan adds
inline constexpr std::size_t join_peers = 64;     // most peers in one POST /v1/join
inline constexpr std::size_t member_asks = 32;    // most members asked at once for one API response
inline constexpr auto member_ask_time = 1s;       // time for each member to respond

// POST /v1/scatter
inline constexpr auto scatter_time = 10s;            // time for the apps to respond, if the request sets none
inline constexpr auto scatter_read_time = 60s;       // additional time for the client to read the results
inline constexpr std::size_t scatter_keys = 10'000;  // most keys in one call
inline constexpr std::size_t scatter_fields = 50;    // most headers to send to the apps
inline constexpr std::size_t scatter_head_bytes = 12 * 1024;  // most bytes of those headers and the path
inline constexpr std::size_t scatter_at_once = 64;  // most app calls of a scatter with undelivered results
inline constexpr std::size_t scatter_piece_bytes = 32 * 1024;  // most bytes of a body in one write
// Most bytes of responses that are buffered until min_coverage is reached.
inline constexpr std::size_t scatter_kept_bytes = std::size_t{16} << 20;

// Deadlock detection: apps that serve different keys may call each other and wait in a cycle
inline constexpr auto deadlock_check = 5ms;  // delay of the first check, and check interval in a deadlock
inline constexpr auto deadlock_check_usual = 20ms;  // the check interval doubles up to this
// Longest check interval once a call has sent more than deadlock_changes / 2 updates.
inline constexpr auto deadlock_check_longest = 1s;
// Most Ringside-Waits updates that a call sends to the caller's node. Must be below interim_replies.
inline constexpr int deadlock_changes = 80;
inline constexpr std::size_t deadlock_key_bytes = 64;      // most bytes of a key named in a deadlock
inline constexpr std::size_t deadlock_paths_bytes = 2048;  // Ringside-Waits stops growing at this size

// Turns: the requests of one key run one after another
// After waiting this long for its turn, a request counts against the forward.long_lived limit instead of
// forward.in_flight, if that limit has room.
inline constexpr auto queued_grace = 100ms;
// An upload may outlast its turn as long as no other request is waiting for the key. This is how often that
// is checked.
inline constexpr auto upload_check_pause = 250ms;
// How long to wait for the end of a gRPC request after its first message, to recognize a unary call.
inline constexpr auto grpc_end_time = 10ms;
// Some responses (Idempotency-Key, gRPC) are buffered completely before their commit. Such a response is
// treated as a stream instead if it hasn't ended this long after its headers.
inline constexpr auto answer_gather_time = 2s;
// Replaces answer_gather_time while the client of a gRPC call is still sending.
inline constexpr auto duplex_gather_time = 100ms;

// State of keys
inline constexpr std::size_t key_shards = 16;     // number of key tables, each with its own lock; at most 32
inline constexpr std::size_t keys_scanned = 128;  // most keys that a scan visits while it holds a lock
inline constexpr std::size_t keys_memory = 4 * 1024 * 1024;  // memory limit for keys if there is no store
// Largest value that is sent in Ringside-State. Larger ones are written with PUT.
inline constexpr std::size_t state_header_bytes = 4 * 1024;
// Longest key with state, as written in Ringside-Key; a PostgreSQL index allows no more.
inline constexpr std::size_t state_key_bytes = 2600;
inline constexpr auto store_pause = 100ms;   // delay before retrying a store that has failed
inline constexpr auto store_timeout = 1s;    // a store that is silent this long counts as unavailable
inline constexpr auto store_check = 1s;      // health check interval for a server and its connections
inline constexpr auto clock_tolerance = 1s;  // a larger offset from the store's clock is logged
// A longer stall counts as a process pause, after which reads that look overdue aren't blamed on the store.
inline constexpr auto state_pause = 750ms;
// A member's lease lasts this long from the start of its renewal (ownership/lease_arbiter.hpp). Other members wait
// a little longer (member_lease_wait) before they consider it expired, to allow for clock drift.
inline constexpr auto member_lease = 2750ms;
inline constexpr auto member_lease_wait = 3s;
inline constexpr auto member_lease_max_wait = 6s;  // a write fails if it waits longer than this for the lease
// Interval between reads of the members' lease rows while changes are waiting to be confirmed.
inline constexpr auto member_watch = 250ms;
inline constexpr auto ring_propagation_time = 750ms;  // time for a new ring to reach all members and workers
// A member counts as newly started for this many lease renewals. After that, gossip should have announced it.
inline constexpr std::int64_t member_young_beats = 8;
inline constexpr auto member_young_time = 12s;  // time for those renewals, plus gossip's delay after them
// While a member's liveness is in doubt, the members' lease rows are polled. Once nothing has changed for
// doubt_quiet_time, the polling interval is doubt_row_pause times the number of rows.
inline constexpr auto doubt_quiet_time = 10s;
inline constexpr auto doubt_row_pause = 200ms;
// Until then the interval is shorter: active_row_pause for each row beyond the first pause_free_rows.
inline constexpr auto active_row_pause = 20ms;
inline constexpr std::int64_t pause_free_rows = 30;
// Longest polling interval for a member on the losing side of a partition. Two such intervals are enough to
// show that the other side has died.
inline constexpr auto outvoted_pause = 7s;
// A member that can't reach the store for this long asks other members whether they can.
inline constexpr auto store_lost_time = 6s;
inline constexpr std::size_t store_check_peers = 5;  // how many members it asks per second
// Group commit: while at least this many other requests are about to change keys, at most one transaction
// begins per commit_period. This mirrors PostgreSQL's commit_siblings and commit_delay.
inline constexpr std::size_t commit_siblings = 8;
inline constexpr auto commit_period = 1ms;
inline constexpr std::size_t large_value_bytes = 4096;  // a longer value is written only when it has changed
// Most write transactions in flight to one server. More than one is only used while changes are queueing and
// the round trip takes at least store_far.
inline constexpr std::size_t store_writers = 3;
inline constexpr auto store_far = 1ms;                // round-trip time from which a server counts as distant
inline constexpr auto store_crowded = 10s;            // how long the extra writers keep their connections
inline constexpr std::size_t response_ids = 200'000;  // most ids of stored responses in memory, per key
inline constexpr std::size_t response_ids_read = 32;  // most such ids that are read together with a key's row
// Most queries for such ids that may be waiting for one server.
inline constexpr std::size_t response_listings = 16;
// A key's row keeps records of this many recent calls, for this long (keys/calls.hpp). The time is longer
// than a failover takes.
inline constexpr std::size_t recent_calls = 256;
inline constexpr auto recent_call_time = 60s;
// A stored response counts towards state.idempotency_max_per_key with its size, its key, and this many bytes.
inline constexpr std::size_t response_overhead_bytes = 256;
// A key tallies its stored responses in groups by expiry time, and keeps fewer groups than this.
inline constexpr std::size_t response_groups = 32;
// A response that rejects a request is only stored while its key uses less than state.idempotency_max_per_key
// divided by this.
inline constexpr std::int64_t refusals_divisor = 16;
// Upper bound of the option state.idempotency_max_per_key, in bytes.
inline constexpr std::int64_t state_idempotency_max_per_key = 1 << 30;
inline constexpr std::size_t state_lists = 64;  // most listings of keys or alarms waiting for the store
// The most queries of requests that wait for a server's reader thread, for one key and in total.
inline constexpr std::size_t store_reads_per_key = 1024, store_reads = 16 * 1024;
inline constexpr auto store_reads_time = 5ms;  // for how long those may keep the reader from loading rows
inline constexpr auto purge_pause = 5ms;  // between two steps of a purge, so that other writes get the store
inline constexpr int state_list = 1000;   // most keys on one page of GET /v1/state
// A page of GET /v1/state ends with the value that takes it over this size.
inline constexpr std::int64_t state_list_bytes = 4 * 1024 * 1024;
inline constexpr int state_list_rows = 10'000;  // most rows that are examined for a page of any list
// Upper bounds of the options state.idempotency_max_response, state.value_max and state.stream_max, in bytes.
inline constexpr std::int64_t state_idempotency_max_response = 1 << 20;
inline constexpr std::int64_t state_value_max = 64 << 20;
inline constexpr std::int64_t state_stream_max = std::int64_t{1} << 40;

// Calls, effects and deliveries
// The body of an API call is buffered up to this size, unless its endpoint or state.value_max allows more.
inline constexpr std::size_t call_body_bytes = 256 * 1024;
inline constexpr std::size_t effects_bytes = 32 << 10;       // total size of a response's Ringside-Effects
inline constexpr std::size_t effects_body_bytes = 32 << 20;  // the body of POST /v1/effects
// A worker applies this much of that body at a time, and serves its other connections in between.
inline constexpr std::size_t effects_step_bytes = 32 << 10;
// Retries within one delivery attempt. They reveal whether the app has crashed.
inline constexpr int delivery_retries = 2;
// A delivery is a request from one key to another, and its receipt is the record that stops it from running
// twice. A receipt is kept for at least this long, and for as long as the sender may still retry.
inline constexpr auto receipt_time = 2min;
// Most aborted turns that each worker remembers, so that it can recognize late calls from them.
inline constexpr std::size_t aborted_turns = 50'000;
// How often a call that arrives during its turn's commit checks whether the commit has finished.
inline constexpr auto commit_check_pause = 2ms;
inline constexpr int alarm_page = 1000;         // most alarms per poll, and per page of GET /v1/alarms
inline constexpr auto long_transaction = 1min;  // `ringside state check` warns of older transactions
// How often features poll the store, for example to count a backlog (key_service/store_poll.hpp).
inline constexpr auto store_poll_period = 10s;

// WebSockets and event streams
// Shortest and longest time that a rejected client is made to wait before it reconnects.
inline constexpr auto reconnect_time = 1s, reconnect_time_max = 30s;
inline constexpr std::size_t heartbeat_bytes = 1024;  // longest text in a route's heartbeat

// Actors
inline constexpr auto actor_type_time = 5s;        // longest wait for an app that hosts a call's actor type
inline constexpr auto actor_type_pause = 50ms;     // poll interval during actor_type_time
inline constexpr auto actor_config_pause = 500ms;  // delay until an app is asked again for its actor types
inline constexpr std::size_t actor_config_bytes = 256 * 1024;
inline constexpr std::size_t rpc_message_bytes = 4 * 1024 * 1024;  // the default limit of gRPC libraries

// ringside run, dev and echo
inline constexpr int run_slots = 64;                 // most instances of one app on one machine
inline constexpr std::size_t slot_bytes = 4 * 1024;  // largest file that describes one instance
inline constexpr auto daemon_end_time = 5s;          // a daemon is killed this long after drain.timeout
inline constexpr auto orphan_time = 2s;              // time for the app of a killed `ringside run` to exit
inline constexpr auto slot_wait = 5s;  // longest wait for the processes of a killed `ringside run` to exit
inline constexpr auto restart_pause = 200ms;    // first delay before a child process is restarted
inline constexpr auto restart_pause_max = 10s;  // the delay doubles with each restart up to this
inline constexpr auto restart_calm = 10s;       // the delay is reset once the child has run this long
inline constexpr int dev_nodes = 32;
inline constexpr std::size_t faults = 64;             // most faults set at once by PUT /v1/faults/{peer}
inline constexpr auto fault_delay_max = 60s;          // longest delay that a fault can inject
inline constexpr std::size_t dev_line_bytes = 256;    // longest command typed into `ringside dev`
inline constexpr auto dev_quit_time = 3s;             // time for all nodes to exit before they are killed
inline constexpr std::size_t echo_connections = 512;  // below the usual limit of 1,024 open files

// ringside bench
inline constexpr int bench_connections = 512;  // below the usual limit of 1,024 open files
inline constexpr std::int64_t bench_keys = 1'000'000'000;
inline constexpr auto bench_time_max = 24h;
inline constexpr auto bench_timeout = 5s;          // time to wait for the last responses
inline constexpr auto bench_redial_pause = 100ms;  // delay before a failed connection is dialled again

static_assert(head_bytes >= request_line_bytes && head_bytes >= field_line_bytes);
static_assert(proxy_body_bytes < tchannel_message_bytes && proxy_body_bytes <= tchannel_app_bytes);
static_assert(replay_bytes <= stream_window_bytes);
static_assert(long_poll_time <= long_poll_time_max);

}  // namespace ringside::limits
