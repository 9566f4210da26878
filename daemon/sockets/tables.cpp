// Stores each key's list of sockets (its registry) in the table ringside_sockets.
#include "daemon/sockets/tables.hpp"

#include <algorithm>
#include <map>

#include "daemon/base/text.hpp"

namespace ringside::sockets {

namespace {

using Type = store::Column::Type;
using Update = store::Column::Update;

// One Socket per row. Erasing a key closes its sockets, which the registry does like any other change.
// The functions below read these columns by position.
const store::TableSchema socket_table({
    .name = "ringside_sockets",
    .columns = {{"id", Type::sorted_text},
                {"entry", Type::text},
                {"target", Type::bytes},
                {"state", Type::text, Update::always},
                {"opened", Type::number},
                {"handled", Type::number, Update::always},
                {"code", Type::number, Update::indexed},  // 0 unless the socket has a pending close
                {"client", Type::bytes},
                // The close reason once the socket is closed, and until then its expiry time, if any.
                {"reason", Type::bytes, Update::always}},
    .primary_key = {"key", "slice", "id"},
    .indexes = {{"ringside_sockets_id", "(id, key) WHERE code = 0"}},
    .is_updated_often = true,
});

const std::string delete_socket = "DELETE FROM ringside_sockets WHERE key = $1 AND slice = $2 AND id = $3";

KeyedSocket socket_from_row(const store::ResultRow& row) {
  Socket socket{.id = parse_socket_id(row.text(2)).value_or(SocketId()),
                .entry = store::key_of(row.text(3)),
                .target = std::string(row.text(4)),
                .state = std::string(row.text(5)),
                .opened = row.time(6),
                .client = std::string(row.text(9)),
                .handled = row.number(7)};
  if (const auto code = static_cast<std::uint16_t>(row.number(8)); code != 0)
    socket.close = {Payload::Kind::close, keys::Value::make(row.text(10)), code};
  else if (!row.text(10).empty())
    if (const auto expires = parse_integer(row.text(10))) socket.expires = WallTime(Millis(*expires));
  return {store::key_of(row.text(0)), std::make_shared<const Socket>(std::move(socket))};
}

KeyedSocket socket_id_from_row(const store::ResultRow& row) {
  const SocketId id = parse_socket_id(row.text(1)).value_or(SocketId());
  return {store::key_of(row.text(0)), std::make_shared<const Socket>(Socket{id})};
}

void insert_socket(const Socket& socket, store::PartRows& rows) {
  const std::string_view reason = socket.close ? socket.close->data->bytes()
                                  : socket.expires == WallTime{}
                                      ? ""
                                      : rows.keep(std::to_string(store::millis(socket.expires)));
  rows.insert(socket_table,
              {rows.keep(to_string(socket.id)), rows.keep(store::key_text(socket.entry)),
               store::Bytes{socket.target}, socket.state, store::millis(socket.opened), socket.handled,
               socket.close ? socket.close->code : 0, store::Bytes{socket.client}, store::Bytes{reason}});
}

class SocketTables final : public store::PartTables {
 public:
  SocketTables()
      : PartTables({.part = type_tag<SocketRegistry>,
                    .contents = "sockets",
                    .summary = {.column = "sockets"},
                    .tables = {&socket_table},
                    .has_own_erasure = true}) {}

  // The value of the summary column that the constructor declares, in the key's row of ringside_state.
  [[nodiscard]] std::int64_t summarise(const keys::Part& part) const override {
    return static_cast<std::int64_t>(static_cast<const SocketRegistry&>(part).sockets);
  }

  [[nodiscard]] store::Answer<std::vector<keys::PartPtr>> load(
      store::Sql& db, const store::WantedParts& wanted) const override {
    static const std::string sql = "SELECT " + socket_table.column_names + " FROM ringside_sockets WHERE ";
    std::map<std::string, std::vector<SocketPtr>> found;
    auto done = db.select_of_keys(sql, wanted.keys, [&](const store::ResultRow& row) {
      auto [key, socket] = socket_from_row(row);
      found[std::move(key)].push_back(std::move(socket));
    });
    if (!done) return std::move(done).error();

    std::vector<keys::PartPtr> parts;
    for (const std::string_view key : wanted.keys) {
      std::vector<SocketPtr>& key_sockets = found[std::string(key)];
      std::ranges::sort(key_sockets, {}, &Socket::id);
      parts.push_back(SocketRegistry::make(key_sockets));
    }
    return parts;
  }

  // Turns the difference between the key's old and new data into SQL rows.
  void write(const keys::Write& write, store::PartRows& rows) const override {
    const SocketRegistryPtr before = registry_of(write.had), after = registry_of(write.row.parts);
    for (const SocketPtr& had : only_in(before, after))
      if (!find_socket(after, had->id)) rows.run(delete_socket, {rows.keep(to_string(had->id))});
    for (const SocketPtr& has : only_in(after, before)) insert_socket(*has, rows);
  }
};

}  // namespace

const store::PartTables& tables() {
  static const SocketTables instance;
  return instance;
}

store::Answer<store::Page<KeyedSocket>> list_sockets(store::Sql& db, const SocketScan& scan, int most) {
  const std::string sql =
      "SELECT " + (scan.only_ids ? "key, id" : socket_table.column_names) +
      " FROM ringside_sockets WHERE (id, key) > ($1, $2) AND id <= $3 AND code = 0 ORDER BY id, key LIMIT $4";
  const auto read = [&](int rows, const store::OnRow& on_row) {
    return db.select(sql, {to_string(scan.first), store::key_text(scan.after), to_string(scan.last), rows},
                     on_row);
  };
  return store::read_page(most, read, scan.only_ids ? socket_id_from_row : socket_from_row,
                          [](const store::ResultRow&) { return true; });
}

}  // namespace ringside::sockets
