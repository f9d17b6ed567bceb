# SPDX-License-Identifier: Apache-2.0
# Generates <name>_generated.h (FlatBuffers with the object API) into the build tree.
set(LUMEO_GENERATED ${CMAKE_BINARY_DIR}/generated/schema)
set(headers)
foreach(name common meta chunk cluster raft mirror handover)
    set(source ${CMAKE_CURRENT_SOURCE_DIR}/${name}.fbs)
    set(header ${LUMEO_GENERATED}/${name}_generated.h)
    add_custom_command(OUTPUT ${header}
        COMMAND ${FLATC} --cpp --cpp-std c++17 --scoped-enums --gen-object-api --reflect-types
            --filename-suffix _generated -o ${LUMEO_GENERATED} ${source}
        DEPENDS ${source} ${CMAKE_CURRENT_SOURCE_DIR}/common.fbs
        VERBATIM)
    list(APPEND headers ${header})
endforeach()
add_custom_target(lumeo_schema_headers DEPENDS ${headers})
add_library(lumeo_schema INTERFACE)
add_dependencies(lumeo_schema lumeo_schema_headers)
target_include_directories(lumeo_schema SYSTEM INTERFACE ${CMAKE_BINARY_DIR}/generated)
