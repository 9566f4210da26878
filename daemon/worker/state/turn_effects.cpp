// Applies effects to an open turn, one after another.
//
// Effects are the side effects that the app lists in its Ringside-Effects response header, or in the body of an
// API call. A turn is the exclusive right to handle a request for a key.
#include "daemon/worker/state/turn_effects.hpp"

#include "daemon/base/text.hpp"

namespace ringside::worker {

void TurnEffects::begin(const Target& target, OnEnd on_end) {
  target_ = target;
  on_end_ = std::move(on_end);
  next_effect_ = earlier_effects_ = 0;
  unparsed_.reset();
  error_.reset();
}

void TurnEffects::apply(const Target& target, std::vector<http::Field>& head, http::Trailers& trailers,
                        OnEnd on_end) {
  begin(target, std::move(on_end));
  parse_effect_headers(head, trailers);
  apply_remaining();
}

void TurnEffects::apply(const Target& target, std::string_view json, OnEnd on_end) {
  begin(target, std::move(on_end));
  unparsed_.emplace(json);
  parse_next_step();
  apply_remaining();
}

void TurnEffects::cancel() {
  for (const auto& [type, helper] : helpers_) helper->cancel();
  step_timer_.cancel();
  keep_parts(false);
  effects_.clear();
  on_end_ = nullptr;
}

void TurnEffects::parse_effect_headers(std::vector<http::Field>& head, http::Trailers& trailers) {
  std::size_t bytes = 0;
  const auto parse_and_remove = [&](const http::Field& field) {
    if (field.known != http::Name::ringside_effects) return false;
    bytes += field.value.size();
    if (bytes > limits::effects_bytes)
      error_ = {api::Code::bad_request, "the header is larger than " + print_size(limits::effects_bytes) +
                                            " in total; use POST /v1/effects to send more"};
    if (!error_)
      if (const auto parsed = api::parse_effects(field.value, context_.declarations->effects, effects_);
          !parsed)
        error_ = {api::Code::bad_request, parsed.error()};
    return true;
  };
  std::erase_if(head, parse_and_remove);
  std::erase_if(trailers, parse_and_remove);
}

void TurnEffects::parse_next_step() {
  earlier_effects_ += std::exchange(next_effect_, 0);
  effects_.clear();
  for (std::size_t bytes = 0; bytes < limits::effects_step_bytes;) {
    const std::size_t index = earlier_effects_ + effects_.size();
    const auto text = unparsed_->next();
    if (text && text->empty()) return unparsed_.reset();
    auto effect = text ? api::read_effect(*text, context_.declarations->effects, index)
                       : "the body must be a JSON array in UTF-8, but is malformed at effect " +
                             std::to_string(index + 1);
    if (!effect) {
      error_ = {api::Code::bad_request, std::move(effect).error()};
      return;
    }
    effects_.push_back(std::move(*effect));
    bytes += text->size();
  }
}

// Most edits complete synchronously, so this loops instead of recursing. A thousand effects could otherwise
// overflow the stack.
void TurnEffects::apply_remaining() {
  while (!error_ && next_effect_ < effects_.size()) {
    const std::size_t index = next_effect_;
    is_applying_ = true;
    api::Effect& effect = effects_[index];
    static_cast<const EffectType*>(effect.syntax)->apply(*this, effect);
    is_applying_ = false;
    // An effect that waits for the store compares the result with the key's present parts.
    if (next_effect_ == index) return keep_parts(false);
    if (next_effect_ < effects_.size() || unparsed_) keep_parts(true);
  }
  if (!error_ && unparsed_) {
    parse_next_step();
    return step_timer_.after({});
  }
  keep_parts(false);
  effects_.clear();
  std::exchange(on_end_, nullptr)(std::exchange(error_, std::nullopt));
}

void TurnEffects::keep_parts(bool keeps) {
  if (std::exchange(keeps_parts_, keeps) == keeps) return;
  context_.key_service->with_turn(target_.transaction_id,
                                  [keeps](keys::Transaction& turn) { turn.keeps_parts = keeps; });
}

std::optional<api::Problem> TurnEffects::edit(const keys::Edit& edit) {
  const RowEdit::End end = edit_turn(context_, target_.transaction_id, edit);
  return end ? std::nullopt : std::optional(end.error());
}

void TurnEffects::finish(const std::optional<api::Problem>& refusal, std::size_t count) {
  RINGSIDE_ASSERT(count > 0 && count <= remaining_effects().size());
  next_effect_ += count - 1;
  if (refusal) {
    error_ = refusal;
    error_->detail = name_of(effects_[next_effect_], earlier_effects_ + next_effect_) + " failed with " +
                     std::string(api::row(refusal->code).name) + ": " + refusal->detail;
  }
  ++next_effect_;
  if (!is_applying_) apply_remaining();
}

}  // namespace ringside::worker
