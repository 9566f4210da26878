# ringside_join(FILES NAME [AT_MOST count] source...): writes joined/NAME_0.cpp and so on, which include the sources, and sets FILES to
# their paths. CMake's own unity files include absolute paths, so ccache would not find them again in another clone.
function(ringside_join result name)
  cmake_parse_arguments(ARG "" "AT_MOST" "" ${ARGN})
  set(rest ${ARG_UNPARSED_ARGUMENTS})
  if(NOT RINGSIDE_UNITY)
    set(${result} ${rest} PARENT_SCOPE)
    return()
  endif()
  if(NOT ARG_AT_MOST)
    list(LENGTH rest ARG_AT_MOST)
  endif()
  set(files "")
  while(rest)
    list(SUBLIST rest 0 ${ARG_AT_MOST} batch)
    list(REMOVE_ITEM rest ${batch})
    list(LENGTH files number)
    ringside_write_joined(file ${name}_${number} ${batch})
    list(APPEND files ${file})
  endwhile()
  set(${result} ${files} PARENT_SCOPE)
endfunction()

function(ringside_write_joined result name)
  set(text "")
  foreach(source ${ARGN})
    cmake_path(ABSOLUTE_PATH source)
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${CMAKE_SOURCE_DIR})
    string(APPEND text "#include \"${source}\"\n")
  endforeach()
  file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/joined/${name}.cpp CONTENT "${text}" @ONLY)
  set(${result} ${CMAKE_BINARY_DIR}/joined/${name}.cpp PARENT_SCOPE)
endfunction()

# ringside_library(NAME [WITHOUT "folder|folder"] LINK a b c): the static library of the folder it stands in. A library sees only what it
# links, so a core cannot reach Asio because it never asks for it; scripts/check_layers.py checks the includes too.
#
# Headers, and templates that every file instantiates, take most of the compiler's time. So files are compiled together:
# those of a folder, or with RINGSIDE_UNITY_ACROSS_FOLDERS those of many folders. In the latter case ringside_joined has the
# code, and NAME is an almost empty library that links it.
function(ringside_library name)
  cmake_parse_arguments(ARG "" "WITHOUT" "LINK" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cpp)
  if(ARG_WITHOUT) # they have libraries of their own
    list(FILTER sources EXCLUDE REGEX "^${CMAKE_CURRENT_SOURCE_DIR}/(${ARG_WITHOUT})/")
  endif()
  if(RINGSIDE_UNITY_ACROSS_FOLDERS)
    set_property(GLOBAL APPEND PROPERTY ringside_folders ${name})
    set_property(GLOBAL APPEND PROPERTY ringside_sources ${sources})
    ringside_write_joined(sources empty)
    list(APPEND ARG_LINK ringside_joined)
  else()
    ringside_join(sources ${name} AT_MOST 16 ${sources})
  endif()
  if(sources)
    add_library(${name} STATIC ${sources})
    target_include_directories(${name} PUBLIC ${CMAKE_SOURCE_DIR})
    target_link_libraries(${name} PUBLIC ${ARG_LINK} PRIVATE ringside_warnings)
  else()
    add_library(${name} INTERFACE)
    target_include_directories(${name} INTERFACE ${CMAKE_SOURCE_DIR})
    target_link_libraries(${name} INTERFACE ${ARG_LINK})
  endif()
endfunction()

# ringside_part(NAME PATTERN [option...]): takes the sources that match out of the caller's `rest`, joins them in joined/NAME.cpp, and
# appends that file to the caller's `files`.
function(ringside_part name pattern)
  set(sources ${rest})
  list(FILTER sources INCLUDE REGEX "^(${pattern})")
  list(FILTER rest EXCLUDE REGEX "^(${pattern})")
  ringside_write_joined(file ${name} ${sources})
  set_source_files_properties(${file} PROPERTIES COMPILE_OPTIONS "${ARGN}")
  list(APPEND files ${file})
  return(PROPAGATE rest files)
endfunction()

# ringside_joined(): the library of all folders, after the last ringside_library().
function(ringside_joined)
  get_property(folders GLOBAL PROPERTY ringside_folders)
  get_property(rest GLOBAL PROPERTY ringside_sources)
  string(REPLACE "${CMAKE_SOURCE_DIR}/" "" rest "${rest}")
  set(files "")
  # Each file of a feature is compiled with the layer that it extends. The files that are not named here run in the workers.
  list(JOIN RINGSIDE_FEATURES "|" feature)
  set(feature_commands "(${feature})/commands[.]")
  set(feature_wires "(${feature})/wire[.]")
  set(feature_cores "(${feature})/(model/|tables[.])")
  set(feature_shells ${rest})
  list(FILTER feature_shells INCLUDE REGEX "^daemon/(${feature})/")
  list(FILTER feature_shells EXCLUDE REGEX "^daemon/(${feature_commands}|${feature_wires}|${feature_cores})")
  list(JOIN feature_shells "|" feature_shells)
  if(RINGSIDE_FUZZ)
    # Only the code that the fuzzers aim at counts coverage. The counters would slow down the build and the tests of all other code.
    ringside_part(fuzzed_parsers "proto/|daemon/(base|json|security|ring|routes|config)/" -fsanitize=fuzzer-no-link)
    ringside_part(fuzzed_api "daemon/(api/|worker/request/(route|client)[.]|(${feature})/(wire|effects)[.])" -fsanitize=fuzzer-no-link)
    ringside_part(worker "daemon/worker/|daemon/dapr/(service/|[^/]*$)|${feature_shells}")
    ringside_part(commands "daemon/(run|cli|tools|app|dapr)/|daemon/${feature_commands}")
    ringside_part(control "daemon/(net|key_service|control)/")
    ringside_part(cores "daemon/")
  else()
    # The folders of a part use the same headers and templates (decision 0111).
    ringside_part(codecs "proto/(http|websocket|proxy_protocol|tchannel)" ${RINGSIDE_FOR_CODECS})
    # Only these files of dapr/ serve requests. The others would bring the templates of nlohmann/json into this part.
    set(dapr_requests "dapr/(service/|(actor_name|actors|bodies|document|request|rpc|schedule)[.])")
    ringside_part(worker "daemon/(worker/|${dapr_requests})|${feature_shells}" ${RINGSIDE_FOR_WORKER})
    set(seldom_in_store "store/(citus|copy|lists|members|schema|postgres_(check|endpoint|session|tables)|sqlite_tables)[.]")
    set(seldom_in_keys "ownership/(handover|releases|takeover|lease_arbiter)[.]|key_service/store_(health|threads)[.]")
    set(seldom_in_net "net/(file_watch|host_watch|local_server|resolve|tchannel_peers|whole_file)[.]")
    ringside_part(control "daemon/(api/|${feature_wires}|control/|app/|swim/|sim/|${seldom_in_keys}|${seldom_in_net}|${seldom_in_store})" ${RINGSIDE_FOR_SIZE})
    ringside_part(keys_and_io "daemon/(base|json|ring|forward|routes|ownership|keys|store|net|key_service)/|daemon/${feature_cores}" ${RINGSIDE_FOR_SPEED})
    list(POP_BACK files keys_and_io control)
    list(APPEND files ${keys_and_io} ${control}) # the order of linking
    ringside_part(commands "proto/|daemon/" ${RINGSIDE_FOR_SIZE}) # with the configuration, the log and all else
  endif()
  add_library(ringside_joined STATIC ${files})
  target_compile_definitions(ringside_joined PRIVATE RINGSIDE_VERSION="${PROJECT_VERSION}")
  # Static libraries may depend on each other in a circle; so the code gets the outside libraries of all folders.
  target_link_libraries(ringside_joined PUBLIC ${folders})
  if(RINGSIDE_WERROR OR NOT CMAKE_BUILD_TYPE STREQUAL "Release")
    target_link_libraries(ringside_joined PRIVATE ringside_warnings)
  else() # a user need not wait for the analyses behind the warnings
    target_compile_options(ringside_joined PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  endif()
  # The linker keeps the first copy of a template. From the archive it would take the parts that are optimised for size first.
  foreach(program ringside ringside_portable)
    target_sources(${program} PRIVATE $<TARGET_OBJECTS:ringside_joined>)
  endforeach()
endfunction()

# ringside_test(NAME DIRS unit/swim ... LINK ...): one Catch2 binary of all *_test.cpp below the folders.
# As above, files are compiled together: each test file has a namespace of its own, named like the file.
# Tests tagged [.slow] run only when asked for.
function(ringside_test name)
  cmake_parse_arguments(ARG "" "" "DIRS;LINK" ${ARGN})
  set(sources "")
  foreach(dir ${ARG_DIRS})
    file(GLOB_RECURSE found CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/*_test.cpp)
    if(NOT RINGSIDE_UNITY_ACROSS_FOLDERS)
      string(MAKE_C_IDENTIFIER ${dir} folder)
      ringside_join(found ${folder} AT_MOST 15 ${found})
    endif()
    list(APPEND sources ${found})
  endforeach()
  if(NOT sources)
    return()
  endif()
  if(RINGSIDE_UNITY_ACROSS_FOLDERS)
    ringside_join(sources ${name} AT_MOST 64 ${sources})
  endif()
  add_executable(${name} ${sources})
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR})
  # Tests find their vectors from the root of the checkout, where they are run: no path of this machine in the objects.
  target_compile_definitions(${name} PRIVATE RINGSIDE_SOURCE_DIR=".")
  # No try block in each assertion: an exception still fails its test case, and ends it.
  target_compile_definitions(${name} PRIVATE CATCH_CONFIG_FAST_COMPILE)
  # What is tested is in the libraries, compiled as the preset says; Catch's macros optimised and with UBSan cost four
  # times the build and find nothing.
  target_compile_options(${name} PRIVATE -O0 -U_FORTIFY_SOURCE -fno-stack-protector -fno-function-sections -fno-data-sections -pipe)
  if(RINGSIDE_SANITIZE MATCHES "undefined")
    target_compile_options(${name} PRIVATE -fno-sanitize=undefined)
  endif()
  # Printing a time point pulls in std::format, and with it a bfloat16 helper that Debian 12's shared libgcc lacks. So the
  # arithmetic helpers come from the static libgcc. The unwinder isn't in that archive, and stays shared.
  target_link_libraries(${name} PRIVATE ${ARG_LINK} Catch2::Catch2WithMain ringside_warnings gcc)
endfunction()
