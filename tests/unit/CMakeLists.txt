# SPDX-License-Identifier: Apache-2.0
# One test binary per room, from tests/unit/<room path>/*_test.cc (the tree mirrors the source).
add_library(lumeo_test_main OBJECT test_main.cc)
lumeo_doctest(lumeo_test_main)

# LONG_CASE: a pattern of test cases that only the long tier runs.
function(lumeo_unit name dir)
    cmake_parse_arguments(UNIT "MESSAGES" "LONG_CASE" "LINKS" ${ARGN})
    file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/*_test.cc
        ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/ops/*_test.cc)
    set_property(GLOBAL APPEND PROPERTY lumeo_unit_sources ${sources})
    add_executable(unit_${name} ${sources})
    if(UNIT_MESSAGES)
        lumeo_doctest(unit_${name} MESSAGES)
    else()
        lumeo_doctest(unit_${name})
    endif()
    set_target_properties(unit_${name} PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
    target_link_libraries(unit_${name} PRIVATE ${UNIT_LINKS} lumeo_test_main)
    if(NOT LUMEO_SANITIZE AND NOT dir MATCHES "^common/")
        target_link_libraries(unit_${name} PRIVATE ${TCMALLOC_LIBRARY})  # as the daemons do
    endif()
    # Only where there is some: a path in the command keeps a compiler cache from serving other clones.
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/testdata)
        target_compile_definitions(unit_${name} PRIVATE
            LUMEO_TESTDATA="${CMAKE_CURRENT_SOURCE_DIR}/${dir}/testdata")
    endif()
    if(UNIT_LONG_CASE)
        set(exclusion "--test-case-exclude=${UNIT_LONG_CASE}")
    endif()
    lumeo_test(unit_${name} unit COMMAND $<TARGET_FILE:unit_${name}> ${exclusion})
    lumeo_test(unit_${name}_long unit LONG unit COMMAND env LUMEO_LONG=1 $<TARGET_FILE:unit_${name}>)
endfunction()

# The programs that the tests of planted bugs run; see tests/sim/PLANTED.md.
add_custom_target(planted_bug_tests)

lumeo_unit(base common/base LINKS lumeo_base)
lumeo_unit(coding common/coding LINKS lumeo_coding)
lumeo_unit(env common/env LINKS lumeo_env)
lumeo_unit(wire common/wire MESSAGES LINKS lumeo_wire)
lumeo_unit(auth common/auth LINKS lumeo_auth)
lumeo_unit(rpc common/rpc LINKS lumeo_rpc lumeo_simnetwork)
lumeo_unit(config common/config LINKS lumeo_config)
lumeo_unit(admin common/admin LINKS lumeo_admin)
lumeo_unit(backup common/backup LINKS lumeo_backup lumeo_simdisk)
lumeo_unit(raft metad/raft LINKS lumeo_raft)
lumeo_unit(consensus metad/consensus MESSAGES LINKS lumeo_consensus lumeo_simdisk)
lumeo_unit(namespace metad/namespace MESSAGES LINKS lumeo_namespace lumeo_simsqlite)
lumeo_unit(placement metad/placement LINKS lumeo_placement)
lumeo_unit(metad_service metad/service MESSAGES LINKS lumeo_metad_admin lumeo_simsqlite
    LONG_CASE "a new leader of 300?000 chunks*")
lumeo_test(unit_metad_service_large unit LONG unit
    COMMAND $<TARGET_FILE:unit_metad_service> --no-skip "-tc=*1\\,000\\,000 chunks*")
lumeo_unit(metad_admin metad/admin MESSAGES LINKS lumeo_metad_admin)
lumeo_unit(store chunkd/store LINKS lumeo_store lumeo_simdisk)
lumeo_unit(disks chunkd/disks LINKS lumeo_store lumeo_simdisk)
lumeo_unit(replication chunkd/replication MESSAGES LINKS lumeo_chunkd lumeo_simdisk)
lumeo_unit(http http LINKS lumeo_http)
lumeo_unit(s3 s3 LINKS lumeo_s3)
add_library(lumeo_client_fixture STATIC client/fixture.cc)
lumeo_doctest(lumeo_client_fixture MESSAGES)
target_link_libraries(lumeo_client_fixture PUBLIC lumeo_simcluster)
lumeo_unit(client client MESSAGES LINKS lumeo_client_fixture
    LONG_CASE "messages grow with the metads*,a client with more open files than fit*")
target_sources(unit_client PRIVATE client/append_kernel.cc)
lumeo_test(unit_client_models unit LONG unit
    COMMAND env LUMEO_TEST_FACTOR=4 $<TARGET_FILE:unit_client> "-tc=random operations*")
lumeo_unit(cache cache MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(health health MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(names names MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(outage outage MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(handover handover MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(overload overload MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(space space MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(leases leases MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(erasure erasure MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(sharing sharing MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(snapshots snapshots MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(access access MESSAGES LINKS lumeo_client_fixture LONG_CASE "a key is revoked under writes*")
target_sources(unit_access PRIVATE access/fixture.cc)
lumeo_unit(fuse fuse MESSAGES LINKS lumeo_fuse)
lumeo_unit(mirror mirror MESSAGES LINKS lumeo_mirror lumeo_client_fixture)
lumeo_unit(restore restore MESSAGES LINKS lumeo_mirror lumeo_client_fixture)
lumeo_unit(cli cli LINKS lumeo_cli)
lumeo_unit(regressions regressions MESSAGES LINKS lumeo_client_fixture)

# These have models, which must catch the bugs that their cases plant.
if(LUMEO_PLANTED_BUGS)
    foreach(name cache mirror namespace)
        lumeo_test(${name}_planted_bugs unit LONG planted-bugs COMMAND $<TARGET_FILE:unit_${name}>
            "--test-case=*it catches what was planted")
        add_dependencies(planted_bug_tests unit_${name})
    endforeach()
endif()

foreach(name client store erasure)  # they start first
    set_tests_properties(unit_${name} unit_${name}_long PROPERTIES COST 60)
endforeach()

# These start threads, so ThreadSanitizer has something to check.
set(threaded unit_env unit_rpc unit_namespace)
set_property(TEST ${threaded} APPEND PROPERTY LABELS threads)

file(GLOB_RECURSE tests CONFIGURE_DEPENDS *_test.cc)
get_property(built GLOBAL PROPERTY lumeo_unit_sources)
list(REMOVE_ITEM tests ${built})
if(tests)
    message(FATAL_ERROR "No lumeo_unit() above builds ${tests}")
endif()
