// SPDX-License-Identifier: Apache-2.0
// ReadGrants: decides which of the read leases in a reply count.
//
// Replies with leases are numbered. A grant is void if a recall or a return has named its number or
// a later one [27 grant after its recall], or if its request was made in an earlier *epoch*.
// A lease that the leader may still record, but that backs no cache entry, is *surplus*.
// single-thread: the loop.
#pragma once

#include <map>
#include <set>

#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

class ReadGrants {
public:
    uint64_t epoch() const { return epoch_; }
    void next_epoch() { ++epoch_; }
    void reset();  // before an attach, which ends all read leases

    // For each reply to a request of `epoch`. False: none of its grants counts.
    bool receive(const wire::MetaReplyT& reply, uint64_t epoch);
    bool counts(uint64_t number, InodeId ino) const;
    void recall(InodeId ino, uint64_t last_grant);
    // Voids late replies up to the highest number received, and returns that number.
    uint64_t void_overtaken();

    std::set<InodeId>& surplus() { return surplus_; }
    // How many leases the leader allows. 0: it has granted none yet.
    size_t limit() const { return limit_; }

private:
    uint64_t epoch_ = 1;
    uint64_t highest_ = 0;
    uint64_t void_up_to_ = 0;               // for every inode
    std::map<InodeId, uint64_t> recalled_;  // the same for single ones
    std::set<InodeId> surplus_;
    size_t limit_ = 0;
};

}  // namespace lumeofs::client
