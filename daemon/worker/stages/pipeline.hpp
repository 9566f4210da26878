// The stages of requests (exchange/stage.hpp). pipeline.cpp has their order.
#pragma once

#include "daemon/worker/exchange/stage.hpp"

namespace ringside::worker {

[[nodiscard]] std::unique_ptr<Pipeline> make_pipeline(HttpExchange&);

}  // namespace ringside::worker
