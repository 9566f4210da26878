// Lets clients of the API follow the log (GET /v1/logs): the last lines, then new ones, at a level that the
// reader chooses. Each reader has a bounded queue. When it is full, the oldest lines are dropped and their
// count is reported. Thread-safe; logging never waits for a reader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "daemon/obs/log.hpp"

namespace ringside::obs {

struct LogQueue;

class LogTap {
 public:
  // The queue starts with the lines of recent_log(). `wake` is called when the queue becomes non-empty. It
  // runs under the log's mutex (on the log thread or in this constructor), so it must only post work.
  LogTap(Level least, std::function<void()> wake);
  ~LogTap();  // `wake` is not called after destruction
  LogTap(const LogTap&) = delete;
  LogTap& operator=(const LogTap&) = delete;

  struct Taken {
    std::string text;        // whole lines, each with its newline
    std::uint64_t lost = 0;  // number of lines dropped before `text`
  };
  // Removes and returns the oldest queued lines, up to about `room` bytes.
  [[nodiscard]] Taken take(std::size_t room);

 private:
  std::shared_ptr<LogQueue> queue_;  // null if the log was not started
};

// Returns those of the last limits::log_lines_kept lines that have level `least` or higher. Lines whose level
// was disabled when they were logged are not included.
[[nodiscard]] std::string recent_log(Level least);

// The media type of log lines: "application/x-ndjson" if stderr gets JSON, else "text/plain; charset=utf-8".
[[nodiscard]] std::string_view log_content_type() noexcept;
// Formats a log line that tells a slow reader how many lines were dropped at this point of its stream.
[[nodiscard]] std::string lines_lost_notice(std::uint64_t lines);

// The simulator's replacement for start_log(). `output` receives each line as text, on the thread that logged
// it.
void divert_log(Level, std::function<void(std::string_view line)> output);

}  // namespace ringside::obs
