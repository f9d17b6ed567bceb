# SPDX-License-Identifier: Apache-2.0
add_executable(mount.fuse.lumeofs mount.cc)
target_compile_definitions(mount.fuse.lumeofs PRIVATE LUMEO_BINDIR="${CMAKE_INSTALL_PREFIX}/bin")
add_executable(umount.fuse.lumeofs umount.cc)
