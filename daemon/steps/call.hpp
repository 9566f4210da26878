// Serves /v1/steps/{key}/{id}/{name}, by which a job's handler records and looks up the results of its steps. A GET without a name lists the steps, which shows how far a job has got.
//
// A PUT is committed on its own, because it must survive when the job's attempt fails. It only responds once the
// result is in the store, so a GET needs nothing but the store. An attempt that has timed out can't record any more, because it could overwrite a result on which its successor has built.
#pragma once

#include "daemon/steps/model/steps.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::steps {

inline constexpr std::string_view steps_path = "/v1/steps";

class StepCall final : public worker::KeyCall {
 public:
  explicit StepCall(worker::HttpExchange& owner) : KeyCall(owner), row_edit_(context_, handoff_test()) {}

 private:
  void start(const worker::IncomingRequest&, bool end) override;
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  void cancel() override;

  void list();
  void look_up();
  void record();
  [[nodiscard]] std::optional<api::Problem> refusal_of(const keys::StateSnapshot&) const;

  Step step_;
  bool awaits_body_ = false;
  std::optional<api::Problem> refusal_;  // why the latest edit has changed nothing
  worker::RowEdit row_edit_;
};

}  // namespace ringside::steps
