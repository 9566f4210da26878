#include "daemon/worker/state/turn_effects.hpp"

#include "daemon/base/text.hpp"

namespace ringside::worker {

void TurnEffects::apply(std::uint64_t transaction_id, std::vector<http::Field>& head,
                        http::Trailers& trailers, OnEnd on_end) {
  transaction_id_ = transaction_id;
  on_end_ = std::move(on_end);
  next_ = 0;
  read(head, trailers);
  run();
}

void TurnEffects::cancel() {
  for (const auto& [type, helper] : helpers_) helper->cancel();
  effects_.clear();
  on_end_ = nullptr;
}

void TurnEffects::read(std::vector<http::Field>& head, http::Trailers& trailers) {
  std::size_t bytes = 0;
  const auto take = [&](const http::Field& field) {
    if (field.known != http::Name::ringside_effects) return false;
    bytes += field.value.size();
    if (bytes > limits::effects_bytes)
      fault_ = "the header is larger than " + print_size(limits::effects_bytes) +
               " in total; use API calls to send more";
    if (fault_.empty())
      if (const auto parsed = api::parse_effects(field.value, context_.declarations->effects, effects_);
          !parsed)
        fault_ = parsed.error();
    return true;
  };
  std::erase_if(head, take);
  std::erase_if(trailers, take);
}

// Most edits complete synchronously, so this loops instead of recursing. A thousand effects could otherwise
// overflow the stack.
void TurnEffects::run() {
  while (fault_.empty() && next_ < effects_.size()) {
    const std::size_t index = next_;
    is_in_run_ = true;
    api::Effect& effect = effects_[index];
    static_cast<const EffectType*>(effect.syntax)->apply(*this, effect);
    is_in_run_ = false;
    if (next_ == index) return;
  }
  effects_.clear();
  std::exchange(on_end_, nullptr)(std::exchange(fault_, {}));
}

std::optional<api::Problem> TurnEffects::edit(const keys::Edit& edit) {
  const RowEdit::End end = edit_turn(context_, transaction_id_, edit);
  return end ? std::nullopt : std::optional(end.error());
}

void TurnEffects::finish(const std::optional<api::Problem>& refusal) {
  if (refusal)
    fault_ = name_of(effects_[next_], next_) + " failed with " + std::string(api::row(refusal->code).name) +
             ": " + refusal->detail;
  ++next_;
  if (!is_in_run_) run();
}

}  // namespace ringside::worker
