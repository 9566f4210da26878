#include "daemon/worker/request/access_record.hpp"

#include <array>
#include <chrono>
#include <cstdio>
#include <ctime>

#include "daemon/api/key_text.hpp"
#include "daemon/base/hex.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/access_log.hpp"
#include "daemon/obs/log_line.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/worker/request/fields.hpp"
#include "proto/http/names.hpp"

namespace ringside::worker {
namespace {

void append_text_field(std::string& line, std::string_view name, std::string_view value) {
  if (value.empty()) return;
  line.append(",\"").append(name).append("\":");
  obs::append_quoted(line, value);
}

void append_number_field(std::string& line, std::string_view name, std::string_view digits) {
  if (!digits.empty()) line.append(",\"").append(name).append("\":").append(digits);
}

void append_key_field(std::string& line, const std::string& name, const AccessRecord::Key& key) {
  if (key.bytes.empty()) return;
  if (key.is_secret)
    return append_text_field(line, name + "_hash", "0x" + hex(ring::fingerprint32(key.bytes), 8));
  const api::KeyText shown = api::key_text(key.bytes);
  append_text_field(line, name, shown.text);
  if (shown.percent) append_text_field(line, name + "_encoding", "percent");
}

// Appends printable ASCII. Other bytes, quotes and backslashes are escaped.
void append_escaped(std::string& line, std::string_view text) {
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte > 0x1f && byte < 0x7f && c != '"' && c != '\\')
      line += c;
    else
      append_hex(line += "\\x", byte, 2);
  }
}

// Appends the time in the form "10/Oct/2000:13:55:36 +0000".
void append_common_log_time(std::string& line, WallTime time) {
  const std::time_t seconds = std::chrono::system_clock::to_time_t(time);
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  static constexpr std::array<const char*, 12> months = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                                         "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
  std::array<char, 40> text{};
  const int size = std::snprintf(text.data(), text.size(), "%02d/%s/%04d:%02d:%02d:%02d +0000", parts.tm_mday,
                                 months[static_cast<std::size_t>(parts.tm_mon)], parts.tm_year + 1900,
                                 parts.tm_hour, parts.tm_min, parts.tm_sec);
  line.append(text.data(), static_cast<std::size_t>(size));
}

}  // namespace

AccessRecord::AccessRecord(const http::RequestHead& head, const Client* client, Instant now)
    : began_at_(now),
      method_(head.method),
      target_(head.upgrade.empty() ? head.target : head.target.substr(0, head.target.find('?'))),
      host_(head.authority),
      version_(head.method.empty() ? std::string_view() : version_of(head)) {
  if (client == nullptr) return;
  constexpr std::array<std::string_view, 4> listeners{"api", "ingress", "telemetry", config::adapter_name};
  listener_ = listeners[static_cast<std::size_t>(client->listener)];
  client_ = client->address;
}

void AccessRecord::fail(int status, std::string_view error) {
  status_ = status;
  error_ = error;
}

void AccessRecord::reply(const http::ResponseHead& head) {
  status_ = head.status;
  for (const auto& [name, value, known] : head.fields) {
    switch (known) {
      case http::Name::ringside_served_by: served_by_ = value; break;
      case http::Name::ringside_hops: hops_ = value; break;
      case http::Name::ringside_error: error_ = value; break;
      case http::Name::x_request_id: subject.request_id = value; break;
      case http::Name::ringside:
        if (http::equals_ignore_case(name, "ringside-owner")) owner_ = value;
        if (http::equals_ignore_case(name, "ringside-forward-attempts")) attempts_ = value;
        break;
      default: break;
    }
  }
}

// Returns the target with secrets removed. An API request carries its key in the third path segment or in the
// query. A socket's query is never logged, because that is where a browser has to put its token. For upgrade
// requests, the constructor has already dropped the query.
std::string AccessRecord::redacted_target() const {
  const bool hides_key = subject.key.is_secret && target_.starts_with("/v1/") && listener_ == "api";
  if (!hides_key && subject.kind < obs::RequestKind::socket_open) return target_;
  std::string path = target_.substr(0, target_.find('?'));
  if (const std::size_t slash = path.find('/', 4); hides_key && slash != path.npos)
    path.replace(slash + 1, path.find('/', slash + 1) - (slash + 1), "-");
  return path;
}

void AccessRecord::write(config::AccessLogFormat format, End end, WallTime time, Instant now,
                         std::string& line) const {
  switch (format) {
    case config::AccessLogFormat::json: return write_json(end, time, now, line);
    case config::AccessLogFormat::common: return write_common(time, line);
  }
}

void AccessRecord::write_json(End end, WallTime time, Instant now, std::string& line) const {
  line += R"({"ts":")";
  obs::append_time(line, std::chrono::floor<Millis>(time));
  line += '"';
  append_text_field(line, "kind", name_of(subject.kind));
  append_text_field(line, "listener", listener_);
  append_text_field(line, "client", client_);
  append_text_field(line, "http", version_);
  append_text_field(line, "method", method_);
  append_text_field(line, "host", host_);
  append_text_field(line, "target", redacted_target());
  append_key_field(line, "key", subject.key);
  append_key_field(line, "sender", subject.sender);
  append_text_field(line, "message_id", subject.message_id);
  append_text_field(line, "socket", subject.connection);
  append_number_field(line, "status", std::to_string(status_));
  append_number_field(line, "bytes_in", std::to_string(bytes_in_));
  append_number_field(line, "bytes_out", std::to_string(bytes_out_));
  const auto took = std::chrono::duration_cast<std::chrono::microseconds>(now - began_at_).count();
  std::array<char, 32> ms{};
  const int size = std::snprintf(ms.data(), ms.size(), "%lld.%03d", static_cast<long long>(took / 1000),
                                 static_cast<int>(took % 1000));
  append_number_field(line, "took_ms", {ms.data(), static_cast<std::size_t>(size)});
  append_text_field(line, "owner", owner_);
  append_text_field(line, "served_by", served_by_);
  append_number_field(line, "hops", hops_);
  append_number_field(line, "attempts", attempts_);
  append_text_field(line, "error", error_);
  append_text_field(line, "request_id", subject.request_id);
  if (end == End::cut) line += R"(,"cut":true)";
  line += '}';
}

// Common Log Format: host ident authuser date request status bytes. The key takes the place of authuser.
void AccessRecord::write_common(WallTime time, std::string& line) const {
  append_escaped(line, client_.empty() ? "-" : client_);
  const Key& key = subject.key;
  line += " - " + (key.bytes.empty() || key.is_secret ? "-" : http::percent_encode(key.bytes)) + " [";
  append_common_log_time(line, time);
  line += "] \"";
  if (!method_.empty()) {
    append_escaped(line, method_);
    append_escaped(line += ' ', redacted_target());
    append_escaped(line += " HTTP/", version_);
  } else {
    line += '-';
  }
  line.append("\" ").append(std::to_string(status_)).append(" ");
  line += bytes_out_ == 0 ? "-" : std::to_string(bytes_out_);
}

AccessLog::AccessLog(const config::Config& config, net::WriteBatch& batch) : config_(config), batch_(batch) {}

std::unique_ptr<AccessRecord> AccessLog::begin(const http::RequestHead& head, const Client* client,
                                               Rng& rng) const {
  const auto& log = config_.observability.access_log;
  // Health checks and metrics scrapes aren't logged, because they would flood the log.
  if (!is_on() || (client != nullptr && client->listener == Listener::telemetry)) return nullptr;
  if (!rng.chance(static_cast<std::uint64_t>(log.sample.value), 100)) return nullptr;
  return std::make_unique<AccessRecord>(head, client, Clock::now());
}

void AccessLog::end(std::unique_ptr<AccessRecord>& record, AccessRecord::End how) {
  if (record == nullptr) return;
  if (!lines_.empty()) lines_ += '\n';
  record->write(config_.observability.access_log.format, how, net::wall_now(), Clock::now(), lines_);
  record.reset();
  batch_.flush(*this);
}

void AccessLog::flush() {
  obs::write_access_log(lines_);
  lines_.clear();
}

}  // namespace ringside::worker
