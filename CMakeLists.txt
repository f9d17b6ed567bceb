# SPDX-License-Identifier: Apache-2.0
# LumeoFS: one static library per room (a wrong include cannot link), programs on top.
#   -DLUMEO_DEVELOPMENT=ON             warnings are errors (scripts/dev build, CI)
#   -DLUMEO_QUICK=ON                   code off the data path is barely optimised (never for packages)
#   -DLUMEO_SANITIZE=address|thread    ASan+UBSan or TSan
#   -DLUMEO_FUZZ=ON                    with clang: the programs of tests/fuzz (scripts/dev fuzz)
#   -DLUMEO_PROFILE=generate|use       profile-guided, with g++ (packaging/profile-daemons, scripts/dev seeds)
#   -DLUMEO_HARDEN=OFF                 faster code without hardening, only for the simulation (scripts/dev seeds)
#   -DLUMEO_PLANTED_BUGS=ON            builds the planted bugs of tests/sim (never for production)
cmake_minimum_required(VERSION 4.4)
project(lumeofs VERSION 0.5.0 LANGUAGES C CXX)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
    message(FATAL_ERROR "LumeoFS needs GCC 16 or later, and ${CMAKE_CXX_COMPILER} is "
        "${CMAKE_CXX_COMPILER_VERSION}. See \"Compiler\" in CONTRIBUTING.md.")
endif()

if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1")
set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

# The files of a room are compiled as one, which takes a quarter of the processor time. Names in
# anonymous namespaces are therefore names of the room. Off: one file at a time, for work on few.
option(LUMEO_ROOMS_AT_ONCE "Compile the files of a room together" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)

find_program(CCACHE ccache)
if(CCACHE)
    # Without these words it leaves what uses precompiled headers alone.
    set(LUMEO_CCACHE env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR}
        CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime ${CCACHE})
    if(NOT LUMEO_PROFILE)
        set(CMAKE_CXX_COMPILER_LAUNCHER ${LUMEO_CCACHE})
    endif()
endif()
# No object contains the path of its clone, so all clones share the cache.
add_compile_options(-ffile-prefix-map=${CMAKE_SOURCE_DIR}/=)
find_program(MOLD mold)
if(MOLD)
    # Debian 13's mold cannot read the script by which GCC adds libatomic, which nothing here needs.
    add_link_options(-fuse-ld=mold $<$<LINK_LANG_AND_ID:CXX,GNU>:-fno-link-libatomic>
        $<$<LINK_LANG_AND_ID:C,GNU>:-fno-link-libatomic>)
endif()

# -Wno-cpp: Debian 12's Abseil includes <ciso646>, which has a #warning.
add_compile_options(-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wswitch-enum -Wno-cpp
    -fpch-preprocess)
# Off by default: a new compiler's warnings must not stop a user's or a packager's build.
option(LUMEO_DEVELOPMENT "Treat warnings as errors, and trade memory for compile time" OFF)
if(LUMEO_DEVELOPMENT)
    add_compile_options(-Werror)
endif()
if(LUMEO_DEVELOPMENT OR LUMEO_SANITIZE OR LUMEO_PLANTED_BUGS)
    add_compile_options($<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=1000000>)
endif()
option(LUMEO_QUICK "Optimise only the code on the data path" OFF)
option(LUMEO_LINE_NUMBERS "Off: the same machine code without debug information, built sooner" ON)
if(NOT LUMEO_LINE_NUMBERS)
    add_compile_options(-g0)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # False positives for the inactive member of std::variant and std::optional.
    add_compile_options(-Wno-maybe-uninitialized)
endif()
if(LUMEO_PROFILE STREQUAL "generate")
    set(profile_options -fprofile-generate)
    add_link_options(-fprofile-generate)
elseif(LUMEO_PROFILE STREQUAL "use")
    # Code that the training did not run, such as a repair, is optimised as usual and not for size.
    # Threads share the counters, which therefore need correction.
    set(profile_options -fprofile-use -fprofile-partial-training -fprofile-correction -Wno-missing-profile)
endif()
foreach(option ${profile_options})
    add_compile_options($<$<NOT:$<BOOL:$<TARGET_PROPERTY:LUMEO_UNPROFILED>>>:${option}>)
endforeach()
option(LUMEO_HARDEN "Off: no stack protector, fortified calls or position-independent code" ON)
if(LUMEO_HARDEN)
    add_compile_options(-fno-omit-frame-pointer -fstack-protector-strong)
    # The rooms go into liblumeofs too, and a precompiled header fits one kind of code only. With
    # hidden names that nobody may replace, a program is linked to the same code as with -fPIE.
    add_compile_options(-fPIC -fvisibility=hidden -fno-semantic-interposition)
    add_link_options($<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:-pie> LINKER:-z,relro,-z,now)
else()
    add_compile_options(-fno-pie)
    add_link_options(-no-pie)
endif()
# The code for unwinding would take a tenth of the compiler's time. Three libraries need it, and get it:
# CLI11, spdlog, doctest.
add_compile_options(-fno-exceptions)
add_compile_definitions(_FILE_OFFSET_BITS=64)
# A libstdc++ that was built for glibc before 2.30, as conda-forge's is, times waits by the wall clock.
add_compile_definitions(_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1)
if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT LUMEO_SANITIZE AND LUMEO_HARDEN)
    # Distributions may already ask for a higher level, in their flags or in the compiler.
    include(CheckCXXSourceCompiles)
    set(CMAKE_REQUIRED_FLAGS -O2)
    check_cxx_source_compiles("int main() { return _FORTIFY_SOURCE; }" LUMEO_ALREADY_FORTIFIED)
    unset(CMAKE_REQUIRED_FLAGS)
    if(NOT LUMEO_ALREADY_FORTIFIED)
        add_compile_definitions(_FORTIFY_SOURCE=2)
    endif()
endif()
if(LUMEO_SANITIZE AND NOT CMAKE_BUILD_TYPE STREQUAL "Debug")
    add_compile_options(-Og)  # instrumented code takes two thirds longer to compile with -O1
endif()
if(LUMEO_SANITIZE STREQUAL "address")
    add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=undefined)
    add_compile_definitions(_GLIBCXX_ASSERTIONS)
    add_link_options(-fsanitize=address,undefined)
elseif(LUMEO_SANITIZE STREQUAL "thread")
    add_compile_options(-fsanitize=thread)
    add_link_options(-fsanitize=thread)
endif()
if(LUMEO_SANITIZE)
    separate_arguments(flags UNIX_COMMAND "${CMAKE_CXX_FLAGS}")
    execute_process(COMMAND ${CMAKE_CXX_COMPILER} ${flags} -print-file-name=libasan.so
        OUTPUT_VARIABLE sanitizer OUTPUT_STRIP_TRAILING_WHITESPACE)
    file(REAL_PATH ${sanitizer} sanitizer)
    cmake_path(GET sanitizer PARENT_PATH CMAKE_BUILD_RPATH)
else()
    # The hosts' libstdc++ is older than the compiler's, so each file has a private copy. The system's
    # C++ libraries use the system's, and must get no stream or locale of ours.
    add_link_options(-static-libstdc++ LINKER:--exclude-libs=libstdc++.a)
endif()
if(LUMEO_PLANTED_BUGS)
    add_compile_definitions(LUMEO_PLANTED_BUGS=1)
endif()
if(LUMEO_FUZZ)
    add_compile_options(-fsanitize=fuzzer-no-link -w)
endif()

include(packaging/dependencies.cmake)

include_directories(${CMAKE_SOURCE_DIR})

# lumeo_speaks_messages(TARGET…): reading the generated messages and the standard library takes most of the
# time of a compilation, so the rooms that need both share them precompiled (common/CMakeLists.txt).
function(lumeo_speaks_messages)
    foreach(target ${ARGN})
        get_target_property(seldom ${target} LUMEO_SELDOM_RUNS)
        get_target_property(unprofiled ${target} LUMEO_UNPROFILED)
        if(seldom AND TARGET lumeo_precompiled_seldom)
            target_precompile_headers(${target} REUSE_FROM lumeo_precompiled_seldom)
        elseif(NOT unprofiled)
            target_precompile_headers(${target} REUSE_FROM lumeo_precompiled)
        endif()
    endforeach()
endfunction()

# lumeo_doctest(TARGET [MESSAGES]): doctest ends a failed case by an exception. MESSAGES: as above.
function(lumeo_doctest target)
    target_link_libraries(${target} PRIVATE doctest::doctest)
    target_compile_definitions(${target} PRIVATE DOCTEST_CONFIG_SUPER_FAST_ASSERTS)
    target_compile_options(${target} PRIVATE -fexceptions)
    lumeo_seldom_runs(${target})
    if(ARGV1 STREQUAL "MESSAGES")
        target_precompile_headers(${target} REUSE_FROM lumeo_precompiled_for_doctest)
    endif()
endfunction()

# lumeo_seldom_runs(TARGET…): the code is barely optimised and has no line numbers, which saves a
# third of its compile time. Call it before lumeo_speaks_messages.
function(lumeo_seldom_runs)
    foreach(target ${ARGN})
        set_target_properties(${target} PROPERTIES LUMEO_SELDOM_RUNS ON INTERFACE_LINK_LIBRARIES_DIRECT "")
        target_compile_options(${target} PRIVATE $<$<NOT:$<CONFIG:Debug>>:-Og>)
        if(NOT LUMEO_SANITIZE)
            target_compile_options(${target} PRIVATE $<$<NOT:$<CONFIG:Debug>>:-g0>)
        endif()
    endforeach()
endfunction()

# lumeo_off_data_path(TARGET…): no read, write or name operation runs their code. Only LUMEO_QUICK
# treats them as above; otherwise installed code has the optimisation level of the build type.
# Do not name a daemon's main file: it is linked first, so all rooms would use its templates.
# The daemons' profile leaves them out, which spares two fifths of each compilation.
function(lumeo_off_data_path)
    if(LUMEO_QUICK)
        lumeo_seldom_runs(${ARGN})
    endif()
    foreach(target ${ARGN})
        if(LUMEO_PROFILE AND LUMEO_HARDEN AND TARGET ${target})
            set_target_properties(${target} PROPERTIES LUMEO_UNPROFILED ON
                INTERFACE_LINK_LIBRARIES_DIRECT "" CXX_COMPILER_LAUNCHER "${LUMEO_CCACHE}")
        endif()
    endforeach()
endfunction()

# lumeo_room(NAME DIR [UNITS n] [LAYERS folder...] [LINKS lib...]): the static library lumeo_NAME from the *.cc
# files (not main.cc) of DIR, DIR/ops and the named subfolders, with the rooms and libraries that it may use.
# A large one is compiled as n units, so that an edit recompiles less; each unit repeats many templates.
function(lumeo_room name dir)
    cmake_parse_arguments(ROOM "" "UNITS" "LAYERS;LINKS" ${ARGN})
    set(patterns ${CMAKE_SOURCE_DIR}/${dir}/*.cc)
    foreach(layer ops ${ROOM_LAYERS})
        list(APPEND patterns ${CMAKE_SOURCE_DIR}/${dir}/${layer}/*.cc)
    endforeach()
    file(GLOB sources CONFIGURE_DEPENDS ${patterns})
    list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
    if(NOT sources)
        add_library(lumeo_${name} INTERFACE)
        target_link_libraries(lumeo_${name} INTERFACE ${ROOM_LINKS})
        return()
    endif()
    add_library(lumeo_${name} STATIC ${sources})
    set_target_properties(lumeo_${name} PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
    if(ROOM_UNITS)
        list(LENGTH sources count)
        math(EXPR batch "(${count} + ${ROOM_UNITS} - 1) / ${ROOM_UNITS}")
        set_target_properties(lumeo_${name} PROPERTIES UNITY_BUILD_BATCH_SIZE ${batch})
    endif()
    target_link_libraries(lumeo_${name} PUBLIC ${ROOM_LINKS})
    # The linker keeps the first copy of a template, so optimised rooms come before the others.
    set_target_properties(lumeo_${name} PROPERTIES INTERFACE_LINK_LIBRARIES_DIRECT
        $<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:lumeo_${name}>)
endfunction()

enable_testing()
include(tests/support/suites.cmake)
foreach(room schema common metad chunkd client fuse mount-helper http s3 cli mirror csi tests/support/world tests/unit tests/posix tests/sim
        tests/fault tests/tidy tests/formats tests/fuzz tests/system tests/system/upgrade tests/kernels
        tests/debian bench)
    if(EXISTS ${CMAKE_SOURCE_DIR}/${room}/CMakeLists.txt)
        add_subdirectory(${room})
    endif()
endforeach()

if(NOT LUMEO_PROFILE AND NOT LUMEO_FUZZ)
    add_subdirectory(sdk)
    add_subdirectory(tests/system/sdk)
endif()

# Sanitizers bring an allocator of their own.
if(NOT LUMEO_SANITIZE)
    foreach(program lumeofs-metad lumeofs-chunkd lumeofs-fuse lumeo_sim)
        target_link_libraries(${program} PRIVATE ${TCMALLOC_LIBRARY})
    endforeach()
endif()

# mount(8) looks for its helper in /sbin and /usr/sbin only: `cmake --install build --prefix /usr`.
set(programs lumeofs lumeofs-metad lumeofs-chunkd lumeofs-chunkd-verify lumeofs-fuse)
list(APPEND programs lumeofs-metad-tool)
list(APPEND programs lumeofs-s3 lumeofs-mirror)
install(DIRECTORY scripts/ops/ DESTINATION share/lumeofs/scripts USE_SOURCE_PERMISSIONS FILES_MATCHING PATTERN *.sh)
install(DIRECTORY scripts/migrate DESTINATION share/lumeofs USE_SOURCE_PERMISSIONS
    PATTERN README.md EXCLUDE PATTERN __pycache__ EXCLUDE)
install(TARGETS ${programs} RUNTIME DESTINATION bin)
install(PROGRAMS scripts/sync/lumeofs-sync-changes DESTINATION bin)
configure_file(scripts/sync/lumeofs-sync-changes bin/lumeofs-sync-changes COPYONLY)
install(TARGETS mount.fuse.lumeofs umount.fuse.lumeofs RUNTIME DESTINATION sbin)
install(TARGETS lumeofs-http fsbench RUNTIME DESTINATION libexec/lumeofs)
install(DIRECTORY packaging/monitoring packaging/logrotate DESTINATION share/lumeofs)
install(PROGRAMS scripts/vip/check DESTINATION share/lumeofs/vip)
configure_file(scripts/vip/check share/lumeofs/vip/check COPYONLY)  # beside bin, as when installed
# The names that manuals of such systems use. They are too common for anybody's PATH.
set(aliases cluster-master datanode datanode-verify client)
set(meant lumeofs-metad lumeofs-chunkd lumeofs-chunkd-verify lumeofs)
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/bin ${CMAKE_BINARY_DIR}/aliases)
foreach(alias program IN ZIP_LISTS aliases meant)
    file(CREATE_LINK ${program} ${CMAKE_BINARY_DIR}/bin/${alias} SYMBOLIC)
    file(CREATE_LINK ../../../bin/${program} ${CMAKE_BINARY_DIR}/aliases/${alias} SYMBOLIC)
endforeach()
install(DIRECTORY ${CMAKE_BINARY_DIR}/aliases/ DESTINATION lib/lumeofs/bin)
# What `lumeofs dev up` needs, and all that is installed.
add_custom_target(local_cluster DEPENDS lumeofs lumeofs-metad lumeofs-chunkd lumeofs-fuse lumeofs-http
    mount.fuse.lumeofs umount.fuse.lumeofs)
add_custom_target(programs DEPENDS ${programs})
add_dependencies(programs local_cluster fsbench)
if(TARGET liblumeofs)
    add_dependencies(programs liblumeofs)  # `cmake --install` wants it
    # Enough for the suites on real clusters.
    add_custom_target(system_tests)
    add_dependencies(system_tests programs lumeofs-embedded previous_release lfsx posix_conformance
        sdk_api_test)
    if(TARGET lumeofs-csi)
        add_dependencies(system_tests lumeofs-csi)
    endif()
endif()
