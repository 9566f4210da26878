// Joins the cluster through the addresses that the members have written to the store.
#include "daemon/control/membership/store_seeds.hpp"

#include <utility>

#include "daemon/control/control_plane.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {

void StoreSeeds::update(ownership::Admission::Verdict verdict, ownership::AddressBook unheard) {
  // With join.alone a member joins without being admitted, and its last verdict then goes out of date.
  if (plane_.view->has_joined) verdict.to_contact.clear();
  unheard.insert(verdict.to_contact.begin(), verdict.to_contact.end());
  if (verdict == verdict_ && unheard == to_contact_) return;
  const bool is_first = !verdict_.has_read;
  verdict_ = std::move(verdict);
  if (std::exchange(to_contact_, std::move(unheard)) != to_contact_ || is_first) retry();
  plane_.publish_soon();
}

void StoreSeeds::retry() {
  if (!verdict_.has_read) return;
  std::vector<std::string> addresses;
  for (const auto& [address, name] : to_contact_) addresses.push_back(address);
  // A heal contacts its targets one after another, so a stale address in a list would hold up the rest.
  if (!plane_.node->ready())
    plane_.step(&swim::Node::join, addresses);
  else if (!addresses.empty())
    plane_.heal_with({addresses[next_index_++ % addresses.size()]}, nullptr);

  if (!verdict_.is_alive || plane_.config.join.alone || last_error().empty()) return;
  if (std::exchange(logged_address_, verdict_.waits_for->address) != logged_address_)
    obs::log(obs::Level::warn, "join_failing", {{"cause", obstacle()}});
}

void StoreSeeds::on_notice(const swim::Notice& notice) {
  const auto* round = std::get_if<swim::JoinRound>(&notice);
  const auto* heal = std::get_if<swim::HealEnded>(&notice);
  if (round != nullptr || heal != nullptr)
    last_error_ = round != nullptr ? round->last_error : heal->last_error;
}

std::string StoreSeeds::last_error() const {
  return verdict_.waits_for->address == plane_.self ? "this node has the same address" : last_error_;
}

std::string StoreSeeds::name_at(const std::string& address) const {
  const auto found = to_contact_.find(address);
  return found == to_contact_.end() ? "" : found->second;
}

std::string StoreSeeds::obstacle() const {
  // Even join.alone waits for the first read, because that starts gossip, and an applicant that has joined
  // reads no more.
  if (verdict_.is_admitted || (plane_.config.join.alone && verdict_.has_read)) return "";
  if (!verdict_.waits_for)
    return "this node is looking for other members in the store (state.store)" +
           (plane_.store.trouble.empty() ? "; try again in a moment" : ": " + plane_.store.trouble);
  const std::string member = "the member " + verdict_.waits_for->name + " at " + verdict_.waits_for->address;
  if (!verdict_.is_alive)
    return "the store (state.store) lists " + member +
           ", and this node is waiting for it to respond or for its lease to expire; try again in a moment";
  const auto address = parse_address(verdict_.waits_for->address);
  const bool may_be_local = (address && address->is_loopback()) || verdict_.waits_for->address == plane_.self;
  return member + " is running and uses the same store (state.store), but this node cannot join it" +
         (last_error().empty() ? "" : " (" + last_error() + ")") +
         ", so this node serves no keys; give all members the same cluster key (security.cluster_key_file) "
         "and app.id, and " +
         (may_be_local ? "if they run on different hosts, a listen.peer or advertise address that the other "
                         "hosts can reach"
                       : "let them connect to each other's peer ports");
}

}  // namespace ringside::control
