ringside_library(proto_ringpop LINK proto_wire proto_http nlohmann_json::nlohmann_json)
