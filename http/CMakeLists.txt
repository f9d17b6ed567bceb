# SPDX-License-Identifier: Apache-2.0
lumeo_room(http http LINKS lumeo_remote lumeo_prometheus ${MICROHTTPD_LIBRARY})

set(openapi_file ${CMAKE_SOURCE_DIR}/docs/api/openapi.json)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${openapi_file})
file(READ ${openapi_file} openapi)
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/generated/openapi.cc @ONLY
    CONTENT "namespace lumeofs::http { extern const char kOpenApi[] = R\"json(@openapi@)json\"; }\n")
target_sources(lumeo_http PRIVATE ${CMAKE_BINARY_DIR}/generated/openapi.cc)
set_source_files_properties(${CMAKE_BINARY_DIR}/generated/openapi.cc PROPERTIES
    COMPILE_OPTIONS -Wno-overlength-strings)

set(web ${CMAKE_SOURCE_DIR}/web)
file(GLOB web_files CONFIGURE_DEPENDS ${web}/*.html ${web}/*.css ${web}/*.js ${web}/*.svg)
set(embedded ${CMAKE_BINARY_DIR}/generated/web_files.cc)
add_custom_command(OUTPUT ${embedded} DEPENDS ${web}/embed.cmake ${web_files} ${DYGRAPHS} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DOUT=${embedded} "-DFILES=${web_files};${DYGRAPHS}" -P ${web}/embed.cmake)
target_sources(lumeo_http PRIVATE ${embedded})
set_source_files_properties(${embedded} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)

add_executable(lumeofs-http main.cc)
target_link_libraries(lumeofs-http PRIVATE lumeo_http lumeo_config)
