# SPDX-License-Identifier: Apache-2.0
lumeo_room(raft metad/raft LINKS lumeo_base)
lumeo_room(placement metad/placement LINKS lumeo_base)
lumeo_room(namespace metad/namespace LINKS lumeo_base lumeo_wire PkgConfig::SQLITE3)
lumeo_room(consensus metad/consensus LINKS lumeo_raft lumeo_env lumeo_wire lumeo_rpc)
lumeo_room(metad_service metad/service LINKS lumeo_consensus lumeo_namespace lumeo_placement lumeo_rpc)
lumeo_room(metad_admin metad/admin LINKS lumeo_metad_service lumeo_admin)
lumeo_room(metad metad LINKS lumeo_metad_admin lumeo_config)
add_executable(lumeofs-metad main.cc)
target_link_libraries(lumeofs-metad PRIVATE lumeo_metad_service lumeo_consensus lumeo_namespace lumeo_raft
    lumeo_rpc lumeo_wire lumeo_env lumeo_metad)
lumeo_serves_people(lumeo_metad_admin lumeo_metad)
lumeo_speaks_messages(lumeo_namespace lumeo_consensus lumeo_metad_service lumeo_metad_admin lumeo_metad)
