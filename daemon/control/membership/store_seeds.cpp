// Joins the cluster through the addresses that the members have written to the store.
#include "daemon/control/membership/store_seeds.hpp"

#include <utility>

#include "daemon/control/control_plane.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {

void StoreSeeds::update(ownership::Admission::Verdict verdict, ownership::AddressBook unheard) {
  unheard.insert(verdict.to_contact.begin(), verdict.to_contact.end());
  if (verdict == verdict_ && unheard == to_contact_) return;
  const bool is_first = !verdict_.has_read;
  verdict_ = std::move(verdict);
  if (std::exchange(to_contact_, std::move(unheard)) != to_contact_ || is_first) retry();
  std::erase_if(errors_, [this](const auto& each) { return !to_contact_.contains(each.first); });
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
  log_obstacle();
}

// A refusal is an error, because it lasts until an operator steps in.
void StoreSeeds::log_obstacle() {
  if (const std::string cause = refusal(); !cause.empty()) {
    if (std::exchange(logged_subject_, cause) != cause)
      obs::log(obs::Level::error, "join_failing", {{"cause", cause}});
    return;
  }
  const bool is_stuck = verdict_.is_alive ? !last_error().empty() : verdict_.refused_by.has_value();
  if (!is_stuck || plane_.config.join.alone) return;
  const std::string subject = verdict_.is_alive ? verdict_.waits_for->address : "an earlier refusal";
  if (std::exchange(logged_subject_, subject) != subject)
    obs::log(obs::Level::warn, "join_failing", {{"cause", obstacle()}});
}

void StoreSeeds::prepare_join(swim::Send& join) {
  const auto found = to_contact_.find(join.to);
  if (found == to_contact_.end()) return;
  if (!found->second.empty()) join.addressee = found->second;
  joins_[join.call] = join.to;
}

void StoreSeeds::on_response(CallId call, const Result<ringpop::Response>& response) {
  const auto join = joins_.extract(call);
  if (join.empty() || !to_contact_.contains(join.mapped())) return;
  const std::string& address = join.mapped();
  const auto* rejection = response ? std::get_if<ringpop::Rejection>(&*response) : nullptr;
  if (response && rejection == nullptr) {
    errors_.erase(address);
    return;
  }
  const bool is_refusal = response ? rejection->type == "ringside.not-its-name"
                                   : response.error() == make_error_code(Errc::turned_away);
  errors_[address] = {address + ": " + (response ? rejection->message : response.error().message()),
                      is_refusal};
  if (is_refusal) plane_.workers_.key_service().member_lease.on_refusal(address);
}

std::string StoreSeeds::last_error() const {
  if (verdict_.waits_for->address == plane_.self) return "this node has the same address";
  const auto found = errors_.find(verdict_.waits_for->address);
  return found == errors_.end() ? "" : found->second.text;
}

std::string StoreSeeds::refusal() const {
  for (const auto& [address, name] : to_contact_) {
    const bool is_awaited =
        verdict_.is_alive && !plane_.config.join.alone && verdict_.waits_for->address == address;
    const bool has_won = !name.empty() && name == plane_.arbiter_.verdict().outvoted_by;
    const auto error = errors_.find(address);
    if ((is_awaited || has_won) && error != errors_.end() && error->second.is_refusal)
      return "the member " + name + " at " + address +
             " is running and uses the same store (state.store), but this node cannot join it (" +
             error->second.text +
             "), so this node serves no keys; the usual cause is a different cluster key, so give all "
             "members the same cluster key (security.cluster_key_file) or CA, and the same app.id; if " +
             name + " has the wrong one, stop it and then restart this node";
  }
  return "";
}

std::string StoreSeeds::obstacle() const {
  // Even join.alone waits for the first read, because that starts gossip, and an applicant that has joined
  // reads no more.
  if (verdict_.is_admitted || (plane_.config.join.alone && verdict_.has_read)) return "";
  if (verdict_.refused_by && !verdict_.is_alive)
    return "the member " + verdict_.refused_by->name + " at " + verdict_.refused_by->address +
           " refused this node earlier, so this node serves no keys until it can join another member; check "
           "its cluster key (security.cluster_key_file) or certificate, and restart it to let it start the "
           "cluster by itself";
  if (!verdict_.waits_for)
    return "this node is looking for other members in the store (state.store)" +
           (plane_.store.trouble.empty() ? "; try again in a moment" : ": " + plane_.store.trouble);
  const std::string member = "the member " + verdict_.waits_for->name + " at " + verdict_.waits_for->address;
  if (!verdict_.is_alive)
    return "the store (state.store) lists " + member +
           ", and this node is waiting for it to respond or for its lease to expire; try again in a moment";
  if (std::string text = refusal(); !text.empty()) return text;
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
