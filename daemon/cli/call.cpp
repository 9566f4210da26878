// call: a small curl for the app that owns a key.
#include <algorithm>
#include <array>
#include <fstream>
#include <iterator>

#include "daemon/cli/api_client.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::cli {
namespace {

// Headers that the client writes itself: a second one would make the request ambiguous.
bool is_framing(std::string_view name) {
  return std::ranges::any_of(std::array{"host", "content-length", "transfer-encoding", "connection"},
                             [&](const char* own) { return http::equals_ignore_case(name, own); });
}

HttpRequest build_request(Terminal& terminal, const Arguments& arguments) {
  const std::string& key = arguments.words[0];
  const std::string& path = arguments.words[1];
  if (key.empty()) throw Stop(usage, "the key is empty");
  if (!path.starts_with('/')) throw Stop(usage, "the path must begin with a slash: /" + path);
  if (std::ranges::any_of(path, [](char c) { return static_cast<unsigned char>(c) <= ' ' || c == 0x7F; }))
    throw Stop(usage, "the path contains a blank or control character; percent-encode it (a blank is %20)");
  HttpRequest request = request_for(terminal, {"/v1/route/" + http::percent_encode(key) + path});
  add_content(terminal, arguments, request);
  return request;
}

void print_head(std::ostream& out, const HttpResponse& head) {
  out << "HTTP/1.1 " << head.status << " " << head.reason << "\r\n";
  for (const auto& [name, value] : head.fields) out << name << ": " << value << "\r\n";
  out << "\r\n";
}

void print_ringside_fields(std::ostream& err, const HttpResponse& head) {
  err << "< " << head.status << " " << head.reason << "\n";
  for (const auto& [name, value] : head.fields)
    if (http::equals_ignore_case(std::string_view(name).substr(0, 9), "ringside-"))
      err << "< " << name << ": " << value << "\n";
}

}  // namespace

void add_content(Terminal& terminal, const Arguments& arguments, HttpRequest& request) {
  for (const std::string& text : arguments.all("--header")) {
    auto field = value_of(parse_header(text));
    if (is_framing(field.first))
      throw Stop(usage, "-H cannot set " + field.first + ": ringside sets it itself");
    request.fields.push_back(std::move(field));
  }
  if (const auto data = arguments.get("--data")) {
    request.body = read_data(terminal, *data);
    request.has_body = true;
    request.method = "POST";
    if (std::ranges::none_of(request.fields, [](const auto& field) {
          return http::equals_ignore_case(field.first, "Content-Type");
        }))
      request.fields.emplace_back("Content-Type", "application/x-www-form-urlencoded");
  }
  request.method = arguments.get("--request").value_or(request.method);
}

std::string read_data(Terminal& terminal, const std::string& data) {
  if (!data.starts_with('@')) return data;
  std::ifstream file;
  if (data != "@-") file.open(data.substr(1), std::ios::binary);
  if (!file) throw Stop(failed, "the file " + data.substr(1) + " cannot be read");
  std::istream& in = data == "@-" ? terminal.in : file;
  return {std::istreambuf_iterator<char>(in), {}};
}

Result<std::pair<std::string, std::string>, std::string> parse_header(const std::string& text) {
  const auto colon = text.find(':');
  if (colon == text.npos || colon == 0) return "-H takes 'Name: value', not '" + text + "'";
  if (text.find_first_of(std::string_view("\r\n\0", 3)) != text.npos) return "-H cannot contain line ends";
  return std::pair(text.substr(0, colon), std::string(http::trim(std::string_view(text).substr(colon + 1))));
}

int call(Terminal& terminal, const Arguments& arguments) {
  const Endpoint api = api_address(terminal, arguments);
  const Millis timeout = arguments.duration("--timeout", Millis{30'000}, Millis{1});
  bool from_ringside = false;
  const Sink sink{.head =
                      [&](const HttpResponse& head) {
                        from_ringside = !head.field("Ringside-Error").empty();
                        if (arguments.has("--include"))
                          print_head(terminal.out, head);
                        else
                          print_ringside_fields(terminal.err, head);
                        return !from_ringside;
                      },
                  .body = [&](std::string_view piece) { terminal.out << piece; }};
  const auto response = fetch(api, build_request(terminal, arguments), timeout, sink);
  terminal.out << std::flush;
  if (!response) throw response.error().stop();
  if (!from_ringside) return response->status >= 500 ? failed : ok;
  terminal.out << response->body << std::flush;
  throw Stop(failed, problem_text(*response));
}

}  // namespace ringside::cli
