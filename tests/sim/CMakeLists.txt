# SPDX-License-Identifier: Apache-2.0
# The simulation. seeds.txt tells which seeds have found something.
add_executable(lumeo_sim sim_main.cc planted.cc run.cc trouble.cc trouble_kinds.cc trouble_disks.cc
    trouble_orders.cc checkers.cc promises.cc restore.cc workload_private.cc
    workload.cc workload_shared.cc workload_log.cc workload_clones.cc modes.cc private_file.cc history.cc
    kernel.cc lease_watch.cc lock_book.cc lockers.cc name_kernel.cc name_history.cc namers.cc nester.cc
    program.cc keepers.cc keepers_snapshots.cc depositor.cc stripers.cc appender.cc pollers.cc
    volumes.cc)
set_target_properties(lumeo_sim PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
target_link_libraries(lumeo_sim PRIVATE lumeo_simcluster)
set(sim $<TARGET_FILE:lumeo_sim>)
lumeo_test(sim_smoke sim COMMAND ${sim} --seeds 10)
lumeo_test(sim_wrong_row sim COMMAND ${sim} --seeds 3 --faults wrong-row,-all)
lumeo_test(sim_moves sim COMMAND ${sim} --seeds 3 --faults only-moves,-all)
lumeo_test(sim_coding sim COMMAND ${sim} --seeds 3 --faults coding)
lumeo_test(sim_locks sim COMMAND ${sim} --seeds 10 --faults only-lockers)
lumeo_test(sim_names sim COMMAND ${sim} --seeds 10 --faults only-namers)
lumeo_test(sim_keepers sim COMMAND ${sim} --seeds 8 --faults only-keepers)
lumeo_test(sim_owner_quotas sim COMMAND ${sim} --seeds 4 --faults only-keepers,owner-quotas)
lumeo_test(sim_outages sim COMMAND ${sim} --seeds 5 --faults outages)
lumeo_test(sim_restores sim COMMAND ${sim} --seeds 1 --faults restore,snapshots,clones,coding)
lumeo_test(sim_clones sim COMMAND ${sim} --seeds 4 --faults clones)
lumeo_test(sim_keys sim COMMAND ${sim} --seeds 4 --faults keys)
lumeo_test(sim_stripers sim COMMAND ${sim} --seeds 4 --faults only-sharers,appenders,pollers)
lumeo_test(sim_volumes sim COMMAND ${sim} --seeds 4 --faults volumes)
lumeo_test(sim_deterministic sim COMMAND ${sim} --first 21 --seeds 2 --twice)
lumeo_test(sim_recorded sim LONG COMMAND tests/sim/replay)
if(LUMEO_PLANTED_BUGS)
    lumeo_test(sim_planted_bugs sim LONG COMMAND ${sim} --planted-bugs)
    add_dependencies(planted_bug_tests lumeo_sim)
endif()
lumeo_speaks_messages(lumeo_sim)
