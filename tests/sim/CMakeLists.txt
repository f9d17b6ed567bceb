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
# lumeo_seeds(NAME COUNT OPTIONS…): every change runs the first seeds, --full twice as many more.
function(lumeo_seeds name count)
    math(EXPR next "${count} + 1")
    math(EXPR more "${count} * 2")
    lumeo_test(sim_${name} sim COMMAND ${sim} --seeds ${count} ${ARGN})
    lumeo_test(sim_${name}_long sim LONG simulator COMMAND ${sim} --first ${next} --seeds ${more} ${ARGN})
endfunction()
lumeo_seeds(smoke 5)
lumeo_seeds(wrong_row 1 --faults wrong-row,-all)
lumeo_seeds(moves 1 --faults only-moves,-all)
lumeo_seeds(coding 2 --faults coding)
lumeo_seeds(locks 5 --faults only-lockers)
lumeo_seeds(names 6 --faults only-namers)
lumeo_seeds(keepers 4 --faults only-keepers)
lumeo_seeds(owner_quotas 3 --faults only-keepers,owner-quotas)
lumeo_seeds(outages 3 --faults outages)
lumeo_seeds(restores 1 --faults restore,snapshots,clones,coding)
lumeo_seeds(clones 3 --faults clones)
lumeo_seeds(keys 3 --faults keys)
lumeo_seeds(stripers 3 --faults only-sharers,appenders,pollers)
lumeo_seeds(volumes 3 --faults volumes)
lumeo_test(sim_deterministic sim COMMAND ${sim} --first 21 --seeds 1 --twice)
lumeo_test(sim_deterministic_long sim LONG simulator COMMAND ${sim} --first 22 --seeds 2 --twice)
lumeo_test(sim_recorded sim LONG simulator COMMAND tests/sim/replay)
if(LUMEO_PLANTED_BUGS)
    lumeo_test(sim_planted_bugs sim LONG planted-bugs COMMAND ${sim} --planted-bugs)
    add_dependencies(planted_bug_tests lumeo_sim)
endif()
lumeo_speaks_messages(lumeo_sim)
