// Every cap in the system, in one table. Each has a clear refusal and a test that reaches it.
#pragma once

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
inline constexpr std::size_t h2_trailer_bytes = 16 * 1024;  // gRPC puts the details of a status there
inline constexpr int interim_replies = 100;
inline constexpr auto continue_time = 1s;  // for an app to send 100 Continue, before ringside does
inline constexpr auto head_time = 10s;
inline constexpr auto idle_time = 60s;
inline constexpr auto body_grace = 20s;                    // then a request's body must arrive at ...
inline constexpr std::uint64_t body_bytes_a_second = 240;  // ... this rate, or it is a 408
inline constexpr auto timeout_max = 24h;  // of Ringside-Timeout: larger values are reduced to it
inline constexpr auto peer_connect_time = 500ms;
inline constexpr auto next_address_time = 250ms;  // before a peer's next address is dialled too
inline constexpr auto linger_time = 1s;           // after the last bytes sent, for the client to read them
inline constexpr auto half_closed_time = 1s;      // for the app to answer a client that has sent a FIN
inline constexpr std::size_t linger_bytes = 1024 * 1024;  // read and dropped meanwhile
inline constexpr auto upgrade_close_time = 2s;  // for both ends to close the connection after the Close frame
inline constexpr auto announced_time = 250ms;   // until the others know that this member leaves
inline constexpr std::size_t request_id_bytes = 128;  // of an X-Request-Id that is kept
inline constexpr auto accept_queue_pause = 5ms;       // before a unix socket with a full queue is tried again
inline constexpr auto silent_peer_time = 20s;         // for unacknowledged bytes on a dialled connection
inline constexpr auto out_of_descriptors_pause = 100ms;  // of an accept loop
inline constexpr std::size_t host_name_bytes = 253;      // of ingress.hosts; the DNS maximum

// Keys
inline constexpr std::size_t key_bytes = 4096;

inline constexpr int retries = 5;  // of a request that may have run; caps the settings and the entry node

// Routes of listen.ingress
inline constexpr std::size_t routes = 256;
inline constexpr std::size_t route_text_bytes = 1024;  // of a path or key template
inline constexpr std::size_t route_variables = 8;      // of one path
inline constexpr std::size_t route_key_parts = 16;     // texts and variables of one key

// Forwarding
inline constexpr std::size_t waiting = 8192;  // requests that wait for an owner or for the app, per worker
inline constexpr std::size_t waiting_bytes = 64 * 1024 * 1024;  // of their heads and bodies
inline constexpr auto wait_margin = 100ms;   // a wait ends this long before the deadline, to report why
inline constexpr auto owner_expected = 30s;  // wait for an owner after the start or the loss of all owners
inline constexpr auto left_silence = 5s;     // of a member that has left, before its requests in flight end
inline constexpr auto pulse_time = 500ms;    // between two checks whether a member answers on a link
inline constexpr auto detour_time = 2s;    // without a connection to a member that the others consider alive
inline constexpr auto greeting_time = 2s;  // for a member's first bytes on a new link
inline constexpr auto owned_lately = 10s;  // after a key has moved, its former owner may still serve it
inline constexpr std::size_t past_rings = 8;       // kept for owned_lately
inline constexpr std::size_t tenures = 16 * 1024;  // ownership times, besides one for each range of hashes
inline constexpr std::size_t stream_window_bytes = 256 * 1024;        // memory of one stream, each way
inline constexpr std::size_t stream_window_most_bytes = 1024 * 1024;  // between ringsides
inline constexpr std::uint64_t stream_window_grows_after = 16 * 1024 * 1024;  // more than socket buffers hold
inline constexpr std::size_t replay_bytes = 64 * 1024;  // of a request body, kept for a retry
inline constexpr auto stream_grace = 1s;                // after its head, before a reply counts as a stream
inline constexpr std::size_t via_same = 8;              // own names in Via that make a loop
inline constexpr std::size_t api_body_bytes = 1024 * 1024;     // bodies of API calls are held whole
inline constexpr std::size_t read_ahead_bytes = 32 * 1024;     // of one connection, behind a whole head
inline constexpr std::size_t long_piece_bytes = 8 * 1024;      // of a body: sent without a copy if it can be
inline constexpr std::uint32_t link_frame_bytes = 256 * 1024;  // of DATA between ringsides
inline constexpr std::size_t link_buffer_bytes = 256 * 1024;   // of a peer link, each way
// Finished streams that one connection pools for reuse. A link carries the requests of many clients.
inline constexpr std::size_t link_streams_kept = 256;
inline constexpr std::size_t client_streams_kept = 64;
inline constexpr std::size_t client_connections = 16384;
// A worker's io_uring receives into these buffers. Their total bounds the read-ahead of a paused connection.
inline constexpr std::size_t uring_buffers = 256;  // a power of two
inline constexpr std::size_t uring_buffer_bytes = 1024;
inline constexpr std::size_t uring_message_bytes =
    8 * 1024;                                 // a socket that delivers more at once is read directly
inline constexpr int uring_short_reads = 16;  // in a row, then io_uring receives for it again
inline constexpr std::size_t app_connections_idle = 256;  // per worker
inline constexpr auto app_idle_time = 1s;                 // of a connection to the app, without a request
inline constexpr auto app_parting_time = 10ms;  // for the app to close a connection, as it was asked to
inline constexpr auto app_body_time = 100ms;    // for the end of a body, so that the app gets its length
inline constexpr auto app_room_time = 10ms;     // for a first response, before a kept connection is closed
inline constexpr auto app_room_time_max = 1s;   // upper bound of that, if responses are usually slow
inline constexpr auto app_reuse_pause = 60s;    // without kept connections, after they have delayed requests
inline constexpr unsigned app_measured = 16;    // one in this many responses on kept connections is timed
inline constexpr std::size_t app_links = 16;    // per worker, to an app that speaks HTTP/2
inline constexpr std::size_t client_streams = 128;  // open at once on one HTTP/2 connection of a client
inline constexpr std::uint64_t client_resets_burst = 1000;  // requests that a client may cancel at once, ...
inline constexpr std::uint64_t client_resets_per_second = 100;  // ... and each second
inline constexpr std::size_t api_unread_bytes = 1024 * 1024;    // unread responses on such a connection

// /proxy/req, ringpop-node's HTTP: one message each way, so bodies are held whole
inline constexpr std::size_t proxy_body_bytes = 4 * 1024 * 1024;   // ringpop-node accepts 1 MB by default
inline constexpr std::size_t proxy_held_bytes = 64 * 1024 * 1024;  // for sent (per worker) and for received
inline constexpr std::size_t proxy_in_flight = 5000;               // received; ringpop-node's limit

// TChannel
inline constexpr std::size_t tchannel_message_bytes = 8 * 1024 * 1024;
inline constexpr std::size_t tchannel_half_built = 256;  // incomplete calls on one connection
inline constexpr std::size_t tchannel_in_flight = 1024;  // unanswered outgoing calls on one connection
inline constexpr std::size_t tchannel_foreign_bytes = 1024 * 1024;     // frames held by a worker, each way
inline constexpr std::size_t tchannel_write_bytes = 16 * 1024 * 1024;  // queued on one connection
inline constexpr std::size_t tchannel_app_bytes = 8 * 1024 * 1024;     // of these, in the app lane
inline constexpr std::size_t relay_calls = 4096;                       // of one relayed connection, each way
inline constexpr std::size_t relay_queue_bytes = 256 * 1024;           // then its senders are paused
inline constexpr auto relay_stall_time = 10s;            // for a stopped reader to read anything
inline constexpr std::size_t relay_app_connections = 4;  // per worker
inline constexpr std::size_t relay_app_calls = 64;       // on each of them, before another one is opened
inline constexpr std::size_t tchannel_tool_bytes = 64 * 1024;  // of the body of a tool's request
inline constexpr auto tchannel_init_time = 5s;
inline constexpr auto tchannel_drain_time = 10s;    // for open calls after a drain notice
inline constexpr auto tchannel_farewell_time = 1s;  // to send the last frame

// The app's health
inline constexpr auto app_probe_fast = 200ms;       // between probes while the app does not answer
inline constexpr auto app_quiet_time = 4s;          // without an answer, before an app that is up is probed
inline constexpr auto app_ask_again_time = 5s;      // before an unanswered probe is retried (app not up)
inline constexpr auto app_answer_time = 10min;      // probe timeout if it is up: a long request may block it
inline constexpr auto app_half_close_time = 700ms;  // without an answer, before a probe half-closes
inline constexpr auto app_silence_time = 300ms;     // of an idle connection opened beside a probe
inline constexpr int app_looks_beside = 3;  // probes with such a connection, to detect a concurrent app
inline constexpr std::size_t app_refusal_bytes = 200;  // logged from the response to a refused probe
inline constexpr std::size_t app_causes_told = 8;      // different reasons logged while it is not up

// Membership
inline constexpr std::size_t members = 4096;
inline constexpr std::size_t inquests = 64;          // members checked at once because a connection broke
inline constexpr std::size_t gossip_sources = 1024;  // members whose reports of new members are counted
inline constexpr std::size_t newcomer_pings = 16;    // at once, to members that are known by gossip only
inline constexpr std::size_t full_syncs = 5;
inline constexpr std::size_t peer_connections = 1024;
inline constexpr std::size_t name_bytes = 63;  // of a member: a DNS label, so that host names fit
inline constexpr std::size_t cluster_bytes = 255;
inline constexpr std::size_t labels = 5;  // of one member, the operator's; all three as in ringpop-go
inline constexpr std::size_t label_key_bytes = 32;
inline constexpr std::size_t label_value_bytes = 128;
inline constexpr int weight = 64;           // of one member: factor for its points
inline constexpr int ringpop_points = 100;  // of one member, in every Ringpop: the number is fixed there
inline constexpr std::size_t served_keys_bytes = 64 * 1024;  // for drain.app_path, two sets per worker
inline constexpr int leave_periods = 10;                     // of gossip, to announce a leave
inline constexpr auto drain_close_time = 2s;   // after drain.timeout, for the aborted requests to end
inline constexpr auto own_address_time = 1s;   // between checks that this host still has its address
inline constexpr auto own_address_trial = 3s;  // of a new address, before another one is tried
inline constexpr auto first_member_time = 5s;  // for a seed, before starting a cluster
inline constexpr auto seed_look_up_time = 5s;
inline constexpr std::size_t seed_look_ups = 32;  // helper threads at once
inline constexpr auto late_address_time = 1s;     // for more addresses, after every name has one

// Names of the app and of webhooks (net/host_watch.hpp)
inline constexpr auto host_look_up_time = 5s;
inline constexpr auto host_refresh_time = 5s;  // a restarted container gets another address
inline constexpr auto host_retry_time = 1s;    // minimum between two look-ups
inline constexpr auto host_gone_time = 30s;    // without the name, before its last addresses are dropped
inline constexpr std::size_t seed_file_bytes = 1024 * 1024;
inline constexpr std::size_t srv_targets = 64;
inline constexpr std::size_t members_file_bytes = 512 * 1024;  // node.data_dir; rows of `members` fit
inline constexpr auto members_file_pause = 1s;                 // from a change until it is written
inline constexpr auto members_file_retry = 30s;                // after a write that failed
inline constexpr std::size_t remembered_seeds = 16;     // saved members tried in addition to join.seeds
inline constexpr std::size_t node_peers_named = 1024;   // ringpop-node peers that were logged, each once
inline constexpr std::size_t peer_kinds = 2 * members;  // known kinds of peers, members or not
inline constexpr std::size_t strangers_dialled = 8;     // peers of unknown kind, at a time
inline constexpr std::size_t version_bytes = 63;        // of the version that a ringside sends
inline constexpr auto view_time = 2s;                   // between two publications of measurements

// Security
inline constexpr std::size_t secret_file_bytes = 64 * 1024;
inline constexpr auto secret_pipe_time = 5s;        // for the writer of a secret pipe
inline constexpr std::size_t cluster_keys = 8;      // accepted at the same time
inline constexpr std::size_t keyring_asks = 32;     // members asked at once for their keys
inline constexpr auto keyring_ask_time = 2s;        // for each
inline constexpr auto tls_handshake_time = 5s;      // of a peer's connection, either way
inline constexpr std::size_t tls_handshakes = 256;  // of dialling peers, at the same time, per worker
inline constexpr std::uint64_t tls_records_per_key = 1U << 23;  // RFC 8446 5.5 allows three times as many
inline constexpr std::size_t api_tokens_per_role = 2;           // valid at once, so that one can be changed
inline constexpr std::size_t api_token_bytes_min = 16;
inline constexpr std::size_t api_token_bytes = 256;

// Traces (spec B.4)
inline constexpr std::size_t traces = 16;  // each is a call or a line for every change of the membership
inline constexpr std::size_t trace_text_bytes = 256;
inline constexpr auto trace_time = 24h;  // at most, without a renewal
inline constexpr auto trace_call_time = 1s;

// Statistics for StatsD
inline constexpr std::size_t statsd_prefix_bytes = 200;
inline constexpr std::uint64_t statsd_file_bytes = std::uint64_t{1} << 30;  // then writing stops
inline constexpr auto statsd_look_up_time = 5s;                             // of the server's name
inline constexpr std::size_t statsd_early = 1024;  // statistics kept until it is resolved

// Events (api/events.hpp), long polls and webhooks
inline constexpr std::size_t events_kept = 1024;
inline constexpr std::size_t events_kept_bytes = 4 * 1024 * 1024;  // of their data; the oldest go first
inline constexpr std::size_t event_streams = 256;                  // per worker
inline constexpr std::size_t event_backlog_bytes = 256 * 1024;     // unread by one stream; then it is paused
inline constexpr auto event_comment_time = 15s;                    // of silence on a stream
inline constexpr auto event_stall_time = 60s;                      // without progress of a reader
inline constexpr std::size_t long_polls = 1024;                    // per worker
inline constexpr auto long_poll_time = 30s;                        // without a value in the request, and ...
inline constexpr auto long_poll_time_max = 10min;                  // ... at most
inline constexpr std::size_t webhooks = 8;
inline constexpr std::size_t webhook_queue = 1024;  // events queued for one webhook; then it gets a reset
inline constexpr auto webhook_time = 5s;            // for its response
inline constexpr auto webhook_pause = 100ms;        // before a retry, doubled each time up to ...
inline constexpr auto webhook_pause_max = 30s;

// Messages of one kind in the log are at least this far apart; the metrics count all of them
inline constexpr auto quiet_between_complaints = 1s;

// The log as GET /v1/logs shows it (obs/log_tap.hpp)
inline constexpr std::size_t log_lines_kept = 1024;
inline constexpr std::size_t log_streams = 16;           // per worker
inline constexpr std::size_t log_stream_lines = 1024;    // unread by one of them; then the oldest are dropped
inline constexpr std::size_t log_line_bytes = 4 * 1024;  // of one line; the rest is cut off

// Hot keys (forward/hot_keys.hpp)
inline constexpr std::size_t hot_keys = 64;         // counted at the same time, per worker
inline constexpr std::size_t hot_key_bytes = 128;   // shown of one
inline constexpr std::uint64_t hot_key_sample = 8;  // one of this many requests is counted

// Configuration: the file, or routes in a flag or variable
inline constexpr std::size_t config_bytes = 1024 * 1024;

// Sessions. Without a request for this long a session counts as ended, and a drain does not wait for it.
inline constexpr auto session_idle = 60s;
inline constexpr auto stay_idle = 60s;  // the same for a key with `stay`, which then follows the ring again
inline constexpr auto holders_ask_time = 3s;  // for the other members to say which keys they hold
inline constexpr auto keys_in_use_time =
    250ms;  // after a ring change, for former owners to finish with a key's state
inline constexpr auto keys_doubted_time =
    60s;  // after that, while a request at the former owner may still change the state
inline constexpr auto keys_doubted_pause = 100ms;
inline constexpr auto keys_in_use_pause = 5ms;   // before they are asked again
inline constexpr auto holders_ask_pause = 50ms;  // before a member whose ring differs is asked again
inline constexpr std::size_t holders_told_bytes = std::size_t{16} << 20;  // of keys in one answer
inline constexpr std::size_t session_slots = std::size_t{1} << 17;        // 1 MiB, only with session routes

// API. POST /v1/lookup returns up to keys x owners names; these two bound the response at 8 MiB
inline constexpr std::size_t lookup_keys = 10'000;
inline constexpr std::size_t lookup_many_owners = 8;
inline constexpr std::size_t plan_changes = 256;  // members added and removed by one POST /v1/ring/plan
inline constexpr int plan_weight = 256;           // of all added members together
inline constexpr std::size_t join_peers = 64;     // of one POST /v1/join
inline constexpr std::size_t member_asks = 32;    // members asked at once for one page of the API
inline constexpr auto member_ask_time = 1s;       // for each

// POST /v1/scatter
inline constexpr auto scatter_time = 10s;            // for the apps, without a timeout in the request
inline constexpr auto scatter_read_time = 60s;       // after that, for the client to read the results
inline constexpr std::size_t scatter_keys = 10'000;  // of one call
inline constexpr std::size_t scatter_fields = 50;    // for the apps
inline constexpr std::size_t scatter_head_bytes = 12 * 1024;  // of these and of the path
inline constexpr std::size_t scatter_at_once = 64;  // app calls in flight or with an unwritten response
inline constexpr std::size_t scatter_piece_bytes = 32 * 1024;  // of a body, written at once
inline constexpr std::size_t scatter_kept_bytes = std::size_t{16}
                                                  << 20;  // of responses, until min_coverage is reached

// Calls among keys that wait for each other
inline constexpr auto deadlock_look = 5ms;         // before the first check, and between checks in a deadlock
inline constexpr auto deadlock_look_usual = 20ms;  // between two checks
inline constexpr auto deadlock_look_longest = 1s;  // the same, after the call has waited for many others
inline constexpr int deadlock_changes = 80;        // updates sent to the caller's node; below interim_replies
inline constexpr std::size_t deadlock_key_bytes = 64;      // of a key that is named in a deadlock
inline constexpr std::size_t deadlock_paths_bytes = 2048;  // of Ringside-Waits; no further path is added then

// Turns
inline constexpr auto queued_grace = 100ms;  // of waiting for a key, before only that key's limit applies
inline constexpr auto upload_check_pause =
    250ms;                                   // between checks for waiters, once an upload has used its turn
inline constexpr auto grpc_end_time = 10ms;  // after the first message of a call, for the end of a unary one
// A response that is committed as a whole (Idempotency-Key, gRPC) has this time from its head to its end. A
// slower one is a stream.
inline constexpr auto answer_gather_time = 2s;
inline constexpr auto duplex_gather_time =
    100ms;  // the same while the client of a gRPC call is still sending

// State of keys
inline constexpr std::size_t state_header_bytes =
    4 * 1024;  // of a value in Ringside-State; larger ones go by PUT
// Of a key with state, as written in Ringside-Key; a PostgreSQL index allows no more.
inline constexpr std::size_t state_key_bytes = 2600;
inline constexpr auto store_pause = 100ms;      // before a store that has failed is asked again
inline constexpr auto store_patience = 1s;      // without a response, before the store is unavailable
inline constexpr auto state_pause = 750ms;      // a longer process pause may have moved this node's keys
inline constexpr auto state_doubt = 1s;         // time to learn of that after such a pause
inline constexpr std::size_t state_lists = 64;  // lists of keys or alarms that wait for the store
inline constexpr int state_list = 1000;         // keys on one page of GET /v1/state
// What state.answer_max and state.value_max may be set to, in bytes.
inline constexpr std::int64_t state_answer_max = 1 << 20;
inline constexpr std::int64_t state_value_max = 64 << 20;
inline constexpr std::size_t alarms_at_once = 64;  // alarm calls in flight to the app
inline constexpr auto alarm_slow_time =
    5s;  // without an answer, before an alarm no longer counts among these
inline constexpr std::size_t alarms_slow = 448;  // such alarms; all together take half of forward.in_flight
inline constexpr auto alarm_look = 1s;           // between two polls of the store
inline constexpr auto alarm_ahead = 2s;          // a poll fetches alarms due within this time
inline constexpr int alarm_page = 1000;          // of a poll, and of GET /v1/alarms
inline constexpr std::size_t alarms_known = 20'000;  // polling pauses at this number

// Actors of Dapr
inline constexpr auto actor_type_time = 5s;        // for an app that has actors of this type
inline constexpr auto actor_type_pause = 50ms;     // between two checks for such an app
inline constexpr auto actor_config_pause = 500ms;  // before an app is asked again which types it has
inline constexpr std::size_t actor_config_bytes = 256 * 1024;
inline constexpr std::size_t rpc_message_bytes = 4 * 1024 * 1024;  // of gRPC, as in Dapr

// ringside run, dev and echo
inline constexpr int run_slots = 64;                 // instances of one app on one machine
inline constexpr std::size_t slot_bytes = 4 * 1024;  // of the file that describes one
inline constexpr auto daemon_end_time = 5s;          // after drain.timeout, before a daemon is killed
inline constexpr auto restart_pause = 200ms;         // before a child is restarted, doubled each time ...
inline constexpr auto restart_pause_max = 10s;       // ... up to this; the pause is reset ...
inline constexpr auto restart_calm = 10s;            // ... after it has run this long
inline constexpr int dev_nodes = 32;
inline constexpr std::size_t faults = 64;             // of PUT /v1/faults/{peer}, at once
inline constexpr auto fault_delay_max = 60s;          // of one of them
inline constexpr std::size_t dev_line_bytes = 256;    // of a command
inline constexpr auto dev_quit_time = 3s;             // for all of them to end, before they are killed
inline constexpr std::size_t echo_connections = 512;  // under the usual 1,024 descriptors

// ringside bench
inline constexpr int bench_connections = 512;  // also under 1,024 descriptors
inline constexpr std::int64_t bench_keys = 1'000'000'000;
inline constexpr auto bench_time_max = 24h;
inline constexpr auto bench_patience = 5s;         // for the last responses
inline constexpr auto bench_redial_pause = 100ms;  // after a failed connection

static_assert(head_bytes >= request_line_bytes && head_bytes >= field_line_bytes);
static_assert(proxy_body_bytes < tchannel_message_bytes && proxy_body_bytes <= tchannel_app_bytes);
static_assert(replay_bytes <= stream_window_bytes);
static_assert(long_poll_time <= long_poll_time_max && webhook_queue <= events_kept);

}  // namespace ringside::limits
