ringside_library(ringside_worker LINK ringside_net ringside_forward ringside_key_service ringside_ring ringside_api ringside_config ringside_routes
                                      ringside_trace proto_websocket proto_proxy_protocol)
target_compile_definitions(ringside_worker PRIVATE RINGSIDE_VERSION="${PROJECT_VERSION}")
