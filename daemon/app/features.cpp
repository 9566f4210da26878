#include "daemon/app/features.hpp"

#include "daemon/enqueue/feature.hpp"
#include "daemon/items/feature.hpp"
#include "daemon/messages/feature.hpp"
#include "daemon/sockets/feature.hpp"
#include "daemon/steps/feature.hpp"
#include "daemon/streams/feature.hpp"

namespace ringside::app {

// A feature may only depend on those above it.
std::span<const worker::Feature* const> features() {
  static const std::vector<const worker::Feature*> all{
      &messages::feature(), &streams::feature(), &sockets::feature(),
      &items::feature(),    &steps::feature(),   &enqueue::feature(),
  };
  return all;
}

const store::Schema& schema() {
  static const store::Schema all = [] {
    std::vector<const store::PartTables*> tables;
    for (const worker::Feature* each : features()) tables.push_back(&each->tables);
    return store::Schema(std::move(tables));
  }();
  return all;
}

std::vector<const cli::Extension*> command_line_extensions() {
  std::vector<const cli::Extension*> all;
  for (const worker::Feature* each : features())
    if (each->command_line) all.push_back(each->command_line);
  return all;
}

}  // namespace ringside::app
