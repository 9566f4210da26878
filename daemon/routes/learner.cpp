#include "daemon/routes/learner.hpp"

#include <numeric>

#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

// If this line of an event stream is a "data:" line, appends its value to `data`.
void add_event_data(std::string_view line, std::string& data) {
  take_prefix(line, "\xEF\xBB\xBF");  // a stream may begin with a byte order mark
  if (!take_prefix(line, "data:")) return;
  take_prefix(line, " ");
  data.append(data.empty() ? "" : "\n").append(line);
}

}  // namespace

Learner::Learner(std::span<const Key> templates, const http::ResponseHead& head)
    : templates_(templates),
      head_(head),
      pending_templates_(head.status < 400 ? templates.size() : 0),
      is_event_stream_(
          http::is_event_stream(http::find(head.fields, http::Name::content_type).value_or(""))) {
  std::iota(pending_templates_.begin(), pending_templates_.end(), 0);
}

std::vector<Learner::Finding> Learner::read(std::string_view piece, bool is_last) {
  const bool is_cut = piece.size() > limits::searched_bytes - body_start_.size();
  body_start_.append(piece.substr(0, limits::searched_bytes - body_start_.size()));
  // Content-Length tells the client when it has the whole body, so the search must finish with that byte
  // rather than in a later call.
  is_last = is_last || head_.status == 101 ||
            (head_.framing.kind == http::BodyKind::length && head_.framing.length == body_start_.size());
  std::vector<Finding> findings;
  if (!is_event_stream_) {
    search({body_start_, is_last && !is_cut}, is_last || is_cut, findings);
    return findings;
  }
  for (std::size_t end = 0; (end = body_start_.find_first_of("\r\n", line_start_)) != body_start_.npos;
       line_start_ = end + 1) {
    if (end > line_start_) {
      add_event_data(std::string_view(body_start_).substr(line_start_, end - line_start_), event_data_);
    } else if (!event_data_.empty() && (body_start_[end] == '\r' ||
                                        body_start_[end - 1] == '\n')) {  // an empty line, not the LF of CRLF
      search({std::exchange(event_data_, {})}, false, findings);
    }
  }
  if (is_cut) add_event_data(std::string_view(body_start_).substr(line_start_), event_data_);
  search({is_cut ? std::string_view(event_data_) : "", false}, is_last || is_cut, findings);
  return findings;
}

void Learner::search(Body body, bool is_final, std::vector<Finding>& findings) {
  std::erase_if(pending_templates_, [&](std::size_t index) {
    const Key& key = templates_[index];
    Finding finding{index, Found::bad, "the response is compressed"};
    if (!key.reads_body() || !is_encoded(head_.fields))
      finding.found = key.make({head_.fields, body}, finding.text);
    const bool may_follow = is_event_stream_ ? key.reads_body() : key.needs_more(body.text);
    if (finding.found == Found::no && may_follow && !is_final) return false;
    findings.push_back(std::move(finding));
    return true;
  });
}

}  // namespace ringside::routes
