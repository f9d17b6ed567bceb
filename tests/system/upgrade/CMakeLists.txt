# SPDX-License-Identifier: Apache-2.0
# The daemons of "the release before": the same objects, with previous_release.cc in place of
# common/base/own_release.cc. They are never installed.
add_library(lumeo_previous_release OBJECT previous_release.cc)
add_custom_target(previous_release)
foreach(daemon metad chunkd)
    add_executable(previous-${daemon})
    target_link_libraries(previous-${daemon} PRIVATE lumeo_previous_release lumeo_${daemon}_main)
    set_target_properties(previous-${daemon} PROPERTIES OUTPUT_NAME lumeofs-${daemon}
        RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/previous)
    if(NOT LUMEO_SANITIZE)
        target_link_libraries(previous-${daemon} PRIVATE ${TCMALLOC_LIBRARY})
    endif()
    add_dependencies(previous_release previous-${daemon})
endforeach()
add_executable(previous-fuse $<TARGET_OBJECTS:lumeofs-fuse>)
target_link_libraries(previous-fuse PRIVATE lumeo_previous_release lumeo_fuse)
add_dependencies(previous_release previous-fuse)
