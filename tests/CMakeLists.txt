# One binary per layer, so that editing a core does not relink Asio: proto, core, service, net.
ringside_test(test_proto DIRS unit/proto LINK proto_tchannel proto_ringpop proto_http1 proto_http2 proto_websocket proto_proxy_protocol llhttp PkgConfig::nghttp2 nlohmann_json::nlohmann_json)
ringside_test(test_core DIRS unit/base unit/routes unit/ring unit/swim unit/forward unit/sim LINK ringside_routes ringside_swim ringside_ring ringside_forward ringside_sim proto_ringpop nlohmann_json::nlohmann_json)
# Thousands of simulated runs take a second if their machinery is optimised, whatever the preset says.
add_library(state_world STATIC unit/state/judge.cpp unit/state/world.cpp unit/state/world_requests.cpp)
target_compile_options(state_world PRIVATE -O2)
target_link_libraries(state_world PUBLIC ringside_state PRIVATE ringside_warnings)
ringside_test(test_state DIRS unit/state unit/store unit/dapr LINK ringside_state ringside_store ringside_dapr state_world)
ringside_test(test_service DIRS unit/obs unit/config unit/api unit/run unit/cli unit/tools unit/security LINK ringside_security ringside_obs ringside_config ringside_api ringside_tools nlohmann_json::nlohmann_json)
ringside_test(test_net DIRS unit/net unit/control unit/worker unit/app LINK ringside_app ringside_control ringside_worker nlohmann_json::nlohmann_json)
if(NOT RINGSIDE_SANITIZE)  # sanitizers bring a malloc of their own
  ringside_test(test_allocations DIRS allocations LINK ringside_control ringside_worker)
endif()
add_subdirectory(bench)
add_subdirectory(fuzz)
ringside_test(test_fuzz DIRS fuzz LINK fuzz_targets)
add_test(NAME check_layers COMMAND python3 ${CMAKE_SOURCE_DIR}/scripts/check_layers.py)
add_test(NAME check_layers_self_test COMMAND python3 ${CMAKE_SOURCE_DIR}/scripts/check_layers.py --self-test)
add_subdirectory(sim)
