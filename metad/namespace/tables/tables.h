// SPDX-License-Identifier: Apache-2.0
// All tables of the replicated state, on one connection, and the row that counts them.
//
// kCreateStatements and kDigestOrder name every table once; a new table goes into both. The former
// are the format of the database, with what the headers of the tables say of packed columns, and
// the checksums of page_sums.h. Its file says application_id "LUME" and user_version Db::kRevision.
// The tables that a cluster format adds are in late_tables.h and kLateOrder instead.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metad/namespace/tables/credential_table.h"
#include "metad/namespace/tables/crowding_table.h"
#include "metad/namespace/tables/directive_table.h"
#include "metad/namespace/tables/history.h"
#include "metad/namespace/tables/inode_range_table.h"
#include "metad/namespace/tables/loan_table.h"
#include "metad/namespace/tables/moment.h"
#include "metad/namespace/tables/quota_watch.h"
#include "metad/namespace/tables/rule_table.h"
#include "metad/namespace/tables/session_table.h"
#include "metad/namespace/tables/trash_table.h"
#include "metad/namespace/tables/tree_table.h"

namespace lumeofs::metad {

inline constexpr const char* kCreateStatements[] = {
    StateTable::kCreate,       InodeTable::kCreate,         InlineTable::kCreate,
    OrphanTable::kCreate,      GrowerTable::kCreate,        DentryTable::kCreate,
    XattrTable::kCreate,       MapTable::kCreate,           ChunkTable::kCreate,
    GarbageTable::kCreate,     CleanupTable::kCreate,       SessionTable::kCreate,
    NodeTable::kCreate,        DirectiveTable::kCreate,     ChunkTable::kCreateOverfull,
    StateTable::kCreateReigns, DentryTable::kCreateByInode, InodeRangeTable::kCreate,
    StripeTable::kCreate,      TreeTable::kCreate,          RuleTable::kCreate,
    TrashTable::kCreate,       SnapshotTable::kCreate,      History::kCreate,
    CredentialTable::kCreate,  AuditTable::kCreate,
};

// Table and what its rows are ordered by.
struct TableOrder {
    const char* table;
    const char* order;
};
inline constexpr TableOrder kDigestOrder[] = {
    {"state", "id"},
    {"inode", "ino"},
    {"inline_data", "ino"},
    {"orphan", "ino"},
    {"grower", "ino"},
    {"dentry", "parent, name"},
    {"xattr", "ino, name"},
    {"map", "ino, idx"},
    {"chunk", "id"},
    {"chunk_node", "node, chunk"},
    {"garbage", "node, chunk"},
    {"cleanup", "number"},
    {"session", "id"},
    {"slot", "session, slot"},
    {"fence", "number"},
    {"node", "id"},
    {"directive", "kind, node, word"},
    {"reign", "id"},
    {"inode_range", "session, last"},
    {"stripe", "id"},
    {"shard", "node, stripe"},
    {"tree", "ino"},
    {"rule", "ino"},
    {"trash", "entry"},
    {"snapshot", "id"},
    {"old_inode", "ino, died"},
    {"old_dentry", "parent, cookie, died"},
    {"old_xattr", "ino, name, died"},
    {"old_inline_data", "ino, died"},
    {"old_map", "ino, idx, died"},
    {"credential", "id"},
    {"audit", "number"},
};

// Indexes over all rows of a table, with what makes their order unique.
inline constexpr TableOrder kIndexOrder[] = {
    {"grower INDEXED BY grower_session", "session, ino"},
    {"dentry INDEXED BY dentry_cookie", "parent, cookie, name"},
    {"dentry INDEXED BY dentry_ino", "ino, parent, name"},
    {"garbage INDEXED BY garbage_chunk", "chunk, node"},
    {"cleanup INDEXED BY cleanup_ino", "ino, number"},
    {"session INDEXED BY session_client", "client_high, client_low, id"},
    {"stripe INDEXED BY stripe_chunk", "chunk"},
    {"trash INDEXED BY trash_until", "until, entry"},
    {"trash INDEXED BY trash_ino", "ino, entry"},
    {"trash INDEXED BY trash_name", "parent, name, entry"},
};

inline constexpr TableOrder kLateOrder[] = {
    {"chunk_user", "chunk, ino, idx"},
    {"copy_tally", "copies"},
    {"crowded_chunk", "chunk"},
    {"crowding", "id"},
    {"due_chunk", "chunk"},
    {"due_count", "reason, class"},
    {"due_node", "node"},
    {"due_walk", "ino"},
    {"holding", "node, ids"},
    {"lost_writer", "session"},
    {"orphan_holder", "ino, session"},
    {"orphan_quota", "ino, level"},
    {"quota_loan", "session, account"},
    {"rule_class", "ino"},
    {"session_file", "session, ino"},
    {"session_process", "session"},
    {"young_trash", "entry"},
};

// They follow kLateOrder once the change log has been on.
inline constexpr TableOrder kChangeLogOrder[] = {
    {"change", "number"},
    {"change_head", "id"},
    {"change_index", "key, block"},
    {"trash_author", "entry"},
};

// It comes last, from cluster format 5 on.
inline constexpr TableOrder kOverwriterOrder = {"overwriter", "ino, session"};

// Tables is large on purpose: it has one field for each table of the database.
struct Tables {
    explicit Tables(Db& database)
        : db(database),
          state_row(db),
          snapshots(db),
          history(db, state, snapshots, inodes),
          past(db),
          tree(db, inodes, holds),
          rules(db, inodes, late),
          trash(db, late, change_log, edits),
          inodes(db, due.notes, edits, history, tree, xattrs),
          inline_data(db, history),
          orphans(db),
          growers(db),
          dentries(db, due.notes, edits, history),
          xattrs(db, edits, history),
          map(db, chunk_users),
          stripes(db, tally, holdings),
          chunks(db, due, tally, holdings, state.totals, stripes),
          garbage(db, state.totals),
          cleanup(db),
          sessions(db, state.totals),
          nodes(db),
          directives(db),
          inode_ranges(db),
          credentials(db),
          audit(db) {}

    ClusterFormat format() { return directives.format(); }
    // Something that only a mistake of ours can have brought about, on all nodes alike. Says
    // nothing after an error of the database, which explains it.
    void complain(std::string sentence);
    // Rows changed so far. The history may have kept a copy of each besides.
    uint64_t changes() const {
        return db.changes() - history.changes() - late.changes() - sessions.slots_written();
    }
    void write_memory();  // the state row, the sums and the slots, before a commit

    // A void attempt (db.h) must leave no trace. A table that keeps anything in memory, other than
    // in RecentRows, needs a line in one of these functions.
    struct Memory {
        State state;
        TreeTable::Unwritten tree;
        SessionTable::Slots slots;
        bool has_late_tables = false;
        ChangeLogHead change_log;
    };
    Memory memory() const {
        return {
            state, tree.unwritten(), sessions.unwritten_slots(), late.exist(), change_log.head()};
    }
    void restore(const Memory& earlier);  // after a rollback to that moment
    void forget_derived();                // after reads that have missed rows

    struct Savepoint {  // metad/namespace/apply/savepoint.h
        Memory memory;
        Nanos taken_at;
        std::vector<Bytes> commands;  // applied since
        size_t command_bytes;
        uint64_t history;  // after them
    };

    Db& db;
    State state;
    std::optional<Savepoint> savepoint;
    std::vector<std::string> complaints;  // since the start, not too many
    std::set<ChunkId> truncated;          // see FileReads::take_truncated()
    QuotaWatch quota_watch;
    EditNotes edits;
    LateTables late{db};
    ChangeTable change_log{db, late};
    ChunkUserTable chunk_users{late};
    DueTable due{late};
    CopyTally tally{late};
    CrowdingTable crowding{late};
    HoldingTable holdings{late};
    HoldTable holds{late};
    LoanTable loans{late};
    StateTable state_row;
    SnapshotTable snapshots;
    History history;
    PastStatements past;
    TreeTable tree;
    RuleTable rules;
    TrashTable trash;
    InodeTable inodes;
    InlineTable inline_data;
    OrphanTable orphans;
    GrowerTable growers;
    DentryTable dentries;
    XattrTable xattrs;
    MapTable map;
    StripeTable stripes;
    ChunkTable chunks;
    GarbageTable garbage;
    CleanupTable cleanup;
    SessionTable sessions;
    NodeTable nodes;
    DirectiveTable directives;
    InodeRangeTable inode_ranges;
    CredentialTable credentials;
    AuditTable audit;
};

}  // namespace lumeofs::metad
