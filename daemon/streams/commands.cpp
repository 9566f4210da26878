// `ringside stream`, and the inspection and restoring of streams from a backup, where they are stored as
// chunks (runs of whole appends).
#include "daemon/streams/commands.hpp"

#include <algorithm>
#include <set>

#include "daemon/base/text.hpp"
#include "daemon/cli/backup.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/streams/wire.hpp"

// These helpers are in a namespace of the command line, whose vocabulary they use throughout.
namespace ringside::cli::stream_command {
namespace {

using namespace streams;

// A JSON stream is stored as one message per line (streams/wire.hpp). Returns those messages separated by
// commas, ready to be put in a JSON array.
std::string json_messages(std::string_view lines) {
  std::string text(lines.substr(0, lines.size() - 1));
  std::ranges::replace(text, '\n', ',');
  return text;
}

std::string render_streams(const Json& streams) {
  return table_of(streams, {{"KEY", "key"},
                            {"NAME", "name"},
                            {"TYPE", "type"},
                            {"BYTES", "bytes"},
                            {"STATE", "state"},
                            {"EXPIRES", "expires"}});
}

// --- reading a backup

// Returns the streams in `row` that have not expired.
StreamsPtr unexpired_streams(const keys::Row& row, WallTime now) {
  const StreamsPtr all = streams_in(row.parts);
  std::vector<StreamPtr> left;
  for (const StreamPtr& each : streams_of(all))
    if (each->expires > now) left.push_back(each);
  return Streams::make(std::move(left));
}

// Calls `take` with the stream's bytes, starting at position `from`. A piece never ends in the middle of an
// append. Short chunks are merged, because the caller may send one request per piece.
void for_each_piece(Backup& backup, const std::string& key, const Stream& stream, std::int64_t from,
                    const std::function<void(std::string_view)>& on_piece) {
  std::string piece;
  const auto add = [&](std::int64_t start, std::string_view bytes) {
    bytes.remove_prefix(static_cast<std::size_t>(from - start));
    if (!piece.empty() && std::cmp_greater(piece.size() + bytes.size(), limits::stream_page_bytes))
      on_piece(std::exchange(piece, {}));
    piece += bytes;
    from += std::ssize(bytes);
  };
  while (from < stream.tail_start()) {
    const auto chunks = backup.checked(read_chunks(backup.sql(), key, stream, from));
    if (chunks.empty()) throw Stop(failed, "the backup is missing part of the stream " + quote(stream.name));
    for (const Chunk& chunk : chunks) add(chunk.start, chunk.bytes->bytes());
  }
  add(stream.tail_start(), stream.tail);
  if (!piece.empty()) on_piece(piece);
}

// Gives the same result as a node's API would. An empty key stands for all keys.
Json list_streams_in_backup(Backup& backup, const std::string& key) {
  std::vector<KeyedStream> all;
  if (key.empty()) {
    for (std::optional<KeyedStream> last(std::in_place); last;) {
      const auto page = backup.checked(list_streams(
          backup.sql(), last->key, last->stream ? last->stream->name : "", backup_page, backup.now()));
      all.insert(all.end(), page.items.begin(), page.items.end());
      last = page.last;
    }
  } else {
    const StreamsPtr found = unexpired_streams(backup.row(key), backup.now());
    for (const StreamPtr& each : streams_of(found)) all.push_back({key, each});
  }
  return Json::parse(stream_list({all}, backup_page)).at("streams");
}

void print_stream_from_backup(Backup& backup, std::ostream& out, const std::string& key,
                              const std::string& name, const std::string& offset) {
  const StreamPtr stream = find_stream(unexpired_streams(backup.row(key), backup.now()), name);
  if (!stream) throw Stop(not_found, "the backup has no such stream; `ringside stream ls --from` lists them");
  const auto from = position_in(stream, offset, backup.now());
  if (!from || (offset != "-1" && offset != "now" && !parse_offset(offset)))
    throw Stop(failed, "the stream in the backup does not have the offset " + quote(offset));
  for_each_piece(backup, key, *stream, *from, [&](std::string_view piece) {
    holds_json(stream->type) ? out << '[' << json_messages(piece) << "]\n" : out << piece;
  });
  if (!out.flush()) throw Stop(failed, "the output cannot be written");
}

// --- restoring a key

// Whether the live stream `listed` still matches the backup. A matching stream is left alone, so that its
// readers are not interrupted.
bool matches_backup(const Stream& stream, const Json& listed) {
  const auto end = parse_offset(text_at(listed, "offset"));
  return end && end->position == stream.length && stream.has_offset(end->id, end->position) &&
         stream.is_closed == (listed.at("state") == "closed");
}

void write_stream(Backup& backup, RestoreTarget& target, const std::string& key, const Stream& stream,
                  const std::string& path) {
  const std::int64_t start = stream.retention.start_at(backup.now());
  std::int64_t length = 0;
  const auto send_change = [&](const char* method, Fields fields, std::string body) {
    HttpRequest request(path, method);
    request.fields = std::move(fields);
    request.fields.emplace_back("Content-Type", stream.type);
    request.body = std::move(body);
    const HttpResponse response = target.call(request);
    body_of(response);
    if (const auto end = parse_offset(response.field("stream-next-offset")); !end || end->position != length)
      throw Stop(failed, "another client has written to the stream " + quote(stream.name) +
                             " during the restore; stop the key's traffic and try again");
  };
  const auto append = [&](std::string_view bytes) {
    length += std::ssize(bytes);
    // If enclosing brackets would exceed the append limit, `bytes` is a single message, which is sent
    // without them.
    const bool fits = bytes.size() < limits::stream_append_bytes;
    send_change("POST",
                start + length == stream.length && !stream.seq.empty() ? Fields{{"Stream-Seq", stream.seq}}
                                                                       : Fields(),
                !holds_json(stream.type) ? std::string(bytes)
                : fits                   ? "[" + json_messages(bytes) + "]"
                                         : json_messages(bytes));
  };

  Fields settings;
  if (stream.lifetime)
    settings = {{"Stream-TTL", std::to_string(stream.lifetime->count() / 1000)}};
  else if (stream.expires != WallTime::max())
    settings = {{"Stream-Expires-At", rfc3339(stream.expires)}};
  if (stream.retention.limits)
    settings.emplace_back("Ringside-Retention", retention_text(stream.retention.limits));
  send_change("PUT", settings, {});
  for_each_piece(backup, key, stream, start, [&](std::string_view piece) {
    // A piece that reaches the append limit consists of one long append, preceded by a few short ones. Send
    // it in two parts, the second starting at `last`.
    const std::size_t last = piece.size() < limits::stream_append_bytes ? 0
                             : holds_json(stream.type) ? piece.rfind('\n', limits::stream_tail_bytes) + 1
                                                       : piece.size() - limits::stream_append_bytes;
    if (last > 0) append(piece.substr(0, last));
    append(piece.substr(last));
  });
  if (stream.is_closed) send_change("POST", {{"Stream-Closed", "true"}}, {});
}

bool has_streams(Backup& backup, const std::string&, const keys::Row& row) {
  const StreamsPtr all = streams_in(row.parts);
  return all && all->lasts_until() > backup.now();
}

void restore_streams(Backup& backup, RestoreTarget& target, const std::string& key, const keys::Row& row) {
  const StreamsPtr stored = unexpired_streams(row, backup.now());
  // Read every stream once before deleting anything, so that a damaged backup fails early.
  for (const StreamPtr& stream : streams_of(stored))
    for_each_piece(backup, key, *stream, stream->retention.start, [](std::string_view) {});
  const std::string encoded = http::percent_encode(key);
  const Json present = Json::parse(body_of(target.call({"/v1/streams?key=" + encoded}))).at("streams");
  const auto path_of = [&](const std::string& name) {
    return "/v1/stream/" + encoded + "/" + http::percent_encode(name);
  };
  std::set<std::string> unchanged;
  for (const Json& each : present) {
    const std::string name = each.at("name");
    if (const StreamPtr wanted = find_stream(stored, name); wanted && matches_backup(*wanted, each))
      unchanged.insert(name);
    else if (HttpResponse deleted = target.call({path_of(name), "DELETE"}); deleted.status != 404)
      body_of(std::move(deleted));
  }
  for (const StreamPtr& stream : streams_of(stored))
    if (!unchanged.contains(stream->name)) write_stream(backup, target, key, *stream, path_of(stream->name));
}

// --- the command

void run(const Context& cli) {
  const auto& words = cli.words;
  const std::string& subcommand = words.front();
  if (words.size() > 1 && words[1].empty()) throw Stop(usage, "the key is empty");
  const std::string key = words.size() > 1 ? http::percent_encode(words[1]) : "";
  auto backup = Backup::of_flag(cli);
  if (subcommand == "ls" && words.size() <= 2 && !cli.has("--offset")) {
    const Json all = backup
                         ? list_streams_in_backup(*backup, key.empty() ? "" : words[1])
                         : fetch_all(cli, key.empty() ? "/v1/streams" : "/v1/streams?key=" + key, "streams");
    return print(cli, Json{{"streams", all}}.dump(), "streams", [&] { return render_streams(all); });
  }
  if ((subcommand != "cat" && subcommand != "tail") || key.empty() || words.size() > 3)
    throw Stop(usage,
               "usage: ringside stream ls [KEY], or ringside stream cat|tail KEY [NAME] [--offset OFFSET]");
  if (backup && subcommand == "tail")
    throw Stop(usage, "a backup cannot be followed; use `ringside stream cat`");
  if (backup)
    return print_stream_from_backup(*backup, cli.out, words[1], words.size() == 3 ? words[2] : "",
                                    cli.get("--offset").value_or("-1"));

  const std::string path =
      "/v1/stream/" + key + "/" + (words.size() == 3 ? http::percent_encode(words[2]) : "");
  const Sink sink{.head = [](const HttpResponse& head) { return head.status == 200; },
                  .body = [&cli](std::string_view piece) { cli.out << piece; }};
  for (std::string offset = cli.get("--offset").value_or(subcommand == "cat" ? "-1" : "now");;) {
    const std::string target =
        path + "?offset=" + http::percent_encode(offset) + (subcommand == "cat" ? "" : "&live=long-poll");
    const HttpResponse response = fetch(api_address(cli), {target}, 3 * ask_timeout, sink);
    body_of(response);
    if (response.status == 200 && http::media_type(response.field("content-type")) == "application/json")
      cli.out << "\n";
    if (!cli.out.flush()) throw Stop(failed, "the output cannot be written");
    if (subcommand == "cat" || !response.field("stream-closed").empty()) return;
    offset = response.field("stream-next-offset");
  }
}

constexpr Command commands[] = {
    Command{.run = run, .text = R"(stream WHAT [KEY] [NAME]
list, print or follow the streams of keys

Leave out NAME to use the key's default stream. A JSON stream is printed as arrays of messages, one array per line.

  ringside stream ls [KEY]          list all streams, or those of one key
  ringside stream cat KEY [NAME]    print the stream's current contents
  ringside stream tail KEY [NAME]   print new data as it's appended, until the stream is closed

      --offset OFFSET         with cat and tail: start at this offset; -1 is the beginning
      --from STORE            with ls and cat: read from this backup instead of the cluster
      --password-file FILE    with --from: file containing the PostgreSQL password
)"},
};
constexpr InspectedList inspected_lists[] = {
    {"streams", "/v1/streams?key={key}", "stream ls", render_streams}};
constexpr RestoredPart restored_parts[] = {{has_streams, restore_streams}};
constexpr Extension extension{commands, inspected_lists, restored_parts};

}  // namespace
}  // namespace ringside::cli::stream_command

const ringside::cli::Extension& ringside::streams::command_line() {
  return cli::stream_command::extension;
}
