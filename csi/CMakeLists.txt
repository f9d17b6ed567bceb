# SPDX-License-Identifier: Apache-2.0
# The driver is built where its libraries are installed. No other program needs them.
set(LUMEO_CSI AUTO CACHE STRING "Build the Kubernetes driver: ON, OFF or AUTO")
if(NOT LUMEO_CSI OR LUMEO_PROFILE OR LUMEO_FUZZ)
    return()
endif()
# pkg_check_modules would walk Abseil's dependencies a dozen times, which takes most of a minute.
if(NOT CSI_LIBRARY_FLAGS)
    foreach(kind cflags libs)
        execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --${kind} grpc++ protobuf absl_strings libcurl
            OUTPUT_VARIABLE ${kind} ERROR_QUIET)
        separate_arguments(${kind} UNIX_COMMAND "${${kind}}")
    endforeach()
    set(CSI_COMPILE_FLAGS "${cflags}" CACHE INTERNAL "")
    set(CSI_LIBRARY_FLAGS "${libs}" CACHE INTERNAL "")
endif()
find_program(PROTOC protoc)
if(NOT CSI_LIBRARY_FLAGS OR NOT PROTOC)
    if(NOT LUMEO_CSI STREQUAL "AUTO")
        message(FATAL_ERROR "lumeofs-csi needs gRPC, protobuf and libcurl (Debian: libgrpc++-dev "
            "libprotobuf-dev protobuf-compiler libcurl4-openssl-dev)")
    endif()
    return()
endif()

add_custom_command(OUTPUT csi.pb.cc csi.pb.h registration.pb.cc registration.pb.h
    COMMAND ${PROTOC} -I ${CMAKE_CURRENT_SOURCE_DIR}/rpc --cpp_out=. csi.proto registration.proto
    DEPENDS rpc/csi.proto rpc/registration.proto)
add_library(lumeo_csi_messages STATIC csi.pb.cc registration.pb.cc)
target_include_directories(lumeo_csi_messages SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_compile_options(lumeo_csi_messages PRIVATE -w PUBLIC ${CSI_COMPILE_FLAGS})
target_link_libraries(lumeo_csi_messages PUBLIC ${CSI_LIBRARY_FLAGS})

lumeo_room(csi csi LAYERS rpc controller node LINKS lumeo_csi_messages lumeo_remote lumeo_config)
set_source_files_properties(rpc/server.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
add_executable(lumeofs-csi main.cc)
target_link_libraries(lumeofs-csi PRIVATE lumeo_csi)
target_link_options(lumeofs-csi PRIVATE -Wl,--as-needed)
lumeo_off_data_path(lumeo_csi lumeo_csi_messages lumeofs-csi)
