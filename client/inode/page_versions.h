// SPDX-License-Identifier: Apache-2.0
// PageVersions: for each closed file, the version of the pages that the kernel may still cache.
//
// An open compares it with the file's (retained_pages.h), so an entry needs no lease. It
// lasts until the kernel forgets the inode, and passes to a successor process. A missing entry only
// makes the kernel read the file again. single-thread: the loop.
#pragma once

#include "client/base/dense_table.h"
#include "client/base/metadata_budget.h"
#include "client/inode/retained_pages.h"
#include "common/base/prng.h"

namespace lumeofs::client {

class PageVersions {
public:
    struct Entry {
        InodeId ino;
        PageVersion version;
    };
    // This many are outside the budget, so that a small budget does not limit the page cache.
    static constexpr size_t kUnbudgeted = size_t{1} << 20;

    explicit PageVersions(MetadataBudget& budget, size_t unbudgeted = kUnbudgeted)
        : unbudgeted_(unbudgeted), account_(budget, [this](uint64_t bytes) { evict(bytes); }) {}

    void set(InodeId ino, PageVersion version);
    std::optional<PageVersion> take(InodeId ino);
    void clear();
    const std::deque<Entry>& all() const { return entries_.rows(); }

private:
    void update_account();
    void evict(uint64_t bytes);

    const size_t unbudgeted_;
    DenseTable<Entry> entries_;
    Prng random_{0};
    MetadataBudget::Account account_;
};

}  // namespace lumeofs::client
