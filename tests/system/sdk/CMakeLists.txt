# SPDX-License-Identifier: Apache-2.0
add_executable(sdk_api_test api_test.cc)
lumeo_doctest(sdk_api_test)
target_link_libraries(sdk_api_test PRIVATE liblumeofs lumeo_test_main)

# A library with a sanitizer fits only programs that have it too.
set(suites api)
if(NOT LUMEO_SANITIZE)
    list(APPEND suites installed example_c example_python)
endif()
foreach(suite ${suites})
    add_test(NAME sdk_${suite} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${suite})
    set_tests_properties(sdk_${suite} PROPERTIES ENVIRONMENT BUILD=${CMAKE_BINARY_DIR}
        SKIP_RETURN_CODE 77 TIMEOUT 600)
endforeach()
