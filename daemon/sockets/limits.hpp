// The limits and timeouts of held sockets.
//
// A held socket is a WebSocket or event stream that ringside keeps open for the app. A socket's entry member
// is the cluster member that has the client's connection. A push is a request that carries a batch of output
// from a key's owner to an entry member. A room is a key with many sockets, such as a chat room. A turn is a
// request's exclusive access to its key, and its changes are committed together. A key's socket registry is
// the stored list of its sockets. A sender record in that list names an owner process that may still have
// output in transit.
#pragma once

#include "daemon/base/limits.hpp"

namespace ringside::limits {

inline constexpr std::size_t socket_message_bytes = 1 << 20;  // in either direction
inline constexpr std::size_t socket_state_bytes = 1024;       // largest Ringside-Socket-State
inline constexpr std::size_t socket_input_bytes = 16 << 10;   // input that a socket may always buffer
inline constexpr std::size_t socket_queue_bytes = 1 << 20;    // queued input per socket, if memory allows
// A client is disconnected if it is this far behind and has read nothing for this long.
inline constexpr std::size_t socket_backlog_bytes = 1 << 20;
inline constexpr auto socket_stall_time = 10s;
// Even a client that is still reading is disconnected if it stays this far behind for this long.
inline constexpr std::size_t socket_backlog_max_bytes = 16 << 20;
inline constexpr auto socket_backlog_max_time = 1s;
inline constexpr std::size_t key_sockets = 20'000;  // most sockets plus waiting messages per key
inline constexpr std::size_t worker_sockets = 50'000;
inline constexpr std::uint32_t client_flows = 256;  // the addresses of clients are hashed to this many flows
inline constexpr std::int64_t sockets_bytes = 256 << 20;   // input and output of one worker's sockets
inline constexpr std::size_t turn_output_bytes = 8 << 20;  // most bytes that one turn sends to sockets
// Most memory of a key's close events that wait for a retry. Further ones are dead-lettered.
inline constexpr std::size_t failing_closes_bytes = 512 << 10;
// A close event that has failed for good is discarded if its key already has this many dead letters.
inline constexpr std::int64_t key_dead_closes = 1000;
// Most attempts of a socket message that may end in a crash of the app or its host.
inline constexpr int socket_crashes = 3;
inline constexpr int socket_unanswered = 5;             // most attempts that may end in a timeout, 502 or 504
inline constexpr auto socket_unanswered_pause = 500ms;  // initial backoff after those; it doubles
// After a client disconnects, its remaining messages wait this long for a busy key. If the client sent no
// Close frame, only socket_last_messages of them are delivered.
inline constexpr auto socket_last_messages_time = 1h;
inline constexpr int socket_last_messages = 100;
// New sockets of a key wait for a closing socket only if at most this many messages are ahead of its Close
// frame. With no limit, one client's backlog could lock everybody out of a room.
inline constexpr std::size_t socket_awaited_messages = 16;
// How long new sockets wait for those messages, once the first of them has been handled.
inline constexpr auto socket_awaited_time = 5s;
// New sockets don't wait for earlier closes if more than this many are pending, as after a proxy's restart.
inline constexpr std::size_t socket_awaited_closes = 1000;
// New sockets stop waiting for a close after this many attempts to deliver it have reached no app.
inline constexpr int socket_close_failures = 30;
// Initial and maximum backoff before a socket event or a push is retried.
inline constexpr auto socket_pause = 20ms, socket_pause_max = 500ms;
inline constexpr std::size_t socket_batch = 8;  // In a busy room, replies are sent in batches of this many.
// Longest wait for such a batch to fill. Also the commit interval of a busy room.
inline constexpr auto socket_batch_time = 4ms;
// The timeouts for a pong and for opening a socket are one ingress.ping_interval, but at least this long.
inline constexpr auto socket_pong_time = 10s, socket_open_time = 10s;
// Delay between an event stream's last event and aborting its response to make the client reconnect.
inline constexpr auto event_stream_break_time = 200ms;
inline constexpr auto socket_ttl_max = 10 * 365 * 24h;  // a longer TTL would overflow the steady clock
inline constexpr auto socket_close_time = 2s;           // longest wait for the owner to confirm a close
inline constexpr auto socket_confirm_time = 10s;        // the same if the client initiated the close
inline constexpr auto socket_linger_time = 30s;         // time for a client to read up to its Close frame
inline constexpr auto socket_leave_step = 20ms;         // delay between socket closes on a leaving member
// How often a leaving member checks whether its sender records are gone from the socket registries.
inline constexpr auto socket_leave_check = 100ms;
inline constexpr auto socket_audit = 10s;  // How often an entry member reconciles its sockets with the store.
// How often one member looks for dead entry members and dead owners.
inline constexpr auto socket_sweep = 2s;
inline constexpr auto socket_idle_sweep = 10s;  // the same while the store has no sockets
// A process counts as dead if its lease hasn't been renewed for this long.
inline constexpr auto socket_lease_time = 8s;
// A process also counts as dead this long after gossip has given up on it.
inline constexpr auto socket_silence_time = 12s;
inline constexpr std::size_t socket_reports = 64;          // most reports of one kind in flight to one owner
inline constexpr auto output_clock_skew = 250ms;           // tolerated clock skew between two owners
inline constexpr std::size_t push_bytes = 256 << 10;       // a push ends with the output that reaches this
inline constexpr std::size_t push_queue_bytes = 64 << 20;  // most output queued for one entry member
inline constexpr auto push_timeout = 2s;
// How long an owner retries pushes to an entry member that is still alive according to gossip.
inline constexpr auto push_max_wait = 10s;
inline constexpr auto push_idle_time = 60s;  // an owner forgets an entry member idle this long

}  // namespace ringside::limits
