ringside_library(ringside_config LINK ringside_base ringside_routes nlohmann_json::nlohmann_json ${YAML_CPP_LIBRARY} Boost::program_options)
