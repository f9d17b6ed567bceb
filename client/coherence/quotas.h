// SPDX-License-Identifier: Apache-2.0
// Quotas: writes are buffered, so this mount checks them against quotas of bytes itself.
//
// The leader tells the room with each write lease and each commit. Growth that is not committed is
// taken off it, and is never more than kUncommittedMax. A write that does not fit has all that
// committed, asks anew, and is refused only then. So one mount passes no quota, and several pass it
// by kUncommittedMax each (I22) [81 two writers, one room].
//
// A file has up to three accounts, each with its own room: the nearest directory with a quota, its
// user and its group. single-thread: the loop.
#pragma once

#include <map>

#include "client/coherence/flusher.h"
#include "common/base/lifetime.h"

namespace lumeofs::client {

class Quotas {
public:
    static constexpr uint64_t kUncommittedMax = uint64_t{64} << 20;

    Quotas(Loop& loop, MetaClient& meta, Inodes& inodes, Flusher& flusher)
        : loop_(loop), meta_(meta), inodes_(inodes), flusher_(flusher) {}

    void learn(const wire::MetaReplyT& reply);  // requires: `quota` or `owner_quotas`
    void on_attached();                         // another leader may count its log anew

    enum class Verdict : uint8_t { fits, ask, refused };
    // The file is to be `size` long. `asked`: just now. Requires: its write lease.
    Verdict judge(const Inode& inode, uint64_t size, bool asked) const;
    void ask(const InodePtr& inode, uint64_t size, const Task& then);
    // After a write. A commit that begins in time lets a writer stream.
    void commit_if_due(const InodePtr& inode);

private:
    uint64_t uncommitted(InodeId account) const;
    void after_releases(std::vector<InodePtr> closed, Nanos until, const Task& then);

    Loop& loop_;
    MetaClient& meta_;
    Inodes& inodes_;
    Flusher& flusher_;
    std::map<InodeId, wire::QuotaRoom> rooms_;  // by account
    Lifetime lifetime_;
};

}  // namespace lumeofs::client
