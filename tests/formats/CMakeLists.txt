# SPDX-License-Identifier: Apache-2.0
set(schemas ${CMAKE_BINARY_DIR}/generated/formats)
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/schema/*.fbs)
add_custom_command(OUTPUT ${schemas}.done
    COMMAND ${CMAKE_COMMAND} -E rm -rf ${schemas}
    COMMAND ${FLATC} --schema --binary -o ${schemas} ${sources}
    COMMAND ${CMAKE_COMMAND} -E touch ${schemas}.done
    DEPENDS ${sources} VERBATIM)
add_executable(lumeo_formats main.cc numbers.cc wire.cc metad.cc chunkd.cc backup.cc ${schemas}.done)
target_link_libraries(lumeo_formats PRIVATE lumeo_chunkd_service lumeo_consensus lumeo_namespace
    lumeo_simsqlite lumeo_backup)
target_compile_definitions(lumeo_formats PRIVATE LUMEO_SCHEMAS="${schemas}"
    LUMEO_FIXTURES="${CMAKE_CURRENT_SOURCE_DIR}/fixtures")
lumeo_doctest(lumeo_formats MESSAGES)
set_target_properties(lumeo_formats PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
lumeo_test(formats unit COMMAND $<TARGET_FILE:lumeo_formats>)
lumeo_test(releases unit COMMAND ${PYTEST} tests/formats/test_releases.py)
