// Implements POST /v1/scatter, which sends one request to many targets (members or keys) and writes one line
// of output for each. An exchange (HttpExchange) routes each of these subrequests.
#include "daemon/worker/downstream/scatter_call.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <optional>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"

namespace ringside::worker {

// The request to one app. It only records the events of its HttpExchange, because an exchange must not be
// ended or restarted from its own callbacks.
class ScatterCall::Subrequest final : public Downstream {
 public:
  enum class State : unsigned char {
    idle,
    awaiting_response,
    refused,    // a ringside has sent an error, whose body is still arriving
    receiving,  // the response headers have arrived
    completed,
    broken,  // the response was truncated
    failed,  // the request has ended without a response from the app
  };

  explicit Subrequest(ScatterCall& call) : call_(call), exchange_(call.context_, *this) {}

  void start(const std::string& target);
  void expire();
  void leave() { exchange_.leave(); }  // abandons the request
  void reset_for_reuse();
  void cut(Cut what) { exchange_->cut(what); }  // aborts the request if `what` selects it

  [[nodiscard]] State state() const { return state_; }
  [[nodiscard]] bool is_buffer_full() const {
    return state_ == State::receiving && free_buffer_space(reply_backlog()) == 0;
  }
  enum class Written : unsigned char { nothing, some, all };
  [[nodiscard]] Written write(std::string& out);  // appends more of this app's output line

  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view data) override {
    buffer_ += data;
    call_.schedule_step();
  }
  void send_reply_end(const http::Trailers&) override {
    end_in_state(state_ == State::refused ? State::failed : State::completed);
  }
  void abort_reply() override {
    if (state_ == State::awaiting_response) error_ = api::row(api::Code::app_error).name;
    end_in_state(state_ == State::receiving ? State::broken : State::failed);
  }
  [[nodiscard]] std::size_t reply_backlog() const override { return buffer_.size() - consumed_bytes_; }
  // The exchange has room for more of the request body.
  void more_body() override { exchange_.send_body(unsent_body_); }

 private:
  void end_in_state(State);
  [[nodiscard]] api::Asked line_target() const { return {member_, key_}; }
  void begin_line(std::string& out);
  void consume_buffer(std::size_t bytes);

  ScatterCall& call_;
  State state_ = State::idle;
  std::string member_, key_, content_type_;
  bool has_content_encoding_ = false;  // the body has a Content-Encoding
  int status_ = 0;
  std::string error_;               // ringside's error code, if the request failed
  std::string buffer_;              // the response body
  std::size_t consumed_bytes_ = 0;  // bytes at the start of buffer_ that are already written
  std::string_view unsent_body_;    // the rest of the request body
  std::optional<api::ScatterLineWriter> line_;
  ExchangeHandle exchange_;
};

void ScatterCall::Subrequest::start(const std::string& target) {
  const api::Scatter& scatter = *call_.scatter_;
  state_ = State::awaiting_response;
  (scatter.by_key ? key_ : member_) = target;
  const auto left = std::chrono::duration_cast<Millis>(call_.deadline_ - Clock::now());
  const std::string timeout = print_duration(std::max(left, Millis(1)));
  http::RequestHead head;
  head.method = scatter.method;
  head.target = scatter.path;
  head.authority = call_.authority_;
  for (const auto& [name, value] : scatter.headers) head.fields.push_back({name, value});
  if (!http::find(head.fields, http::Name::traceparent))
    for (const auto& [name, value] : call_.trace_fields_) head.fields.push_back({name, value});
  head.fields.push_back({"Ringside-Timeout", timeout});
  if (!scatter.body.empty() || !http::is_safe(scatter.method))
    head.framing = {http::BodyKind::length, scatter.body.size()};
  Route route;
  route.kind = scatter.by_key ? Route::Kind::key : Route::Kind::node;
  route.key = key_;
  route.node = member_;
  route.target = scatter.path;
  route.upgrades = Upgrades::none;
  unsent_body_ = scatter.body;
  exchange_->start_from_client(head, route, call_.caller_, scatter.body.empty());
  more_body();
}

void ScatterCall::Subrequest::send_reply(const http::ResponseHead& head, bool end) {
  const auto error = http::find(head.fields, http::Name::ringside_error);
  state_ = error ? State::refused : State::receiving;
  error_ = error.value_or("");
  status_ = head.status;
  content_type_ = http::find(head.fields, http::Name::content_type).value_or("");
  has_content_encoding_ = http::find(head.fields, http::Name::content_encoding).has_value();
  if (!key_.empty())
    member_ = http::find(head.fields, error ? "ringside-owner" : "ringside-served-by").value_or("");
  if (end) return send_reply_end({});
  call_.schedule_step();
}

void ScatterCall::Subrequest::end_in_state(State state) {
  state_ = state;
  if (call_.writing_ != this) call_.ready_to_write_.push_back(this);
  call_.schedule_step();
}

// Called at the scatter call's deadline. Ends this subrequest's request if it is still in flight.
void ScatterCall::Subrequest::expire() {
  if (state_ != State::awaiting_response && state_ != State::refused && state_ != State::receiving) return;
  leave();
  if (line_) return end_in_state(State::broken);
  error_ = api::row(api::Code::timeout).name;
  buffer_.clear();
  end_in_state(State::failed);
}

void ScatterCall::Subrequest::reset_for_reuse() {
  state_ = State::idle;
  member_.clear();
  key_.clear();
  buffer_.clear();
  consumed_bytes_ = 0;
  line_.reset();
}

// --- the output line of one subrequest

void ScatterCall::Subrequest::begin_line(std::string& out) {
  using Form = api::ScatterLineWriter::Form;
  const bool text = !has_content_encoding_ && api::is_text(content_type_, buffer_);
  line_.emplace(line_target(), status_, content_type_, text ? Form::text : Form::base64, out);
}

void ScatterCall::Subrequest::consume_buffer(std::size_t bytes) {
  consumed_bytes_ += bytes;
  if (2 * consumed_bytes_ >= buffer_.size()) buffer_.erase(0, std::exchange(consumed_bytes_, 0));
}

ScatterCall::Subrequest::Written ScatterCall::Subrequest::write(std::string& out) {
  if (state_ == State::failed) {
    out += api::failure_line(line_target(), error_, buffer_);
    return Written::all;
  }
  if (!line_) begin_line(out);
  const auto piece = std::string_view(buffer_).substr(consumed_bytes_, limits::scatter_piece_bytes);
  const bool progress = !piece.empty();
  line_->add(piece, out);
  consume_buffer(piece.size());
  if (state_ == State::receiving) {
    if (progress) exchange_->reply_drained();
    return progress ? Written::some : Written::nothing;
  }
  if (reply_backlog() > 0) return Written::some;
  line_->end(state_ == State::broken, out);
  return Written::all;
}

// --- the whole call

ScatterCall::ScatterCall(Context& context, Downstream& client, const ApiRequest& request,
                         std::shared_ptr<const api::Scatter> scatter)
    : context_(context),
      client_(client),
      caller_(request.client()),
      authority_(request.authority()),
      trace_fields_(request.trace_fields()),
      takes_trailers_(request.takes_trailers()),
      scatter_(std::move(scatter)),
      deadline_(Clock::now() + scatter_->timeout),
      timer_(context.timers, [this] { on_deadline(); }) {
  timer_.at(deadline_);
  schedule_step();
}

ScatterCall::~ScatterCall() = default;

void ScatterCall::schedule_step() {
  if (std::exchange(*is_step_posted_, true)) return;
  boost::asio::post(context_.io, [this, weak = std::weak_ptr(is_step_posted_)] {
    const auto is_posted = weak.lock();
    if (!is_posted) return;
    *is_posted = false;
    step();
  });
}

void ScatterCall::step() {
  if (phase_ == Phase::gathering || phase_ == Phase::answering) start_subrequests();
  if (phase_ == Phase::gathering) send_head_or_fail();
  if (phase_ != Phase::over) write_lines();
}

void ScatterCall::start_subrequests() {
  const auto& targets = scatter_->targets;
  for (std::size_t i = 0; i < limits::scatter_at_once && next_target_ < targets.size(); ++i) {
    if (i == subrequests_.size()) subrequests_.push_back(std::make_unique<Subrequest>(*this));
    if (subrequests_[i]->state() == Subrequest::State::idle) subrequests_[i]->start(targets[next_target_++]);
  }
}

void ScatterCall::on_deadline() {
  if (phase_ == Phase::past_deadline) {
    end();
    return client_.abort_reply();
  }
  if (phase_ == Phase::gathering) send_head_or_fail();
  if (phase_ == Phase::gathering) return fail_low_coverage();
  if (phase_ == Phase::over) return;
  phase_ = Phase::past_deadline;
  timer_.after(limits::scatter_read_time);
  for (const auto& subrequest : subrequests_) subrequest->expire();
  schedule_step();
}

void ScatterCall::cancel() {
  end();
}

void ScatterCall::end() {
  phase_ = Phase::over;
  timer_.cancel();
  for (const auto& subrequest : subrequests_) subrequest->leave();
}

void ScatterCall::cut(Cut what) {
  for (const auto& subrequest : subrequests_) subrequest->cut(what);
  if (what == Cut::all) timer_.after({});  // expires the deadline now, so that no further app is called
}

// --- the response headers for the client

std::size_t ScatterCall::count_responding() const {
  return succeeded_lines_ +
         static_cast<std::size_t>(std::ranges::count_if(subrequests_, [](const auto& subrequest) {
           return subrequest->state() == Subrequest::State::receiving ||
                  subrequest->state() == Subrequest::State::completed;
         }));
}

std::size_t ScatterCall::count_failed() const {
  return failed_lines_ +
         static_cast<std::size_t>(std::ranges::count_if(subrequests_, [](const auto& subrequest) {
           return subrequest->state() == Subrequest::State::broken ||
                  subrequest->state() == Subrequest::State::failed;
         }));
}

void ScatterCall::send_head_or_fail() {
  if (count_responding() >= scatter_->min_coverage) return send_head();
  if (scatter_->targets.size() - count_failed() < scatter_->min_coverage) fail_low_coverage();
}

void ScatterCall::send_head() {
  phase_ = Phase::answering;
  const std::string asked = std::to_string(scatter_->targets.size());
  http::ResponseHead head;
  head.status = 200;
  head.framing.kind = http::BodyKind::chunked;
  head.fields.push_back({"Content-Type", "application/x-ndjson"});
  head.fields.push_back({"Ringside-Asked", asked});
  client_.send_reply(head, false);
}

void ScatterCall::fail_low_coverage() {
  const std::string detail = std::to_string(count_responding()) + " of " +
                             std::to_string(scatter_->targets.size()) +
                             " apps responded, but min_coverage is " + std::to_string(scatter_->min_coverage);
  end();
  send_whole(client_, api::render({.code = api::Code::low_coverage, .detail = detail}), false);
}

// --- the response body: one line for each target

void ScatterCall::write_lines() {
  while (output_room() > 0 && (writing_ != nullptr || choose_next_line()) && continue_current_line()) {
  }
  if (phase_ == Phase::gathering) return;
  if (phase_ == Phase::past_deadline) write_uncalled_targets();
  if (succeeded_lines_ + failed_lines_ == scatter_->targets.size()) return finish_response();
  if (!out_.empty()) client_.send_reply_body(std::exchange(out_, {}));
}

std::size_t ScatterCall::output_room() const {
  if (phase_ != Phase::gathering) return free_buffer_space(client_.reply_backlog() + out_.size());
  return limits::scatter_kept_bytes - std::min(limits::scatter_kept_bytes, out_.size());
}

// Chooses the subrequest whose line is written next. Complete responses come first, because a response that
// is still arriving could stall in the middle of its line and block all others.
bool ScatterCall::choose_next_line() {
  if (!ready_to_write_.empty()) {
    writing_ = ready_to_write_.front();
    ready_to_write_.pop_front();
  } else if (phase_ != Phase::gathering) {
    const auto full = std::ranges::find_if(
        subrequests_, [](const auto& subrequest) { return subrequest->is_buffer_full(); });
    if (full != subrequests_.end()) writing_ = full->get();
  }
  return writing_ != nullptr;
}

bool ScatterCall::continue_current_line() {
  const auto written = writing_->write(out_);
  if (written != Subrequest::Written::all) return written == Subrequest::Written::some;
  ++(writing_->state() == Subrequest::State::completed ? succeeded_lines_ : failed_lines_);
  std::exchange(writing_, nullptr)->reset_for_reuse();
  schedule_step();  // the freed subrequest can now call the next target
  return true;
}

void ScatterCall::write_uncalled_targets() {
  const auto& targets = scatter_->targets;
  for (; writing_ == nullptr && next_target_ < targets.size() && output_room() > 0;
       ++next_target_, ++failed_lines_) {
    const std::string& target = targets[next_target_];
    const auto asked = scatter_->by_key ? api::Asked{{}, target} : api::Asked{target, {}};
    out_ += api::failure_line(asked, api::row(api::Code::timeout).name, {});
  }
}

void ScatterCall::finish_response() {
  const std::size_t asked = scatter_->targets.size();
  out_ += api::coverage_line(succeeded_lines_, asked);
  end();
  subrequests_.clear();
  client_.send_reply_body(out_);
  const std::string coverage = api::coverage(succeeded_lines_, asked);
  client_.send_reply_end(takes_trailers_ ? http::Trailers{{"Ringside-Coverage", coverage}}
                                         : http::Trailers{});
}

}  // namespace ringside::worker
