// SPDX-License-Identifier: Apache-2.0
// ClosedFiles: the files that are closed here but keep their read lease (F6).
//
// When memory is short, a file is *compacted* to its attributes, a tenth of its size. That is
// enough to reopen it while the kernel has its pages; a read fetches the layout or inline data
// again. find() and take() expand it, so other code sees only Inodes.
//
// Victims are chosen at random, because a repeated scan that exceeds the cache never hits under
// LRU.
// single-thread: the loop.
#pragma once

#include <functional>
#include <memory>

#include "client/base/dense_table.h"
#include "client/base/metadata_budget.h"
#include "client/inode/inode.h"
#include "common/base/prng.h"

namespace lumeofs::client {

class ClosedFiles {
public:
    // `evict` must take() the file if it is here.
    ClosedFiles(MetadataBudget& budget,
                std::shared_ptr<CacheBudget> read_budget,
                std::function<void(InodeId)> evict);

    void add(const InodePtr& inode, Nanos closed_at);  // Requires: it is not here.
    bool contains(InodeId ino) const;
    InodePtr find(InodeId ino);  // null if it is not here
    InodePtr take(InodeId ino);  // likewise
    // Removes all files. Those that were compact are not returned: nothing refers to them.
    std::vector<InodePtr> take_all();
    bool has_room_to_open_ahead() const;

    // Examines a part of a large cache in each call, and all of it in about 64 calls.
    // Files that were used stay for extra_idle_time() longer.
    void evict_older(Nanos than);
    // All attributes may be outdated. Compact files leave gradually, through evict_older().
    void doubt_all();

private:
    struct Whole {
        InodeId ino;
        InodePtr inode;
        Nanos closed_at = 0;
        uint64_t bytes = 0;
    };
    // The base class supplies the key.
    struct Compact : Attr {
        Nanos closed_at = 0;
        bool attr_known = false;
        bool is_inline = false;
        bool shared = false;
        bool unsettled = false;
        Opens::Record execution = Opens::Record::none;
    };
    template <typename Row>
    struct Tier {
        DenseTable<Row> files;
        uint64_t bytes = 0;
        size_t unexamined = 0;  // by evict_older(), which goes from the last position to the first
    };

    static uint64_t bytes_of(const Whole& file) { return file.bytes; }
    static uint64_t bytes_of(const Compact& file);
    template <typename Row>
    void put(Tier<Row>& tier, Row file);
    template <typename Row>
    std::optional<Row> take_from(Tier<Row>& tier, InodeId ino);
    template <typename Row>
    void expire(Tier<Row>& tier, Nanos than);

    bool is_memory_short() const;
    bool compact_one();
    InodePtr expand(const Compact& file) const;
    void make_room(uint64_t bytes);

    const std::shared_ptr<CacheBudget> read_budget_;
    const std::function<void(InodeId)> evict_;
    Tier<Whole> ahead_;  // opened ahead and not used yet, so they need their layout
    Tier<Whole> used_;
    Tier<Compact> compact_;
    Prng random_{0};
    MetadataBudget::Account account_;
};

}  // namespace lumeofs::client
