// Serves /v1/sockets, and the internal calls that members make about sockets. A socket's entry member is the
// cluster member that has the client's connection. A deferred message is one that was stored for later
// delivery because its entry member had to exit. A turn is a request's exclusive access to its key, and its
// changes are committed together.
#include "daemon/sockets/call.hpp"

#include "daemon/sockets/worker.hpp"

namespace ringside::sockets {

void SocketCall::start(const worker::IncomingRequest&, bool end) {
  if (end) send_end({});
}

void SocketCall::send_end(const http::Trailers&) {
  const std::string_view target = request().http().target, path = target.substr(0, target.find('?'));
  const auto query = worker::query_of(target);
  if (!query) return refuse(query.error());
  if (!request_body().replayable()) return refuse(socket_output_too_large());
  if (path == push_path) return handle_push(*query);
  if (path == report_path) return handle_report(*query);
  if (!request().metadata.alarm.empty() || !request().metadata.state_ttl.empty())
    return refuse(
        {api::Code::bad_request, "a call to a socket cannot have Ringside-Alarm or Ringside-State-TTL"});

  std::string_view id = path.substr(std::min(path.size(), sockets_path.size() + 1));
  take_until(id, '/');
  const std::string_view method = request().http().method;
  if (request().is_read() && id.empty()) return reply_with_list(*query, path);
  // A missing id must not turn a private message into a broadcast.
  if (id.empty() && path.ends_with('/')) return refuse({api::Code::bad_request, "the socket id is empty"});
  if (request().has_key() && (method == "POST" || method == "DELETE")) return send_or_close(*query, id);
  const char* const allowed = !request().has_key() ? "GET, HEAD"
                              : id.empty()         ? "GET, HEAD, POST, DELETE"
                                                   : "POST, DELETE";
  refuse({.code = api::Code::method_not_allowed,
          .detail = "this path takes " + std::string(allowed),
          .fields = {{"Allow", allowed}}});
}

void SocketCall::cancel() {
  row_edit_.cancel();
  announcement_.release();
  query_.cancel();
  registry_.reset();
}

// --- calls from other members

void SocketCall::handle_push(const api::Query& query) {
  OutputRouter& router = router_of(context_);
  if (query.get("process") != std::to_string(router.self)) return reply_text(socket_is_gone);
  auto outputs = parse_push(request_body().kept());
  if (!outputs) return refuse({api::Code::bad_request, "the push is malformed"});
  router.receive(std::move(*outputs));
  reply_text(204);
}

void SocketCall::handle_report(const api::Query& query) {
  const auto id_of = [&query](std::string_view name) {
    return parse_socket_id(query.get(name).value_or(""));
  };
  if (const auto code = parse_integer(query.get("code").value_or("")); code && id_of("closed")) {
    const Payload close{Payload::Kind::close, keys::Value::make(query.get("reason").value_or("")),
                        static_cast<std::uint16_t>(*code)};
    return commit_change(SendToSocket{.id = *id_of("closed"), .payload = close, .is_from_entry = true},
                         false);
  }
  if (const auto id = id_of("closing")) return delay_opens_until_closed(*id);
  if (const auto id = id_of("defer")) return defer_message(*id, query);
  if (const auto sender_record = id_of("dead"))
    return commit_change(RemoveDeadProcess{sender_record->process}, false);
  if (const auto sender_record = id_of("moved")) {
    const bool is_back = sender_record->process == router_of(context_).self && !context_.view->drain.leaving;
    return is_back ? reply_text(204) : commit_change(RemoveSenderRecord{sender_record->process}, false);
  }
  query.flag("loss") ? commit_change(ReportLoss(), false)
                     : refuse({api::Code::bad_request, "the report is malformed"});
}

// Never responds. The call delays later opens until the socket's entry member cancels it
// (CloseAnnouncements).
void SocketCall::delay_opens_until_closed(SocketId closing) {
  keys::StateSnapshot snapshot;
  const keys::Begun begun = announcement_.acquire(
      request().key, {.takes_turn = false, .reads_only = true, .marker = closing_marker(closing)}, false,
      snapshot);
  if (begun != keys::Begun::runs && begun != keys::Begun::waits) on_store_unavailable();
}

// Stores a socket message for later delivery. Responds with the same statuses as the message's turn would.
void SocketCall::defer_message(SocketId id, const api::Query& query) {
  const auto integer = [&query](std::string_view name) {
    return parse_integer(query.get(name).value_or(""));
  };
  const auto number = integer("number"), timeout = integer("timeout"), delay = integer("delay"),
             crashes = integer("crashes");
  if (!number || !timeout || !delay || !crashes)
    return refuse({api::Code::bad_request, "the report is malformed"});
  const auto type = http::find(request().http().fields, http::Name::content_type).value_or("");
  const DeferMessage message{id,
                             *number,
                             keys::Value::make(request_body().kept(), type),
                             query.flag("awaited"),
                             Millis(*timeout),
                             Millis(*delay),
                             *crashes};
  const auto edit = [this, message](const keys::StateSnapshot& snapshot) -> std::optional<keys::Change> {
    registry_ = registry_of(snapshot.parts);
    is_outbox_full_ = !has_room(messages::outbox_of(snapshot.parts), message);
    if (is_outbox_full_) return std::nullopt;
    return keys::Change{.operations = keys::just<SocketChange>(message)};
  };
  row_edit_.start(
      request().key, worker::RowEdit::Kind::change, edit, [this, id](const worker::RowEdit::End& end) {
        const SocketPtr socket = find_socket(std::exchange(registry_, nullptr), id);
        if (!end) return refuse(end.error());
        if (!socket || !socket->is_open()) return reply_text(socket_is_gone);
        if (is_outbox_full_)
          return refuse({api::Code::outbox_full, "the key has too many deferred socket messages"});
        reply_text(204);
      });
}

// --- calls from apps

void SocketCall::reply_with_list(const api::Query& query, std::string_view path) {
  if (auto refusal = api::refuse_other_parameters(query, {"key", "limit", "after"}))
    return refuse(std::move(*refusal));
  const auto limit = worker::page_limit(query);
  if (!limit) return refuse(limit.error());
  const auto after = query.get("after") ? parse_socket_id(*query.get("after")) : SocketId();
  if (!after) return refuse({api::Code::bad_request, "after must be a socket id"});
  const SocketId first{after->process, after->number + 1};
  const int most = *limit;
  if (query.get("key") && path != sockets_path)
    return refuse({api::Code::bad_request, "the key is already in the path"});
  const std::string link =
      std::string(path) + (query.get("key") ? "?key=" + http::percent_encode(request().key) + "&" : "?");
  const auto reply_page_json = [this, link, most](const store::Page<KeyedSocket>& page) {
    reply_text(200, socket_page(page, link, most));
  };
  if (!request().has_key())
    return query_.run(
        {}, [=](store::Store& store) { return list_sockets(store, {.first = first}, most); },
        reply_page_json);

  const auto inspect_row = [this](const keys::StateSnapshot& snapshot) {
    registry_ = registry_of(snapshot.parts);
    return std::optional<keys::Change>();
  };
  row_edit_.start(request().key, worker::RowEdit::Kind::read, inspect_row,
                  [=, this](const worker::RowEdit::End& end) {
                    store::Page<KeyedSocket> page;
                    for_each_socket(std::exchange(registry_, nullptr), [&](const SocketPtr& socket) {
                      if (socket->id < first || page.last) return;
                      if (std::ssize(page.items) == most) return void(page.last = page.items.back());
                      page.items.push_back({request().key, socket});
                    });
                    end ? reply_page_json(page) : refuse(end.error());
                  });
}

void SocketCall::send_or_close(const api::Query& query, std::string_view id) {
  const http::RequestHead& head = request().http();
  if (auto refusal = api::refuse_other_parameters(query, {"except", "code", "reason"}, {"reason"}))
    return refuse(std::move(*refusal));
  const bool closes = head.method == "DELETE", is_repeat = call_id().is_repeat;
  auto wanted =
      socket_change({closes, id.empty() ? std::nullopt : std::optional(id), query.get("except"),
                     query.get("code"), query.get("reason"),
                     http::find(head.fields, http::Name::content_type).value_or(""), request_body().kept()});
  if (!wanted) return refuse(wanted.error());
  // Reject these retries: a send leaves no record with which to detect a duplicate, and closing all sockets a
  // second time would also close new ones.
  if (is_repeat && (!closes || id.empty()))
    return refuse({api::Code::state_unconfirmed,
                   "the key's owner was lost, and the call may have reached the sockets"});
  commit_change(std::move(*wanted), !id.empty() && scope_.transaction_id == 0 && !is_repeat);
}

void SocketCall::commit_change(SocketChange wanted, bool needs_socket) {
  const SocketId id = needs_socket ? std::get<SendToSocket>(wanted).id : SocketId();
  // A socket whose client has left can still be closed, because that discards its deferred messages.
  const bool closes = needs_socket && std::get<SendToSocket>(wanted).payload.kind == Payload::Kind::close;
  const auto edit = [this, wanted = std::move(wanted)](const keys::StateSnapshot& snapshot) {
    registry_ = registry_of(snapshot.parts);
    return keys::Change{.operations = keys::just(wanted)};
  };
  const auto on_end = [=, this](const worker::RowEdit::End& end) {
    const SocketPtr socket = find_socket(std::exchange(registry_, nullptr), id);
    if (!end) return refuse(end.error());
    if (needs_socket && (!socket || !(socket->is_open() || closes)))
      return refuse({.code = api::Code::not_found,
                     .detail = "the key has no open socket with this id",
                     .remedy = "GET /v1/sockets/{key} lists the open ones."});
    reply_text(scope_.transaction_id == 0 ? 204 : 202);
  };
  row_edit_.start(request().key, worker::RowEdit::Kind::change, edit, on_end,
                  {.turn = scope_.transaction_id});
}

}  // namespace ringside::sockets
