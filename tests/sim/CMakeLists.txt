# SPDX-License-Identifier: Apache-2.0
# The simulation. seeds.txt tells which seeds have found something.
add_executable(lumeo_sim sim_main.cc planted.cc run.cc trouble.cc trouble_kinds.cc trouble_disks.cc
    trouble_orders.cc checkers.cc promises.cc
    workload.cc workload_shared.cc workload_log.cc workload_clones.cc modes.cc private_file.cc history.cc
    kernel.cc lease_watch.cc lock_book.cc lockers.cc name_kernel.cc name_history.cc namers.cc nester.cc
    program.cc keepers.cc keepers_snapshots.cc volumes.cc)
set_target_properties(lumeo_sim PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
target_link_libraries(lumeo_sim PRIVATE lumeo_simcluster)
add_test(NAME sim_smoke COMMAND lumeo_sim --seeds 20 --jobs 2)
add_test(NAME sim_wrong_row COMMAND lumeo_sim --seeds 3 --jobs 2 --faults wrong-row,-all)
add_test(NAME sim_moves COMMAND lumeo_sim --seeds 6 --jobs 2 --faults only-moves,-all)
add_test(NAME sim_coding COMMAND lumeo_sim --seeds 10 --jobs 2 --faults coding)
add_test(NAME sim_locks COMMAND lumeo_sim --seeds 20 --jobs 2 --faults only-lockers)
add_test(NAME sim_names COMMAND lumeo_sim --seeds 20 --jobs 2 --faults only-namers)
add_test(NAME sim_keepers COMMAND lumeo_sim --seeds 16 --jobs 2 --faults only-keepers)
add_test(NAME sim_clones COMMAND lumeo_sim --seeds 10 --jobs 2 --faults clones)
add_test(NAME sim_keys COMMAND lumeo_sim --seeds 16 --jobs 2 --faults keys)
add_test(NAME sim_volumes COMMAND lumeo_sim --seeds 8 --jobs 2 --faults volumes)
lumeo_speaks_messages(lumeo_sim)
