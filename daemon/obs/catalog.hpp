// All of ringside's metrics, with one struct for each kind of thread that writes them. Their names, labels
// and help texts are defined only in the table in catalog.cpp.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/obs/active_sessions.hpp"
#include "daemon/obs/metric.hpp"

namespace ringside::obs {

// Written by one worker.
struct WorkerMetrics {
  // Requests, by outcome.
  Counter requests_local;      // sent to this node's app: ringside_requests_total{path="local"}
  Counter requests_forwarded;  // sent to another node's ringside: {path="forwarded"}
  Counter requests_received;   // arrived from another node's ringside: {path="received"}
  Counter errors_executed_no;  // error responses from ringside, by whether an app may have run the request
  Counter errors_executed_maybe;
  Counter requests_abandoned;  // requests whose client disconnected before the end of the response
  Counter retries;
  Counter replays;   // retries that got the stored response to an earlier request
  Counter reroutes;  // requests forwarded again because the ring had changed
  Counter breakers_opened;
  Gauge breakers_open;
  Histogram
      request_seconds;  // from request headers to response headers, on the member that the client called
  // For the requests that this node serves: the wait for the key's turn (the exclusive right to handle a
  // request for the key), and the time at the app.
  Histogram turn_wait_seconds, app_seconds;

  // Connections of clients and members.
  Counter tls_accepted, tls_refused, tls_too_many;  // handshakes of members that dialled this node
  Counter links_other_cluster;  // forwarding connections refused from members of another cluster
  Counter client_tls_refused, proxy_headers_refused;  // clients refused for bad TLS or a bad PROXY header
  Counter bad_requests;                               // requests refused by the parser or the API's checks
  Counter connections_accepted;
  Counter clients_refused;       // client connections refused because of the connection limit
  Counter member_calls_refused;  // members' TChannel connections refused because of the connection limit
  Gauge connections_open;
  Counter bytes_in;   // bytes received from clients
  Counter bytes_out;  // bytes sent to clients
  Gauge peer_links;   // open HTTP/2 links, dialled and accepted
  Gauge app_connections;

  // Requests in flight, by the limit that counts them, and rejections by these limits.
  Gauge in_flight;       // active requests; long-lasting ones move to `streams`
  Gauge streams;         // responses that last longer than a second, and requests that wait long for a key
  Gauge at_app;          // requests at the app; counted only with app.max_concurrency
  Gauge app_queue;       // requests that wait because app.max_concurrency is reached
  Gauge app_open;        // requests and calls at this node's app or queued for it, until the response ends
  Gauge app_streams;     // the part of app_open whose responses last longer than a second
  Counter app_reads;     // reads from connections to the app
  Counter app_timeouts;  // requests that timed out at the app
  Counter drain_cut;     // requests aborted because drain.timeout was over
  Counter alarms_sent, alarms_failed;  // alarms that the app accepted, and deliveries that failed
  Counter messages_delivered, messages_failed, messages_dead;      // delivery attempts, by result
  Counter messages_expired, messages_skipped, messages_in_excess;  // dropped without a dead letter
  Counter stream_appends, stream_appended_bytes;                   // counted by the key's owner
  Counter item_changes, item_reads, steps;
  Gauge stream_readers;               // readers connected to this worker
  Counter stream_readers_slow;        // disconnected for not reading
  Gauge sockets_open, sockets_bytes;  // this worker's sockets, and their buffered input and output
  Counter sockets_refused, socket_messages_in, socket_messages_out, socket_outputs_lost;
  // Closed sockets, by cause. `leaving`: this member is shutting down. `unlisted`: the socket's key no longer
  // lists it.
  Counter sockets_by_client, sockets_by_app, sockets_vanished, sockets_invalid, sockets_failed,
      sockets_overloaded, sockets_leaving, sockets_unlisted;
  // Requests refused because of overload, by the limit that was reached. `full_answers` is for
  // state.idempotency_max_per_key.
  Counter full_in_flight, full_owner, full_key, full_queue, full_queue_wait, full_answers;
  Histogram refusal_seconds;  // from request headers to refusal; excludes full_queue_wait
  // Active requests of each route that sets `concurrency`, by index in `routes`.
  std::array<Gauge, limits::routes> route_requests;
  Counter full_route;  // requests refused because their route had reached its `concurrency`

  // Requests that wait, take a detour or become tunnels.
  Gauge turn_waiting;          // requests waiting for their key's turn or state
  Gauge app_waiting;           // requests that wait for the app to come back
  Counter app_wait_refused;    // requests refused because too many waited for the app
  Gauge owner_waiting;         // requests and calls that wait for an owner of their key
  Counter owner_wait_refused;  // requests refused because too many waited for an owner
  Counter detours;             // requests sent through another member because the owner was unreachable
  Counter offers_refused;      // requests that another member refused for lack of capacity
  Counter proxy_egress;        // requests sent to a ringpop-node as /proxy/req
  Counter proxy_send_success, proxy_send_error;
  Counter upgrades;                          // requests that became a tunnel
  Gauge upgrades_open;                       // tunnels that are open now
  Counter upgrades_moved, upgrades_drained;  // tunnels closed because the key moved, or this node drains

  // TChannel calls relayed, by how they ended.
  Counter calls_ok, calls_app_error, calls_error, calls_refused, calls_cancelled;
  Counter call_request_bytes, call_response_bytes;  // bytes of the relayed frames
  Gauge calls_in_flight;                            // calls whose response has not ended yet
  Gauge tchannel_links;                             // connections with members, dialled and accepted

  // Long-lived API requests.
  Gauge event_streams;         // open subscriptions to GET /v1/events
  Counter event_resets;        // times a subscriber fell too far behind and got the whole state
  Counter event_streams_slow;  // subscriptions closed because the client read nothing for too long
  Gauge log_streams;           // open readers of GET /v1/logs
  Counter log_stream_lost;     // log lines lost because a reader was too slow
  Gauge long_polls;            // API reads that are waiting for a change
  Counter full_event_streams, full_log_streams, full_long_polls;  // requests refused at each limit
};

// Metrics about stored state. They are written by the store's threads, so other threads must use
// Gauge::add_shared().
struct StateMetrics {
  Gauge store_up;
  Gauge cache_trusted;  // 0 while every read is checked against the store; set by the control thread
  Gauge servers, servers_failing;  // database servers behind the store
  Gauge clock_offset;              // in seconds
  Counter lost;                    // keys for which the store lost a change that it had confirmed
  Gauge messages_due, messages_failing, messages_dead, paused_paths;  // across the whole store
  Gauge oldest_due;                                                   // in seconds
  Gauge keys, bytes;  // number of keys in memory, and their total size
  Gauge unstored;     // keys whose last change the store has not confirmed yet
  // `held` counts the keys pinned to this member, which stay here whatever the ring says. `placed` adds the
  // keys that it owns and knows to be pinned elsewhere.
  Gauge held, placed;
  Counter reads;  // rows read from the store
  Counter writes, writes_refused, writes_locked, writes_rejected;
  Counter store_failures;
  Histogram write_seconds;  // duration of each write transaction (one batch of changes)
};

// Written by the control thread.
struct ControlMetrics {
  // Gossip and membership events.
  Counter pings_sent, pings_received, ping_reqs_sent, ping_reqs_received, joins_received;
  Counter ping_failures;  // direct pings that got no valid response
  Counter full_syncs, reverse_full_syncs;
  Counter refutations;    // times this node refuted gossip about itself
  Counter deaths_proved;  // members declared faulty because they refused connections from several nodes
  Counter dampings;       // times this node left the ring for a while because it was flapping
  Counter overslept;      // times this process was not scheduled in time
  // Gossip records that were refused, by reason.
  Counter refused_above_cap, refused_ahead_of_time, refused_bad_address, refused_too_many_new,
      refused_malformed;
  Gauge other_dialect_peers;  // peers whose membership checksum format differs from gossip.checksum
  Counter member_changes;
  Counter ring_changes;
  Counter gossip_errors;  // malformed or refused frames and bodies
  Counter name_conflicts;

  // Security of the peer port.
  // The earliest certificate expiry, in seconds since 1970; 0: no certificates.
  Gauge certificates_end;
  // Connections closed on the peer port, by reason. A stranger is an address outside security.allow_cidrs.
  Counter connections_strangers, connections_too_many, connections_silent, connections_plain, connections_tls,
      connections_other_cluster;
  Gauge cluster_keys;  // number of cluster keys that this node accepts

  Counter spans_sent, spans_dropped, spans_refused;  // written by the thread of SpanExporter

  // Members and the ring.
  Gauge ready;
  Gauge address_unreachable;  // 1 while other members cannot connect to the advertised address
  Gauge reload_failed;        // 1 from a failed reload until the next successful one
  Gauge insecure;             // 1 with security.insecure: non-loopback listeners may be unprotected
  Gauge members_alive, members_suspect, members_faulty, members_leave, members_tombstone;
  Gauge members_unverified;                           // members known from gossip that no ping has reached
  Counter members_file_written, members_file_failed;  // writes of the member list to node.data_dir
  Gauge ring_servers;
  Gauge tchannel_connections;

  // Requests that Ringpop nodes send in TChannel calls.
  Counter proxy_ingress;  // requests received from a ringpop-node as /proxy/req
  Counter proxy_checksums_differ, proxy_keys_differ;
  Counter proxy_refused;  // requests refused because too many were active
  Gauge proxy_in_flight;  // requests received that have no response yet

  // The app, and the delivery of events.
  Counter app_probes_passed, app_probes_failed;
  Counter app_changes;  // changes of the app's state: up, restarting, down
  Gauge app_up;
  Gauge draining;  // 1 while this node drains or leaves
  Counter statsd_dropped;
  Counter events;                                               // events for GET /v1/events and webhooks
  Counter webhook_delivered, webhook_retried, webhook_refused;  // POSTs, by result
  Counter webhook_resets;  // times a webhook got the whole state because its queue was full
  // Number of ringpop-node members that disagree on key owners, because this node uses names or labels.
  Gauge ringpop_node_misfits;
};

struct Metrics {
  std::vector<std::unique_ptr<WorkerMetrics>> workers;  // one per worker; fixed before the threads start
  ControlMetrics control;
  StateMetrics state;
  ActiveSessions sessions;  // sessions active at this node's app; all workers update this table

  // Returns the number of active sessions plus the keys pinned here. A drain waits for these as well as for
  // requests.
  [[nodiscard]] std::int64_t sessions_and_keys(Instant now) const {
    return sessions.count(now) + state.held.value();
  }
  // The sum of a counter or gauge over all workers.
  template <class Metric>
  [[nodiscard]] auto sum(Metric WorkerMetrics::* field) const {
    decltype(Metric().value()) total = 0;
    for (const auto& worker : workers) total += ((*worker).*field).value();
    return total;
  }
};

// Renders all metrics in Prometheus' text format, summed over all workers. Thread-safe.
std::string render_prometheus(const Metrics&, std::string_view version);

}  // namespace ringside::obs
