// SPDX-License-Identifier: Apache-2.0
// QuotaLoans: the limits of the accounts that this mount charges from memory, and the inodes that
// it has borrowed from them (metad/namespace/quotas/quota_loans.h).
//
// One request is under way at a time, and states all loans. Limits and loans count only under a
// directory lease: setting a limit ends those leases, and the next one brings a new *epoch*.
// single-thread: the loop.
#pragma once

#include <deque>
#include <map>
#include <vector>

#include "client/names/name_log.h"

namespace lumeofs::client {

class QuotaLoans {
public:
    QuotaLoans(Loop& loop, MetaClient& meta, NameLog& log) : loop_(loop), meta_(meta), log_(log) {}

    struct Limits {
        bool bytes = false;
        bool inodes = false;
    };
    enum class Need : uint8_t { limits, inode, inode_and_room };
    enum class Supply : uint8_t { ready, requested, refused };  // from best to worst

    // After `requested`, wait() sends the request.
    Supply prepare(InodeId id, Need need);
    void wait(Task then);
    // Both require that prepare() has just returned `ready`.
    Limits limits(InodeId account) const { return accounts_.at(account).limits; }
    void spend(InodeId id);  // for the next entry of the log

    void learn(const wire::MetaReplyT& reply);
    void on_recall(InodeId id);
    void forget();  // at an attach, and when the session is lost
    void tick();

private:
    struct Account {
        Limits limits;
        bool is_known = false;
        bool is_requested = false;
        bool wants_more = false;
        uint32_t lent = 0;  // as the leader last said
        uint32_t available = 0;
        uint32_t refill_below = 0;
        std::deque<uint64_t> spent;  // log positions
        Nanos room_heard_at = 0;
        Nanos used_at = 0;
        Nanos refused_until = 0;
    };

    Account* obtain(InodeId id);  // null: there are too many
    static void learn_limits(Account& account, const wire::QuotaState& state);
    uint32_t needed(Account& account) const;
    void send();
    void on_answer(const std::vector<wire::LoanRequest>& asked,
                   const wire::MetaReplyT& reply,
                   bool is_current);

    Loop& loop_;
    MetaClient& meta_;
    NameLog& log_;
    std::map<InodeId, Account> accounts_;
    std::vector<Task> waiting_;
    uint64_t epoch_ = 0;
    uint64_t times_forgotten_ = 0;
    bool is_sending_ = false;
    bool sends_again_ = false;
};

}  // namespace lumeofs::client
