# SPDX-License-Identifier: Apache-2.0
lumeo_room(store chunkd/store UNITS 2 LAYERS moves disk chunks files LINKS lumeo_base lumeo_env)
lumeo_room(replication chunkd/replication UNITS 2 LAYERS shards roles copies base
    LINKS lumeo_store lumeo_wire lumeo_rpc lumeo_coding)
lumeo_room(chunkd_service chunkd/service LINKS lumeo_replication lumeo_store lumeo_rpc)
lumeo_room(chunkd_admin chunkd/admin LINKS lumeo_chunkd_service lumeo_admin)
lumeo_room(chunkd chunkd LINKS lumeo_chunkd_admin lumeo_config)
add_library(lumeo_chunkd_main OBJECT main.cc)  # also for tests/system/upgrade
target_link_libraries(lumeo_chunkd_main PUBLIC lumeo_chunkd)
add_executable(lumeofs-chunkd)
target_link_libraries(lumeofs-chunkd PRIVATE lumeo_chunkd_main)
add_executable(lumeofs-chunkd-verify verify/main.cc)
target_link_libraries(lumeofs-chunkd-verify PRIVATE lumeo_chunkd)
lumeo_off_data_path(lumeo_chunkd_admin lumeofs-chunkd-verify)
lumeo_speaks_messages(lumeo_replication lumeo_chunkd_service lumeo_chunkd lumeo_chunkd_admin lumeo_chunkd_main
    lumeofs-chunkd-verify)
