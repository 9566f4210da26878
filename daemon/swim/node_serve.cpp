// Answers to peers (spec B.1). A ping must be handled in this order: check readiness, check the cluster,
// apply, answer, and after a full sync fetch the peer's list.
#include <algorithm>

#include "daemon/swim/node_state.hpp"

namespace ringside::swim {
namespace {

ringpop::Rejection not_ready() {
  return {"ringpop.not-ready", "node is not ready to handle requests"};
}

}  // namespace

// Joins are answered before this node is ready: two members that start together depend on it. A join does not
// change the list; the joiner makes itself known by its pings.
void Node::State::serve(Now now, ReplyId id, const ringpop::Join& join, Outbox& out) {
  if (join.source == members.self()) {
    out.replies.push_back(
        {id, ringpop::Rejection{
                 "ringpop.self-join",
                 "A node tried joining a cluster by attempting to join itself. The joining node (" +
                     join.source + ") must join someone else."}});
    return;
  }
  if (join.app != config.app) {
    out.replies.push_back(
        {id, ringpop::Rejection{"ringpop.invalid-join.app",
                                "A node tried joining a different app cluster. The expected app (" +
                                    config.app + ") did not match the actual app (" + join.app + ")."}});
    return;
  }
  const Member* known = members.find(join.source);
  const int score = known == nullptr || !config.damping.enabled
                        ? 0
                        : flaps.score(now.steady, name_of(join.source, known->labels));
  out.replies.push_back(
      {id, ringpop::JoinResponse{config.app, members.self(), members.as_changes(), checksum(), score}});
  offer_to_joiner(now, join.source);
}

void Node::State::serve(Now now, ReplyId id, const ringpop::Ping& ping, Outbox& out) {
  if (!ready) {
    out.measures.push_back({Stat::not_ready_ping});
    out.replies.push_back({id, not_ready()});
    if (ping.app.empty() || ping.app == config.app) offer_to_joiner(now, ping.source);
    return;
  }
  if (!ping.app.empty() && ping.app != config.app) {
    out.replies.push_back({id, ringpop::Rejection{"error", std::string(other_cluster_message)}});
    return;
  }
  apply(now, ping.changes, Learned::by_gossip, ping.source, out);
  Told told = answer_to(now, ping.source, ping.source_incarnation, ping.checksum, out);
  out.replies.push_back({id, ringpop::PingResponse{std::move(told.changes), checksum(), members.self(),
                                                   members.me().incarnation}});
  if (told.full_sync) fetch_list(now, ping.source, out);
}

void Node::State::serve(Now now, ReplyId id, const ringpop::PingReq& ping_req, Outbox& out) {
  if (!ready) {
    out.measures.push_back({Stat::not_ready_ping_req});
    out.replies.push_back({id, not_ready()});
    return;
  }
  apply(now, ping_req.changes, Learned::by_gossip, ping_req.source, out);
  if (ping_req.target == members.self()) {
    Told told = answer_to(now, ping_req.source, ping_req.source_incarnation, ping_req.checksum, out);
    out.replies.push_back({id, ringpop::PingReqResponse{std::move(told.changes), true, ping_req.target}});
    return;
  }
  send_ping(now, PingForOther{id, ping_req.source, ping_req.source_incarnation, ping_req.checksum},
            ping_req.target, ping_wait(), out);
}

// The helper's ping never changes the target's status. The requester decides that (spec B.1), and needs to
// know whether the target's host refuses connections. A connection that broke may have been an old one, so
// the ping is repeated.
void Node::State::on_answer(Now now, PingForOther& purpose, const Call& call, const Answer& answer,
                            Outbox& out) {
  const bool answered = take_pong(now, call, answer, out, Stat::ping_for_other_time);
  if (!answered && local.pauses.paused_since(call.sent)) {
    out.replies.push_back({purpose.asked, ringpop::Rejection{"error", "the helper was not running"}});
    return;
  }
  const auto result = answered ? DeathProbe::PingResult::alive : result_of(call, answer);
  if (result == DeathProbe::PingResult::lost && config.proof_of_death && !std::exchange(purpose.again, true))
    return send_ping(now, std::move(purpose), call.to, config.ping_timeout, out);
  const bool refused = result == DeathProbe::PingResult::refused && config.proof_of_death;
  Told told =
      answer_to(now, purpose.requester, purpose.requester_incarnation, purpose.requester_checksum, out);
  out.replies.push_back(
      {purpose.asked, ringpop::PingReqResponse{std::move(told.changes), answered, call.to, refused}});
}

// Spec D.3. While changes are pending there is no full sync, whatever the checksums: the changes may explain
// the difference.
Node::State::Told Node::State::answer_to(Now now, const std::string& requester, std::int64_t incarnation,
                                         std::uint32_t their_checksum, Outbox& out) {
  Dissemination::Told pending = dissemination.answer_to(requester, incarnation);
  if (pending.filtered > 0)
    out.measures.push_back({Stat::changes_filtered, static_cast<std::int64_t>(pending.filtered)});
  Told told{std::move(pending.changes)};
  if (told.changes.empty() && their_checksum != checksum() &&
      full_syncs.may_send(now.steady, members.rows().size())) {
    told = {members.as_changes(), true};
    out.notices.emplace_back(FullSync{requester, false, told.changes.size()});
  }
  out.measures.push_back({Stat::changes_issued, static_cast<std::int64_t>(told.changes.size())});
  return told;
}

// Reverse full sync (spec D.4): the peer may know members that this node does not.
void Node::State::fetch_list(Now now, const std::string& peer, Outbox& out) {
  if (!dialable(peer) || peer == members.self()) return;
  if (!full_syncs.may_fetch()) {
    out.measures.push_back({Stat::full_sync_pull_omitted});
    return;
  }
  out.measures.push_back({Stat::full_sync_pull});
  send(now, FetchList{}, peer, join_request(), config.join_timeout, out);
}

void Node::State::on_answer(Now now, FetchList&, const Call& call, const Answer& answer, Outbox& out) {
  full_syncs.end_fetch();
  const auto* response = answer ? std::get_if<ringpop::JoinResponse>(&*answer) : nullptr;
  if (response == nullptr) {  // the next ping with another checksum tries again
    out.measures.push_back({Stat::full_sync_pull_failed});
    return;
  }
  note_dialect(call.to, *response, out);
  out.notices.emplace_back(FullSync{call.to, true, response->membership.size()});
  if (!apply(now, response->membership, Learned::by_list, call.to, out))
    out.measures.push_back({Stat::full_sync_pull_useless});
}

}  // namespace ringside::swim
