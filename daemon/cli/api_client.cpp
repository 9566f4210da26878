#include "daemon/cli/api_client.hpp"

#include "daemon/security/secret.hpp"
#include "daemon/security/tokens.hpp"

namespace ringside::cli {
namespace {

constexpr std::uint16_t default_port = 7600;
constexpr std::string_view default_address = "127.0.0.1:7600";

// The value of a flag, else of a variable that is not empty, and which of them it was.
struct Source {
  std::string text;
  std::string_view name;  // empty: neither is set
};
Source flag_or_variable(const Terminal& terminal, const Arguments& arguments, std::string_view flag,
                        std::string_view variable) {
  if (auto text = arguments.get(flag)) return {std::move(*text), flag};
  Source found;
  for (const auto& [name, value] : terminal.environment)
    if (name == variable && !value.empty()) found = {value, variable};
  return found;
}

}  // namespace

Result<Address, std::string> parse_api_address(std::string_view text) {
  if (text.starts_with("unix:///")) return parse_address("unix:" + std::string(text.substr(7)));
  return parse_http_address(text, default_port);
}

Result<Endpoint, std::string> api_endpoint(const Terminal& terminal, const Arguments& arguments,
                                           std::string_view text) {
  auto address = parse_api_address(text);
  if (!address) return std::move(address).error();
  Endpoint endpoint{std::move(*address)};
  if (!endpoint.address.tls) return endpoint;
  const Source file = flag_or_variable(terminal, arguments, "--ca-file", "RINGSIDE_CA_FILE");
  std::string ca;
  if (!file.text.empty()) {
    const auto read = security::read_public_file(file.text);
    if (!read) return std::string(file.name) + ": " + read.error();
    ca = read->text;
  }
  auto tls = security::Tls::of_client(ca, file.text);
  if (!tls) return std::move(tls).error();
  endpoint.tls = std::move(*tls);
  return endpoint;
}

Endpoint api_address(const Terminal& terminal, const Arguments& arguments) {
  const Source address = flag_or_variable(terminal, arguments, "--addr", "RINGSIDE_ADDR");
  if (address.name.empty()) return value_of(api_endpoint(terminal, arguments, default_address));
  auto endpoint = api_endpoint(terminal, arguments, address.text);
  if (!endpoint)
    throw Stop(usage, std::string(address.name) + " is '" + address.text + "': " + endpoint.error());
  return std::move(*endpoint);
}

void load_token(Terminal& terminal, const Arguments& arguments) {
  const Source file = flag_or_variable(terminal, arguments, "--token-file", "RINGSIDE_API_TOKEN_FILE");
  if (file.text.empty()) return;
  const auto read = security::read_secret_file(file.text);
  const auto token = read ? security::strongest_token(read->text) : std::nullopt;
  if (token) {
    terminal.token = *token;
    return;
  }
  const std::string why =
      std::string(file.name) + ": " +
      (read ? file.text + " contains no token; `ringside token new` creates one" : read.error());
  if (file.name == "--token-file") throw Stop(usage, why);
  terminal.err << "ringside: continuing without a token: " << why << "\n";
}

HttpRequest request_for(const Terminal& terminal, const ApiCall& call) {
  HttpRequest request{.method = call.method, .target = call.path, .has_body = call.method != "GET"};
  if (!terminal.token.empty()) request.fields.emplace_back("Ringside-Token", terminal.token);
  if (call.body.is_null()) return request;
  request.fields.emplace_back("Content-Type", "application/json");
  request.body = call.body.dump();
  return request;
}

HttpResponse fetch_or_stop(const Endpoint& at, const HttpRequest& request, Millis timeout, const Sink& sink) {
  auto response = fetch(at, request, timeout, sink);
  if (!response) throw response.error().stop();
  return std::move(*response);
}

std::string body_of(HttpResponse response) {
  if (response.status / 100 == 2) return std::move(response.body);
  throw Stop(response.status == 404 ? not_found : failed, problem_text(response));
}

Json ask(const Terminal& terminal, const Arguments& arguments, const ApiCall& call) {
  return Json::parse(body_of(fetch_or_stop(api_address(terminal, arguments), request_for(terminal, call))));
}

Json show(Terminal& terminal, const Arguments& arguments, const ApiCall& call, std::string_view rows,
          const std::function<std::string(const Json&)>& text) {
  const std::string body =
      body_of(fetch_or_stop(api_address(terminal, arguments), request_for(terminal, call)));
  Json json = Json::parse(body);
  print(terminal, arguments, body, rows, [&] { return text(json); });
  return json;
}

std::string problem_text(const HttpResponse& response) {
  const Json body = Json::parse(response.body, nullptr, false);
  const std::string code = text_or(body, "code", "");
  if (code.empty()) return "the node answered " + std::to_string(response.status) + " " + response.reason;
  std::string detail = text_or(body, "detail", "");
  if (!detail.empty() && detail.back() != '.') detail += '.';
  std::string text = code + ": " + detail + " " + text_or(body, "remedy", "");
  if (const auto errors = body.find("errors"); errors != body.end() && errors->is_array())
    for (const auto& error : *errors)
      if (error.is_string()) text += "\n  " + error.get<std::string>();
  return text;
}

}  // namespace ringside::cli
