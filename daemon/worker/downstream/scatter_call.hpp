// Implements POST /v1/scatter, which fans one request out to many apps. Each app is called through an
// HttpExchange, and its response becomes one line of the output. Memory is bounded because only one response
// at a time is written to the client, while the others pause when their buffers are full.
#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "daemon/api/scatter.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

class ScatterCall {
 public:
  // `client` and the request's Client must outlive this object.
  ScatterCall(Context&, Downstream& client, const ApiRequest&, std::shared_ptr<const api::Scatter>);
  ~ScatterCall();
  ScatterCall(const ScatterCall&) = delete;
  ScatterCall& operator=(const ScatterCall&) = delete;

  void drained() { schedule_step(); }  // the client's connection has room for more output
  void cancel();                       // the client is gone
  // Aborts the subrequests of the kind that the Cut selects, for example at shutdown.
  void cut(Cut);

 private:
  // The request to one app.
  class Subrequest;
  enum class Phase : unsigned char {
    gathering,  // the response headers are withheld until min_coverage apps have responded
    answering,
    past_deadline,  // the apps' deadline has passed; the client may still read the output
    over,
  };

  void schedule_step();
  void step();  // starts subrequests and writes whatever output is ready
  void start_subrequests();
  void on_deadline();
  void end();  // stops the timer and all subrequests

  [[nodiscard]] std::size_t count_responding() const;
  [[nodiscard]] std::size_t count_failed() const;
  // Sends the response headers once min_coverage is reached, or an error once it is out of reach.
  void send_head_or_fail();
  void send_head();
  void fail_low_coverage();

  void write_lines();
  [[nodiscard]] std::size_t output_room() const;
  [[nodiscard]] bool choose_next_line();       // sets writing_; returns false if no line can begin
  [[nodiscard]] bool continue_current_line();  // returns false if it made no progress
  // Writes a timeout line for each target that was not called before the deadline.
  void write_uncalled_targets();
  void finish_response();

  Context& context_;
  Downstream& client_;
  const Client& caller_;
  std::string authority_;
  ApiRequest::TraceFields trace_fields_;
  bool takes_trailers_;
  std::shared_ptr<const api::Scatter> scatter_;
  Phase phase_ = Phase::gathering;
  Instant deadline_;
  std::size_t next_target_ = 0;                           // index of the next target to call
  std::vector<std::unique_ptr<Subrequest>> subrequests_;  // one per concurrent call; reused
  std::deque<Subrequest*> ready_to_write_;                // finished subrequests whose line has not begun
  Subrequest* writing_ = nullptr;                         // the subrequest whose line is being written
  std::size_t succeeded_lines_ = 0, failed_lines_ = 0;    // finished lines, by outcome
  std::string out_;                                       // output not yet given to the client
  std::shared_ptr<bool> is_step_posted_ = std::make_shared<bool>(false);  // step() has been posted
  net::Timer timer_;
};

}  // namespace ringside::worker
