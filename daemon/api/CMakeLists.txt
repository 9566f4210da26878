ringside_library(ringside_api LINK ringside_store ringside_base ringside_ring ringside_obs ringside_config ringside_json proto_http proto_websocket proto_ringpop nlohmann_json::nlohmann_json)
target_compile_definitions(ringside_api PRIVATE RINGSIDE_VERSION="${PROJECT_VERSION}")

# The OpenAPI document is embedded as JSON; the tool that translates it is built and run here.
add_executable(embed_openapi ${CMAKE_SOURCE_DIR}/scripts/cmake/embed_openapi.cpp)
target_compile_options(embed_openapi PRIVATE "$<$<CONFIG:Release>:-O0;-U_FORTIFY_SOURCE>") # runs once: not worth optimising
target_link_libraries(embed_openapi PRIVATE ${YAML_CPP_LIBRARY} ringside_warnings)
set_target_properties(embed_openapi PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
add_custom_command(
  OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/openapi.cpp
  COMMAND embed_openapi ${CMAKE_SOURCE_DIR}/proto/openapi.yaml ${CMAKE_CURRENT_BINARY_DIR}/openapi.cpp
  DEPENDS embed_openapi ${CMAKE_SOURCE_DIR}/proto/openapi.yaml
  VERBATIM)
target_sources(ringside_api PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/openapi.cpp)

# The page for browsers, likewise, with the digests of its script and style.
add_executable(embed_page ${CMAKE_SOURCE_DIR}/scripts/cmake/embed_page.cpp)
target_compile_options(embed_page PRIVATE "$<$<CONFIG:Release>:-O0;-U_FORTIFY_SOURCE>")
target_link_libraries(embed_page PRIVATE OpenSSL::Crypto ringside_warnings)
set_target_properties(embed_page PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
add_custom_command(
  OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/page.cpp
  COMMAND embed_page ${CMAKE_CURRENT_SOURCE_DIR}/page.html ${CMAKE_CURRENT_BINARY_DIR}/page.cpp
  DEPENDS embed_page ${CMAKE_CURRENT_SOURCE_DIR}/page.html
  VERBATIM)
target_sources(ringside_api PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/page.cpp)
