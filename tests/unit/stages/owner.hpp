// A Rig with a store, as the owner of keys for which another member forwards API calls.
#pragma once

#include "daemon/messages/worker.hpp"
#include "tests/unit/stages/rig.hpp"

namespace stages_rig {

struct Owner : Rig {
  // The rig runs no SQL, so an erasure must not wait for a feature to purge its rows, nor a cancellation for a search of
  // staged jobs. The simulator covers both.
  Owner() : Rig(with_store) {
    messages::node_of(context).find_staged_jobs = nullptr;
    static const worker::Declarations without_purges = [all = *context.declarations]() mutable {
      std::erase_if(all.tables, [](const store::PartTables* each) { return each->needs_purge; });
      return all;
    }();
    context.declarations = &without_purges;
  }

  // A call that `b` has forwarded in this slot.
  Caller& call(std::uint64_t slot, bool is_repeat, Ask ask) {
    const std::string id = to_string(keys::OwnCallId{slot, stamp, is_repeat});
    ask.from_peer = true;
    ask.fields.insert(ask.fields.end(), {{"Ringside-State-Call", "1"}, {"Ringside-Call-Id", id}});
    Caller& caller = send(ask);
    serve_writes();
    return caller;
  }

  // Makes all calls, and then repeats each. A repeat must get the first response, and change nothing.
  void check_repeats(const std::vector<Ask>& asks) {
    std::vector<Received> first;
    for (const Ask& ask : asks) first.push_back(call(first.size(), false, ask));
    const keys::Version version = rows["k"].version;
    for (std::size_t i = 0; i < asks.size(); ++i) {
      CAPTURE(i);
      const Caller& again = call(i, true, asks[i]);
      CHECK(again.status / 100 == 2);
      CHECK(std::tie(again.status, again.fields, again.body) ==
            std::tie(first[i].status, first[i].fields, first[i].body));
    }
    CHECK(rows["k"].version == version);
  }

  const std::int64_t stamp = service.now().wall.time_since_epoch() / 1us;
};

}  // namespace stages_rig
