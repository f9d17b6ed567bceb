# SPDX-License-Identifier: Apache-2.0
# Programs with -DLUMEO_FUZZ=ON; else the long tier compiles them, so that they do not rot.
foreach(name backup grant input journal login messages s3 token)
    if(LUMEO_FUZZ)
        add_executable(fuzz_${name} ${name}.cc)
        target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    else()
        add_library(fuzz_${name} OBJECT EXCLUDE_FROM_ALL ${name}.cc)
        lumeo_seldom_runs(fuzz_${name})
        add_dependencies(needs_lint_clang-tidy_all fuzz_${name})
    endif()
    target_link_libraries(fuzz_${name} PRIVATE lumeo_rpc)
endforeach()
target_link_libraries(fuzz_backup PRIVATE lumeo_backup)
target_link_libraries(fuzz_s3 PRIVATE lumeo_s3_protocol lumeo_admin lumeo_config)
target_link_libraries(fuzz_input PRIVATE lumeo_config)
if(LUMEO_FUZZ)  # only these files, not all of a chunkd, client or gateway
    target_sources(fuzz_grant PRIVATE ../../chunkd/service/admission.cc ../../chunkd/replication/base/configuration.cc)
    target_sources(fuzz_journal PRIVATE ../../client/journal/journal_contents.cc ../../client/journal/record_store.cc)
    target_sources(fuzz_s3 PRIVATE ../../s3/calls/form_policy.cc ../../s3/cors.cc
        ../../s3/keys/credentials_file.cc)
endif()
