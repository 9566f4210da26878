#include "daemon/control/ringpop/ringpop_tools.hpp"

#include <malloc.h>
#include <unistd.h>

#include <fstream>
#include <utility>

#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"

namespace ringside::control {
namespace {

using api::RingpopAnswer;
using api::RingpopCommand;

std::uint64_t rss_bytes() {
  std::ifstream statm("/proc/self/statm");
  std::uint64_t total = 0;
  std::uint64_t resident = 0;
  statm >> total >> resident;
  return resident * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
}

void send_trace(net::TchannelPeers& peers, const api::TraceSink& sink, const std::string& report) {
  if (sink.kind == api::TraceSink::Kind::log)
    return obs::log(sink.level, "trace", {{"message", sink.message}, {"report", report}});
  // A failed call is not retried, because the report of the next checksum change supersedes this report.
  const auto done = [address = sink.address](const net::CallResult& result) {
    if (!result)
      obs::log(obs::Level::debug, "trace_failed", {{"peer", address}, {"cause", result.error().message}});
  };
  peers.call(sink.address, make_call(sink.service, sink.endpoint, "raw", "ringpop", "", report),
             Clock::now() + limits::trace_call_time, done);
}

}  // namespace

bool RingpopTools::serve(const net::IncomingCall& call) {
  const auto& request = call.request;
  const Answer answer = [responder = call.responder](const RingpopAnswer& response) {
    responder.answer(response.ok ? 0 : 1, response.body);
  };
  const Instant began = Clock::now();
  if (const auto response =
          api::answer_ringpop_admin(request.arg1, request.arg3, *plane_.view, [this] { return stats(); })) {
    if (plane_.statsd && request.arg1 == "/admin/lookup") plane_.statsd->on_lookup(Clock::now() - began);
    answer(*response);
    return true;
  }
  const auto command = api::ringpop_command(request.arg1);
  if (!command) return false;
  // With TLS between members, commands that change something are accepted only on listen.tchannel.
  if (plane_.security.tls && !call.local && api::changes_something(*command))
    answer(api::refused("ringside.forbidden",
                        "with TLS between members, admin calls are only accepted on listen.tchannel"));
  else
    run(*command, call, answer);
  return true;
}

void RingpopTools::run(RingpopCommand command, const net::IncomingCall& call, const Answer& answer) {
  const std::string_view body = call.request.arg3;
  switch (command) {
    case RingpopCommand::gossip_start: return answer(set_gossip(true));
    case RingpopCommand::gossip_stop: return answer(set_gossip(false));
    case RingpopCommand::gossip_status:
      return answer(api::done(plane_.node->gossips() ? "started" : "stopped"));
    case RingpopCommand::gossip_tick: return run_gossip_period(answer);
    case RingpopCommand::member_join: return answer(join());
    case RingpopCommand::member_leave: return answer(leave());
    case RingpopCommand::reap: return answer(api::reaped(plane_.forget_faulty()));
    case RingpopCommand::heal:
      return plane_.heal_with_seeds(
          [answer](const swim::Done& done) { answer(api::healed(done.targets, done.error)); });
    case RingpopCommand::debug_set: return answer(set_debug(true));
    case RingpopCommand::debug_clear: return answer(set_debug(false));
    case RingpopCommand::config_get:
      return answer(api::get_settings(body, {plane_.config, obs::log_level(), test_key_}));
    case RingpopCommand::config_set: return answer(set_config(body));
    case RingpopCommand::reload: return reload_seeds(body, answer);
    case RingpopCommand::trace_add: return answer(add_trace(body));
    case RingpopCommand::trace_remove: return answer(remove_trace(body));
    case RingpopCommand::damp_req: return answer(api::damp_scores(body, *plane_.view));
  }
}

api::RingpopStats RingpopTools::stats() const {
  const swim::Node& node = *plane_.node;
  const obs::ControlMetrics& metrics = plane_.metrics;
  api::RingpopStats stats;
  for (const auto& row : node.members())
    stats.members.push_back(
        {row.name, row.address, row.status, row.incarnation, row.labels.list(), row.address == plane_.self});
  stats.checksum = node.checksum();
  stats.period = plane_.config.gossip.period;
  stats.period_times.assign(node.period_times().begin(), node.period_times().end());
  stats.calls_sent = metrics.pings_sent.value() + metrics.ping_reqs_sent.value();
  stats.calls_received =
      metrics.joins_received.value() + metrics.pings_received.value() + metrics.ping_reqs_received.value();
  stats.rss_bytes = rss_bytes();
  const auto heap = ::mallinfo2();
  stats.heap_bytes = heap.arena + heap.hblkhd;
  stats.heap_used_bytes = heap.uordblks + heap.hblkhd;
  stats.now = now().wall;
  return stats;
}

RingpopAnswer RingpopTools::set_gossip(bool on) {
  plane_.step([on](swim::Node& node, Now time, swim::Outbox&) {
    if (on) return node.start_gossip(time);
    node.stop_gossip();
  });
  obs::log(obs::Level::info, on ? "gossip_started" : "gossip_stopped", {{"by", "admin"}});
  return api::done("ok");
}

void RingpopTools::run_gossip_period(const Answer& answer) {
  const auto done = [this, answer](const swim::Done& period) {
    answer(period.error.empty() ? api::ticked(plane_.node->checksum())
                                : api::refused("ringpop.not-ready", period.error));
  };
  plane_.step(&swim::Node::tick, plane_.command_id(done));
}

RingpopAnswer RingpopTools::join() {
  if (!plane_.may_own_keys())
    return api::refused(
        "ringside.no-app",
        "this node has no app and so no place in the ring; set app.address or ring.without_app");
  if (plane_.drain.active())
    return api::refused(
        "ringside.draining",
        "this node is being drained; `ringside drain --cancel` brings it back, unless it is leaving");
  plane_.step(&swim::Node::rejoin);
  obs::log(obs::Level::info, "rejoined", {{"by", "admin"}});
  return api::done("rejoined");
}

RingpopAnswer RingpopTools::leave() {
  if (plane_.node->left() || !plane_.may_own_keys())
    return api::refused("ringpop.invalid-leave.redundant", "this node has already left");
  plane_.step(&swim::Node::leave);
  obs::log(obs::Level::info, "left", {{"by", "admin"}});
  return api::done("ok");
}

RingpopAnswer RingpopTools::set_debug(bool on) {
  if (on) {
    if (!level_before_debug_) level_before_debug_ = obs::log_level();
    obs::set_log_level(obs::Level::debug);
  } else if (level_before_debug_) {
    obs::set_log_level(*std::exchange(level_before_debug_, std::nullopt));
  }
  return api::done("ok");
}

RingpopAnswer RingpopTools::set_config(std::string_view body) {
  const auto change = api::read_settings_change(body);
  if (!change) return api::refused("ringside.bad-setting", change.error());
  if (change->log_level) {
    level_before_debug_.reset();
    obs::set_log_level(*change->log_level);
  }
  test_key_ = change->test_key.value_or(test_key_);
  return api::done("ok");
}

void RingpopTools::reload_seeds(std::string_view body, const Answer& answer) {
  const auto file = api::reload_file(body);
  if (!file) return answer(api::refused("ringside.bad-request", "the body must be {\"file\": \"...\"}"));
  plane_.seeds->reload(*file, [answer](const std::string& error) {
    answer(error.empty() ? api::done("ok") : api::refused("ringside.cannot-reload", error));
  });
}

RingpopAnswer RingpopTools::add_trace(std::string_view body) {
  const WallTime time = now().wall;
  const auto trace = api::read_trace_request(body, time);
  if (!trace) return api::refused("ringpop.invalid-option", trace.error());
  if (!traces_.add(time, *trace))
    return api::refused("ringside.too-many-traces", "this node has reached its limit of traces; remove one");
  return api::done("ok");
}

RingpopAnswer RingpopTools::remove_trace(std::string_view body) {
  const auto sink = api::read_trace_sink(body);
  if (!sink) return api::refused("ringpop.invalid-option", sink.error());
  traces_.remove(*sink);
  return api::done("ok");
}

void RingpopTools::on_view(WallTime now, const api::View& view) {
  if (std::exchange(checksum_, view.membership_checksum) == view.membership_checksum || traces_.empty())
    return;
  const auto report = api::trace_report(view.address, now, checksum_, view);
  for (const auto& trace : traces_.current(now)) send_trace(*plane_.peers, trace.sink, report);
}

}  // namespace ringside::control
