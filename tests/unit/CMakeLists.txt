# SPDX-License-Identifier: Apache-2.0
# One test binary per room, from tests/unit/<room path>/*_test.cc (the tree mirrors the source).
add_library(lumeo_test_main OBJECT test_main.cc)
lumeo_seldom_runs(lumeo_test_main)

function(lumeo_unit name dir)
    cmake_parse_arguments(UNIT "" "" "LINKS" ${ARGN})
    file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/*_test.cc
        ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/ops/*_test.cc ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/fixture.cc)
    set_property(GLOBAL APPEND PROPERTY lumeo_unit_sources ${sources})
    add_executable(unit_${name} ${sources})
    lumeo_seldom_runs(unit_${name})
    set_target_properties(unit_${name} PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
    target_link_libraries(unit_${name} PRIVATE ${UNIT_LINKS} lumeo_test_main doctest::doctest)
    target_compile_definitions(unit_${name} PRIVATE DOCTEST_CONFIG_SUPER_FAST_ASSERTS)
    # Only where there is some: a path in the command keeps a compiler cache from serving other clones.
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/testdata)
        target_compile_definitions(unit_${name} PRIVATE
            LUMEO_TESTDATA="${CMAKE_CURRENT_SOURCE_DIR}/${dir}/testdata")
    endif()
    add_test(NAME unit_${name} COMMAND unit_${name})
endfunction()

lumeo_unit(base common/base LINKS lumeo_base)
lumeo_unit(env common/env LINKS lumeo_env)
lumeo_unit(wire common/wire LINKS lumeo_wire)
lumeo_unit(rpc common/rpc LINKS lumeo_rpc)
lumeo_unit(config common/config LINKS lumeo_config)
lumeo_unit(raft metad/raft LINKS lumeo_raft)
lumeo_unit(consensus metad/consensus LINKS lumeo_consensus lumeo_simdisk)
lumeo_unit(namespace metad/namespace LINKS lumeo_namespace lumeo_simsqlite)
lumeo_unit(placement metad/placement LINKS lumeo_placement)
lumeo_unit(metad_service metad/service LINKS lumeo_metad_admin)
lumeo_unit(metad_admin metad/admin LINKS lumeo_metad_admin)
lumeo_unit(store chunkd/store LINKS lumeo_store lumeo_simdisk)
lumeo_unit(replication chunkd/replication LINKS lumeo_chunkd lumeo_simdisk)
lumeo_unit(client client LINKS lumeo_simcluster)
lumeo_unit(fuse fuse LINKS lumeo_fuse)
lumeo_unit(cli cli LINKS lumeo_cli)
lumeo_speaks_messages(unit_consensus unit_namespace unit_metad_service unit_metad_admin
    unit_replication unit_client unit_fuse)

file(GLOB_RECURSE tests CONFIGURE_DEPENDS *_test.cc)
get_property(built GLOBAL PROPERTY lumeo_unit_sources)
list(REMOVE_ITEM tests ${built})
if(tests)
    message(FATAL_ERROR "No lumeo_unit() above builds ${tests}")
endif()
