// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/planted.h"

namespace lumeofs::sim {

namespace {

constexpr PlantedBug kPlanted[] = {
    // Old behaviour behind defects of release 0.1.
    {"consensus.wiped_node_votes", 1, 24, "empty-metad,pause-leader,kill,-all"},
    {"consensus.older_disk_votes", 1, 172, "older-metad,kill,-all"},
    {"consensus.log_end_unknown", 1, 4, "log-end,-all"},
    {"store.no_witness", 3, 15, "lying-disk,-all"},
    {"chunkd.older_disk_unnoticed", 3, 1, "older-chunkd,-all"},
    {"ns.pages_unchecked", 4, 44, "rot-metad,pause-leader,-all"},
    {"ns.short_wal_believed", 4, 3, "db-wal,-all"},
    {"chunkd.believe_clients", 5, 1, "forged-read,-all"},
    {"client.append_as_opened", 6, 15, "kill,-all"},
    {"chunkd.went_back_and_wins", 8, 15, "lying-disk,-all"},
    {"store.no_answer_is_no_room", 8, 0, "disk-error,-all"},
    {"metad.busy_is_silent", 11, 2, "sessions-live,cut-from-chunkds,-all"},
    {"consensus.no_way_back", 12, 1, "empty-metad,-all"},
    {"metad.no_way_back", 12, 2, "empty-chunkd,-all"},
    {"metad.only_first_dead", 15, 8, "dead-for-good,-all"},
    {"chunkd.fills_only_serving", 15, 4, "dead-for-good,kill,power-cut,-all"},
    {"client.first_nospc_counts", 16, 8, "chunkd-full,-all"},
    {"ns.commands_unbounded", 22, 4, "sparse-file,-all"},
    {"client.read_in_many_parts", 23, 2, "kill,-all"},
    {"ns.unreadable_is_no_row", 24, 89, "bad-sector,-all"},
    {"metad.removed_is_not_told", 25, 0, "removals-known,cut-pair,-all"},
    {"metad.late_word_counts", 25, 0, "removals-known,late-frames,cut-servers,pause,-all"},
    {"metad.any_filling_counts", 25, 0, "kill,spikes,cut-pair,-all"},
    {"metad.absent_is_ended", 27, 1, "sessions-live,pause-leader,cut-from-metads,-all"},
    {"chunkd.repair_waits_for_writes", 28, 0, "rot,-all"},
    {"chunkd.fence_waits_for_members", 29, 22, "stopped-chunkds,-all"},
    {"metad.grants_begin_anew", 10, 0, "sessions-live,pause-leader,kill,-all"},
    {"client.blames_first_asked", 0, 0, "one-chunkd-away,-all"},
    {"metad.cut_off_keeps_chunks", 0, 0, "one-chunkd-away,-all"},
    // Locks and pages.
    {"client.release_drops_next_lock", 0, 1, "only-lockers,-all"},
    {"client.release_keeps_locks", 0, 1, "only-lockers,-all"},
    {"metad.offer_stays", 0, 0, "only-lockers,-all"},
    {"metad.offer_weakens", 0, 0, "only-lockers,-all"},
    {"metad.locks_before_attach", 0, 2, "only-lockers,pause-leader,kill,cut-from-metads,-all"},
    {"client.locks_not_declared", 0, 1, "only-lockers,pause-leader,reset,-all"},
    {"client.old_verdict_counts", 0, 0, "only-lockers,pause-leader,reset,spikes,-all"},
    {"client.lost_lock_forgotten", 0, 0, "only-lockers,client-sleeps,-all"},
    {"client.pages_stay", 0, 3, "only-lockers,-all"},
    {"client.sweep_holds_reads", 0, 20, "only-lockers,-all"},
    {"client.sweep_not_repeated", 0, 0, "only-lockers,-all"},
    {"client.lock_before_sweep", 0, 0, "only-lockers,client-sleeps,-all"},
    // Hazards.
    {"metad.member_goes_first", 0, 1, "only-moves,-all"},
    {"chunkd.no_reconcile", 0, 1, ""},
    {"chunkd.ack_before_secondaries", 0, 1, ""},
    {"ns.single_mark", 0, 4, ""},
    {"store.truncate_keeps_blocks", 0, 1, ""},
    {"ns.tail_not_cut", 0, 0, ""},
    {"client.keep_grant_after_lease", 0, 9, ""},
    {"client.overlapping_writes", 0, 0, ""},
    {"consensus.cut_above_checkpoint", 0, 0, ""},
    {"consensus.ack_before_sync", 0, 2, ""},
    {"consensus.vote_unsynced", 0, 2, ""},
    {"store.ack_before_sync", 0, 5, ""},
    {"store.index_before_home", 0, 0, ""},
    {"ns.slot_not_stored", 0, 15, ""},
    {"ns.no_read_recall", 0, 4, ""},
    {"client.keep_recalled_names", 0, 7, ""},
    {"chunkd.ignore_fence", 0, 0, ""},
    {"chunkd.sequence_reused", 0, 0, ""},
    {"store.unwritten_space_unsynced", 0, 0, ""},
    {"ns.late_size_commit", 0, 0, ""},
    {"chunkd.no_dedup", 0, 0, ""},
    {"chunkd.copy_over_newer", 0, 0, ""},
    {"chunkd.read_undecided", 0, 0, ""},
    {"chunkd.serve_without_lease", 0, 0, ""},
    {"store.log_not_vouched_for", 0, 0, ""},
    {"store.reuse_space_at_once", 0, 0, ""},
    {"client.grant_after_recall", 0, 0, ""},
    {"client.recall_not_waited_out", 0, 0, ""},
    {"consensus.damage_is_tail", 0, 0, "damage-metad"},
    {"consensus.lease_from_answer", 0, 0, "pause-leader"},
    {"raft.vote_after_restart", 0, 0, ""},
    {"raft.vote_not_persisted", 0, 0, ""},
    {"raft.commit_old_term", 0, 0, ""},
};

}  // namespace

std::span<const PlantedBug> planted_bugs() { return kPlanted; }

}  // namespace lumeofs::sim
