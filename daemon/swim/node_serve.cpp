// Handles requests from peers (proto/spec/ringpop.md, B.1). A ping must be handled in this order: check
// readiness, check the cluster name, apply the changes, respond, and finally, after a full sync, fetch the
// peer's list.
#include "daemon/swim/node.hpp"

namespace ringside::swim {
namespace {

void reject(ReplyId id, const char* type, std::string_view message, Outbox& out) {
  out.replies.push_back({id, ringpop::Rejection{type, std::string(message)}});
}

void reject_not_ready(ReplyId id, Stat stat, Outbox& out) {
  out.measures.push_back({stat});
  reject(id, "ringpop.not-ready", "node is not ready to handle requests", out);
}

}  // namespace

// Joins are answered even before this node is ready, because two members that start together would otherwise
// wait for each other. A join does not change the member list. The joiner makes itself known later, through
// its pings.
void Node::serve(Now now, ReplyId id, const ringpop::Join& join, Outbox& out) {
  if (join.source == self())
    return reject(id, "ringpop.self-join",
                  "A node tried joining a cluster by attempting to join itself. The joining node (" +
                      join.source + ") must join someone else.",
                  out);
  if (join.app != config_.app)
    return reject(id, "ringpop.invalid-join.app",
                  "A node tried joining a different app cluster. The expected app (" + config_.app +
                      ") did not match the actual app (" + join.app + ").",
                  out);
  left_members_.heard_from(now.steady, join.source);
  const Member* known = members_.find(join.source);
  const int score = known == nullptr || !config_.damping.enabled
                        ? 0
                        : flap_scores_.score(now.steady, name_of(join.source, known->labels));
  out.replies.push_back(
      {id, ringpop::JoinResponse{config_.app, self(), members_.as_changes(), checksum(), score}});
  offer_to_joiner(now, join.source);
}

void Node::serve(Now now, ReplyId id, const ringpop::Ping& ping, Outbox& out) {
  if (!ready_) {
    if (ping.app.empty() || ping.app == config_.app) offer_to_joiner(now, ping.source);
    return reject_not_ready(id, Stat::not_ready_ping, out);
  }
  if (!ping.app.empty() && ping.app != config_.app) return reject(id, "error", other_cluster_message, out);
  left_members_.heard_from(now.steady, ping.source);
  apply(now, ping.changes, Learned::by_gossip, ping.source, out);
  auto batch = answer_to(now, ping.source, ping.source_incarnation, ping.checksum, out);
  out.replies.push_back(
      {id, ringpop::PingResponse{std::move(batch.changes), checksum(), self(), me().incarnation}});
  if (batch.full_sync) fetch_list(now, ping.source, out);
}

void Node::serve(Now now, ReplyId id, const ringpop::PingReq& ping_req, Outbox& out) {
  if (!ready_) return reject_not_ready(id, Stat::not_ready_ping_req, out);
  apply(now, ping_req.changes, Learned::by_gossip, ping_req.source, out);
  if (ping_req.target == self()) {
    auto batch = answer_to(now, ping_req.source, ping_req.source_incarnation, ping_req.checksum, out);
    out.replies.push_back({id, ringpop::PingReqResponse{std::move(batch.changes), true, ping_req.target}});
    return;
  }
  const Requester requester{id, ping_req.source, ping_req.source_incarnation, ping_req.checksum};
  send_ping(now, {.on_answer = &Node::on_helper_ping_response, .requester = requester}, ping_req.target,
            adaptive_ping_timeout(), out);
}

// Answers a ping-req once this node, the helper, has pinged the target. Only the requester changes the
// target's status (spec B.1), and it needs to know whether the target's host refuses connections. A
// connection that broke may have been stale, so the ping is then repeated once.
void Node::on_helper_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  const bool answered = handle_ping_response(now, call, answer, out, Stat::ping_for_other_time);
  Requester requester = call.requester;
  if (!answered && pauses_.paused_since(call.sent))
    return reject(requester.reply, "error", "the helper was not running", out);
  const auto result = answered ? DeathProbe::PingResult::alive : classify_failed_ping(call, answer);
  if (result == DeathProbe::PingResult::lost && config_.proof_of_death &&
      !std::exchange(requester.is_retry, true))
    return send_ping(now, {.on_answer = call.on_answer, .requester = requester}, call.to,
                     config_.ping_timeout, out);
  const bool refused = result == DeathProbe::PingResult::refused && config_.proof_of_death;
  auto batch = answer_to(now, requester.address, requester.incarnation, requester.checksum, out);
  out.replies.push_back(
      {requester.reply, ringpop::PingReqResponse{std::move(batch.changes), answered, call.to, refused}});
}

// Returns the changes to put in a response, or the whole list if the checksums differ (spec D.3). There is no
// full sync while changes are pending, because they may explain the difference.
Dissemination::Batch Node::answer_to(Now now, const std::string& requester, std::int64_t incarnation,
                                     std::uint32_t their_checksum, Outbox& out) {
  auto batch = dissemination_.answer_to(requester, incarnation);
  if (batch.filtered > 0)
    out.measures.push_back({Stat::changes_filtered, static_cast<std::int64_t>(batch.filtered)});
  if (batch.changes.empty() && their_checksum != checksum() &&
      full_syncs_.may_send(now.steady, members_.rows().size())) {
    batch = {.changes = members_.as_changes(), .full_sync = true};
    out.notices.emplace_back(FullSync{requester, false, batch.changes.size()});
  }
  out.measures.push_back({Stat::changes_issued, static_cast<std::int64_t>(batch.changes.size())});
  return batch;
}

// Reverse full sync (spec D.4): the peer may know members that this node does not. Concurrent fetches are
// limited (decision 0049).
void Node::fetch_list(Now now, const std::string& peer, Outbox& out) {
  if (!dialable(peer) || peer == self()) return;
  const auto is_fetch = [](const auto& item) { return item.second.on_answer == &Node::on_fetched_list; };
  if (std::ranges::count_if(calls_, is_fetch) >= config_.full_syncs_max)
    return out.measures.push_back({Stat::full_sync_pull_omitted});
  out.measures.push_back({Stat::full_sync_pull});
  request_list(now, {&Node::on_fetched_list}, peer, out);
}

void Node::on_fetched_list(Now now, const Call& call, const Answer& answer, Outbox& out) {
  const auto* response = body_of<ringpop::JoinResponse>(answer);
  // A failed fetch is retried when the next ping with a different checksum arrives.
  if (response == nullptr) return out.measures.push_back({Stat::full_sync_pull_failed});
  check_checksum_dialect(call.to, *response, out);
  out.notices.emplace_back(FullSync{call.to, true, response->membership.size()});
  if (!apply(now, response->membership, Learned::by_list, call.to, out))
    out.measures.push_back({Stat::full_sync_pull_useless});
}

}  // namespace ringside::swim
