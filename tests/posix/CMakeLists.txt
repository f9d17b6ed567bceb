# SPDX-License-Identifier: Apache-2.0
# Black-box test programs for a mounted file system. They link nothing of LumeoFS: they only see
# the mount. `tests/posix/run` starts them; ctest only proves on a local directory that the tools
# themselves work and can fail.
add_executable(lfsx lfsx.cc lfsx_tester.cc lfsx_ops.cc)
target_include_directories(lfsx PRIVATE ${PROJECT_SOURCE_DIR})

file(GLOB posix_conformance_sources CONFIGURE_DEPENDS conformance/*.cc)
add_executable(posix_conformance ${posix_conformance_sources})
target_include_directories(posix_conformance PRIVATE ${PROJECT_SOURCE_DIR})
target_precompile_headers(posix_conformance PRIVATE conformance/framework.h)
lumeo_seldom_runs(posix_conformance)

add_test(NAME posix_tools COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/self_test)
set_tests_properties(posix_tools PROPERTIES ENVIRONMENT BUILD=${CMAKE_BINARY_DIR} TIMEOUT 300)
