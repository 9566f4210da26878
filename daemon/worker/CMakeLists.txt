# The two call each other. Most ringsides never run the code of `dapr`, so it stands apart and takes little memory.
add_subdirectory(dapr)
ringside_library(
    ringside_worker WITHOUT dapr LINK ringside_worker_dapr ringside_dapr ringside_net ringside_forward ringside_state ringside_store ringside_ring ringside_api ringside_config ringside_routes
                         proto_websocket proto_proxy_protocol)
target_compile_definitions(ringside_worker PRIVATE RINGSIDE_VERSION="${PROJECT_VERSION}")
