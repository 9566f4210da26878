// The access log record of one request. It is collected while the request is in flight, and written as a
// single line when the request ends. The owner and the serving member are read from the response headers, so
// the log and the client see the same values.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"
#include "daemon/net/write_batch.hpp"
#include "daemon/obs/recent_turns.hpp"
#include "daemon/worker/request/client.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class AccessRecord {
 public:
  struct Key {
    std::string bytes{};     // empty: no key
    bool is_secret = false;  // log only the key's hash, which `ringside lookup` also shows
  };
  // Details that aren't in the request's headers. Empty values are omitted from the log line.
  struct Subject {
    obs::RequestKind kind = obs::RequestKind::request;
    Key key{}, sender{};
    std::string message_id{}, connection{}, request_id{};  // `connection` is logged as "socket"
  };

  // For a request that could not be parsed, pass a head with an empty method. Pass a null client for a
  // request that this member generated itself.
  AccessRecord(const http::RequestHead&, const Client*, Instant now);

  Subject subject;

  void request_body(std::size_t bytes) { bytes_in_ += bytes; }  // counts bytes of the request body
  void reply(const http::ResponseHead&);          // records the response's status and routing headers
  void fail(int status, std::string_view error);  // call instead of reply()
  void reply_body(std::size_t bytes) { bytes_out_ += bytes; }  // counts bytes of the response body

  enum class End : std::uint8_t { whole, cut };  // cut: one side disconnected before the end
  // Appends the record to `line`, without a line break.
  void write(config::AccessLogFormat, End, WallTime, Instant now, std::string& line) const;

 private:
  // The request target, with secrets removed.
  [[nodiscard]] std::string redacted_target() const;
  void write_json(End, WallTime, Instant now, std::string& line) const;
  void write_common(WallTime, std::string& line) const;

  Instant began_at_;
  std::string client_, method_, target_, host_, version_;
  std::string_view listener_;
  int status_ = 0;  // 0: there was no response
  std::uint64_t bytes_in_ = 0, bytes_out_ = 0;
  std::string owner_, served_by_, hops_, attempts_, error_;
};

// Collects a worker's log lines, and passes them to obs::write_access_log() once per event loop iteration.
class AccessLog final : public net::Flushable {
 public:
  AccessLog(const config::Config&, net::WriteBatch&);

  [[nodiscard]] bool is_on() const { return !config_.observability.access_log.file.empty(); }
  // Returns null if there is no access log, or if sampling skips this request.
  std::unique_ptr<AccessRecord> begin(const http::RequestHead&, const Client*, Rng&) const;
  // Queues the record's log line and resets the pointer. Does nothing if the pointer is null.
  void end(std::unique_ptr<AccessRecord>&, AccessRecord::End);
  void flush() override;

 private:
  const config::Config& config_;
  net::WriteBatch& batch_;
  std::string lines_;
};

}  // namespace ringside::worker
