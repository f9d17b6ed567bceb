# SPDX-License-Identifier: Apache-2.0
# Black-box test programs for a mounted file system. They link nothing of LumeoFS: they only see
# the mount. `tests/posix/run` starts them; posix_tools proves on a local directory that the tools
# themselves work and can fail.
add_executable(lfsx lfsx.cc lfsx_tester.cc lfsx_ops.cc)
target_include_directories(lfsx PRIVATE ${PROJECT_SOURCE_DIR})

file(GLOB posix_conformance_sources CONFIGURE_DEPENDS conformance/*.cc)
add_executable(posix_conformance ${posix_conformance_sources})
target_include_directories(posix_conformance PRIVATE ${PROJECT_SOURCE_DIR})
set_target_properties(posix_conformance PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
lumeo_seldom_runs(posix_conformance)

lumeo_test(posix_tools system COMMAND tests/posix/self_test)
lumeo_cluster_test(posix 60 ROOT_OPTIONAL
    tests/support/with-cluster --metads 1 tests/posix/two_mounts --ci)
lumeo_cluster_test(posix_long 200 LONG system
    tests/support/with-cluster tests/posix/two_mounts --quick)
lumeo_cluster_test(posix_sole_writer 200 LONG system
    tests/support/with-cluster tests/posix/two_mounts -o sole_writer --quick)
# Most cases run in private directories. Here every call commits, as in an existing directory.
lumeo_cluster_test(posix_committed 100 LONG system
    tests/support/with-cluster tests/posix/two_mounts -o dirsync,sync_close --ci)
lumeo_cluster_test(posix_inotify 100 LONG system
    tests/support/with-cluster tests/posix/two_mounts --inotify --ci)

set(LUMEO_PJDFSTEST "" CACHE PATH "A built pjdfstest, which the long tier then runs")
if(LUMEO_PJDFSTEST)
    foreach(option nosole_writer sole_writer)
        lumeo_cluster_test(pjdfstest_${option} 300 LONG system env PJDFSTEST=${LUMEO_PJDFSTEST}
            tests/support/with-cluster tests/posix/two_mounts -o ${option} --pjdfstest)
    endforeach()
    lumeo_cluster_test(pjdfstest_inotify 300 LONG system env PJDFSTEST=${LUMEO_PJDFSTEST}
        tests/support/with-cluster tests/posix/two_mounts --inotify --pjdfstest)
endif()
