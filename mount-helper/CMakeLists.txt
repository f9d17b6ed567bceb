# SPDX-License-Identifier: Apache-2.0
add_executable(mount.fuse.lumeofs mount.cc)
add_executable(umount.fuse.lumeofs umount.cc)
foreach(helper mount.fuse.lumeofs umount.fuse.lumeofs)
    target_compile_definitions(${helper} PRIVATE LUMEO_BINDIR="${CMAKE_INSTALL_PREFIX}/bin")
    target_include_directories(${helper} PRIVATE ${CMAKE_SOURCE_DIR})
endforeach()
# For the type `lumeofs`. The kernel's type stays fuse.lumeofs, so umount(8) needs no second name.
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
file(CREATE_LINK mount.fuse.lumeofs ${CMAKE_BINARY_DIR}/bin/mount.lumeofs SYMBOLIC)
install(FILES ${CMAKE_BINARY_DIR}/bin/mount.lumeofs DESTINATION sbin)
