# SPDX-License-Identifier: Apache-2.0
# Registers tests with CTest. Each has one of the labels unit, sim, style, lint and system.
# `LONG PART` moves a test from CI to `scripts/selftest --full PART`. Exit status 77 is a skip.
# SECONDS is the usual duration; CTest starts the longest tests first.
set(PYTEST /usr/bin/python3 -B -m pytest -q -p no:cacheprovider)
# Suites run `cmake --install` as root. Its manifests must stay writable for the build's owner.
foreach(manifest install_manifest.txt install_manifest_sdk.txt)
    if(NOT EXISTS ${CMAKE_BINARY_DIR}/${manifest})
        file(TOUCH ${CMAKE_BINARY_DIR}/${manifest})
    endif()
endforeach()

# The same tests in a second directory, so that two runs of CTest do not share their log files.
file(WRITE ${CMAKE_BINARY_DIR}/second-run/CTestTestfile.cmake "subdirs(\"${CMAKE_BINARY_DIR}\")\n")

# lumeo_test(NAME LABEL [LONG PART] [SECONDS N] [NEEDS TARGET…] COMMAND …)
# The target needs_NAME builds what the test runs: NEEDS, each $<TARGET_FILE> of the command, and
# the usual programs of its label.
function(lumeo_test name label)
    cmake_parse_arguments(TEST "" "LONG;SECONDS" "NEEDS;COMMAND" ${ARGN})
    string(REGEX MATCHALL "TARGET_FILE:[^>]+" needs "${TEST_COMMAND}")
    list(TRANSFORM needs REPLACE "^TARGET_FILE:" "")
    if(label STREQUAL "system" AND NOT LUMEO_PROFILE AND NOT LUMEO_FUZZ)
        list(APPEND needs system_tests)
    elseif(label STREQUAL "sim")
        list(APPEND needs lumeo_sim)
    endif()
    add_custom_target(needs_${name})
    foreach(target ${needs} ${TEST_NEEDS})
        add_dependencies(needs_${name} ${target})
    endforeach()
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
    add_test(NAME ${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/support/timed ${TEST_COMMAND}
        WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    set_tests_properties(${name} PROPERTIES LABELS "${label}" TIMEOUT ${timeout} SKIP_RETURN_CODE 77
        COST "0${TEST_SECONDS}"
        ENVIRONMENT "BUILD=${CMAKE_BINARY_DIR};PYTHONPATH=${CMAKE_SOURCE_DIR}/tests/support/lab")
endfunction()

# lumeo_cluster_test(NAME SECONDS [LONG PART] [ROOT_OPTIONAL] COMMAND… [SKIP STEP…]): mounts a real
# cluster. SKIP leaves steps to NAME_long, which must be registered first.
function(lumeo_cluster_test name seconds)
    cmake_parse_arguments(TEST "ROOT_OPTIONAL" "LONG" "SKIP" ${ARGN})
    if(TEST_SKIP)
        if(NOT TEST ${name}_long)
            message(FATAL_ERROR "No test runs the steps that ${name} skips")
        endif()
        list(JOIN TEST_SKIP " " skipped)
        list(PREPEND TEST_UNPARSED_ARGUMENTS env "LUMEO_SKIP=${skipped}")
    endif()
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
