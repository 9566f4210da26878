// Joins through the seeds (proto/spec/ringpop.md, E.4), and fetches member lists afterwards to catch up.
#include "daemon/swim/node.hpp"

namespace ringside::swim {

void Node::join(Now now, std::span<const std::string> seeds, Outbox& out) {
  // Seeds are not needed once this node knows live members: gossip finds the rest.
  if (has_peers()) return;
  joiner_.set_seeds(now.steady, self(), seeds);
  if (joiner_.next_deadline() <= now.steady) ask_seeds(now, out);
  if (!joiner_.active() && !ready_) become_ready(now, 0, out);
}

void Node::ask_seeds(Now now, Outbox& out) {
  for (const std::string& seed : joiner_.take_group(rng_)) {
    Send& sent = request_list(now, {&Node::on_seed_list}, seed, out);
    sent.addressee.clear();
    sent.is_from_join = !joiner_.was_offered(seed);
  }
}

// A peer that calls this node is alive and in the same cluster, so it can serve as a seed during the join.
void Node::offer_to_joiner(Now now, const std::string& peer) {
  if (dialable(peer)) joiner_.offer(now.steady, self(), peer, config_.members_max);
}

void Node::on_seed_list(Now now, const Call& call, const Answer& answer, Outbox& out) {
  const std::string& seed = call.to;
  std::string error;
  bool turned_away = false;
  bool is_ourselves = false;
  if (!answer) {
    is_ourselves = answer.error() == make_error_code(Errc::oneself);
    turned_away = answer.error() == make_error_code(Errc::turned_away) ||
                  answer.error() == make_error_code(Errc::other_cluster);
    error = seed + ": " + answer.error().message();
  } else if (const auto* rejection = std::get_if<ringpop::Rejection>(&*answer)) {
    is_ourselves = rejection->type == "ringpop.self-join";
    // other_member_rejection only says that another member has the address, not that this node is unwelcome.
    turned_away = rejection->type != other_member_rejection;
    error = seed + ": " + rejection->message;
  } else if (const auto* response = std::get_if<ringpop::JoinResponse>(&*answer)) {
    check_checksum_dialect(seed, *response, out);
    merge_join_response(now, seed, *response, out);
  } else {
    error = seed + ": not an answer to a join";
  }
  const Joiner::Step step = is_ourselves
                                ? joiner_.on_own_address(now.steady, rng_, seed)
                                : joiner_.on_answer(now.steady, rng_, seed, std::move(error), turned_away);
  if (step.round) {
    out.measures.push_back({Stat::join_rounds, joiner_.rounds()});
    out.notices.emplace_back(*step.round);
  }
  if (step.complete) become_ready(now, step.joined, out);
}

void Node::merge_join_response(Now now, const std::string& peer, const ringpop::JoinResponse& response,
                               Outbox& out) {
  if (!ready_) {
    previous_run_.damp_scores.push_back(
        static_cast<int>(std::clamp<std::int64_t>(response.damp_score, 0, DampScore::most)));
    previous_run_.was_faulty =
        previous_run_.was_faulty || std::ranges::any_of(response.membership, [&](const auto& row) {
          return row.address == self() && row.status == ringpop::Status::faulty;
        });
  }
  apply(now, response.membership, Learned::by_join, peer, out);
}

// Reports a peer that uses the other checksum format. The member lists still converge, but the checksums
// never match, which causes needless full syncs (spec F.1).
void Node::check_checksum_dialect(const std::string& peer, const ringpop::JoinResponse& response,
                                  Outbox& out) {
  if (response.membership_checksum == 0 || other_dialect_peers_.size() >= config_.members_max) return;
  const bool ours_is_go = config_.checksum == ChecksumDialect::go;
  const auto checksum_in = [&](ChecksumDialect dialect) {
    return membership_checksum(response.membership, dialect);
  };
  const bool differs =
      checksum_in(config_.checksum) != response.membership_checksum &&
      checksum_in(ours_is_go ? ChecksumDialect::node : ChecksumDialect::go) == response.membership_checksum;
  if (differs && other_dialect_peers_.insert(peer).second)
    out.notices.emplace_back(OtherDialect{peer, !ours_is_go});
}

void Node::become_ready(Now now, int joined, Outbox& out) {
  out.notices.emplace_back(JoinComplete{joined});
  if (ready_) return;  // this node first started alone, so the setup below has already run
  ready_ = true;
  out.measures.push_back({Stat::join_time, micros(now.steady - joiner_.began().value_or(now.steady))});
  catch_up_.start(now.steady);
  heal_clock_.start(now.steady);
  own_state_.reachability.request(now.steady);
  if (reachable(me().status)) announce_self(now);
  const auto first_period_delay_ms =
      static_cast<std::int64_t>(rng_.below(static_cast<std::uint64_t>(config_.period.count()) + 1));
  prober_.start(now.steady + Millis(first_period_delay_ms));
  for (const std::string& address : namesakes()) resolve_name_conflict(now, address, out);
  own_state_.score.raise_to(now.steady, agreed_score(previous_run_.damp_scores));
  if (previous_run_.was_faulty) own_state_.score.add(now.steady, DampScore::penalty);
  consider_damping(now, out);
}

void Node::catch_up_now(Now now, Outbox& out) {
  catch_up_.on_fetch_started();
  auto others = pick_verified_peers(catch_up_.last_peer, 1);
  if (others.empty()) others = members_.pingable_except("");
  if (others.empty()) return;
  catch_up_.last_peer = *others[rng_.below(others.size())];
  request_list(now, {&Node::on_catch_up_list}, catch_up_.last_peer, out);
}

// A failure is harmless: gossip delivers the same changes later.
void Node::on_catch_up_list(Now now, const Call& call, const Answer& answer, Outbox& out) {
  const auto* response = body_of<ringpop::JoinResponse>(answer);
  if (response == nullptr) return;
  check_checksum_dialect(call.to, *response, out);
  apply(now, response->membership, Learned::by_catch_up, call.to, out);
}

}  // namespace ringside::swim
