// SPDX-License-Identifier: Apache-2.0
#include "cli/commands.h"

#include "cli/dev.h"
#include "cli/ops/ops.h"
#include "cli/transfer.h"

namespace lumeofs::cli {
namespace {

template <int (*Run)(const DevOptions&)>
int local(Call& call) {
    DevOptions options;
    options.dir = call["dir"].text();
    options.name = call["name"].text();
    options.embedded = call["embedded"].flag();
    options.purge = call["purge"].flag();
    options.json = call.as_json();
    if (!call["metads"].is_null()) options.metads = call["metads"].number();
    if (!call["chunkds"].is_null()) options.chunkds = call["chunkds"].number();
    if (!call["base_port"].is_null()) options.base_port = call["base_port"].number();
    if (!call["mount"].is_null()) options.mount = call["mount"].text();
    return Run(options);
}

constexpr Command kCommands[] = {
    {"status", "Is anything wrong, and what helps?", "--watch --nagios", show_status},
    {"explain", "Cause, impact and cure of a problem", "[CODE]", explain},
    {"doctor", "Try all links, clocks and disks", "", doctor},
    {"events", "What has happened", "--limit=N", show_events},
    {"mute", "Take a known problem out of health and alerts", "CODE [NODE] --for=TIME --end", mute},

    {"nodes", "All daemons", "", list_nodes},
    {"node", "Stop, empty, remove or replace one"},
    {"node list", "All daemons", "", list_nodes},
    {"node show", "One of them, with its disks", "NODE", show_node},
    {"node can-stop", "Exit status 0 if nobody would notice", "NODE", can_stop},
    {"node maintenance",
     "Let a chunkd be away for a while",
     "NODE --hours=N --end",
     set_maintenance},
    {"node decommission", "Move all copies off a chunkd", "NODE --wait --stop", decommission},
    {"node remove",
     "Take out a chunkd that is empty, or lost",
     "NODE --lost --chunks=N",
     remove_node},
    {"node readmit", "Take in a chunkd that lost its disk, or was removed", "NODE", readmit_node},

    {"raft", "The group of the metads", "", show_raft},
    {"raft status", "Consensus as each metad sees it", "", show_raft},
    {"raft members", "Who belongs to the group, with which disk", "", show_members},
    {"raft add", "Take in a new metad; it must run", "NODE --learner", add_member},
    {"raft promote", "Give a learner a vote", "NODE", promote_member},
    {"raft remove", "Take out a metad", "NODE", remove_member},
    {"raft transfer", "Let another metad lead", "[NODE]", transfer_leadership},
    {"raft compact", "Cut the log of a metad, or of the leader", "[NODE]", compact_log},
    {"raft readmit", "Take in a metad that lost its disk; it must run", "NODE", readmit_member},
    {"raft recover",
     "Go on from the only disk that is left; its metad must run",
     "NODE",
     recover_group},
    {"raft adopt", "Go on from an earlier state of all metads", "--lost", adopt_metadata},

    {"recovery", "New copies for those that were lost", "--wait", show_recovery},
    {"recovery status", "How far it is", "--wait", show_recovery},
    {"recovery start", "Wait no longer for chunkds that are away", "--wait", start_recovery},
    {"recovery speed", "Of all copying", "SPEED", set_speed},
    {"rebalance", "Fill all chunkds alike", "--wait", show_rebalance},
    {"rebalance status", "How far it is", "--wait", show_rebalance},
    {"rebalance start", "It ends by itself", "--wait", start_rebalance},
    {"rebalance stop", "What has moved stays", "", stop_rebalance},
    {"gc", "The space of deleted and moved chunks", "--wait", show_garbage},
    {"gc status", "What waits to be freed", "--wait", show_garbage},
    {"gc run", "Free it", "--now --wait", collect_garbage},
    {"scrub", "Read all of a chunkd, and mend it"},
    {"scrub status", "How far it is", "NODE --wait", show_scrub},
    {"scrub start", "From the beginning", "NODE --rate-mbps=N --wait", start_scrub},

    {"chunks", "Chunks, their files and their nodes", "--node=NODE --state=STATE", list_chunks},
    {"chunk", "One of them", "[CHUNK]", show_chunk},
    {"chunk list", "All of them", "--node=NODE --state=STATE", list_chunks},
    {"chunk show", "Its file and its nodes", "CHUNK", show_chunk},
    {"chunk repair", "Read all its copies, and mend them", "CHUNK", repair_chunk},
    {"file", "Files"},
    {"file info", "What is stored of a file", "FILE", show_file},
    {"verify",
     "Read and mend all copies of FILE; or compare a local one with REMOTE",
     "FILE [REMOTE]",
     verify},
    {"upload", "Copy into the file system", "LOCAL [REMOTE]", upload},
    {"download", "Copy out of the file system", "REMOTE [LOCAL]", download},
    {"ls", "List a directory", "[REMOTE]", list_directory},
    {"cat", "Print a file", "REMOTE", print_file},
    {"clone",
     "Copy inside the file system, without the data",
     "REMOTE CLONE --recursive",
     clone_file},
    {"rm", "Delete a file, or an empty directory", "REMOTE", remove_file},

    {"dirstat", "Files, directories and bytes below a directory", "REMOTE", show_sums},
    {"policy", "How files are stored"},
    {"policy get", "The one that holds there", "REMOTE", show_policy},
    {"policy set", "For a file, or all below a directory", "REMOTE POLICY", set_policy},
    {"policy remove", "It inherits again", "REMOTE", remove_policy},
    {"quota", "Limits of directories", "", list_quotas},
    {"quota list", "All of them, or those that hold at a path", "[REMOTE]", list_quotas},
    {"quota set",
     "Limit all below a directory",
     "REMOTE --bytes=LIMIT --inodes=LIMIT --grace=TIME",
     set_quota},
    {"quota remove", "End its limits", "REMOTE", remove_quota},
    {"snapshot", "Trees as they were; each directory has them in .snap", "", list_snapshots},
    {"snapshot list", "All of them, or those of one directory", "[REMOTE]", list_snapshots},
    {"snapshot create", "Of a directory and all below it", "REMOTE SNAPSHOT", create_snapshot},
    {"snapshot delete",
     "Its space comes back in the background",
     "REMOTE SNAPSHOT",
     delete_snapshot},
    {"snapshot rename", "Give it another name", "REMOTE SNAPSHOT NEW_NAME", rename_snapshot},
    {"trash", "Removed files", "", list_trash},
    {"trash list", "All of them, or those that were at or below a path", "[REMOTE]", list_trash},
    {"trash time", "For how long a directory keeps them", "REMOTE [KEEP]", keep_trash},
    {"trash restore",
     "Undo the last removal at or below a path",
     "REMOTE --to=REMOTE --since=TIME",
     restore_trash},
    {"trash purge", "Delete for good those that were at or below a path", "REMOTE", purge_trash},

    {"sessions", "All clients", "", list_clients},
    {"client", "Mounts, and other clients"},
    {"client list", "All of them", "", list_clients},
    {"client evict", "End a session; what it has not written is lost", "SESSION", evict_client},
    {"client locks", "Locks of programs, and who waits for them", "[LOCKED] --limit=N", list_locks},
    {"client break",
     "Take the locks of a file away; their holders get EIO for all that they change",
     "LOCKED --host=HOST",
     break_locks},

    {"sync", "Wait until all that a mount has answered is durable", "MOUNTED", sync_mount},

    {"top", "Nodes, clients and operations, live", "--count=N --sort=BY", top},
    {"stats", "A line a second", "[WHOSE] --count=N", show_stats},
    {"profile", "Where the time of each operation goes", "[WHOSE] --seconds=N", show_profile},
    {"slow", "The last slow requests", "[NODE]", show_slow},
    {"metrics", "Of all daemons, for Prometheus", "--textfile=FILE", show_metrics},
    {"config", "Settings"},
    {"config get", "Those that hold now", "[KEY]", show_config},
    {"api", "Any request of the HTTP API", "METHOD PATH [ARGUMENTS] --node=NODE", call_api},

    {"dev", "A local cluster on loopback, with its mount"},
    {"dev up",
     "Start it and mount it",
     "--metads=N --chunkds=N --base-port=PORT --mount=DIR --embedded",
     local<dev_up>},
    {"dev down", "Unmount and stop it", "--purge", local<dev_down>},
    {"dev status", "What runs", "--json", local<dev_status>},
    {"dev start", "Start one daemon again", "NAME", local<dev_start>},
    {"dev stop", "End one daemon cleanly", "NAME", local<dev_stop>},
    {"dev leader", "Print the name of the leading metad", "", local<dev_leader>},
    {"dev healthy", "Exit status 0 when all is well", "", local<dev_healthy>},
};

constexpr Word kWords[] = {
    {"ARGUMENTS", "A JSON object"},
    {"CHUNK", "Its number, as logs name it"},
    {"CLONE", "The path of the new file, from the root of the file system"},
    {"CODE", "As status names it: NODE_DOWN …"},
    {"FILE", "A path from the root of the file system, or an inode"},
    {"KEEP", "12h, 7d …; 0 for no trash; inherit"},
    {"KEY", "Only this one"},
    {"LOCAL", "File or directory"},
    {"METHOD", "GET, POST, PUT or DELETE"},
    {"MOUNTED", "A directory in a mount of this host"},
    {"NAME", "metad1, chunkd2 …"},
    {"NEW_NAME", "Of the snapshot"},
    {"NODE", "master-1, datanode-2 …, a node_id or a host"},
    {"PATH", "Below /api/v1; /routes lists them"},
    {"POLICY", "replica:3, ec:4+2, ec:4+2,cold=2h …"},
    {"REMOTE", "A path from the root of the file system"},
    {"LOCKED", "One file: its path from the root of the file system, or its inode"},
    {"SESSION", "As `lumeofs client list` names it"},
    {"SNAPSHOT", "Its name"},
    {"SPEED", "slow, normal or fast"},
    {"WHOSE", "The path of a mount, or a node [the leader]"},
    {"--base-port=PORT", "Ports are this plus 1, 2 …; those of HTTP 500 more [19000]"},
    {"--bytes=LIMIT", "HARD or SOFT:HARD, such as 90G:100G; 0 for none"},
    {"--chunkds=N", "Chunk servers [3]"},
    {"--chunks=N", "Give up so many chunks, of which it has the last copy"},
    {"--count=N", "End after so many looks"},
    {"--dir=DIR", "Of a local cluster [~/.lumeofs-dev]"},
    {"--embedded", "All in one process"},
    {"--end", "End it"},
    {"--for=TIME", "30m, 4h … up to 7d [4h]"},
    {"--grace=TIME", "Then a soft limit that is passed counts as hard [7d]"},
    {"--host=HOST", "Only on this host, as `lumeofs client locks` names it"},
    {"--hours=N", "For so long its chunks are not copied [4]"},
    {"--inodes=LIMIT", "Files and directories: HARD or SOFT:HARD; 0 for none"},
    {"--json", "As JSON"},
    {"--learner", "It keeps a copy of the metadata, and has no vote"},
    {"--limit=N", "So many [100]"},
    {"--lost", "What is away will not come back"},
    {"--metads=LIST", "HOST:PORT,HOST:PORT… [$LUMEOFS_METADS]"},
    {"--metads=N", "1, 3 or 5 metadata servers [3]"},
    {"--mount=DIR", "Where to mount [DIR/mnt]"},
    {"--nagios", "One line, and exit status 0 to 3"},
    {"--node=NODE", "Of this node"},
    {"--now", "Also what is younger than the safety delay"},
    {"--purge", "Delete its data too"},
    {"--rate-mbps=N", "Of reading [200]"},
    {"--recursive", "A directory and all below it, as of one moment"},
    {"--seconds=N", "Of the next so many seconds [since the start]"},
    {"--since=TIME", "All that was removed in the last 30m, 2d …"},
    {"--sort=BY", "Nodes by name, read, write, latency or used [name]"},
    {"--state=STATE", "Only those that are ok, short, missing or lost"},
    {"--stop", "Keep the chunkd after all"},
    {"--textfile=FILE", "Replace this file, for node_exporter"},
    {"--to=REMOTE", "Under this path instead of its own"},
    {"--wait", "Until it is done"},
    {"--watch", "Again every two seconds"},
};

}  // namespace

std::span<const Command> commands() { return kCommands; }
std::span<const Word> words() { return kWords; }

}  // namespace lumeofs::cli
