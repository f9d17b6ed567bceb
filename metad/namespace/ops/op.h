// SPDX-License-Identifier: Apache-2.0
// The context of an operation, and the list of those that are no mutations (mutations.h).
//
// An operation decides everything first and changes rows last: once it has changed one, it must end
// well. Answers recall and busy mean "start over": nothing was changed and nothing is remembered in
// the slot.
// Nothing that a command says may end the process: all metads would end, and again at each replay.
// Lists are bounded by FileReads::check_bounds(), before the command is proposed and when it is
// applied; state that cannot be is reported (Tables::complain) and passed over, on all nodes alike.
// single-thread: the metad loop.
#pragma once

#include "common/wire/messages.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

struct OpContext {
    Db& db;
    Tables& t;
    uint64_t index = 0;  // of the command in the log
    Nanos now_ns = 0;
    // Mutations only:
    SessionId session;
    const wire::CallerT& caller;
    const wire::ApplyMutationT* command = nullptr;
    const wire::LoggedOpT* logged = nullptr;  // in a batch

    // Rows changed by this command so far.
    uint64_t rows_used() const { return t.changes() - changes_at_start; }
    uint64_t changes_at_start = 0;
    bool bypasses_trash = false;
};

using Reply = wire::MetaReplyT;

// --- parts of mutations that others use
// Numbers and counts a new inode, and stores its ACLs. The caller inserts the row.
InodeRow new_inode(OpContext& ctx, const wire::MakeT& op, const InodeRow& parent);
// The same, and inserts it with its name. The caller saves `parent`.
InodeRow add_named(OpContext& ctx, const wire::MakeT& op, InodeRow& parent);
uint64_t content_stamp(const InodeRow& row);  // common/wire/label.h
// The device 0:0 that a rename leaves at the old name. The caller saves `parent`.
void make_whiteout(OpContext& ctx, InodeRow& parent, const std::string& name);
// A new inode gets the default ACL of its directory; without one the umask counts [58 umask against
// a default ACL].
void inherit_acl(OpContext& ctx, const InodeRow& parent, InodeRow& row);
// A program that is changed, or given away, loses its file capabilities.
void drop_capability(OpContext& ctx, InodeRow& row);
// The virtual xattrs. Without a value the rule is removed.
Reply set_rule(OpContext& ctx, InodeRow row, std::string_view name, std::optional<View> value);
Reply get_rule(Tables& t, const InodeRow& row, std::string_view name);
Policy policy_of(Tables& t, InodeId ino);  // with its number of replicas
void purge_entry(OpContext& ctx, const TrashRow& entry);
// Its number is the index of this command.
void add_snapshot(OpContext& ctx, InodeRow& dir, const std::string& name);
void drop_snapshot(OpContext& ctx, InodeRow& dir, const SnapshotRow& snapshot);
void switch_write_fence(OpContext& ctx, bool on);

// Attributes that the holder of the write lease has gathered and commits with its data: its kernel
// has checked them, and nobody else could change them meanwhile. Only mode, owner and times.
Errc check_gathered(const wire::SetAttrT* attrs);
void set_gathered(OpContext& ctx, const wire::SetAttrT* attrs, InodeRow& row);

// --- other commands
Reply apply_batch(OpContext& ctx, const wire::BatchT& batch);
Reply open_session(OpContext& ctx, const wire::ApplyOpenSessionT& op);
Reply lapse(OpContext& ctx, const wire::ApplyLapseT& op);
Reply take(OpContext& ctx, const wire::ApplyTakeT& op);
Reply end_session(OpContext& ctx, const wire::ApplyEndSessionT& op);
// As many tails of an ended session's growers as fit into this command; true: none is left.
bool cut_growers_of(OpContext& ctx, SessionId session);
Reply cut_tails(OpContext& ctx, const wire::ApplyCutTailsT& op);
Reply free_orphans(OpContext& ctx, const wire::ApplyFreeOrphansT& op);
Reply cleanup(OpContext& ctx, const wire::ApplyCleanupT& op);
bool has_cleanup(Tables& t, const wire::ApplyCleanupT& op, Nanos now);
Reply change_node(OpContext& ctx, const wire::ApplyNodeT& op);
Reply direct(OpContext& ctx, const wire::ApplyDirectiveT& op);
Reply save_credentials(OpContext& ctx, const wire::ApplyCredentialsT& op);
Reply audit(OpContext& ctx, const wire::ApplyAuditT& op);
Reply change_configs(OpContext& ctx, const wire::ApplyConfigChangesT& op);
Reply garbage_done(OpContext& ctx, const wire::ApplyGarbageDoneT& op);
Reply bootstrap(OpContext& ctx, const wire::ApplyBootstrapT& op);
Reply trim_marks(OpContext& ctx, const wire::ApplyTrimMarksT& op);
Reply condemn(OpContext& ctx, const wire::ApplyCondemnT& op);
Reply relink(OpContext& ctx, const wire::ApplyRelinkT& op);
Reply begin_job(OpContext& ctx, const wire::ApplyJobT& op);
Reply swap_in(OpContext& ctx, const wire::ApplySwapT& op);
Reply move_shard(OpContext& ctx, const wire::ApplyShardT& op);
Reply set_wanted(OpContext& ctx, const wire::ApplyWantedT& op);
// Its shards become garbage.
void drop_stripe(Tables& t, const StripeRow& stripe);
// The id was given by this history, and nothing that is stored under it is needed any more.
bool is_deleted(Tables& t, ChunkId id);
// The id is of an earlier generation, and no row has it: adopted metadata cannot say what it was.
bool is_of_lost_history(Tables& t, ChunkId id);

// --- queries
Reply answer(const Moment& at, const wire::QueryT& query);
Reply answer_in_view(Tables& t, const wire::QueryT& query);
Reply lookup(const Moment& at, const wire::CallerT& caller, const wire::LookupT& op);
Reply get_attr(const Moment& at, const wire::CallerT& caller, const wire::GetAttrT& op);
Reply read_link(const Moment& at, const wire::ReadLinkT& op);
Reply read_dir(const Moment& at, const wire::CallerT& caller, const wire::ReadDirT& op);
Reply find_path(const Moment& at, const wire::CallerT& caller, const wire::FindPathT& op);
Reply read_sorted(const Moment& at, const wire::CallerT& caller, const wire::ReadSortedT& op);
Reply get_xattr(const Moment& at, const wire::CallerT& caller, const wire::GetXattrT& op);
Reply list_xattr(const Moment& at, const wire::CallerT& caller, const wire::ListXattrT& op);
Reply stat_fs(Tables& t, const wire::CallerT& caller, const wire::StatFsT& op);
Reply get_path(Tables& t, const wire::GetPathT& op);
Reply get_nodes(Tables& t, const wire::GetNodesT& op);
Reply get_layout(Tables& t,
                 InodeId ino,
                 uint32_t first,
                 uint32_t count,
                 SessionId session,
                 bool writable,
                 uint32_t limit = 0);
uint32_t grants_per_reply(uint32_t limit);  // 0: as many as fit

}  // namespace lumeofs::metad
