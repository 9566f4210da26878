// Removes the rows of a key that features have only marked as deleted (store::PartTables::purge()). It works in
// small steps with pauses between them, so that a million rows don't delay the writes of other keys.
#pragma once

#include "daemon/worker/state/store_query.hpp"

namespace ringside::worker {

class Purge {
 public:
  using OnEnd = std::function<void(Result<void, api::Problem>)>;

  // `on_end` is called when no such rows are left or the store has failed, and never from inside start().
  Purge(Context&, OnEnd on_end);

  void start(std::string key);
  void cancel();  // the store's periodic cleanup removes the remaining rows

 private:
  void step();
  void end(Result<void, api::Problem>);

  Context& context_;
  OnEnd on_end_;
  std::string key_;
  StoreQuery query_;
  net::Timer pause_;
};

}  // namespace ringside::worker
