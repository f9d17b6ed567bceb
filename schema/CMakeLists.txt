# SPDX-License-Identifier: Apache-2.0
# Generates <name>_generated.h (FlatBuffers with the object API) into the build tree.
set(LUMEO_GENERATED ${CMAKE_BINARY_DIR}/generated/schema)
file(MAKE_DIRECTORY ${LUMEO_GENERATED})
set(split ${CMAKE_CURRENT_SOURCE_DIR}/split.awk)
set(headers)
foreach(name common meta chunk cluster raft mirror handover)
    set(source ${CMAKE_CURRENT_SOURCE_DIR}/${name}.fbs)
    set(out ${LUMEO_GENERATED}/${name})
    set(parts ${out}_generated.h ${out}_packing_generated.h ${out}_copying_generated.h)
    add_custom_command(OUTPUT ${parts}
        COMMAND ${FLATC} --cpp --cpp-std c++17 --scoped-enums --gen-object-api --reflect-types
            --filename-suffix _generated -o ${CMAKE_CURRENT_BINARY_DIR} ${source}
        COMMAND awk -v out=${out} -f ${split} ${CMAKE_CURRENT_BINARY_DIR}/${name}_generated.h
        DEPENDS ${source} ${split} ${CMAKE_CURRENT_SOURCE_DIR}/common.fbs
        VERBATIM)
    list(APPEND headers ${parts})
endforeach()
add_custom_target(lumeo_schema_headers DEPENDS ${headers})
add_library(lumeo_schema INTERFACE)
add_dependencies(lumeo_schema lumeo_schema_headers)
target_include_directories(lumeo_schema SYSTEM INTERFACE ${CMAKE_BINARY_DIR}/generated)
