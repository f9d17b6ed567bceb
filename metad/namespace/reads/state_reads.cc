// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/reads/state_reads.h"

#include <algorithm>

#include "common/base/assert.h"
#include "common/base/planted_bug.h"
#include "common/wire/footprint.h"
#include "metad/namespace/apply/apply.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/ops/tree_job.h"
#include "metad/namespace/placement/node_hosts.h"
#include "metad/namespace/tables/client_table.h"

namespace lumeofs::metad {

Reply answer(const Moment& at, const wire::QueryT& query) {
    Tables& t = at.tables();
    const wire::CallerT nobody;
    const wire::CallerT& caller = query.caller ? *query.caller : nobody;
    const wire::QueryOpUnion& op = query.op;
    switch (op.type) {
        case wire::QueryOp::Lookup: return lookup(at, caller, *op.AsLookup());
        case wire::QueryOp::GetAttr: return get_attr(at, caller, *op.AsGetAttr());
        case wire::QueryOp::ReadLink: return read_link(at, *op.AsReadLink());
        case wire::QueryOp::ReadDir: return read_dir(at, caller, *op.AsReadDir());
        case wire::QueryOp::FindPath: return find_path(at, caller, *op.AsFindPath());
        case wire::QueryOp::ReadSorted: return read_sorted(at, caller, *op.AsReadSorted());
        case wire::QueryOp::GetXattr: return get_xattr(at, caller, *op.AsGetXattr());
        case wire::QueryOp::ListXattr: return list_xattr(at, caller, *op.AsListXattr());
        case wire::QueryOp::StatFs: return stat_fs(t, caller, *op.AsStatFs());
        case wire::QueryOp::GetLayout: {
            const auto* get = op.AsGetLayout();
            return get_layout(t,
                              InodeId{get->ino},
                              get->first,
                              get->count,
                              SessionId{query.session},
                              false,
                              get->grants_max);
        }
        case wire::QueryOp::GetPath: return get_path(t, *op.AsGetPath());
        case wire::QueryOp::GetNodes: return get_nodes(t, *op.AsGetNodes());
        case wire::QueryOp::GetTreeJobs: return get_tree_jobs(t, caller, *op.AsGetTreeJobs());
        case wire::QueryOp::AskMirror:    // MirrorService has gone another way
        case wire::QueryOp::ReadChanges:  // and so has ChangeFeed
        case wire::QueryOp::NONE: break;
    }
    return reply_error(Errc::corrupt);
}

// Format 1 recorded no families, but the history has the versions of each piece of a file. Returns
// all of them if a snapshot from before format 2 holds one.
std::set<ChunkId> format_1_versions(Tables& t, const ChunkRow& row) {
    if (t.snapshots.all().empty()) return {};
    const std::optional<Nanos> upgraded = t.directives.families_since();
    if (!upgraded) return {};
    const auto is_old = [&](uint64_t id) {
        const std::optional<SnapshotRow> snapshot = t.snapshots.load(id);
        return snapshot && snapshot->created < *upgraded;
    };
    if (!is_old(*t.snapshots.all().begin())) return {};
    const auto versions = t.chunks.old_versions(row.last_owner, row.index);
    if (versions.empty() || !is_old(versions.front().second)) return {};
    std::set<ChunkId> ids;
    for (const auto& [chunk, snapshot] : versions) ids.insert(chunk);
    if (const auto live = t.map.load(row.last_owner, row.index)) ids.insert(live->chunk);
    return ids;
}

wire::MetaReplyT FileReads::query(const wire::QueryT& query) {
    Reply reply =
        query.view == wire::kLiveView ? answer(tables(), query) : answer_in_view(tables(), query);
    return tables().db.failed() ? reply_error(Errc::unavailable) : std::move(reply);
}

SlotCheck FileReads::check_slot(SessionId session,
                                uint32_t slot,
                                uint64_t sequence,
                                wire::MetaReplyT* stored) {
    return metad::check_slot(tables(), session, slot, sequence, stored);
}

wire::MetaReplyT FileReads::layout(
    InodeId ino, uint32_t first, uint32_t count, SessionId session, bool writable) {
    return get_layout(tables(), ino, first, count, session, writable);
}

std::optional<wire::ChunkGrantT> FileReads::grant_for(InodeId ino,
                                                      uint32_t index,
                                                      SessionId session,
                                                      bool writable) {
    wire::MetaReplyT reply = layout(ino, index, 1, session, writable);
    if (reply.errc != 0 || reply.grants.empty()) return std::nullopt;
    return std::move(*reply.grants.front());
}

bool ChunkReads::was_deleted(ChunkId chunk) { return is_deleted(tables(), chunk); }
bool ChunkReads::is_unknown(ChunkId id) { return is_of_lost_history(tables(), id); }

InodeId FileReads::last_inode() const {
    const State& state = tables().state;
    return InodeId{state.id_of(state.inode_counter)};
}

ChunkId ChunkReads::last_chunk() const { return tables().state.last_chunk(); }

// Everything whose attributes change: a holder answers stat(2) from what it knows,
// so its lease must be gone before another session changes the mode, the link count or the ctime.
std::vector<InodeId> FileReads::lease_targets(const wire::MutationOpUnion& op) {
    wire::Footprint print = wire::footprint_of(op);
    std::vector<InodeId> targets = std::move(print.inodes);
    if (planted_bug("metad.victim_not_recalled") && op.AsUnlink() && op.AsUnlink()->directory)
        return targets;
    for (const wire::Footprint::Name& name : print.names) {
        if (!name.taken_away && !name.moved) continue;
        if (const auto ino = resolve(name.parent, name.name)) targets.push_back(*ino);
    }
    return targets;
}

Errc FileReads::check_bounds(const wire::MutationT& mutation) {
    if (mutation.caller && mutation.caller->groups.size() > kMaxGroupsPerCaller)
        return Errc::toobig;
    if (mutation.batch && mutation.batch->ops.size() > kMaxOpsPerBatch) return Errc::toobig;
    const auto* loans = mutation.batch ? mutation.batch->loans.get() : nullptr;
    if (loans && loans->accounts.size() > kMaxLoansPerSession) return Errc::toobig;
    const MutationRules* rules = mutation_rules(mutation.op);
    return rules && rules->too_long(mutation.op) ? Errc::toobig : Errc::ok;
}

bool FileReads::needs_room(const wire::MutationT& mutation) {
    const MutationRules* rules = mutation_rules(mutation.op);
    return rules && rules->grows(*this, mutation);
}

std::vector<InodeId> FileReads::victims(const wire::MutationT& mutation) {
    std::vector<InodeId> victims;
    for (const wire::Footprint::Name& name : wire::footprint_of(mutation.op).names) {
        if (!name.taken_away) continue;
        if (const auto ino = resolve(name.parent, name.name)) victims.push_back(*ino);
    }
    return victims;
}

std::vector<uint32_t> FileReads::missing_chunks(InodeId ino,
                                                uint32_t first,
                                                uint32_t count,
                                                SessionId asker) {
    std::vector<uint32_t> missing;
    const std::optional<InodeRow> row = tables().inodes.load(ino);
    if (!row || !row->is_regular()) return missing;
    count = std::min(count, kMaxChunksPerAllocate);
    // If a grower of another session must be cut first, its pieces beyond the size go: be ready.
    const bool may_cut = foreign_grower(tables(), ino, asker).has_value();
    for (uint64_t i = first; i < uint64_t{first} + count && i <= kLastChunkIndex; ++i) {
        const auto index = static_cast<uint32_t>(i);
        const bool cut = may_cut && (row->is_inline || bytes_below(row->size, index) == 0);
        const auto map = cut ? std::nullopt : live_map(tables(), *row, index);
        const auto chunk = map ? tables().chunks.load(map->chunk) : std::nullopt;
        if (!chunk || is_frozen(tables(), *map, *chunk)) missing.push_back(index);
    }
    return missing;
}

std::optional<InodeId> FileReads::resolve(InodeId parent, std::string_view name) {
    const std::optional<DentryRow> dentry = tables().dentries.load(parent, name);
    if (!dentry) return std::nullopt;
    return dentry->ino;
}

std::optional<Place> FileReads::place_of(InodeId ino) { return tables().dentries.place_of(ino); }

std::optional<uint64_t> FileReads::taken(InodeId ino) {
    const std::optional<InodeRow> row = tables().inodes.load(ino);
    if (!row || !(row->is_regular() || row->is_dir())) return std::nullopt;
    return row->taken;
}

InodeId FileReads::directory_of(InodeId ino) {
    const std::optional<InodeRow> row = tables().inodes.load(ino);
    return !row ? InodeId{} : row->is_dir() ? ino : row->parent;
}

bool FileReads::has_inode_numbers(SessionId session) {
    return !tables().inode_ranges.load(session).empty();
}

bool FileReads::may_make(SessionId session, InodeId ino) {
    return std::ranges::any_of(tables().inode_ranges.load(session), [ino](const InodeRange& one) {
        return one.next <= ino.value && ino.value <= one.last;
    });
}

std::optional<wire::AttrT> FileReads::inode(InodeId ino) {
    const std::optional<InodeRow> row = tables().inodes.load(ino);
    if (!row) return std::nullopt;
    return to_attr(*row);
}

XattrSet FileReads::xattrs(InodeId ino, uint64_t snapshot) {
    const Moment at(tables(), snapshot);
    XattrSet set = at.is_live() ? tables().xattrs.summary(ino) : XattrSet::none();
    if (!at.is_live()) {
        for (const std::string& name : at.xattr_names(ino, XattrSet::kSmallBytes)) {
            if (set.is_complete())
                set = set.with(name, View(at.xattr(ino, name).value_or(Bytes())));
        }
    }
    return tables().db.failed() ? XattrSet() : set;
}

std::optional<GrowerRow> FileReads::grower(InodeId ino) { return tables().growers.load(ino); }
bool FileReads::tail_uncut(InodeId ino) { return metad::tail_uncut(tables(), ino); }
std::vector<GrowerRow> FileReads::growers(InodeId after, uint32_t limit) {
    return tables().growers.page(after, limit);
}

std::vector<SessionRow> ClusterReads::sessions() { return tables().sessions.all(); }
std::optional<SessionRow> ClusterReads::session(SessionId session) {
    return tables().sessions.load(session);
}
std::vector<FenceRow> ClusterReads::fences_since(uint64_t number, uint32_t limit) {
    return tables().sessions.fences_since(number, limit);
}
uint64_t ClusterReads::last_fence() const { return tables().state.last_fence; }

std::vector<ChunkRow> ChunkReads::with_lengths(std::vector<ChunkRow> rows) {
    for (ChunkRow& row : rows) {
        const std::optional<InodeRow> owner = tables().inodes.load_any(row.owner);
        const auto map = owner ? live_map(tables(), *owner, row.index) : std::nullopt;
        const bool owned = map && map->chunk == row.id;
        if (owned && !owner->is_inline) row.length = bytes_below(owner->size, row.index);
        row.length = std::max(row.length, row.kept);
        row.last_owner = row.owner;
        if (!owned && row.kept != 0) row.owner = {};  // the others are not known here
    }
    return rows;
}

std::optional<ChunkRow> ChunkReads::chunk(ChunkId chunk) {
    std::optional<ChunkRow> row = tables().chunks.load(chunk);
    if (!row || row->is_coded()) return std::nullopt;
    return with_lengths({*row}).front();
}

std::optional<ChunkRow> ChunkReads::any_chunk(ChunkId id) {
    std::optional<ChunkRow> row = tables().chunks.load(id);
    if (const auto shards = row ? std::nullopt : stripe(id); shards && !shards->is_job()) {
        row = tables().chunks.load(shards->chunk);
    }
    if (!row) return std::nullopt;
    return with_lengths({*row}).front();
}

std::optional<StripeRow> ChunkReads::stripe(ChunkId id) { return tables().stripes.load(id); }

std::optional<StripeRow> ChunkReads::stripe_of_chunk(ChunkId chunk) {
    return tables().stripes.of_chunk(chunk);
}

std::vector<ChunkId> ChunkReads::stripes_of_node(NodeId node, ChunkId after, uint32_t limit) {
    return tables().stripes.of_node(node, after, ChunkId{UINT64_MAX}, limit);
}

std::vector<StripeRow> ChunkReads::unfinished_stripes(uint32_t limit) {
    return tables().stripes.unfinished(limit);
}

std::optional<ChunkRow> ChunkReads::chunk_at(InodeId ino, uint32_t index) {
    const std::optional<InodeRow> row = tables().inodes.load(ino);
    if (!row) return std::nullopt;
    const std::optional<MapRow> map = live_map(tables(), *row, index);
    return map ? any_chunk(map->chunk) : std::nullopt;
}

std::vector<ChunkRow> ChunkReads::chunks(ChunkId after, uint32_t limit) {
    return with_lengths(tables().chunks.page(after, limit));
}
std::vector<ChunkRow> ChunkReads::chunks_of_node(NodeId node, ChunkId after, uint32_t limit) {
    return with_lengths(tables().chunks.page_of_node(node, after, limit));
}
std::optional<wire::Holdings> ChunkReads::holdings(NodeId node,
                                                   ChunkId after,
                                                   ChunkId end,
                                                   uint32_t count) {
    return tables().chunks.holdings(node, after, end, std::min(count, wire::kCopiesPerSum));
}
std::optional<wire::RangeDigest> ChunkReads::range_digest(NodeId node, ChunkId after, ChunkId end) {
    return tables().holdings.digest(node, after, end);
}
std::vector<ChunkRow> ChunkReads::relatives(const ChunkRow& row, uint32_t per_side) {
    std::vector<ChunkRow> found = tables().chunks.relatives(row, per_side);
    const std::set<ChunkId> versions = format_1_versions(tables(), row);
    const auto add = [&](auto at, auto end) {
        for (uint32_t left = per_side; left > 0 && at != end; --left, ++at) {
            auto other = tables().chunks.load(*at);
            if (other && other->family_id() != row.family_id()) found.push_back(std::move(*other));
        }
    };
    add(std::make_reverse_iterator(versions.lower_bound(row.id)), versions.rend());
    add(versions.upper_bound(row.id), versions.end());
    if (!versions.empty()) std::ranges::sort(found, {}, &ChunkRow::id);
    return with_lengths(std::move(found));
}

static bool is_mapped_at(Tables& t, ChunkId chunk, const Piece& piece) {
    const std::optional<InodeRow> file = t.inodes.load_any(piece.ino);
    return file && live_map(t, *file, piece.index).value_or(MapRow()).chunk == chunk;
}

ChunkUsers ChunkReads::users_of(const ChunkRow& row, Piece after, uint32_t limit) {
    Tables& t = tables();
    ChunkUsers users;
    const Piece owner{row.owner, row.index};
    const bool is_owned = is_mapped_at(t, row.id, owner);
    if ((is_owned && row.references == 1) || !t.chunk_users.is_complete()) {
        if (is_owned) users.pieces.push_back(owner);
        return users;
    }
    users.pieces = t.chunk_users.page(row.id, after, limit);
    if (users.pieces.size() == limit) users.next = users.pieces.back();
    std::erase_if(users.pieces,
                  [&](const Piece& piece) { return !is_mapped_at(t, row.id, piece); });
    return users;
}

Piece ChunkReads::user_of(const ChunkRow& row) {
    constexpr uint32_t kUsersTried = 16;
    const auto has_name = [this](const Piece& piece) {
        return tables().inodes.load_any(piece.ino).value_or(InodeRow()).nlink != 0;
    };
    const Piece owner{row.owner, row.index};
    if (has_name(owner) && is_mapped_at(tables(), row.id, owner)) return owner;
    const std::vector<Piece> users = users_of(row, {}, kUsersTried).pieces;
    if (const auto named = std::ranges::find_if(users, has_name); named != users.end())
        return *named;
    return users.empty() ? owner : users.front();
}

std::optional<FileVersion> ChunkReads::old_version_with(const ChunkRow& row) {
    for (const auto& [chunk, snapshot] : tables().chunks.old_versions(row.last_owner, row.index)) {
        if (chunk == row.id) return FileVersion{snapshot, row.last_owner};
    }
    return std::nullopt;
}

// Later versions inherit the family of the newest.
ChunkId ChunkReads::shard_family(const ChunkRow& row) {
    const std::set<ChunkId> versions = format_1_versions(tables(), row);
    const auto newest = versions.empty() ? std::nullopt : tables().chunks.load(*versions.rbegin());
    return newest ? newest->family_id() : ChunkId{};
}

std::vector<AbsentCopy> ChunkReads::written_off_chunks(NodeId node,
                                                       ChunkId after,
                                                       ChunkId last,
                                                       uint32_t limit) {
    return tables().chunks.page_written_off(node, after, last, limit);
}

std::vector<AbsentCopy> ChunkReads::absent_chunks(NodeId node, ChunkId after, uint32_t limit) {
    return tables().chunks.page_absent(node, after, limit);
}
std::vector<ChunkRow> ChunkReads::under_replicated(uint32_t members,
                                                   ChunkId after,
                                                   uint32_t limit) {
    return with_lengths(tables().chunks.page_short(members, after, limit));
}
std::vector<ChunkRow> ChunkReads::overfull(ChunkId after, uint32_t limit) {
    return with_lengths(tables().chunks.page_overfull(after, limit));
}
std::vector<ChunkRow> ChunkReads::chunks_with_marks(size_t marks, ChunkId after, uint32_t limit) {
    return with_lengths(tables().chunks.page_marked(marks, after, limit));
}
wire::ChunkGrantT ChunkReads::to_grant(const ChunkRow& row) { return grant_of(row); }

std::vector<GarbageRow> ChunkReads::garbage_of_node(NodeId node, ChunkId after, uint32_t limit) {
    return tables().garbage.page(node, after, limit);
}
bool ChunkReads::is_garbage(ChunkId chunk) { return tables().garbage.contains(chunk); }
std::vector<InodeId> FileReads::orphans(InodeId after, uint32_t limit) {
    return tables().orphans.page(after, limit);
}
std::vector<wire::OrphanHold> FileReads::open_files() { return ClientTable(tables().late).files(); }
std::vector<wire::ClientProcessT> FileReads::client_processes() {
    return ClientTable(tables().late).processes();
}
bool FileReads::records_holders() { return tables().late.exist(); }
std::vector<SessionId> FileReads::holders_of(InodeId orphan) {
    return tables().holds.holders(orphan);
}
std::vector<InodeId> FileReads::flagged_inodes(uint32_t flag, InodeId* below, uint32_t limit) {
    Statement page(tables().db,
                   "SELECT ino, flags FROM inode WHERE ino<?1 ORDER BY ino DESC LIMIT ?2");
    std::vector<InodeId> found;
    uint32_t rows = 0;
    for (Statement::Cursor cursor = page.start(*below, limit); cursor.next(); ++rows) {
        *below = cursor.id<InodeId>(0);
        if ((cursor.u32(1) & flag) != 0) found.push_back(*below);
    }
    if (rows < limit) *below = {};
    return found;
}
std::set<ChunkId> FileReads::take_truncated() { return std::exchange(tables().truncated, {}); }

bool FileReads::is_dropping_chunks() {
    return tables().cleanup.first() || !tables().snapshots.removed().empty() ||
           !tables().truncated.empty();
}

bool FileReads::cleanup_pending(const wire::ApplyCleanupT& op, Nanos now) {
    return has_cleanup(tables(), op, now);
}

Policy FileReads::policy_of(InodeId ino) { return metad::policy_of(tables(), ino); }
bool FileReads::has_policies() { return tables().rules.has_policies(); }

size_t FileReads::fewest_copies_by_policy() { return tables().rules.fewest_copies(); }

std::vector<NodeRow> ClusterReads::nodes() { return nodes_with_hosts(tables()); }
std::optional<NodeRow> ClusterReads::node(NodeId node) { return tables().nodes.load(node); }
uint64_t ClusterReads::nodes_version() const { return tables().state.nodes_version; }
Records ClusterReads::records() {
    Records all(tables().directives.all());
    LFS_ASSERT(!tables().db.is_void());  // callers cache them, so try_read() must not get here
    return all;
}
Reign ClusterReads::reign() const { return tables().state.reign; }
bool ClusterReads::has_applied(const Reign& so_far) {
    if (so_far.id == 0) return true;  // of before there were reigns
    return so_far.last_command <= (so_far.id == reign().id
                                       ? reign().last_command
                                       : tables().state_row.last_command_of(so_far.id));
}
bool ClusterReads::is_removed(NodeId chunkd) {
    return tables().directives.has(wire::DirectiveKind::removed, chunkd);
}
bool ClusterReads::is_retired(NodeId metad) {
    return tables().directives.has(wire::DirectiveKind::retired, metad);
}
bool ClusterReads::is_outdated() {
    return tables().directives.has(wire::DirectiveKind::outdated, {});
}
bool ClusterReads::is_adopting() {
    return tables().directives.has(wire::DirectiveKind::adoption, {});
}
ClusterFormat ClusterReads::format() { return tables().format(); }
const Credentials& ClusterReads::credentials() { return tables().credentials.all(); }
const wire::CredentialT* ClusterReads::credential(uint64_t id) {
    const auto found = credentials().find(id);
    return found == credentials().end() ? nullptr : &found->second;
}
std::vector<AuditRow> ClusterReads::audit(uint64_t after, uint32_t limit) {
    return tables().audit.page(after, limit);
}
uint32_t ClusterReads::group() const { return tables().state.group; }

bool ClusterReads::is_bootstrapped() const { return tables().state.bootstrapped; }
ClusterRow ClusterReads::cluster() const { return tables().state.cluster; }
Totals ClusterReads::totals() const { return tables().state.totals; }
Nanos ClusterReads::last_now_ns() const { return tables().state.now_ns; }

}  // namespace lumeofs::metad
