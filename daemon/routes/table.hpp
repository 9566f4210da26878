// The compiled routes of the ingress listener. A Table is immutable, and matching a request allocates memory
// only for its key.
//
// The route options `pin` and `learn` keep a key on one member even if the ring changes; `learn` finds such
// keys in the app's responses.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/routes/key.hpp"
#include "daemon/routes/path.hpp"
#include "daemon/routes/rule.hpp"
#include "daemon/routes/spellings.hpp"

namespace ringside::routes {

struct CompiledRule {
  std::size_t number = 0;  // the route's position in `routes`, from 1
  Rule rule;
  Path path;
  std::vector<Key> keys{};   // the compiled templates of rule.key, or else of rule.node
  std::vector<Key> learn{};  // the compiled templates of rule.learn

  enum class Miss : std::uint8_t { none, method, path };
  // Whether the route matches the request, and if not, why.
  [[nodiscard]] Miss match(std::string_view method, std::string_view path, Values&) const noexcept;
  // Whether this route could have built `key` from a credential or a session id, judging by the key's prefix.
  [[nodiscard]] bool may_be_secret(std::string_view key) const {
    return std::ranges::any_of(keys, [&](const Key& each) {
      return (rule.session || each.reads_credential()) && key.starts_with(each.prefix());
    });
  }
};

// Names a route for messages: "route 2 (/users/{id}/**)"
std::string name_of(const CompiledRule&);

// An error in one rule.
struct RuleError {
  std::size_t number = 0;    // the rule's number, from 1
  std::string_view field{};  // "match", "key", ...; empty: the rule as a whole
  std::string text{};        // one sentence
};

class Table {
 public:
  // Compiles the rules, or returns all errors, at most one for each rule.
  [[nodiscard]] static Result<Table, std::vector<RuleError>> compile(const Rules&);

  // The first route that matches, or nullptr; the values of its path's variables go to `values`.
  [[nodiscard]] const CompiledRule* find(const http::RequestHead&, Values& values) const noexcept;

  [[nodiscard]] const std::vector<CompiledRule>& rules() const { return rules_; }
  [[nodiscard]] bool wants_client() const { return wants_client_; }  // some key uses {client}
  [[nodiscard]] bool learns() const { return learns_; }              // some route has `learn`
  [[nodiscard]] bool reads_paths() const { return reads_paths_; }    // the path can affect the route or key
  // Whether a route with `pin` or `learn` could have produced this key, judging by the key's prefix.
  [[nodiscard]] bool may_be_pinned(std::string_view key) const {
    return std::ranges::any_of(pin_prefixes_,
                               [key](const std::string& prefix) { return key.starts_with(prefix); });
  }
  // Whether any route could have built `key` from a credential or a session id. A template without a literal
  // prefix fits every key, so its route is ignored if the request is known to have `matched` a different
  // route.
  [[nodiscard]] bool may_be_secret(std::string_view key, const CompiledRule* matched = nullptr) const {
    if (matched != nullptr && matched->may_be_secret(key)) return true;
    return std::ranges::any_of(rules_, [&](const CompiledRule& each) {
      return each.may_be_secret(key) && (matched == nullptr || !each.may_be_secret(""));
    });
  }
  // The distinct `session` settings of all routes. Browsers send a session's cookie on other routes too.
  [[nodiscard]] const std::vector<Session>& sessions() const { return sessions_; }

 private:
  std::vector<CompiledRule> rules_;
  std::vector<Session> sessions_;
  std::vector<std::string> pin_prefixes_;
  bool wants_client_ = false, learns_ = false, reads_paths_ = false;
};

}  // namespace ringside::routes
