// SPDX-License-Identifier: Apache-2.0
// THE TABLE of what can be wrong: each kind of problem with its cause, its impact and what helps.
// `lumeofs explain CODE` prints a row. Codes stay as they are: scripts and alerts look for them.
//
// To add a problem, add its row, and find it in metad/admin/diagnose.cc. A row without its three
// texts does not compile, nor does a code without a row. A test fails for a row that nothing finds.
// Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

namespace lumeofs {

// critical: programs wait, or data cannot be read. warning: one more failure could make it so.
// info: it is expected, and under way.
enum class Severity : uint8_t { info, warning, critical };
// Advice says nothing of copies and votes: a cluster is `stable` in spite of it.
enum class Concern : uint8_t { service, advice };

struct ProblemKind {
    std::string_view code;
    Severity severity;
    Concern concern;
    std::string_view cause, impact, help;
};

inline constexpr ProblemKind kProblemKinds[] = {
    {"NO_LEADER",
     Severity::critical,
     Concern::service,
     "Fewer than a majority of the metads run, reach each other and have a vote.",
     "Programs wait, and go on when there is a leader.",
     "Start the metads that are down, or mend the network between them. `lumeofs raft` shows "
     "what each one waits for. Start one whose disk is lost with an empty data_dir. If most or "
     "all are lost for good, docs/BACKUP.md has the ways back."},
    {"VOLUME_DOWN",
     Severity::critical,
     Concern::service,
     "Fewer than a majority of the metads of a volume run, reach each other and have its disks.",
     "The programs on this volume wait. Other volumes go on.",
     "Start its metads: `lumeofs volume` names them. If they are lost, see VOLUMES.md."},
    {"CHUNKS_MISSING",
     Severity::critical,
     Concern::service,
     "All chunkds that hold these chunks are away.",
     "Programs that use these files wait.",
     "Start one of the chunkds that are down. `lumeofs chunks --state missing` names files and "
     "nodes. If all their disks are lost, delete the files and restore them."},
    {"CHUNKS_LOST",
     Severity::critical,
     Concern::service,
     "The chunkds are here, but no copy has all that was written: disks were emptied, or put "
     "back to an earlier state. Or `raft adopt` has brought back the names of deleted files.",
     "Reading and writing these files waits, and then gives EIO.",
     "Bring back a disk that had them: they serve again by themselves. Else delete the files "
     "(`lumeofs chunks --state lost`) and restore them."},
    {"CHUNKS_CORRUPT",
     Severity::critical,
     Concern::service,
     "One block does not match its checksum in any copy that is online.",
     "Reading that block gives EIO. The rest of the file is served.",
     "Start the chunkds that are down. Else restore the file, or write over that block; "
     "a file that is coded, cloned or in a snapshot must be replaced."},
    {"WRITES_WAIT",
     Severity::critical,
     Concern::service,
     "Fewer chunkds, or fewer copies of some chunks, are online than min_write_replicas.",
     "Programs that write wait. One copy is enough for reading.",
     "Start the chunkds that are down. `lumeofs recovery start` makes new copies now, without "
     "waiting for them."},
    {"SPACE_FULL",
     Severity::critical,
     Concern::service,
     "Fewer chunkds than min_write_replicas have room for a new chunk.",
     "Programs get ENOSPC for new data. Reading and deleting go on.",
     "Delete files and run `lumeofs gc run --now`, or add disks or chunkds."},
    {"METADATA_FULL",
     Severity::critical,
     Concern::service,
     "The disks of a majority of the metads are full.",
     "Programs get ENOSPC for what creates something. Reading and deleting go on.",
     "Delete files, or give the data_dir of the metads more room."},
    {"METADATA_OLD",
     Severity::critical,
     Concern::service,
     "The metads were put back to an earlier state: a backup, or snapshots of their machines.",
     "All programs wait. Nothing is changed or deleted on the chunkds.",
     "Stop all metads, bring their newer data_dirs back, and start them: nothing is lost. If those "
     "are gone, `lumeofs raft adopt --lost` goes on from this state. Names and sizes are then as "
     "they were: files made since are gone, those deleted since are CHUNKS_LOST, what was cut "
     "off since reads as zeros, and open files give EIO. If the metads were emptied, or a "
     "backup is newer, restore that instead: see docs/BACKUP.md."},
    {"CHUNKS_NEWER",
     Severity::warning,
     Concern::advice,
     "The metadata was restored or adopted, and the chunks of these files were written or cut "
     "after its time. One that was only moved or repaired, also earlier, cannot be told from "
     "those.",
     "They may show newer bytes, or zeros, in their old size. A clone or a snapshot shows what was "
     "written to its original.",
     "`lumeofs backup newer` names all of them. Check, replace or delete them; then `lumeofs "
     "backup "
     "newer --accept` ends this."},
    {"METAD_DOWN",
     Severity::warning,
     Concern::service,
     "A metad is stopped, has died or is cut off.",
     "If a majority of the metads is away, all programs wait.",
     "Start it. If its disk is lost, start it with an empty data_dir and run `lumeofs raft "
     "readmit NODE`. If the machine is gone, run `lumeofs raft remove NODE` and add another one."},
    {"VOLUME_SHORT",
     Severity::warning,
     Concern::service,
     "A metad of a volume is away, lags, or is being filled.",
     "If a majority of its metads is away, the programs on this volume wait.",
     "Start that metad. If it will stay away, `lumeofs volume leave NODE` moves its volumes."},
    {"METAD_REPLACED",
     Severity::warning,
     Concern::service,
     "A metad came back with an empty or older disk, and has forgotten what it had promised.",
     "It has no vote, so the group is one short.",
     "Bring the right disk back, or run `lumeofs raft readmit NODE`."},
    {"METAD_FILLING",
     Severity::warning,
     Concern::service,
     "A metad that was added or taken in again gets the state of the others.",
     "It has no vote until it has caught up.",
     "Wait, and stop no other metad meanwhile. `lumeofs raft members` shows how far it is."},
    {"METAD_TROUBLE",
     Severity::warning,
     Concern::service,
     "The group of the metads needs a person: a configured one is no member, or their databases "
     "differ.",
     "The metadata has fewer good copies than it should have.",
     "Do what the line says. `lumeofs raft` shows the view of each metad."},
    {"METADATA_LOW",
     Severity::warning,
     Concern::service,
     "The disk of a metad is full, or nearly so.",
     "When a majority of these disks is full, nothing new can be made.",
     "Give its data_dir more room, or delete files. `lumeofs raft compact` shortens the log."},
    {"NODE_DOWN",
     Severity::warning,
     Concern::service,
     "A chunkd has died, is cut off, or has stayed away beyond its maintenance.",
     "Its chunks have one copy less, until it is back or they are copied elsewhere.",
     "Start it. If it is gone for good, run `lumeofs node remove NODE --lost`."},
    {"NODE_REFUSED",
     Severity::warning,
     Concern::service,
     "A chunkd came with another or an emptied data directory.",
     "It serves nothing.",
     "Bring the right directory back, or run `lumeofs node readmit NODE`. A new chunkd needs a "
     "node_id of its own."},
    {"NODE_FULL",
     Severity::warning,
     Concern::service,
     "A disk of a chunkd had no room for a write.",
     "Its chunks move to other nodes when they grow.",
     "Delete files and run `lumeofs gc run --now`, or add a chunkd and run `lumeofs rebalance "
     "start`."},
    {"DISK_FAILED",
     Severity::warning,
     Concern::service,
     "A write or a sync failed, or the disk was not mounted at the start.",
     "Its copies are made again from the others.",
     "Mount the old disk again; or give a new one another path in data_dir. Then start the chunkd "
     "again."},
    {"CHUNKS_SHORT",
     Severity::warning,
     Concern::service,
     "A chunkd or a disk is away, or there are too few chunkds with room.",
     "Fewer further failures are borne than usual.",
     "`lumeofs recovery status` shows the repair. `lumeofs recovery speed fast` takes its limit "
     "away."},
    {"REPAIR_STUCK",
     Severity::warning,
     Concern::service,
     "Chunks lack copies, and none was made for a minute.",
     "They stay short until somebody acts.",
     "Start the chunkds that are down, or add one. `lumeofs doctor` finds chunkds that do not "
     "reach each other."},
    {"MOVE_STUCK",
     Severity::warning,
     Concern::service,
     "A decommission or a rebalance has moved no chunk for minutes.",
     "It does not end. No chunk has fewer copies for that.",
     "`lumeofs status` says why, and `lumeofs doctor` finds chunkds that do not reach each other. "
     "It goes on by itself when it can."},
    {"CLIENT_STUCK",
     Severity::warning,
     Concern::service,
     "A client does not give back a file that others want: it stands still, or waits for "
     "chunkds.",
     "Programs of other clients wait for that file.",
     "Look at its host. `lumeofs client evict SESSION` ends the session; it loses what it has "
     "not written."},
    {"SPACE_LOW",
     Severity::warning,
     Concern::advice,
     "A chunkd has used 80 % of the space that it can have, or has no room for a chunk.",
     "When too few chunkds have room, new data is refused.",
     "Delete files and run `lumeofs gc run --now`, or add a chunkd and run `lumeofs rebalance "
     "start`."},
    {"BLOCKS_CORRUPT",
     Severity::warning,
     Concern::advice,
     "Blocks on a disk do not match their checksums, and no other copy could mend them yet.",
     "Other copies are read instead. A block that is bad on all of them is EIO.",
     "`lumeofs scrub start NODE` reads all of the node. Replace a disk on which this repeats."},
    {"DISK_SLOW",
     Severity::warning,
     Concern::advice,
     "More than one of a hundred reads and syncs of a disk took over a second.",
     "Each write to its chunks waits for it.",
     "Look at the disk (dmesg, iostat -x 1). `lumeofs node decommission NODE` empties the node."},
    {"LINK_BROKEN",
     Severity::warning,
     Concern::advice,
     "Two chunkds do not reach each other, though the leader hears both.",
     "Chunks that they share go on without one of them.",
     "`lumeofs doctor` tries all links. Look at firewalls and routes."},
    {"ZONE_SHORT",
     Severity::warning,
     Concern::advice,
     "The chunkds are in fewer zones than there are copies.",
     "The loss of one zone costs more than one copy.",
     "Add chunkds in another zone, or mute this if it is meant to be."},
    {"CONVERSION_BLOCKED",
     Severity::warning,
     Concern::advice,
     "A policy ec:K+M needs K+M chunkds that are online, not drained, and below 90 % of their "
     "space.",
     "These chunks keep their copies, and take more space than the policy says.",
     "Start or add chunkds, make room, or set a policy with fewer shards."},
    {"LEADER_UNSTABLE",
     Severity::warning,
     Concern::advice,
     "Three leaders fell silent within 15 minutes.",
     "Programs pause for some seconds each time.",
     "`lumeofs doctor` measures disks and links. A larger election_timeout bears slow ones."},
    {"CLOCK_SKEW",
     Severity::warning,
     Concern::advice,
     "The clock of a node differs from the leader's by more than a second.",
     "Times of files and of logs are off. No data is at risk.",
     "Run NTP on all nodes: timedatectl set-ntp true."},
    {"VERSIONS_MIXED",
     Severity::warning,
     Concern::advice,
     "Nodes have run different releases for a day.",
     "They may differ in what they can do.",
     "Install one release on all nodes, and run `lumeofs upgrade`."},
    {"RESTART_NEEDED",
     Severity::warning,
     Concern::advice,
     "The program of a daemon was replaced, and the daemon still runs the one before.",
     "What was installed has no effect yet. The next crash would start it, unplanned.",
     "When all nodes have their packages, `lumeofs upgrade` restarts one after the other."},
    {"CONFIG_DIFFERS",
     Severity::warning,
     Concern::advice,
     "The metads have different values for a key that counts for the whole cluster.",
     "The cluster behaves differently when another one leads.",
     "Make the files equal, and start the changed metads again, one at a time."},
    {"BACKUP_FAILED",
     Severity::warning,
     Concern::advice,
     "A metad could not write a backup, or the copy of its log: the folder is full, or not there, "
     "or not for its user.",
     "A restore from that folder would lose more. Programs are not affected.",
     "Mend the folder: a schedule tries again each minute. `lumeofs backup` shows each metad; "
     "`lumeofs backup schedule` sets another folder, or ends it."},
    {"BACKUP_OLD",
     Severity::warning,
     Concern::advice,
     "There is a schedule, and a metad has written no full backup for 26 hours.",
     "A restore from its folder would lose more. Programs are not affected.",
     "`lumeofs backup` shows each metad. See whether its folder hangs, and take one by `lumeofs "
     "backup now --to DIR`."},
    {"HTTP_DOWN",
     Severity::warning,
     Concern::advice,
     "The lumeofs-http beside a daemon has ended, or is not installed.",
     "That node answers no HTTP and gives no metrics. Files and `lumeofs` are not affected.",
     "The daemon starts it again by itself. It must lie beside the daemon, or in "
     "../libexec/lumeofs."},
    {"MAINTENANCE",
     Severity::info,
     Concern::service,
     "A chunkd was put into maintenance, or was stopped cleanly.",
     "Its chunks have one copy less while it is away. They are not copied elsewhere before its "
     "time is over.",
     "Start it, and run `lumeofs node maintenance NODE --end`."},
    {"DRAINING",
     Severity::info,
     Concern::service,
     "A chunkd is being decommissioned.",
     "Its chunks are copied elsewhere. None has fewer copies meanwhile.",
     "When it is empty, run `lumeofs node remove NODE`. `lumeofs node decommission NODE --stop` "
     "keeps it."},
    {"REBALANCING",
     Severity::info,
     Concern::service,
     "Chunks move from fuller chunkds to emptier ones.",
     "Disks and network have more to do. No chunk has fewer copies meanwhile.",
     "`lumeofs rebalance stop` ends it; `lumeofs recovery speed slow` eases it."},
    {"CONVERTING",
     Severity::info,
     Concern::advice,
     "Cold chunks under a policy ec:K+M become shards.",
     "Disks and network have more to do. The copies go when the shards are durable.",
     "`lumeofs recovery speed slow` eases it. `lumeofs gc run --now` frees the old copies at "
     "once."},
    {"CLIENTS_ATTACH",
     Severity::info,
     Concern::service,
     "A new leader waits for the clients to say what they hold.",
     "Programs wait, for five seconds at most.",
     "Wait."},
    {"MIRROR_SPLIT",
     Severity::warning,
     Concern::advice,
     "One site was promoted by force. The other one may have changes that came after the last "
     "common cut.",
     "Nothing is mirrored. The site that was replaced takes no writes, and keeps all that it has.",
     "On the host of lumeofs-mirror: `lumeofs mirror conflicts`, and again with --apply. Then "
     "`lumeofs mirror rejoin` at the site that was replaced."},
    {"MIRROR_STOPPED",
     Severity::warning,
     Concern::advice,
     "lumeofs-mirror does not run, does not reach both sites, or fails.",
     "The site that follows falls behind. The one that serves keeps the space of all that it "
     "overwrites or deletes.",
     "`lumeofs mirror status` at both sites says why. Start lumeofs-mirror, or mend the line. If "
     "the other site is gone for good: `lumeofs mirror delete`."},
    {"MIRROR_LATE",
     Severity::warning,
     Concern::advice,
     "The last cut that both sites have is older than two intervals and a minute: more has "
     "changed than the line carries.",
     "A disaster would lose all that was written since.",
     "`lumeofs mirror status` shows what is left to copy. Wait, or give the mirror a faster line."},
    {"SYNCER_ONLY",
     Severity::info,
     Concern::advice,
     "An administrator has set the write fence, or this site follows another one.",
     "Programs get EROFS for every change. Reading goes on.",
     "`lumeofs synceronly off` lets them write again. Where a site follows: `lumeofs mirror "
     "switch`."},
    {"ONE_COPY",
     Severity::info,
     Concern::advice,
     "The cluster has had one chunkd only, or was founded with default_replicas 1.",
     "The loss of one disk loses data.",
     "Let more hosts join: a cluster of `lumeofs init` then makes more copies. Else keep a "
     "backup."},
    {"AUTH_OFF",
     Severity::info,
     Concern::advice,
     "Others can reach a daemon, and it has auth.mode none or auth.optional.",
     "Whoever reaches its port can read, change and delete everything.",
     "Give the cluster keys, as SECURITY.md says. On a network where you trust everybody it may "
     "stay so."},
    {"VOLUME_MOVING",
     Severity::info,
     Concern::service,
     "A volume is copied to other metads.",
     "Its programs see one hand-over of the leadership.",
     "Wait. `lumeofs volume` shows how far it is."},
    {"DEBUG_LOG",
     Severity::info,
     Concern::advice,
     "A node has logged at the level debug for over an hour.",
     "It is slower, and its log grows fast.",
     "Set log.level to info in its configuration, and send it SIGHUP."},
};
static_assert(
    std::none_of(std::begin(kProblemKinds), std::end(kProblemKinds), [](const auto& kind) {
        return kind.cause.empty() || kind.impact.empty() || kind.help.empty();
    }));

// Null: there is no such code.
constexpr const ProblemKind* find_problem_kind(std::string_view code) {
    for (const ProblemKind& kind : kProblemKinds) {
        if (kind.code == code) return &kind;
    }
    return nullptr;
}

// A code in the source is looked up by the compiler.
struct ProblemCode {
    consteval ProblemCode(const char* code) {  // NOLINT: implicit
        while (kProblemKinds[row].code != code) ++row;
    }
    const ProblemKind* operator->() const { return &kProblemKinds[row]; }
    size_t row = 0;
};

constexpr std::string_view severity_name(Severity severity) {
    constexpr std::string_view kNames[] = {"info", "warning", "critical"};
    return kNames[static_cast<size_t>(severity)];
}

}  // namespace lumeofs
