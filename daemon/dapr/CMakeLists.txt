# The adapter for Dapr.
ringside_library(ringside_dapr WITHOUT "service|commands" LINK ringside_keys ringside_messages ringside_json proto_http nlohmann_json::nlohmann_json)
add_subdirectory(service)
add_subdirectory(commands)
