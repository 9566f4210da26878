// Adds effects to an open turn (decisions/0115). Each feature applies its own kinds of effects (EffectType),
// with the same code as for the equivalent API calls.
//
// Effects are the side effects that the app lists in its Ringside-Effects response header, or in the body of
// POST /v1/effects. They are committed together with the turn (the request's exclusive right to handle its key).
#pragma once

#include "daemon/json/text.hpp"
#include "daemon/worker/exchange/incoming_request.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::worker {

class TurnEffects {
 public:
  // Gets nullopt if all effects were added. After an error the turn may contain some of the effects, so it
  // must not be committed. The error's detail names the effect.
  using OnEnd = std::function<void(const std::optional<api::Problem>&)>;

  struct Target {  // the turn that the effects are added to
    std::uint64_t transaction_id = 0;
    std::string_view key{};  // must stay valid until the effects have been added
    bool is_delivery = false;
  };

  // What a feature needs for an effect that has to wait, for example for the store.
  class Helper {
   public:
    virtual ~Helper() = default;
    virtual void cancel() = 0;  // the turn has ended, so finish() must not be called any more
  };

  // `request` is the one that has the turn, or the API call that carries the effects.
  TurnEffects(Context& context, const IncomingRequest& request)
      : context_(context), request_(request), step_timer_(context.timers, [this] { apply_remaining(); }) {}

  // Removes Ringside-Effects from the headers and trailers, and applies the effects. `on_end` is called
  // before this returns, unless an effect has to wait.
  void apply(const Target&, std::vector<http::Field>& head, http::Trailers&, OnEnd on_end);
  // Applies a JSON array of effects, in steps if it is long. The text must stay valid until `on_end` is called.
  void apply(const Target&, std::string_view json, OnEnd on_end);
  void cancel();

  // --- for EffectType::apply

  [[nodiscard]] Context& context() const { return context_; }
  [[nodiscard]] const Target& target() const { return target_; }
  // The request whose trace the effects continue.
  [[nodiscard]] const http::RequestHead& trace_parent() const { return request_.http(); }
  // The current effect and those after it, as far as they have been parsed.
  [[nodiscard]] std::span<const api::Effect> remaining_effects() const {
    return std::span(effects_).subspan(next_effect_);
  }
  // Calls edit_turn(), and returns its error if there is one.
  [[nodiscard]] std::optional<api::Problem> edit(const keys::Edit&);
  // Ends the first `count` of remaining_effects(). A refusal fails the whole turn, and names the last of them.
  void finish(const std::optional<api::Problem>& refusal = {}, std::size_t count = 1);
  // Returns the Helper of this type, which is constructed as T(*this) on first use.
  template <class T>
  [[nodiscard]] T& helper() {
    auto found = std::ranges::find(helpers_, type_tag<T>, &TypedHelper::first);
    if (found == helpers_.end()) found = helpers_.emplace(found, type_tag<T>, std::make_unique<T>(*this));
    return static_cast<T&>(*found->second);
  }

 private:
  using TypedHelper = std::pair<TypeTag, std::unique_ptr<Helper>>;

  void begin(const Target&, OnEnd);
  void parse_effect_headers(std::vector<http::Field>& head, http::Trailers&);
  void parse_next_step();
  void apply_remaining();
  void keep_parts(bool);

  Context& context_;
  const IncomingRequest& request_;
  Target target_;
  std::optional<json::ArrayReader> unparsed_;  // nullopt: all effects have been parsed
  std::vector<api::Effect> effects_;           // those of the current step
  std::size_t next_effect_ = 0;                // an index into effects_
  std::size_t earlier_effects_ = 0;            // how many the earlier steps had
  bool keeps_parts_ = false;                   // what Transaction::keeps_parts was last set to
  bool is_applying_ = false;  // effectType::apply is on the stack, so finish() must not recurse
  std::optional<api::Problem> error_;
  net::Timer step_timer_;
  OnEnd on_end_;
  std::vector<TypedHelper> helpers_;
};

}  // namespace ringside::worker
