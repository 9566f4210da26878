# Of the SWIM core only plain structs are used (notice_log.cpp, ringpop_stats.cpp): nothing to link.
ringside_library(ringside_obs LINK ringside_base spdlog::spdlog prometheus-cpp::core)
