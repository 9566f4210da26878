#include "tests/simulator/feature.hpp"

#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

std::map<Work, Feature>& added_features() {
  static std::map<Work, Feature> all;
  return all;
}

}  // namespace

FeatureWork::FeatureWork(Clients& clients)
    : clients_(clients),
      plan_(clients.plan_),
      history_(clients.history_),
      cluster_(clients.cluster_),
      rng_(clients.rng_) {}

bool add_feature(Work kind, Feature feature) {
  added_features().emplace(kind, std::move(feature));
  return true;
}

const std::map<Work, Feature>& features() {
  return added_features();
}

}  // namespace ringside::simulator
