// The base class for API calls that the key's owner serves without the app. A KeyCall takes the app's place
// as the Upstream, so the call is routed like any other request.
//
// A turn is the exclusive right to handle a request for a key. A call that the app makes during a turn can
// join it, and is then committed together with the app's response.
#pragma once

#include <cstddef>
#include <string>

#include "daemon/api/query.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/state/row_edit.hpp"
#include "daemon/worker/state/store_query.hpp"

namespace ringside::worker {

// The turn and trace that a call belongs to. The string views must remain valid until the call ends.
struct CallScope {
  // Identifies the turn that the call joins; 0: the call is committed separately.
  std::uint64_t transaction_id = 0;
  std::string_view key{};             // the key of that turn
  keys::Transaction::Of of{};         // the kind of request that the turn handles
  std::string_view span{};            // the call's span at this node, as a traceparent; empty: none
  obs::TurnResult* result = nullptr;  // receives the outcome for the key's list of recent turns
  obs::TurnLinks* effects = nullptr;  // likewise for the call's effects
};

// Returns the deduplication id for the call's current attempt. The id is empty for reads, and for calls that
// have not been forwarded.
[[nodiscard]] keys::OwnCallId call_id_of(HttpExchange&);

class KeyCall : public Upstream {
 public:
  ~KeyCall() override = default;

  void serve(const CallScope& = {});  // serves the exchange's current attempt
  [[nodiscard]] bool is_active() const { return exchange() != nullptr; }

  // Called when the request has timed out, to say what the call was waiting for.
  virtual void explain_timeout(api::Problem&) const {}

  // The Upstream interface. The request never leaves this process, so nothing is queued and it counts as
  // sent.
  [[nodiscard]] std::size_t body_backlog() const override { return 0; }
  [[nodiscard]] bool sent() const override { return true; }
  void more_reply() override;  // sends as much of the response body as fits
  void send_body(std::string_view) override {}
  void send_end(const http::Trailers&) override {}

 protected:
  explicit KeyCall(HttpExchange& owner) : context_(owner.context()), owner_(owner) {}

  // Called by serve() to begin handling the request. `end` means that the request has no body.
  virtual void start(const IncomingRequest&, bool end) = 0;

  // Returns a function that tells whether the key has moved away and this node has yet to release it.
  [[nodiscard]] std::function<RowEdit::Handoff()> handoff_test();
  [[nodiscard]] bool is_replying() const { return is_replying_; }
  // Sends the response and ends the call. `head` must be complete except for the framing.
  void reply(http::ResponseHead head, std::string body, http::Trailers = {});
  void reply_text(int status, std::string body = {}, std::string_view type = "application/json");
  // Responds with data that the app has stored, with the media type `type`, and these further headers.
  void reply_stored_data(std::string bytes, std::string_view type, std::vector<http::Field> = {});
  void refuse(api::Problem);  // ends the call with this error, or reroutes it if the key has moved
  void respond(Result<api::Response, api::Problem>);  // calls reply() or refuse()
  // Responds with JSON that is read from the store. `query_store` gets the store::Store of server 0, and
  // returns a store::Answer. `render` turns its value into the body. Both run on a store thread, and may
  // outlive the call.
  void reply_page(auto query_store, auto render) {
    const auto read = [=](store::Store& store) -> store::Answer<std::string> {
      const auto found = query_store(store);
      if (!found) return found.error();
      return {boost::system::in_place_value, render(*found)};
    };
    query_.run({}, read, [this](std::string page) { reply_text(200, std::move(page)); });
  }
  [[nodiscard]] const IncomingRequest& request() const { return owner_.request(); }
  // For a call that changes a key, StateApiStage buffers the whole body, up to the size limit for that call.
  [[nodiscard]] const RequestBody& request_body() const { return owner_.request_body(); }
  [[nodiscard]] keys::OwnCallId call_id() const { return call_id_of(owner_); }

  Context& context_;
  CallScope scope_;
  StoreQuery query_{context_, [this](api::Problem problem) { refuse(std::move(problem)); }};

 private:
  // Whether a handler that holds the key's turn may have made this call.
  [[nodiscard]] bool may_come_from_turn() const;

  HttpExchange& owner_;           // the exchange that this call serves
  std::uint64_t view_index_ = 0;  // index of the cluster snapshot that routed the call here
  bool is_replying_ = false;
  std::string reply_body_;
  http::Trailers trailers_;  // must point to string literals
  std::size_t reply_bytes_sent_ = 0;
};

[[nodiscard]] Result<api::Query, api::Problem> query_of(std::string_view target);
[[nodiscard]] Result<int, api::Problem> page_limit(const api::Query&);  // parses a list's `limit` parameter

[[nodiscard]] api::Problem no_store();  // the error for a call that needs state.store
// Returns an error if the key is too long for the store. `encoded` is the key as it appears in Ringside-Key.
[[nodiscard]] std::optional<api::Problem> validate_key(std::string_view encoded);

}  // namespace ringside::worker
