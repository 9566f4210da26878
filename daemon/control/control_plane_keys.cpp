// Queries about a single key that involve the other members: what the key is doing now, and who owned it in
// the past.
#include <boost/asio/steady_timer.hpp>

#include "daemon/api/ring_history.hpp"
#include "daemon/base/text.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"

namespace ringside::control {

void ControlPlane::inspect_key(const std::string& key, api::Reply reply) {
  const auto ask_members = [this, key, reply = std::move(reply)](const Alarm& alarm) {
    report_key(key, [=, this](std::string own_report) {
      query_ringside_members(
          api::key_endpoint, api::to_json(api::KeyReportRequest{key}), std::move(own_report),
          [=, shown = view](const auto& all) { reply(api::key_answer(*shown, key, alarm, all)); });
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

void ControlPlane::report_key(const std::string& key, std::function<void(std::string)> done) {
  workers_.inquire({key}, [this, done = std::move(done)](const std::shared_ptr<const api::Stats>& stats) {
    post([this, stats, done] { done(api::key_report(*view, *stats)); });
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
  report_key(question->key, [responder = call.responder](std::string own_report) {
    responder.answer(0, std::move(own_report));
  });
}

}  // namespace ringside::control
