# SPDX-License-Identifier: Apache-2.0
lumeo_room(base common/base LINKS PkgConfig::XXHASH spdlog::spdlog absl::strings absl::time
    ${UTF8PROC_LIBRARY})
target_compile_options(lumeo_base PRIVATE -fexceptions)  # spdlog catches its own errors
set_source_files_properties(base/own_release.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
set_source_files_properties(base/version.cc PROPERTIES COMPILE_DEFINITIONS LUMEO_VERSION="${PROJECT_VERSION}")
lumeo_room(coding common/coding LINKS lumeo_base ${ERASURECODE_LIBRARY})
target_include_directories(lumeo_coding SYSTEM PRIVATE ${ERASURECODE_INCLUDE})
lumeo_room(env common/env LINKS lumeo_base ${MOUNT_LIBRARY} PkgConfig::SYSTEMD Threads::Threads)
# Only the programs that use it load libsystemd.
set_source_files_properties(env/service_manager.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
lumeo_room(wire common/wire LINKS lumeo_env lumeo_schema)

file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/precompiled.cc CONTENT "// A target needs a source.\n")
set(precompiled lumeo_precompiled lumeo_precompiled_for_doctest)
if(LUMEO_QUICK)
    list(APPEND precompiled lumeo_precompiled_seldom)
endif()
foreach(target ${precompiled})
    add_library(${target} OBJECT ${CMAKE_BINARY_DIR}/precompiled.cc)
    target_link_libraries(${target} PRIVATE lumeo_wire)
    target_precompile_headers(${target} PRIVATE <algorithm> <deque> <functional> <map> <memory>
        <optional> <set> <string> <variant> <vector> <common/base/log.h> <common/wire/messages.h>)
endforeach()
target_compile_options(lumeo_precompiled_for_doctest PRIVATE -fexceptions)
lumeo_seldom_runs(lumeo_precompiled_for_doctest)  # g++ rejects a header of another -O level
lumeo_off_data_path(lumeo_precompiled_seldom)

lumeo_room(auth common/auth LINKS lumeo_wire OpenSSL::SSL)
lumeo_room(rpc common/rpc LINKS lumeo_auth ${NNG_LIBRARY})
lumeo_room(config common/config LINKS lumeo_base lumeo_env)
# CLI11 reports a wrong command line by an exception.
set_source_files_properties(config/command_line.cc PROPERTIES COMPILE_OPTIONS -fexceptions
    SKIP_UNITY_BUILD_INCLUSION ON)
lumeo_room(admin common/admin LINKS lumeo_rpc)
lumeo_room(backup common/backup LINKS lumeo_env ${ZSTD_LIBRARY})
lumeo_room(prometheus common/prometheus LINKS lumeo_admin ${PROMETHEUS_LIBRARY})
lumeo_off_data_path(lumeo_config lumeo_admin lumeo_backup lumeo_prometheus)
lumeo_speaks_messages(lumeo_auth lumeo_admin)
