#include "daemon/worker/request/endpoint.hpp"

#include "daemon/base/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

namespace {

bool lists_method(std::string_view methods, std::string_view method) {
  if (methods.empty()) return true;
  while (!methods.empty())
    if (take_until(methods, ' ') == method) return true;
  return false;
}

bool matches_path(const Endpoint& endpoint, std::string_view path) {
  using enum Endpoint::Paths;
  if (!take_prefix(path, endpoint.path)) return false;
  return path.empty() || (path.front() == '/' && endpoint.paths != exact && endpoint.paths != exact_or_key);
}

}  // namespace

void Endpoints::add(std::span<const Endpoint> table) {
  for (const Endpoint& each : table) endpoints_.push_back(&each);
}

const Endpoint* Endpoints::find(std::string_view method, std::string_view target, bool is_member) const {
  const std::string_view path = target.substr(0, target.find('?'));
  for (const Endpoint* each : endpoints_)
    if (matches_path(*each, path) && lists_method(each->methods, method) && (is_member || !each->is_internal))
      return each;
  return nullptr;
}

const EndpointField* Endpoints::find_field(std::string_view name) const {
  for (const Endpoint* each : endpoints_)
    if (const EndpointField* field = worker::find_field(*each, name)) return field;
  return nullptr;
}

const EndpointField* find_field(const Endpoint& endpoint, std::string_view name) {
  for (const EndpointField& field : endpoint.fields)
    if (http::equals_ignore_case(field.name, name)) return &field;
  return nullptr;
}

}  // namespace ringside::worker
