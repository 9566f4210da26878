# All third-party libraries. scripts/bootstrap installs them.
find_package(Threads REQUIRED)
# Two libraries read the configuration once. Linked statically, they take 0.4 MB less of each daemon's memory.
set(Boost_USE_STATIC_LIBS ON)
find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS program_options)
find_package(spdlog REQUIRED)
find_package(nlohmann_json REQUIRED)
find_library(YAML_CPP_LIBRARY NAMES libyaml-cpp.a yaml-cpp REQUIRED)
find_path(PROTOZERO_INCLUDE_DIR protozero/version.hpp REQUIRED)  # headers only, for daemon/dapr and daemon/trace
find_library(CCTZ_LIBRARY cctz REQUIRED)
find_package(ZLIB REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(liburing REQUIRED IMPORTED_TARGET liburing>=2.3)

# FarmHash comes without a CMake or pkg-config file. Only util::Fingerprint32 of it is used (daemon/ring/hash.cpp).
find_library(FARMHASH_LIBRARY farmhash REQUIRED)
find_path(FARMHASH_INCLUDE_DIR farmhash.h REQUIRED)
add_library(farmhash UNKNOWN IMPORTED)
set_target_properties(farmhash PROPERTIES IMPORTED_LOCATION ${FARMHASH_LIBRARY}
  INTERFACE_INCLUDE_DIRECTORIES ${FARMHASH_INCLUDE_DIR})

# The text format of the metrics; the HTTP exposer of the same package is not used.
find_package(prometheus-cpp REQUIRED)

# llhttp: Debian 12 ships the generated C with node-llhttp; newer systems have libllhttp-dev.
find_path(LLHTTP_INCLUDE_DIR llhttp.h PATHS /usr/share/include PATH_SUFFIXES llhttp REQUIRED)
find_path(LLHTTP_SOURCE_DIR llhttp.c PATHS /usr/share/llhttp NO_DEFAULT_PATH)
if(LLHTTP_SOURCE_DIR)
  add_library(llhttp STATIC ${LLHTTP_SOURCE_DIR}/llhttp.c ${LLHTTP_SOURCE_DIR}/api.c ${LLHTTP_SOURCE_DIR}/http.c)
  target_compile_options(llhttp PRIVATE -O3)
else()
  find_library(LLHTTP_LIBRARY llhttp REQUIRED)
  add_library(llhttp UNKNOWN IMPORTED)
  set_target_properties(llhttp PROPERTIES IMPORTED_LOCATION ${LLHTTP_LIBRARY})
endif()
target_include_directories(llhttp INTERFACE ${LLHTTP_INCLUDE_DIR})
if(LLHTTP_SOURCE_DIR)
  target_include_directories(llhttp PRIVATE ${LLHTTP_INCLUDE_DIR})
endif()

if(RINGSIDE_TESTS)
  find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS context)
  find_package(Catch2 REQUIRED)
  if(Catch2_VERSION VERSION_GREATER_EQUAL 3) # the tests use the header and the names of version 2, which Debian 12 has
    target_include_directories(Catch2::Catch2WithMain INTERFACE ${CMAKE_SOURCE_DIR}/tests/support/catch3)
  endif()
  pkg_check_modules(nghttp2 REQUIRED IMPORTED_TARGET libnghttp2)  # an independent HTTP/2 implementation, to test ours
endif()
