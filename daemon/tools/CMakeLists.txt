ringside_library(ringside_tools LINK ringside_cli ringside_sim)
target_compile_definitions(ringside_tools PRIVATE RINGSIDE_VERSION="${PROJECT_VERSION}")
