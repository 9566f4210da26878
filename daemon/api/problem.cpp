#include "daemon/api/problem.hpp"

#include <algorithm>
#include <iterator>

#include "daemon/api/api.hpp"
#include "daemon/api/json_body.hpp"

namespace ringside::api {
namespace {

// Readable values for CodeRow::executed_maybe.
constexpr bool no = false;
constexpr bool maybe = true;

// The rows are in the order of enum Code. The last two columns say whether an app may have run the request,
// and give Retry-After in seconds. A title is a sentence without its full stop, because the errors reference
// prints the title and the remedy as one paragraph.
constexpr CodeRow table[] = {
    {Code::bad_request, "bad_request", 400, "The request is malformed",
     "Fix the problem described in the error's detail field, then send the request again.", no, 0},
    {Code::bad_key, "bad_key", 400, "The request's key is invalid",
     "Use a key of 1 to 4096 bytes, or up to 2600 if you have configured a store. If the key is in a URL, "
     "percent-encode it, for example by writing a slash as %2F.",
     no, 0},
    {Code::missing_key, "missing_key", 400, "The request does not include a key",
     "Send the key in the Ringside-Key header. When you call ringside's API, you can put the key in the path "
     "instead, as in /v1/route/{key}/... or /v1/lookup/{key}.",
     no, 0},
    {Code::wrong_host, "wrong_host", 421, "The member does not accept requests for this host name",
     "Use an allowed host name, or add this name to the option given in the error's detail field.", no, 0},
    {Code::wrong_origin, "wrong_origin", 403, "The request came from a web page whose origin is not allowed",
     "To let that page use ringside's API, add its origin to security.api_origins.", no, 0},
    {Code::unauthorized, "unauthorized", 401, "The request does not have a valid API token",
     "Send one of the tokens from the member's security.api_token_file, either as `Authorization: Bearer "
     "TOKEN` or in the Ringside-Token header. On the command line, use --token-file.",
     no, 0},
    {Code::forbidden, "forbidden", 403, "You do not have permission to make this request",
     "Use a token that has the required role. Alternatively, connect to ringside's Unix socket as root or as "
     "the user that runs ringside.",
     no, 0},
    {Code::not_found, "not_found", 404, "The API endpoint or resource that you asked for does not exist",
     "If you meant to reach your app, send the key in the Ringside-Key header or use /v1/route/{key}/... as "
     "the path. To list the API's endpoints, call GET /.",
     no, 0},
    {Code::method_not_allowed, "method_not_allowed", 405, "The endpoint does not support this HTTP method",
     "Use one of the methods listed in the response's Allow header.", no, 0},
    {Code::body_too_large, "body_too_large", 413, "The request body is too large",
     "Send a smaller body. If the request is for your app, you can also raise the limit with "
     "forward.body_max.",
     no, 0},
    {Code::overloaded, "overloaded", 503, "The member is overloaded",
     "Wait for the time given in the Retry-After header, then retry. If this keeps happening, add members or "
     "raise the limit named in the error's detail field.",
     no, 1},
    {Code::key_queue_full, "key_queue_full", 429, "Too many requests are already waiting for this key",
     "Wait for the time given in the Retry-After header, then retry. If this keeps happening, spread the "
     "load over more keys or raise forward.queue_per_key.",
     no, 1},
    {Code::no_state, "no_state", 404, "The key has no stored state",
     "To store some, call PUT /v1/state/{key} or have your app return the Ringside-State header.", no, 0},
    {Code::state_differs, "state_differs", 412,
     "The key's state is not at the version that the request expected",
     "Read the state again to get its current ETag, then retry your change with that ETag.", no, 0},
    {Code::state_changed, "state_changed", 409, "The key's state changed while the request was running",
     "Read the state again to see what it contains now. Only retry if it is safe to run the request twice.",
     maybe, 0},
    {Code::state_too_large, "state_too_large", 413, "The state is too large to store",
     "Store less data under this key, or raise state.value_max. Values over 4 KiB do not fit in a header, so "
     "write them with PUT /v1/state/{key}.",
     no, 0},
    {Code::response_not_stored, "response_not_stored", 409,
     "A request with this idempotency key has already run, but ringside cannot replay its response",
     "To find out what the original request did, read the result with a separate request. If the response "
     "was too large to store, raise state.idempotency_max_response.",
     maybe, 0},
    {Code::idempotency_full, "idempotency_full", 429,
     "The key has reached its limit of stored responses for idempotent requests",
     "Wait for the time given in the Retry-After header, then retry. If this keeps happening, shorten "
     "state.idempotency_ttl or raise state.idempotency_max_per_key.",
     no, 1},
    {Code::idempotency_mismatch, "idempotency_mismatch", 422,
     "This idempotency key was already used for a different request",
     "If you are retrying a request, send exactly the same body as the first time. For a new request, use a "
     "new Idempotency-Key.",
     no, 0},
    {Code::turn_aborted, "turn_aborted", 409, "The handler called ringside after its turn was aborted",
     "Stop the handler, because none of its changes will be stored. This error also occurs if the handler "
     "calls the wrong member, so always call the one that delivered the request.",
     no, 0},
    {Code::outbox_full, "outbox_full", 429,
     "The key has too many pending jobs, or a single turn produced too many jobs or changes",
     "Retry once some of the key's jobs have been delivered. You can list and cancel them with `ringside "
     "messages KEY`.",
     no, 1},
    {Code::no_stream, "no_stream", 404, "The stream does not exist",
     "Create it with a PUT request to the stream's URL. To see which streams a key has, run `ringside stream "
     "ls KEY`.",
     no, 0},
    {Code::bad_offset, "bad_offset", 400, "The offset is not a valid position in the stream",
     "Use -1 to read from the beginning, or `now` to read only new data. To continue an earlier read, pass "
     "the value of its Stream-Next-Offset header unchanged.",
     no, 0},
    {Code::stream_gone, "stream_gone", 410, "The stream no longer has the data at this offset",
     "Discard what you have read so far, and read the stream from the beginning by passing -1 as the offset.",
     no, 0},
    {Code::stream_conflict, "stream_conflict", 409,
     "The request conflicts with the current state of the stream",
     "For example, the stream may already be closed. Fix the conflict described in the error's detail field, "
     "or use another stream.",
     no, 0},
    {Code::stale_producer, "stale_producer", 403,
     "A newer instance of this producer has taken over writing to the stream",
     "Stop the older instance. If you want it to take over again, restart it with a higher value in the "
     "Producer-Epoch header.",
     no, 0},
    {Code::stream_full, "stream_full", 413,
     "The stream has reached its maximum size, or the key has too many streams",
     "Write to another stream or key, or delete the streams that you no longer need.", no, 0},
    {Code::not_implemented, "not_implemented", 501,
     "ringside does not support this feature of the Durable Streams protocol",
     "Instead of forking a stream, copy its data to a new stream. Instead of creating a subscription, have "
     "your handler send a message when it appends.",
     no, 0},
    {Code::store_unreachable, "store_unreachable", 503, "The store is not responding",
     "Retry in a moment. If this keeps happening, check the member's log and the database that state.store "
     "points to.",
     no, 1},
    {Code::state_unconfirmed, "state_unconfirmed", 503,
     "ringside could not confirm that the change was stored",
     "The change may still take effect, so read the key's state once the store and the key's owner are "
     "responding again. Only retry if it is safe to run the request twice.",
     maybe, 1},
    {Code::state_not_stored, "state_not_stored", 503,
     "The change was not stored, because the key's database row is locked or the database rejected the write",
     "Fix the cause described in the error's detail field. Only retry if it is safe to run the request "
     "twice.",
     maybe, 1},
    {Code::circuit_open, "circuit_open", 503,
     "ringside has temporarily stopped sending requests to a member or app that keeps failing",
     "Wait for the time given in the Retry-After header, then retry. If this keeps happening, check the "
     "member or app named in the error's detail field.",
     no, 1},
    {Code::not_joined, "not_joined", 503, "The member has not joined the cluster yet",
     "Wait until /v1/readyz returns 204, then retry. If the member never becomes ready, check join.seeds and "
     "the member's log.",
     no, 1},
    {Code::no_owner, "no_owner", 503, "No member is available to own the key",
     "Make sure that at least one member is running with an app (app.address). To see the current members, "
     "run `ringside members`.",
     no, 1},
    {Code::app_down, "app_down", 503, "The app is not responding",
     "Check that it is running and listening on the address set in app.address, then retry.", no, 1},
    {Code::app_error, "app_error", 502, "The app failed while handling the request",
     "Check the app's log to find out why. Only retry if it is safe to run the request twice.", maybe, 0},
    {Code::app_ended, "app_ended", 502, "The app crashed or exited while it was handling a job or an alarm",
     "Check the app's log to find out why.", maybe, 0},
    {Code::deadline_passed, "deadline_passed", 410, "A job's deadline passed before the job could start",
     "Find out why the job waited or failed for so long, or give it a later deadline.", no, 0},
    {Code::effect_refused, "effect_refused", 502,
     "The app's response asked for an effect that is malformed or was rejected",
     "None of the request's changes were stored. Fix the effect named in the error's detail field.", maybe,
     0},
    {Code::draining, "draining", 503, "The member is leaving the cluster",
     "Send the request to another member.", no, 1},
    {Code::name_conflict, "name_conflict", 503, "Two running members have the same name",
     "Rename one of them with node.name or --name, and restart it. Until then, send your requests to another "
     "member.",
     no, 1},
    {Code::not_owner, "not_owner", 421, "The request reached a member that does not own the key",
     "This usually means that the key has just moved, so retry. If it keeps happening, run `ringside status` "
     "on each member and check that they show the same checksums.",
     no, 1},
    {Code::key_moved, "key_moved", 503, "The key moved to another member while the request was open",
     "Send the request again, and ringside will route it to the new owner.", maybe, 1},
    {Code::peer_unreachable, "peer_unreachable", 503, "The member that owns the key cannot be reached",
     "Retry in a moment. If this keeps happening, check that the member you called can connect to the "
     "owner's peer address.",
     no, 1},
    {Code::peer_has_no_http, "peer_has_no_http", 502,
     "The key is owned by a Ringpop node that does not accept HTTP requests",
     "Either run ringside next to the app on that node, or call the app over TChannel.", no, 0},
    {Code::app_protocol, "app_protocol", 502,
     "The request uses a protocol that the app on the key's owner does not support",
     "Call the app with the protocol that it expects. If the owner is misconfigured, correct its "
     "app.protocol option.",
     no, 0},
    {Code::timeout, "timeout", 504, "The request timed out",
     "Make your handler faster, or give it more time by raising forward.timeout. Only retry if it is safe to "
     "run the request twice.",
     maybe, 0},
    {Code::low_coverage, "low_coverage", 504,
     "The request was sent to multiple app instances, but too few of them responded",
     "Use a longer timeout, or lower the min_coverage parameter. To see which instances are not responding, "
     "run `ringside ask`.",
     maybe, 0},
    {Code::deadlock, "deadlock", 504,
     "Two or more requests were deadlocked, each waiting for a key that another one held",
     "You can retry the request. To prevent deadlocks, have your handlers always call keys in the same "
     "order, or respond before they call another key.",
     no, 0},
    {Code::loop, "loop", 508, "The request is being forwarded in a loop",
     "Check that your app does not send the request back to its own key. If the app is not the cause, run "
     "`ringside status` on each member to check that they agree on the ring.",
     no, 0},
    {Code::unknown_node, "unknown_node", 404, "The cluster has no member with this name",
     "To list the members' names, run `ringside members` or call GET /v1/members.", no, 0},
    {Code::unknown_app, "unknown_app", 404,
     "The Ringside-App header names an app that this member does not run",
     "Remove the header, or send the request to a member whose app.id matches it.", no, 0},
    {Code::no_route, "no_route", 404, "No route matches the request",
     "Check the request's path. If you operate this service, run `ringside route --explain METHOD URL -c "
     "FILE` to see why each "
     "route does not match.",
     no, 0},
    {Code::reserved_path, "reserved_path", 403, "The path is reserved for ringside's own calls to the app",
     "Use another path. If your app needs this path for its clients, change the option named in the error's "
     "detail field so that ringside reserves a different one.",
     no, 0},
    {Code::conflict, "conflict", 409, "The operation is not possible in the member's current state",
     "Run `ringside status` to see what the member is doing. To check on a drain, call GET /v1/drain.", no,
     0},
    {Code::bad_setting, "bad_setting", 422, "One or more settings are invalid",
     "Nothing was changed. Fix the settings listed in the error and try again.", no, 0},
    {Code::keyring_refused, "keyring_refused", 409, "ringside refused to change the cluster keys",
     "Fix the problems listed in the error and try again. To see which cluster keys each member has, run "
     "`ringside keyring list`.",
     no, 0},
    {Code::internal, "internal", 500, "An unexpected error occurred inside ringside",
     "Please report it as a bug, and include the request ID and the log lines from around that time.", maybe,
     0},
};

constexpr bool is_in_enum_order() {
  for (std::size_t i = 0; i < std::size(table); ++i)
    if (static_cast<std::size_t>(table[i].code) != i) return false;
  return std::size(table) == static_cast<std::size_t>(Code::internal) + 1;
}
static_assert(is_in_enum_order());

}  // namespace

const CodeRow& row(Code code) noexcept {
  return table[static_cast<std::size_t>(code)];
}

const CodeRow* find_row(std::string_view name) noexcept {
  const auto* found = std::ranges::find(table, name, &CodeRow::name);
  return found == std::end(table) ? nullptr : found;
}

std::string to_json(const Problem& problem) {
  const CodeRow& code_row = row(problem.code);
  Json body;
  body["type"] = "urn:ringside:problem:" + std::string(code_row.name);
  body["title"] = code_row.title;
  body["status"] = problem.status.value_or(code_row.status);
  body["code"] = code_row.name;
  body["detail"] = problem.detail.empty() ? std::string(code_row.title) : problem.detail;
  if (!problem.key.empty()) put_key(body, problem.key);
  if (!problem.owner.empty()) body["owner"] = problem.owner;
  if (!problem.errors.empty()) body["errors"] = problem.errors;
  if (problem.attempts > 0) body["attempts"] = problem.attempts;
  body["executed"] = problem.executed_maybe() ? "maybe" : "no";
  if (!problem.request_id.empty()) body["request_id"] = problem.request_id;
  body["remedy"] = problem.remedy.empty() ? code_row.remedy : problem.remedy;
  // A field may quote invalid UTF-8 from the client. dump() replaces such bytes instead of throwing.
  return dump(body) + "\n";
}

std::string detail_of(std::string_view problem_json) {
  return text_at(parse_json(problem_json), "detail");
}

Response render(const Problem& problem) {
  const CodeRow& code_row = row(problem.code);
  Response response{.status = problem.status.value_or(code_row.status),
                    .content_type = "application/problem+json",
                    .body = to_json(problem),
                    .headers = problem.fields};
  response.headers.emplace_back("Ringside-Error", code_row.name);
  response.headers.emplace_back("Ringside-Executed", problem.executed_maybe() ? "maybe" : "no");
  if (problem.code == Code::unauthorized) response.headers.emplace_back("WWW-Authenticate", "Bearer");
  const int wait = problem.retry_after_s.value_or(code_row.retry_after_s);
  if (wait > 0) response.headers.emplace_back("Retry-After", std::to_string(wait));
  return response;
}

Response problem(Code code, std::string detail, std::string_view key) {
  return render({.code = code, .detail = std::move(detail), .key = std::string(key)});
}

Response overloaded_response(Later what, std::string detail) {
  Response response = problem(Code::overloaded, std::move(detail));
  response.full = what;
  return response;
}

}  // namespace ringside::api
