# SPDX-License-Identifier: Apache-2.0
lumeo_room(cli cli UNITS 2 LINKS lumeo_remote lumeo_prometheus lumeo_config)
target_link_libraries(lumeo_cli PUBLIC lumeo_backup)
# CLI11 tells of a wrong command line by an exception.
set_source_files_properties(arguments.cc PROPERTIES COMPILE_OPTIONS -fexceptions
    SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
add_executable(lumeofs main.cc)
target_link_libraries(lumeofs PRIVATE lumeo_cli)
add_executable(lumeofs-embedded embedded/main.cc embedded/cluster.cc)
target_link_libraries(lumeofs-embedded PRIVATE lumeo_metad lumeo_chunkd lumeo_fuse)
set_target_properties(lumeofs-embedded PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
lumeo_off_data_path(lumeo_cli lumeofs lumeofs-embedded)
lumeo_speaks_messages(lumeo_cli lumeofs-embedded)
