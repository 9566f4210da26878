// The app's handler for the route with sockets. A script gives its time, its status and whether it writes. Each run
// draws its own output, so the output of a run that is not committed differs from that of its repeat.
#include "tests/simulator/app.hpp"
#include "tests/simulator/sockets/work.hpp"

namespace ringside::simulator {
namespace {

class RoomHandler {
 public:
  RoomHandler(History& history, Cluster& cluster, Rooms& rooms, const HttpMessage& request)
      : history_(history),
        cluster_(cluster),
        request_(request),
        room_(rooms.at(request.field("ringside-key"))) {}

  HttpMessage respond() {
    Script& script = operation_.script;
    const bool writes = script.writes != Script::Writes::nothing;
    const std::string id = std::to_string(run_.id);
    response_.status = script.failing_runs-- > 0 ? script.failure : script.status;
    // The turn of an open is stored after a 4xx, like that of a plain request, although no socket comes of it.
    if (event_ == "open" && response_.status == 429) return finish();
    if (script.retry_after > 0s) response_.fields["retry-after"] = std::to_string(script.retry_after / 1s);
    if (writes) response_.fields["ringside-state"] = id;
    if (writes && room_.has_stream) effects_ += R"(,{"append":"log","json":)" + id + "}";
    if (event_.empty())
      response_.body = id;
    else if (event_ != "resume")
      answer_socket(room_.visits.at(id_in_path_), writes);

    // Calls apply before effects.
    if (rng_.chance(1, 8) && !send_by_call(draw_output())) response_.status = 503;
    for (auto left = rng_.below(3); left > 0; --left) send_by_effect(draw_output());
    if (writes && now() < Plan::load_ends && rng_.chance(1, 40)) disconnect();
    if (!effects_.empty()) response_.fields["ringside-effects"] = "[" + effects_.substr(1) + "]";

    sleep(script.takes);
    if (script.ends != Script::Ends::nothing) {
      cluster_.crash(process_.host, script.ends == Script::Ends::app_and_daemon);
      sleep(1ms);  // this returns only if the member was spared
    }
    return finish();
  }

 private:
  HttpMessage finish() {
    run_.status = response_.status;
    run_.span.end = now();
    return response_;
  }

  Operation& find_operation() {
    if (event_ == "resume")
      return history_.add({Operation::Kind::socket_resume, request_.field("ringside-key")});
    if (event_ == "close") return history_.operation(room_.visits.at(id_in_path_).close);
    return history_.operation(event_ == "message" ? id_in(request_.body) : id_in_path_);
  }

  void answer_socket(Visit& visit, bool writes) {
    if (visit.socket.empty()) visit.socket = request_.field("ringside-socket");
    if (visit.socket != request_.field("ringside-socket"))
      history_.violations.push_back(
          {"wrong_event", operation_.key, now(), request_.target + " has a second id"});
    SocketEvent& seen = room_.events[run_.id];
    seen = {visit.open, id_in(request_.field("ringside-socket-state")),
            static_cast<int>(id_in(request_.field("ringside-socket-code")))};
    if (event_ == "close" || response_.status == Script::refusal) return;
    seen.sets_attachment = writes && rng_.chance(1, 3);
    if (seen.sets_attachment) response_.fields["ringside-socket-state"] = std::to_string(run_.id);
    if (visit.expires && rng_.chance(1, 2)) {
      seen.ttl = Millis(500 + rng_.below(20'000));
      response_.fields["ringside-socket-ttl"] = std::to_string(seen.ttl / 1ms) + "ms";
    }
    if (event_ == "open") response_.fields["sec-websocket-protocol"] = Room::second_protocol;
    if (event_ == "open" && visit.follows_stream) response_.fields["ringside-stream"] = "log";
    if (rng_.chance(2, 3)) response_.body = padded(room_.add({run_.id, visit.open}));
  }

  // Some texts are longer than the window of a connection.
  std::string padded(const std::string& text) {
    return text + std::string(rng_.chance(1, 40) ? 5000 : 0, '.');
  }

  // One of the latest, which may be gone. 0: none.
  Id any_visit() {
    for (auto each = room_.visits.rbegin(); each != room_.visits.rend(); ++each)
      if (!each->second.socket.empty() && rng_.chance(1, 3)) return each->first;
    return 0;
  }

  Output draw_output() {
    if (rng_.chance(1, 4)) return {.run = run_.id, .to = any_visit()};
    return {.run = run_.id, .except = rng_.chance(1, 3) ? any_visit() : 0};
  }

  const std::string& socket_of(Id visit) { return room_.visits.at(visit).socket; }

  // Returns whether the call has joined the turn.
  bool send_by_call(Output output) {
    std::string target = "/v1/sockets/" + operation_.key;
    if (output.to != 0) target += "/" + socket_of(output.to);
    if (output.except != 0) target += "?except=" + socket_of(output.except);
    const Fields chain{{"ringside-call-chain", request_.field("ringside-call-chain")}};
    const Call& sent = history_.call({.key = operation_.key, .entry = run_.host, .caller = run_.id},
                                     {loopback_ip, api_port}, {"POST", target, chain, room_.add(output)});
    return sent.response.status == 202;
  }

  void send_by_effect(Output output) {
    effects_ += output.to == 0 ? R"(,{"broadcast":true)" : R"(,{"socket":")" + socket_of(output.to) + '"';
    if (output.except != 0) effects_ += R"(,"except":")" + socket_of(output.except) + '"';
    effects_ += R"(,"text":")" + padded(room_.add(output)) + R"("})";
  }

  void disconnect() {
    Output output{.run = run_.id};
    (rng_.chance(1, 4) ? output.except : output.to) = any_visit();
    effects_ +=
        output.to == 0 ? R"(,{"disconnect":true)" : R"(,{"disconnect":")" + socket_of(output.to) + '"';
    if (output.except != 0) effects_ += R"(,"except":")" + socket_of(output.except) + '"';
    effects_ += R"(,"code":)" + std::to_string(Room::disconnect_code) + R"(,"reason":")" + room_.add(output) +
                R"("})";
  }

  History& history_;
  Cluster& cluster_;
  const HttpMessage& request_;
  Room& room_;
  Process& process_ = Scheduler::current()->process;
  Rng& rng_ = process_.chance;
  std::string event_ = request_.field("ringside-socket-event");  // empty: a plain request
  Id id_in_path_ = id_in(request_.target.substr(request_.target.rfind('/') + 1));
  Operation& operation_ = find_operation();
  Run& run_ = history_.add(Run{operation_.id, process_.host.name, id_in(request_.field("ringside-state")),
                               request_.field("ringside-message-id")});
  HttpMessage response_;
  std::string effects_;  // each with a comma before it
};

}  // namespace

std::optional<HttpMessage> SocketWork::handle(const HttpMessage& request) {
  if (!request.target.starts_with("/rooms/") && !request.target.starts_with("/heartbeat/"))
    return std::nullopt;
  if (request.body != Heartbeat::receive) return RoomHandler(history_, cluster_, rooms_, request).respond();
  history_.violations.push_back(
      {"wrong_event", request.field("ringside-key"), now(), "a heartbeat has reached the app"});
  return HttpMessage{.status = 200};
}

}  // namespace ringside::simulator
