// A *pin* keeps a key on one member, regardless of who owns it in the hash ring. The key's owner records that
// member in a *registration*. A *grant* is a request that the owner forwards to a member in order to assign
// it the pin.
#include "daemon/ownership/pin.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::ownership {

static_assert(sizeof(Pin) == 24 && Millis(limits::pin_max).count() <= UINT32_MAX);

Instant Pin::expires_at() const {
  if (basis_ == Basis::hinted) return at_ + limits::pin_idle;
  return basis_ == Basis::here && open_ == 0 ? at_ + Millis(idle_or_bound_) : never;
}

Holder Pin::holder(Instant now) const {
  if (basis_ == Basis::none || now >= expires_at()) return {};
  return basis_ == Basis::here
             ? Holder{.here = true, .is_provisional = !is_accepted_, .is_unannounced = is_unannounced_}
             : Holder{false, member_, basis_ == Basis::hinted};
}

void Pin::touch(Instant now) {
  if (basis_ == Basis::hinted && now < expires_at()) at_ = std::max(at_, now);
}

void Pin::assign(Basis basis, std::string_view member, Instant now) {
  basis_ = basis;
  if (member_.get() != member) member_ = std::string(member);
  at_ = now;
  idle_or_bound_ = 0;
  is_accepted_ = false;
}

void Pin::enter(PinUse use, Instant now) {
  if (use == PinUse::request && basis_ != Basis::here) assign(Basis::here, {}, now);
  // Cancels the extension made by await().
  if (use != PinUse::visit && basis_ == Basis::here) at_ = std::min(at_, now);
  ++open_;
}

void Pin::leave(std::optional<Millis> idle, Instant now) {
  RINGSIDE_ASSERT(open_ > 0);
  --open_;
  if (!idle || basis_ != Basis::here) return;
  at_ = std::max(at_, now);
  idle_or_bound_ = std::max(idle_or_bound_, static_cast<std::uint32_t>(idle->count()));
  if (idle_or_bound_ > 0) accept();  // the pin may have been given up and recreated during the request
}

void Pin::await(Instant until) {
  if (basis_ == Basis::here) at_ = std::max<Instant>(at_, until - Millis(idle_or_bound_));
}

void Pin::give_up() {
  if (basis_ == Basis::here) basis_ = Basis::none;
}

// Never overwrites Basis::here: `member` may be this node itself, if the request was forwarded back to it.
void Pin::hint(std::string_view member, Instant now) {
  if (open_ == 0 && (basis_ == Basis::none || basis_ == Basis::hinted)) assign(Basis::hinted, member, now);
}

// A grant that is still in flight may yet be accepted, so the registration has to remain for now. But no
// further grants are sent, so the registration ends when the last one is refused.
void Pin::forget(std::string_view member, Instant asked) {
  if (basis_ < Basis::hinted || member_.get() != member || (is_registration() && at_ > asked)) return;
  basis_ = is_registration() && grants_ > 0 ? Basis::claimed : Basis::none;
}

void Pin::record(std::string_view member, Instant now) {
  assign(Basis::claimed, member, now);
}

void Pin::grant(std::string_view member, std::uint32_t bound, Instant now) {
  assign(Basis::granted, member, now);
  idle_or_bound_ = bound;
}

bool Pin::begin_grant(std::string_view member) {
  if (basis_ != Basis::granted || member_.get() != member || grants_ == UINT8_MAX) return false;
  ++grants_;
  return true;
}

// A grant that got no response may still arrive. In that case the registration is given a time in the future,
// so that no refusal can remove it until then, and later attempts are sent as grants too.
void Pin::end_grant(std::string_view member, GrantEnd end, Instant now) {
  RINGSIDE_ASSERT(grants_ > 0);
  --grants_;
  if (!is_registration() || member_.get() != member) return;
  if (end == GrantEnd::unknown) assign(Basis::granted, member, now + limits::lost_grant_time);
  if (end == GrantEnd::not_sent && idle_or_bound_ != 0)
    forget(member, now);  // no grant has reached the member
  if (end == GrantEnd::accepted && at_ <= now) record(member, now);
  if (end == GrantEnd::provisional) assign(Basis::granted, member, std::max(at_, now));
}

void Pin::confirm(std::string_view member, Instant asked) {
  if (basis_ == Basis::granted && member_.get() == member && at_ <= asked) record(member, asked);
}

bool Pin::survives_round(const ClaimRound& round) const {
  return is_registration() &&
         (at_ >= round.began || grants_ > 0 || std::ranges::count(round.silent, member_.get()) > 0);
}

Pin::Verdict Pin::claim(const HeldBy& claim, const ClaimRound& round, Instant now) {
  const bool is_here = basis_ == Basis::here;
  if ((survives_round(round) && member_.get() != claim.member) || (is_here && !claim.outranks_owner))
    return Verdict::loses;
  record(claim.member, now);
  return is_here ? Verdict::displaces_this_node : Verdict::wins;
}

void Pin::end_round(const ClaimRound& round) {
  if (is_registration() && !survives_round(round)) basis_ = Basis::none;
}

// --- the table

Pins::Record& Pins::create_record(std::string_view key) {
  auto* const record = new (::operator new(sizeof(Record) + key.size())) Record();
  record->size = key.copy(reinterpret_cast<char*>(record + 1), key.size());
  return *record;
}

void Pins::destroy_record(Record* record) {
  record->~Record();
  ::operator delete(record);
}

Pins::~Pins() {
  records_.clear_and_dispose(destroy_record);
}

Holder Pins::holder(std::string_view key, PinUse use, Instant now) {
  const auto found = records_.find(key);
  if (found == records_.end()) return {};
  if (use != PinUse::visit) found->pin.touch(now);
  return found->pin.holder(now);
}

void Pins::use(std::string_view key, Instant now, const std::function<void(Pin&)>& change) {
  auto found = records_.lower_bound(key);
  if (found == records_.end() || found->key() != key) {
    found = records_.insert_before(found, create_record(key));
    ++records_per_slice_[ring::slice_of(ring::fingerprint32(key))];
  }
  change_pin(*found, now, change);
}

bool Pins::scan(std::string& cursor, std::size_t count, Instant now, const Visit& visit) {
  auto next = records_.upper_bound(std::string_view(cursor));
  for (; count > 0 && next != records_.end(); --count) {
    cursor = next->key();
    change_pin(*next++, now, [&](Pin& pin) { visit(cursor, pin); });
  }
  return next != records_.end();
}

// `sign` is 1, or -1 as an unsigned number.
void Pins::add_to_counts(const Record& record, std::size_t sign) {
  const Pin::Basis basis = record.pin.basis_;
  const std::size_t weight = sign * (1 + (record.size - 1) / limits::placed_key_bytes);
  if (basis == Pin::Basis::here) counts_.held += sign;
  if (basis == Pin::Basis::granted) counts_.granted += weight;
  if (basis == Pin::Basis::hinted)
    counts_.hints += sign;
  else if (basis != Pin::Basis::none)
    counts_.placed += weight;
}

void Pins::change_pin(Record& record, Instant now, const std::function<void(Pin&)>& change) {
  Pin& pin = record.pin;
  const bool was_granted = pin.basis_ == Pin::Basis::granted;
  add_to_counts(record, SIZE_MAX);
  if (now >= pin.expires_at()) pin.basis_ = Pin::Basis::none;
  change(pin);
  if (now >= pin.expires_at() || (pin.basis_ == Pin::Basis::hinted && counts_.hints >= limits::holder_hints))
    pin.basis_ = Pin::Basis::none;
  add_to_counts(record, 1);

  if (pin.basis_ == Pin::Basis::none && pin.open_ == 0 && pin.grants_ == 0) {
    timers_.cancel(record);
    const ring::Slice slice = ring::slice_of(ring::fingerprint32(record.key()));
    if (--records_per_slice_[slice] == 0) records_per_slice_.erase(slice);
    records_.erase_and_dispose(records_.iterator_to(record), destroy_record);
    return;
  }
  // Using the key doesn't reschedule the timer. Instead, the timer fires early and is then set again.
  const bool is_granted = pin.basis_ == Pin::Basis::granted;
  const Instant due = is_granted              ? now + limits::grant_check_period
                      : pin.is_registration() ? now + limits::holder_check_period
                                              : pin.expires_at();
  if (was_granted && !is_granted) timers_.cancel(record);  // saves a check for most new keys
  if (due < (record.queued() ? record.at() : never)) timers_.set(record, due);
}

bool Pins::fire(Instant now) {
  auto* const record = static_cast<Record*>(timers_.pop_due(now));
  if (record == nullptr) return false;
  if (record->pin.is_registration()) unchecked_[record->pin.member_].emplace_back(record->key());
  change_pin(*record, now, [](Pin&) {});
  return true;
}

void Pins::take_unchecked(ByMember& all) {
  for (auto& [member, keys] : std::exchange(unchecked_, {}))
    std::ranges::move(keys, std::back_inserter(all[member]));
}

ring::Slices Pins::slices() const {
  ring::Slices all;
  for (const auto& [slice, records] : records_per_slice_) all.set(static_cast<std::size_t>(slice));
  return all;
}

}  // namespace ringside::ownership
