// SPDX-License-Identifier: Apache-2.0
// The commands for administrators. Each asks the API, and shows the answer as text or as it came.
// They give the exit status. Blocking; single-thread: main.
#pragma once

#include "cli/call.h"
#include "cli/format.h"
#include "common/admin/judge_group.h"

namespace lumeofs::cli {

using Run = int(Call&);

// status.cc: what is wrong
Run show_status, explain, show_events, mute, list_clients, evict_client, list_locks, break_locks,
    call_api;
// settings.cc: cluster-wide settings
Run show_config, set_config, unset_config;
// exports.cc: which addresses may mount; host_retirement.cc: the end of a host
Run list_exports, set_export, remove_export, reset_exports, retire_host;
// host_replacement.cc
Run replace_host;
// doctor.cc: what could go wrong
Run doctor;
// support_bundle.cc
Run collect_support_bundle;
// nodes.cc: the life of a node
Run list_nodes, show_node, can_stop, set_maintenance, decommission, remove_node, readmit_node;
// disks.cc: the disks of a chunkd
Run list_disks, add_disk, replace_disk, remove_disk, drain_disk, balance_disks, set_disk_class;
// group.cc: the metads
Run show_raft, show_members, add_member, promote_member, remove_member, transfer_leadership,
    compact_log, readmit_member, recover_group, adopt_metadata;
// upgrade.cc: other releases; vip.cc: one address for all metads
Run upgrade, show_upgrade, finish_upgrade, vip_config;
// upkeep.cc: work that takes time
Run show_recovery, start_recovery, set_speed, show_rebalance, start_rebalance, stop_rebalance,
    show_garbage, collect_garbage, show_scrub, start_scrub;
// chunks.cc: chunks and files
Run list_chunks, show_chunk, repair_chunk, show_file, verify;
// trees.cc: sums, rules, snapshots, the trash
Run show_sums, show_policy, set_policy, remove_policy, list_snapshots, create_snapshot,
    delete_snapshot, rename_snapshot, list_trash, keep_trash, restore_trash, purge_trash;
Run list_policies, lock_snapshot;
// changes.cc: the change log
Run list_changes, show_change_cursor, keep_changes;
// versions.cc: one file in snapshots and in the trash
Run list_versions;
// quotas.cc: limits and usage
Run list_quotas, set_quota, remove_quota, report_usage;
// jobs.cc: tree jobs
Run list_jobs, cancel_job;
// snapshots.cc: schedules and rollback
Run schedule_snapshots, roll_back_snapshot;
// backups.cc: copies of the metadata
Run show_backups, fetch_backup, schedule_backups, list_backups, show_backup, restore_backup,
    extract_backup, list_newer, free_unknown, check_backup_target;
// cluster_stop.cc: a planned shutdown of all hosts
Run stop_whole_cluster, start_whole_cluster;
// write_fence.cc: no client writes
Run show_write_fence, set_write_fence, lift_write_fence;
// volumes.cc: the volumes, and their metads
Run list_volumes, list_map_changes, create_volume, rename_volume, delete_volume, move_volume,
    leave_volumes, join_volumes;
// mirrors.cc: a second site
Run list_mirrors, show_mirror, create_mirror, switch_mirror, promote_mirror, list_lost_changes,
    list_conflicts, rejoin_mirror, delete_mirror;
// keys.cc: who may come in
ApiAnswer renew_key_file(Call& call);
std::string save_key_advice(const Json& keys);  // after a rotation; `keys` as of GET /keys
Run reissue_token;
Run extend_token, replace_token, print_token, create_token, list_tokens, revoke_token, show_keys,
    rotate_key, renew_key, retire_keys, show_audit;
// certificate.cc: HTTPS
Run give_certificate;
// key_copy.cc: the saved cluster key
Run confirm_key_copy;
// notify.cc: a command for each change of health; gateways.cc: the S3 gateways
Run notify, list_gateways, remove_gateway;
// joining.cc: the first key of a host
Run init_cluster, join_cluster;
// mounts.cc: the mounts of this host
Run sync_mount;
// warmup.cc: the disk cache of a mount
Run warm_up;
// bench.cc
Run measure_mount;
// mount_upgrades.cc
Run upgrade_mounts;
// activity.cc: the sources of load; tree_scans.cc: questions about whole trees
Run show_activity, show_operations, show_largest, compare_snapshots;
// figures.cc: where the time goes
Run top, show_stats, show_profile, show_slow, show_metrics;
ApiAnswer ask_disk_cache(const std::string& mounted);  // its figures

inline Show as_table(std::string_view columns) {
    return [columns](const Json& list) { return table_text(list["items"], columns); };
}
ApiAnswer ask_status(Call& call);  // also without a leader
std::string problems_text(const Json& problems);
std::vector<std::string> addresses_of(const Json& nodes);

// Repeats the request for up to a minute while the leader answers "busy".
ApiAnswer ask_while_busy(Call& call, const ApiRequest& request);

}  // namespace lumeofs::cli
