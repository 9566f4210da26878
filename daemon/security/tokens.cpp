#include "daemon/security/tokens.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"

namespace ringside::security {
namespace {

constexpr std::pair<std::string_view, Role> role_names[] = {
    {"read", Role::read}, {"app", Role::app}, {"ops", Role::ops}};

struct Credential {
  Role role = Role::none;  // none: the word before the token is not a role
  std::string_view token;
};

Credential parse_credential(std::string_view line) {
  const auto blank = line.find_first_of(" \t");
  if (blank == std::string_view::npos) return {Role::app, line};
  Role role = Role::none;
  for (const auto& [name, named] : role_names)
    if (name == line.substr(0, blank)) role = named;
  return {role, line.substr(line.find_first_not_of(" \t", blank))};
}

// Returns why a token is invalid, or an empty string. A message about a bad character starts with `holder`
// ("line 3"). A message about a bad length starts with `length_error_prefix` ("line 3 has a token of ").
std::string validate_token(std::string_view token, const std::string& holder,
                           const std::string& length_error_prefix) {
  // RFC 6750 2.1, b64token: the characters allowed after Bearer.
  constexpr std::string_view allowed =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~+/=";
  if (token.find_first_not_of(allowed) != token.npos)
    return holder + " has characters that are not allowed in a token; `ringside token new` creates one";
  if (token.size() >= limits::api_token_bytes_min && token.size() <= limits::api_token_bytes) return "";
  return length_error_prefix + std::to_string(token.size()) + " bytes; it must have " +
         std::to_string(limits::api_token_bytes_min) + " to " + std::to_string(limits::api_token_bytes) +
         ", and `ringside token new` creates one";
}

}  // namespace

Result<Tokens, std::string> Tokens::parse(std::string_view text) {
  Tokens parsed;
  for (const auto& [number, line] : secret_lines(text)) {
    const std::string where = "line " + std::to_string(number);
    const auto credential = parse_credential(line);
    if (credential.role == Role::none)
      return where + " does not begin with a role; write read, app or ops before the token";
    if (auto fault = validate_token(credential.token, where, where + " has a token of "); !fault.empty())
      return fault;
    const auto same = std::ranges::count(parsed.tokens_, credential.role, &std::pair<Digest, Role>::second);
    if (same == static_cast<std::ptrdiff_t>(limits::api_tokens_per_role))
      return where + " is one token too many for its role, at most " +
             std::to_string(limits::api_tokens_per_role) + "; remove the one that nobody uses any more";
    if (parsed.role_of(credential.token) != Role::none) return where + " repeats a token; remove one of them";
    parsed.tokens_.emplace_back(sha256(credential.token), credential.role);
  }
  if (parsed.tokens_.empty()) return std::string("there is no token in it; `ringside token new` creates one");
  return parsed;
}

Role Tokens::role_of(std::string_view token) const {
  if (token.empty() || token.size() > limits::api_token_bytes) return Role::none;
  const Digest digest = sha256(token);
  Role role = Role::none;
  for (const auto& [known, its_role] : tokens_)
    if (equal(known, digest)) role = its_role;
  return role;
}

Result<AppTokenPtr, std::string> parse_app_token(std::string_view text) {
  const auto lines = secret_lines(text);
  if (lines.size() != 1)
    return "there are " + std::to_string(lines.size()) +
           " tokens in it; the app is sent one, and `ringside token new` creates one";
  const std::string_view token = lines.front().second;
  if (auto fault = validate_token(token, "it", "its token has "); !fault.empty()) return fault;
  return AppTokenPtr(std::make_shared<const std::string>(token));
}

std::optional<std::string> strongest_token(std::string_view text) {
  Credential best;
  for (const auto& [number, line] : secret_lines(text))
    if (const auto credential = parse_credential(line); credential.role > best.role) best = credential;
  if (best.role == Role::none) return std::nullopt;
  return std::string(best.token);
}

std::string new_token() {
  return hex(random_bytes<32>());
}

}  // namespace ringside::security
