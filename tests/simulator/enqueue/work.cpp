// Jobs that an app enqueues with SQL. The simulated store is a file, so this inserts the rows as ringside_send() would.
// A job that is imported twice arrives under two message ids.
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

constexpr std::string_view enqueued_path = "/enqueued";

class EnqueueWork final : public FeatureWork {
 public:
  using FeatureWork::FeatureWork;

  void begin_load() override {
    if (!plan_.has(Work::enqueue)) return;
    for (int i = 0; i < 3; ++i) begin(between(rng_, Plan::load_begins, Plan::load_ends));
  }

  void meet(const Fault& fault) override {
    if (plan_.has(Work::enqueue)) begin(fault.at - between(rng_, 0s, 2s));
  }

  std::optional<HttpMessage> handle(const HttpMessage& request) override {
    if (request.target != enqueued_path) return std::nullopt;
    Job& job = jobs_.at(std::stoul(request.body));
    const std::string id = request.field("ringside-message-id");
    if (!job.message_id.empty() && job.message_id != id)
      clients_.report("imported_twice", job.key, "job " + request.body + " has two message ids");
    job.message_id = id;
    for (const Job& other : jobs_)
      if (other.key == job.key && other.committed < job.called && other.message_id.empty())
        clients_.report("job_overtaken", job.key,
                        "job " + request.body + " has arrived before an earlier one");
    return HttpMessage{.status = 200};
  }

  std::optional<Violation> owed() override {
    for (const Job& job : jobs_)
      if (job.message_id.empty())
        return Violation{"enqueued_job_lost", job.key, job.called, "a job has not arrived"};
    return std::nullopt;
  }

 private:
  struct Job {
    std::string key;
    Time called, committed = forever;
    std::string message_id{};  // empty: it hasn't arrived
  };

  void begin(Time at) {
    clients_.begin_at(at, 2, [this](Clients&, const std::string& key) {
      for (int i = 0; i < 10; ++i) {
        clients_.start([this, key] { run_transaction(key); });
        sleep(between(rng_, 0s, 600ms));
      }
    });
  }

  // Some transactions are slow, and so commit after later ones.
  void run_transaction(const std::string& key) {
    static const std::string insert =
        "INSERT INTO ringside_enqueued (key, slice, number, sent_at, effect, body) VALUES ($1, $2, $3, $4, "
        "$5, $6)";
    const std::int64_t number = std::ssize(jobs_);
    Job& job = jobs_.emplace_back(Job{key, now()});
    if (rng_.chance(1, 3)) sleep(between(rng_, 0s, 3s));
    const std::string effect =
                          R"({"send": ")" + key + R"(", "path": ")" + std::string(enqueued_path) + R"("})",
                      body = std::to_string(number);
    const std::int64_t sent_at = store::millis(std::chrono::floor<Millis>(std::chrono::system_clock::now()));
    cluster_.modify(
        {insert, {key, ring::slice_of(key), number, sent_at, store::Bytes{effect}, store::Bytes{body}}});
    job.committed = now();
  }

  std::deque<Job> jobs_;
};

[[maybe_unused]] const bool has_enqueue = add_feature(Work::enqueue, {start_work<EnqueueWork>, {}});

}  // namespace
}  // namespace ringside::simulator
