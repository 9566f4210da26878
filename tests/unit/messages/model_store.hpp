// The tables of store::SqlStore in memory. Each function is one statement or one transaction.
#pragma once

#include <algorithm>
#include <map>

#include "daemon/keys/outbox.hpp"

namespace ringside::messages_world {

using Account = std::size_t;  // its key is the number in decimal

[[nodiscard]] inline std::size_t number_in(std::string_view text) {
  return std::stoul(std::string(text));
}
[[nodiscard]] inline std::int64_t balance_in(const keys::ValuePtr& value) {
  return value ? std::stoll(std::string(value->bytes())) : 0;
}

struct ModelStore {
  struct Entry {
    keys::Slice slice = 0;
    keys::Row row{};  // without its outbox
    WallTime next_message{};
    std::map<std::int64_t, keys::Message> messages{};  // by number
    std::map<keys::RepeatId, keys::StoredResponsePtr> receipts{};
    Instant locked_until{};
  };
  std::vector<Entry> entries;  // by Account

  // The messages are copies, because keys::only_in() compares addresses.
  [[nodiscard]] keys::OutboxPtr outbox(Account account) const {
    std::vector<keys::MessagePtr> all;
    for (const auto& [number, message] : entries[account].messages)
      all.push_back(std::make_shared<const keys::Message>(message));
    return keys::Outbox::make(std::move(all));
  }

  [[nodiscard]] keys::Row row(Account account) const {
    keys::Row found = entries[account].row;
    if (entries[account].next_message != WallTime{}) found.outbox = outbox(account);
    return found;
  }

  [[nodiscard]] keys::ResponseList receipt_ids(Account account, std::size_t most) const {
    if (entries[account].receipts.size() > most) return std::nullopt;
    std::vector<keys::ResponseId> ids;
    for (const auto& [id, receipt] : entries[account].receipts) ids.push_back({id, receipt->expires});
    return ids;
  }

  [[nodiscard]] keys::StoredResponsePtr answer(const keys::WantedResponse& wanted, WallTime now) const {
    for (const Entry& entry : entries)
      if (const auto found = entry.receipts.find(wanted.id); found != entry.receipts.end())
        return wanted.is_receipt || found->second->expires > now ? found->second : nullptr;
    return nullptr;
  }

  [[nodiscard]] bool has_message(keys::RepeatId id) const {
    return std::ranges::any_of(entries, [id](const Entry& entry) {
      return std::ranges::any_of(entry.messages, [id](const auto& each) { return each.second.id == id; });
    });
  }

  // Requires the version Write::was. Returns false if a message violates a unique index.
  [[nodiscard]] bool write(Account account, const keys::Write& write) {
    Entry& entry = entries[account];
    entry.row = write.row;
    entry.row.outbox = nullptr;
    entry.next_message = keys::next_due(write.row.outbox);
    for (const auto& receipt : write.answers) entry.receipts[receipt->id] = receipt;
    for (const auto& gone : keys::only_in(write.had, write.row.outbox))
      std::erase_if(entry.messages, [&gone](const auto& each) { return each.second.id == gone->id; });
    return std::ranges::all_of(keys::only_in(write.row.outbox, write.had), [&](const auto& added) {
      return !has_message(added->id) && entry.messages.emplace(added->number, *added).second;
    });
  }

  // Returns the number of receipts that have expired, and are kept for their messages.
  std::size_t sweep(WallTime now) {
    std::size_t kept = 0;
    for (Entry& entry : entries)
      std::erase_if(entry.receipts, [&](const auto& each) {
        if (each.second->expires >= now) return false;
        const bool is_needed = has_message(each.first);
        kept += is_needed;
        return !is_needed;
      });
    return kept;
  }

  [[nodiscard]] keys::AlarmPage scan(const keys::AlarmScan& scan) const {
    keys::AlarmPage page;
    for (Account account = 0; account < entries.size(); ++account) {
      const Entry& entry = entries[account];
      const WallTime due = scan.of_messages ? entry.next_message : entry.row.alarm;
      if (due != WallTime{} && due >= scan.from && due < scan.until &&
          scan.slices[static_cast<std::size_t>(entry.slice)])
        page.alarms.push_back({std::to_string(account), due});
    }
    return page;
  }

  [[nodiscard]] bool has_due(WallTime until) const {
    const auto is_due = [until](WallTime due) { return due != WallTime{} && due < until; };
    return std::ranges::any_of(
        entries, [&](const Entry& entry) { return is_due(entry.next_message) || is_due(entry.row.alarm); });
  }
};

}  // namespace ringside::messages_world
