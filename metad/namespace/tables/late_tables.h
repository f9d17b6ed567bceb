// SPDX-License-Identifier: Apache-2.0
// LateTables: the tables of cluster format 3. The command that sets this format creates them, so
// the previous release can open the database until then.
//
// Their rows are small, mostly index entries, and do not count towards kMaxRowsPerCommand.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <string_view>

#include "metad/namespace/sqlite/db.h"

namespace lumeofs::metad {

class LateTables {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE chunk_user(chunk INTEGER, ino INTEGER, idx INTEGER,"
        " PRIMARY KEY(chunk, ino, idx)) WITHOUT ROWID;"
        "CREATE TABLE copy_tally(copies INTEGER PRIMARY KEY, chunks INTEGER);"
        "CREATE TABLE crowded_chunk(chunk INTEGER PRIMARY KEY, spreadable INTEGER,"
        " exposed INTEGER);"
        "CREATE INDEX crowded_spreadable ON crowded_chunk(chunk) WHERE spreadable=1;"
        "CREATE TABLE crowding(id INTEGER PRIMARY KEY, spreadable INTEGER, exposed INTEGER,"
        " digest INTEGER, position INTEGER);"
        "CREATE TABLE due_chunk(chunk INTEGER PRIMARY KEY, reason INTEGER, at INTEGER,"
        " misplaced INTEGER, stamp INTEGER, class INTEGER) WITHOUT ROWID;"
        "CREATE INDEX due_order ON due_chunk(reason, at, chunk);"
        "CREATE TABLE due_count(reason INTEGER, class INTEGER, chunks INTEGER,"
        " PRIMARY KEY(reason, class)) WITHOUT ROWID;"
        "CREATE TABLE due_node(node INTEGER PRIMARY KEY, layout INTEGER, position INTEGER);"
        "CREATE TABLE due_walk(ino INTEGER PRIMARY KEY, stamp INTEGER, position INTEGER,"
        " died INTEGER);"
        "CREATE INDEX due_walk_order ON due_walk(stamp);"
        "CREATE TABLE holding(node INTEGER, ids INTEGER, copies INTEGER, sum INTEGER,"
        " PRIMARY KEY(node, ids)) WITHOUT ROWID;"
        "CREATE TABLE lost_writer(session INTEGER PRIMARY KEY);"
        "CREATE TABLE orphan_holder(ino INTEGER, session INTEGER,"
        " PRIMARY KEY(ino, session)) WITHOUT ROWID;"
        "CREATE TABLE orphan_quota(ino INTEGER, level INTEGER, dir INTEGER,"
        " PRIMARY KEY(ino, level)) WITHOUT ROWID;"
        "CREATE TABLE quota_loan(session INTEGER, account INTEGER, inodes INTEGER,"
        " PRIMARY KEY(session, account)) WITHOUT ROWID;"
        "CREATE INDEX quota_loan_account ON quota_loan(account, session, inodes);"
        "CREATE TABLE rule_class(ino INTEGER PRIMARY KEY, hot_class INTEGER, cold_class INTEGER,"
        " cold_replicas INTEGER);"
        "CREATE INDEX rule_class_replicas ON rule_class(cold_replicas);"
        "CREATE TABLE session_file(session INTEGER, ino INTEGER,"
        " PRIMARY KEY(session, ino)) WITHOUT ROWID;"
        "CREATE TABLE session_process(session INTEGER PRIMARY KEY, origin INTEGER,"
        " machine INTEGER, boot INTEGER, pid_namespace INTEGER, pid INTEGER, exited INTEGER);"
        "CREATE TABLE young_trash(entry INTEGER PRIMARY KEY)";

    explicit LateTables(Db& db)
        : db_(db),
          exist_(
              Statement(db, "SELECT 1 FROM sqlite_master WHERE name='chunk_user'").start().next()) {
    }

    bool exist() const { return exist_; }
    void set_exist(bool exist) { exist_ = exist; }  // after a rollback
    void create() {
        db_.exec(kCreate);
        exist_ = true;
    }

    // `sql` must be a literal. Both do nothing while the tables do not exist.
    template <typename... Args>
    void change(const char* sql, const Args&... args) {
        if (!exist_) return;
        const uint64_t before = db_.changes();
        prepared(sql).run(args...);
        changes_ += db_.changes() - before;
    }
    template <typename OnRow, typename... Args>
    void select(const char* sql, const OnRow& on_row, const Args&... args) {
        if (!exist_) return;
        for (Statement::Cursor row = prepared(sql).start(args...); row.next();) on_row(row);
    }
    uint64_t changes() const { return changes_; }

private:
    Statement& prepared(const char* sql) {
        return prepared_.try_emplace(sql, db_, sql).first->second;
    }

    Db& db_;
    bool exist_;
    uint64_t changes_ = 0;
    std::map<std::string_view, Statement> prepared_;
};

}  // namespace lumeofs::metad
