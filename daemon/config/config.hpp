// The whole configuration, as a plain struct. The defaults are here, while descriptions and ranges are in the
// option table (options.hpp). Fields that have no option are only changed by tests. The main thread loads the
// configuration at startup, and then shares it read-only.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/percent.hpp"
#include "daemon/base/time.hpp"
#include "daemon/routes/rule.hpp"
#include "daemon/swim/settings.hpp"

namespace ringside::config {

using swim::ChecksumDialect;
enum class GossipProfile : std::uint8_t { ringside, ringpop };
// Which property of a member the ring hashes.
enum class Identity : std::uint8_t { name, address };
// The status that a node gossips about itself when it leaves.
enum class GoodbyeStatus : std::uint8_t { leave, faulty };
enum class AppProtocol : std::uint8_t { http1, tchannel, h2c };
enum class AppCheck : std::uint8_t { response, connection };
// Whether a TChannel call without a key is refused or sent to this node's own app.
enum class WithoutKey : std::uint8_t { refuse, local };
enum class ForwardCheck : std::uint8_t { key, view, none };
enum class TlsMode : std::uint8_t { automatic, certs, off };
// Whether connections between members without TLS are refused, accepted, or also opened by this node.
enum class PlainPeers : std::uint8_t { refuse, accept, dial };
enum class ForwardedFields : std::uint8_t { replace, append, off };
enum class NetIo : std::uint8_t { automatic, uring, epoll };
enum class LogFormat : std::uint8_t { text, json };
enum class AccessLogFormat : std::uint8_t { json, common };
enum class Traceparent : std::uint8_t { pass, make };
enum class LogLevel : std::uint8_t { trace, debug, info, warn, error };

// An HTTP receiver of events.
struct Webhook {
  std::string url;                 // https://..., http://... on this machine, or /path at the app
  std::vector<std::string> types;  // patterns of the event types to send, e.g. "ring-*"; empty: all
  std::string secret_file;         // file with the secret that signs requests; empty: unsigned
  std::string ca_file;             // CA certificates that verify an https receiver; empty: this host's CAs
  friend bool operator==(const Webhook&, const Webhook&) = default;
};

// Cluster-wide limits for the queues of messages whose names match. Each such queue has the limits to itself.
struct QueueLimit {
  std::string match{};           // a queue's name, or a prefix followed by *
  std::int64_t concurrency = 0;  // most messages that run at once; 0: no limit
  std::int64_t rate = 0;         // most messages that start per `period`; 0: no limit
  Millis period{};
  friend bool operator==(const QueueLimit&, const QueueLimit&) = default;
};
using QueueLimits = std::vector<QueueLimit>;  // the first match applies

struct GossipSettings : swim::Settings {
  GossipProfile profile = GossipProfile::ringside;  // `ringpop` turns off ringside's additions to SWIM
};

// Settings of this node's app. PUT /v1/app can replace them at run time, except for the request limits.
struct AppSettings {
  std::string id;       // the app's name, as given in the Ringside-App header; empty: none
  std::string address;  // host:port or unix:/path; empty: this node has no app and owns no key
  std::string origin = "https://localhost";  // the Origin of ringside's own requests to the app
  AppProtocol protocol = AppProtocol::http1;
  Millis connect_timeout{500};
  int max_concurrency = 0;            // concurrent requests to the app, over all workers; 0: no limit
  int queue = 128;                    // requests per worker that can queue for max_concurrency
  int key_concurrency = 0;            // concurrent requests per key; 0: no limit (1 with state.store)
  std::string alarm_path = "/alarm";  // path of the POST that delivers an alarm
  Millis grace{5000};                 // time for an app to restart before its keys move
  struct Health {
    std::string path;  // path of an HTTP GET that must succeed; empty: any response passes
    AppCheck check = AppCheck::response;
    Millis interval{2000};
    Millis timeout{1000};
    int fail = 3;          // consecutive failed probes that mark the app as down
    int pass = 1;          // consecutive successful probes that mark the app as up
    bool required = true;  // true: this node is in the ring only while the app is up
    friend bool operator==(const Health&, const Health&) = default;
  } health;
  friend bool operator==(const AppSettings&, const AppSettings&) = default;
};

inline constexpr const char* dapr_address = "127.0.0.1:3500";  // the default address of Dapr's SDKs

// Code outside daemon/dapr calls the Dapr support "the adapter". These constants hold its Dapr names.
inline constexpr std::string_view adapter_name = "dapr";
inline constexpr std::string_view adapter_option = "listen.dapr";
inline constexpr std::string_view adapter_folder = "/dapr/";  // app paths only ringside may call

struct Config {
  std::string cluster = "ringside";  // the cluster's name; sent as Ringpop's `app` in join and ping
  struct {
    std::string name;                                         // empty: the host name
    std::vector<std::pair<std::string, std::string>> labels;  // sorted by key
    std::string data_dir;                                     // for data kept across restarts; empty: none
    int weight = 1;                                           // multiplies ring.points
  } node;
  struct {
    std::vector<std::string> api{"127.0.0.1:7600"};  // host:port, https://host:port or unix:/path
    std::string peer = "127.0.0.1:7601";             // host:port
    std::vector<std::string> ingress;                // same syntax as `api`; serves apps, but not the API
    std::vector<std::string> tchannel;               // host:port or unix:/path; empty: no TChannel calls
    std::vector<std::string> telemetry;              // same syntax as `api`; serves health pages and metrics
    std::vector<std::string> dapr;                   // same syntax as `api`; serves Dapr's HTTP and gRPC API
    struct {
      std::string cert;  // `cert` and `key` are the paths of the PEM files for all https:// addresses
      std::string key;
    } tls;
  } listen;
  std::string advertise;  // host[:port] that peers dial; empty: listen.peer, or the host's own address
  struct {
    std::vector<std::string> seeds;  // host:port, dns://name:port, srv://name, file:path
    Millis refresh{30'000};          // how often seeds are looked up again
    bool alone = false;              // serve even if no seed has responded
    int min_members = 1;             // this node starts serving once it knows this many members
    Millis timeout{0};               // exit if this node has not joined this long after startup; 0: never
  } join;
  GossipSettings gossip;
  struct {
    int points = 100;  // points (virtual nodes) per member on the hash ring
    Identity identity = Identity::name;
    bool without_app = false;
  } ring;
  AppSettings app;
  struct {
    std::vector<std::string> hosts;                        // accepted host names; empty: any
    ForwardedFields forwarded = ForwardedFields::replace;  // handling of X-Forwarded-* and Forwarded
    std::vector<std::string> trusted;                      // networks of trusted proxies, or the word "unix"
    bool proxy_protocol = false;                           // trusted proxies send a PROXY protocol header
    Millis ping_interval = std::chrono::seconds(25);       // between pings to each open socket
  } ingress;
  std::vector<routes::Rule> routes;  // for requests on listen.ingress; the first match wins
  struct {
    Millis timeout{60'000};       // maximum wait for the response headers
    Millis idle_timeout{60'000};  // maximum gap between two chunks of a body
    int max_hops = 2;
    ForwardCheck check = ForwardCheck::key;       // what the receiver of a forwarded request verifies
    WithoutKey without_key = WithoutKey::refuse;  // handles TChannel calls without the key header `sk`
    struct {
      int max = 2;
      Percent budget{20};        // limits retries to this share of a worker's requests in the last 10 s
      Millis backoff{25};        // delay before the first retry, jittered to 50-100%; 0: none
      Millis backoff_max{1000};  // upper limit of the delay, which doubles with each retry
      std::int64_t buffer = limits::replay_bytes;  // request body bytes buffered for a retry
    } retry;
    struct {
      int failures = 5;   // consecutive failed connections to a member that open its breaker; 0: never
      Millis open{1000};  // time between two probes while the breaker is open
    } breaker;
    int in_flight = 1024;                            // maximum active requests per worker
    int in_flight_per_owner = 256;                   // outstanding requests per worker and member
    int queue_per_key = 64;                          // outstanding requests per worker and key
    Millis queue_wait{50};                           // maximum wait for an app.max_concurrency slot
    int long_lived = 10'000;                         // maximum responses over 1 s long, per worker
    std::int64_t body_max = std::int64_t{64} << 30;  // maximum size of a request body, in bytes
  } forward;
  struct {
    std::string store;                 // file, file:/path or postgres://...; empty: no state is kept
    std::string password_file;         // file with the PostgreSQL password; empty: left to libpq
    Millis fsync{1000};                // how often a file store is synced; 0: before each response
    std::int64_t memory = 64 << 20;    // total bytes of values that may be cached in memory
    std::int64_t value_max = 1 << 20;  // maximum size of one value, in bytes
    Millis ttl{0};                     // lifetime of an unchanged value; 0: unlimited
    // How long a response is kept for an Idempotency-Key; 0: it is not kept.
    Millis idempotency_ttl{24 * 3'600'000};
    std::int64_t idempotency_max_response = 64 << 10;  // maximum size of one stored response, in bytes
    std::int64_t idempotency_max_per_key = 64 << 20;   // bytes of one key's stored responses; 0: no limit
    std::int64_t stream_max = 1 << 30;                 // maximum length of one stream, in bytes
    std::int64_t outbox_max = std::int64_t{4} << 30;   // maximum size of one key's waiting messages, in bytes
  } state;
  QueueLimits queues;
  struct {
    std::vector<std::pair<std::string, std::string>> apps;  // other apps: app.id -> listen.dapr address
  } dapr;
  struct {
    bool enforce_checksum = true;
    bool enforce_keys = false;
  } ringpop;
  struct {
    NetIo io = NetIo::automatic;
  } net;
  int workers = 0;   // number of worker threads; 0: one per core
  bool dev = false;  // enables fault injection (/v1/faults)
  struct {
    Millis timeout{30'000};    // maximum wait for active requests, which are then aborted
    Millis notice{1'000};      // minimum time to keep serving after announcing departure
    std::string app_path;      // path of a POST that tells the app which keys it loses; empty: none
    Millis app_timeout{5000};  // maximum wait for app_path to respond before the keys move
    bool app_first = false;    // a leaving node waits until its app has exited
    GoodbyeStatus status = GoodbyeStatus::leave;
  } drain;
  struct {
    std::vector<std::string> api_hosts;    // additional Host values, name[:port], for listen.api; *: any
    std::vector<std::string> api_origins;  // origins of web pages that may use listen.api
    std::string cluster_key_file;          // keys that all members share; empty: none
    struct {
      TlsMode mode = TlsMode::automatic;
      PlainPeers plain = PlainPeers::refuse;  // whether members may connect without TLS
      std::string ca;                         // `ca`, `cert`, `key`: paths of PEM files for mode certs
      std::string cert;
      std::string key;
    } tls;
    std::vector<std::string> allow_cidrs;  // networks that listen.peer accepts; empty: any
    std::string api_token_file;            // file with the tokens that listen.api requires; empty: none
    std::string app_token_file;            // file with the token that is sent to the app; empty: none
    bool insecure = false;                 // allow non-loopback listeners without key, certificate or token
  } security;
  struct {
    std::vector<Webhook> webhooks;
  } events;
  struct {
    struct {
      LogLevel level = LogLevel::info;
      LogFormat format = LogFormat::text;
    } log;
    struct {
      std::string file;  // path of the log, opened for appending; "-": standard output; empty: no log
      AccessLogFormat format = AccessLogFormat::json;
      Percent sample{100};  // share of requests that are logged, chosen at random
    } access_log;
    bool metrics = true;         // whether GET /metrics is served
    bool server_timing = false;  // adds Server-Timing to responses, with the time that each node took
    Traceparent traceparent = Traceparent::pass;
    struct {
      std::string address;  // host:port of a StatsD server; empty: none
      std::string file;     // path of a file for the statistics, as an alternative to `address`
      std::string prefix;   // start of each statistic's name; empty: ringpop.<address, with _ for . and :>
    } statsd;
  } observability;
};

// Whether the requests for a key take turns, which limits how many of them the app handles at once.
[[nodiscard]] inline bool has_turns(const Config& config) {
  return !config.state.store.empty() || config.app.key_concurrency > 0;
}

// Returns the addresses on which the Dapr adapter listens. Empty: the adapter is off.
[[nodiscard]] inline const std::vector<std::string>& adapter_addresses(const Config& config) {
  return config.listen.dapr;
}

}  // namespace ringside::config
