// Creates the pipeline of stages (middleware) that each request passes through. pipeline.cpp defines their
// order.
#pragma once

#include "daemon/worker/exchange/stage.hpp"

namespace ringside::worker {

[[nodiscard]] std::unique_ptr<Pipeline> make_pipeline(HttpExchange&);

}  // namespace ringside::worker
