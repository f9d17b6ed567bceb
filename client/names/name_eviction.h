// SPDX-License-Identifier: Apache-2.0
// NameEviction: keeps the name cache within the mount's memory budget and the leader's limit of
// read leases, drops idle entries, and returns the leases in batches.
//
//   N15  The leader ends a returned read lease only if the mount and its kernel use nothing under
//        it, and will accept no earlier grant of it.
//
// A return names the highest grant that the mount has received. The mount voids late replies up to
// that number, and the leader keeps a lease that it has granted again since.
//
// A recall of a directory and then of one of its files suggests that another mount is emptying it.
// The leases of the following files are then returned together, instead of being recalled one by
// one. A wrong guess costs little: their names are lost, and a lookup brings the attributes again.
// single-thread: the loop.
#pragma once

#include <deque>
#include <vector>

#include "client/base/metadata_budget.h"
#include "client/names/kernel_view.h"
#include "client/names/name_cache.h"
#include "client/names/name_log.h"

namespace lumeofs::client {

class NameEviction {
public:
    // `is_open` is also true for a file whose pages may rely on the read lease.
    NameEviction(OwnLoop& loop,
                 MetaClient& meta,
                 MetadataBudget& budget,
                 NameCache& cache,
                 const NameLog& log,
                 KernelView& kernel,
                 NameCache::Filter is_open);

    void before_recall(InodeId ino);  // while the cache still has it
    void tick();
    uint64_t budget_bytes() const { return account_.budget().limit(); }

private:
    struct RecalledDirectory {
        InodeId ino;
        std::vector<InodeId> files;  // ascending
    };

    void return_siblings(InodeId file, const std::vector<InodeId>& files);
    void shrink_to(uint64_t most_bytes, size_t most_leases);
    void return_leases(InodeId from);
    void send_return(std::vector<uint64_t> leases, const MetaDone& done);

    OwnLoop& loop_;
    MetaClient& meta_;
    NameCache& cache_;
    KernelView& kernel_;
    const NameCache::Filter is_busy_;
    MetadataBudget::Account account_;
    std::deque<RecalledDirectory> recalled_;  // the latest first
    Nanos next_sweep_;
    bool returns_due_ = false;
    bool returning_ = false;
};

}  // namespace lumeofs::client
