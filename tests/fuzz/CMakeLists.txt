# Fuzzing. The targets are plain functions: in the `fuzz` preset each becomes a program of libFuzzer (fuzz_<target>), in
# all others one test binary plays the checked-in corpora through them.
#
# Of the workers only what is pure is looked at, compiled here: the whole of them needs Asio, and a fuzzer is slower the
# more code it watches.
add_library(
  fuzz_targets STATIC
  api.cpp canary.cpp carried.cpp config.cpp gossip.cpp http1.cpp http1_agree.cpp http2.cpp proxy_protocol.cpp routes.cpp
  second_reader.cpp tchannel.cpp templates.cpp websocket.cpp)
if(RINGSIDE_UNITY_ACROSS_FOLDERS)
  target_link_libraries(fuzz_targets PUBLIC ringside_worker)
  target_compile_options(fuzz_targets PRIVATE -O0 -U_FORTIFY_SOURCE) # this build only plays the corpora
else()
  target_sources(fuzz_targets PRIVATE ${CMAKE_SOURCE_DIR}/daemon/worker/request/route.cpp
    ${CMAKE_SOURCE_DIR}/daemon/worker/request/client.cpp)
endif()
target_include_directories(fuzz_targets PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(
  fuzz_targets
  PUBLIC proto_http1 proto_http2 proto_proxy_protocol proto_websocket proto_tchannel proto_ringpop ringside_api ringside_config ringside_routes ringside_security
  PRIVATE llhttp nlohmann_json::nlohmann_json ringside_warnings)

# Only the libraries that a fuzzer links count coverage. The counters would slow down the build and the tests of all others.
function(count_coverage library)
  get_target_property(type ${library} TYPE)
  get_target_property(is_imported ${library} IMPORTED)
  get_target_property(options ${library} COMPILE_OPTIONS)
  if(is_imported OR "-fsanitize=fuzzer-no-link" IN_LIST options)
    return()
  endif()
  if(type STREQUAL "INTERFACE_LIBRARY")
    get_target_property(linked ${library} INTERFACE_LINK_LIBRARIES)
  else()
    target_compile_options(${library} PRIVATE -fsanitize=fuzzer-no-link)
    get_target_property(linked ${library} LINK_LIBRARIES)
  endif()
  foreach(each ${linked})
    if(TARGET ${each})
      count_coverage(${each})
    endif()
  endforeach()
endfunction()

if(RINGSIDE_FUZZ)
  count_coverage(fuzz_targets)
  file(READ targets.hpp text)
  string(REGEX MATCHALL "Target{\"[a-z0-9_]+" names "${text}")
  list(TRANSFORM names REPLACE "Target{\"" "")
  foreach(name canary ${names})
    add_executable(fuzz_${name} libfuzzer.cpp)
    target_compile_definitions(fuzz_${name} PRIVATE RINGSIDE_FUZZ_TARGET=${name})
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    target_link_libraries(fuzz_${name} PRIVATE fuzz_targets ringside_warnings)
    list(APPEND programs fuzz_${name})
  endforeach()
  add_custom_target(fuzzers DEPENDS ${programs})
endif()
