# SPDX-License-Identifier: Apache-2.0
lumeo_room(mirror mirror LINKS lumeo_client lumeo_config)
add_executable(lumeofs-mirror main.cc)
target_link_libraries(lumeofs-mirror PRIVATE lumeo_mirror)
lumeo_off_data_path(lumeo_mirror lumeofs-mirror)
lumeo_speaks_messages(lumeo_mirror lumeofs-mirror)
