// Implements the effects `send` and `cancel`. An effect is an action that the app requests in its response. A
// turn is a request's exclusive access to its key, and its changes are committed together.
#include "daemon/messages/effects.hpp"

#include <set>

#include "daemon/messages/message_edit.hpp"
#include "daemon/messages/wire.hpp"
#include "daemon/routes/header_key.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/turn_effects.hpp"

namespace ringside::messages {

namespace {

std::string read_path(std::string_view name, std::string_view json, api::Effect& effect) {
  if (auto fault = api::read_string(name, json, effect); !fault.empty()) return fault;
  return http::is_plain_target(*effect.get(name))
             ? ""
             : "must be a percent-encoded path, such as /deposit?from=ann";
}

std::string read_max_attempts(std::string_view name, std::string_view json, api::Effect& effect) {
  const bool is_string_or_number = json.front() == '"' || (json.front() >= '0' && json.front() <= '9');
  return is_string_or_number || json == "null" ? api::read_header_value(name, json, effect)
                                               : "must be a positive number";
}

constexpr api::Option send_options[] = {{"send", {}, api::read_string},
                                        {"path", {}, read_path},
                                        api::json_body,
                                        api::text_body,
                                        api::base64_body,
                                        api::content_type,
                                        option::name,
                                        option::delay,
                                        option::every,
                                        option::cron,
                                        option::timeout,
                                        {option::max_attempts.field, {}, read_max_attempts},
                                        option::on_dead,
                                        option::queue,
                                        option::deadline};
constexpr api::Option cancel_options[] = {
    {"cancel", {}, api::read_string}, {"receiver", {}, api::read_string}, {"if_exists", {}, api::read_flag}};

// Returns the ids of the cancellations at the start of `effects`, up to the first effect that isn't a cancellation of
// one message by its id alone.
std::vector<keys::RepeatId> leading_cancelled_ids(std::span<const api::Effect> effects) {
  std::vector<keys::RepeatId> ids;
  for (const api::Effect& each : effects) {
    if (each.syntax != effects.front().syntax || each.get("receiver")) break;
    const auto id = keys::parse_repeat_id(each.subject());
    if (!id) break;
    ids.push_back(*id);
  }
  return ids;
}

// Returns how many ids at the start of `ids` refer to different resident messages. Returns 0 if a message has a name
// that looks like an id, because a cancellation would match that name too.
std::size_t count_leading_resident(std::span<const keys::RepeatId> ids, const OutboxPtr& outbox) {
  const std::set wanted(ids.begin(), ids.end());
  std::set<keys::RepeatId> resident;
  for (const MessagePtr& each : messages_of(outbox)) {
    if (keys::parse_repeat_id(each->name)) return 0;
    if (wanted.contains(each->handle())) resident.insert(each->handle());
  }
  std::size_t count = 0;
  while (count < ids.size() && resident.erase(ids[count]) > 0) ++count;
  return count;
}

// Cancelling may have to wait for the store, because dead letters are only kept there.
class MessageEffects final : public worker::TurnEffects::Helper {
 public:
  explicit MessageEffects(worker::TurnEffects& turn)
      : turn_effects_(turn),
        edit_(turn.context(), [this](const MessageEdit::End& end) { on_edit_end(end); }) {}

  void send(const api::Effect& effect) {
    // The message continues the trace of the turn's request, as a call from an app with tracing would.
    auto message = message_from_effect(turn_effects_.context(), effect, turn_effects_.trace_parent());
    if (!message) return turn_effects_.finish(message.error());
    if_missing_ = IfMissing::impossible;
    edit_.send(edit_scope(), std::move(*message),
               keys::Value::make(effect.body, effect.get("type").value_or("")));
  }

  void cancel_message(const api::Effect& effect) {
    if (cancel_several_at_once()) return;
    auto choice = message_choice(effect.subject(), effect.get("receiver").value_or(""));
    if (!choice) return turn_effects_.finish(choice.error());
    if_missing_ = effect.get("if_exists") == "true" ? IfMissing::ignored : IfMissing::refused;
    edit_.change(edit_scope(), MessageEdit::Verb::cancel, std::move(*choice),
                 [this, syntax = effect.syntax](std::size_t most) { return later_ids(syntax, most); });
  }

  void cancel() override { edit_.cancel(); }

 private:
  enum class IfMissing : std::uint8_t {
    impossible,
    ignored,
    refused
  };  // if the effect's message doesn't exist

  [[nodiscard]] MessageEdit::Scope edit_scope() const {
    return {.key = turn_effects_.target().key,
            .turn = turn_effects_.target().transaction_id,
            .has_reserve = turn_effects_.target().is_delivery};
  }

  // Every change copies the outbox and indexes it again, so thousands of separate cancellations would take quadratic
  // time. Those that need nothing from the store share one change. Returns false if it has done nothing.
  bool cancel_several_at_once() {
    const std::vector<keys::RepeatId> ids = leading_cancelled_ids(turn_effects_.remaining_effects());
    if (ids.size() < 2) return false;
    std::size_t count = 0;
    const auto refusal = turn_effects_.edit([&](const keys::StateSnapshot& snapshot) {
      count = count_leading_resident(ids, outbox_of(snapshot.parts));
      keys::Change change;
      for (const keys::RepeatId id : std::span(ids).first(count))
        change.operations.add(MessageChange{.id = id, .aborts = true});
      return count > 0 ? std::optional(std::move(change)) : std::nullopt;
    });
    if (count == 0 || refusal)
      return false;  // applied one by one, they show which of them exceeds the turn's limit
    turn_effects_.finish(std::nullopt, count);
    return true;
  }

  [[nodiscard]] std::vector<keys::RepeatId> later_ids(const api::EffectSyntax* syntax,
                                                      std::size_t most) const {
    std::vector<keys::RepeatId> ids;
    for (const api::Effect& each : turn_effects_.remaining_effects().subspan(1)) {
      if (ids.size() >= most) break;
      if (each.syntax != syntax) continue;
      if (const auto choice = message_choice(each.subject(), {}))
        ids.insert(ids.end(), choice->handles.begin(), choice->handles.end());
    }
    return ids;
  }

  void on_edit_end(const MessageEdit::End& end) {
    if (end) return turn_effects_.finish();
    api::Problem refusal = end.error();
    const bool is_missing = refusal.code == api::Code::not_found;
    if (is_missing && if_missing_ == IfMissing::ignored) return turn_effects_.finish();
    if (is_missing && if_missing_ == IfMissing::refused)
      refusal.detail += " (set if_exists to true if it may have run already)";
    turn_effects_.finish(refusal);
  }

  worker::TurnEffects& turn_effects_;
  MessageEdit edit_;
  IfMissing if_missing_ = IfMissing::impossible;
};

constexpr worker::EffectType effect_types[] = {
    {{send_options},
     [](worker::TurnEffects& turn, api::Effect& effect) { turn.helper<MessageEffects>().send(effect); }},
    {{cancel_options},
     [](worker::TurnEffects& turn, api::Effect& effect) {
       turn.helper<MessageEffects>().cancel_message(effect);
     }},
};

}  // namespace

Result<Message, api::Problem> message_from_effect(const worker::Context& context, const api::Effect& effect,
                                                  const http::RequestHead& trace_parent,
                                                  std::optional<WallTime> sent_at) {
  if (auto fault = routes::key_validation_error(std::string(effect.subject())); !fault.empty())
    return api::Problem{api::Code::bad_key, fault};
  std::string encoded;
  http::encode_value(effect.subject(), encoded);
  if (auto validation_error = worker::validate_key(encoded)) return std::move(*validation_error);

  const api::Arguments arguments(effect);
  const auto text = arguments.get(option::timeout);
  const auto timeout =
      text ? worker::parse_timeout(*text, arguments.name_of(option::timeout)) : Millis::zero();
  if (!timeout) return api::Problem{api::Code::bad_request, timeout.error()};
  return read_message(context, {arguments, trace_parent, effect.subject(), effect.get("path").value_or("/"),
                                *timeout, sent_at});
}

const api::EffectSyntax& send_syntax() {
  return effect_types[0];
}

std::span<const worker::EffectType> effects() {
  return effect_types;
}

}  // namespace ringside::messages
