// Runs an admin command of the API and notes what it asks of the control thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/api/admin.hpp"

namespace ringside::test {

struct NotedAdmin final : api::Admin, api::Configuration {
  std::string asked;  // the name of the function that was called last, and its arguments:
  std::optional<Millis> timeout;
  std::string text;  // a member, peer, key or name
  std::vector<std::string> peers;
  std::optional<Fault> fault;
  api::KeyringCommand verb;
  api::SelfPatch patch;
  api::AppOverrides app;
  obs::Level level{};
  WallTime at{};

  NotedAdmin() = default;
  explicit NotedAdmin(const api::Command& command) {
    command(*this, [](const api::Response&) {});
  }

  api::Response note(std::string name) {
    asked = std::move(name);
    return api::no_content();
  }

  api::Configuration& configuration() override { return *this; }
  api::Response start_drain(std::optional<Millis> limit) override {
    timeout = limit;
    return note("start_drain");
  }
  api::Response cancel_drain() override { return note("cancel_drain"); }
  api::Response leave(std::optional<Millis> limit) override {
    timeout = limit;
    return note("leave");
  }
  api::Response evict(const std::string& member) override {
    text = member;
    return note("evict");
  }
  api::Response reap() override { return note("reap"); }
  void heal(api::Reply reply) override { reply(note("heal")); }
  void join(const std::vector<std::string>& to, api::Reply reply) override {
    peers = to;
    reply(note("join"));
  }
  void find_partitions(api::Reply reply) override { reply(note("find_partitions")); }
  void report_cluster(api::Reply reply) override { reply(note("report_cluster")); }
  void ask_owners(const std::string& key, api::Reply reply) override {
    text = key;
    reply(note("ask_owners"));
  }
  void inspect_key(const std::string& key, bool with_details, api::Reply reply) override {
    text = key;
    reply(note(with_details ? "inspect_key with details" : "inspect_key"));
  }
  void list_failed_turns(api::Reply reply) override { reply(note("list_failed_turns")); }
  void erase_turn_details(const obs::ErasedKeys& keys, api::Reply reply) override {
    text = keys.text;
    reply(note("erase_turn_details"));
  }
  void find_past_owner(const std::string& key, WallTime time, api::Reply reply) override {
    text = key;
    at = time;
    reply(note("find_past_owner"));
  }
  void change_keyring(const api::KeyringCommand& wanted, api::Reply reply) override {
    verb = wanted;
    reply(note("change_keyring"));
  }
  api::Response change_self(const api::SelfPatch& wanted) override {
    patch = wanted;
    return note("change_self");
  }
  api::Response register_app(const api::AppOverrides& entry) override {
    app = entry;
    return note("register_app");
  }
  api::Response unregister_app() override { return note("unregister_app"); }
  api::Response set_fault(const std::string& peer, const std::optional<Fault>& wanted) override {
    text = peer;
    fault = wanted;
    return note("set_fault");
  }

  void reload(std::string by, api::Reply reply) override {
    text = std::move(by);
    reply(note("reload"));
  }
  api::Response set_log_level(obs::Level wanted) override {
    level = wanted;
    return note("set_log_level");
  }
  Result<config::AppSettings, std::vector<std::string>> read_app(const api::AppOverrides&) const override {
    return config::AppSettings();
  }
  void change_keys(const api::KeyringCommand&, std::function<void(KeyIds)> answer) override {
    answer(std::vector<std::string>());
  }
};

}  // namespace ringside::test
