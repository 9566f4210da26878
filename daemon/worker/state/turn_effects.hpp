// Adds the effects of a response to its open turn (decisions/0115). Each feature applies its own kinds of
// effects (EffectType), with the same code as for the equivalent API calls.
//
// Effects are the side effects that the app lists in its Ringside-Effects response header. They are committed
// together with the turn (the request's exclusive right to handle its key).
#pragma once

#include "daemon/worker/exchange/incoming_request.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::worker {

class TurnEffects {
 public:
  using OnEnd = std::function<void(const std::string& fault)>;  // empty `fault`: all effects were added

  // What a feature needs for an effect that has to wait, for example for the store.
  class Helper {
   public:
    virtual ~Helper() = default;
    virtual void cancel() = 0;  // the turn has ended, so finish() must not be called any more
  };

  TurnEffects(Context& context, const IncomingRequest& request) : context_(context), request_(request) {}

  // Removes Ringside-Effects from the headers and trailers, and applies the effects. `on_end` is called
  // before this returns, unless an effect has to wait. After an error the turn may contain some of the
  // effects, so it must be aborted.
  void apply(std::uint64_t transaction_id, std::vector<http::Field>& head, http::Trailers&, OnEnd on_end);
  void cancel();

  // --- for EffectType::apply

  [[nodiscard]] Context& context() const { return context_; }
  [[nodiscard]] const IncomingRequest& request() const { return request_; }  // the request that has the turn
  [[nodiscard]] std::uint64_t transaction_id() const { return transaction_id_; }
  // Calls edit_turn(), and returns its error if there is one.
  [[nodiscard]] std::optional<api::Problem> edit(const keys::Edit&);
  // Ends the current effect. A refusal fails the whole turn.
  void finish(const std::optional<api::Problem>& refusal = {});
  // Returns the Helper of this type, which is constructed as T(*this) on first use.
  template <class T>
  [[nodiscard]] T& helper() {
    auto found = std::ranges::find(helpers_, type_tag<T>, &TypedHelper::first);
    if (found == helpers_.end()) found = helpers_.emplace(found, type_tag<T>, std::make_unique<T>(*this));
    return static_cast<T&>(*found->second);
  }

 private:
  using TypedHelper = std::pair<TypeTag, std::unique_ptr<Helper>>;

  void parse_effect_headers(std::vector<http::Field>& head, http::Trailers&);
  void apply_remaining();

  Context& context_;
  const IncomingRequest& request_;
  std::uint64_t transaction_id_ = 0;
  std::vector<api::Effect> effects_;
  std::size_t next_effect_ = 0;
  bool is_applying_ = false;  // effectType::apply is on the stack, so finish() must not recurse
  std::string error_;
  OnEnd on_end_;
  std::vector<TypedHelper> helpers_;
};

}  // namespace ringside::worker
