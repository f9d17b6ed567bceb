# SPDX-License-Identifier: Apache-2.0
lumeo_room(raft metad/raft LINKS lumeo_base)
lumeo_room(placement metad/placement LINKS lumeo_base)
lumeo_room(namespace metad/namespace UNITS 2
    LAYERS apply changes checks files mirror placement quotas reads retention records tables sqlite
    LINKS lumeo_base lumeo_wire lumeo_admin lumeo_placement PkgConfig::SQLITE3)
lumeo_room(consensus metad/consensus LINKS lumeo_raft lumeo_env lumeo_wire lumeo_rpc)
lumeo_room(metad_leader metad/leader LINKS lumeo_consensus lumeo_namespace lumeo_rpc)
lumeo_room(metad_sessions metad/sessions LAYERS state LINKS lumeo_metad_leader)
lumeo_room(metad_chunks metad/chunks LAYERS repair configs state LINKS lumeo_metad_leader lumeo_placement)
lumeo_room(metad_service metad/service LINKS lumeo_metad_sessions lumeo_metad_chunks)
lumeo_room(metad_backup metad/backup LINKS lumeo_consensus lumeo_namespace lumeo_backup lumeo_admin)
lumeo_room(metad_jobs metad/jobs LAYERS restore snapshots trees volumes base
    LINKS lumeo_metad_service lumeo_admin)
lumeo_room(metad_admin metad/admin UNITS 3 LAYERS routes health history LINKS lumeo_metad_jobs lumeo_metad_backup)
lumeo_room(metad metad LINKS lumeo_metad_admin lumeo_config)
add_library(lumeo_metad_main OBJECT main.cc)  # also for tests/system/upgrade
target_link_libraries(lumeo_metad_main PUBLIC lumeo_metad)
add_executable(lumeofs-metad)
target_link_libraries(lumeofs-metad PRIVATE lumeo_metad_main)
lumeo_room(metad_tool metad/tool LINKS lumeo_metad lumeo_coding)
add_executable(lumeofs-metad-tool tool/main.cc)
target_link_libraries(lumeofs-metad-tool PRIVATE lumeo_metad_tool)
set(off_data_path lumeo_metad_backup lumeo_metad_jobs lumeo_metad_admin lumeo_metad_tool lumeofs-metad-tool)
lumeo_off_data_path(${off_data_path})
lumeo_speaks_messages(lumeo_namespace lumeo_consensus lumeo_metad_leader lumeo_metad_sessions lumeo_metad_chunks
    lumeo_metad_service lumeo_metad lumeo_metad_main ${off_data_path})
