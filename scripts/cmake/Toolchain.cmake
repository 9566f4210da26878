# Compiler options: warnings, sanitizers, and two optional tools that speed up rebuilds.

# GCC 16 is newer than the C++ library of the systems that ringside runs on, so a program must bring its own (decision 0141).
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set(gcc ${CMAKE_CXX_COMPILER})
  if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING)
    message(FATAL_ERROR "ringside needs GCC 16, but ${gcc} is ${CMAKE_CXX_COMPILER_VERSION}. "
                        "Delete ${CMAKE_BINARY_DIR} and build with scripts/dev or scripts/install, which fetch GCC 16.")
  endif()
else()
  set(gcc g++)
  execute_process(COMMAND ${gcc} -print-libgcc-file-name OUTPUT_VARIABLE libgcc COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(GET libgcc PARENT_PATH gcc_folder)
  add_compile_options(--gcc-install-dir=${gcc_folder}) # clang would use the C++ library of the system's GCC
  add_link_options(--gcc-install-dir=${gcc_folder})
endif()
if(RINGSIDE_SANITIZE)
  # The sanitizers intercept functions of the C++ library, which they can only do in a shared one.
  foreach(name libstdc++.so libtsan.so)
    execute_process(COMMAND ${gcc} -print-file-name=${name} OUTPUT_VARIABLE library OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
    file(REAL_PATH ${library} library)
    cmake_path(GET library PARENT_PATH folder)
    list(APPEND CMAKE_BUILD_RPATH ${folder})
  endforeach()
elseif(NOT CMAKE_CROSSCOMPILING)
  # Debian's shared libraries still load the system's copy. Ours is hidden from them, so that they don't use parts of both.
  add_link_options(-static-libstdc++ LINKER:--exclude-libs,libstdc++.a)
endif()

# conda-forge configures its libstdc++ for a glibc without pthread_cond_clockwait(). A condition variable then turns a deadline on the steady
# clock into one on the wall clock, so setting the clock back would stall the store's threads. The simulator fails without this.
add_compile_definitions(_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1)

find_program(RINGSIDE_CCACHE ccache)
if(RINGSIDE_CCACHE AND NOT RINGSIDE_PGO) # ccache would rewrite the paths in one step only, and the profile would not fit
  # Paths in the checkout are treated as relative, so that a clone elsewhere can use the cache.
  # In the depend mode a file that is not in the cache is preprocessed once instead of twice.
  # With huge pages for its heap and a larger cache of free blocks, the compiler spends less time on page faults and in malloc.
  set(launcher ${CMAKE_COMMAND} -E env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
      GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=1000 ${RINGSIDE_CCACHE})
  set(CMAKE_CXX_COMPILER_LAUNCHER ${launcher})
  set(CMAKE_C_COMPILER_LAUNCHER ${launcher})
endif()
# GCC collects garbage from a heap of 128 MiB on, which takes an eighth of its time here. The generated code is the same.
cmake_host_system_information(RESULT mebibytes QUERY TOTAL_PHYSICAL_MEMORY)
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
math(EXPR mebibytes_per_job "${mebibytes} / (${cores} + 2)") # Ninja's default number of jobs
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND mebibytes_per_job GREATER 3000)
  add_compile_options(--param=ggc-min-heapsize=1048576)
endif()
find_program(RINGSIDE_MOLD mold)
if(RINGSIDE_MOLD AND NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND NOT CMAKE_CROSSCOMPILING)
  # GCC 16 adds libatomic, which we don't need, through a linker script that mold 2.37 can't read.
  add_link_options(-fuse-ld=mold -fno-link-libatomic)
endif()

add_link_options(LINKER:--as-needed) # the default of Debian's GCC, but not of others
# conda-forge's linker doesn't know where Debian keeps the libraries that our libraries need.
add_link_options(LINKER:-rpath-link,${CMAKE_SYSROOT}/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE})

# Only for our code: third-party code (llhttp) is compiled without these warnings.
add_library(ringside_warnings INTERFACE)
target_compile_options(ringside_warnings INTERFACE
  -Wall -Wextra -Wconversion -Wold-style-cast -Wnon-virtual-dtor
  # Files that are compiled together see each other's private names. Shadowing them or using them in a type is no error.
  $<IF:$<BOOL:${RINGSIDE_UNITY}>,$<$<CXX_COMPILER_ID:GNU>:-Wshadow=local$<SEMICOLON>-Wno-subobject-linkage>,-Wshadow>
  $<$<BOOL:${RINGSIDE_WERROR}>:-Werror>)

add_compile_options(-fno-omit-frame-pointer -ffile-prefix-map=${CMAKE_SOURCE_DIR}/=)
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  add_compile_options(-fstack-protector-strong -D_FORTIFY_SOURCE=2)
  # For executables only, so that functions can be inlined: CMake's own option compiles libraries as if they were shared.
  add_compile_options(-fPIE -ffunction-sections -fdata-sections)
  add_compile_options(-fno-plt) # `-z now` binds all symbols at the start, so a call needs no stub
  add_link_options(-pie -Wl,-z,relro,-z,now,--gc-sections)
  # The options of the daemon's parts (decision 0111). Code that runs seldom is to take little memory.
  set(RINGSIDE_FOR_CODECS -O3)
  set(RINGSIDE_FOR_WORKER -O2)
  set(RINGSIDE_FOR_SPEED -O2)
  set(RINGSIDE_FOR_SIZE -Os)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # With GCC's own limits, the functions of std::string are not inlined.
    list(APPEND RINGSIDE_FOR_CODECS --param=inline-unit-growth=300 --param=max-inline-insns-single=400 --param=large-function-growth=400)
    # These passes take much of the compiler's time, and hardly change the speed or the size of this code.
    set(fewer_passes -fno-schedule-insns2 -fno-gcse -fno-rerun-cse-after-loop -fno-tree-pta)
    list(APPEND fewer_passes -Wno-maybe-uninitialized) # false alarms on std::optional without them
    list(APPEND RINGSIDE_FOR_WORKER ${fewer_passes})
    # These pay only in the worker. -ftree-dominator-opts has to stay, or glibc's fortified open() does not compile.
    list(APPEND fewer_passes -fno-dse -fno-expensive-optimizations -fno-tree-vrp -fno-thread-jumps -fno-tree-pre -fno-code-hoisting
         -fno-tree-loop-optimize -fno-ipa-cp -fno-ipa-sra -fno-ipa-modref)
    list(APPEND RINGSIDE_FOR_SPEED ${fewer_passes})
    list(APPEND RINGSIDE_FOR_SIZE ${fewer_passes})
  endif()
endif()
if(RINGSIDE_PGO STREQUAL "generate")
  set(RINGSIDE_FOR_SPEED -O3 -fprofile-generate)
  add_link_options(-fprofile-generate)
elseif(RINGSIDE_PGO STREQUAL "use")
  # Threads count without locks, so counts need correction. Code that the training has not run is optimised as usual.
  set(RINGSIDE_FOR_SPEED -O3 -fprofile-use -fprofile-correction -fprofile-partial-training -Werror=missing-profile -flto)
  add_link_options(-flto=auto -Wno-stringop-overread -Wno-stringop-overflow) # false alarms on std::string
  # The system's ar can only index such objects if it has this compiler's plugin.
  set(CMAKE_AR ${CMAKE_CXX_COMPILER_AR})
  set(CMAKE_RANLIB ${CMAKE_CXX_COMPILER_RANLIB})
endif()
if(RINGSIDE_PGO)
  set(RINGSIDE_FOR_CODECS ${RINGSIDE_FOR_SPEED})
  set(RINGSIDE_FOR_WORKER ${RINGSIDE_FOR_SPEED})
endif()
if(RINGSIDE_SANITIZE)
  add_compile_options(-fsanitize=${RINGSIDE_SANITIZE} -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${RINGSIDE_SANITIZE})
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_compile_options(-Wno-maybe-uninitialized) # false alarms under sanitizers
    if(RINGSIDE_SANITIZE MATCHES "thread")
      add_compile_options(-Wno-tsan) # Asio's fences
    endif()
  else()
    # Most of the code comes from the headers of libraries. AddressSanitizer still checks each access there.
    file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/unchecked.txt CONTENT "[{null,alignment,vptr,pointer-overflow,object-size,function}]\nsrc:/usr/*\n")
    add_compile_options(-fsanitize-ignorelist=unchecked.txt "SHELL:-mllvm -fast-isel") # both shorten the build
  endif()
endif()
