// A key template on the body of a request and of a response. It is a part of the target `routes`, with flag 1.
//
// The payload: a template, a line end, and the body. Flag 2: the response is an event stream. Flag 3: the route has
// `spill`.
#include <nlohmann/json.hpp>

#include "daemon/json/text.hpp"
#include "daemon/routes/decide.hpp"
#include "daemon/routes/learner.hpp"
#include "tests/fuzz/targets.hpp"

namespace ringside::fuzz {
namespace {

using routes::Found;
using routes::Key;

// The entry decides as soon as it can, and that must be the decision for the whole body.
void search_request(const Input& input, const std::string& text, std::string_view body) {
  using Kind = routes::Decision::Kind;
  const auto table = routes::Table::compile({{.match = "/**", .key = {text}, .spill = input.flag(3)}});
  if (!table) return;
  http::RequestHead head;
  head.method = "POST";
  head.target = "/a;p=1/b?q=2";
  routes::Decision whole, early;
  routes::decide(head, {}, *table, "10.0.0.1", whole, {body});
  require(whole.kind != Kind::needs_body, "a whole body is not enough");
  require(!whole.text.empty(), "no key and no reason");
  require(whole.kind != Kind::key || whole.text.size() <= limits::key_bytes, "a key that is too long");

  std::size_t size = 0;
  early.kind = Kind::needs_body;
  input.for_each_piece(body, [&](std::string_view piece) {
    size += piece.size();
    if (early.kind == Kind::needs_body)
      routes::decide(head, {}, *table, "10.0.0.1", early, {body.substr(0, size), false});
  });
  if (early.kind == Kind::needs_body) return;
  require(early.kind == whole.kind, "the start of a body is decided otherwise than the whole");
  if (whole.kind == Kind::key) require_same(whole.text, early.text, "the start of a body has another key");
}

// The key; empty: none.
std::string learned_key(const Key& key, bool has_events, const std::vector<std::string_view>& pieces) {
  http::ResponseHead head;
  head.status = 200;
  head.framing.kind = http::BodyKind::chunked;
  head.fields = {{"Content-Type", has_events ? "text/event-stream" : "application/json"},
                 {"Set-Cookie", "c=1; d=2"}};
  routes::Learner learner({&key, 1}, head);
  std::vector<routes::Learner::Finding> findings = learner.read({}, false);
  for (std::size_t i = 0; i <= pieces.size() && findings.empty(); ++i)
    findings = i < pieces.size() ? learner.read(pieces[i], false) : learner.read({}, true);
  require(findings.size() == 1 && learner.is_done(), "a search does not end with its response");
  const auto& [index, found, text] = findings.front();
  require(!text.empty(), "no key and no reason");
  return found == Found::yes ? text : "";
}

// Outside of events, the first match in the start of a body counts, although later bytes might give a pattern
// another match. So does the first value of a field that turns out to be there twice.
void search_response(const Input& input, const std::string& text, std::string_view body) {
  const auto key = Key::parse(text, nullptr);
  if (!key) return require(!key.error().empty(), "a template is refused without a reason");
  std::vector<std::string_view> pieces;
  input.for_each_piece(body, [&](std::string_view piece) { pieces.push_back(piece); });
  const bool has_events = input.flag(2);
  const std::string whole = learned_key(*key, has_events, {body}),
                    cut = learned_key(*key, has_events, pieces);
  if (has_events || (!key->reads(Key::Source::body) && !whole.empty()))
    require_same(whole, cut, "a response in pieces names another key");
}

// What the search finds is what an app with nlohmann's parser would read.
void compare_with_document(std::string_view text, std::string_view body) {
  using Json = nlohmann::json;
  if (!text.starts_with("{json:") || !text.ends_with('}') || !routes::may_be_json(body)) return;
  const std::string path(text.substr(6, text.size() - 7));
  const auto pointer = routes::parse_json_pointer(path);
  const routes::JsonValue found = pointer ? routes::find_json(body, *pointer) : routes::JsonValue();
  if (!found.is_valid) return;
  // That parser rejects lone surrogates, which JSON.stringify emits and the search therefore tolerates.
  const Json document = Json::parse(json::without_lone_surrogates(body).value_or(std::string(body)));
  const Json* value = nullptr;
  try {
    value = &document.at(Json::json_pointer(path));
  } catch (const Json::exception&) {
    return require(found.text.empty(), "a value that the document lacks");
  }
  if (value->is_string())
    require_same(value->get<std::string>(), found.text, "another string than the document's");
  else
    require(found.text.empty() == value->is_null(), "the document's value is not found");
}

}  // namespace

void templates(const Input& input) {
  const std::string_view payload = input.payload();
  const std::size_t end = std::min(payload.find('\n'), payload.size());
  const std::string text(payload.substr(0, end));
  const std::string_view body = payload.substr(std::min(end + 1, payload.size()));
  search_request(input, text, body);
  search_response(input, text, body);
  compare_with_document(text, body);
}

}  // namespace ringside::fuzz
