# What only tests do with the simulator: faults drawn from a seed, invariants and examinations.
ringside_join(sources sim_checks chaos.cpp cluster.cpp exams.cpp invariants.cpp plan.cpp)
add_library(sim_checks STATIC ${sources})
target_link_libraries(sim_checks PUBLIC ringside_sim PRIVATE ringside_warnings)

# The swarm of simulated clusters: ringside_sim --seed 1 --count 200
add_executable(ringside_sim_tool main.cpp)
target_link_libraries(ringside_sim_tool PRIVATE sim_checks ringside_warnings Boost::program_options)
set_target_properties(ringside_sim_tool PROPERTIES OUTPUT_NAME ringside_sim)  # the name itself is the library
