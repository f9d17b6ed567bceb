# SPDX-License-Identifier: Apache-2.0
# The disk that forgets what was not synced, alone: tests of one room need no more.
add_library(lumeo_simdisk STATIC disk_model.cc sim_disk.cc sim_loop.cc sim_pages.cc)
target_link_libraries(lumeo_simdisk PUBLIC lumeo_env)
add_library(lumeo_simsqlite STATIC sim_sqlite_vfs.cc)
target_link_libraries(lumeo_simsqlite PUBLIC lumeo_simdisk PRIVATE PkgConfig::SQLITE3)
add_library(lumeo_simnetwork STATIC sim_network.cc)
target_link_libraries(lumeo_simnetwork PUBLIC lumeo_simdisk lumeo_rpc)

# A whole cluster, for the simulation and for the client's tests.
add_library(lumeo_simcluster STATIC cluster.cc guarded_mount.cc space_bound.cc stripes.cc)
set_target_properties(lumeo_simcluster PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
target_link_libraries(lumeo_simcluster PUBLIC lumeo_metad lumeo_chunkd lumeo_client lumeo_simnetwork
    lumeo_simsqlite)
lumeo_speaks_messages(lumeo_simcluster)
