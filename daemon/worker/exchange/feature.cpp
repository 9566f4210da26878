#include "daemon/worker/exchange/feature.hpp"

namespace ringside::worker {

void Declarations::add(const Feature& feature) {
  tables.push_back(&feature.tables);
  endpoints.add(feature.endpoints);
  usage += feature.usage;
  for (const EffectType& each : feature.effects) effects.push_back(&each);
  if (feature.list_effects != nullptr) list_effects.push_back(feature.list_effects);
  for (const ResponseField& each : feature.response_fields) response_fields.push_back(&each);
  response_fields_hint += feature.response_fields_hint;
}

}  // namespace ringside::worker
