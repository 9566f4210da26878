#include "daemon/obs/notice_log.hpp"

#include <string>
#include <variant>

#include "daemon/obs/log.hpp"

namespace ringside::obs {
namespace {

constexpr std::string_view unreachable_remedy =
    "set advertise (--advertise) to an ip:port that the other members can connect to; publish the port, or "
    "open the firewall for it";

std::string_view status_name(const std::optional<ringpop::Status>& status, std::string_view absent) {
  return status ? to_string(*status) : absent;
}

struct NoticeLogger {
  ControlMetrics& metrics;

  // Logs a change of status at info level, and other changes (incarnation, labels) at debug level.
  void operator()(const swim::MemberChanged& n) const {
    metrics.member_changes.add();
    log(n.before == n.after ? Level::debug : Level::info, "member_changed",
        {{"name", n.name},
         {"address", n.address},
         {"before", status_name(n.before, "unknown")},
         {"after", status_name(n.after, "evicted")},
         {"incarnation", n.incarnation},
         {"source", n.source}});
  }

  void operator()(const swim::RingInputChanged&) const {}  // control/view_maker.cpp logs the new ring

  void operator()(const swim::JoinRound& n) const {
    if (n.failed == 0)
      log(Level::info, "join_round", {{"asked", n.asked}, {"joined", n.joined}, {"failed", n.failed}});
    else  // control/control_plane.cpp reports repeated rounds in which no seed responded
      log(n.joined > 0 ? Level::info : Level::debug, "join_round",
          {{"asked", n.asked}, {"joined", n.joined}, {"failed", n.failed}, {"error", n.last_error}});
  }

  void operator()(const swim::JoinComplete& n) const {
    log(Level::info, "join_complete", {{"joined", n.joined}});
  }

  void operator()(const swim::ProbeFailed& n) const {
    metrics.ping_failures.add();
    log(Level::debug, "probe_failed", {{"target", n.target}});
  }

  void operator()(const swim::ProbeInconclusive& n) const {
    log(Level::debug, "probe_inconclusive", {{"target", n.target}});
  }

  void operator()(const swim::DeathProved& n) const {
    metrics.deaths_proved.add();
    log(Level::info, "death_proved",
        {{"address", n.address},
         {"incarnation", n.incarnation},
         {"witnesses", n.witnesses},
         {"meaning",
          "its host refuses connections and other members confirm it, so its keys move immediately"}});
  }

  void operator()(const swim::Refuted& n) const {
    metrics.refutations.add();
    log(Level::info, "refuted", {{"incarnation", n.incarnation}});
  }

  void operator()(const swim::FullSync& n) const {
    (n.reverse ? metrics.reverse_full_syncs : metrics.full_syncs).add();
    log(Level::debug, "full_sync",
        {{"peer", n.peer}, {"reverse", n.reverse}, {"members", std::uint64_t{n.members}}});
  }

  void operator()(const swim::ReachabilityChecked& n) const {
    metrics.address_unreachable.set(n.reachable ? 0 : 1);
    if (n.reachable) return log(Level::info, "address_reached", {{"address", n.address}, {"by", n.helper}});
    log(Level::error, "address_unreachable",
        {{"address", n.address},
         {"cause", n.refused ? "other members' connections are refused" : "other members get no response"},
         {"last_tried_by", n.helper},
         {"meaning", "this member owns no keys until others can connect to the address that it advertises"},
         {"remedy", std::string(unreachable_remedy)}});
  }

  void operator()(const swim::MemberUnreachable& n) const {
    log(Level::warn, "member_unreachable",
        {{"name", n.name},
         {"address", n.address},
         {"meaning", "other members cannot connect to it, or it cannot connect to them. It owns no keys"},
         {"remedy", "if that member logs peers_unreachable, allow its outgoing connections; otherwise " +
                        std::string(unreachable_remedy)}});
  }

  void operator()(const swim::HealDue&) const {}

  void operator()(const swim::HealEnded& n) const {
    log(n.reached > 0 ? Level::info : Level::debug, "heal",
        {{"reached", std::uint64_t{n.reached}},
         {"failed", std::uint64_t{n.failed}},
         {"error", n.last_error}});
  }

  void operator()(const swim::OtherDialect& n) const {
    metrics.other_dialect_peers.add(1);
    log(Level::error, "checksum_dialect",
        {{"peer", n.peer},
         {"theirs", n.peer_is_go ? "go" : "node"},
         {"ours", n.peer_is_go ? "node" : "go"},
         {"meaning",
          "membership checksums never agree: the cluster works, but constantly exchanges full member lists"},
         {"remedy", std::string("set gossip.checksum: ") + (n.peer_is_go ? "go" : "node")}});
  }

  void operator()(const swim::ProcessPaused& n) const {
    metrics.overslept.add();
    log(Level::info, "overslept",
        {{"ms", n.millis},
         {"meaning",
          "this process was not scheduled in time; other members are not suspected for responses that it "
          "missed"}});
  }

  void operator()(const swim::ChangesRefused& n) const {
    metrics.refused_above_cap.add(n.above_cap);
    if (n.above_cap > 0 && metrics.refused_above_cap.value() == n.above_cap)  // only the first time
      log(Level::warn, "member_list_full",
          {{"source", n.source},
           {"meaning", "the member list is full: new members are ignored until dead ones are removed"},
           {"remedy",
            "find the member that reports so many others; ringside_gossip_refused_changes_total counts "
            "them"}});
    metrics.refused_ahead_of_time.add(n.ahead_of_time);
    metrics.refused_bad_address.add(n.bad_address);
    metrics.refused_too_many_new.add(n.too_many_new);
    log(Level::debug, "changes_refused",
        {{"above_cap", std::uint64_t{n.above_cap}},
         {"ahead_of_time", std::uint64_t{n.ahead_of_time}},
         {"bad_address", std::uint64_t{n.bad_address}},
         {"too_many_new", std::uint64_t{n.too_many_new}},
         {"source", n.source}});
  }

  void operator()(const swim::Damped& n) const {
    metrics.dampings.add();
    log(Level::warn, "damped",
        {{"score", n.score},
         {"ms", n.millis},
         {"meaning", "this member left and returned too often; it stays out of the ring for this long"},
         {"remedy", "find out why it or its app fails; see gossip.damping.enabled"}});
  }

  void operator()(const swim::DampingEnded&) const { log(Level::info, "damping_ended"); }

  void operator()(const swim::NameConflict& n) const {
    metrics.name_conflicts.add();
    log(Level::error, "name_conflict",
        {{"name", n.name},
         {"address", n.address},
         {"other_address", n.other_address},
         {"remedy",
          "two live members share one name: give one of them a different node.name (--name) and restart "
          "it"}});
  }
};

}  // namespace

void log_notice(const swim::Notice& notice, ControlMetrics& metrics) {
  std::visit(NoticeLogger{metrics}, notice);
}

}  // namespace ringside::obs
