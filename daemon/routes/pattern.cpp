#include "daemon/routes/pattern.hpp"

#include <boost/iterator/transform_iterator.hpp>
#include <boost/regex.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::routes {

namespace {

// Counts the bytes that a search reads, and aborts the search after a few milliseconds' worth. Boost's own
// limit allows seconds, which is too long for text that may come from a client.
struct LimitedRead {
  static constexpr std::size_t max_reads = 64 * limits::searched_bytes;
  std::size_t* count = nullptr;

  const char& operator()(const char& byte) const {
    if (++*count > max_reads) throw std::runtime_error("too many steps");
    return byte;
  }
};

}  // namespace

struct Pattern::Compiled {
  boost::regex regex;
};

Result<Pattern, std::string> Pattern::parse(std::string_view text) {
  if (text.empty()) return std::string("the pattern is empty");
  // Boost's defaults differ from Perl's: without these flags, a dot would match a newline, and ^ and $ would
  // match at every line.
  constexpr auto syntax = boost::regex::perl | boost::regex::no_mod_s | boost::regex::no_mod_m;
  try {
    Pattern pattern;
    pattern.compiled_ = std::make_shared<const Compiled>(Compiled{{text.data(), text.size(), syntax}});
    return pattern;
  } catch (const std::runtime_error& error) {
    return quote(text) + " is not a regular expression: " + error.what();
  }
}

Found Pattern::narrow(std::string_view& value, bool is_whole) const {
  const std::string_view text = value.substr(0, limits::searched_bytes);
  std::size_t reads = 0;
  using Position = boost::transform_iterator<LimitedRead, const char*>;
  const Position begin(text.data(), {&reads}), end(text.data() + text.size(), {&reads});
  boost::match_results<Position> match;
  try {
    if (!boost::regex_search(begin, end, match, compiled_->regex)) return Found::no;
  } catch (const std::runtime_error&) {
    return Found::bad;
  }
  const auto& group = match[match.size() > 1 ? 1 : 0];
  if (group.length() == 0 || (group.second == end && (!is_whole || text.size() < value.size())))
    return Found::no;
  value = {group.first.base(), group.second.base()};
  return Found::yes;
}

std::string Pattern::text() const {
  return compiled_->regex.str();
}

}  // namespace ringside::routes
