// Extracts keys from a response as it streams through, using the templates in a route's `learn` option.
//
// These keys are then pinned to the member that responded, so that later requests for them go there too.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/routes/key.hpp"

namespace ringside::routes {

class Learner {
 public:
  // The outcome of the search for one template. `found` and `text` mean the same as in Key::make().
  struct Finding {
    std::size_t index;  // the template's position in `templates`
    Found found;
    std::string text;
  };

  // `templates` and `head` must outlive the learner.
  Learner(std::span<const Key> templates, const http::ResponseHead& head);

  // Call first with an empty `piece` to search the headers, and then with each piece of the body. `is_last`
  // says that the body has ended. Returns the findings of the templates whose search ended in this call. Only
  // the first limits::searched_bytes of the body are searched.
  [[nodiscard]] std::vector<Finding> read(std::string_view piece, bool is_last);
  [[nodiscard]] bool is_done() const { return pending_templates_.empty(); }

 private:
  void search(Body, bool is_final, std::vector<Finding>&);

  std::span<const Key> templates_;
  const http::ResponseHead& head_;
  std::vector<std::size_t> pending_templates_;  // indices of the templates without a result yet
  std::string body_start_;                      // the start of the body
  // Parser state for a response with server-sent events (HTML, "Parsing an event stream").
  bool is_event_stream_;
  std::size_t line_start_ = 0;  // where the first incomplete line of `body_start_` begins
  std::string event_data_;      // the data of the incomplete event
};

}  // namespace ringside::routes
