// `ringside items`, and the inspection and restoring of items. A key may have millions, so everything here works on one page at a time.
#include "daemon/items/commands.hpp"

#include <algorithm>

#include "daemon/api/json_body.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/backup.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/items/tables.hpp"
#include "daemon/items/wire.hpp"
#include "daemon/json/text.hpp"
#include "proto/http/syntax.hpp"

// These helpers are in a namespace of the command line, whose vocabulary they use throughout.
namespace ringside::cli::items_command {
namespace {

using namespace items;

std::string path_of(const std::string& key) {
  return std::string(items_path) + "/" + http::percent_encode(key);
}

std::string path_of(const std::string& key, const std::string& name) {
  return path_of(key) + "/" + http::percent_encode(name);
}

// --- reading a backup

Scan scan_backup(Backup& backup, const std::string& key, ItemRead read) {
  Scan scan(std::move(read), Overlay());
  while (const auto fetch = scan.next()) scan.take(backup.checked(fetch_rows(backup.sql(), key, *fetch)));
  return scan;
}

// Returns the same body as a node would for a GET of `target`.
std::string read_backup(Backup& backup, const std::string& key, const std::string& target) {
  auto read = parse_read(key, target);
  if (!read) throw Stop(failed, read.error().detail);
  const Scan scan = scan_backup(backup, key, std::move(*read));
  if (!names_one_item(target)) return render_page(scan, target);
  if (scan.items().empty())
    throw Stop(not_found, describe_item(scan.read().names.front()) + " is not in the backup");
  return std::string(scan.items().front().content->bytes());
}

// --- restoring a key

// The row alone can't tell, because it keeps its part after the last item is deleted.
bool has_items(Backup& backup, const std::string& key, const keys::Row& row) {
  return row.parts.get<Items>() &&
         !scan_backup(backup, key, {.wants = ItemRead::Wants::names, .limit = 1}).items().empty();
}

// Each request atomically replaces a range of names with one page of the backup. Unlike deleting everything first, this never leaves the key without the items that are both live and in the backup.
void restore_items(Backup& backup, RestoreTarget& target, const std::string& key, const keys::Row& row) {
  if (!has_items(backup, key, row)) {
    const std::string live = body_of(target.call({path_of(key) + "?names_only=true&limit=1"}));
    if (Json::parse(live).at("items").empty()) return;
  }
  std::string start;
  try {
    for (;;) {
      const Scan page = scan_backup(backup, key, {.range = {.start = start}, .limit = limits::item_page});
      // Names have no NUL, so this is the first possible name after the page.
      const std::string end = page.has_more() ? page.items().back().name + '\x01' : "";
      Json range{{"prefix", ""}, {"start", start}};
      if (page.has_more()) range["end"] = end;
      Json changes = Json::array({Json{{"delete_range", range}}});
      for (const Item& item : page.items())
        changes.push_back({{"put", item.name},
                           {"base64", encode_padded_base64(item.content->bytes())},
                           {"type", item.type}});
      body_of(target.call({path_of(key), "POST", changes}));
      if (!page.has_more()) return;
      start = end;
    }
  } catch (const Stop& stop) {
    if (start.empty()) throw;
    throw Stop(stop.code(), "only some items of " + quote(key) +
                                " are restored, so run the command again: " + stop.what());
  }
}

// --- listing

std::string render_names(const Json& entries) {
  return table_of(entries, {{"NAME", "name"}, {"TYPE", "type"}, {"BYTES", "bytes"}});
}

// Converts an entry of a page to a row for render_names() or render_value(). JSON content stays text, because parsing it would round large numbers.
Json row_of(std::string_view entry) {
  const json::Members fields = json::members_of_validated(entry).value();
  const auto text_of = [&](std::string_view field) { return json::string_of(json::member(fields, field)); };
  if (!json::member(fields, "bytes").empty()) return Json::parse(entry);
  Json row{{"name", text_of("name").value()}, {"type", text_of("type").value()}};
  const auto base64 = text_of("base64");
  const std::string content = base64 ? decode_base64(*base64).value()
                                     : text_of("text").value_or(std::string(json::member(fields, "json")));
  row["value"] = content;
  row["bytes"] = content.size();
  if (base64) row["value_encoding"] = "base64";
  return row;
}

// Prints a list in the format of -o as its pages arrive. The widths of a table's columns may differ from page to page.
class ListPrinter {
 public:
  explicit ListPrinter(const Context& cli) : cli_(cli) {}

  void print_page(std::span<const std::string_view> entries, bool is_last) {
    if (wants_text(cli_))
      print_rows(entries);
    else if (cli_.get("--output") == "json")
      print_elements(entries, is_last);
    else
      for (const std::string_view entry : entries) cli_.out << on_one_line(std::string(entry)) << "\n";
    if (!cli_.out.flush()) throw Stop(failed, "the output cannot be written");
    is_first_page_ = false;
  }

 private:
  // In valid JSON, a line break can only be whitespace between tokens.
  static std::string on_one_line(std::string entry) {
    std::erase_if(entry, [](char c) { return c == '\n' || c == '\r'; });
    return api::escape_line_ends(std::move(entry));
  }

  void print_rows(std::span<const std::string_view> entries) {
    Json rows = Json::array();
    for (const std::string_view entry : entries) rows.push_back(row_of(entry));
    const std::string text =
        cli_.has("--values")
            ? table_of(rows,
                       {{"NAME", "name"}, {"TYPE", "type"}, {"BYTES", "bytes"}, {"VALUE", render_value}})
            : render_names(rows);
    cli_.out << (is_first_page_ ? text : text.substr(text.find('\n') + 1));  // the headings only once
  }

  void print_elements(std::span<const std::string_view> entries, bool is_last) {
    if (is_first_page_) cli_.out << R"({"items":[)";
    for (const std::string_view entry : entries) cli_.out << std::exchange(separator_, ",") << entry;
    if (is_last) cli_.out << "]}\n";
  }

  const Context& cli_;
  bool is_first_page_ = true;
  const char* separator_ = "";
};

// --- the command

// Returns the query parameters for the flags that select a range, each followed by an ampersand.
std::string range_query(const Context& cli) {
  std::string query;
  for (const std::string flag : {"--prefix", "--start", "--end"})
    if (const auto bound = cli.get(flag)) query += flag.substr(2) + "=" + http::percent_encode(*bound) + "&";
  return query;
}

std::string read(const Context& cli, std::optional<Backup>& backup, const std::string& key,
                 const std::string& target) {
  return backup ? read_backup(*backup, key, target) : body_of(fetch(api_address(cli), {target}));
}

void list_items(const Context& cli, const std::string& key) {
  const std::int64_t all = std::numeric_limits<std::int64_t>::max();
  std::int64_t wanted = cli.number("--limit", all, 1);
  const std::string first_page = path_of(key) + "?" + range_query(cli) +
                                 (cli.has("--reverse") ? "reverse=true&" : "") +
                                 (cli.has("--values") ? "" : "names_only=true&") +
                                 "limit=" + std::to_string(std::min<std::int64_t>(wanted, limits::item_page));
  auto backup = Backup::of_flag(cli);
  ListPrinter printer(cli);
  for (std::optional target = first_page; target;) {
    const std::string body = read(cli, backup, key, *target);
    const json::Members page = json::members_of(body).value();
    auto entries = json::elements_of_validated(json::member(page, "items")).value();
    if (std::ssize(entries) > wanted) entries.resize(static_cast<std::size_t>(wanted));
    wanted -= std::ssize(entries);
    target = wanted > 0 ? json::string_of(json::member(page, "next")) : std::nullopt;
    printer.print_page(entries, !target);
  }
}

std::uint64_t count_items(const Context& cli, const std::string& key) {
  const std::string target = path_of(key) + "?" + range_query(cli) + "count=true";
  auto backup = Backup::of_flag(cli);
  return Json::parse(backup ? read_backup(*backup, key, target) : ask_slowly(cli, {target}, "counting"))
      .at("count");
}

void print_count(const Context& cli, const std::string& key) {
  const std::uint64_t count = count_items(cli, key);
  print(cli, Json{{"count", count}}.dump(), "", [count] { return std::to_string(count) + "\n"; });
}

void get_item(const Context& cli, const std::string& key, const std::string& name) {
  auto backup = Backup::of_flag(cli);
  cli.out << read(cli, backup, key, path_of(key, name));
  if (!cli.out.flush()) throw Stop(failed, "the output cannot be written");
}

// JSON is the default because the libraries only decode an item that has this type.
void put_item(const Context& cli, const std::string& key, const std::string& name, const std::string& data) {
  HttpRequest request(path_of(key, name), "PUT");
  request.body = read_data(cli, data);
  const std::string type = cli.get("--type").value_or("application/json");
  if (type.empty() || printable(type) != type)
    throw Stop(usage, "--type takes a media type, such as text/plain");
  if (!cli.has("--type") && !json::is_valid(*request.body))
    throw Stop(
        usage,
        "the data is not JSON; to store anything else, give its media type, such as --type text/plain");
  request.fields.emplace_back("Content-Type", type);
  body_of(fetch(api_address(cli), request));
}

// The API doesn't say whether the item existed, so this looks first, to catch a mistyped name.
void delete_item(const Context& cli, const std::string& key, const std::string& name) {
  for (const char* flag : {"--prefix", "--start", "--end", "--all"})
    if (cli.has(flag)) throw Stop(usage, std::string(flag) + " cannot be combined with an item's name");
  body_of(fetch(api_address(cli), {path_of(key, name)}));
  body_of(fetch(api_address(cli), {path_of(key, name), "DELETE"}));
}

void delete_range(const Context& cli, const std::string& key) {
  for (const std::string flag : {"--prefix", "--start", "--end"}) {
    cli.allow_one_of({"--all", flag});
    // It may be a shell variable that isn't set.
    if (cli.get(flag) == "") throw Stop(usage, flag + " is empty; to delete all items, use --all");
  }
  std::string query = cli.has("--all") ? "prefix=&" : range_query(cli);
  if (query.empty())
    throw Stop(usage, "say what to delete: an item's name, a range (--prefix, --start, --end) or --all");
  query.pop_back();
  const std::uint64_t count = count_items(cli, key);
  if (count == 0) throw Stop(not_found, "no item matches");
  confirm_deletion(cli, "Delete " + plural(count, "item") + " of " + printable(quote(key)) + "?",
                   "nothing was deleted");
  body_of(fetch(api_address(cli), {path_of(key) + "?" + query, "DELETE"}));
  cli.err << "deleted " << plural(count, "item") << "\n";
}

void run(const Context& cli) {
  const auto& words = cli.words;
  const std::string &verb = words[0], &key = words[1];
  const auto is = [&](std::string_view wanted, std::size_t arguments) {
    return verb == wanted && words.size() == 1 + arguments;
  };
  if (!is("list", 1) && !is("count", 1) && !is("get", 2) && !is("put", 3) && !is("delete", 1) &&
      !is("delete", 2))
    throw Stop(usage,
               "usage: ringside items list|count KEY, get KEY NAME, put KEY NAME DATA, or delete KEY [NAME]");
  reject_flags_of_other_subcommands(cli, "items");
  if (key.empty()) throw Stop(usage, "the key is empty");
  if (words.size() > 2 && words[2].empty()) throw Stop(usage, "the item's name is empty");
  if (verb == "list") return list_items(cli, key);
  if (verb == "count") return print_count(cli, key);
  if (verb == "get") return get_item(cli, key, words[2]);
  if (verb == "put") return put_item(cli, key, words[2], words[3]);
  words.size() == 3 ? delete_item(cli, key, words[2]) : delete_range(cli, key);
}

constexpr Command commands[] = {
    Command{.run = run, .text = R"(items list|get|put|delete|count KEY [NAME] [DATA]
read and change the items of a key

Items are sorted by the UTF-8 bytes of their names. --prefix, --start and --end select a range, and you can combine them.
Reads don't wait for the key's turn, so a long list or count may include changes that are made while it runs.

`get` prints an item's content exactly as it's stored. `put` takes DATA as text, @FILE, or @- for stdin. `delete` removes
one item, or a range after asking for confirmation. `get` and `delete` exit with 4 if no item matches.

`ringside state restore` replaces a key's items in name order, up to 1,000 items or about 4 MiB at a time. Each batch is
atomic, but until the last one is written, the app sees a mix of restored and newer items.

  ringside items list board:7 --prefix score/ --reverse --limit 10 --values
  ringside items count board:7 --prefix player/
  ringside items get board:7 player/ann
  ringside items put board:7 player/ann '{"score": 120}'
  ringside items put board:7 logo @logo.png --type image/png
  ringside items delete board:7 player/ann
  ringside items delete board:7 --prefix log/ --end log/2026
  ringside items get board:7 player/ann --from file:/backup/monday.db

      --prefix PREFIX         with list, count and delete: only names that begin with PREFIX
      --start NAME            with list, count and delete: only this name and those after it
      --end NAME              with list, count and delete: only names before this one
      --reverse               with list: begin with the last item of the range
      --limit N               with list: stop after N items (default: list them all)
      --values                with list: also show the contents, which are truncated in table output
      --type TYPE             with put: the media type (default: application/json, and DATA must be valid JSON)
      --all                   with delete: delete all of the key's items
      --yes                   with delete: don't ask for confirmation
      --from STORE            with list, get and count: read from this backup instead of the cluster
      --password-file FILE    with list, get and count: file containing the PostgreSQL password for --from
)"},
};
constexpr InspectedList inspected_lists[] = {
    {"items", "/v1/items/{key}?names_only=true&limit=10", "items list", render_names}};
constexpr RestoredPart restored_parts[] = {{has_items, restore_items}};
constexpr Extension extension{commands, inspected_lists, restored_parts};

}  // namespace
}  // namespace ringside::cli::items_command

const ringside::cli::Extension& ringside::items::command_line() {
  return cli::items_command::extension;
}
