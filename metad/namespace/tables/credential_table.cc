// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/credential_table.h"

#include "common/wire/codec.h"

namespace lumeofs::metad {

CredentialTable::CredentialTable(Db& db)
    : all_(db, "SELECT * FROM credential"),
      replace_(db, "INSERT INTO credential VALUES(?1,?2) ON CONFLICT(id) DO UPDATE SET encoded=?2"),
      remove_(db, "DELETE FROM credential WHERE id=?1"),
      db_(db) {}

const Credentials& CredentialTable::all() {
    if (is_loaded_) return rows_;
    rows_.clear();
    for (Statement::Cursor cursor = all_.start(); cursor.next();) {
        const std::string text = cursor.text(1);
        auto row = wire::decode<wire::Credential>(Bytes(text.begin(), text.end()));
        if (row) rows_.emplace(cursor.u64(0), std::move(*row));
    }
    is_loaded_ = !db_.is_void();
    return rows_;
}

void CredentialTable::save(wire::CredentialT row, View encoded) {
    const uint64_t id = row.id;
    replace_.run(id, encoded);
    if (is_loaded_) rows_.insert_or_assign(id, std::move(row));
}

void CredentialTable::remove(uint64_t id) {
    remove_.run(id);
    rows_.erase(id);
}

AuditTable::AuditTable(Db& db)
    : page_(db, "SELECT * FROM audit WHERE number>?1 ORDER BY number LIMIT ?2"),
      last_(db, "SELECT number FROM audit ORDER BY number DESC LIMIT 1"),
      insert_(db, "INSERT INTO audit VALUES(?1,?2,?3,?4,?5,?6,?7)"),
      trim_(db, "DELETE FROM audit WHERE number=?1"),
      set_result_(db, "UPDATE audit SET result=?2 WHERE number=?1") {}

std::vector<AuditRow> AuditTable::page(uint64_t after, uint32_t limit) {
    std::vector<AuditRow> found;
    for (Statement::Cursor row = page_.start(after, limit); row.next();) {
        found.push_back({row.u64(0),
                         row.u64(1),
                         row.i64(2),
                         row.text(3),
                         row.text(4),
                         row.text(5),
                         row.text(6)});
    }
    return found;
}

uint64_t AuditTable::append(const AuditRow& row) {
    uint64_t number = 1;
    for (Statement::Cursor last = last_.start(); last.next();) number += last.u64(0);
    insert_.run(number, row.index, row.time, row.who, row.address, row.what, row.result);
    if (number > kKept) trim_.run(number - kKept);
    return number;
}

void AuditTable::set_result(uint64_t number, const std::string& result) {
    set_result_.run(number, result);
}

}  // namespace lumeofs::metad
