# Whole daemons with a simulated kernel (README.md). The program has the same objects as ringside.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cpp)
ringside_join(sources simulator AT_MOST 8 ${sources})
add_executable(ringside_simulator ${sources})
target_compile_options(ringside_simulator PRIVATE -O1)
# The simulated kernel starts the bodies of std::thread. Newer versions of libstdc++ hide their type without this macro.
target_compile_definitions(ringside_simulator PRIVATE _GLIBCXX_THREAD_IMPL)
target_link_libraries(ringside_simulator PRIVATE ringside_app ringside_warnings llhttp Boost::context Boost::program_options)

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS kernel/system_calls.cpp)
file(STRINGS kernel/system_calls.cpp replaced REGEX "^REPLACE\\(")
list(TRANSFORM replaced REPLACE "^REPLACE\\(([A-Za-z0-9_]+),.*" "LINKER:--wrap=\\1")
target_link_options(ringside_simulator PRIVATE ${replaced})
