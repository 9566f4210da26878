// Commands that send requests to the app:
// - `call` is a small curl that sends a request to a key's owner.
// - `send` queues a message for a key.
// - `ask` sends one request to many instances. The node streams back one line of JSON per response.
#include <algorithm>
#include <array>
#include <fstream>
#include <iterator>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/cli/http_client.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::cli {
namespace {

// Whether the HTTP client writes this header itself. A second copy would make the request ambiguous.
bool is_framing_header(std::string_view name) {
  return std::ranges::any_of(std::array{"host", "content-length", "transfer-encoding", "connection"},
                             [&](const char* reserved) { return http::equals_ignore_case(name, reserved); });
}

// Applies -X, -H and -d to the request. Throws Stop if they are malformed.
HttpRequest with_request_flags(const Context& cli, HttpRequest request) {
  request.fields = header_flags(cli);
  bool has_type = false;
  for (const auto& [name, value] : request.fields) {
    if (is_framing_header(name)) throw Stop(usage, "-H cannot set " + name + ": ringside sets it itself");
    has_type = has_type || http::equals_ignore_case(name, "Content-Type");
  }
  if (const auto data = cli.get("--data")) request.body = read_data(cli, *data);
  if (request.body && !has_type)
    request.fields.emplace_back("Content-Type", "application/x-www-form-urlencoded");
  request.method = cli.get("--request").value_or(request.body ? "POST" : "GET");
  return request;
}

HttpRequest build_request(const Context& cli, const std::string& prefix = "/v1/route/") {
  const std::string& key = cli.words[0];
  const std::string& path = cli.words[1];
  if (key.empty()) throw Stop(usage, "the key is empty");
  if (!path.starts_with('/')) throw Stop(usage, "the path must begin with a slash: /" + path);
  if (std::ranges::any_of(path, [](char c) { return static_cast<unsigned char>(c) <= ' ' || c == 0x7F; }))
    throw Stop(usage, "the path contains a space or control character; percent-encode it (a space is %20)");
  return with_request_flags(cli, {prefix + http::percent_encode(key) + path});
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

Json scatter_body(const Context& cli, Millis timeout) {
  HttpRequest request = with_request_flags(cli, {cli.words.back()});
  if (cli.words.size() == 2) {
    if (cli.has("--request")) throw Stop(usage, "the method is given twice; leave out -X");
    request.method = cli.words.front();
  }
  if (!is_utf8(request.body.value_or("")))
    throw Stop(usage, "the data is not UTF-8, which `ringside ask` needs");
  Json json{{"path", request.target}, {"method", request.method}, {"timeout", print_duration(timeout)}};
  if (request.body) json["body"] = *request.body;
  for (const auto& [name, value] : request.fields) json["headers"][name] = value;
  if (cli.has("--min")) json["min_coverage"] = cli.number("--min", 0, 0);
  if (const auto label = cli.get("--label")) json["label"] = *label;
  for (const std::string& key : cli.all("--key")) json["keys"].push_back(http::percent_encode(key));
  if (json.contains("keys")) json["key_encoding"] = "percent";
  return json;
}

// Returns the label for one app's response: "MEMBER", or "KEY at MEMBER" if the app was asked by key.
std::string source_name(const Json& line) {
  const std::string member = line.value("member", "");
  const std::string key = line.value("key", "");
  if (key.empty()) return printable(member);
  return printable(member.empty() ? key : key + " at " + member);
}

std::string response_text(const Json& line) {
  const int status = line.at("status").get<int>();
  std::string text = source_name(line) + ":";
  if (status / 100 != 2) text += " " + std::to_string(status);
  if (!line.contains("body"))
    return text + " binary, " + line.value("type", "without a type") + "; -o json prints it\n";
  auto body = line.at("body").get<std::string>();
  while (body.ends_with('\n') || body.ends_with('\r')) body.pop_back();
  const bool is_long = body.find('\n') != body.npos;
  return text + (is_long ? "\n" : " ") + body + (line.contains("cut") ? " (truncated)\n" : "\n");
}

// Prints the JSON lines that POST /v1/scatter returns, one for each app's response.
struct ResponsePrinter {
  const Context& cli;
  bool json = !wants_text(cli);
  std::string asked{};
  std::size_t answered = 0;
  bool complete = false;

  void print_line(const Json& line) {
    if (line.contains("coverage")) {
      complete = line.at("answered") == line.at("asked") && line.at("asked") != 0;
      if (!json) show("", line.at("coverage").get<std::string>() + " apps responded\n");
      return;
    }
    const bool failed = line.contains("error");
    if (!failed && !line.contains("cut")) ++answered;
    if (json) return;
    const std::string progress = cli.live ? std::to_string(answered) + "/" + asked : "";
    if (!failed) return show(response_text(line), progress);
    const std::string detail = line.value("detail", "");
    const std::string why = line.at("error").get<std::string>() + (detail.empty() ? "" : ": " + detail);
    show("", source_name(line) + ": " + printable(why) + "\n" + progress);
  }

  // Prints to standard output and standard error. On a terminal, erases the progress line first.
  void show(const std::string& out, const std::string& err) const {
    if (cli.live) cli.err << "\r\033[K" << std::flush;
    cli.out << out << std::flush;
    cli.err << err << std::flush;
  }
};

}  // namespace

std::string read_data(const Terminal& terminal, const std::string& data) {
  if (!data.starts_with('@')) return data;
  std::ifstream file;
  if (data != "@-") file.open(data.substr(1), std::ios::binary);
  if (file.is_open()) file.peek();  // a directory can be opened, but not read
  if (file.fail()) throw Stop(failed, "the file " + data.substr(1) + " cannot be read");
  std::istream& in = data == "@-" ? terminal.in : file;
  return {std::istreambuf_iterator<char>(in), {}};
}

Fields header_flags(const Arguments& arguments) {
  Fields fields;
  for (const std::string& text : arguments.all("--header")) {
    const auto colon = text.find(':');
    if (colon == text.npos || colon == 0) throw Stop(usage, "-H takes 'Name: value', not '" + text + "'");
    if (text.find_first_of(std::string_view("\r\n\0", 3)) != text.npos)
      throw Stop(usage, "-H cannot contain line breaks");
    fields.emplace_back(text.substr(0, colon), http::trim(std::string_view(text).substr(colon + 1)));
  }
  return fields;
}

void call(const Context& cli) {
  const Endpoint api = api_address(cli);
  const Millis timeout = cli.duration("--timeout", Millis{30'000}, Millis{1});
  const auto begin = [&](const HttpResponse& head) {
    cli.has("--include") ? print_head(cli.out, head) : print_ringside_fields(cli.err, head);
    return head.field("Ringside-Error").empty();
  };
  const Sink sink{.head = begin, .body = [&](std::string_view piece) { cli.out << piece; }};
  const auto response = attempt([&] { return fetch(api, build_request(cli), timeout, sink); });
  cli.out << (response ? response->body : "") << std::flush;
  if (!response || !response->field("Ringside-Error").empty()) throw failure_of(response);
  if (response->status >= 500) throw Stop(failed);
}

void send_message(const Context& cli) {
  HttpRequest request = build_request(cli, "/v1/send/");
  request.method = "POST";
  if (!request.body) request.body.emplace();
  for (const auto& [flag, field] : {std::pair("--delay", "Ringside-Delay"),
                                    {"--every", "Ringside-Every"},
                                    {"--cron", "Ringside-Cron"},
                                    {"--name", "Ringside-Name"},
                                    {"--timeout", "Ringside-Timeout"},
                                    {"--max-attempts", "Ringside-Max-Attempts"},
                                    {"--queue", "Ringside-Queue"},
                                    {"--deadline", "Ringside-Job-Deadline"},
                                    {"--on-dead", "Ringside-On-Dead"}})
    if (const auto value = cli.get(flag)) {
      if (std::ranges::any_of(*value,
                              [](char c) { return static_cast<unsigned char>(c) < ' ' || c == 0x7F; }))
        throw Stop(usage, std::string(flag) + " contains a control character");
      request.fields.emplace_back(field, *value);
    }
  show(cli, request, "", [](const Json& sent) { return text_at(sent, "id") + "\n"; });
}

void ask_apps(const Context& cli) {
  const Millis timeout = cli.duration("--timeout", limits::scatter_time, Millis{1});
  const HttpRequest request{"/v1/scatter", "POST", scatter_body(cli, timeout)};
  ResponsePrinter printer{cli};
  const auto begin = [&](const HttpResponse& head) {
    printer.asked = head.field("Ringside-Asked");
    return head.status == 200;
  };
  std::string buffer;
  const auto on_body_piece = [&](std::string_view piece) {
    if (printer.json) cli.out << piece << std::flush;
    take_lines(buffer, piece, [&](std::string_view line) { printer.print_line(Json::parse(line)); });
  };
  const auto response = fetch(api_address(cli), request, timeout + ask_timeout, {begin, on_body_piece});
  if (response.status != 200) throw failure_of(response);
  if (!printer.complete) throw Stop(failed);
}

}  // namespace ringside::cli
