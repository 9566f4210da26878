#include "daemon/worker/request/forwarded.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

constexpr std::string_view for_field = "x-forwarded-for";
constexpr std::string_view elements_field = "forwarded";

std::string_view scheme(bool secured) {
  return secured ? "https" : "http";
}

// Moves all fields of this name into one value, in order (RFC 9110 5.3). Returns true if there was any.
bool gather(http::RequestHead& head, std::string_view name, std::string& into) {
  into.clear();
  for (const auto& field : head.fields)
    if (http::equals_ignore_case(field.name, name)) (into += into.empty() ? "" : ", ") += field.value;
  return std::erase_if(head.fields, [name](const http::Field& field) {
           return http::equals_ignore_case(field.name, name);
         }) > 0;
}

// RFC 7239 4: an IPv6 address is bracketed and quoted. A client without an address is "unknown".
void add_element(std::string& elements, const std::string& address, bool secured) {
  elements += elements.empty() ? "for=" : ", for=";
  if (address == "unix") {
    elements += "unknown";
  } else if (address.find(':') != std::string::npos) {
    elements += "\"[" + address + "]\"";
  } else {
    elements += address;
  }
  elements.append(";proto=").append(scheme(secured));
}

}  // namespace

void append_forwarded(http::RequestHead& head, const Client& client, ForwardedStore& store) {
  if (client.forwarded != config::ForwardedFields::append) return;
  auto& fields = head.fields;
  gather(head, for_field, store.addresses);
  (store.addresses += store.addresses.empty() ? "" : ", ") += client.address;
  fields.push_back({"X-Forwarded-For", store.addresses, http::Name::x_forwarded});
  if (gather(head, elements_field, store.elements)) {
    add_element(store.elements, client.address, client.secured);
    fields.push_back({"Forwarded", store.elements});
  }
  if (!http::find(fields, "x-forwarded-proto"))
    fields.push_back({"X-Forwarded-Proto", scheme(client.secured), http::Name::x_forwarded});
  if (!head.authority.empty() && !http::find(fields, "x-forwarded-host"))
    fields.push_back({"X-Forwarded-Host", head.authority, http::Name::x_forwarded});
}

void put_forwarded(http::RequestHead& head, std::string_view address, bool secured) {
  head.fields.push_back({"X-Forwarded-For", address, http::Name::x_forwarded});
  head.fields.push_back({"X-Forwarded-Proto", scheme(secured), http::Name::x_forwarded});
  if (!head.authority.empty())
    head.fields.push_back({"X-Forwarded-Host", head.authority, http::Name::x_forwarded});
}

bool is_forwarded_from_tls(const http::RequestHead& head) {
  const auto first_of = [&head](std::string_view name) {
    std::string_view list = http::find(head.fields, name).value_or("");
    return http::next_element(list);
  };
  const auto says_tls = [](std::string_view pair) {
    pair = http::trim(pair);
    return http::equals_ignore_case(pair, "proto=https") ||
           http::equals_ignore_case(pair, R"(proto="https")");
  };
  return http::equals_ignore_case(first_of("x-forwarded-proto"), "https") ||
         std::ranges::any_of(split(first_of(elements_field), ';'), says_tls);
}

}  // namespace ringside::worker
