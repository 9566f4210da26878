ringside_library(ringside_worker_dapr RARE LINK ringside_worker)
target_compile_definitions(ringside_worker_dapr PRIVATE RINGSIDE_VERSION="${PROJECT_VERSION}")
