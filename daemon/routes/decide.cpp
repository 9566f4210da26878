#include "daemon/routes/decide.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/routes/ambiguity.hpp"
#include "daemon/routes/header_key.hpp"
#include "daemon/routes/host_names.hpp"

namespace ringside::routes {
namespace {

using Kind = Decision::Kind;

// Whether the request's Host is allowed. HTTP/1.0 without a Host passes: such a client is not a browser, so
// DNS rebinding does not apply.
bool is_allowed_host(const std::vector<std::string>& hosts, const http::RequestHead& head) {
  if (hosts.empty() || (head.http10 && head.authority.empty())) return true;
  const auto host = host_and_port(head.authority).host;
  return std::any_of(hosts.begin(), hosts.end(), [host](const auto& known) { return is_host(host, known); });
}

// Prepares the body for a key template that reads it. Returns Kind::key if the key can be built now. On a
// route with `spill` the key is only a routing hint, so it doesn't matter if the app would find a different
// one, and an encoded or oversized body is not rejected.
Kind prepare_body(const Key& key, bool spills, Message& message) {
  Body& body = message.body;
  if (body.is_whole && body.text.empty()) return Kind::key;
  if (is_encoded(message.fields)) {
    body = {};
    return spills ? Kind::key : Kind::encoded;
  }
  if (!key.needs_more(body.text)) return Kind::key;
  if (body.text.size() <= limits::key_body_bytes) return body.is_whole ? Kind::key : Kind::needs_body;
  body = {body.text.substr(0, limits::key_body_bytes), false};
  return spills ? Kind::key : Kind::too_large;
}

// Whether the body starts like JSON but is invalid. The app might still find a key in it, because some
// parsers read up to the error, or skip comments.
bool is_broken_json(Body body) {
  const auto before_comment = body.text.substr(0, body.text.find('/'));
  return body.text.find_first_of("{[") != body.text.npos && may_be_json(before_comment) &&
         !find_json(body.text, {""}).is_valid;
}

// Decides a request that matches the route out.matched: by session, member name, key, or the `on_missing_key`
// rule.
void decide_by_route(const http::RequestHead& head, const Values& values, std::string_view client, Body body,
                     Decision& out) {
  const CompiledRule& route = *out.matched;
  if (route.rule.session) {
    out.kind = Kind::session;
    return;
  }
  bool skipped_json_key = false;
  for (const Key& key : route.keys) {
    Message message{head.fields, body, &head, &values, client};
    if (key.reads_body()) out.kind = prepare_body(key, route.rule.spill, message);
    if (out.kind != Kind::key) {
      out.text = name_of(route) + " takes its key from the body, which ";
      out.text += out.kind == Kind::encoded ? "has a Content-Encoding"
                                            : "has more than " + print_size(limits::key_body_bytes);
      return;
    }
    switch (key.make(message, out.text)) {
      case Found::yes:
        if (!route.rule.node.empty()) out.kind = Kind::node;
        if (skipped_json_key && !key.reads(Key::Source::json) && is_broken_json(body)) {
          out.kind = Kind::bad_key;
          out.text =
              name_of(route) + ": the body is not valid JSON, so the app might read a different key from it";
        }
        return;
      case Found::bad:
        out.kind = Kind::bad_key;
        out.text = name_of(route) + ": " + out.text;
        return;
      case Found::no: out.missed.push_back(out.text);
    }
    skipped_json_key = skipped_json_key || (key.reads(Key::Source::json) && !route.rule.spill);
  }
  switch (route.rule.missing) {
    case Missing::reject:
      out.kind = Kind::missing_key;
      out.text =
          name_of(route) + " takes its key from the " + joined(out.missed, " or the ") + ", which is missing";
      return;
    case Missing::least_loaded: out.kind = Kind::begin; break;
    case Missing::local: out.kind = Kind::local; break;
    case Missing::random: out.kind = Kind::random; break;
  }
  out.text.clear();
}

}  // namespace

void decide(const http::RequestHead& head, const std::vector<std::string>& hosts, const Table& table,
            std::string_view client, Decision& out, Body body) {
  out.missed.clear();
  out.kind = Kind::key;
  out.matched = nullptr;
  out.text.clear();
  const auto refuse = [&out](Kind kind, std::string why) {
    out.kind = kind;
    out.text = std::move(why);
  };
  if (!is_allowed_host(hosts, head))
    return refuse(Kind::wrong_host, quote(head.authority) + " is not in this node's ingress.hosts");
  Values values;
  out.matched = table.find(head, values);
  if (out.matched != nullptr)
    if (auto why = ambiguity(head, table, *out.matched, values); !why.empty())
      return refuse(Kind::ambiguous, std::move(why));
  if (out.matched != nullptr && !out.matched->keys.empty() && !table.sessions().empty()) {
    // The key may be built from a session id, to which ringside has appended a suffix that names a member
    // (session.hpp). Remove the suffix first, so that the key stays the same if the session moves.
    http::RequestHead without_suffixes = head;
    Store store;
    remove_suffixes(without_suffixes, table.sessions(), store);
    return decide_by_route(without_suffixes, values, client, body, out);
  }
  if (out.matched != nullptr) return decide_by_route(head, values, client, body, out);
  const bool has_routes = !table.rules().empty();
  switch (has_routes ? Found::no : header_key(head, out.text)) {
    case Found::yes:
      if (auto fault = key_validation_error(out.text); !fault.empty())
        refuse(Kind::bad_key, std::move(fault));
      return;
    case Found::bad: out.kind = Kind::bad_key; return;
    case Found::no: break;
  }
  if (head.target == "*") {
    out.kind = Kind::server;
  } else if (has_routes) {
    // The message names only the request, so that clients learn nothing about the configured routes.
    refuse(Kind::no_route,
           "no route matches " + std::string(head.method) + " " + std::string(path_of(head.target)));
  } else {
    refuse(Kind::missing_key, "the request has no Ringside-Key header");
  }
}

}  // namespace ringside::routes
