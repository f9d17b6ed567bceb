// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/chunk_table.h"

#include <algorithm>

namespace lumeofs::metad {

namespace {

enum NodeRole : uint32_t { kMember = 1, kJoiner = 2, kAbsent = 3, kFamily = 4 };

// The index and the query of marked chunks say 64.
static_assert(kMarksToTrim * 16 == 64);

Bytes pack_marks(const std::vector<ShrinkMark>& marks) {
    Bytes bytes(marks.size() * 16);
    for (size_t i = 0; i < marks.size(); ++i) {
        put_le(bytes.data() + i * 16, marks[i].epoch.value);
        put_le(bytes.data() + i * 16 + 8, marks[i].truncate_to);
    }
    return bytes;
}

std::vector<ShrinkMark> unpack_marks(View bytes) {
    std::vector<ShrinkMark> marks(bytes.size() / 16);
    for (size_t i = 0; i < marks.size(); ++i) {
        marks[i].epoch = Epoch{get_le<uint64_t>(bytes.data() + i * 16)};
        marks[i].truncate_to = get_le<uint64_t>(bytes.data() + i * 16 + 8);
    }
    return marks;
}

Bytes pack_name(const WriteName& name) {
    if (name == WriteName{}) return {};
    Bytes bytes(24);
    put_le(bytes.data(), name.epoch.value);
    put_le(bytes.data() + 8, name.incarnation.value);
    put_le(bytes.data() + 16, name.sequence);
    return bytes;
}

WriteName unpack_name(View bytes) {
    if (bytes.size() != 24) return {};
    return {Epoch{get_le<uint64_t>(bytes.data())},
            Incarnation{get_le<uint64_t>(bytes.data() + 8)},
            get_le<uint64_t>(bytes.data() + 16)};
}

NodeId family_key(ChunkId family) { return NodeId{~family.value}; }

Bytes pack_members(const ChunkRow& row) {
    std::vector<NodeId> values = row.members;
    if (row.family || row.storage_class) values.emplace_back(row.family.value);
    if (row.storage_class) values.emplace_back(row.storage_class.value);
    return pack_nodes(values);
}

// (node, role), ascending by node.
std::vector<std::pair<NodeId, uint32_t>> roles_of(const ChunkRow& row) {
    std::vector<std::pair<NodeId, uint32_t>> roles;
    for (NodeId node : row.members) roles.emplace_back(node, kMember);
    if (row.joiner) roles.emplace_back(row.joiner, kJoiner);
    for (NodeId node : row.absent) roles.emplace_back(node, kAbsent);
    if (row.family) roles.emplace_back(family_key(row.family), kFamily);
    std::sort(roles.begin(), roles.end());
    return roles;
}

void update_holdings(HoldingTable& holdings,
                     ChunkId id,
                     const std::vector<std::pair<NodeId, uint32_t>>& before,
                     const std::vector<std::pair<NodeId, uint32_t>>& after) {
    constexpr auto kNode = &std::pair<NodeId, uint32_t>::first;
    for (const auto& [node, role] : after) {
        const auto old = std::ranges::find(before, node, kNode);
        if (old == before.end()) {
            if (role != kFamily) holdings.add(node, id, role == kMember);
        } else if ((old->second == kMember) != (role == kMember)) {
            holdings.toggle_member(node, id);
        }
    }
    for (const auto& [node, role] : before) {
        if (role != kFamily && std::ranges::count(after, node, kNode) == 0)
            holdings.remove(node, id, role == kMember);
    }
}

// The row of a replicated chunk as collect() reads it.
ChunkRow without_derived_fields(ChunkRow row) {
    row.length = 0;
    row.last_owner = {};
    row.stripe.reset();
    return row;
}

uint64_t is_short(const ChunkRow& row) { return row.members.size() < row.wanted ? 1 : 0; }

#define CHUNK_COLUMNS                                                           \
    "c.id, c.epoch, c.state, c.members, c.joiner, c.absent, c.marks, c.wanted," \
    " c.owner, c.idx, c.refs, c.reached, c.went_on, c.origin, c.origin_to, c.kept, c.member_count"

}  // namespace

MapTable::MapTable(Db& db, ChunkUserTable& users)
    : users_(users),
      select_(db, "SELECT * FROM map WHERE ino=?1 AND idx=?2"),
      range_(db,
             "SELECT * FROM map WHERE ino=?1 AND idx>=?2"
             " AND idx<=?3 AND born<?4 ORDER BY idx LIMIT ?5"),
      blocks_(db, LFS_BLOCKS_OF_LIVE_ROWS " AND m.ino=?1 AND m.idx BETWEEN ?2 AND ?3"),
      replace_(db,
               "INSERT INTO map VALUES(?1,?2,?3,?4,?5,?6) ON CONFLICT(ino, idx) DO UPDATE SET"
               " chunk=?3, valid_to=?4, born=?5, blocks=?6"),
      delete_(db, "DELETE FROM map WHERE ino=?1 AND idx=?2"),
      recent_(db) {}

namespace {
MapRow read_map(const Statement::Cursor& cursor) {
    MapRow row;
    row.ino = cursor.id<InodeId>(0);
    row.index = cursor.u32(1);
    row.chunk = cursor.id<ChunkId>(2);
    row.valid_to = cursor.u64(3);
    row.born = cursor.u64(4);
    row.blocks = cursor.u32(5);
    return row;
}
}  // namespace

std::optional<MapRow> MapTable::load(InodeId ino, uint32_t index) {
    return recent_.load({ino.value, index}, [&] {
        Statement::Cursor cursor = select_.start(ino, index);
        return cursor.next() ? std::optional(read_map(cursor)) : std::nullopt;
    });
}

std::vector<MapRow> MapTable::range(
    InodeId ino, uint32_t first, uint32_t last, uint64_t born_before, uint32_t limit) {
    std::vector<MapRow> found;
    Statement::Cursor cursor = range_.start(ino, first, last, born_before, limit);
    while (cursor.next()) found.push_back(read_map(cursor));
    return found;
}

uint64_t MapTable::live_blocks(InodeId ino, uint32_t first, uint32_t last) {
    Statement::Cursor cursor = blocks_.start(ino, first, last);
    return cursor.next() ? cursor.u64(0) : 0;
}

void MapTable::save(const MapRow& row) {
    if (const auto old = load(row.ino, row.index); !old || old->chunk != row.chunk) {
        if (old) users_.remove(old->chunk, {row.ino, row.index});
        users_.insert(row.chunk, {row.ino, row.index});
    }
    replace_.run(row.ino, row.index, row.chunk, row.valid_to, row.born, row.blocks);
    recent_.put({row.ino.value, row.index}, row);
}

void MapTable::remove(InodeId ino, uint32_t index) {
    if (const auto old = load(ino, index)) users_.remove(old->chunk, {ino, index});
    delete_.run(ino, index);
    recent_.forget({ino.value, index});
}

ChunkTable::ChunkTable(Db& db,
                       DueTable& due,
                       CopyTally& tally,
                       HoldingTable& holdings,
                       Totals& totals,
                       StripeTable& stripes)
    : due_(due),
      tally_(tally),
      holdings_(holdings),
      totals_(totals),
      stripes_(stripes),
      select_(db, "SELECT " CHUNK_COLUMNS " FROM chunk c WHERE id=?1"),
      insert_(db,
              "INSERT INTO chunk VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,"
              "?15,?16,?17)"),
      update_(db,
              "UPDATE chunk SET epoch=?2, state=?3, members=?4, member_count=?5, joiner=?6,"
              " absent=?7, marks=?8, wanted=?9, owner=?10, idx=?11, refs=?12,"
              " reached=?13, went_on=?14, origin=?15, origin_to=?16, kept=?17 WHERE id=?1"),
      reach_(db, "UPDATE chunk SET reached=?2 WHERE id=?1"),
      delete_(db, "DELETE FROM chunk WHERE id=?1"),
      page_(db, "SELECT " CHUNK_COLUMNS " FROM chunk c WHERE id>?1 ORDER BY id LIMIT ?2"),
      page_of_node_(db,
                    "SELECT " CHUNK_COLUMNS
                    " FROM chunk_node n CROSS JOIN chunk c"
                    " ON c.id=n.chunk WHERE n.node=?1 AND n.chunk>?2 ORDER BY n.chunk LIMIT ?3"),
      page_absent_(db,
                   "SELECT c.id, c.epoch FROM chunk_node n INDEXED BY chunk_absent"
                   " CROSS JOIN chunk c ON c.id=n.chunk WHERE n.role=3 AND n.node=?1 AND n.chunk>?2"
                   " ORDER BY n.chunk LIMIT ?3"),
      page_written_off_(db,
                        "SELECT c.id, c.epoch FROM garbage g CROSS JOIN chunk c ON c.id=g.chunk"
                        " WHERE g.node=?1 AND g.chunk>?2 AND g.chunk<=?3 AND c.member_count>0"
                        " ORDER BY g.chunk LIMIT ?4"),
      older_relatives_(db,
                       "SELECT " CHUNK_COLUMNS
                       " FROM chunk_node n CROSS JOIN chunk c ON c.id=n.chunk"
                       " WHERE n.node=?1 AND n.chunk<?2 ORDER BY n.chunk DESC LIMIT ?3"),
      old_versions_(
          db, "SELECT chunk, keep FROM old_map WHERE ino=?1 AND idx=?2 ORDER BY died LIMIT 2048"),
      page_short_(db,
                  "SELECT " CHUNK_COLUMNS
                  " FROM chunk c WHERE member_count < wanted"
                  " AND member_count=?1 AND id>?2 ORDER BY id LIMIT ?3"),
      page_overfull_(db,
                     "SELECT " CHUNK_COLUMNS
                     " FROM chunk c INDEXED BY chunk_overfull"
                     " WHERE wanted < member_count + (joiner<>0) AND id>?1 ORDER BY id LIMIT ?2"),
      page_marked_(db,
                   "SELECT " CHUNK_COLUMNS
                   " FROM chunk c WHERE length(marks) >= 64 AND length(marks)=?1 AND id>?2"
                   " ORDER BY id LIMIT ?3"),
      roles_of_node_(db,
                     "SELECT chunk, role FROM chunk_node WHERE node=?1 AND chunk>?2 AND chunk<=?3"
                     " ORDER BY chunk LIMIT ?4"),
      put_node_(db,
                "INSERT INTO chunk_node VALUES(?1,?2,?3) ON CONFLICT(node, chunk) DO UPDATE SET"
                " role=?3"),
      delete_node_(db, "DELETE FROM chunk_node WHERE node=?1 AND chunk=?2"),
      recent_(db) {}

std::vector<ChunkRow> ChunkTable::collect(Statement::Cursor cursor) {
    std::vector<ChunkRow> found;
    while (cursor.next()) {
        ChunkRow row;
        row.id = cursor.id<ChunkId>(0);
        row.epoch = cursor.id<Epoch>(1);
        row.state = static_cast<uint8_t>(cursor.u32(2));
        row.members = unpack_nodes(cursor.blob(3));
        if (row.members.size() > cursor.u64(16) + 1) {
            row.storage_class = {row.members.back().value};
            row.members.pop_back();
        }
        if (row.members.size() > cursor.u64(16)) {
            row.family = ChunkId{row.members.back().value};
            row.members.pop_back();
        }
        row.joiner = cursor.id<NodeId>(4);
        row.absent = unpack_nodes(cursor.blob(5));
        row.marks = unpack_marks(cursor.blob(6));
        row.wanted = cursor.u32(7);
        row.owner = cursor.id<InodeId>(8);
        row.index = cursor.u32(9);
        row.references = cursor.u32(10);
        row.reached = unpack_name(cursor.blob(11));
        row.went_on = cursor.id<Epoch>(12);
        if (row.is_coded()) row.stripe = stripes_.of_chunk(row.id);
        row.origin = cursor.id<ChunkId>(13);
        row.origin_to = cursor.u64(14);
        row.kept = cursor.u64(15);
        found.push_back(std::move(row));
    }
    return found;
}

std::optional<ChunkRow> ChunkTable::load(ChunkId id) {
    return recent_.load({id.value}, [&] {
        std::vector<ChunkRow> found = collect(select_.start(id));
        return found.empty() ? std::nullopt : std::optional(std::move(found.front()));
    });
}

void ChunkTable::insert(const ChunkRow& row) {
    recent_.forget({row.id.value});
    insert_.run(row.id,
                row.epoch,
                uint32_t{row.state},
                pack_members(row),
                uint64_t{row.members.size()},
                row.joiner,
                pack_nodes(row.absent),
                pack_marks(row.marks),
                row.wanted,
                row.owner,
                row.index,
                row.references,
                pack_name(row.reached),
                row.went_on,
                row.origin,
                row.origin_to,
                row.kept);
    for (const auto& [node, role] : roles_of(row)) put_node_.run(node, row.id, role);
    tally_.add(row.id, row.wanted, 1);
    due_.notes.placed.push_back(row.id);
    due_.notes.chunks.emplace_back(row.id, ChangeNotes::Kind::other);
    update_holdings(holdings_, row.id, {}, roles_of(row));
    ++totals_.chunks;
    totals_.under_replicated += is_short(row);
}

void ChunkTable::note_change(const ChunkRow& before, const ChunkRow& after) {
    if (after.wanted != before.wanted) {
        tally_.add(after.id, before.wanted, -1);
        tally_.add(after.id, after.wanted, 1);
    }
    // A shard moves with a new epoch.
    const bool has_moved =
        after.is_coded() ? after.epoch != before.epoch : after.members != before.members;
    if (has_moved || after.wanted != before.wanted) due_.notes.placed.push_back(after.id);
    if (after.storage_class != before.storage_class) {
        due_.notes.chunks.emplace_back(after.id, ChangeNotes::Kind::reclassified);
    } else if (after.wanted != before.wanted || after.references != before.references ||
               after.owner != before.owner || after.origin != before.origin ||
               after.reached != before.reached || (after.storage_class && has_moved)) {
        due_.notes.chunks.emplace_back(after.id, ChangeNotes::Kind::other);
    }
}

void ChunkTable::update(const ChunkRow& before, const ChunkRow& after) {
    note_change(before, after);
    if (ChunkRow* recent = recent_.find({after.id.value}); recent && !after.is_coded()) {
        *recent = without_derived_fields(after);
    } else {
        recent_.forget({after.id.value});
    }
    update_.run(after.id,
                after.epoch,
                uint32_t{after.state},
                pack_members(after),
                uint64_t{after.members.size()},
                after.joiner,
                pack_nodes(after.absent),
                pack_marks(after.marks),
                after.wanted,
                after.owner,
                after.index,
                after.references,
                pack_name(after.reached),
                after.went_on,
                after.origin,
                after.origin_to,
                after.kept);
    const auto old_roles = roles_of(before);
    const auto new_roles = roles_of(after);
    for (const auto& role : old_roles) {
        const bool stays = std::any_of(new_roles.begin(), new_roles.end(), [&](const auto& other) {
            return other.first == role.first;
        });
        if (!stays) delete_node_.run(role.first, after.id);
    }
    for (const auto& role : new_roles) {
        if (!std::binary_search(old_roles.begin(), old_roles.end(), role)) {
            put_node_.run(role.first, after.id, role.second);
        }
    }
    update_holdings(holdings_, after.id, old_roles, new_roles);
    totals_.under_replicated += is_short(after) - is_short(before);
}

void ChunkTable::set_reached(ChunkId id, const WriteName& reached) {
    const std::optional<ChunkRow> before = load(id);
    const bool is_first = before && before->reached.sequence == 0;
    due_.notes.chunks.emplace_back(
        id, is_first ? ChangeNotes::Kind::first_written : ChangeNotes::Kind::written);
    reach_.run(id, pack_name(reached));
    if (ChunkRow* recent = recent_.find({id.value})) recent->reached = reached;
}

void ChunkTable::remove(const ChunkRow& row) {
    recent_.forget({row.id.value});
    delete_.run(row.id);
    for (const auto& [node, role] : roles_of(row)) delete_node_.run(node, row.id);
    tally_.add(row.id, row.wanted, -1);
    due_.notes.placed.push_back(row.id);
    due_.replace(due_.load(row.id), {row.id, Due::none});
    update_holdings(holdings_, row.id, roles_of(row), {});
    --totals_.chunks;
    totals_.under_replicated -= is_short(row);
}

std::vector<ChunkRow> ChunkTable::page(ChunkId after, uint32_t limit) {
    return collect(page_.start(after, limit));
}
std::vector<ChunkRow> ChunkTable::page_of_node(NodeId node, ChunkId after, uint32_t limit) {
    return collect(page_of_node_.start(node, after, limit));
}
std::vector<AbsentCopy> ChunkTable::page_absent(NodeId node, ChunkId after, uint32_t limit) {
    std::vector<AbsentCopy> found;
    Statement::Cursor cursor = page_absent_.start(node, after, limit);
    while (cursor.next()) found.push_back({cursor.id<ChunkId>(0), cursor.id<Epoch>(1)});
    return found;
}
std::vector<AbsentCopy> ChunkTable::page_written_off(NodeId node,
                                                     ChunkId after,
                                                     ChunkId last,
                                                     uint32_t limit) {
    std::vector<AbsentCopy> found;
    Statement::Cursor cursor = page_written_off_.start(node, after, last, limit);
    while (cursor.next()) found.push_back({cursor.id<ChunkId>(0), cursor.id<Epoch>(1)});
    return found;
}

std::vector<ChunkRow> ChunkTable::relatives(const ChunkRow& row, uint32_t per_side) {
    const NodeId key = family_key(row.family_id());
    std::vector<ChunkRow> found;
    if (row.family) {
        found = collect(older_relatives_.start(key, row.id, per_side));
        if (auto first = load(row.family)) found.push_back(std::move(*first));
        std::ranges::reverse(found);
    }
    for (ChunkRow& newer : page_of_node(key, row.id, per_side)) found.push_back(std::move(newer));
    return found;
}

std::vector<std::pair<ChunkId, uint64_t>> ChunkTable::old_versions(InodeId ino, uint32_t index) {
    std::vector<std::pair<ChunkId, uint64_t>> found;
    Statement::Cursor cursor = old_versions_.start(ino, index);
    while (cursor.next()) found.emplace_back(cursor.id<ChunkId>(0), cursor.u64(1));
    return found;
}

std::vector<ChunkRow> ChunkTable::page_short(uint32_t members, ChunkId after, uint32_t limit) {
    return collect(page_short_.start(members, after, limit));
}
std::vector<ChunkRow> ChunkTable::page_overfull(ChunkId after, uint32_t limit) {
    return collect(page_overfull_.start(after, limit));
}
std::vector<ChunkRow> ChunkTable::page_marked(size_t marks, ChunkId after, uint32_t limit) {
    return collect(page_marked_.start(uint64_t{marks * 16}, after, limit));
}
// Reads one table, in order: the chunks' own rows would be everywhere in the file.
std::optional<wire::Holdings> ChunkTable::holdings(NodeId node,
                                                   ChunkId after,
                                                   ChunkId end,
                                                   uint32_t count) {
    const auto last = std::min<uint64_t>(end.value, INT64_MAX);
    const std::vector<ChunkId> shards = stripes_.of_node(node, after, end, count + 1);
    auto shard = shards.begin();
    wire::Holdings found;
    Statement::Cursor cursor = roles_of_node_.start(node, after, last, count + 1);
    while (cursor.next()) {
        if (cursor.u32(1) != kMember || found.count >= count) return std::nullopt;
        while (shard != shards.end() && *shard < cursor.id<ChunkId>(0)) found.add(*shard++);
        found.add(cursor.id<ChunkId>(0));
    }
    while (shard != shards.end()) found.add(*shard++);
    return found.count > count ? std::nullopt : std::optional(found);
}

void ChunkTable::build_holdings(ChunkId after) {
    for (const ChunkId id : holdings_.extend(after)) {
        if (const auto row = load(id)) update_holdings(holdings_, id, {}, roles_of(*row));
        for (const NodeId node : StripeTable::holders(stripes_.load(id).value_or(StripeRow())))
            holdings_.add(node, id);
    }
}

GarbageTable::GarbageTable(Db& db, Totals& totals)
    : totals_(totals),
      select_(db, "SELECT node, chunk, epoch FROM garbage WHERE node=?1 AND chunk=?2"),
      replace_(db,
               "INSERT INTO garbage VALUES(?1,?2,?3) ON CONFLICT(node, chunk) DO UPDATE SET"
               " epoch=?3"),
      delete_(db, "DELETE FROM garbage WHERE node=?1 AND chunk=?2"),
      contains_(db, "SELECT 1 FROM garbage WHERE chunk=?1 LIMIT 1"),
      page_(db,
            "SELECT node, chunk, epoch FROM garbage WHERE node=?1 AND chunk>?2 ORDER BY chunk"
            " LIMIT ?3") {}

std::optional<GarbageRow> GarbageTable::load(NodeId node, ChunkId chunk) {
    Statement::Cursor cursor = select_.start(node, chunk);
    if (!cursor.next()) return std::nullopt;
    return GarbageRow{cursor.id<NodeId>(0), cursor.id<ChunkId>(1), cursor.id<Epoch>(2)};
}

void GarbageTable::insert(const GarbageRow& row) {
    const std::optional<GarbageRow> old = load(row.node, row.chunk);
    if (!old) ++totals_.garbage;
    replace_.run(row.node, row.chunk, old ? std::max(old->epoch, row.epoch) : row.epoch);
}

bool GarbageTable::remove(NodeId node, ChunkId chunk) {
    if (!load(node, chunk)) return false;
    delete_.run(node, chunk);
    --totals_.garbage;
    return true;
}

bool GarbageTable::contains(ChunkId chunk) {
    Statement::Cursor cursor = contains_.start(chunk);
    return cursor.next();
}

std::vector<GarbageRow> GarbageTable::page(NodeId node, ChunkId after, uint32_t limit) {
    std::vector<GarbageRow> found;
    Statement::Cursor cursor = page_.start(node, after, limit);
    while (cursor.next()) {
        found.push_back({cursor.id<NodeId>(0), cursor.id<ChunkId>(1), cursor.id<Epoch>(2)});
    }
    return found;
}

CleanupTable::CleanupTable(Db& db)
    : first_(db,
             "SELECT number, kind, ino, first, last, stamp FROM cleanup ORDER BY number"
             " LIMIT 1"),
      hides_(db,
             "SELECT 1 FROM cleanup WHERE ino=?1 AND kind=1 AND first<=?2 AND last>=?2"
             " AND stamp>?3 LIMIT 1"),
      insert_(db, "INSERT INTO cleanup VALUES(?1,?2,?3,?4,?5,?6)"),
      delete_(db, "DELETE FROM cleanup WHERE number=?1") {}

std::optional<CleanupRow> CleanupTable::first() {
    Statement::Cursor cursor = first_.start();
    if (!cursor.next()) return std::nullopt;
    CleanupRow row;
    row.number = cursor.u64(0);
    row.kind = static_cast<CleanupKind>(cursor.u32(1));
    row.ino = cursor.id<InodeId>(2);
    row.first = cursor.u32(3);
    row.last = cursor.u32(4);
    row.stamp = cursor.u64(5);
    return row;
}

bool CleanupTable::hides(const MapRow& row) {
    Statement::Cursor cursor = hides_.start(row.ino, row.index, row.born);
    return cursor.next();
}

void CleanupTable::insert(const CleanupRow& row) {
    insert_.run(
        row.number, static_cast<uint32_t>(row.kind), row.ino, row.first, row.last, row.stamp);
}
void CleanupTable::remove(uint64_t number) { delete_.run(number); }

}  // namespace lumeofs::metad
