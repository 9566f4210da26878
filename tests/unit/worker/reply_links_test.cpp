#include "daemon/worker/request/reply_links.hpp"

#include <catch2/catch.hpp>

namespace reply_links_test {

using namespace ringside;

namespace {

// Applies `change` to a reply with one field, and returns the field's value.
template <class Change>
std::string changed(std::string_view name, std::string_view value, Change change) {
  http::ResponseHead head;
  head.fields = {{name, value}};
  worker::LinkStore store;
  change(head, store);
  return std::string(head.fields.front().value);
}

std::string prefixed(std::string_view name, std::string_view value) {
  return changed(name, value, [](auto& head, auto& store) {
    worker::add_path_prefix(head, "/v1/route/user:42", "localhost:7600", store);
  });
}

std::string hidden(std::string_view name, std::string_view value, std::string_view app) {
  return changed(name, value, [app](auto& head, auto& store) { worker::hide_app_address(head, app, store); });
}

}  // namespace

TEST_CASE("links of an app get the prefix of the path by which the client reaches it") {
  struct Row {
    std::string_view name, value, expected;
  };
  const auto row = GENERATE(values<Row>({
      {"Location", "/items/?a=/b#c", "/v1/route/user:42/items/?a=/b#c"},
      {"location", "/", "/v1/route/user:42/"},
      {"Location", "http://localhost:7600/items/", "http://localhost:7600/v1/route/user:42/items/"},
      {"Location", "HTTPS://LocalHost:7600/items/", "HTTPS://LocalHost:7600/v1/route/user:42/items/"},
      {"Location", "http://localhost:7600", "http://localhost:7600/v1/route/user:42/"},
      {"Location", "http://localhost:7600?q", "http://localhost:7600/v1/route/user:42/?q"},
      {"Location", "//localhost:7600/items/", "//localhost:7600/v1/route/user:42/items/"},
      {"Content-Location", "/items/7", "/v1/route/user:42/items/7"},
      {"Refresh", "5; url=/next", "5; url=/v1/route/user:42/next"},
      {"Refresh", "0;URL='http://localhost:7600/next'",
       "0;URL='http://localhost:7600/v1/route/user:42/next'"},
      {"Set-Cookie", "sid=a/b; Path=/items; HttpOnly", "sid=a/b; Path=/v1/route/user:42/items; HttpOnly"},
      {"set-cookie", "sid=1;path=/items", "sid=1;path=/v1/route/user:42/items"},
  }));
  INFO(row.name << ": " << row.value);
  CHECK(prefixed(row.name, row.value) == row.expected);
}

TEST_CASE("links that lead elsewhere, or already have a prefix, stay unchanged") {
  const auto [name, value] = GENERATE(table<std::string, std::string>({
      {"Location", "http://shop.example/items/"},
      {"Location", "http://localhost:7601/items/"},
      {"Location", "//shop.example/items/"},
      {"Location", "items/"},
      {"Location", "../items/"},
      {"Location", "?page=2"},
      {"Location", "#top"},
      {"Location", ""},
      {"Location", "mailto:/x"},
      {"Location", "/v1/route/user:42/items/"},
      {"Location", "/v1/route/user:43/items/"},
      {"Location", "http://localhost:7600/v1/route/user:42/items/"},
      {"Location", "/v1/local/items"},
      {"Refresh", "5"},
      {"Refresh", "5; url="},
      {"Refresh", "5; uri=/next"},
      {"Refresh", ";"},
      {"Set-Cookie", "sid=1"},
      {"Set-Cookie", "sid=1; Path=/"},
      {"Set-Cookie", "sid=1; Path=/; Secure"},
      {"Set-Cookie", "path=/items; Secure"},
      {"Set-Cookie", "sid=1; Path=items"},
      {"Set-Cookie", "sid=1; Path"},
      {"Set-Cookie", ""},
      {"X-Location", "/items/"},
  }));
  INFO(name << ": " << value);
  CHECK(prefixed(name, value) == value);
}

TEST_CASE("a link matches the host with or without the default port of its scheme") {
  const auto at = [](std::string_view authority, std::string_view value) {
    return changed("Location", value, [authority](auto& head, auto& store) {
      worker::add_path_prefix(head, "/p", authority, store);
    });
  };
  CHECK(at("a", "http://a:80/x") == "http://a:80/p/x");
  CHECK(at("a:80", "http://a/x") == "http://a/p/x");
  CHECK(at("a:443", "https://a/x") == "https://a/p/x");
  CHECK(at("a", "http://a:8080/x") == "http://a:8080/x");
}

TEST_CASE("an absolute URL at the address where ringside calls the app becomes a path") {
  CHECK(hidden("Location", "http://127.0.0.1:5000/items/?q", "127.0.0.1:5000") == "/items/?q");
  CHECK(hidden("Location", "http://localhost:5000/items/", "127.0.0.1:5000") == "/items/");
  CHECK(hidden("Location", "http://[::1]:5000", "localhost:5000") == "/");
  CHECK(hidden("Location", "http://localhost:5000//items/", "localhost:5000") == "/.//items/");
  CHECK(hidden("Refresh", "0; url=//10.0.0.7/x", "10.0.0.7:80") == "0; url=/x");
  for (const std::string_view other :
       {"http://127.0.0.1:5001/x", "http://10.0.0.7:5000/x", "http://shop.example:5000/x", "http://:5000/x",
        "http://u@127.0.0.1:5000/x", "http://unix:/x", "/items/", "http://127.0.0.1:99999/x"})
    CHECK(hidden("Location", other, "127.0.0.1:5000") == other);
  CHECK(hidden("Location", "http://unix:/run/app.sock", "unix:/run/app.sock") == "http://unix:/run/app.sock");
  CHECK(hidden("Location", "http://localhost/x", "") == "http://localhost/x");
}

}  // namespace reply_links_test
