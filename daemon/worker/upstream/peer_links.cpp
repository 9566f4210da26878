#include "daemon/worker/upstream/peer_links.hpp"

#include <vector>

#include "daemon/api/reads.hpp"
#include "daemon/worker/upstream/http2_link.hpp"

namespace ringside::worker {
namespace {

std::vector<Address> dialled(const std::string& address) {
  auto parsed = parse_address(address);
  return {parsed ? *parsed : Address{}};  // members' addresses were validated on arrival
}

}  // namespace

PeerLinks::PeerLinks(Context& context) : context_(context) {}

PeerLinks::~PeerLinks() = default;

void PeerLinks::start(HttpExchange& exchange, std::string_view address, bool end, bool& full) {
  const auto found = open_.find(address);
  Http2Link* link = found == open_.end() ? nullptr : found->second;
  if (link == nullptr || !link->takes_streams()) {
    if (link != nullptr) link->retire();
    link = &open(std::string(address));
  }
  const bool much = link->unanswered() >= context_.config.forward.in_flight_per_owner;
  full = much && !link->doubtful();
  if (!much) link->start(exchange, end);
}

Http2Link& PeerLinks::open(const std::string& address) {
  auto made = std::make_unique<Http2Link>(context_, Http2Link::To::peer, address, dialled(address),
                                          [this](Http2Link& closed) { discard(closed); });
  Http2Link& link = *made;
  links_.emplace(&link, std::move(made));
  open_[address] = &link;
  context_.metrics.peer_links.add(1);
  return link;
}

void PeerLinks::discard(Http2Link& link) {
  const auto found = links_.find(&link);
  if (found == links_.end()) return;
  std::erase_if(open_, [&link](const auto& entry) { return entry.second == &link; });
  context_.batch.delete_later(std::move(found->second), &link);
  links_.erase(found);
  context_.metrics.peer_links.add(-1);
}

void PeerLinks::on_view() {
  using ringpop::Status;
  std::vector<Http2Link*> links;  // a copy: when a link ends, its requests may open new ones
  links.reserve(links_.size());
  for (const auto& entry : links_) links.push_back(entry.first);
  for (Http2Link* link : links) {
    const api::MemberView* member = api::member_at(*context_.view, link->target());
    const Liveness liveness = liveness_of(member);
    const bool away = liveness == Liveness::dead || member->status == Status::leave;
    if (away && link->unused()) {
      link->close();
    } else {
      link->set_liveness(liveness);
    }
  }
}

void PeerLinks::retire_plain() {
  for (const auto& entry : links_)
    if (entry.first->plain()) entry.first->retire();
}

void PeerLinks::close_all() {
  std::vector<Http2Link*> all;
  for (const auto& entry : links_) all.push_back(entry.first);
  for (Http2Link* link : all) link->close();
}

}  // namespace ringside::worker
