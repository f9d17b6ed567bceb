# SPDX-License-Identifier: Apache-2.0
# Figures, not tests: built on demand by name.
add_executable(rpc_bench EXCLUDE_FROM_ALL rpc_bench.cc)
target_link_libraries(rpc_bench PRIVATE lumeo_rpc)
add_executable(scale_bench EXCLUDE_FROM_ALL scale_bench.cc)
target_link_libraries(scale_bench PRIVATE lumeo_metad_service ${TCMALLOC_LIBRARY})
add_executable(leader_scale EXCLUDE_FROM_ALL
    leader_scale/fill.cc leader_scale/main.cc leader_scale/peers.cc leader_scale/site.cc
    leader_scale/task_profile.cc)
target_link_libraries(leader_scale PRIVATE lumeo_metad ${TCMALLOC_LIBRARY})
set_target_properties(leader_scale PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
lumeo_speaks_messages(leader_scale scale_bench)

# Installed, for `lumeofs bench`.
file(GLOB fsbench_sources CONFIGURE_DEPENDS fsbench/*.cc)
add_executable(fsbench ${fsbench_sources})
target_link_libraries(fsbench PRIVATE lumeo_env)
set_target_properties(fsbench PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})

# `scripts/dev bench` builds these when it needs them.
add_executable(empty_fs EXCLUDE_FROM_ALL commit/empty_fs.cc commit/replicas.cc)
add_executable(commit_load EXCLUDE_FROM_ALL commit/load.cc)
add_executable(slow_disk EXCLUDE_FROM_ALL rig/slow_disk.cc)
target_link_libraries(slow_disk PRIVATE PkgConfig::FUSE3)
add_executable(slow_link EXCLUDE_FROM_ALL rig/slow_link.cc)
add_executable(store_scale EXCLUDE_FROM_ALL rig/store_scale.cc)
target_link_libraries(store_scale PRIVATE lumeo_store ${TCMALLOC_LIBRARY})

lumeo_test(bench_tools unit COMMAND ${PYTEST} tests/bench)
