# ringside: one binary, built from one static library per folder (see daemon/README.md for the folders).
if(CMAKE_VERSION VERSION_LESS 4.4) # a build folder keeps using the CMake that made it
  message(FATAL_ERROR "ringside needs CMake 4.4. Delete ${CMAKE_BINARY_DIR} and build with scripts/dev or scripts/install, which fetch it.")
endif()
cmake_minimum_required(VERSION 4.4)
project(ringside VERSION 1.0.0 LANGUAGES C CXX)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # there are none, and the scan would preprocess every file once more
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

option(RINGSIDE_WERROR "Warnings are errors (CI sets it; at home they only warn)" OFF)
set(RINGSIDE_SANITIZE "" CACHE STRING "Sanitizers to build with: address,undefined or thread")
set(RINGSIDE_PGO "" CACHE STRING "Step of profile-guided optimisation: generate or use (scripts/lib/pgo.py sets it)")
option(RINGSIDE_UNITY "Compile the files of a folder together: quicker from nothing, slower after a small change" ON)
option(RINGSIDE_UNITY_ACROSS_FOLDERS "Compile the files of many folders together: the same again" OFF)
option(RINGSIDE_DAPR "Build the adapter for apps that are written for Dapr (listen.dapr)" ON)
option(RINGSIDE_TESTS "Build the tests" ON)
option(RINGSIDE_FUZZ "Build the fuzzers (clang only; see tests/fuzz)" OFF)

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/scripts/cmake)
include(Toolchain)      # warnings, sanitizers, ccache, mold
include(Dependencies)   # every outside library, found once
include(RingsideTargets) # ringside_library(), ringside_test()

add_compile_definitions(RINGSIDE_DAPR=$<BOOL:${RINGSIDE_DAPR}>)
add_subdirectory(proto)
add_subdirectory(daemon)
if(RINGSIDE_UNITY_ACROSS_FOLDERS)
  ringside_joined()
endif()
if(RINGSIDE_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()

include(Packaging) # install, and the Debian package
