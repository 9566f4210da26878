// Finds the keys that one response names, by the templates of a route's `learn`, while the response passes.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/routes/key.hpp"

namespace ringside::routes {

class Learner {
 public:
  // The end of the search for one template. `text` is as the result of Key::make().
  struct Finding {
    std::size_t index;  // of the template
    Found found;
    std::string text;
  };

  // `templates` and `head` must outlive the learner.
  Learner(std::span<const Key> templates, const http::ResponseHead& head);

  // Call with no bytes for the head, and then with each piece of the body. `is_last`: the body has ended. Returns
  // the templates whose search has ended with these bytes. limits::searched_bytes are searched in all.
  [[nodiscard]] std::vector<Finding> read(std::string_view piece, bool is_last);
  [[nodiscard]] bool is_done() const { return open_.empty(); }

 private:
  void search(Body, bool is_final, std::vector<Finding>&);

  std::span<const Key> templates_;
  const http::ResponseHead& head_;
  std::vector<std::size_t> open_;  // the templates that are still searched for
  std::string text_;               // the start of the body
  // For an event stream (HTML, "Parsing an event stream").
  bool has_events_;
  std::size_t line_ = 0;  // where the first incomplete line of `text_` begins
  std::string data_;      // the data of the incomplete event
};

}  // namespace ringside::routes
