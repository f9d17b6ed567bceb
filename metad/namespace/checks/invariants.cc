// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/checks/invariants.h"

#include <fmt/format.h>
#include <sqlite3.h>

#include <map>

#include "metad/namespace/placement/crowding_index.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

namespace {

// Each query gives the (up to two) numbers of every break.
struct Rule {
    const char* sentence;
    const char* sql;
};

constexpr Rule kRules[] = {
    {"name in directory {} leads to inode {}, which is not there",
     "SELECT d.parent, d.ino FROM dentry d LEFT JOIN inode i ON i.ino=d.ino WHERE i.ino IS NULL"},
    {"name in {} of inode {} has another type than the inode",
     "SELECT d.parent, d.ino FROM dentry d JOIN inode i ON i.ino=d.ino WHERE d.type<>(i.mode>>12)"},
    {"name in {} of inode {}: the parent is no directory",
     "SELECT d.parent, d.ino FROM dentry d LEFT JOIN inode p ON p.ino=d.parent"
     " WHERE p.ino IS NULL OR (p.mode>>12)<>4"},
    {"name in {} has cookie {}, which the directory has not given yet",
     "SELECT d.parent, d.cookie FROM dentry d JOIN inode p ON p.ino=d.parent"
     " WHERE d.cookie>p.last_cookie OR d.cookie<1"},
    {"inode {} has nlink {}, which is not the number of its names",
     "SELECT i.ino, i.nlink FROM inode i WHERE (i.mode>>12)<>4 AND i.nlink<>"
     "(SELECT count(*) FROM temp.links l WHERE l.ino=i.ino)"},
    {"directory {} has nlink {}, which is not 2 + its sub-directories",
     "SELECT i.ino, i.nlink FROM inode i WHERE (i.mode>>12)=4 AND i.nlink<>0 AND i.nlink<>"
     "2 + (SELECT count(*) FROM dentry d WHERE d.parent=i.ino AND d.type=4)"},
    {"directory {} with nlink {} has not exactly one name",
     "SELECT i.ino, i.nlink FROM inode i WHERE (i.mode>>12)=4 AND i.ino<>1 AND (i.nlink<>0)<>"
     "(SELECT count(*) FROM temp.links l WHERE l.ino=i.ino)"},
    {"directory {} has its name elsewhere than in its parent {}",
     "SELECT i.ino, i.parent FROM inode i JOIN temp.links l ON l.ino=i.ino"
     " WHERE (i.mode>>12)=4 AND l.parent<>i.parent"},
    {"inode {} has nlink {} and is (not) an orphan",
     "SELECT i.ino, i.nlink FROM inode i LEFT JOIN orphan o ON o.ino=i.ino"
     " WHERE (i.nlink=0)<>(o.ino IS NOT NULL) + (i.flags&2048<>0)"},
    {"I23: inode {} is said to be in the trash, and has no entry there",
     "SELECT ino, 0 FROM inode WHERE flags&2048<>0 AND ino NOT IN (SELECT ino FROM trash)"},
    {"I23: entry {} of the trash names inode {}, which is not there",
     "SELECT entry, ino FROM trash WHERE ino NOT IN (SELECT ino FROM inode)"},
    {"I22: inode {} is charged to directory {}, where it has no name",
     "SELECT i.ino, i.parent FROM inode i WHERE i.nlink>0 AND i.ino<>1 AND NOT EXISTS"
     " (SELECT 1 FROM temp.links l WHERE l.ino=i.ino AND l.parent=i.parent)"},
    {"inode {} has the flags {}, which say otherwise of its rule or its snapshots",
     "SELECT ino, flags FROM inode WHERE (flags&512<>0)<>(ino IN (SELECT ino FROM rule))"
     " OR (flags&1024<>0)<>(ino IN (SELECT root FROM snapshot WHERE length(name)>0))"},
    {"rule of {}, which is no inode",
     "SELECT ino, 0 FROM rule WHERE ino>=0 AND ino NOT IN (SELECT ino FROM inode)"},
    {"I22: account {} of an owner has a quota, but no count has begun",
     "SELECT ino, 0 FROM rule WHERE ino<0 AND NOT EXISTS (SELECT 1 FROM tree WHERE ino=1<<63)"},
    {"I22: row {} counts holes before format 4",
     "SELECT ino, 0 FROM tree WHERE ino&(1<<61)<>0 AND NOT EXISTS"
     " (SELECT 1 FROM directive WHERE kind=11 AND amount>=4)"},
    {"I44: snapshot {} is locked, and is gone",
     "SELECT node, 0 FROM directive WHERE kind=29"
     " AND node NOT IN (SELECT id FROM snapshot WHERE length(name)>0)"},
    {"I22: account {} of an owner is stored before format 2",
     "SELECT ino, 0 FROM tree WHERE ino<0 AND NOT EXISTS"
     " (SELECT 1 FROM directive WHERE kind=11 AND amount>=2)"},
    {"snapshot {} of {}, which is no directory with a name",
     "SELECT id, root FROM snapshot WHERE length(name)>0 AND root NOT IN"
     " (SELECT ino FROM inode WHERE (mode>>12)=4 AND nlink>0)"},
    {"old piece {1} of inode {0} leads to no chunk",
     "SELECT ino, idx FROM old_map WHERE chunk NOT IN (SELECT id FROM chunk)"},
    {"orphan {} is no inode",
     "SELECT o.ino, 0 FROM orphan o WHERE o.ino NOT IN (SELECT ino FROM inode)"},
    {"removed directory {} is not empty",
     "SELECT i.ino, 0 FROM inode i WHERE (i.mode>>12)=4 AND i.nlink=0 AND EXISTS"
     " (SELECT 1 FROM dentry d WHERE d.parent=i.ino)"},
    {"inline data of inode {} ({} bytes) belongs to no symlink and no inline file",
     "SELECT n.ino, length(n.data) FROM inline_data n LEFT JOIN inode i ON i.ino=n.ino"
     " WHERE i.ino IS NULL OR NOT ((i.mode>>12)=10 OR ((i.mode>>12)=8 AND (i.is_inline&1)=1))"},
    {"inline data of inode {} has {} bytes, more than its size or the limit",
     "SELECT n.ino, length(n.data) FROM inline_data n JOIN inode i ON i.ino=n.ino"
     " WHERE length(n.data)>i.size OR length(n.data)>4096"},
    {"inode {} is inline and has {} chunks, but nobody moves it out",
     "SELECT i.ino, i.chunks FROM inode i LEFT JOIN grower g ON g.ino=i.ino"
     " WHERE (i.is_inline&1)=1 AND i.dead_ranges=0 AND i.chunks>0 AND coalesce(g.moving_out,0)=0"},
    {"xattr of {}, which is no inode and has no clean-up",
     "SELECT DISTINCT x.ino, 0 FROM xattr x WHERE x.ino NOT IN (SELECT ino FROM inode)"
     " AND x.ino NOT IN (SELECT ino FROM cleanup WHERE kind=2)"
     " AND x.ino NOT IN (SELECT amount FROM directive WHERE kind=14)"},
    {"piece {1} of inode {0} leads to no chunk",
     "SELECT m.ino, m.idx FROM map m LEFT JOIN chunk c ON c.id=m.chunk WHERE c.id IS NULL"},
    {"piece {1} of {0}: no such inode, and no clean-up covers it",
     "SELECT m.ino, m.idx FROM map m WHERE m.ino NOT IN (SELECT ino FROM inode) AND NOT EXISTS"
     " (SELECT 1 FROM cleanup k WHERE k.kind=1 AND k.ino=m.ino AND m.idx BETWEEN k.first AND k.last"
     " AND m.born<k.stamp) AND m.ino NOT IN (SELECT amount FROM directive WHERE kind=14)"},
    {"inode {} counts {} map rows, it has another number of them",
     "SELECT i.ino, i.chunks FROM inode i WHERE i.chunks<>"
     "(SELECT count(*) FROM map m WHERE m.ino=i.ino)"},
    {"inode {} counts {} blocks, its chunks have another number of them",
     "SELECT i.ino, i.blocks FROM inode i WHERE i.blocks<>(" LFS_BLOCKS_OF_LIVE_ROWS
     " AND m.ino=i.ino)"},
    {"inode {} has the flags {}, and other xattrs than they say",
     "SELECT i.ino, i.flags FROM inode i WHERE (i.flags&7)<>(SELECT total(CASE CAST(name AS TEXT)"
     " WHEN 'system.posix_acl_access' THEN 1 WHEN 'system.posix_acl_default' THEN 2"
     " WHEN 'security.capability' THEN 4 END) FROM xattr x WHERE x.ino=i.ino)"},
    {"inode {} counts {} hidden ranges, it has another number of them",
     "SELECT i.ino, i.dead_ranges FROM inode i WHERE i.dead_ranges<>"
     "(SELECT count(*) FROM cleanup k WHERE k.ino=i.ino AND k.kind=1)"},
    {"inode {} is no regular file and has {} chunks",
     "SELECT ino, chunks FROM inode WHERE (mode>>12)<>8 AND chunks<>0"},
    {"chunk {} counts {} references, it has another number of them",
     "SELECT c.id, c.refs FROM chunk c LEFT JOIN temp.refs r ON r.chunk=c.id"
     " WHERE c.refs<>coalesce(r.n,0)"},
    {"chunk {} has {} references, and is open",
     "SELECT id, refs FROM chunk WHERE refs>1 AND state=1"},
    {"the origin of chunk {}, {}, is gone, open, or has an origin itself",
     "SELECT c.id, c.origin FROM chunk c LEFT JOIN chunk o ON o.id=c.origin WHERE c.origin<>0"
     " AND (o.id IS NULL OR o.state=1 OR o.origin<>0)"},
    {"chunk {} has {} rows in the node table, not one for each copy",
     "SELECT c.id, coalesce(n.n,0) FROM chunk c LEFT JOIN (SELECT chunk, count(*) n,"
     " sum(role=4) families FROM chunk_node"
     " GROUP BY chunk) n ON n.chunk=c.id WHERE coalesce(n.n,0)<>"
     "c.member_count + coalesce(n.families,0) + (c.joiner<>0) + length(c.absent)/8"
     " OR length(c.members)/8 - c.member_count NOT BETWEEN 0 AND 2"
     " OR coalesce(substr(c.members,c.member_count*8+1,8)>zeroblob(8),0)<>coalesce(n.families,0)"
     " OR (c.member_count=0)<>(c.state=3)"},
    // I21
    {"chunk {} in state {} has shards without being coded, or is coded without shards",
     "SELECT c.id, c.state FROM chunk c LEFT JOIN stripe s ON s.chunk=c.id AND s.blocks<>0"
     " WHERE (c.state=3)<>(s.id IS NOT NULL)"},
    {"stripe {} belongs to chunk {}, which is not there",
     "SELECT id, chunk FROM stripe WHERE blocks<>0 AND chunk NOT IN (SELECT id FROM chunk)"},
    {"stripe {} lies on {} nodes, not on one for each shard",
     "SELECT s.id, coalesce(h.n,0) FROM stripe s LEFT JOIN (SELECT stripe, count(*) n FROM shard"
     " GROUP BY stripe) h ON h.stripe=s.id WHERE coalesce(h.n,0)<>length(s.nodes)/8+(s.joiner<>0)"},
    {"node {} has a shard of stripe {}, which is not there",
     "SELECT node, stripe FROM shard WHERE stripe NOT IN (SELECT id FROM stripe)"},
    {"node {} has a shard of stripe {}, which is garbage there",
     "SELECT g.node, g.chunk FROM garbage g JOIN shard h ON h.node=g.node AND h.stripe=g.chunk"},
    {"node {} holds chunk {}, which is not there",
     "SELECT n.node, n.chunk FROM chunk_node n WHERE n.chunk NOT IN (SELECT id FROM chunk)"},
    {"node {} is member or joiner of chunk {}, which is garbage there",
     "SELECT g.node, g.chunk FROM garbage g JOIN chunk_node n ON n.node=g.node AND n.chunk=g.chunk"
     " WHERE n.role<>3"},
    {"chunk {} has more than {} shrink marks",
     "SELECT id, 16 FROM chunk WHERE length(marks)>16*16"},
    {"grower of inode {} (session {}): no regular file, or no such session",
     "SELECT g.ino, g.session FROM grower g LEFT JOIN inode i ON i.ino=g.ino LEFT JOIN session s"
     " ON s.id=g.session WHERE i.ino IS NULL OR (i.mode>>12)<>8 OR s.id IS NULL"},
    {"slot of session {}, which is not there",
     "SELECT DISTINCT session, 0 FROM slot WHERE session NOT IN (SELECT id FROM session"
     " WHERE state<>3)"},
    {"fenced session {} is not in the list of fences (number {})",
     "SELECT s.id, s.fence FROM session s WHERE s.state=2 AND s.fence NOT IN"
     " (SELECT number FROM fence) AND s.fence>=(SELECT min(number) FROM fence)"},
    {"total of inodes is {}, counted {}",
     "SELECT s.inodes, n FROM state s, (SELECT count(*) n FROM inode) WHERE s.inodes<>n"},
    {"total of chunks is {}, counted {}",
     "SELECT s.chunks, n FROM state s, (SELECT count(*) n FROM chunk) WHERE s.chunks<>n"},
    {"total of garbage is {}, counted {}",
     "SELECT s.garbage, n FROM state s, (SELECT count(*) n FROM garbage) WHERE s.garbage<>n"},
    {"total of under-replicated chunks is {}, counted {}",
     "SELECT s.under_replicated, n FROM state s, (SELECT count(*) n FROM chunk"
     " WHERE member_count<wanted) WHERE s.under_replicated<>n"},
    {"total of sessions is {}, counted {}",
     "SELECT s.sessions, n FROM state s, (SELECT count(*) n FROM session WHERE state<>3)"
     " WHERE s.sessions<>n"},
    {"total of inline bytes is {}, counted {}",
     "SELECT s.inline_bytes, n FROM state s, (SELECT coalesce(sum(length(data)),0) n"
     " FROM inline_data) WHERE s.inline_bytes<>n"},
};

static_assert(InodeFlags::kReservesTail == 0x100 && InodeFlags::kHeld == 0x100000);
constexpr Rule kLateRules[] = {
    {"I34: piece {1} of inode {0} is missing from the index of chunk users",
     "SELECT m.ino, m.idx FROM map m LEFT JOIN chunk_user u USING(chunk, ino, idx)"
     " WHERE u.chunk IS NULL AND NOT EXISTS (SELECT 1 FROM chunk_user k WHERE k.chunk=0"
     " AND (k.ino, k.idx)<(m.ino, m.idx))"},
    {"I34: chunk {} is indexed for inode {}, which does not map it",
     "SELECT u.chunk, u.ino FROM chunk_user u LEFT JOIN map m USING(chunk, ino, idx)"
     " WHERE u.chunk<>0 AND m.chunk IS NULL"},
    {"I35: inode {} has holders or recorded quotas, but is no orphan",
     "SELECT ino, 0 FROM (SELECT ino FROM orphan_holder UNION SELECT ino FROM orphan_quota)"
     " WHERE ino NOT IN (SELECT ino FROM orphan)"},
    {"I35: inode {} has the flags {}, but no holder",
     "SELECT ino, flags FROM inode"
     " WHERE flags&0x100000<>0 AND ino NOT IN (SELECT ino FROM orphan_holder)"},
    {"I22: orphan {} counts towards no quota, although session {} has never been dormant",
     "SELECT h.ino, h.session FROM orphan_holder h JOIN inode i ON i.ino=h.ino"
     " JOIN session s ON s.id=h.session WHERE i.flags&0x100000=0 AND s.fence=0"},
    {"I22: orphan {} of session {} counts towards no quota before format 4",
     "SELECT h.ino, h.session FROM orphan_holder h JOIN inode i ON i.ino=h.ino"
     " WHERE i.flags&0x100000=0 AND NOT EXISTS"
     " (SELECT 1 FROM directive WHERE kind=11 AND amount>=4)"},
    {"I22: inode {} is charged up to {} for a reservation that has ended",
     "SELECT ino, -rdev FROM inode WHERE rdev<0 AND flags&0x100=0"},
    {"I22: session {} has ended, but has a loan of account {}",
     "SELECT session, account FROM quota_loan WHERE session NOT IN (SELECT id FROM session)"},
    {"I38: the count of due chunks for reason {} and class {} is wrong",
     "SELECT reason, class FROM (SELECT reason, class, chunks FROM due_count UNION ALL"
     " SELECT reason, class, -1 FROM due_chunk WHERE chunk IN (SELECT id FROM chunk))"
     " GROUP BY 1, 2 HAVING sum(chunks)<>0"},
    {"I38: the count of chunks with {} copies is wrong",
     "SELECT copies, 0 FROM (SELECT copies, chunks FROM copy_tally UNION ALL SELECT wanted, -1"
     " FROM chunk UNION ALL SELECT length(nodes)/8-k+1, -1 FROM stripe WHERE blocks<>0)"
     " WHERE copies>0 AND 0 NOT IN (SELECT copies FROM copy_tally) GROUP BY 1"
     " HAVING sum(chunks)<>0"},
    {"I40: the counts of {} spreadable and {} exposed chunks are wrong",
     "SELECT spreadable, exposed FROM crowding WHERE (spreadable, exposed)<>(SELECT"
     " total(c.spreadable), total(c.exposed) FROM crowded_chunk c JOIN chunk k ON k.id=c.chunk)"},
    {"I23: young entry {} is not in the trash",
     "SELECT entry, 0 FROM young_trash WHERE entry NOT IN (SELECT entry FROM trash)"},
};

constexpr size_t kSentencesMax = 200;

void check_rule(Db& db, const Rule& rule, std::vector<std::string>* broken) {
    sqlite3_stmt* stmt = nullptr;
    if (sqlite3_prepare_v2(db.handle(), rule.sql, -1, &stmt, nullptr) != SQLITE_OK) {
        broken->push_back(fmt::format("{}: {}", rule.sql, sqlite3_errmsg(db.handle())));
        return;
    }
    int code = SQLITE_ROW;
    while (broken->size() < kSentencesMax && (code = sqlite3_step(stmt)) == SQLITE_ROW) {
        broken->push_back(fmt::format(fmt::runtime(rule.sentence),
                                      static_cast<uint64_t>(sqlite3_column_int64(stmt, 0)),
                                      static_cast<uint64_t>(sqlite3_column_int64(stmt, 1))));
    }
    if (code != SQLITE_ROW && code != SQLITE_DONE) {
        broken->push_back(fmt::format("{}: {}", rule.sql, sqlite3_errstr(code)));
    }
    sqlite3_finalize(stmt);
}

// Directories whose parents do not end at the root (a loop cut off from it, or a dead end).
void check_tree(Db& db, std::vector<std::string>* broken) {
    Statement dirs(db,
                   "SELECT ino, parent FROM inode WHERE (mode>>12)=4 AND nlink<>0 ORDER BY ino");
    std::map<uint64_t, uint64_t> parent_of;
    {
        Statement::Cursor cursor = dirs.start();
        while (cursor.next()) parent_of[cursor.u64(0)] = cursor.u64(1);
    }
    std::map<uint64_t, bool> good;
    good[kRootInode.value] = true;
    for (const auto& [ino, parent] : parent_of) {
        std::vector<uint64_t> path;
        uint64_t at = ino;
        while (good.count(at) == 0 && parent_of.count(at) != 0 && path.size() <= parent_of.size()) {
            path.push_back(at);
            at = parent_of[at];
        }
        const bool ends_well = good.count(at) != 0 && good[at];
        if (!ends_well) {
            broken->push_back(fmt::format("directory {} does not lead to the root", ino));
        }
        for (uint64_t step : path) good[step] = ends_well;
    }
}

// The sums of each directory are those of its children, and the children themselves.
// The usage of each owner is that of its named and held inodes, as far as the count has got.
void check_sums(Db& db, std::vector<std::string>* broken) {
    LateTables late(db);
    std::map<InodeId, Sums> stored, counted;
    Statement sums(db, "SELECT * FROM tree"), inodes(db, "SELECT * FROM inode");
    uint64_t holes_counted_below = 0;
    for (Statement::Cursor row = sums.start(); row.next();) {
        const auto key = row.id<InodeId>(0);
        Sums& of_account = stored[InodeId{key.value & ~kHolesBit}];
        if (key == holes_row(kBeforeOwners)) {
            holes_counted_below = row.u64(1);
        } else if (key == holes_row(key)) {
            of_account.holes = row.u64(3);
        } else {
            of_account = of_account + Sums{row.u64(1), row.u64(2), row.u64(3)};
        }
    }
    const uint64_t counted_below = std::exchange(stored[kBeforeOwners], {}).files;
    for (Statement::Cursor cursor = inodes.start(); cursor.next();) {
        const InodeRow row = InodeTable::read(cursor, 0);
        const auto count = [&](InodeId account, Sums part) {
            if (row.ino.value < holes_counted_below) part.holes = TreeTable::holes_in(row, part);
            counted[account] = counted[account] + part;
        };
        if (const std::optional<InodeId> account = TreeTable::account_of(row)) {
            count(*account, TreeTable::own(row));
            if (row.is_dir()) counted[*account] = counted[*account] + stored[row.ino];
        }
        if (row.has(InodeFlags::kHeld)) {
            for (const InodeId dir : HoldTable(late).quota_dirs(row.ino))
                count(unlinked_account(dir), TreeTable::while_held(row));
        }
        if (row.ino.value >= counted_below) continue;
        for (const InodeId owner : Owner::accounts(row.uid, row.gid))
            count(owner, TreeTable::for_owners(row));
    }
    for (const auto& [dir, unused] : counted) stored[dir];
    for (const auto& [dir, has] : stored) {
        if (has == counted[dir] || broken->size() >= kSentencesMax) continue;
        const std::string name = Owner::is_account(dir) ? Owner::of(dir).text() : dir.to_string();
        broken->push_back(fmt::format("I22: the sums of {} are not its count", name));
    }
}

}  // namespace

std::vector<std::string> broken_invariants(Tables& t) {
    Db& db = t.db;
    std::vector<std::string> broken;
    // Helper tables in memory, so that no rule is quadratic. They are dropped again below, inside
    // the same read transaction; the replicated tables are not touched.
    db.ensure_read();
    db.exec("CREATE TEMP TABLE links AS SELECT ino, parent FROM dentry");
    db.exec("CREATE INDEX temp.links_ino ON links(ino)");
    db.exec(  // I20
        "CREATE TEMP TABLE refs AS SELECT chunk, count(*) n FROM (SELECT chunk FROM map"
        " UNION ALL SELECT chunk FROM old_map"
        " UNION ALL SELECT origin FROM chunk WHERE origin<>0) GROUP BY chunk");
    db.exec("CREATE INDEX temp.refs_chunk ON refs(chunk)");
    // While a mirror applies a cut, names and inodes do not agree (mirror_rows.h).
    if (!DirectiveTable(db).has(wire::DirectiveKind::mirror, {})) {
        for (const Rule& rule : kRules) check_rule(db, rule, &broken);
    }
    if (LateTables(db).exist()) {
        for (const Rule& rule : kLateRules) check_rule(db, rule, &broken);
    }
    if (LateTables late(db); !HoldingTable(late).is_consistent())
        broken.emplace_back("I39: the digests of the holdings differ from the chunks' nodes");
    if (!is_crowding_indexed(t))
        broken.emplace_back("I40: the index of crowded chunks differs from their holders");
    check_tree(db, &broken);
    check_sums(db, &broken);
    db.exec("DROP TABLE temp.links");
    db.exec("DROP TABLE temp.refs");
    if (db.failed()) broken.push_back(db.error().to_string());
    return broken;
}

}  // namespace lumeofs::metad
