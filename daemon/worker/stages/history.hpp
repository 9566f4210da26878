// Stages that record what happened to a key, for operators (decisions/0117).
//
// A turn is the exclusive right to handle a request for a key. A delivery is a request that ringside has
// stored and retries until it succeeds, such as a message or an alarm. A stage is request middleware.
#pragma once

#include "daemon/keys/access.hpp"
#include "daemon/worker/stages/timing.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::worker {

// Adds a request to the recent turns of its key, at the member that serves it.
class HistoryStage final : public Stage {
 public:
  HistoryStage(HttpExchange& exchange, const TimingStage& timing) : Stage(exchange), timing_(timing) {}

  // Whether this is an API call that belongs in its key's history.
  [[nodiscard]] static bool should_record_call(const IncomingRequest& request) {
    return request.is_changing_call() && request.has_key() &&
           (request.endpoint == nullptr || request.endpoint->is_in_history);
  }
  [[nodiscard]] obs::TurnResult& result() { return result_; }   // for a call that changes the value
  [[nodiscard]] obs::TurnLinks& effects() { return effects_; }  // for a call that has an effect

  // --- Called by TurnStage, because a turn can outlive its client, and then no response reaches this stage.
  void record_commit(const keys::StateSnapshot& snapshot, const std::optional<keys::Change>& change,
                     bool awaits_store) {
    sets_value_ = change && change->value && *change->value;
    const bool expires_now = change && change->lifetime == Millis(1);  // parse_ttl() of a negative time
    if (sets_value_ || (change && (change->value || expires_now) && snapshot.value))
      result_.has_changed.reset();
    else if (snapshot.value)
      result_.version = snapshot.version.number;
    list_effects(context_, change, effects_);
    awaits_store_ = awaits_store;
  }
  void record_commit_result(const keys::Settled& settled) {
    using enum keys::CommitResult;
    if (settled.result != stored) result_.version = 0;
    if (settled.result == stored) awaits_store_ = false;
    if (result_.has_changed.has_value() || settled.result == unsure || settled.result == late) return;
    result_.has_changed = settled.result == stored;
    if (sets_value_ && settled.result == stored) result_.version = settled.version.number;
  }
  void record_response(const Response& response) {
    result_.status = static_cast<std::uint16_t>(response.head.status);
    result_.is_replay = response.repeat == "replayed";
  }

  // Called first. A later stage may rewrite the call chain.
  void on_source(RequestSource) override { is_from_handler_ = !request_.metadata.callers.empty(); }

  // Called before the request is sent to this node's app. A call that has joined a turn is part of that turn,
  // so it gets no entry of its own. An adapter's calls never join a turn.
  Next on_app() override {
    is_served_here_ = request_.endpoint == nullptr || request_.endpoint->joins == Endpoint::Joins::never ||
                      !request_.here_only;
    return Next::go;
  }

  void on_send(UpstreamHead&) override { was_sent_to_app_ = true; }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    if (std::holds_alternative<forward::SendToPeer>(action)) is_served_here_ = false;
    return Next::go;
  }

  Next on_response(Response& response) override {
    if (request_.metadata.is_state_call) record_response(response);
    return Next::go;
  }

  // Called when ringside sends an error of its own, or aborts the response.
  void on_error(int status, std::string_view name) override {
    const api::CodeRow* const row = api::find_row(name);
    result_.error = row != nullptr ? row->name : "aborted";
    if (status != 0) result_.status = static_cast<std::uint16_t>(status);
    if (row != nullptr && row->code == api::Code::state_not_stored) result_.has_changed = false;
    if (row != nullptr && row->code == api::Code::not_owner)
      is_served_here_ = false;  // the owner will record it
  }

  // Called when the request has ended.
  void on_end() override {
    if (std::exchange(is_served_here_, false)) add_history_entry();
    result_ = {};
    effects_.clear();
    was_sent_to_app_ = awaits_store_ = false;
  }

 private:
  void add_history_entry() {
    const bool is_unchanged = result_.has_changed == false;
    if (request_.metadata.is_long_poll && is_unchanged) return;
    // The rest of an API call's path can be personal data, such as an item's name. That belongs in its effects.
    const bool has_endpoint_path = request_.endpoint != nullptr && !request_.endpoint->path.empty();
    const std::string_view target = has_endpoint_path ? request_.endpoint->path : request_.http().target;
    obs::RecentTurn& turn = context_.load->recent_turns.add(request_.key, request_.is_read() && is_unchanged);
    turn.ended = Clock::now();
    turn.took = turn.ended - exchange_.started();
    turn.waited = timing_.time_waited(turn.ended);
    turn.result = result_;
    turn.kind = request_.kind();
    turn.method.assign(request_.http().method);
    turn.path.assign(target.substr(0, target.find('?')));
    turn.request_id.assign(request_.metadata.request_id);
    // A response that is cut off only matters to a client, because a delivery has succeeded with its status.
    const bool is_cut_off = !result_.error.empty() && !request_.is_delivery();
    // A request that was turned away isn't a failed turn, or an overload would displace the real failures.
    turn.result.has_failed = was_sent_to_app_ && (exchange_.error_response().has_failed() || is_cut_off);
    if (timing_.is_key_erased)
      turn.details = {};
    else
      put_details(turn);
    if (turn.result.has_failed) context_.load->recent_turns.add_failure(request_.key, turn);
  }

  // Reuses the buffers of the entry's former turn.
  void put_details(obs::RecentTurn& turn) const {
    obs::TurnDetails& details = turn.details;
    details.key.assign(request_.key, 0, limits::turn_link_field_bytes);
    details.trigger.clear();
    add_trigger(turn.kind, details.trigger);
    if (awaits_store_)
      details.effects.clear();
    else
      details.effects = effects_;
    if (turn.result.has_failed)
      details.response = exchange_.error_response().text();
    else
      details.response.clear();
  }

  void add_trigger(obs::RequestKind kind, obs::TurnLinks& out) const {
    const Metadata& metadata = request_.metadata;
    if (request_.event) return out.add({.kind = "socket", .id = request_.event->connection});
    if (kind == obs::RequestKind::alarm) return out.add({"alarm"});
    if (request_.is_delivery())
      return out.add({request_.schedule.empty() ? "job" : "schedule",
                      http::percent_decode(metadata.sender).value_or(""), request_.schedule,
                      metadata.delivery});
    if (is_from_handler_) return out.add({"handler"});
    if (request_.is_own()) return out.add({"ringside"});  // such as an adapter's timer
    out.add({.kind = "client", .name = metadata.client});
  }

  const TimingStage& timing_;
  bool is_served_here_ = false;
  bool sets_value_ = false;  // the committed change writes a value, rather than deleting or keeping it
  bool was_sent_to_app_ = false;
  bool is_from_handler_ = false;
  bool awaits_store_ = false;  // the store hasn't confirmed effects_
  obs::TurnResult result_;
  obs::TurnLinks effects_;
};

// Writes the access log line for a delivery or a ConnectionEvent, at the member that starts the
// request. Client requests are logged by ClientRequest instead, because many of them never get an exchange.
class InternalRequestLogStage final : public Stage {
 public:
  using Stage::Stage;

  // Called first, with where the request came from.
  void on_source(RequestSource source) override {
    record_ = context_.access_log.begin(request_.http(), nullptr, context_.rng);
    if (!record_) return;
    const routes::Table& routes = context_.routes.back();
    AccessRecord::Subject& subject = record_->subject;
    subject.kind = request_.kind();
    subject.key = {request_.key, routes.may_be_secret(request_.key)};
    subject.sender = {std::string(source.internal_request->sender),
                      routes.may_be_secret(source.internal_request->sender)};
    subject.request_id = request_.metadata.request_id;
    if (subject.kind != obs::RequestKind::alarm) subject.message_id = request_.metadata.delivery;
    if (request_.event) subject.connection = request_.event->connection;
    record_->request_body(source.internal_request->body.size());
    how_ended_ = AccessRecord::End::cut;
  }

  Next on_response(Response& response) override {
    if (record_) record_->reply(response.head);
    how_ended_ = AccessRecord::End::whole;
    return Next::go;
  }

  // Called when ringside sends an error of its own, or aborts the response.
  void on_error(int status, std::string_view name) override {
    if (record_ && status != 0) record_->fail(status, name);
    how_ended_ = status != 0 ? AccessRecord::End::whole : AccessRecord::End::cut;
  }

  // Called when the request has ended.
  void on_end() override {
    if (record_) record_->reply_body(exchange_.reply_bytes());
    context_.access_log.end(record_, how_ended_);
  }

 private:
  std::unique_ptr<AccessRecord> record_;  // null: this request was not sampled
  AccessRecord::End how_ended_ = AccessRecord::End::cut;
};

}  // namespace ringside::worker
