# SPDX-License-Identifier: Apache-2.0
add_executable(sdk_api_test api_test.cc)
lumeo_doctest(sdk_api_test)
target_link_libraries(sdk_api_test PRIVATE liblumeofs lumeo_test_main)

lumeo_cluster_test(sdk_api 30 tests/system/sdk/run api)
# A library with a sanitizer fits only programs that have it too.
if(NOT LUMEO_SANITIZE)
    lumeo_test(sdk_installed system COMMAND tests/system/sdk/run installed)
    lumeo_cluster_test(sdk_example_c 10 tests/system/sdk/run example_c)
    lumeo_cluster_test(sdk_example_python 10 tests/system/sdk/run example_python)
endif()
