#include "daemon/worker/state/purge.hpp"

namespace ringside::worker {

Purge::Purge(Context& context, OnEnd on_end)
    : context_(context),
      on_end_(std::move(on_end)),
      query_(context, [this](api::Problem problem) { end(std::move(problem)); }),
      pause_(context.timers, [this] { step(); }) {}

// Most erasures leave nothing to purge, and must not wait behind listings in the short queue for slow queries.
void Purge::start(std::string key) {
  key_ = std::move(key);
  const auto has_rows = [key = key_,
                         all = context_.declarations->tables](store::Sql& db) -> store::Answer<bool> {
    for (const store::PartTables* tables : all)
      if (auto found = tables->has_rows_to_purge(db, key); !found || *found) return found;
    return false;
  };
  query_.run(key_, has_rows, [this](bool found) { found ? step() : end({}); }, keys::QueryKind::read);
}

void Purge::cancel() {
  query_.cancel();
  pause_.cancel();
}

void Purge::step() {
  const auto purge = [key = key_,
                      all = context_.declarations->tables](store::Sql& db) -> store::Answer<bool> {
    for (const store::PartTables* tables : all)
      if (auto is_done = tables->purge(db, key); !is_done || !*is_done) return is_done;
    return true;
  };
  query_.run(key_, purge, [this](bool is_done) { is_done ? end({}) : pause_.after(limits::purge_pause); });
}

void Purge::end(Result<void, api::Problem> result) {
  on_end_(std::move(result));
}

}  // namespace ringside::worker
