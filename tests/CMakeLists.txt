# One binary per layer, so that editing a core does not relink Asio: proto, core, service, net.
ringside_test(test_proto DIRS unit/proto LINK proto_tchannel proto_ringpop proto_http1 proto_http2 proto_websocket proto_proxy_protocol llhttp PkgConfig::nghttp2 nlohmann_json::nlohmann_json)
ringside_test(test_core DIRS unit/base unit/routes unit/ring unit/swim unit/forward unit/sim unit/rooms LINK ringside_keys ringside_routes ringside_swim ringside_ring ringside_forward sim_checks proto_ringpop nlohmann_json::nlohmann_json)
if(RINGSIDE_DAPR)
  set(adapter_tests unit/dapr)
  set(adapter ringside_dapr)
  set(adapter_stage_tests unit/dapr_stages)
endif()
ringside_test(test_state DIRS unit/calendar unit/ownership unit/keys unit/store ${adapter_tests} LINK ringside_app ringside_ownership ${adapter})
ringside_test(test_service DIRS unit/obs unit/trace unit/config unit/api unit/run unit/cli unit/tools unit/security LINK ringside_security ringside_trace ringside_obs ringside_config ringside_api ringside_tools ringside_app nlohmann_json::nlohmann_json)
ringside_test(test_net DIRS unit/net unit/control unit/key_service unit/stages ${adapter_stage_tests} unit/worker unit/app LINK ringside_app ringside_control ringside_worker nlohmann_json::nlohmann_json)
if(NOT RINGSIDE_SANITIZE)  # sanitizers bring a malloc of their own
  ringside_test(test_allocations DIRS allocations LINK ringside_app)
endif()
foreach(feature ${RINGSIDE_FEATURES})
  ringside_test(test_${feature} DIRS unit/${feature} LINK ringside_app ringside_tools nlohmann_json::nlohmann_json)
endforeach()
add_executable(cron_times interop/cron_times.cpp)
target_link_libraries(cron_times PRIVATE ringside_calendar ringside_warnings)
add_subdirectory(bench)
add_subdirectory(fuzz)
ringside_test(test_fuzz DIRS fuzz LINK fuzz_targets)
add_subdirectory(sim)
add_subdirectory(simulator)

# What CTest runs. scripts/lib/run_tests.py has a step for each label.
set(RINGSIDE_FUZZ_SECONDS 30 CACHE STRING "For how long CTest runs each fuzz target")
set(RINGSIDE_SIMULATOR_SECONDS 60 CACHE STRING "For how long CTest runs the simulator of whole daemons")
# In seconds. The checks that only compute run at the lowest priority, so they may have to wait for all the other tests.
set(patience 6600)  # less than the limit of a step in run_tests.py

# check(NAME LABELS SECONDS COMMAND...): a command that runs in the root of the checkout, and passes with exit code 0.
function(check name labels seconds)
  add_test(NAME ${name} COMMAND ${ARGN} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${seconds})
  if(labels STREQUAL "benchmarks")
    set_tests_properties(${name} PROPERTIES RUN_SERIAL ON)
  endif()
endfunction()

# cases(NAME LABELS COMMAND...): a Catch2 binary. It is one entry, since a process for each case is slow under a sanitizer.
# The result of each case is in catch/NAME.xml.
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/catch)
function(cases name labels)
  set(seconds ${patience})
  if(labels MATCHES "clocks|allocations")
    set(seconds 1800)
  endif()
  check(${name} "${labels}" ${seconds} ${ARGN} --reporter xml --out ${CMAKE_BINARY_DIR}/catch/${name}.xml)
endfunction()

check(layers style 600 python3 scripts/check_layers.py)
check(layers_finds_planted_mistakes style 600 python3 scripts/check_layers.py --self-test)
check(mutations_fit_the_code style 600 python3 scripts/lib/mutations.py --fit)
check(planted_faults_fit_the_code style 600 python3 tests/monkey/planted.py --fit)
check(selection_of_tests style 600 python3 scripts/lib/selection.py)
check(format style 1800 python3 scripts/lib/format_check.py)

cases(test_net clocks $<TARGET_FILE:test_net>)
cases(test_net_on_epoll clocks env RINGSIDE_NET_IO=epoll $<TARGET_FILE:test_net>)
cases(test_state clocks python3 scripts/lib/postgres.py $<TARGET_FILE:test_state>)  # its PostgreSQL must answer in real time
foreach(feature ${RINGSIDE_FEATURES})
  if(TARGET test_${feature})
    cases(test_${feature} clocks python3 scripts/lib/postgres.py $<TARGET_FILE:test_${feature}>)
  endif()
endforeach()
cases(test_service clocks nice -n 19 $<TARGET_FILE:test_service>)
cases(test_proto unit $<TARGET_FILE:test_proto>)
cases(test_fuzz unit $<TARGET_FILE:test_fuzz>)

# The seeds are fixed, so that a change is not judged by luck. A slow machine gets through fewer of them.
# A run that hangs ends by its limit of processor time.
set(daemons $<TARGET_FILE:ringside_simulator>)
check(whole_daemons simulator ${patience} ${daemons} --count 300 --seconds ${RINGSIDE_SIMULATOR_SECONDS})

if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT RINGSIDE_SANITIZE)
  # Only these seeds have gateways, and so poison messages that outlive their host.
  check(whole_daemons_sockets simulator ${patience} ${daemons} --sockets --count 100 --seconds ${RINGSIDE_SIMULATOR_SECONDS})
  # In this seed, a grant of permits is lost while the queue's owner takes its receiver to be down.
  check(whole_daemons_lost_grant simulator ${patience} ${daemons} --outboxes --seed 8630426)
  check(whole_daemons_year simulator ${patience} ${daemons} --year)
  check(whole_daemons_same_twice simulator ${patience} tests/simulator/same_traces.sh ${daemons} ${daemons})
  cases(test_core gossip $<TARGET_FILE:test_core>)
  cases(test_core_slow slow $<TARGET_FILE:test_core> "[.]")  # the hidden cases
  cases(test_allocations allocations $<TARGET_FILE:test_allocations>)  # short, and its workers have real clocks
  set(simulator $<TARGET_FILE:ringside_sim_tool>)
  check(simulator_seeds_that_found_something gossip ${patience} ${simulator} --regressions tests/sim/regressions.txt)
  check(simulator_budgets gossip ${patience} python3 scripts/lib/budgets.py)
  check(simulator_200_seeds gossip ${patience} ${simulator} --count 200 --twice-every 100)
  check(simulator_hour_of_loss gossip ${patience} ${simulator} --lossy-hours 1)

  # These measure, and so want the machine for themselves. The benchmarks only show that they still run.
  set(briefly --build ${CMAKE_BINARY_DIR} --rounds 1 --seconds 0.3 --warmup 0.1)
  check(benchmark_forward benchmarks 120 python3 tests/bench/forward.py ${briefly} --connections 16,1 --body 16
        --only direct,relay,ringside,ringside_epoll,ringside_unix,ringside_tls)
  check(benchmark_tchannel benchmarks 120 python3 tests/bench/tchannel.py ${briefly} --only direct,relay,tchannel,http)
  check(benchmark_state benchmarks 120 python3 tests/bench/state.py ${briefly} --only hot,cold)
  check(benchmark_writes benchmarks 120 python3 tests/bench/writes.py --build ${CMAKE_BINARY_DIR} --rounds 1 --seconds 0.15
        --warmup 0 --keys 2000)
  check(benchmark_store benchmarks 120 python3 tests/bench/store.py ${briefly} --only against --against $<TARGET_FILE:ringside>)
  check(benchmark_costs benchmarks 120 python3 tests/bench/costs.py $<TARGET_FILE:ringside> ${briefly} --only transfer,append)
  check(benchmark_growth benchmarks 120 python3 tests/bench/growth.py ${briefly} --rows 5000)
  check(benchmark_keys benchmarks 120 python3 tests/bench/keys.py ${briefly} --only alarms,calls --alarms 1000)
  check(benchmark_messages benchmarks 120 python3 tests/bench/messages.py ${briefly} --only latency,rates,waiting,burst
        --members 1 --accounts 50 --waiting 1000 --watch 0.1 --due 200 --lead 0.1)
  check(benchmark_streams benchmarks 120 python3 tests/bench/streams.py ${briefly} --only cost,appends,delay,idle,volume
        --alone --long 0.1 --readers 20 --idle 20 --watch 0.01 --volume 1)
  check(benchmark_sockets benchmarks 300 python3 tests/bench/sockets.py ${briefly} --peers ws,ringside
        --clients 4 --listeners 20 --sockets 20 --settle 0 --idle 20 --watch 0.1)
  set_tests_properties(benchmark_sockets PROPERTIES SKIP_REGULAR_EXPRESSION "is missing here")  # its clients come from npm
  check(benchmark_fairness benchmarks 120 python3 tests/bench/fairness.py --build ${CMAKE_BINARY_DIR} --seconds 2 --jobs 2000)
  check(benchmark_spill benchmarks 120 python3 tests/bench/spill.py ${briefly})
  check(benchmark_against benchmarks 120 python3 tests/bench/against.py $<TARGET_FILE:ringside> ${briefly} --starts 1
        --only two-hops,tchannel,reads,hot-file,calls)
  check(benchmark_deploys benchmarks 120 python3 tests/bench/deploys.py --build ${CMAKE_BINARY_DIR} --only messages,idempotent
        --stores file --keys 10 --speed 10)
  check(benchmark_handover benchmarks 120 python3 tests/bench/handover.py --build ${CMAKE_BINARY_DIR} --rounds 1 --seconds 0.2
        --keys 500 --turns 20 --members 2)
  check(pgo_keys benchmarks 120 python3 scripts/lib/pgo_keys.py $<TARGET_FILE:ringside>)
  check(benchmark_ring benchmarks 120 python3 tests/bench/ring.py --build ${CMAKE_BINARY_DIR} --rounds 1 --seconds 0.01)
  check(overload benchmarks 120 python3 tests/bench/overload.py --build ${CMAKE_BINARY_DIR} --seconds 5 --loose)
  check(demo demo 600 ${CMAKE_SOURCE_DIR}/scripts/demo)
else()
  check(whole_daemons_same_as_release simulator ${patience} tests/simulator/same_traces.sh ${daemons}
        ${CMAKE_BINARY_DIR}/../release/ringside_simulator)
  cases(test_core unit $<TARGET_FILE:test_core>)
endif()

if(RINGSIDE_FUZZ)
  # The seed is fixed, so that a change is not judged by luck. `scripts/dev nightly` draws its seeds.
  check(fuzzing fuzzing 1800 python3 scripts/lib/fuzz.py --seconds ${RINGSIDE_FUZZ_SECONDS} --seed 1)
endif()
