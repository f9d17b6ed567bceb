// SPDX-License-Identifier: Apache-2.0
// THE TABLE of the questions and orders that a metad answers. To add one: its row, its function in
// the file of its kind, and its answer in docs/api/openapi.json.
//
//   AskHere    each metad answers for itself, also without a leader
//   AskLeader  only the leader knows; it is asked after a read barrier. Others name the leader
//
// A handler answers at once or later. single-thread: the metad loop.
#pragma once

#include <variant>

#include "metad/admin/office.h"

namespace lumeofs::metad {

using AskHere = void(Here&, const ApiRequest&, const ApiDone&);
using AskLeader = void(Office&, const ApiRequest&, const ApiDone&);

// cluster.cc: the cluster in one look
AskHere cluster_health, own_health, own_status, list_events;
AskLeader cluster_status, cluster_config, mute, list_sessions, evict_session;
// locks.cc: the locks of programs
AskLeader list_locks, break_locks;
// nodes.cc: the life of a node
AskLeader list_nodes, show_node, set_maintenance, set_decommission, decommission_status,
    remove_node, readmit_node;
// group.cc: the metads
AskHere group_status, who_leads, readmit_member, compact_log, recover_group;
AskLeader list_members, add_member, promote_member, remove_member, transfer_leadership,
    adopt_metadata;
// chunks.cc: chunks and files
AskLeader list_chunks, show_chunk, repair_chunk, show_file;
// upkeep.cc: work on the whole cluster
AskLeader recovery_status, start_recovery, set_speed, rebalance_status, start_rebalance,
    stop_rebalance, ask_about_garbage, optimize;
// monitoring.cc: figures
AskHere metrics, stats;
AskLeader slow_requests, scrape_targets;

struct Route {
    std::string_view text;  // method, path, and the arguments that it takes
    std::variant<AskHere*, AskLeader*> handler;
};

inline constexpr Route kRoutes[] = {
    {"GET /cluster/status", cluster_status},
    {"GET /cluster/health strict", cluster_health},
    {"GET /cluster/config", cluster_config},
    {"GET /health", own_health},
    {"GET /status", own_status},
    {"POST /mutes/* node for", mute},
    {"DELETE /mutes/* node", mute},
    {"GET /events limit own", list_events},
    {"GET /sessions limit after", list_sessions},
    {"DELETE /sessions/*", evict_session},
    {"GET /locks path inode limit", list_locks},
    {"DELETE /locks path inode host", break_locks},

    {"GET /nodes role state limit after", list_nodes},
    {"GET /nodes/*", show_node},
    {"GET /nodes/*/status", show_node},
    {"POST /nodes/*/maintenance hours", set_maintenance},
    {"DELETE /nodes/*/maintenance", set_maintenance},
    {"POST /nodes/*/decommission", set_decommission},
    {"DELETE /nodes/*/decommission", set_decommission},
    {"GET /nodes/*/decommission-status", decommission_status},
    {"DELETE /nodes/* lost chunks", remove_node},
    {"POST /nodes/*/readmit", readmit_node},

    {"GET /raft/status", group_status},
    {"GET /raft/leader", who_leads},
    {"GET /raft/members", list_members},
    {"POST /raft/members id address role", add_member},
    {"POST /raft/members/*/promote", promote_member},
    {"POST /raft/members/*/readmit", readmit_member},
    {"DELETE /raft/members/*", remove_member},
    {"POST /raft/transfer-leadership to", transfer_leadership},
    {"POST /raft/compact", compact_log},
    {"POST /raft/recover", recover_group},
    {"POST /raft/adopt lost", adopt_metadata},

    {"GET /chunks node state limit after", list_chunks},
    {"GET /chunks/*", show_chunk},
    {"POST /chunks/*/repair", repair_chunk},
    {"GET /file path inode after", show_file},

    {"GET /recovery/status", recovery_status},
    {"POST /recovery/start", start_recovery},
    {"POST /recovery/speed speed", set_speed},
    {"GET /rebalance/status", rebalance_status},
    {"POST /rebalance/start", start_rebalance},
    {"POST /rebalance/stop", stop_rebalance},
    {"GET /gc/status", ask_about_garbage},
    {"POST /gc/run now", ask_about_garbage},
    {"GET /optimize", optimize},
    {"POST /optimize", optimize},

    {"GET /metrics", metrics},
    {"GET /stats own", stats},
    {"GET /stats/slow-requests", slow_requests},
    {"GET /prometheus/targets", scrape_targets},
};

}  // namespace lumeofs::metad
