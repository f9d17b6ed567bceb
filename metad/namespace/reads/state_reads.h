// SPDX-License-Identifier: Apache-2.0
// The read half of the state machine, by what is asked about: FileReads, TreeReads, ChunkReads,
// ClusterReads, MirrorReads. A reader takes the one that it needs.
//
// They show applied state, between two calls of apply(). Their answers are plain values: if the
// database cannot be read, StateMachineOptions::on_failure is called before one is given, and
// nobody must get it ("no row" is not "no such file").
// single-thread: the metad loop.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "common/base/cluster_format.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/base/xattr_set.h"
#include "common/wire/bounds.h"
#include "common/wire/holdings.h"
#include "common/wire/messages.h"
#include "metad/namespace/quotas/quota_status.h"
#include "metad/namespace/records/records.h"
#include "metad/namespace/tables/last_change.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::wire {
struct MirrorPageT;
struct MirrorPieceT;
struct MirrorStateT;
struct MirrorWalkT;
}  // namespace lumeofs::wire

namespace lumeofs::metad {

struct Tables;
class ChangedDirectories;
struct OldRowScan;
struct TreeDiff;

// Grants in one layout; `next_index` of the reply is where to go on, 0 = that was all.
inline constexpr uint32_t kMaxGrantsPerReply = 512;

// Entries of the trash, or old rows. A command takes less than a millisecond for them, so that the
// changes of programs hardly wait.
inline constexpr uint32_t kPurgedPerCommand = 48;
// From one such command to the next. Without a rest they take all that the metads can do.
inline constexpr Nanos kPurgeEvery = 4 * kMillisecond;

// A walk through all pieces: the live ones, and then those that only snapshots have. A piece that
// becomes old meanwhile is met at least once.
struct PieceWalk {
    enum { live, old, ended } stage = live;
    InodeId ino = {};
    uint32_t index = 0;
    uint64_t old_row = 0;
};

// Names, inodes and their data; and what the leader must know before it proposes a mutation.
class FileReads {
public:
    // All of QueryOp except what the leader's memory must add: GetNodes and StatFs give what the
    // tables know (StatFs: files and chunks; the service fills the bytes), ReadDir gives attr with
    // every entry (the service takes them away where a write lease is out), GetLayout gives grants
    // for reading (write_limit 0); for a lease holder call layout().
    wire::MetaReplyT query(const wire::QueryT& query);
    // The directories under whose permission leases this answer in a view holds for all callers.
    // Empty: it must not be cached.
    std::vector<InodeId> directories_covering(const wire::QueryT& query,
                                              const wire::MetaReplyT& reply);
    // Grants of the existing chunks in [first, first+count), attr, and data if the file is inline:
    // min(size, kInlineMax) bytes, what is beyond them is zeros. `writable`: with write_limit, see
    // grant_for. Errors in the reply: noent, isdir or inval (no regular file), unavailable (a
    // grower ended uncleanly and its tail is not cut yet [7]: propose ApplyCleanup, then ask
    // again).
    wire::MetaReplyT layout(
        InodeId ino, uint32_t first, uint32_t count, SessionId session, bool writable);
    // The grant of one chunk; nothing if there is no row (a hole). write_limit: the whole chunk if
    // `session` is the inode's grower, else up to the committed size; 0 if not writable, or by I17.
    // So whoever wants to write beyond the committed size asks by Allocate, also where the chunk
    // exists.
    std::optional<wire::ChunkGrantT> grant_for(InodeId ino,
                                               uint32_t index,
                                               SessionId session,
                                               bool writable);

    // ---- before a mutation is proposed
    // Where (session, slot, sequence) stands; with `repeat`, *stored is the answer.
    SlotCheck check_slot(SessionId session,
                         uint32_t slot,
                         uint64_t sequence,
                         wire::MetaReplyT* stored);
    // toobig: apply would refuse it, so the log need not hold it.
    static Errc check_bounds(const wire::MutationT& mutation);
    // It makes the database grow: to be refused where the metads' disks are full.
    bool needs_room(const wire::MutationT& mutation);
    // The inodes whose write lease, if ANOTHER session holds it, must be recalled first.
    std::vector<InodeId> lease_targets(const wire::MutationOpUnion& op);
    // The inodes that unlink or rename takes a name from by removing or replacing it (whatever
    // their nlink). ApplyMutation.recalled must hold lease_targets and victims as the leader saw
    // them, and ApplyMutation.openers those victims that some session has open. If apply finds
    // another victim it answers Errc::recall, changes nothing, and the leader starts over [22].
    std::vector<InodeId> victims(const wire::MutationT& mutation);
    // Indices in [first, first+count) without a chunk, or with a frozen one: the leader puts
    // placements for them into the ApplyMutation of an Allocate. If apply misses one it answers
    // Errc::recall.
    std::vector<uint32_t> missing_chunks(InodeId ino,
                                         uint32_t first,
                                         uint32_t count,
                                         SessionId asker = {});

    // ---- inodes
    std::optional<InodeId> resolve(InodeId parent, std::string_view name);
    std::optional<wire::AttrT> inode(InodeId ino);
    XattrSet xattrs(InodeId ino, uint64_t snapshot = 0);
    InodeId last_inode() const;                  // the newest that was ever given
    std::optional<Place> place_of(InodeId ino);  // one of its names
    // Those with this flag among the next `limit` inodes under *below, descending: no index leads
    // to them. Moves *below on, to 0 at the end.
    std::vector<InodeId> flagged_inodes(uint32_t flag, InodeId* below, uint32_t limit);
    // A directory itself; of anything else, the one that it is charged to. 0: it is gone.
    InodeId directory_of(InodeId ino);
    bool has_inode_numbers(SessionId session);
    bool may_make(SessionId session, InodeId ino);  // it has that number, and has not used it
    // The log index of the last ApplyTake of the file or directory, or of its creation.
    std::optional<uint64_t> taken(InodeId ino);
    LastChange last_change(InodeId ino);
    // False proves nothing (tables/attribute_changes.h).
    bool saw_foreign_change(InodeId ino, std::string_view xattr, SessionId own, uint64_t seen);
    bool is_lost_writer(SessionId session);  // tables/lost_writer_table.h
    // The session that may have written beyond the committed size.
    std::optional<GrowerRow> grower(InodeId ino);
    // True if the grower's session is gone and the tail is not cut: no grants until ApplyCleanup.
    bool tail_uncut(InodeId ino);
    std::vector<GrowerRow> growers(InodeId after, uint32_t limit);  // ascending by inode
    std::vector<InodeId> orphans(InodeId after, uint32_t limit);    // unlinked, kept because open
    bool records_holders();                                         // of orphans (orphans.h)
    std::vector<SessionId> holders_of(InodeId orphan);
    std::vector<wire::OrphanHold> open_files();  // of all sessions (tables/client_table.h)
    std::vector<wire::ClientProcessT> client_processes();
    std::set<ChunkId> take_truncated();  // since the last call; a hint that is not replicated
    bool is_dropping_chunks();           // a deletion or truncation is still being applied in steps
    // This command would have something to do.
    bool cleanup_pending(const wire::ApplyCleanupT& op = {}, Nanos now = 0);
    // As it is inherited, with its number of replicas. The cluster's for an inode that is gone.
    Policy policy_of(InodeId ino);
    bool has_policies();
    size_t fewest_copies_by_policy();

protected:
    ~FileReads() = default;

private:
    virtual Tables& tables() const = 0;
};

// Whole trees: their sums, rules, snapshots and trash.
class TreeReads {
public:
    Sums sums_below(InodeId dir);
    // By any of its names, or it is the directory itself. `known` remembers it of directories, for
    // one `top` and one state.
    bool is_below(InodeId ino, InodeId top, std::map<InodeId, bool>* known);
    // By the name that it was charged to.
    bool was_below(InodeId ino, InodeId top, uint64_t snapshot);
    RuleRow rule(InodeId ino);  // of an owner: with the default limits
    std::vector<RuleRow> policies(InodeId after, uint32_t limit);  // ascending
    std::vector<RuleRow> trash_times(InodeId after, uint32_t limit);
    bool has_counted_holes();                                    // so that Sums::stored() is exact
    std::optional<Nanos> trash_time_of(InodeId dir);             // by a rule there or above
    std::vector<RuleRow> quotas_over(InodeId dir);               // the nearest first
    std::vector<RuleRow> quotas(InodeId after, uint32_t limit);  // ascending
    void add_quota_rooms(InodeId ino, wire::MetaReplyT* reply);
    void add_quota_states(InodeId dir, wire::MetaReplyT* reply);  // and `owner_quotas`
    std::map<SessionId, uint32_t> quota_loans(InodeId account);
    bool saw_forfeited_loan();  // since this metad has opened its database
    bool has_owner_quotas();
    std::vector<InodeId> quotas_charged_with(InodeId orphan);  // their accounts
    bool has_outdated_charge(InodeId orphan);                  // see orphans.h
    Accounting accounting();
    // Those with usage or a quota, ascending; kBeforeOwners begins. Some may have neither any more.
    std::vector<InodeId> owner_accounts(InodeId after, uint32_t limit, bool only_limited);
    QuotaStatus quota_status(InodeId account, Nanos now);
    // Also those that have just refused a request. Each call scans one more page of all quotas.
    std::vector<QuotaStatus> full_quotas(Nanos now);
    // A client is about to refuse this growth of a file unless its quotas have room for it.
    void note_growth(InodeId ino, uint64_t bytes, Nanos now);
    std::vector<SnapshotRow> snapshots(uint64_t after, uint32_t limit, InodeId root = {});
    size_t snapshot_count();
    // `now` is the cluster's time. These two know only the locks that have not ended by then.
    Nanos locked_until(uint64_t snapshot, Nanos now);  // 0: it is not locked
    struct SnapshotLocks {
        uint64_t count = 0;
        Nanos first_taken = 0, last_end = 0;
    };
    SnapshotLocks snapshot_locks(Nanos now);
    uint64_t old_rows();  // of the history; reads all of them
    // The files with one of these chunks among the next `limit` pieces: no index leads to them.
    std::vector<FileVersion> files_with(const std::set<ChunkId>& chunks,
                                        PieceWalk* walk,
                                        uint32_t limit);
    // One of its names, from the root of the snapshot down. Nothing: the snapshot has none.
    std::optional<std::string> path_in(const SnapshotRow& snapshot, InodeId ino);
    std::vector<wire::TreeJobT> tree_jobs(uint64_t id = 0);  // that one, or all; ascending
    void advance(TreeDiff* diff);                            // by one bounded step (tree_diff.h)
    OldRowScan next_step(const ChangedDirectories& scan);

    Sums in_trash();  // of the inodes that only the trash has
    std::vector<TrashRow> trash_before(uint64_t entry, uint32_t limit);  // the newest first
    std::vector<TrashRow> trash_after(uint64_t entry, uint32_t limit);   // the oldest first
    std::vector<TrashRow> young_trash(uint64_t before, uint32_t limit);  // likewise
    std::vector<TrashRow> trash_entries_of(InodeId ino);                 // the newest first
    // See TrashTable for these three.
    std::vector<TrashRow> trash_of_name(const TrashRow& newest, uint32_t limit);
    std::vector<TrashRow> trash_in_directory(const TrashRow& after, uint32_t limit);
    uint64_t young_trash_before_newest(uint64_t count);
    std::optional<TrashRow> last_trashed(InodeId parent, std::string_view name);
    std::optional<TrashRow> last_trashed_of(uint32_t uid, InodeId parent, std::string_view name);
    // Also of what only the trash has. The place is its name, or the one that it had last.
    std::optional<wire::AttrT> any_inode(InodeId ino);
    std::optional<Place> last_place_of(InodeId ino);

protected:
    ~TreeReads() = default;

private:
    virtual Tables& tables() const = 0;
};

// Chunks and their copies. Pages ascend by chunk id; `after` = the last one seen, 0 to begin.
class ChunkReads {
public:
    // For replication a coded chunk is gone: it has no members, and its copies are garbage.
    std::optional<ChunkRow> chunk(ChunkId chunk);
    // Also a coded one, by its own id or by that of its stripe. The next two give them, too.
    std::optional<ChunkRow> any_chunk(ChunkId id);
    std::optional<ChunkRow> chunk_at(InodeId ino, uint32_t index);
    std::vector<ChunkRow> chunks(ChunkId after, uint32_t limit);
    // Chunks that name `node` as member, joiner or absent replica.
    std::vector<ChunkRow> chunks_of_node(NodeId node, ChunkId after, uint32_t limit);
    // The copies that `node` should hold in (after, end]. Nothing if a copy there is about to come
    // or to go, or if there are more than `count` (kCopiesPerSum at most).
    std::optional<wire::Holdings> holdings(NodeId node, ChunkId after, ChunkId end, uint32_t count);
    // The same from the stored digests: see HoldingTable::digest().
    std::optional<wire::RangeDigest> range_digest(NodeId node, ChunkId after, ChunkId end);
    // Copies that `node` has kept of chunks of which it is no member any more, nor the joiner.
    std::vector<AbsentCopy> absent_chunks(NodeId node, ChunkId after, uint32_t limit);
    // Garbage at `node` of chunks in (after, last] that live on elsewhere.
    std::vector<AbsentCopy> written_off_chunks(NodeId node,
                                               ChunkId after,
                                               ChunkId last,
                                               uint32_t limit);
    // Other chunks of its family, coded ones too: the first, and the nearest older and newer ones.
    // Snapshot versions from cluster format 1 count too.
    std::vector<ChunkRow> relatives(const ChunkRow& row, uint32_t per_side);
    // Only the owner is known until the index of Feature::chunk_users is complete.
    ChunkUsers users_of(const ChunkRow& row, Piece after, uint32_t limit);
    // Its owner, or else one of the first users, preferably with a name. Inode 0: there is none.
    Piece user_of(const ChunkRow& row);
    // A snapshot in which the chunk's last owner still has it.
    std::optional<FileVersion> old_version_with(const ChunkRow& row);
    // The family under which such versions store their shards; 0 for other chunks.
    ChunkId shard_family(const ChunkRow& row);
    // Chunks with exactly `members` members although more are wanted (joiners do not count).
    std::vector<ChunkRow> under_replicated(uint32_t members, ChunkId after, uint32_t limit);
    // Chunks with more members than wanted, the joiner counted: they are on the move.
    std::vector<ChunkRow> overfull(ChunkId after, uint32_t limit);
    // Chunks with exactly `marks` shrink marks, kMarksToTrim or more (candidates for
    // ApplyTrimMarks).
    std::vector<ChunkRow> chunks_with_marks(size_t marks, ChunkId after, uint32_t limit);
    std::optional<StripeRow> stripe(ChunkId id);
    std::optional<StripeRow> stripe_of_chunk(ChunkId chunk);
    // Of which `node` has a shard, or is getting one.
    std::vector<ChunkId> stripes_of_node(NodeId node, ChunkId after, uint32_t limit);
    // Jobs, and stripes with a joiner.
    std::vector<StripeRow> unfinished_stripes(uint32_t limit);
    // The row as it goes over the wire (no session, write_limit 0).
    static wire::ChunkGrantT to_grant(const ChunkRow& row);
    // The chunk is not there and was surely deleted: a copy of it may be condemned.
    bool was_deleted(ChunkId chunk);
    // The id is of an earlier generation, and no row has it. Only people condemn such a copy [19].
    bool is_unknown(ChunkId id);
    // The newest chunk that was ever given; 0 = none.
    ChunkId last_chunk() const;
    std::vector<GarbageRow> garbage_of_node(NodeId node, ChunkId after, uint32_t limit);
    bool is_garbage(ChunkId chunk);  // some copy of it is in the garbage list

protected:
    ~ChunkReads() = default;

private:
    virtual Tables& tables() const = 0;
    std::vector<ChunkRow> with_lengths(std::vector<ChunkRow> rows);
};

// The mirror (common/wire/mirror.h).
class MirrorReads {
public:
    wire::MirrorStateT mirror();
    wire::MirrorPageT staged_page(uint32_t page);
    // The piece for which this chunk was made, if it has it still.
    std::optional<wire::MirrorPieceT> piece_with(ChunkId chunk);
    // One page of all that differs in two snapshots of the root; either may be the older one.
    // `from` 0 is the empty volume. Errc::stale: there is no such snapshot.
    Result<wire::MirrorPageT> difference(uint64_t from, uint64_t to, const wire::MirrorWalkT& walk);

protected:
    ~MirrorReads() = default;

private:
    virtual Tables& tables() const = 0;
};

// Sessions, nodes, and what holds for all.
class ClusterReads {
public:
    std::vector<SessionRow> sessions();  // live and fenced, ascending
    std::optional<SessionRow> session(SessionId session);
    // Fences with a number above `number`, ascending, at most `limit`. The oldest of more than
    // 10,000 are forgotten.
    std::vector<FenceRow> fences_since(uint64_t number, uint32_t limit);
    uint64_t last_fence() const;  // 0 = none ever

    std::vector<NodeRow> nodes();  // ascending
    std::optional<NodeRow> node(NodeId node);
    uint64_t nodes_version() const;  // log index of the last change, 0 = none
    Records records();               // reads all of them; a change raises nodes_version
    bool is_removed(NodeId chunkd);  // these five look up one record each
    bool is_retired(NodeId metad);
    bool is_outdated();
    bool is_adopting();
    ClusterFormat format();
    const Credentials& credentials();  // until the next command
    const wire::CredentialT* credential(uint64_t id);
    std::vector<AuditRow> audit(uint64_t after, uint32_t limit);
    bool is_bootstrapped() const;
    uint32_t group() const;
    ClusterRow cluster() const;
    Totals totals() const;
    Nanos last_now_ns() const;              // of the last command
    Reign reign() const;                    // likewise
    bool has_applied(const Reign& so_far);  // this very history has these commands

protected:
    ~ClusterReads() = default;

private:
    virtual Tables& tables() const = 0;
};

}  // namespace lumeofs::metad
