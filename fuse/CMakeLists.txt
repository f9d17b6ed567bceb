# SPDX-License-Identifier: Apache-2.0
lumeo_room(fuse fuse LINKS lumeo_client lumeo_config lumeo_admin PkgConfig::FUSE3)
file(GLOB operations CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/ops/*.cc)
target_sources(lumeo_fuse PRIVATE ${operations})
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/main.cc)
    add_executable(lumeofs-fuse main.cc)
    target_link_libraries(lumeofs-fuse PRIVATE lumeo_fuse)
endif()
lumeo_speaks_messages(lumeo_fuse)
