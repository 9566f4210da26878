# What `scripts/dev bench` measures with: plain epoll programs, so that they cost little beside the proxies; and ring and
# ring_change, which measure the daemon's own functions.
foreach(name load open_load app actor_app relay tchannel_load tchannel_app ring ring_change)
  add_executable(bench_${name} ${name}.cpp)
  target_include_directories(bench_${name} PRIVATE ${CMAKE_SOURCE_DIR})
  target_compile_options(bench_${name} PRIVATE -O2)
  target_link_libraries(bench_${name} PRIVATE ringside_warnings)
endforeach()
foreach(name tchannel_load tchannel_app)
  target_link_libraries(bench_${name} PRIVATE proto_tchannel)
endforeach()
target_link_libraries(bench_ring PRIVATE ringside_ring ringside_swim)
target_link_libraries(bench_ring_change PRIVATE ringside_key_service $<$<BOOL:${RINGSIDE_DAPR}>:ringside_dapr>)
target_link_options(bench_ring_change PRIVATE LINKER:--wrap=pthread_mutex_lock,--wrap=pthread_mutex_unlock)
