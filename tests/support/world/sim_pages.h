// SPDX-License-Identifier: Apache-2.0
// SimPages: the contents of one file on a SimDisk, as they are and as they were at its last sync,
// in pages of 4 KiB. Their fate in a power cut is decided here, page by page (sim_disk.h).
//
// Most of what the simulation does is writing here: a page is changed in place as long as nobody
// else holds it (the state of the last sync, an image of the disk), and zeros take no memory.
// single-thread: the disk's.
#pragma once

#include <array>
#include <memory>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/prng.h"

namespace lumeofs::sim {

class SimPages {
public:
    static constexpr uint64_t kPage = 4096;

    SimPages() = default;
    SimPages(SimPages&&) = default;
    SimPages& operator=(SimPages&&) = default;
    SimPages copy() const;  // of what there is now, as if it were synced

    void read(uint64_t offset, MutableView into) const;
    void write(uint64_t offset, View bytes);
    void cut(uint64_t size);
    bool written(uint64_t page) const;

    void sync();
    void settle(Prng& random);   // the power is cut: each page that was not synced is decided
    void forget(uint64_t page);  // this one and all behind it are as if they had never been written
    void flip(uint64_t offset, int bit);

private:
    using Content = std::shared_ptr<std::array<uint8_t, kPage>>;  // null = zeros
    struct Page {
        Content now, durable;                 // durable: only of dirty pages
        bool real = false, was_real = false;  // written, not only allocated or skipped
        bool dirty = false;
    };
    static constexpr uint64_t kExtent = 64;
    using Extent = std::array<Page, kExtent>;

    const Page* find(uint64_t page) const;
    Page& at(uint64_t page);
    void touch(uint64_t page, Page& entry);  // it will change
    void write_page(uint64_t page, uint64_t from, View bytes);

    std::vector<std::unique_ptr<Extent>> extents_;
    std::vector<uint64_t> dirty_;  // pages that are, and maybe some that are not any more
};

}  // namespace lumeofs::sim
