# Fuzzing. The targets are plain functions: in the `asan` preset each becomes a program of libFuzzer (fuzz_<target>), in
# all others one test binary plays the checked-in corpora through them.
file(GLOB of_features CONFIGURE_DEPENDS */*.cpp) # each is one target, named like the file
ringside_join(
  sources fuzz_targets
  api.cpp canary.cpp carried.cpp config.cpp effects.cpp gossip.cpp http1.cpp http1_agree.cpp http2.cpp proxy_protocol.cpp routes.cpp
  second_reader.cpp tchannel.cpp templates.cpp websocket.cpp ${of_features})
add_library(fuzz_targets OBJECT ${sources}) # from an archive, the linker would leave out the features' targets
target_include_directories(fuzz_targets PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(
  fuzz_targets
  PUBLIC proto_http1 proto_http2 proto_proxy_protocol proto_websocket proto_tchannel proto_ringpop ringside_api ringside_config ringside_routes ringside_security
         ringside_app
  PRIVATE llhttp nlohmann_json::nlohmann_json ringside_warnings)

if(RINGSIDE_FUZZ)
  if(NOT RINGSIDE_UNITY_ACROSS_FOLDERS)
    message(FATAL_ERROR "RINGSIDE_FUZZ needs RINGSIDE_UNITY_ACROSS_FOLDERS, which counts the coverage; use `cmake --preset asan`")
  endif()
  target_compile_options(fuzz_targets PRIVATE -fsanitize=fuzzer-no-link)
  if(LLHTTP_SOURCE_DIR)
    target_compile_options(llhttp PRIVATE -fsanitize=fuzzer-no-link)
  endif()
  file(READ targets.hpp text)
  string(REGEX MATCHALL "Target{\"[a-z0-9_]+" names "${text}")
  list(TRANSFORM names REPLACE "Target{\"" "")
  foreach(source ${of_features})
    cmake_path(GET source STEM name)
    list(APPEND names ${name})
  endforeach()
  foreach(name canary ${names})
    add_executable(fuzz_${name} libfuzzer.cpp)
    target_compile_definitions(fuzz_${name} PRIVATE RINGSIDE_FUZZ_TARGET=${name})
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    target_link_libraries(fuzz_${name} PRIVATE fuzz_targets ringside_warnings)
    list(APPEND programs fuzz_${name})
  endforeach()
  add_custom_target(fuzzers DEPENDS ${programs})
else()
  target_compile_options(fuzz_targets PRIVATE -O0 -U_FORTIFY_SOURCE) # this build only plays the corpora
endif()
