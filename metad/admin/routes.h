// SPDX-License-Identifier: Apache-2.0
// THE TABLE of the questions and orders that a metad answers. To add one: its row, its function in
// its file in routes/, and its answer in docs/api/openapi.json.
//
//   AskHere    each metad answers for itself, also without a leader
//   AskLeader  only the leader knows; it is asked after a read barrier. Others name the leader
//
// A handler answers at once or later. single-thread: the metad loop.
#pragma once

#include <variant>

#include "common/admin/figures.h"
#include "metad/admin/office.h"

namespace lumeofs::metad {

using AskHere = void(Here&, const ApiRequest&, const ApiDone&);
using AskLeader = void(Office&, const ApiRequest&, const ApiDone&);

// cluster.cc: the cluster in one look
AskHere cluster_health, own_health, own_status;
AskLeader cluster_status;
// gateways.cc: the S3 gateways; key_copy.cc: the saved copy of the cluster key
AskLeader note_gateway, list_gateways, remove_gateway, show_key_copy, record_key_copy;
// settings.cc: cluster-wide settings; clients.cc: the clients of all volumes
AskLeader cluster_config, change_setting, list_all_clients, list_sessions, evict_session;
// locks.cc: the locks of programs
AskLeader list_locks, break_locks;
// nodes.cc: the life of a node
AskLeader list_nodes, show_node, set_maintenance, set_decommission, decommission_status,
    remove_node, readmit_node;
// node_disks.cc: the disks of a chunkd
AskLeader ask_about_disks, remove_disk;
// group.cc: the metads
AskHere group_status, who_leads, readmit_member, compact_log, recover_group;
AskLeader list_members, add_member, promote_member, remove_member, transfer_leadership,
    adopt_metadata;
// chunks.cc: chunks and files
AskLeader list_chunks, show_chunk, repair_chunk, show_file;
// trees.cc: sums, rules and snapshots
AskLeader show_sums, show_or_set_policy, list_quotas, set_quota, show_or_set_trash_time,
    list_snapshots, make_snapshot, remove_snapshot, rename_snapshot;
AskLeader list_policies, list_trash_times, make_locked_snapshot, lock_snapshot;
AskLeader list_owner_quotas, set_owner_quota, start_owner_count;
// snapshot_routes.cc: schedules and rollback
AskLeader list_snapshot_schedules, set_snapshot_schedule, end_snapshot_schedule, start_rollback,
    show_or_cancel_rollback;
// largest_directories.cc, snapshot_diff.cc, file_versions.cc: scans of a tree
AskLeader find_largest, compare_snapshots, list_versions;
// activity.cc: the sources of load; user_requests.cc: users without a key
AskLeader list_activity, answer_user;
// job_routes.cc: rm -r, chown -R and clone -r
AskLeader list_jobs, cancel_job;
AskLeader audit_job;  // audit.cc
// mutes.cc: known problems
AskLeader mute;
// trash.cc: removed files
AskLeader list_trash, restore_trash, purge_trash;
// change_routes.cc: the change log
AskLeader list_changes, show_change_cursor, show_or_set_change_retention;
// upkeep.cc: work on the whole cluster
AskLeader recovery_status, start_recovery, set_speed, rebalance_status, start_rebalance,
    stop_rebalance, ask_about_garbage, optimize, rebuild_shards;
// shutdown.cc: stopping the cluster, or a host
AskLeader show_cluster_stop, set_cluster_stop, list_own_mounts, judge_departure;
// write_fence.cc: no client writes
AskLeader show_write_fence, set_write_fence;
// mirrors.cc: the other site
AskLeader list_mirrors, show_mirror, switch_mirror, promote_mirror, rejoin_mirror, delete_mirror;
Json mirror_if_any(Office& at);
void add_mirror_metrics(Office& at, Metrics& out);
// upgrade_routes.cc: releases, and the format of the cluster
AskLeader upgrade_status, finish_upgrade;
// backups.cc: copies of the metadata
AskHere show_or_write_backup, open_backup_stream, read_backup_stream;
AskHere list_backup_files;  // backup_list.cc
AskLeader set_backup_schedule, list_newer, accept_newer, show_or_free_unknown;
Json own_backups(const Here& here);
Nanos last_backup(const Here& here);
Json restored_to(const Leader& leader);
// tokens.cc, keys.cc, audit.cc: who may come in
AskHere hold_key, give_tickets, check_token, issue_host_certificate;
AskLeader forget_former_metads;
AskLeader list_tokens, create_token, revoke_token, enrol, show_keys, rotate_key, retire_keys,
    renew_key, list_audit;
AskLeader extend_token, replace_token, reissue_token;
AskLeader find_s3_key, list_s3_keys;  // s3_credentials.cc
Result<auth::ClusterKeys*> keys_of(const Here& here);
Json dormant_key_holders(Office& at);
// export_routes.cc: which addresses may mount
AskLeader list_exports, set_export, remove_export, reset_exports;
// volumes.cc: the map
AskLeader list_volumes, show_volume, list_map_changes, create_volume, rename_volume, delete_volume,
    move_volume, plan_joining, begin_hosting, end_hosting;
// volume_ways.cc: from group 0 to a volume's replicas
AskHere tell_of_volumes, take_for_volume, ask_own_replica;
AskLeader ask_named_volume, find_directory;
void ask_volume(Here& here, const Volume& volume, const ApiRequest& request, const ApiDone& done);
Json share_of(const Leader& leader);
void pass_to_all_volumes(Office& at, const ApiRequest& request);
// history_routes.cc: charts and events
AskHere list_events, stats_series, send_history;
// usage_metrics.cc
void answer_with_usage_metrics(Office& at, Metrics out, const ApiDone& done);
// monitoring.cc: figures
AskHere metrics, stats;
AskLeader slow_requests, disk_stats, scrape_targets;

struct Route {
    std::string_view text;  // method, path, and the arguments that it takes
    Right right;
    std::variant<AskHere*, AskLeader*> handler;
};

inline constexpr Route kRoutes[] = {
    {"GET /cluster/status", Right::glance, cluster_status},
    {"GET /cluster/health strict", Right::view, cluster_health},
    {"GET /cluster/config", Right::view, cluster_config},
    {"PUT /cluster/config/* value", Right::admin, change_setting},
    {"DELETE /cluster/config/*", Right::admin, change_setting},
    {"GET /cluster/stop", Right::view, show_cluster_stop},
    {"POST /cluster/stop enable", Right::admin, set_cluster_stop},
    {"GET /login/mounts", Right::admin, list_own_mounts},
    {"GET /login/departure node needed", Right::any, judge_departure},
    {"POST /login/gateway host url release stopping certificate_expiry_seconds",
     Right::glance,
     note_gateway},
    {"GET /gateways", Right::view, list_gateways},
    {"DELETE /gateways host url", Right::operate, remove_gateway},
    {"GET /health", Right::view, own_health},
    {"GET /status", Right::view, own_status},
    {"POST /mutes/* node for", Right::operate, mute},
    {"DELETE /mutes/* node", Right::operate, mute},
    {"GET /events limit own after kind", Right::view, list_events},
    {"GET /clients limit", Right::view, list_all_clients},
    {"GET /activity by limit", Right::admin, list_activity},
    {"GET /sessions limit after key", Right::view, list_sessions},
    {"DELETE /sessions/*", Right::admin, evict_session},
    {"GET /locks path inode limit", Right::view, list_locks},
    {"DELETE /locks path inode host", Right::admin, break_locks},

    {"GET /nodes role state limit after", Right::view, list_nodes},
    {"GET /nodes/*", Right::view, show_node},
    {"GET /nodes/*/status", Right::view, show_node},
    {"POST /nodes/*/maintenance hours", Right::operate, set_maintenance},
    {"DELETE /nodes/*/maintenance", Right::operate, set_maintenance},
    {"POST /nodes/*/decommission", Right::operate, set_decommission},
    {"DELETE /nodes/*/decommission", Right::operate, set_decommission},
    {"GET /nodes/*/decommission-status", Right::view, decommission_status},
    {"DELETE /nodes/* lost chunks", Right::admin, remove_node},
    {"POST /nodes/*/readmit", Right::admin, readmit_node},
    {"GET /nodes/*/disks", Right::view, ask_about_disks},
    {"POST /nodes/*/disks path anyway class", Right::admin, ask_about_disks},
    {"POST /nodes/*/disks/class path class", Right::admin, ask_about_disks},
    {"DELETE /nodes/*/disks path lost anyway", Right::admin, remove_disk},
    {"POST /nodes/*/disks/replace path with anyway", Right::admin, ask_about_disks},
    {"POST /nodes/*/disks/drain path", Right::operate, ask_about_disks},
    {"DELETE /nodes/*/disks/drain path", Right::operate, ask_about_disks},
    {"POST /nodes/*/disks/balance", Right::operate, ask_about_disks},
    {"DELETE /nodes/*/disks/balance", Right::operate, ask_about_disks},

    {"GET /raft/status", Right::view, group_status},
    {"GET /raft/leader", Right::any, who_leads},
    {"GET /raft/members", Right::glance, list_members},
    {"POST /raft/members id address role", Right::admin, add_member},
    {"POST /raft/members/*/promote", Right::admin, promote_member},
    {"POST /raft/members/*/readmit", Right::admin, readmit_member},
    {"DELETE /raft/members/*", Right::admin, remove_member},
    {"POST /raft/transfer-leadership to", Right::operate, transfer_leadership},
    {"POST /raft/compact", Right::operate, compact_log},
    {"POST /raft/recover lost", Right::admin, recover_group},
    {"POST /raft/adopt lost", Right::admin, adopt_metadata},

    {"GET /volumes version", Right::view, list_volumes},
    {"POST /volumes name on", Right::admin, create_volume},
    {"GET /volumes/*", Right::view, show_volume},
    {"DELETE /volumes/* files lost", Right::admin, delete_volume},
    {"POST /volumes/*/rename to", Right::admin, rename_volume},
    {"POST /volumes/*/move to", Right::admin, move_volume},
    {"GET /volume-changes limit", Right::view, list_map_changes},
    {"GET /volume-hosts/*", Right::view, plan_joining},
    {"PUT /volume-hosts/* even", Right::admin, begin_hosting},
    {"DELETE /volume-hosts/*", Right::admin, end_hosting},
    {"GET /login/volumes", Right::admin, tell_of_volumes},
    {"POST /login/volume group method path arguments caller manager address",
     Right::admin,
     take_for_volume},
    {"GET /login/directory path", Right::admin, find_directory},

    {"GET /chunks node state limit after", Right::view, list_chunks},
    {"GET /chunks/*", Right::view, show_chunk},
    {"POST /chunks/*/repair", Right::operate, repair_chunk},
    {"POST /chunks/*/ec-repair", Right::operate, repair_chunk},
    {"GET /file path inode after", Right::view, show_file},

    {"GET /dirstat path", Right::view, show_sums},
    {"GET /dirstat/largest path by count depth after", Right::admin, find_largest},
    {"GET /policies limit after", Right::view, list_policies},
    {"GET /policy path", Right::view, show_or_set_policy},
    {"PUT /policy path policy", Right::admin, show_or_set_policy},
    {"DELETE /policy path", Right::admin, show_or_set_policy},
    {"GET /quotas path limit after", Right::view, list_quotas},
    {"PUT /quotas path limit_bytes limit_inodes grace", Right::admin, set_quota},
    {"DELETE /quotas path", Right::admin, set_quota},
    {"GET /owner-quotas uid gid path limited limit after", Right::view, list_owner_quotas},
    {"PUT /owner-quotas uid gid limit_bytes limit_inodes grace", Right::admin, set_owner_quota},
    {"DELETE /owner-quotas uid gid", Right::admin, set_owner_quota},
    {"POST /owner-quotas/count", Right::admin, start_owner_count},
    {"GET /snapshots path inherited limit after", Right::view, list_snapshots},
    {"POST /snapshots path name", Right::operate, make_snapshot},
    {"POST /snapshots/locked path name lock anyway", Right::admin, make_locked_snapshot},
    {"POST /snapshots/lock path name lock anyway", Right::admin, lock_snapshot},
    {"GET /snapshots/versions path after", Right::view, list_versions},
    {"DELETE /snapshots path name", Right::admin, remove_snapshot},
    {"POST /snapshots/rename path name to", Right::operate, rename_snapshot},
    {"GET /snapshots/diff path from to limit after", Right::admin, compare_snapshots},
    {"GET /snapshots/schedules path limit after", Right::view, list_snapshot_schedules},
    {"PUT /snapshots/schedules path every keep lock anyway", Right::admin, set_snapshot_schedule},
    {"DELETE /snapshots/schedules path inode every", Right::admin, end_snapshot_schedule},
    {"GET /snapshots/rollback", Right::view, show_or_cancel_rollback},
    {"POST /snapshots/rollback path name", Right::admin, start_rollback},
    {"DELETE /snapshots/rollback", Right::admin, show_or_cancel_rollback},
    {"GET /jobs", Right::view, list_jobs},
    {"POST /login/job what key admin address", Right::admin, audit_job},
    {"DELETE /jobs/*", Right::admin, cancel_job},
    {"GET /trash path limit after", Right::view, list_trash},
    {"DELETE /trash path after", Right::admin, purge_trash},
    {"POST /trash/restore path inode to since after prepare", Right::admin, restore_trash},
    {"GET /trash/times limit after", Right::view, list_trash_times},
    {"GET /trash/time path", Right::view, show_or_set_trash_time},
    {"PUT /trash/time path keep", Right::admin, show_or_set_trash_time},
    {"GET /changes path after since uid change limit newest wait links",
     Right::admin,
     list_changes},
    {"GET /changes/cursor", Right::view, show_change_cursor},
    {"GET /changes/keep", Right::view, show_or_set_change_retention},
    {"PUT /changes/keep keep max_size", Right::admin, show_or_set_change_retention},

    {"GET /recovery/status", Right::view, recovery_status},
    {"POST /recovery/start", Right::operate, start_recovery},
    {"POST /recovery/erasure-code", Right::operate, rebuild_shards},
    {"POST /recovery/speed speed", Right::operate, set_speed},
    {"GET /rebalance/status", Right::view, rebalance_status},
    {"POST /rebalance/start", Right::operate, start_rebalance},
    {"POST /rebalance/stop", Right::operate, stop_rebalance},
    {"GET /gc/status", Right::view, ask_about_garbage},
    {"POST /gc/run now", Right::admin, ask_about_garbage},
    {"GET /gc/unknown", Right::view, show_or_free_unknown},
    {"DELETE /gc/unknown copies", Right::admin, show_or_free_unknown},
    {"GET /optimize", Right::view, optimize},
    {"POST /optimize", Right::operate, optimize},
    {"GET /synceronly", Right::view, show_write_fence},
    {"POST /synceronly enable", Right::admin, set_write_fence},
    {"GET /mirrors", Right::view, list_mirrors},
    {"GET /mirrors/*", Right::view, show_mirror},
    {"POST /mirrors/*/switch", Right::admin, switch_mirror},
    {"POST /mirrors/*/promote force anyway", Right::admin, promote_mirror},
    {"POST /mirrors/*/rejoin anyway resync", Right::admin, rejoin_mirror},
    {"DELETE /mirrors/* for_good", Right::admin, delete_mirror},
    {"GET /upgrade", Right::view, upgrade_status},
    {"POST /upgrade/finish", Right::admin, finish_upgrade},

    {"GET /backups limit own", Right::view, list_backup_files},
    {"GET /backup", Right::view, show_or_write_backup},
    {"POST /backup to", Right::admin, show_or_write_backup},
    {"PUT /backup/schedule to daily keep keep_full log log_every",
     Right::admin,
     set_backup_schedule},
    {"DELETE /backup/schedule", Right::admin, set_backup_schedule},
    {"POST /backup/streams", Right::admin, open_backup_stream},
    {"GET /backup/streams/* piece", Right::admin, read_backup_stream},
    {"GET /backup/newer limit after", Right::admin, list_newer},
    {"DELETE /backup/newer", Right::admin, accept_newer},

    {"GET /tokens limit after", Right::admin, list_tokens},
    {"POST /tokens name role export ro root as uids net expires max_ops uses volume mirror "
     "manage no_manage s3 bucket public gateway reuse stored",
     Right::admin,
     create_token},
    {"DELETE /tokens/*", Right::admin, revoke_token},
    {"POST /tokens/*/extend expires", Right::admin, extend_token},
    {"POST /tokens/*/replace expires", Right::admin, replace_token},
    {"POST /tokens/*/reissue stored", Right::admin, reissue_token},
    {"GET /exports", Right::view, list_exports},
    {"PUT /exports network path volume ro squash anyway", Right::admin, set_export},
    {"DELETE /exports network volume anyway", Right::admin, remove_export},
    {"POST /exports/reset anyway", Right::admin, reset_exports},
    {"GET /keys", Right::admin, show_keys},
    {"POST /keys/rotate", Right::admin, rotate_key},
    {"POST /keys/retire anyway", Right::admin, retire_keys},
    {"DELETE /keys/former-metads/*", Right::admin, forget_former_metads},
    {"GET /audit limit after", Right::admin, list_audit},
    {"GET /keys/copy", Right::view, show_key_copy},
    {"POST /login/key-copy", Right::admin, record_key_copy},
    {"GET /login/join", Right::any, enrol},
    {"POST /login/join node", Right::any, enrol},
    {"POST /login/renew", Right::any, renew_key},
    {"POST /login/check token address", Right::any, check_token},
    {"GET /login/s3 limit after", Right::glance, list_s3_keys},
    {"GET /login/s3/*", Right::glance, find_s3_key},
    {"POST /login/hold key", Right::admin, hold_key},
    {"POST /login/certificate names", Right::admin, issue_host_certificate},
    {"POST /login/user session uid gid groups directory route arguments",
     Right::glance,
     answer_user},
    {"GET /login/tickets", Right::view, give_tickets},

    {"GET /metrics", Right::view, metrics},
    {"GET /stats own", Right::view, stats},
    {"GET /stats/series after node span", Right::view, stats_series},
    {"GET /login/history cursor", Right::admin, send_history},
    {"GET /stats/disks", Right::view, disk_stats},
    {"GET /stats/slow-requests", Right::view, slow_requests},
    {"GET /prometheus/targets", Right::view, scrape_targets},
};

}  // namespace lumeofs::metad
