# The adapter for Dapr. Most ringsides never run its code, so it stands apart and takes little memory.
ringside_library(ringside_dapr RARE WITHOUT "service|commands" LINK ringside_keys proto_http nlohmann_json::nlohmann_json)
add_subdirectory(service)
add_subdirectory(commands)
