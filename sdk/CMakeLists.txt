# SPDX-License-Identifier: Apache-2.0
file(GLOB sources CONFIGURE_DEPENDS *.cc)
add_library(liblumeofs SHARED ${sources})
set_target_properties(liblumeofs PROPERTIES OUTPUT_NAME lumeofs VERSION ${PROJECT_VERSION} SOVERSION 0
    UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE} DEFINE_SYMBOL "" LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/exported.map)
lumeo_speaks_messages(liblumeofs)
target_link_libraries(liblumeofs PRIVATE lumeo_client lumeo_config)
# nodelete: threads of NNG outlive the last connection, so dlclose(3) must leave the code there.
target_link_options(liblumeofs PRIVATE
    LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/exported.map,--as-needed,-z,nodelete
    $<$<NOT:$<BOOL:${LUMEO_SANITIZE}>>:LINKER:--no-undefined>)

include(GNUInstallDirs)
install(TARGETS liblumeofs LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT sdk)
install(FILES lumeofs.h DESTINATION include COMPONENT sdk)
install(FILES lumeofs.3 DESTINATION share/man/man3 COMPONENT sdk)
install(FILES examples/README.md examples/copy_tree.c DESTINATION share/doc/liblumeofs-dev/examples COMPONENT sdk)
install(PROGRAMS examples/copy_tree.py DESTINATION share/doc/liblumeofs-dev/examples COMPONENT sdk)
# The prefix is known only then: `cmake --install --prefix`.
install(CODE "
    set(version ${PROJECT_VERSION})
    set(template \"${CMAKE_CURRENT_SOURCE_DIR}/lumeofs.pc.in\")
    set(libraries \"${CMAKE_INSTALL_LIBDIR}\")" COMPONENT sdk)
install(CODE [[
    get_filename_component(prefix "${CMAKE_INSTALL_PREFIX}" ABSOLUTE)
    get_filename_component(libdir "${libraries}" ABSOLUTE BASE_DIR "${prefix}")
    configure_file("${template}" "$ENV{DESTDIR}${libdir}/pkgconfig/lumeofs.pc" @ONLY NO_SOURCE_PERMISSIONS)
    list(APPEND CMAKE_INSTALL_MANIFEST_FILES "${libdir}/pkgconfig/lumeofs.pc")]] COMPONENT sdk)
