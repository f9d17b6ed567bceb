// SPDX-License-Identifier: Apache-2.0
// THE TABLE of what can be wrong: each kind of problem with its cause, its impact and what helps.
// `lumeofs explain CODE` prints a row. Codes stay as they are: scripts and alerts look for them.
//
// To add a problem, add its row, and find it in metad/admin/health. A row without its three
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
     "No majority of the metadata servers is running, connected and able to vote.",
     "File operations block until a leader is elected.",
     "Start the metadata servers that are down, or fix the network between them. `lumeofs raft` "
     "shows what each is waiting for. If a server has lost its disk, start it with an empty "
     "data_dir. If most or all are permanently lost, see docs/BACKUP.md."},
    {"VOLUME_DOWN",
     Severity::critical,
     Concern::service,
     "No majority of a volume's metadata servers is running, connected and holding its data.",
     "File operations on this volume block. Other volumes are not affected.",
     "Start its metadata servers, which `lumeofs volume` lists. If they are lost, see VOLUMES.md."},
    {"CHUNKS_MISSING",
     Severity::critical,
     Concern::service,
     "All chunk servers that hold these chunks are offline.",
     "Reads and writes of these files block.",
     "Start one of the offline chunk servers. `lumeofs chunks --state missing` lists the files and "
     "servers. If all their disks are lost, delete the files and restore them. If the volume is "
     "mirrored, first see whether the other site has them."},
    {"CHUNKS_LOST",
     Severity::critical,
     Concern::service,
     "The chunk servers are online, but no replica is complete: disks were emptied or rolled back, "
     "or `raft adopt` restored the directory entries of deleted files.",
     "Reads and writes of these files block, then fail with EIO.",
     "Reattach a disk that held the chunks; they recover automatically. Otherwise delete the files "
     "(`lumeofs chunks --state lost`) and restore them. If the volume is mirrored, first see "
     "whether the other site has them."},
    {"CHUNKS_CORRUPT",
     Severity::critical,
     Concern::service,
     "A block fails its checksum in every online replica.",
     "Reading that block fails with EIO. The rest of the file is readable.",
     "Start any offline chunk servers. Otherwise restore the file or overwrite that block. A file "
     "that is erasure-coded, cloned or in a snapshot must be replaced."},
    {"WRITES_WAIT",
     Severity::critical,
     Concern::service,
     "Fewer than min_write_replicas chunk servers, or replicas of some chunks, are online.",
     "Writes block until the chunk has enough replicas again. Reads need only one replica.",
     "Start the offline chunk servers, or provide space on others: a chunk that a write waits for "
     "is repaired at once. `lumeofs recovery start` repairs the other chunks too."},
    {"SPACE_FULL",
     Severity::critical,
     Concern::service,
     "Fewer than min_write_replicas chunk servers have space for a new chunk.",
     "Writing new data fails with ENOSPC. Reading and deleting still work.",
     "Delete files or snapshots, or add disks or chunk servers."},
    {"METADATA_FULL",
     Severity::critical,
     Concern::service,
     "The disks of a majority of the metadata servers are full.",
     "Creating anything fails with ENOSPC. Reading and deleting still work.",
     "Delete files, or add space to the data_dir of the metadata servers."},
    {"METADATA_OLD",
     Severity::critical,
     Concern::service,
     "The metadata servers were rolled back, from a backup or from machine snapshots.",
     "All file operations block. Nothing is changed or deleted on the chunk servers.",
     "After `lumeofs backup restore`, wait: this ends by itself. Otherwise, "
     "to lose nothing, stop all metadata servers, restore their newer data_dirs and start them. If "
     "those are gone, `lumeofs raft adopt --lost` continues from this state. Names and sizes then "
     "revert: files created since are gone, files deleted since are CHUNKS_LOST, ranges truncated "
     "since read as zeros, and open files return EIO. If the servers were emptied or a newer "
     "backup exists, restore the backup instead: see docs/BACKUP.md."},
    {"CHUNKS_NEWER",
     Severity::warning,
     Concern::advice,
     "The metadata was restored or adopted, and chunks of these files were written or truncated "
     "after the restore point. Chunks that were only erasure-coded since are also listed.",
     "The files have their old size but may contain newer data or zeros. A clone or snapshot shows "
     "what was written to its original.",
     "List the files with `lumeofs backup newer`. Check, replace or delete them, then run `lumeofs "
     "backup newer --accept`."},
    {"METAD_DOWN",
     Severity::warning,
     Concern::service,
     "A metadata server is stopped, has crashed or is unreachable.",
     "If a majority of the metadata servers is offline, all file operations block.",
     "Start it. If its disk is lost, start it with an empty data_dir and run `lumeofs raft "
     "readmit NODE`. If its host is lost, `lumeofs host replace HOST --lost --plan` shows how to "
     "replace it. To continue without it, run `lumeofs raft remove NODE`."},
    {"VOLUME_SHORT",
     Severity::warning,
     Concern::service,
     "One of a volume's metadata servers is offline, lagging or catching up.",
     "If a majority of its metadata servers is offline, file operations on this volume block.",
     "Start that server. If it will stay offline, move its volumes with `lumeofs volume leave "
     "NODE`."},
    {"METAD_REPLACED",
     Severity::warning,
     Concern::service,
     "A metadata server restarted with an empty or older disk and has lost its Raft state.",
     "It cannot vote, so the group has one voter fewer.",
     "Reattach the original disk, or run `lumeofs raft readmit NODE`."},
    {"METAD_FILLING",
     Severity::warning,
     Concern::service,
     "A new, readmitted or lagging metadata server is catching up with the others.",
     "It does not count towards fault tolerance until it has caught up.",
     "Wait, and do not stop another metadata server meanwhile. `lumeofs raft members` shows "
     "progress."},
    {"METAD_TROUBLE",
     Severity::warning,
     Concern::service,
     "The metadata group needs attention: a configured server is not a member, or the databases "
     "differ.",
     "Metadata redundancy is reduced.",
     "Follow the advice in `lumeofs status`. `lumeofs raft` shows the state of each server."},
    {"METADATA_LOW",
     Severity::warning,
     Concern::service,
     "The disk of a metadata server is full or nearly full.",
     "When a majority of these disks is full, nothing can be created.",
     "Add space to its data_dir, or delete files. `lumeofs raft compact` shrinks the log."},
    {"NODE_DOWN",
     Severity::warning,
     Concern::service,
     "A chunk server has crashed, is unreachable, or is still offline after its maintenance "
     "period.",
     "Its chunks have one replica fewer until it returns or they are re-replicated.",
     "Start it. If its host is lost, `lumeofs host replace HOST --lost --plan` shows how to "
     "replace it. To continue without it, run `lumeofs node remove NODE --lost`."},
    {"NODE_REFUSED",
     Severity::warning,
     Concern::service,
     "A chunk server started with a different, empty or cloned data directory.",
     "The server is not used.",
     "Restore the original directory, or run `lumeofs node readmit NODE`. A new chunk server needs "
     "its own node_id."},
    {"NODE_FULL",
     Severity::warning,
     Concern::service,
     "A disk of a chunk server had no space for a write.",
     "Its chunks move to other nodes when they grow.",
     "Delete files or snapshots, or add a chunk server and run `lumeofs rebalance start`."},
    {"DISK_FAILED",
     Severity::warning,
     Concern::service,
     "A write, sync or periodic probe failed, or the disk was not mounted at start-up.",
     "Its chunks are re-replicated from other servers.",
     "Mount the disk: one that was missing at start-up is taken up by itself. If it is broken, "
     "mount a new one in its place and run `lumeofs disk replace NODE DISK`."},
    {"CHUNKS_SHORT",
     Severity::warning,
     Concern::service,
     "A chunk server or disk is offline, or too few chunk servers have free space.",
     "Redundancy is reduced.",
     "`lumeofs recovery status` shows repair progress. `lumeofs recovery speed fast` removes the "
     "rate limit."},
    {"REPAIR_STUCK",
     Severity::warning,
     Concern::service,
     "Chunks are missing replicas, and none was repaired in the last minute.",
     "Redundancy stays reduced until the cause is fixed.",
     "Start the offline chunk servers, or add one. `lumeofs doctor` finds servers that cannot "
     "reach each other."},
    {"MOVE_STUCK",
     Severity::warning,
     Concern::service,
     "A decommission or a rebalance has moved no chunk for minutes.",
     "The task cannot finish. Redundancy is not affected.",
     "`lumeofs status` shows the reason, and `lumeofs doctor` finds servers that cannot reach each "
     "other. The task resumes automatically."},
    {"CLIENT_STUCK",
     Severity::warning,
     Concern::service,
     "A client is not releasing a file that others need: it has stalled, or is waiting for chunk "
     "servers.",
     "Other clients block on that file.",
     "Check the client's host. `lumeofs client evict SESSION` ends the session; its buffered "
     "writes go to a recovery directory if it reconnects."},
    {"CLUSTER_STOPPED",
     Severity::warning,
     Concern::service,
     "An administrator has run `lumeofs cluster stop`. This lasts across restarts.",
     "Programs that write wait. The data of absent chunk servers is not re-replicated.",
     "Start all hosts, then run `lumeofs cluster start`."},
    {"WRITEBACK_STUCK",
     Severity::warning,
     Concern::advice,
     "A client reaches the leader, but has been unable to store buffered writes for 10 seconds.",
     "Programs on that mount wait. The data exists only in the client's memory.",
     "Do not kill the client or its host. Start the chunk servers that are down, or fix the "
     "firewall or route between them and the client."},
    {"WRITER_DORMANT",
     Severity::warning,
     Concern::advice,
     "A client stopped responding while it was writing: its host is suspended, cut off or down.",
     "Its last changes may exist only in its memory. Other clients do not see them.",
     "Resume or reconnect its host, and keep it mounted. If the client is gone, mount the same "
     "directory again or run `lumeofs client evict SESSION`. The session ends after a day."},
    {"CLIENT_DORMANT",
     Severity::info,
     Concern::advice,
     "A client does not respond, and the leader cannot tell whether it has unwritten changes.",
     "Other clients do not see such changes until it returns.",
     "Reconnect its host, or run `lumeofs client evict SESSION`. The session ends after a day."},
    {"FILES_INCOMPLETE",
     Severity::warning,
     Concern::advice,
     "A client wrote to these files, but crashed, stopped responding or failed to write before "
     "their data was stored.",
     "Renaming or linking a file that has lost data fails with EIO, and so may opening a new one.",
     "A dormant writer completes its files when it returns. Otherwise rewrite or delete them, or "
     "`touch` those that are usable as they are. `lumeofs status --json` lists up to 100 at a "
     "time."},
    {"CHANGES_LOST",
     Severity::warning,
     Concern::advice,
     "A mount has lost unsynced changes: another client changed the same files during an outage, "
     "its session ended, or a write-back failed.",
     "Files and directories may lack those changes. If no call could report the loss, its author "
     "is fenced: creations, removals, truncations, renames and links fail with EIO.",
     "Check the output of the programs that ran on that mount. Then write the listed files anew "
     "or remove them, or run `lumeofs sync --accept-loss MOUNTPOINT` on that host as the author "
     "or root. Without a fence, the notice ends after an hour."},
    {"FILES_RECOVERED",
     Severity::warning,
     Concern::advice,
     "After an outage, a client could not apply its changes in place. It saved them in "
     "lost+found-UID under their original paths.",
     "The original files lack these changes. A saved file has holes where its data had already "
     "been written.",
     "Compare each saved file with the original, then move or delete it."},
    {"TRASH_PURGED",
     Severity::warning,
     Concern::advice,
     "The chunk servers or the metadata disks ran low on space within the last day.",
     "The oldest files in the trash were deleted before their retention time had passed.",
     "Add space, or shorten the retention with `lumeofs trash time`."},
    {"QUOTA_FULL",
     Severity::info,
     Concern::advice,
     "A directory, user or group has reached its quota, or the quota has refused a request in the "
     "last 10 minutes.",
     "Creating or growing files under this quota fails with EDQUOT.",
     "`lumeofs quota list PATH` shows the quotas that apply to a file. Delete files, or raise the "
     "limit with `lumeofs quota set`."},
    {"DELETED_DATA_HELD",
     Severity::info,
     Concern::advice,
     "A client has deleted files open, and either it is dormant, or a quota of those files or a "
     "chunk server is full.",
     "The files use space until they are closed or the session ends. They count towards quotas "
     "unless all their holders are dormant.",
     "Stop the programs that have them open. If the client is gone for good, as a replaced "
     "container is, run `lumeofs client evict SESSION`."},
    {"SPACE_LOW",
     Severity::warning,
     Concern::advice,
     "A chunk server has used 80 % of its space, or has no space for another chunk.",
     "When too few chunk servers have free space, new data is refused.",
     "Delete files or snapshots, or add a chunk server and run `lumeofs rebalance start`."},
    {"BLOCKS_CORRUPT",
     Severity::warning,
     Concern::advice,
     "Blocks on a disk fail their checksums and have not yet been repaired from another replica.",
     "Reads use other replicas. Reading a block that is corrupt in all replicas fails with EIO.",
     "`lumeofs scrub start NODE` verifies the whole server. Replace the disk if this recurs."},
    {"DISK_UNENCRYPTED",
     Severity::warning,
     Concern::advice,
     "A server has require_encryption, but a data, metadata or backup directory is on neither "
     "dm-crypt nor fscrypt, and no file named ENCRYPTED declares its disk encrypted.",
     "A server without the setting writes plain data there. One with it refuses the directory.",
     "Unlock and mount the disk, or move the data to an encrypted one and set require_encryption "
     "in that server's file. See docs/ENCRYPTION.md."},
    {"DISK_SLOW",
     Severity::warning,
     Concern::advice,
     "A disk or host keeps stalling, or over 1 % of a disk's reads and syncs took over a second.",
     "Its chunks are slow. While it stalls, new and active chunks go elsewhere if possible.",
     "Check the disk (dmesg, iostat -x 1), and the server's log for a lack of space or file "
     "descriptors. `lumeofs node decommission NODE` drains the server."},
    {"LINK_BROKEN",
     Severity::warning,
     Concern::advice,
     "Two chunk servers cannot reach each other, although both reach the leader.",
     "Chunks stored on both continue without one of the two replicas.",
     "`lumeofs doctor` tests all links. Check firewalls and routes."},
    {"MTU_BLACK_HOLE",
     Severity::warning,
     Concern::advice,
     "The network silently drops full-size packets between a host and a server, in one direction "
     "or both, while small packets pass.",
     "Their connections use packets of about 1 KiB, which cost throughput and processor time.",
     "Give both hosts, and the switches and tunnels between them, the same MTU; see "
     "docs/NETWORK.md. The connections return to full-size packets by themselves, and the problem "
     "ends within about a minute."},
    {"ZONE_SHORT",
     Severity::warning,
     Concern::advice,
     "Replicas of a chunk share a zone or host, or too many of its shards do.",
     "Losing one zone or host can lose more than one replica of a chunk.",
     "Add chunk servers in another zone or host, or mute this problem if the layout is intended."},
    {"CONVERSION_BLOCKED",
     Severity::warning,
     Concern::advice,
     "The policy ec:K+M needs K+M chunk servers that are online, not draining and less than 90 % "
     "full.",
     "These chunks stay replicated and use more space than the policy intends.",
     "Start or add chunk servers, free up space, or set a policy with fewer shards."},
    {"CLASS_SHORT",
     Severity::warning,
     Concern::advice,
     "A storage class that a policy names is full, or too few chunk servers have it.",
     "These chunks use another class until there is room. Redundancy is not affected.",
     "Add disks of that class, free up space, or change the policy; see `lumeofs disk list`."},
    {"LEADER_UNSTABLE",
     Severity::warning,
     Concern::advice,
     "Three leaders stopped responding within 15 minutes.",
     "File operations pause for a few seconds at each election.",
     "`lumeofs doctor` measures disks and links. Raise election_timeout to tolerate slow ones."},
    {"CLOCK_SKEW",
     Severity::warning,
     Concern::advice,
     "The clock of a node differs from the leader's by more than a second.",
     "File and log timestamps are inaccurate, and keys can expire early.",
     "Run NTP on all nodes: timedatectl set-ntp true."},
    {"VERSIONS_MIXED",
     Severity::warning,
     Concern::advice,
     "Nodes have run different releases for a day.",
     "Nodes may support different features.",
     "Install the same release on all nodes and run `lumeofs upgrade`."},
    {"RESTART_NEEDED",
     Severity::warning,
     Concern::advice,
     "A new program was installed, but the server is still running the old one.",
     "The update is not in effect yet. A crash would activate it at an unplanned time.",
     "Install the packages on all nodes, then run `lumeofs upgrade` to restart them one at a "
     "time."},
    {"CONFIG_DIFFERS",
     Severity::warning,
     Concern::advice,
     "The metadata servers have different values for a cluster-wide setting.",
     "The cluster's behaviour changes when the leader changes.",
     "Use the same value in all configuration files, and restart the changed servers one at a "
     "time."},
    {"CONFIG_IGNORED",
     Severity::warning,
     Concern::advice,
     "A configuration file has a value that cannot take effect, such as a history_file that is not "
     "writable. The numbers of replicas in the files apply only to a new cluster.",
     "The cluster does not behave as the file says.",
     "Apply the value with `lumeofs config set`, or correct or remove it in the file and restart."},
    {"CONFIG_OVERRIDDEN",
     Severity::info,
     Concern::advice,
     "A value from `lumeofs config set` overrides a different one in a configuration file.",
     "The value in the file has no effect.",
     "Remove the key from the file, which is read at the next start, or return to the files with "
     "`lumeofs config unset`."},
    {"CONFIG_PENDING",
     Severity::info,
     Concern::advice,
     "A setting was changed that metadata servers read only when they start.",
     "The old value stays in effect until then.",
     "Run `lumeofs upgrade --all` to restart the servers one at a time."},
    {"BACKUP_FAILED",
     Severity::warning,
     Concern::advice,
     "A metadata server could not write a full or log backup: the directory is full, missing or "
     "not writable.",
     "A restore from that directory would lose more changes. Clients are not affected.",
     "Fix the directory; scheduled backups are retried every minute. `lumeofs backup` shows each "
     "server, and `lumeofs backup schedule` changes or ends the schedule."},
    {"BACKUP_OLD",
     Severity::warning,
     Concern::advice,
     "Backups are scheduled, but a metadata server has written no full backup for 26 hours.",
     "A restore from its directory would lose more changes. Clients are not affected.",
     "`lumeofs backup` shows each server. Check that its backup directory responds, and take a "
     "backup with `lumeofs backup now --to DIR`."},
    {"CHANGES_DROPPED",
     Severity::warning,
     Concern::advice,
     "The change log has reached its size limit, or the metadata disks were full, so its oldest "
     "records were dropped before their time.",
     "Files are not affected. Older changes cannot be listed, and a reader that has not got them "
     "is told of a gap.",
     "Raise the limit with `lumeofs changes keep --max-size SIZE`, shorten the retention, or free "
     "space on the metadata disks. Any new setting also ends this notice."},
    {"INOTIFY_BEHIND",
     Severity::warning,
     Concern::advice,
     "A mount with the option inotify is more than 10 s behind the change log, has met a gap in "
     "the last hour, or finds the log turned off.",
     "Programs on that mount hear of other hosts' changes late or not at all. They read current "
     "data.",
     "Turn the log on with `lumeofs changes keep 1h`. If the mount cannot keep up, mount only the "
     "directory that is watched. After a gap, let the programs scan their directories."},
    {"SNAPSHOT_SCHEDULE",
     Severity::warning,
     Concern::advice,
     "A schedule cannot take or delete a snapshot: its directory was removed or has 4096 "
     "snapshots, the metadata disks are full, or a client does not respond.",
     "Recent changes are in no snapshot. Existing snapshots are kept.",
     "Fix the cause; the schedule is retried every minute. `lumeofs snapshot schedule` shows the "
     "reason, and ends a schedule with --end."},
    {"SNAPSHOT_ROLLBACK",
     Severity::warning,
     Concern::advice,
     "The last rollback failed, or skipped files that clients changed while it ran.",
     "If the tree has changed, it is partly rolled back, and a before-rollback snapshot has its "
     "earlier state.",
     "`lumeofs snapshot rollback` shows the details. Fix the cause and repeat the rollback, or "
     "accept the tree as it is with --cancel."},
    {"KEY_EXPIRING",
     Severity::warning,
     Concern::advice,
     "A key has less than three weeks and less than a third of its lifetime left.",
     "When it expires, its mounts fail and lose their unsynced changes.",
     "Run `lumeofs token extend` or `lumeofs token replace`; mounts keep running. Revoke the key "
     "if it is no longer needed."},
    {"KEY_EXPIRED",
     Severity::warning,
     Concern::advice,
     "A key has expired within the last week.",
     "Mounts and commands that use it are refused.",
     "Run `lumeofs token extend`; its mounts then reconnect. Revoke the key if it is no longer "
     "needed."},
    {"KEY_SHORT_LIVED",
     Severity::info,
     Concern::advice,
     "A mount uses a short-lived key that expires within three weeks.",
     "None yet. KEY_EXPIRING follows in the last third of its lifetime.",
     "Unmount before it expires, or run `lumeofs token extend`."},
    {"CERTIFICATE_EXPIRING",
     Severity::warning,
     Concern::advice,
     "The HTTPS certificate of a server or an S3 gateway expires within three weeks.",
     "Browsers, Prometheus or S3 clients will then reject it. Mounts are not affected.",
     "Run `lumeofs certificate` on that host, or install your own with `lumeofs certificate --from "
     "FILE`. For a gateway, replace its certificate file. No restart is needed."},
    {"CERTIFICATE_EXPIRED",
     Severity::warning,
     Concern::advice,
     "The HTTPS certificate of a server or an S3 gateway has expired.",
     "Browsers, Prometheus or S3 clients reject it. Mounts are not affected.",
     "Run `lumeofs certificate` on that host, or install your own with `lumeofs certificate --from "
     "FILE`. For a gateway, replace its certificate file. No restart is needed."},
    {"GATEWAY_DOWN",
     Severity::info,
     Concern::advice,
     "An S3 gateway has not reported for 20 seconds, or has been stopped for 10 minutes.",
     "Applications that use only this gateway fail. No data is at risk.",
     "Restart lumeofs-s3 on its host. If it is retired, run `lumeofs gateway remove HOST`."},
    {"FORMER_METAD_HAS_KEY",
     Severity::warning,
     Concern::advice,
     "A metadata server was removed or replaced, and the cluster key on its host is still valid.",
     "Root on that host, or anyone with its disk, has full control of the cluster.",
     "If its disks are wiped or in your hands, run `lumeofs host retire HOST --keep-keys`. "
     "Otherwise run `lumeofs host retire HOST --stolen`, which changes the keys."},
    {"EXPORT_SHADOWED",
     Severity::warning,
     Concern::advice,
     "An earlier export rule matches all clients of a later one.",
     "These clients get the access of the earlier rule, which may be wider than intended.",
     "Put the narrower rule first, or remove it. `lumeofs export list` shows the rules."},
    {"EXPORT_MISSING",
     Severity::warning,
     Concern::advice,
     "The directory or volume of an export rule does not exist, or a key's directory has left it.",
     "Its clients cannot mount. Running mounts wait, or get errors if the directory was removed.",
     "Restore, create or move back the directory, or change the rule. `lumeofs export list` shows "
     "the rules."},
    {"EXPORT_MOVED",
     Severity::info,
     Concern::advice,
     "The directory of an export rule was renamed, and the rule has followed it.",
     "Running mounts continue. New mounts must name the new path.",
     "Set the rule again, with the new path, or with the old one to export what is there now."},
    {"HTTP_DOWN",
     Severity::warning,
     Concern::advice,
     "A server's lumeofs-http process has exited or is not installed.",
     "That node serves no HTTP or metrics. File access and `lumeofs` are not affected.",
     "The server restarts lumeofs-http automatically. It must be installed next to the server "
     "program or in ../libexec/lumeofs."},
    {"MAINTENANCE",
     Severity::info,
     Concern::service,
     "A chunk server is in maintenance or was stopped cleanly.",
     "Its chunks have one replica fewer while it is offline. They are not re-replicated until the "
     "maintenance period ends.",
     "Start it, and run `lumeofs node maintenance NODE --end`."},
    {"DRAINING",
     Severity::info,
     Concern::service,
     "A chunk server is being decommissioned.",
     "Its chunks are moving to other servers. Redundancy is not affected.",
     "When it is empty, run `lumeofs node remove NODE`. To cancel, run `lumeofs node decommission "
     "NODE --stop`."},
    {"CHUNKS_UNKNOWN",
     Severity::info,
     Concern::advice,
     "The metadata was restored or adopted, and the chunk servers hold data of files that were "
     "created or modified after the restore point.",
     "No file uses these replicas, but they take up space.",
     "Recover the files that you need from a later backup with `lumeofs backup extract`. Then free "
     "the replicas with `lumeofs gc resume`."},
    {"TIMESTAMPS_AHEAD",
     Severity::info,
     Concern::advice,
     "A leader's clock was ahead and has been corrected, or the present leader's clock is behind.",
     "New files have times in the future, of which make and tar warn. No data is at risk.",
     "Check that NTP runs on the metadata servers, and wait: timestamps run 1/16 slow until they "
     "agree with the clock."},
    {"REBALANCING",
     Severity::info,
     Concern::service,
     "Chunks are moving from fuller chunk servers to emptier ones.",
     "Disk and network load is higher. Redundancy is not affected.",
     "`lumeofs rebalance stop` stops it; `lumeofs recovery speed slow` reduces the load."},
    {"CONVERTING",
     Severity::info,
     Concern::advice,
     "Cold chunks with the policy ec:K+M are being erasure-coded.",
     "Disk and network load is higher. Replicas are deleted once the shards are durable.",
     "`lumeofs recovery speed slow` reduces the load. `lumeofs gc run --now` frees the old "
     "replicas immediately."},
    {"CLASS_MOVING",
     Severity::info,
     Concern::advice,
     "Chunks are moving to the storage class that their policy names.",
     "Disk and network load is higher. Redundancy is not affected.",
     "`lumeofs recovery speed slow` reduces the load."},
    {"CLIENTS_ATTACH",
     Severity::info,
     Concern::service,
     "A new leader is waiting for clients to reclaim their leases.",
     "File operations block for at most five seconds.",
     "Wait."},
    {"MIRROR_SPLIT",
     Severity::warning,
     Concern::advice,
     "One site was promoted by force. The other may have changes made after the last common "
     "snapshot.",
     "Mirroring is suspended. The former primary is read-only and keeps all its data.",
     "On the lumeofs-mirror host, run `lumeofs mirror conflicts`, then repeat it with --apply. "
     "Then run `lumeofs mirror rejoin` at the former primary."},
    {"MIRROR_STOPPED",
     Severity::warning,
     Concern::advice,
     "lumeofs-mirror is not running, cannot reach both sites, or is failing.",
     "The secondary site falls behind. The primary cannot reclaim the space of overwritten or "
     "deleted data.",
     "Run `lumeofs mirror status` at both sites for the reason. Start lumeofs-mirror or fix the "
     "inter-site link. If the other site is permanently lost, run `lumeofs mirror delete`."},
    {"MIRROR_LATE",
     Severity::warning,
     Concern::advice,
     "The last common snapshot is older than two intervals plus a minute: data changes faster than "
     "the inter-site link can carry it.",
     "Losing the primary site would lose everything written since that snapshot.",
     "`lumeofs mirror status` shows what is left to copy. Wait, or use a faster link."},
    {"SYNCER_ONLY",
     Severity::info,
     Concern::advice,
     "An administrator has set read-only mode, or this site is a mirror of another.",
     "All changes fail with EROFS. Reading still works.",
     "`lumeofs synceronly off` allows writes again. At a secondary site, use `lumeofs mirror "
     "switch`."},
    {"ONE_COPY",
     Severity::info,
     Concern::advice,
     "The cluster has only ever had one chunk server, or was created with default_replicas 1.",
     "A single disk failure loses data.",
     "Join more hosts: a cluster created by `lumeofs init` then adds replicas. Otherwise keep a "
     "backup."},
    {"AUTH_OFF",
     Severity::info,
     Concern::advice,
     "A server is reachable from other hosts and has auth.mode none or auth.optional.",
     "Anyone who can reach its port can read, change and delete everything.",
     "Enable authentication as described in SECURITY.md, unless the network is fully trusted."},
    {"VOLUME_MOVING",
     Severity::info,
     Concern::service,
     "A volume is moving to other metadata servers.",
     "Its clients see one change of leader.",
     "Wait. `lumeofs volume` shows progress."},
    {"DEBUG_LOG",
     Severity::info,
     Concern::advice,
     "A node has had debug logging enabled for over an hour.",
     "It is slower, and its log grows fast.",
     "Set log.level to info in its configuration, and send it SIGHUP."},
};

// Only `lumeofs doctor` or `lumeofs notify` finds these.
inline constexpr ProblemKind kDoctorProblemKinds[] = {
    {"STATUS_UNKNOWN",
     Severity::critical,
     Concern::service,
     "`lumeofs notify` reaches no metadata server, or its key is refused.",
     "The cluster may be down, and its other problems are not reported.",
     "Run `lumeofs status` on the host that has sent the report."},
    {"VIP_MISPLACED",
     Severity::warning,
     Concern::advice,
     "The virtual address is not on the leader's host.",
     "If no host has it, clients that know only this address cannot connect.",
     "Check that keepalived is running on each metadata server. See docs/NETWORK.md."},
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
