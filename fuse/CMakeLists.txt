# SPDX-License-Identifier: Apache-2.0
lumeo_room(fuse fuse LAYERS sync inotify serving guard nodes callers kernel
    LINKS lumeo_client lumeo_config lumeo_admin lumeo_env PkgConfig::FUSE3 PkgConfig::SYSTEMD)
add_executable(lumeofs-fuse main.cc)
target_link_libraries(lumeofs-fuse PRIVATE lumeo_fuse)
lumeo_speaks_messages(lumeo_fuse)
