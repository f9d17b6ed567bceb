# SPDX-License-Identifier: Apache-2.0
# Included by build-release. Compiling each library as one unit avoids parsing the generated
# messages for every file. The listed files have private names that collide with their neighbours'.
set(CMAKE_UNITY_BUILD ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)
cmake_language(DEFER CALL set_source_files_properties
    chunkd/store/log_record.cc cli/dev.cc cli/dev_layout.cc cli/transfer.cc client/name_cache.cc
    client/name_ops.cc client/space_ops.cc client/vfs.cc metad/consensus/hard_state_store.cc
    metad/consensus/log_format.cc metad/service/mark_trimmer.cc
    DIRECTORY chunkd cli client metad PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
