// spdlog transports the finished lines through a bounded queue. One thread writes them to stderr and passes
// them to readers (log_tap.hpp). A line is formatted before it is queued, so its timestamp is that of the
// event, not of the write. The access log (access_log.hpp) has a queue and a thread of its own.
#include "daemon/obs/log.hpp"

#include <spdlog/async.h>
#include <spdlog/async_logger.h>
#include <spdlog/details/file_helper.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/sinks/stdout_sinks.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/obs/access_log.hpp"
#include "daemon/obs/log_line.hpp"
#include "daemon/obs/log_tap.hpp"

namespace ringside::obs {

// Lines that wait for one reader of GET /v1/logs. Guarded by the mutex of TapSink.
struct LogQueue {
  Level least;
  std::function<void()> wake;
  std::deque<std::string> lines{};
  std::uint64_t lost = 0;

  void add(const std::string& line) {
    if (lines.size() >= limits::log_stream_lines) {
      lines.pop_front();
      ++lost;
    }
    lines.push_back(line);
    if (lines.size() == 1 && wake) wake();
  }
};

namespace {

constexpr std::size_t queue_capacity = 1024;
constexpr int level_off = static_cast<int>(Level::error) + 1;

spdlog::level::level_enum to_spdlog_level(Level level) {
  return static_cast<spdlog::level::level_enum>(level);
}
static_assert(static_cast<int>(spdlog::level::trace) == static_cast<int>(Level::trace) &&
              static_cast<int>(spdlog::level::err) == static_cast<int>(Level::error));

// Lines below stderr_level go only to readers of GET /v1/logs, not to stderr.
std::atomic<int> least{level_off};         // lowest level that stderr or any reader wants
std::atomic<int> stderr_level{level_off};  // lowest level that goes to stderr

// Keeps the most recent log lines, and a queue of unread lines for each reader of GET /v1/logs.
class TapSink final : public spdlog::sinks::base_sink<std::mutex> {
 public:
  void add(const std::shared_ptr<LogQueue>& tap) {
    const std::lock_guard lock(mutex_);
    taps_.push_back(tap);
    update_level();
    for (const auto& [level, line] : recent_lines_)
      if (level >= tap->least) tap->add(line);
  }

  void remove(const std::shared_ptr<LogQueue>& tap) {
    const std::lock_guard lock(mutex_);
    std::erase(taps_, tap);
    tap->wake = nullptr;
    update_level();
  }

  LogTap::Taken take(LogQueue& tap, std::size_t room) {
    const std::lock_guard lock(mutex_);
    LogTap::Taken taken{{}, std::exchange(tap.lost, 0)};
    while (!tap.lines.empty() && taken.text.size() < room) {
      taken.text += tap.lines.front();
      tap.lines.pop_front();
    }
    return taken;
  }

  std::string recent(Level from) {
    const std::lock_guard lock(mutex_);
    std::string text;
    for (const auto& [level, line] : recent_lines_)
      if (level >= from) text += line;
    return text;
  }

  void set_level(Level level) {
    const std::lock_guard lock(mutex_);
    stderr_level.store(static_cast<int>(level), std::memory_order_relaxed);
    update_level();
  }

 private:
  void update_level() {
    int wanted = stderr_level.load(std::memory_order_relaxed);
    for (const auto& tap : taps_) wanted = std::min(wanted, static_cast<int>(tap->least));
    least.store(wanted, std::memory_order_relaxed);
  }

  void sink_it_(const spdlog::details::log_msg& message) override {
    const auto level = static_cast<Level>(message.level);
    std::string line(message.payload.data(), std::min(message.payload.size(), limits::log_line_bytes));
    line += '\n';
    for (const auto& tap : taps_)
      if (level >= tap->least) tap->add(line);
    if (recent_lines_.size() >= limits::log_lines_kept) recent_lines_.pop_front();
    recent_lines_.emplace_back(level, std::move(line));
  }
  void flush_() override {}

  std::deque<std::pair<Level, std::string>> recent_lines_;
  std::vector<std::shared_ptr<LogQueue>> taps_;
};

class FileSink final : public spdlog::sinks::base_sink<std::mutex> {
 public:
  explicit FileSink(const std::string& path) { file_.open(path); }
  void reopen() { reopen_ = true; }

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    if (reopen_.exchange(false)) file_.reopen(false);
    spdlog::memory_buf_t lines;
    formatter_->format(message, lines);
    file_.write(lines);
    file_.flush();  // cheap enough, because one message holds all lines of an event loop iteration
  }
  void flush_() override { file_.flush(); }

  spdlog::details::file_helper file_;
  std::atomic<bool> reopen_{false};
};

// Counts failed writes of the access log. Logs the first one, then at most one a minute, because the main log
// is often on the same full disk.
class AccessLogFailures {
 public:
  void add(const std::string& cause) {  // called on the access log's writer thread
    ++count_;
    const auto now = std::chrono::steady_clock::now();
    if (last_logged_at_ && now - *last_logged_at_ < std::chrono::minutes(1)) return;
    last_logged_at_ = now;
    log(Level::error, "access_log_not_written",
        {{"cause", cause}, {"writes", static_cast<std::int64_t>(count_.load())}});
  }
  [[nodiscard]] std::uint64_t count() const noexcept { return count_; }  // failures since process start

 private:
  std::atomic<std::uint64_t> count_{0};
  std::optional<std::chrono::steady_clock::time_point> last_logged_at_;
};
AccessLogFailures access_log_failures;

// A bounded queue, and the thread that writes it to the sinks. Destruction writes what is queued.
class AsyncWriter {
 public:
  AsyncWriter(const char* name, spdlog::sinks_init_list sinks) {
    logger_ = std::make_shared<spdlog::async_logger>(name, sinks, pool_,
                                                     spdlog::async_overflow_policy::overrun_oldest);
    logger_->set_pattern("%v");
    logger_->set_level(spdlog::level::trace);  // each sink filters by its own level
  }
  void on_error(spdlog::err_handler handler) { logger_->set_error_handler(std::move(handler)); }
  void write(Level level, std::string_view text) {
    logger_->log(to_spdlog_level(level), spdlog::string_view_t(text));
  }
  [[nodiscard]] std::uint64_t dropped() const { return pool_->overrun_counter(); }

 private:
  // Declared before pool_, so that the logger outlives the pool's thread. Otherwise that thread might be the
  // one to free it, synchronized only by a reference count inside the spdlog library that ThreadSanitizer
  // cannot see.
  std::shared_ptr<spdlog::async_logger> logger_;
  std::shared_ptr<spdlog::details::thread_pool> pool_ =
      std::make_shared<spdlog::details::thread_pool>(queue_capacity, 1);
};

struct Log {
  LineFormat format;
  std::shared_ptr<spdlog::sinks::stderr_sink_mt> stderr_sink =
      std::make_shared<spdlog::sinks::stderr_sink_mt>();
  std::shared_ptr<TapSink> taps = std::make_shared<TapSink>();
  AsyncWriter writer{"ringside", {stderr_sink, taps}};
};

// These pointers need no lock: they change only before the other threads start and after they have ended.
std::unique_ptr<Log> the_log;
std::function<void(std::string_view)> diverted_output;
std::unique_ptr<AsyncWriter> access_log;
std::shared_ptr<FileSink> access_file;  // null: the access log is off or goes to standard output
// Writes dropped by logs that have since been stopped. Kept so that the reported totals never restart at 0.
std::uint64_t dropped_before = 0;
std::uint64_t access_dropped_before = 0;

}  // namespace

void start_log(Level level, bool json) {
  stop_log();
  the_log = std::make_unique<Log>(Log{json ? LineFormat::json : LineFormat::text});
  set_log_level(level);
}

void stop_log() {
  if (!the_log) return;
  least.store(level_off, std::memory_order_relaxed);
  stderr_level.store(level_off, std::memory_order_relaxed);
  dropped_before += the_log->writer.dropped();
  the_log.reset();
}

void divert_log(Level level, std::function<void(std::string_view)> output) {
  diverted_output = std::move(output);
  set_log_level(level);
}

void set_log_level(Level level) {
  if (!the_log) {
    stderr_level.store(static_cast<int>(level), std::memory_order_relaxed);
    return least.store(static_cast<int>(level), std::memory_order_relaxed);
  }
  the_log->stderr_sink->set_level(to_spdlog_level(level));
  the_log->taps->set_level(level);
}

Level log_level() noexcept {
  return static_cast<Level>(stderr_level.load(std::memory_order_relaxed));
}

bool log_enabled(Level level) noexcept {
  return static_cast<int>(level) >= least.load(std::memory_order_relaxed);
}

std::uint64_t log_lines_dropped() noexcept {
  return dropped_before + (the_log ? the_log->writer.dropped() : 0);
}

void log(Level level, std::string_view event, std::initializer_list<KeyValue> pairs) {
  if (!log_enabled(level)) return;
  const auto now = std::chrono::floor<Millis>(std::chrono::system_clock::now());
  if (diverted_output) diverted_output(format_line(LineFormat::text, now, level, event, pairs));
  if (the_log) the_log->writer.write(level, format_line(the_log->format, now, level, event, pairs));
}

LogTap::LogTap(Level from, std::function<void()> wake) {
  if (!the_log) return;
  queue_ = std::make_shared<LogQueue>(LogQueue{from, std::move(wake)});
  the_log->taps->add(queue_);
}

LogTap::~LogTap() {
  if (queue_ && the_log) the_log->taps->remove(queue_);
}

LogTap::Taken LogTap::take(std::size_t room) {
  return queue_ && the_log ? the_log->taps->take(*queue_, room) : Taken{};
}

std::string recent_log(Level from) {
  return the_log ? the_log->taps->recent(from) : std::string();
}

std::string_view log_content_type() noexcept {
  return the_log && the_log->format == LineFormat::json ? "application/x-ndjson"
                                                        : "text/plain; charset=utf-8";
}

std::string lines_lost_notice(std::uint64_t lines) {
  const auto now = std::chrono::floor<Millis>(std::chrono::system_clock::now());
  const auto format = the_log ? the_log->format : LineFormat::text;
  const std::initializer_list<KeyValue> pairs{{"lines", lines},
                                              {"cause", "this reader of /v1/logs is too slow"}};
  return format_line(format, now, Level::warn, "log_lines_lost", pairs) + "\n";
}

Result<void, std::string> start_access_log(const std::string& path) {
  stop_access_log();
  try {
    if (path != "-") access_file = std::make_shared<FileSink>(path);
  } catch (const spdlog::spdlog_ex& error) {
    return "observability.access_log.file: " + std::string(error.what());
  }
  spdlog::sink_ptr sink = access_file;
  if (!sink) sink = std::make_shared<spdlog::sinks::stdout_sink_mt>();
  access_log = std::make_unique<AsyncWriter>("access", spdlog::sinks_init_list{sink});
  access_log->on_error([](const std::string& cause) { access_log_failures.add(cause); });
  return {};
}

void stop_access_log() {
  if (access_log) access_dropped_before += access_log->dropped();
  access_log.reset();
  access_file.reset();
}

void reopen_access_log() {
  if (access_file) access_file->reopen();
}

void write_access_log(std::string_view lines) {
  if (access_log) access_log->write(Level::info, lines);
}

std::uint64_t access_log_writes_dropped() noexcept {
  return access_log_failures.count() + access_dropped_before + (access_log ? access_log->dropped() : 0);
}

}  // namespace ringside::obs
