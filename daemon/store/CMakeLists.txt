find_package(SQLite3 REQUIRED)
find_path(LIBPQ_INCLUDE_DIR libpq-fe.h PATH_SUFFIXES postgresql REQUIRED)
ringside_library(ringside_store LINK ringside_base ringside_keys proto_http ${CMAKE_DL_LIBS})  # libraries.hpp loads both
target_include_directories(ringside_store SYSTEM PUBLIC ${SQLite3_INCLUDE_DIRS} ${LIBPQ_INCLUDE_DIR})
