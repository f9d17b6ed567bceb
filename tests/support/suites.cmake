# SPDX-License-Identifier: Apache-2.0
# Registers tests with CTest. Each has one of the labels unit, sim, style and system.
# `LONG PART` moves a test from CI to `scripts/selftest --full PART`. Exit status 77 is a skip.
# SECONDS is the usual duration; CTest starts the longest tests first.
set(PYTEST /usr/bin/python3 -B -m pytest -q -p no:cacheprovider)
# Suites run `cmake --install` as root. Its manifests must stay writable for the build's owner.
foreach(manifest install_manifest.txt install_manifest_sdk.txt)
    if(NOT EXISTS ${CMAKE_BINARY_DIR}/${manifest})
        file(TOUCH ${CMAKE_BINARY_DIR}/${manifest})
    endif()
endforeach()

# lumeo_test(NAME LABEL [LONG PART] [SECONDS N] COMMAND …)
function(lumeo_test name label)
    cmake_parse_arguments(TEST "" "LONG;SECONDS" "COMMAND" ${ARGN})
    set(timeout 1800)
    if(TEST_LONG OR LUMEO_SANITIZE)
        set(timeout 7200)
    endif()
    if(NOT label STREQUAL "system")
        # Real clusters run in parallel, and must get the processor before their leases expire.
        list(PREPEND TEST_COMMAND nice -n 19)
    endif()
    if(TEST_LONG)
        list(APPEND label long part-${TEST_LONG})
    endif()
    add_test(NAME ${name} COMMAND ${TEST_COMMAND} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    set_tests_properties(${name} PROPERTIES LABELS "${label}" TIMEOUT ${timeout} SKIP_RETURN_CODE 77
        COST "0${TEST_SECONDS}"
        ENVIRONMENT "BUILD=${CMAKE_BINARY_DIR};PYTHONPATH=${CMAKE_SOURCE_DIR}/tests/support/lab")
endfunction()

# lumeo_cluster_test(NAME SECONDS [LONG PART] [ROOT_OPTIONAL] COMMAND…): mounts a real cluster.
function(lumeo_cluster_test name seconds)
    cmake_parse_arguments(TEST "ROOT_OPTIONAL" "LONG" "" ${ARGN})
    set(limit 1200)
    if(TEST_LONG)
        set(long LONG ${TEST_LONG})
        set(limit 3600)
    endif()
    if(TEST_ROOT_OPTIONAL)
        set(optional --root-optional)
    endif()
    lumeo_test(${name} system ${long} SECONDS ${seconds} COMMAND
        ${CMAKE_SOURCE_DIR}/tests/support/isolated ${optional} ${limit} ${TEST_UNPARSED_ARGUMENTS})
endfunction()
