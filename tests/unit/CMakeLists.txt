# SPDX-License-Identifier: Apache-2.0
# One test binary per room, from tests/unit/<room path>/*_test.cc (the tree mirrors the source).
add_library(lumeo_test_main OBJECT test_main.cc)
lumeo_doctest(lumeo_test_main)

# LONG_CASE: a pattern of test cases that only the long tier runs.
function(lumeo_unit name dir)
    cmake_parse_arguments(UNIT "MESSAGES" "LONG_CASE" "LINKS" ${ARGN})
    file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/*_test.cc
        ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/ops/*_test.cc)
    set_property(GLOBAL APPEND PROPERTY lumeo_unit_sources ${sources})
    add_executable(unit_${name} ${sources})
    if(UNIT_MESSAGES)
        lumeo_doctest(unit_${name} MESSAGES)
    else()
        lumeo_doctest(unit_${name})
    endif()
    set_target_properties(unit_${name} PROPERTIES UNITY_BUILD ${LUMEO_ROOMS_AT_ONCE})
    target_link_libraries(unit_${name} PRIVATE ${UNIT_LINKS} lumeo_test_main)
    if(NOT LUMEO_SANITIZE AND NOT dir MATCHES "^common/")
        target_link_libraries(unit_${name} PRIVATE ${TCMALLOC_LIBRARY})  # as the daemons do
    endif()
    # Only where there is some: a path in the command keeps a compiler cache from serving other clones.
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/testdata)
        target_compile_definitions(unit_${name} PRIVATE
            LUMEO_TESTDATA="${CMAKE_CURRENT_SOURCE_DIR}/${dir}/testdata")
    endif()
    if(UNIT_LONG_CASE)
        set(exclusion "--test-case-exclude=${UNIT_LONG_CASE}")
    endif()
    lumeo_test(unit_${name} unit COMMAND $<TARGET_FILE:unit_${name}> ${exclusion})
    lumeo_test(unit_${name}_long unit LONG unit COMMAND env LUMEO_LONG=1 $<TARGET_FILE:unit_${name}>)
endfunction()

# The programs that the tests of planted bugs run; see tests/sim/PLANTED.md.
add_custom_target(planted_bug_tests)

# lumeo_planted(NAME BUG… [CASE pattern] [FILE pattern]): with each of these bugs, an assertion of
# unit_NAME must fail. The patterns select its test cases by name or by source file.
function(lumeo_planted name)
    if(NOT LUMEO_PLANTED_BUGS)
        return()
    endif()
    cmake_parse_arguments(ONLY "" "CASE;FILE" "" ${ARGN})
    set(options --abort-after=1)
    if(ONLY_CASE)
        list(APPEND options "--test-case=${ONLY_CASE}")
    endif()
    if(ONLY_FILE)
        list(APPEND options "--source-file=${ONLY_FILE}")
    endif()
    foreach(bug ${ONLY_UNPARSED_ARGUMENTS})
        lumeo_test(${name}_planted_bugs.${bug} unit LONG planted-bugs COMMAND env LUMEO_BUG=${bug}
            $<TARGET_FILE:unit_${name}> ${options})
        set_tests_properties(${name}_planted_bugs.${bug} PROPERTIES PASS_REGULAR_EXPRESSION "is NOT correct")
    endforeach()
    add_dependencies(planted_bug_tests unit_${name})
endfunction()

lumeo_unit(base common/base LINKS lumeo_base)
lumeo_unit(coding common/coding LINKS lumeo_coding)
lumeo_unit(env common/env LINKS lumeo_env)
lumeo_unit(wire common/wire MESSAGES LINKS lumeo_wire)
lumeo_unit(auth common/auth LINKS lumeo_auth)
lumeo_unit(rpc common/rpc LINKS lumeo_rpc)
lumeo_unit(config common/config LINKS lumeo_config)
lumeo_unit(admin common/admin LINKS lumeo_admin)
lumeo_unit(backup common/backup LINKS lumeo_backup lumeo_simdisk)
lumeo_unit(raft metad/raft LINKS lumeo_raft)
lumeo_planted(raft raft.commit_old_term CASE "A: an entry of an older term is not committed*")
lumeo_planted(raft raft.vote_not_persisted CASE "C: one vote per term*")
lumeo_planted(raft raft.vote_after_restart CASE "transcripts")
lumeo_unit(consensus metad/consensus MESSAGES LINKS lumeo_consensus lumeo_simdisk)
lumeo_planted(consensus consensus.moves_not_passed_on FILE "*moved_members_test.cc")
lumeo_planted(consensus consensus.own_timeout_trusted CASE "*voters with a lower election timeout*")
lumeo_planted(consensus consensus.cut_above_checkpoint CASE "entries that are applied during a checkpoint*")
lumeo_planted(consensus consensus.damage_is_tail CASE "bit rot below the end is damage*")
lumeo_planted(consensus consensus.lease_from_answer CASE "quorum contact is when*")
lumeo_planted(consensus consensus.shared_log_unread CASE "what the shared log has synced*")
lumeo_planted(consensus consensus.older_disk_votes CASE "a disk that is put back to an older*")
lumeo_unit(namespace metad/namespace MESSAGES LINKS lumeo_namespace lumeo_simsqlite)
lumeo_planted(namespace ns.pages_unchecked CASE "a read of part of a page*")
lumeo_planted(namespace ns.rollback_keeps_sums CASE "cold pages: random commands*")
lumeo_planted(namespace ns.void_read_is_used CASE "cold pages: random commands*")
lumeo_planted(namespace ns.single_mark CASE "truncate: a member that skips epochs*")
lumeo_unit(placement metad/placement LINKS lumeo_placement)
lumeo_unit(metad_service metad/service MESSAGES LINKS lumeo_metad_admin
    LONG_CASE "a new leader of 300?000 chunks*")
lumeo_planted(metad_service metad.any_filling_counts CASE "a joiner that was given up becomes*")
lumeo_planted(metad_service metad.cut_off_keeps_chunks CASE "who is cut off from one after the other*")
lumeo_planted(metad_service metad.grants_begin_anew CASE "grants and recalls of a new leader*")
lumeo_planted(metad_service metad.late_word_counts CASE "the repeat of an old acknowledgement*")
lumeo_planted(metad_service metad.removed_is_not_told CASE "nobody but the removed is told*")
lumeo_test(unit_metad_service_large unit LONG unit
    COMMAND $<TARGET_FILE:unit_metad_service> --no-skip "-tc=*1\\,000\\,000 chunks*")
lumeo_unit(metad_admin metad/admin MESSAGES LINKS lumeo_metad_admin)
lumeo_unit(store chunkd/store LINKS lumeo_store lumeo_simdisk)
lumeo_planted(store store.shared_is_garbage store.write_does_not_reclaim store.holes_forgotten
    FILE "*reclaimer_test.cc")
# One for each ordering rule of the disk queue.
lumeo_planted(store queue.sync_overtakes queue.continues_after_error queue.done_early
    queue.read_misses_write queue.fetch_misses_write store.queued_counts_as_synced
    store.unwritten_space_unsynced store.ack_before_sync store.index_before_home FILE "*disk_*test.cc")
lumeo_planted(store store.carried_is_shared CASE "sharing: not of blocks that a checkpoint*")
lumeo_planted(store store.log_not_vouched_for CASE "an interrupted checkpoint does not*")
lumeo_planted(store store.no_answer_is_no_room CASE "a disk keeps its free space*")
lumeo_planted(store store.origin_unchecked CASE "sharing: an origin with other bytes*")
lumeo_planted(store store.reuse_space_at_once CASE "freed space is not reused*")
lumeo_unit(disks chunkd/disks LINKS lumeo_store lumeo_simdisk)
lumeo_planted(disks store.move_acknowledges_early store.move_discards_early store.move_holds_nothing
    store.draining_gets_chunks store.arriving_copy_loses)
lumeo_unit(replication chunkd/replication MESSAGES LINKS lumeo_chunkd lumeo_simdisk)
lumeo_planted(replication chunkd.ignore_fence CASE "a fenced session is refused everywhere*")
lumeo_planted(replication chunkd.no_dedup CASE "an older write of the same client*")
lumeo_planted(replication chunkd.read_undecided CASE "reads: undecided ranges only*")
lumeo_planted(replication chunkd.repair_waits_for_writes CASE "a small write to a block that is bad*")
lumeo_planted(replication chunkd.sequence_reused CASE "a restarted primary names its writes*")
lumeo_planted(replication chunkd.serve_without_lease CASE "without the node lease*")
lumeo_unit(http http LINKS lumeo_http)
lumeo_unit(s3 s3 LINKS lumeo_s3)
add_library(lumeo_client_fixture STATIC client/fixture.cc)
lumeo_doctest(lumeo_client_fixture MESSAGES)
target_link_libraries(lumeo_client_fixture PUBLIC lumeo_simcluster)
lumeo_unit(client client MESSAGES LINKS lumeo_client_fixture
    LONG_CASE "messages grow with the metads*,a client with more open files than fit*")
target_sources(unit_client PRIVATE client/append_kernel.cc)
lumeo_test(unit_client_models unit LONG unit
    COMMAND env LUMEO_TEST_FACTOR=4 $<TARGET_FILE:unit_client> "-tc=random operations*")
lumeo_planted(client chunkd.cloned_too_early CASE "a cloned chunk keeps its origin*")
lumeo_planted(client chunkd.copy_over_newer CASE "a joiner keeps a write*")
lumeo_planted(client client.append_during_sweep client.displaced_end_untold
    client.displaced_pages_stay client.read_during_displaced_call CASE "paged appends*")
lumeo_planted(client client.size_unwatched CASE "sendfile gets*")
lumeo_planted(client client.store_after_utimes CASE "*does not undo a later utimes")
lumeo_planted(client metad.program_unprotected CASE "a running program*")
lumeo_planted(client client.blames_first_asked CASE "metad hears of the primary that a read*")
lumeo_planted(client client.gate_is_open CASE "a gate stands in for an order*")
lumeo_planted(client client.late_answer_stays CASE "an order waits until the last answer*")
lumeo_planted(client client.lock_before_sweep CASE "a lock is not granted while the kernel*")
lumeo_planted(client client.lost_lock_forgotten CASE "a program that has lost its lock changes*")
lumeo_planted(client client.old_verdict_counts CASE "a lock that the same metad granted*")
lumeo_planted(client client.page_fills_hole CASE "an old page that is written back*")
lumeo_planted(client client.refill_unnoticed CASE "*a page that was evicted and read ahead*")
lumeo_planted(client client.removed_snapshot_is_read CASE "snapshot: an open file of one that was*")
lumeo_planted(client client.rename_keeps_time CASE "a name that is renamed during an order*")
lumeo_planted(client client.sweep_not_repeated CASE "a sweep is repeated*")
lumeo_planted(client metad.gate_lets_names_in CASE "snapshot: a file that moves in*")
lumeo_planted(client metad.offer_stays CASE "an offer that was not taken*")
lumeo_planted(client metad.offer_weakens CASE "an offer that was not taken*")
lumeo_unit(health health MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(health metad.stop_trusts_no_lease CASE "shutdown: a stop waits for a silent*")
lumeo_planted(health client.unleased_page_unchecked CASE "shutdown: pages of a writable*")
lumeo_planted(health volumes.older_disk_votes CASE "a rolled-back disk loses its vote*")
lumeo_unit(names names MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(names metad.query_revokes metad.covered_is_cached client.log_not_flushed
    client.flushed_directory_alone client.listing_endless
    client.append_call_split client.no_directory_prefetch ns.rename_depth_unchecked
    metad.unknown_writer_trusted)
lumeo_planted(names metad.permissions_not_recalled FILE "*permission_lease_test.cc")
lumeo_planted(names client.lent_not_declared FILE "*kernel_recalls_test.cc")
lumeo_planted(names client.spare_trusted ns.spare_of_another FILE "*spare_chunks_test.cc")
lumeo_unit(outage outage MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(outage metad.declared_beside_writer metad.silent_is_ended metad.resumes_without_locks
    metad.replay_unchecked metad.incomplete_replaces client.log_not_replayed
    client.tail_not_kept client.reclaim_unchecked client.nothing_salvaged
    client.lost_lock_guards_nothing metad.lock_taken_unrecorded metad.abandoned_tail_stays)
lumeo_planted(outage metad.replay_trusts_ctime metad.lost_writer_forgotten
    client.first_write_unannounced FILE "*last_change_test.cc")
lumeo_planted(outage client.shared_directory_logged metad.seen_directory_private client.every_close_early
    client.pending_file_opens client.backlog_unbounded client.removal_overtakes_data
    FILE "*acknowledgement_test.cc")
lumeo_planted(outage client.overwrite_unannounced ns.changes_uncounted metad.stall_extends_recall
    client.overwrites_unsettled FILE "*buffered_data_test.cc")
lumeo_planted(outage client.attributes_outlive_data FILE "*late_attributes_test.cc")
lumeo_unit(handover handover MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(handover client.drain_keeps_pages client.drain_keeps_data client.handover_drops_locks
    client.take_back_reuses_numbers client.restart_ignores_writers client.ledger_forgets_locks
    client.ledger_forgets_changes client.restart_trusts_ctime client.ledger_admits_old_release)
lumeo_planted(handover client.loss_fences_nobody client.fence_binds_all_users client.full_volume_fenced
    client.marked_file_renamed client.ledger_forgets_fences client.synced_removal_logged
    client.marked_file_copied client.fence_outlives_file FILE "*handover/loss*_test.cc")
lumeo_unit(overload overload MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(overload chunkd.removals_unheard)
lumeo_unit(space space MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(space metad.nospc_before_trash metad.trash_follows_clock metad.unknown_holds_end)
lumeo_planted(space client.room_without_commit CASE "quota: a second mount passes*")
lumeo_unit(leases leases MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(leases metad.writer_ignores_readers metad.holder_skips_recall metad.first_writer_answers
    metad.span_without_end ns.partial_cuts_tail client.partial_knows_size client.reads_outside_span
    client.writes_outside_span client.locked_write_buffered client.cached_survives_attach
    client.appends_conflict metad.leases_not_inherited
    client.pages_of_any_version client.compact_file_reads_zeros)
lumeo_unit(erasure erasure MESSAGES LINKS lumeo_client_fixture)
lumeo_unit(sharing sharing MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(sharing store.relatives_unshared metad.family_scatters chunkd.frozen_unsettled
    chunkd.only_known_writers_count)
lumeo_unit(snapshots snapshots MESSAGES LINKS lumeo_client_fixture)
lumeo_planted(snapshots metad.rollback_overwrites metad.rollback_misses_deletion
    metad.rollback_stops_at_once metad.rollback_checks_once metad.rollback_never_prunes)
lumeo_planted(snapshots ns.job_leaves_tree metad.job_forgets_links FILE "*tree_jobs_test.cc")
lumeo_unit(access access MESSAGES LINKS lumeo_client_fixture LONG_CASE "a key is revoked under writes*")
target_sources(unit_access PRIVATE access/fixture.cc)
lumeo_unit(fuse fuse MESSAGES LINKS lumeo_fuse)
lumeo_planted(fuse fuse.replay_identity_ignored fuse.replay_thread_forgotten fuse.barrier_refuses_pages
    fuse.replay_trusts_cached_name fuse.replay_displaces_directory fuse.replay_invents_size
    fuse.exec_overtakes_replay fuse.program_waits_for_replay fuse.replay_waits_under_lock
    FILE "*replay_test.cc")
lumeo_unit(mirror mirror MESSAGES LINKS lumeo_mirror lumeo_client_fixture)
lumeo_unit(restore restore MESSAGES LINKS lumeo_mirror lumeo_client_fixture)
lumeo_unit(cli cli LINKS lumeo_cli)
lumeo_unit(regressions regressions MESSAGES LINKS lumeo_client_fixture)

# These have cases that call set_planted_bug and check the outcome themselves.
if(LUMEO_PLANTED_BUGS)
    foreach(name client mirror namespace restore)
        lumeo_test(${name}_planted_bugs unit LONG planted-bugs COMMAND $<TARGET_FILE:unit_${name}>)
        add_dependencies(planted_bug_tests unit_${name})
    endforeach()
endif()

foreach(name client store erasure)  # they start first
    set_tests_properties(unit_${name} unit_${name}_long PROPERTIES COST 60)
endforeach()

# These start threads, so ThreadSanitizer has something to check.
set(threaded unit_env unit_rpc unit_namespace)
set_property(TEST ${threaded} APPEND PROPERTY LABELS threads)

file(GLOB_RECURSE tests CONFIGURE_DEPENDS *_test.cc)
get_property(built GLOBAL PROPERTY lumeo_unit_sources)
list(REMOVE_ITEM tests ${built})
if(tests)
    message(FATAL_ERROR "No lumeo_unit() above builds ${tests}")
endif()
