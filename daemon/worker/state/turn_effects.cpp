// Applies the effects of an app's response to its open turn, one after another.
//
// Effects are the side effects that the app lists in its Ringside-Effects response header. A turn is the
// exclusive right to handle a request for a key.
#include "daemon/worker/state/turn_effects.hpp"

#include "daemon/base/text.hpp"

namespace ringside::worker {

void TurnEffects::apply(std::uint64_t transaction_id, std::vector<http::Field>& head,
                        http::Trailers& trailers, OnEnd on_end) {
  transaction_id_ = transaction_id;
  on_end_ = std::move(on_end);
  next_effect_ = 0;
  parse_effect_headers(head, trailers);
  apply_remaining();
}

void TurnEffects::cancel() {
  for (const auto& [type, helper] : helpers_) helper->cancel();
  effects_.clear();
  on_end_ = nullptr;
}

void TurnEffects::parse_effect_headers(std::vector<http::Field>& head, http::Trailers& trailers) {
  std::size_t bytes = 0;
  const auto parse_and_remove = [&](const http::Field& field) {
    if (field.known != http::Name::ringside_effects) return false;
    bytes += field.value.size();
    if (bytes > limits::effects_bytes)
      error_ = "the header is larger than " + print_size(limits::effects_bytes) +
               " in total; use API calls to send more";
    if (error_.empty())
      if (const auto parsed = api::parse_effects(field.value, context_.declarations->effects, effects_);
          !parsed)
        error_ = parsed.error();
    return true;
  };
  std::erase_if(head, parse_and_remove);
  std::erase_if(trailers, parse_and_remove);
}

// Most edits complete synchronously, so this loops instead of recursing. A thousand effects could otherwise
// overflow the stack.
void TurnEffects::apply_remaining() {
  while (error_.empty() && next_effect_ < effects_.size()) {
    const std::size_t index = next_effect_;
    is_applying_ = true;
    api::Effect& effect = effects_[index];
    static_cast<const EffectType*>(effect.syntax)->apply(*this, effect);
    is_applying_ = false;
    if (next_effect_ == index) return;
  }
  effects_.clear();
  std::exchange(on_end_, nullptr)(std::exchange(error_, {}));
}

std::optional<api::Problem> TurnEffects::edit(const keys::Edit& edit) {
  const RowEdit::End end = edit_turn(context_, transaction_id_, edit);
  return end ? std::nullopt : std::optional(end.error());
}

void TurnEffects::finish(const std::optional<api::Problem>& refusal) {
  if (refusal)
    error_ = name_of(effects_[next_effect_], next_effect_) + " failed with " +
             std::string(api::row(refusal->code).name) + ": " + refusal->detail;
  ++next_effect_;
  if (!is_applying_) apply_remaining();
}

}  // namespace ringside::worker
