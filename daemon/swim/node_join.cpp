// Joining through the seeds (spec E.4), and the lists that are fetched from other members afterwards.
#include "daemon/swim/checksum.hpp"
#include "daemon/swim/node_state.hpp"

namespace ringside::swim {

void Node::State::join(Now now, std::span<const std::string> seeds, Outbox& out) {
  // Once this node knows other members, gossip finds all members that they know.
  if (ready && members.living_count() > 0) return;
  joiner.set_seeds(now.steady, members.self(), seeds);
  if (joiner.next_deadline() <= now.steady) ask_seeds(now, out);
  if (!joiner.active() && !ready) become_ready(now, 0, out);
}

void Node::State::ask_seeds(Now now, Outbox& out) {
  for (const std::string& seed : joiner.take_group(rng))
    send(now, JoinSeed{}, seed, join_request(), config.join_timeout, out);
}

// A peer that calls this node is alive and in the same cluster, so it can serve as a seed during the join.
void Node::State::offer_to_joiner(Now now, const std::string& peer) {
  if (dialable(peer)) joiner.offer(now.steady, members.self(), peer, config.members_max);
}

void Node::State::on_answer(Now now, JoinSeed&, const Call& call, const Answer& answer, Outbox& out) {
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
    // Another member at a remembered address does not show that this cluster is running.
    turned_away = rejection->type != other_member_rejection;
    error = seed + ": " + rejection->message;
  } else if (const auto* response = std::get_if<ringpop::JoinResponse>(&*answer)) {
    note_dialect(seed, *response, out);
    take_first_list(now, seed, *response, out);
  } else {
    error = seed + ": not an answer to a join";
  }
  take_step(now,
            is_ourselves ? joiner.on_own_address(now.steady, rng, seed)
                         : joiner.on_answer(now.steady, rng, seed, std::move(error), turned_away),
            out);
}

void Node::State::take_first_list(Now now, const std::string& peer, const ringpop::JoinResponse& response,
                                  Outbox& out) {
  if (!ready) {
    past.damp_scores.push_back(
        static_cast<int>(std::clamp<std::int64_t>(response.damp_score, 0, DampScore::most)));
    past.was_faulty = past.was_faulty || std::ranges::any_of(response.membership, [&](const auto& row) {
                        return row.address == members.self() && row.status == ringpop::Status::faulty;
                      });
  }
  apply(now, response.membership, Learned::by_join, peer, out);
}

// Members with different checksum formats still converge, but every ping without changes ends in a full sync
// (spec F.1), so the mismatch is reported. A list without a checksum is skipped.
void Node::State::note_dialect(const std::string& peer, const ringpop::JoinResponse& response, Outbox& out) {
  if (response.membership_checksum == 0 || other_dialect.size() >= config.members_max) return;
  std::vector<ChecksumLine> lines;
  lines.reserve(response.membership.size());
  for (const ringpop::Change& row : response.membership)
    lines.push_back({row.address, {row.status, row.incarnation, label_checksum(row.labels)}});
  const bool ours_is_go = config.checksum == ChecksumDialect::go;
  const auto of = [&](ChecksumDialect dialect) { return checksum_of(lines, dialect); };
  const bool differs =
      of(config.checksum) != response.membership_checksum &&
      of(ours_is_go ? ChecksumDialect::node : ChecksumDialect::go) == response.membership_checksum;
  if (differs && other_dialect.insert(peer).second) out.notices.emplace_back(OtherDialect{peer, !ours_is_go});
}

void Node::State::take_step(Now now, const Joiner::Step& step, Outbox& out) {
  if (step.round) {
    out.measures.push_back({Stat::join_rounds, joiner.rounds()});
    out.notices.emplace_back(*step.round);
  }
  if (step.complete) become_ready(now, step.joined, out);
}

void Node::State::become_ready(Now now, int joined, Outbox& out) {
  out.notices.emplace_back(JoinComplete{joined});
  if (ready) return;  // this node was alone and has found others
  ready = true;
  out.measures.push_back({Stat::join_time, micros(now.steady - joiner.began().value_or(now.steady))});
  catch_up.start(now.steady);
  heals.clock.start(now.steady);
  own.reach.request(now.steady);
  announce_self(now);
  const auto first =
      static_cast<std::int64_t>(rng.below(static_cast<std::uint64_t>(config.period.count()) + 1));
  prober.start(now.steady + Millis(first));
  for (const std::string& address : namesakes()) meet_namesake(now, address, out);
  own.score.raise_to(now.steady, agreed_score(past.damp_scores));
  if (past.was_faulty) own.score.add(now.steady, DampScore::penalty);
  consider_damping(now, out);
}

void Node::State::catch_up_now(Now now, Outbox& out) {
  catch_up.take();
  auto others = pick_others(catch_up.last_peer, 1);
  if (others.empty()) others = members.pingable_but("");
  if (others.empty()) return;
  catch_up.last_peer = *others[rng.below(others.size())];
  send(now, CatchUpList{}, catch_up.last_peer, join_request(), config.join_timeout, out);
}

// A failure is harmless: gossip delivers the same changes later.
void Node::State::on_answer(Now now, CatchUpList&, const Call& call, const Answer& answer, Outbox& out) {
  const auto* response = answer ? std::get_if<ringpop::JoinResponse>(&*answer) : nullptr;
  if (response == nullptr) return;
  note_dialect(call.to, *response, out);
  apply(now, response->membership, Learned::by_catch_up, call.to, out);
}

}  // namespace ringside::swim
