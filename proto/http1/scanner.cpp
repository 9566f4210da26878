#include "proto/http1/scanner.hpp"

namespace ringside::http1 {
namespace {

using http::is;

constexpr int leading_empty_lines_max = 4;  // RFC 9112 2.2: ignore at least one empty line before a request
constexpr std::string_view version_pattern = "HTTP/d.d";

Refusal bad(std::string_view reason) {
  return {400, reason};
}

}  // namespace

std::optional<Refusal> HeadScanner::scan(std::string_view bytes) {
  while (at_ < bytes.size() && state_ != State::complete) {
    if (state_ == State::field_start && whole_line(bytes)) continue;
    if (state_ == State::start && kind_ == Kind::response && whole_status(bytes)) continue;
    if (auto refusal = step(bytes)) return refusal;
  }
  return std::nullopt;
}

void HeadScanner::reset() noexcept {
  at_ = begin_ = line_ = part_ = 0;
  method_ = target_ = reason_ = {};
  lines_.clear();
  empty_lines_ = major_ = minor_ = status_ = 0;
  state_ = State::start;
}

[[gnu::flatten]] void HeadScanner::fields(std::string_view bytes, std::vector<http::Field>& out) const {
  out.clear();
  for (const Line& line : lines_) out.push_back({of(line.name, bytes), http::trim(of(line.value, bytes))});
}

// Fast path for a complete header line. Returns false and changes nothing if the line is incomplete,
// malformed or over a limit, which leaves those cases to the state machine.
bool HeadScanner::whole_line(std::string_view bytes) {
  const char* const first = bytes.data() + at_;
  const char* const end = bytes.data() + bytes.size();
  const char* c = first;
  while (c != end && is(*c, http::token_byte)) ++c;
  if (c == first || c == end || *c != ':') return false;
  const char* const name_end = c++;
  c += http::value_length({c, end});
  if (end - c < 2 || c[0] != '\r' || c[1] != '\n') return false;
  const auto offset = [&bytes](const char* at) { return static_cast<std::size_t>(at - bytes.data()); };
  if (offset(c) - at_ > limits_.field_line || offset(c) + 2 > limits_.head || lines_.size() == limits_.fields)
    return false;
  line_ = at_;
  lines_.push_back({{at_, offset(name_end)}, {offset(name_end) + 1, offset(c)}});
  at_ = offset(c) + 2;
  return true;
}

// Fast path that reads "HTTP/1.x" and the CRLF of a request line at once. Consumes nothing if it fails.
bool HeadScanner::whole_version(std::string_view bytes) {
  constexpr std::string_view begin = "HTTP/1.";
  const auto rest = bytes.substr(at_, begin.size() + 3);
  if (kind_ != Kind::request || at_ != part_ || rest.size() < begin.size() + 3 || !rest.starts_with(begin))
    return false;
  const char minor = rest[begin.size()];
  if (!is(minor, http::digit_byte) || !rest.ends_with("\r\n")) return false;
  if (at_ + begin.size() + 1 - line_ > limits_.request_line || at_ + rest.size() > limits_.head) return false;
  major_ = 1;
  minor_ = minor - '0';
  at_ += rest.size();
  state_ = State::field_start;
  return true;
}

// Fast path that reads a complete, valid status line at once. Otherwise returns false and consumes nothing.
bool HeadScanner::whole_status(std::string_view bytes) {
  constexpr std::string_view begin = "HTTP/1.";
  constexpr std::size_t reason_at = 13;  // offset of the reason phrase, after "HTTP/1.1 200 "
  const auto line = bytes.substr(at_);
  if (line.size() < reason_at + 2 || !line.starts_with(begin) || !is(line[7], http::digit_byte) ||
      line[8] != ' ' || line[9] < '1' || line[9] > '5' || !is(line[10], http::digit_byte) ||
      !is(line[11], http::digit_byte) || line[12] != ' ')
    return false;
  std::size_t end = reason_at;
  while (end < line.size() && is(line[end], http::value_byte)) ++end;
  if (line.substr(end, 2) != "\r\n" || end > limits_.request_line || at_ + end + 2 > limits_.head)
    return false;
  begin_ = line_ = part_ = at_;
  major_ = 1;
  minor_ = line[7] - '0';
  status_ = (line[9] - '0') * 100 + (line[10] - '0') * 10 + (line[11] - '0');
  reason_ = {at_ + reason_at, at_ + end};
  at_ += end + 2;
  state_ = State::field_start;
  return true;
}

// Advances over all bytes of `byte_class`. step() then checks the limits before it examines the next byte, so
// the verdict does not depend on how many bytes arrive at once.
void HeadScanner::run(std::string_view bytes, http::ByteClass byte_class) noexcept {
  while (at_ < bytes.size() && is(bytes[at_], byte_class)) ++at_;
}

// Returns a Refusal if a limit is exceeded. `seen` is the number of bytes scanned so far, including the byte
// about to be read.
std::optional<Refusal> HeadScanner::over_limit(std::size_t seen) const {
  // Report a line's limit only if it was reached before limits_.head, to give the same error as a
  // byte-by-byte scan.
  const auto passed = [this](std::size_t limit) {
    return at_ - line_ > limit && line_ + limit <= limits_.head;
  };
  switch (state_) {
    case State::method:
      if (passed(limits_.method)) return bad("the method is too long");
      [[fallthrough]];
    case State::target:
    case State::version:
    case State::status_space:
    case State::status_code:
    case State::reason:
      if (passed(limits_.request_line)) return Refusal{414, "the request line is too long"};
      break;
    case State::name:
    case State::value:
      if (passed(limits_.field_line)) return Refusal{431, "a field line is too long"};
      break;
    default: break;
  }
  if (seen > limits_.head) return Refusal{431, "the head is too long"};
  return std::nullopt;
}

// Scans one part of a line, or one byte between two parts.
std::optional<Refusal> HeadScanner::step(std::string_view bytes) {
  if (state_ == State::method || state_ == State::name) run(bytes, http::token_byte);
  if (state_ == State::reason || state_ == State::value) run(bytes, http::value_byte);
  if (state_ == State::target) run(bytes, http::target_byte);
  if (state_ == State::version && whole_version(bytes)) return std::nullopt;
  const bool more = at_ < bytes.size();
  if (auto refusal = over_limit(at_ + (more ? 1 : 0))) return refusal;
  if (!more) return std::nullopt;

  const char c = bytes[at_];
  switch (state_) {
    case State::start: return start(c);
    case State::start_lf: return line_feed(c, State::start);
    case State::method:
      if (c != ' ') return bad("the method holds a byte that is not allowed");
      method_ = {begin_, at_};
      return advance(State::target);
    case State::target:
      if (c != ' ') return bad(c == '#' ? "the target holds a fragment" : "the request line is malformed");
      if (at_ == part_) return bad("the request line holds more than one space in a row");
      target_ = {part_, at_};
      return advance(State::version);
    case State::version: return version(c);
    case State::request_lf:
      if (auto refusal = line_feed(c, State::field_start)) return refusal;
      if (major_ != 1) return Refusal{505, "only HTTP/1.0 and HTTP/1.1 are supported"};
      return std::nullopt;
    case State::status_space:
      if (c != ' ') return bad("no space behind the version");
      return advance(State::status_code);
    case State::status_code: return status_code(c);
    case State::reason:
      if (c != '\r') return bad("the reason phrase holds a control byte or a bare LF");
      reason_ = {part_, at_};
      return advance(State::request_lf);
    case State::field_start: return field_start(c);
    case State::name:
      if (c != ':') return bad("a field name holds a byte that is not allowed");
      lines_.push_back({{line_, at_}, {at_ + 1, at_ + 1}});
      return advance(State::value);
    case State::value:
      if (c != '\r') return bad("a field value holds a control byte or a bare LF");
      lines_.back().value = {lines_.back().value.begin, at_};
      return advance(State::value_lf);
    case State::value_lf: return line_feed(c, State::field_start);
    case State::last_lf: return line_feed(c, State::complete);
    case State::complete: return std::nullopt;
  }
  return std::nullopt;
}

std::optional<Refusal> HeadScanner::start(char c) {
  if (c == '\r' && kind_ == Kind::request) {
    if (empty_lines_ == leading_empty_lines_max) return bad("too many empty lines before the request");
    ++empty_lines_;
    return advance(State::start_lf);
  }
  if (!is(c, http::token_byte)) return bad("this is not HTTP/1");
  begin_ = line_ = part_ = at_;
  state_ = kind_ == Kind::request ? State::method : State::version;
  return std::nullopt;
}

std::optional<Refusal> HeadScanner::version(char c) {
  const std::size_t index = at_ - part_;
  if (index == version_pattern.size()) {  // only requests get here: in a status line a space follows
    if (c != '\r') return bad("the request line is malformed");
    return advance(State::request_lf);
  }
  const char wanted = version_pattern[index];
  if (wanted == 'd') {
    if (!is(c, http::digit_byte)) return bad("the HTTP version is malformed");
    (index == 5 ? major_ : minor_) = c - '0';
  } else if (c != wanted) {
    return bad("the HTTP version is malformed");
  }
  ++at_;
  if (kind_ == Kind::response && index + 1 == version_pattern.size()) state_ = State::status_space;
  return std::nullopt;
}

// Reads a status of three digits, 100 to 599 (RFC 9110 15). Some servers omit the space and reason after it.
std::optional<Refusal> HeadScanner::status_code(char c) {
  const std::size_t index = at_ - part_;
  if (index < 3) {
    if (!is(c, http::digit_byte) || (index == 0 && (c < '1' || c > '5')))
      return bad("the status is malformed");
    status_ = status_ * 10 + (c - '0');
    ++at_;
    return std::nullopt;
  }
  if (c != ' ' && c != '\r') return bad("the status line is malformed");
  return advance(c == ' ' ? State::reason : State::request_lf);
}

std::optional<Refusal> HeadScanner::field_start(char c) {
  if (c == '\r') return advance(State::last_lf);
  // RFC 9112 2.2 lets us accept a bare LF. Gunicorn's error pages end their headers with one on Python 3.15.
  // No client can see it, because every head is written anew.
  if (c == '\n' && kind_ == Kind::response) return advance(State::complete);
  if (c == ' ' || c == '\t') return bad("a field line begins with white space");
  if (c == ':') return bad("a field name is empty");
  if (lines_.size() == limits_.fields) return Refusal{431, "too many fields"};
  line_ = at_;
  state_ = State::name;
  return std::nullopt;
}

std::optional<Refusal> HeadScanner::line_feed(char c, State next) {
  if (c != '\n') return bad("a CR without its LF");
  return advance(next);
}

// Skips a delimiter, such as a space or CR, and starts the next part of the head in the state `next`.
std::nullopt_t HeadScanner::advance(State next) noexcept {
  part_ = ++at_;
  state_ = next;
  return std::nullopt;
}

}  // namespace ringside::http1
