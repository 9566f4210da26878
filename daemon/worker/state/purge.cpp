#include "daemon/worker/state/purge.hpp"

namespace ringside::worker {

Purge::Purge(Context& context, OnEnd on_end)
    : context_(context),
      on_end_(std::move(on_end)),
      query_(context, [this](api::Problem problem) { end(std::move(problem)); }),
      pause_(context.timers, [this] { step(); }) {}

void Purge::start(std::string key) {
  key_ = std::move(key);
  step();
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
