// Calls about keys that involve the other members: what a key is doing now, who owned it in the past, which turns
// have failed, and erasing what the members remember of those turns.
#include <boost/asio/steady_timer.hpp>

#include "daemon/api/ring_history.hpp"
#include "daemon/base/text.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"

namespace ringside::control {

void ControlPlane::inspect_key(const std::string& key, bool with_details, api::Reply reply) {
  const api::KeyReportRequest question{.key = key, .has_details = with_details};
  const auto ask_members = [this, question, reply = std::move(reply)](const Alarm& alarm) {
    report_key(question, [=, this](std::string own_report) {
      query_ringside_members(
          api::key_endpoint, api::to_json(question), std::move(own_report),
          [=, shown = view](const auto& all) { reply(api::key_answer(*shown, question, alarm, all)); });
    });
  };
  // The user may be inspecting the key precisely because the store hangs, so reading the alarm has a timeout.
  const auto alarm =
      std::make_shared<Alarm>("the store did not respond within " + print_duration(limits::member_ask_time));
  const auto timer = std::make_shared<boost::asio::steady_timer>(io, limits::member_ask_time);
  timer->async_wait(unless_stopped([timer, alarm, ask_members](const auto&) { ask_members(*alarm); }));
  workers_.read_alarm(key, [this, weak_timer = std::weak_ptr(timer), alarm](Alarm found) {
    post([weak_timer, alarm, found] {
      *alarm = found;
      if (const auto live_timer = weak_timer.lock()) live_timer->cancel();
    });
  });
}

// A member that can't be reached doesn't fail the erasure, because it has most likely died, and its memory with it.
void ControlPlane::erase_turn_details(const obs::ErasedKeys& keys, api::Reply reply) {
  const auto on_responses = [this, reply = std::move(reply)](const std::vector<api::MemberReport>& all) {
    missed_erasures_.add_silent(all);
    reply(api::no_content());
  };
  const std::string question =
      api::to_json(api::KeyReportRequest{.key = keys.text, .is_prefix = keys.is_prefix});
  workers_.erase_turn_details(keys, [=, this] {
    post([=, this] {
      missed_erasures_.add_unreachable();
      query_ringside_members(api::erased_key_endpoint, question, "", on_responses);
    });
  });
}

void ControlPlane::report_key(const api::KeyReportRequest& question, std::function<void(std::string)> done) {
  workers_.inquire({.key = question.key, .has_details = question.has_details},
                   [this, done = std::move(done)](const std::shared_ptr<const api::Stats>& stats) {
                     post([this, stats, done] { done(api::key_report(*view, *stats)); });
                   });
}

void ControlPlane::list_failed_turns(api::Reply reply) {
  report_failed_turns([this, reply = std::move(reply)](std::string own_report) {
    query_ringside_members(
        api::failed_turns_endpoint, "", std::move(own_report),
        [reply, shown = view](const auto& all) { reply(api::failed_turns_answer(*shown, all)); });
  });
}

void ControlPlane::report_failed_turns(std::function<void(std::string)> done) {
  workers_.inquire({.key = "", .has_details = true},
                   [this, done = std::move(done)](const std::shared_ptr<const api::Stats>& stats) {
                     post([this, stats, done] { done(api::failed_turns_report(*view, *stats)); });
                   });
}

void ControlPlane::find_past_owner(const std::string& key, WallTime at, api::Reply reply) {
  publish();
  query_ringside_members(
      api::past_owner_endpoint, api::to_json(api::KeyReportRequest{key, at}),
      api::past_owner_report(*view, key, at),
      [key, at, reply = std::move(reply)](const auto& all) { reply(api::past_owner_answer(key, at, all)); });
}

void ControlPlane::receive_key_question(const net::IncomingCall& call) {
  const auto question = api::read_key_report_request(call.request.arg3);
  if (!question) return reject(call.responder, "ringside.bad-request", "the body names no valid key");
  if (call.request.arg1 == api::past_owner_endpoint)
    return call.responder.answer(0, api::past_owner_report(*view, question->key, question->at));
  if (call.request.arg1 == api::erased_key_endpoint) {
    // An empty prefix is a catch-up call, not a new erasure, so nobody has missed it.
    if (!question->key.empty()) missed_erasures_.add_unreachable();
    return workers_.erase_turn_details(
        {question->key, question->is_prefix},
        [this, responder = call.responder] { post([responder] { responder.answer(0, "{}"); }); });
  }
  report_key(*question, [responder = call.responder](std::string own_report) {
    responder.answer(0, std::move(own_report));
  });
}

}  // namespace ringside::control
