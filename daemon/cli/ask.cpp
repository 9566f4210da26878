// ask: sends one request to many apps. The node returns one line of JSON for each response.

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/cli/api_client.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

Json scatter_body(Terminal& terminal, const Arguments& arguments, Millis timeout) {
  HttpRequest request;
  add_content(terminal, arguments, request);
  if (arguments.words.size() == 2) {
    if (arguments.has("--request")) throw Stop(usage, "the method is given twice; leave out -X");
    request.method = arguments.words.front();
  }
  if (!is_utf8(request.body)) throw Stop(usage, "the data is not UTF-8, which `ringside ask` needs");
  Json json{
      {"path", arguments.words.back()}, {"method", request.method}, {"timeout", print_duration(timeout)}};
  if (request.has_body) json["body"] = request.body;
  for (const auto& [name, value] : request.fields) json["headers"][name] = value;
  if (arguments.has("--min")) json["min_coverage"] = arguments.number("--min", 0, 0);
  if (const auto label = arguments.get("--label")) json["label"] = *label;
  for (const std::string& key : arguments.all("--key")) json["keys"].push_back(http::percent_encode(key));
  if (json.contains("keys")) json["key_encoding"] = "percent";
  return json;
}

// Names the source of a response line: "a", or "user:1 at a".
std::string source_name(const Json& line) {
  const std::string member = line.value("member", "");
  const std::string key = line.value("key", "");
  if (key.empty()) return printable(member);
  return printable(member.empty() ? key : key + " at " + member);
}

std::string answer_text(const Json& line) {
  const int status = line.at("status").get<int>();
  std::string text = source_name(line) + ":";
  if (status / 100 != 2) text += " " + std::to_string(status);
  if (!line.contains("body"))
    return text + " binary, " + line.value("type", "without a type") + "; -o json prints it\n";
  auto body = line.at("body").get<std::string>();
  while (body.ends_with('\n') || body.ends_with('\r')) body.pop_back();
  const bool is_long = body.find('\n') != body.npos;
  return text + (is_long ? "\n" : " ") + body + (line.contains("cut") ? " (cut off)\n" : "\n");
}

class AnswerPrinter {
 public:
  AnswerPrinter(Terminal& terminal, bool json) : terminal_(terminal), json_(json) {}

  void begin(const HttpResponse& head) { asked_ = head.field("Ringside-Asked"); }
  void take(std::string_view piece) {
    if (json_) terminal_.out << piece << std::flush;
    take_lines(buffer_, piece, [this](std::string_view line) { print_line(Json::parse(line)); });
  }
  [[nodiscard]] bool complete() const { return complete_; }

 private:
  void print_line(const Json& line) {
    if (line.contains("coverage")) {
      complete_ = line.at("answered") == line.at("asked") && line.at("asked") != 0;
      if (!json_) show("", line.at("coverage").get<std::string>() + " apps have answered\n");
      return;
    }
    const bool failed = line.contains("error");
    if (!failed && !line.contains("cut")) ++answered_;
    if (json_) return;
    const std::string progress = terminal_.live ? std::to_string(answered_) + "/" + asked_ : "";
    if (!failed) return show(answer_text(line), progress);
    const std::string detail = line.value("detail", "");
    const std::string why = line.at("error").get<std::string>() + (detail.empty() ? "" : ": " + detail);
    show("", source_name(line) + ": " + printable(why) + "\n" + progress);
  }

  // Erases the progress line before it prints.
  void show(const std::string& out, const std::string& err) {
    if (terminal_.live) terminal_.err << "\r\033[K" << std::flush;
    terminal_.out << out << std::flush;
    terminal_.err << err << std::flush;
  }

  Terminal& terminal_;
  bool json_;
  std::string buffer_, asked_;
  std::size_t answered_ = 0;
  bool complete_ = false;
};

}  // namespace

int ask_apps(Terminal& terminal, const Arguments& arguments) {
  const Millis timeout = arguments.duration("--timeout", limits::scatter_time, Millis{1});
  const auto request =
      request_for(terminal, {"/v1/scatter", "POST", scatter_body(terminal, arguments, timeout)});
  AnswerPrinter printer(terminal, !wants_text(arguments));
  const Sink sink{.head =
                      [&](const HttpResponse& head) {
                        printer.begin(head);
                        return head.status == 200;
                      },
                  .body = [&](std::string_view piece) { printer.take(piece); }};
  const auto response = fetch_or_stop(api_address(terminal, arguments), request, timeout + ask_timeout, sink);
  if (response.status != 200) throw Stop(failed, problem_text(response));
  return printer.complete() ? ok : failed;
}

}  // namespace ringside::cli
