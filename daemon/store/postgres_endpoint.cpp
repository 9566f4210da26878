// Parses PostgreSQL URLs, and chooses the host and the backoff for the next login.
#include "daemon/store/postgres_endpoint.hpp"

#include <algorithm>
#include <vector>

#include "daemon/base/text.hpp"
#include "daemon/store/libraries.hpp"

namespace ringside::store {
namespace {

constexpr Millis shortest_login_backoff{100}, longest_login_backoff{10'000};

// Whether the URL is safe to give to libpq. With special characters in the password, libpq splits the URL at
// the wrong places, and its messages then quote part of the password as a host, a port or a database.
bool is_unambiguous_url(const std::string& url) {
  const bool has_scheme = url.starts_with("postgres://") || url.starts_with("postgresql://");
  const std::string_view rest = std::string_view(url).substr(has_scheme ? url.find("//") + 2 : 0);
  const auto at = rest.find('@');
  return has_scheme && (at == rest.npos || (rest.rfind('@') == at && rest.find('/') > at));
}

// Whether a parameter's value contains a bare '=', as in ?options=-csearch_path=jobs.
bool has_unescaped_equals(const std::string& url) {
  const auto query = url.find('?');
  return query != url.npos &&
         std::ranges::any_of(split(url.substr(query + 1), '&'),
                             [](const std::string& each) { return std::ranges::count(each, '=') > 1; });
}

// Splits a comma-separated parameter into its items. An empty item stands for libpq's default.
std::vector<std::string> items_of(const PgSettings& settings, const std::string& keyword) {
  const auto found = settings.find(keyword);
  if (found == settings.end() || found->second.empty()) return std::vector<std::string>(1);
  return split(found->second, ',');
}

}  // namespace

Answer<PgSettings> parse_url(const std::string& url, bool writes) {
  if (libpq() == nullptr)
    return Failure{
        "state.store is in PostgreSQL, and its client library libpq.so.5 is missing or older than version "
        "14; "
        "install the package libpq5",
        true};
  char* why = nullptr;  // libpq's error message; never shown, because it may quote the password
  PQconninfoOption* const options =
      is_unambiguous_url(url) ? libpq()->PQconninfoParse(url.c_str(), &why) : nullptr;
  PgSettings settings;
  for (const auto* each = options; each != nullptr && each->keyword != nullptr; ++each)
    if (each->val != nullptr) settings.emplace(each->keyword, each->val);
  const bool is_valid =
      options != nullptr && settings["port"].find_first_not_of("0123456789,") == std::string::npos;
  libpq()->PQconninfoFree(options);
  libpq()->PQfreemem(why);
  if (!is_valid && has_unescaped_equals(url))
    return Failure{
        "state.store has an '=' inside the value of a URL parameter; write it as %3D, as in "
        "?options=-csearch_path%3Djobs",
        true};
  if (!is_valid)
    return Failure{
        "state.store is neither file:/path nor a valid PostgreSQL URL; write "
        "postgres://user@host/database?passfile=/path, with special characters as %XX",
        true};
  settings.insert({{"connect_timeout", "2"},  // defaults: insert() keeps the values of the URL
                   {"tcp_user_timeout", "3000"},
                   {"keepalives_idle", "10"},
                   {"keepalives_interval", "1"},
                   {"keepalives_count", "3"},
                   {"target_session_attrs", writes                                  ? "read-write"
                                            : items_of(settings, "host").size() > 1 ? "primary"
                                                                                    : "any"},
                   {"fallback_application_name", "ringside"}});
  return settings;
}

void Password::set(std::string text) {
  const std::lock_guard lock(mutex_);
  if (text != current_) tried_at_.reset();
  current_ = std::move(text);
}

std::vector<std::string> Password::candidates() const {
  const std::lock_guard lock(mutex_);
  if (last_working_.empty() || last_working_ == current_) return {current_};
  return {current_, last_working_};
}

void Password::note_success(const std::string& text) {
  const std::lock_guard lock(mutex_);
  last_working_ = text;
}

bool Password::take_login_test(Instant now) {
  const std::lock_guard lock(mutex_);
  if (current_ == last_working_ || (tried_at_ && now < *tried_at_ + longest_login_backoff)) return false;
  tried_at_ = now;
  return true;
}

bool Password::is_refused() const {
  const std::lock_guard lock(mutex_);
  return tried_at_ && current_ != last_working_;
}

Answer<PgSettings> PgEndpoint::next_login() const {
  const std::lock_guard lock(mutex_);
  if (Clock::now() < backoff_ends_at_) return refusal_;
  PgSettings settings = settings_;
  for (const char* const keyword : {"host", "hostaddr", "port"}) {
    const auto items = items_of(settings_, keyword);
    std::string& list = settings[keyword];
    list.clear();
    for (std::size_t i = 0; i < items.size(); ++i)
      list += (i == 0 ? "" : ",") + items[(first_host_ + i) % items.size()];
  }
  return settings;
}

std::size_t PgEndpoint::index_of_host(const std::string& host, const std::string& port) const {
  const auto names = items_of(settings_, "host"), ports = items_of(settings_, "port");
  const auto hosts = names.front().empty() ? items_of(settings_, "hostaddr") : names;
  for (std::size_t i = 0; i < hosts.size(); ++i)
    if (const std::string& listed_port = ports[i % ports.size()];
        hosts[i] == host && (listed_port.empty() || listed_port == port))
      return i;
  return 0;
}

void PgEndpoint::record_login(const std::string& host, const std::string& port) {
  const std::lock_guard lock(mutex_);
  first_host_ = index_of_host(host, port);
  login_backoff_ = {};
}

void PgEndpoint::record_refused_login(const Failure& failure) {
  if (!failure.is_permanent) return;
  const std::lock_guard lock(mutex_);
  refusal_ = failure;
  login_backoff_ = std::clamp(2 * login_backoff_, shortest_login_backoff, longest_login_backoff);
  backoff_ends_at_ = Clock::now() + login_backoff_;
}

void PgEndpoint::record_silent_host(const std::string& host, const std::string& port) {
  const std::lock_guard lock(mutex_);
  first_host_ = index_of_host(host, port) + 1;
}

}  // namespace ringside::store
