// SPDX-License-Identifier: Apache-2.0
// Who has a key, and who has ordered what: rows only, no policy. No secret stands here.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

// A row is an encoded Credential, as its command had it. All are kept in memory, too: each request
// asks for one.
class CredentialTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE credential(id INTEGER PRIMARY KEY, encoded BLOB)";
    explicit CredentialTable(Db& db);
    const Credentials& all();
    void save(wire::CredentialT row, View encoded);
    void remove(uint64_t id);
    void forget() { is_loaded_ = false; }

private:
    Statement all_;
    Statement replace_;
    Statement remove_;
    const Db& db_;
    Credentials rows_;
    bool is_loaded_ = false;
};

// The newest kKept orders.
class AuditTable {
public:
    static constexpr uint64_t kKept = 10'000;
    static constexpr const char* kCreate =
        "CREATE TABLE audit(number INTEGER PRIMARY KEY, entry INTEGER, time INTEGER, who BLOB,"
        " address BLOB, what BLOB, result BLOB)";
    explicit AuditTable(Db& db);
    std::vector<AuditRow> page(uint64_t after, uint32_t limit);
    uint64_t append(const AuditRow& row);  // its number
    void set_result(uint64_t number, const std::string& result);

private:
    Statement page_;
    Statement last_;
    Statement insert_;
    Statement trim_;
    Statement set_result_;
};

}  // namespace lumeofs::metad
