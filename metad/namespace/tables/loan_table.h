// SPDX-License-Identifier: Apache-2.0
// LoanTable: the inodes of quotas that are lent to sessions (metad/namespace/quotas/quota_loans.h).
// Rows only, no policy. single-thread: the metad loop.
#pragma once

#include <map>

#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

class LoanTable {
public:
    explicit LoanTable(LateTables& late) : late_(late) {}

    std::map<SessionId, uint32_t> of_account(InodeId account) {
        return load<SessionId>(
            "SELECT session, inodes FROM quota_loan INDEXED BY quota_loan_account"
            " WHERE account=?1 ORDER BY session",
            account);
    }
    std::map<InodeId, uint32_t> of_session(SessionId session) {
        return load<InodeId>(
            "SELECT account, inodes FROM quota_loan WHERE session=?1 ORDER BY account", session);
    }
    void save(SessionId session, InodeId account, uint32_t inodes) {
        if (inodes == 0) {
            late_.change(
                "DELETE FROM quota_loan WHERE session=?1 AND account=?2", session, account);
        } else {
            late_.change(
                "INSERT OR REPLACE INTO quota_loan VALUES(?1,?2,?3)", session, account, inodes);
        }
    }
    void remove_all(SessionId session) {
        late_.change("DELETE FROM quota_loan WHERE session=?1", session);
    }

    // The account whose loans have failed a check of the current mutation, or 0.
    InodeId obstacle;

private:
    template <typename Id, typename Key>
    std::map<Id, uint32_t> load(const char* sql, Key key) {
        std::map<Id, uint32_t> found;
        late_.select(
            sql, [&](const Statement::Cursor& row) { found[row.id<Id>(0)] = row.u32(1); }, key);
        return found;
    }

    LateTables& late_;
};

}  // namespace lumeofs::metad
