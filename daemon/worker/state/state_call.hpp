// Serves /v1/state/{key} at the node that owns the key. The call takes no turn, because an app may make it
// while already holding that key's turn. The change then becomes part of that turn (stages/state_api.hpp).
//
// A turn is the exclusive right to handle a request for a key.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/query.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/purge.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::worker {

class StateCall final : public KeyCall {
 public:
  explicit StateCall(HttpExchange& owner) : KeyCall(owner), row_edit_(context_, handoff_test()) {}

  // Without a key the call lists the keys that have state or alarms.
  void start(const IncomingRequest&, bool end) override;

  void send_body(std::string_view) override;      // checks the size of the body so far
  void send_end(const http::Trailers&) override;  // runs the call, now that its body is complete
  void cancel() override;
  void explain_timeout(api::Problem&) const override;

 private:
  enum class Method : std::uint8_t { get, head, put, remove, erase };
  struct Erased {
    keys::Version version;
    std::int64_t undelivered;
  };

  [[nodiscard]] static Result<Method, api::Problem> method_of(const http::RequestHead&);
  void start_row_edit();
  // Returns true if it has responded with a value that was set earlier in the same turn.
  [[nodiscard]] bool try_reply_from_turn();
  [[nodiscard]] std::optional<keys::Change> make_change(const keys::StateSnapshot&);
  [[nodiscard]] bool is_write() const { return method_ != Method::get && method_ != Method::head; }
  // Checks If-Match and If-None-Match.
  [[nodiscard]] bool meets_preconditions(const keys::StateSnapshot&) const;
  // Whether the calling handler is a read that has seen a state which has changed since.
  [[nodiscard]] bool has_outdated_caller() const;
  // `undelivered` is the number of the key's outgoing messages that were still pending, which an erasure
  // reports.
  void reply_changed(keys::Version, std::int64_t undelivered);
  // Call when a change is stored.
  void finish_change(keys::Version, std::int64_t undelivered);
  void purge_rows();
  void reply_with_result(const keys::StateSnapshot&, keys::Version);
  void reply_with(int status, std::string body, std::string_view type, keys::Version);
  void reply_with_list(std::string_view target);

  Method method_ = Method::get;
  std::string key_, call_chain_, span_, content_type_, if_match_, if_none_match_;
  Millis lifetime_{};
  std::optional<WallTime> alarm_;
  bool precondition_failed_ = false;  // the state fails If-Match or If-None-Match
  std::string etag_;
  std::uint64_t transaction_id_ = 0;  // transaction id of the turn that the call is part of; 0: none
  keys::StateSnapshot snapshot_;      // cleared when the edit ends, as this object outlives its request
  // The value came from a possibly stale cache, because the store is unavailable.
  bool is_unchecked_ = false;
  RowEdit row_edit_;
  // The result of an erasure that is stored, while its data is being removed. It is shared so that a late callback
  // from the control thread can tell that its call has ended.
  std::shared_ptr<Erased> erased_;
  std::unique_ptr<Purge> purge_;  // null until an erasure needs it
};

[[nodiscard]] std::span<const Endpoint> core_endpoints();
// Stands for all calls of an adapter, which serves the API of another runtime. The adapter's own stage serves
// them, and a member without that adapter refuses them.
extern const Endpoint adapter_endpoint;

}  // namespace ringside::worker
