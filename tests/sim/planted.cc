// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/planted.h"

namespace lumeofs::sim {

namespace {

constexpr PlantedBug kPlanted[] = {
    // Old behaviour behind defects of release 0.1.
    {"consensus.wiped_node_votes", 1, 24, "empty-metad,pause-leader,kill,-all"},
    {"consensus.log_end_unknown", 1, 4, "log-end,-all"},
    {"store.no_witness", 3, 8, "lying-disk,-all"},
    {"chunkd.older_disk_unnoticed", 3, 1, "older-chunkd,-all"},
    {"ns.pages_unchecked", 4, 115, "rot-metad,pause-leader,-all"},
    {"ns.short_wal_believed", 4, 1, "db-wal,-all"},
    {"chunkd.believe_clients", 5, 1, "forged-read,-all"},
    {"client.append_as_opened", 6, 17, "kill,-all"},
    {"chunkd.went_back_and_wins", 8, 8, "lying-disk,-all"},
    {"metad.busy_is_silent", 11, 3, "sessions-live,cut-from-chunkds,-all"},
    {"consensus.no_way_back", 12, 1, "empty-metad,-all"},
    {"metad.no_way_back", 12, 2, "empty-chunkd,-all"},
    {"metad.only_first_dead", 15, 11, "dead-for-good,-all"},
    {"chunkd.fills_only_serving", 15, 4, "dead-for-good,kill,power-cut,-all"},
    {"client.first_nospc_counts", 16, 8, "chunkd-full,-all"},
    {"ns.commands_unbounded", 22, 4, "sparse-file,-all"},
    {"client.read_in_many_parts", 23, 2, "kill,-all"},
    {"ns.unreadable_is_no_row", 24, 113, "bad-sector,-all"},
    {"metad.absent_is_ended", 27, 1, "sessions-live,pause-leader,cut-from-metads,-all"},
    {"chunkd.fence_waits_for_members", 29, 22, "stopped-chunkds,-all"},
    {"restore.ignores_trash", 0, 1, "restore,-all"},
    // Locks and pages.
    {"client.release_drops_next_lock", 0, 3, "only-lockers,-all"},
    {"client.release_keeps_locks", 0, 1, "only-lockers,-all"},
    {"metad.locks_before_attach", 0, 2, "only-lockers,pause-leader,kill,cut-from-metads,-all"},
    {"client.locks_not_declared", 0, 1, "only-lockers,pause-leader,reset,-all"},
    {"client.pages_stay", 0, 8, "only-lockers,-all"},
    {"client.sweep_holds_reads", 0, 20, "only-lockers,-all"},
    // Names.
    {"client.kernel_keeps_names", 0, 1, "only-namers,-all"},
    {"client.change_overtakes_log", 0, 1, "only-namers,-all"},
    {"client.listing_overtakes_log", 0, 1, "only-namers,-all"},
    {"client.listing_outlives_change", 0, 1, "only-namers,-all"},
    {"client.own_cookies", 0, 1, "only-namers,-all"},
    {"client.name_before_data", 0, 18, "only-namers,kill-namers,-all"},
    {"client.open_victim_is_freed", 0, 1, "only-namers,sessions-live,-all"},
    {"client.sync_without_names", 0, 4, "only-namers,kill-namers,-all"},
    {"metad.files_not_covered", 0, 2, "only-namers,-all"},
    {"metad.victim_not_recalled", 0, 1, "only-namers,sessions-live,-all"},
    {"metad.links_are_alone", 0, 7, "only-namers,sessions-live,-all"},
    {"metad.batch_unchecked", 0, 5, "only-namers,cut-namers,-all"},
    {"metad.writer_beside_readers", 0, 1, "only-namers,-all"},
    {"client.directory_recall_unheard", 0, 1, "only-namers,-all"},
    {"metad.covered_is_cached", 0, 1, "only-namers,-all"},
    {"ns.conditions_ignored", 0, 1, "deployers,only-namers,-all"},
    {"ns.range_given_twice", 0, 1, "only-namers,-all"},
    {"ns.batch_times_forgotten", 0, 2, "only-namers,pause-leader,-all"},
    // Sharing between hosts.
    {"metad.writer_ignores_readers", 0, 1, "only-sharers,-all"},
    {"metad.holder_skips_recall", 0, 1, "only-sharers,-all"},
    {"metad.first_writer_answers", 0, 3, "only-sharers,-all"},
    {"metad.span_without_end", 0, 41, "only-sharers,-all"},
    {"ns.partial_cuts_tail", 0, 2, "only-sharers,-all"},
    {"client.partial_knows_size", 0, 5, "only-sharers,-all"},
    {"client.reads_outside_span", 0, 1, "only-sharers,-all"},
    {"client.writes_outside_span", 0, 3, "only-sharers,-all"},
    {"client.locked_write_buffered", 0, 1, "only-sharers,lockers,-all"},
    {"client.cached_survives_attach", 0, 1, "only-sharers,reset,-all"},
    {"client.log_not_flushed", 0, 1, "only-sharers,pollers,-all"},
    {"client.listing_endless", 0, 1, "only-sharers,pollers,-all"},
    {"client.append_call_split", 0, 1, "only-sharers,appenders,-all"},
    // When a change is committed.
    {"client.shared_directory_logged", 0, 6, "only-publishers,-all"},
    {"client.every_close_early", 0, 1, "only-publishers,-all"},
    {"client.pending_file_opens", 0, 2, "only-publishers,-all"},
    {"client.removal_overtakes_data", 0, 1, "only-publishers,-all"},
    {"client.overwrite_unannounced", 0, 1, "only-publishers,-all"},
    // Running programs, uploads, `cluster stop` and export rules.
    {"metad.program_unprotected", 0, 1, "deployers,-all"},
    {"client.use_survives_lapse", 0, 3, "deployers,client-sleeps,format-2,-all"},
    {"client.rewrite_unmarked", 0, 1, "deployers,-all"},
    {"metad.stopped_grants_leases", 0, 1, "deployers,maintenance,-all"},
    {"metad.stored_exports_ignored", 0, 1, "deployers,maintenance,-all"},
    // Erasure coding.
    {"ns.job_is_unknown", 0, 5, "coding,kill,-all"},
    {"ns.stripe_id_reused", 0, 1, "coding,kill,-all"},
    {"chunkd.encodes_unsealed", 0, 5, "coding,kill,-all"},
    // Snapshots, quotas and the trash.
    {"ns.covered_is_written", 0, 1, "only-keepers,-all"},
    {"metad.gate_gives_leases", 0, 9, "only-keepers,-all"},
    {"metad.log_below_quota", 0, 1, "only-keepers,-all"},
    {"ns.loans_ignored", 0, 2, "only-keepers,-all"},
    {"client.room_without_commit", 0, 15, "only-keepers,-all"},
    {"ns.restored_is_purged", 0, 2, "only-keepers,-all"},
    {"ns.open_file_is_purged", 0, 2, "only-keepers,-all"},
    // Volumes.
    {"volumes.one_lease_for_all", 0, 11, "volumes"},
    {"volumes.opened_as_voter", 0, 1, "volumes"},
    {"volumes.calls_nobody", 0, 17, "volumes"},
    {"volumes.voter_goes_first", 0, 38, "volumes"},
    {"volumes.untold_is_empty", 0, 1, "volumes"},
    {"volumes.follows_backwards", 0, 29, "volumes"},
    {"volumes.erased_when_unwanted", 0, 1, "volumes"},
    // Hazards.
    {"metad.member_goes_first", 0, 1, "only-moves,-all"},
    {"chunkd.no_reconcile", 0, 1, ""},
    {"chunkd.ack_before_secondaries", 0, 9, ""},
    {"store.truncate_keeps_blocks", 0, 1, ""},
    {"client.keep_grant_after_lease", 0, 9, ""},
    {"consensus.ack_before_sync", 0, 2, ""},
    {"consensus.vote_unsynced", 0, 2, ""},
    {"store.ack_before_sync", 0, 13, ""},
    {"ns.slot_not_stored", 0, 15, ""},
    {"ns.no_read_recall", 0, 1, ""},
    {"client.keep_recalled_names", 0, 7, ""},
    {"ns.shared_is_written", 0, 1, "clones,kill,-all"},
    {"ns.frozen_is_marked", 0, 7, "clones,kill,-all"},
    {"ns.copy_beyond_valid_to", 0, 9, "clones,kill,-all"},
    {"ns.origin_is_no_reference", 0, 1, "clones,kill,-all"},
    {"metad.clone_leaves_lease", 0, 2, "clones,kill,-all"},
    {"chunkd.half_clone_is_read", 0, 5, "clones,kill,-all"},
    {"store.shared_is_written", 0, 2, "clones,kill,-all"},
    {"client.reads_beyond_valid_to", 0, 35, "clones,kill,-all"},
};

}  // namespace

std::span<const PlantedBug> planted_bugs() { return kPlanted; }

}  // namespace lumeofs::sim
