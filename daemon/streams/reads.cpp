#include "daemon/streams/reads.hpp"

#include "daemon/streams/reader.hpp"
#include "daemon/worker/exchange/own_response.hpp"
#include "daemon/worker/stages/report.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::streams {

namespace {

// Browsers hide these headers from cross-origin pages unless they are listed. A `*` would not work for
// requests with credentials.
constexpr std::string_view exposed_fields =
    "Stream-Next-Offset, Stream-Start-Offset, Stream-Up-To-Date, Stream-Closed, Stream-Cursor, Stream-TTL, "
    "Stream-Expires-At, "
    "Stream-SSE-Data-Encoding, ETag";

Result<StreamRead, api::Problem> parse_read_request(worker::HttpExchange& exchange,
                                                    const NamedStream& named) {
  const worker::Context& context = exchange.context();
  const worker::IncomingRequest& request = exchange.request();
  if (context.metrics.stream_readers.value() >= limits::stream_readers)
    return api::Problem{api::Code::overloaded, "this worker has too many stream readers"};
  if (context.store == nullptr) return worker::no_store();
  const auto name = stream_name(request.key, named.name);
  auto read = name ? parse_stream_read(request.http(), named) : name.error();
  if (!read) return read;
  std::tie(read->key, read->name) = std::tie(request.key, *name);
  read->timeout = request.has_caller_timeout() ? request.metadata.timeout : limits::stream_retry_time;
  return read;
}

// `fields` are added even to an error response, because a cross-origin page needs the CORS headers to see it.
void hand_over_read(worker::HttpExchange& exchange, Result<StreamRead, api::Problem> read,
                    api::Fields fields = {}) {
  if (!read) {
    api::Problem refusal = read.error();
    refusal.fields.insert(refusal.fields.end(), fields.begin(), fields.end());
    return exchange.answer(std::move(refusal));
  }
  read->fields = fields;
  exchange.finish();
  worker::Downstream& client = exchange.downstream();
  if (read->offset == last_event)
    return send_whole(client, {.status = 204, .headers = std::move(fields)}, false);
  client.hand_over([&](std::unique_ptr<worker::Takeover>& reader) {
    reader = std::make_unique<StreamReader>(exchange.context(), client, std::move(*read));
  });
}

}  // namespace

void serve_read(worker::HttpExchange& exchange) {
  hand_over_read(exchange,
                 parse_read_request(exchange, {.name = stream_path(exchange.request().http().target).name}));
}

// A response that accepts a connection may have any success status.
bool may_name_stream(const worker::IncomingRequest& request, int status) {
  return (status == 200 || status == 204 || (status / 100 == 2 && request.event)) && request.is_read() &&
         request.has_key() && !request.for_other_app;
}

std::optional<std::string_view> named_stream(const worker::Response& response) {
  return http::find(response.notes.feature_fields, stream_field);
}

Result<StreamRead, api::Problem> read_named_by_app(worker::HttpExchange& exchange, std::string_view field) {
  const auto named = parse_named_stream(field);
  if (!named) {
    // The client of a socket only gets a close code, so the cause must be in the log.
    worker::warn_about_header(exchange, stream_field, named.error());
    return api::Problem{
        .code = api::Code::app_error,
        .detail = "Ringside-Stream in the app's response is invalid: " + named.error(),
        .remedy =
            "Send the stream's name, optionally followed by `; offset=OFFSET` or `; last=N`, and by `; "
            "type=TYPE`."};
  }
  auto read = parse_read_request(exchange, *named);
  if (!read) return read;
  if (read->before && exchange.request().event)
    return api::Problem{api::Code::bad_request, "a socket cannot read backwards; send before in a plain GET"};
  read->empty_type = named->type.empty() ? "application/json" : named->type;
  return read;
}

// The client gets the app's headers, such as cookies and CORS headers, except those that describe the app's
// body.
void follow_named_stream(worker::HttpExchange& exchange, const http::ResponseHead& app_response,
                         std::string_view field) {
  exchange.context().dispatcher->answered(exchange);
  api::Fields fields;
  for (const http::Field& each : app_response.fields) {
    const auto has_name = [&](std::string_view name) { return http::equals_ignore_case(each.name, name); };
    if (std::ranges::none_of(std::array{"content-type", "content-encoding", "etag", "last-modified"},
                             has_name))
      fields.emplace_back(each.name, each.value);
  }
  if (http::find(app_response.fields, "access-control-allow-origin"))
    fields.emplace_back("Access-Control-Expose-Headers", exposed_fields);
  hand_over_read(exchange, read_named_by_app(exchange, field), std::move(fields));
}

}  // namespace ringside::streams
