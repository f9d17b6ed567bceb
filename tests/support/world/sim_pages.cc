// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/sim_pages.h"

#include <algorithm>
#include <cstring>

namespace lumeofs::sim {
namespace {

constexpr uint64_t kSector = 512;

bool all_zero(View bytes) {
    return bytes.empty() ||
           (bytes[0] == 0 && std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0);
}

template <typename Content>
void copy_out(const Content& from, uint64_t at, uint8_t* to, size_t size) {
    if (from) {
        std::memcpy(to, from->data() + at, size);
    } else {
        std::memset(to, 0, size);
    }
}

}  // namespace

const SimPages::Page* SimPages::find(uint64_t page) const {
    const uint64_t extent = page / kExtent;
    if (extent >= extents_.size() || !extents_[extent]) return nullptr;
    return &(*extents_[extent])[page % kExtent];
}

SimPages::Page& SimPages::at(uint64_t page) {
    const uint64_t extent = page / kExtent;
    if (extent >= extents_.size()) extents_.resize(extent + 1);
    if (!extents_[extent]) extents_[extent] = std::make_unique<Extent>();
    return (*extents_[extent])[page % kExtent];
}

SimPages SimPages::copy() const {
    SimPages result;
    result.extents_.resize(extents_.size());
    for (size_t i = 0; i < extents_.size(); ++i) {
        if (!extents_[i]) continue;
        result.extents_[i] = std::make_unique<Extent>();
        for (size_t j = 0; j < kExtent; ++j) {
            (*result.extents_[i])[j].now = (*extents_[i])[j].now;
            (*result.extents_[i])[j].real = (*extents_[i])[j].real;
        }
    }
    return result;
}

bool SimPages::written(uint64_t page) const {
    const Page* entry = find(page);
    return entry != nullptr && entry->real;
}

void SimPages::read(uint64_t offset, MutableView into) const {
    for (size_t done = 0; done < into.size();) {
        const uint64_t from = (offset + done) % kPage;
        const size_t step = std::min<uint64_t>(kPage - from, into.size() - done);
        const Page* page = find((offset + done) / kPage);
        copy_out(page == nullptr ? Content() : page->now, from, into.data() + done, step);
        done += step;
    }
}

void SimPages::write(uint64_t offset, View bytes) {
    for (size_t done = 0; done < bytes.size();) {
        const uint64_t from = (offset + done) % kPage;
        const size_t step = std::min<uint64_t>(kPage - from, bytes.size() - done);
        write_page((offset + done) / kPage, from, bytes.subspan(done, step));
        done += step;
    }
}

void SimPages::touch(uint64_t page, Page& entry) {
    if (entry.dirty) return;
    entry.dirty = true;
    entry.durable = entry.now;
    entry.was_real = entry.real;
    dirty_.push_back(page);
}

void SimPages::write_page(uint64_t page, uint64_t from, View bytes) {
    Page& entry = at(page);
    touch(page, entry);
    entry.real = true;
    const bool whole = bytes.size() == kPage;
    if ((whole || !entry.now) && all_zero(bytes)) {
        entry.now.reset();
        return;
    }
    if (entry.now.use_count() != 1) {
        auto fresh = std::make_shared_for_overwrite<Content::element_type>();
        if (!whole) copy_out(entry.now, 0, fresh->data(), kPage);
        entry.now = std::move(fresh);
    }
    std::memcpy(entry.now->data() + from, bytes.data(), bytes.size());
}

void SimPages::cut(uint64_t size) {
    const uint64_t first = (size + kPage - 1) / kPage;
    for (uint64_t page = first; page < extents_.size() * kExtent; ++page) {
        if (!written(page)) continue;
        Page& entry = at(page);
        touch(page, entry);
        entry.now.reset();
        entry.real = false;
    }
    if (size % kPage == 0 || !written(size / kPage)) return;
    const Bytes zeros(kPage - size % kPage, 0);
    write_page(size / kPage, size % kPage, zeros);
}

void SimPages::forget(uint64_t page) {
    for (; page < extents_.size() * kExtent; ++page) {
        if (!written(page)) continue;
        at(page).now.reset();
        at(page).real = false;
    }
}

void SimPages::sync() {
    for (uint64_t page : dirty_) {
        Page& entry = at(page);
        entry.durable.reset();
        entry.dirty = false;
    }
    dirty_.clear();
}

void SimPages::settle(Prng& random) {
    // Some cuts lose everything, some keep nearly all: the mixtures in between are drawn per page.
    const uint64_t keep_percent = std::array<uint64_t, 4>{0, 30, 70, 100}[random.below(4)];
    std::sort(dirty_.begin(), dirty_.end());
    for (uint64_t page : dirty_) {
        Page& entry = at(page);
        const bool keep = random.below(100) < keep_percent;
        if (random.below(3) == 0) {  // torn
            auto mixed = std::make_shared_for_overwrite<Content::element_type>();
            for (uint64_t sector = 0; sector < kPage; sector += kSector) {
                const Content& from = random.below(2) == 0 ? entry.durable : entry.now;
                copy_out(from, sector, mixed->data() + sector, kSector);
            }
            entry.now = std::move(mixed);
            entry.real = entry.was_real || entry.real;
        } else if (!keep) {
            entry.now = entry.durable;
            entry.real = entry.was_real;
        }
    }
    sync();
}

void SimPages::flip(uint64_t offset, int bit) {
    Page& entry = at(offset / kPage);
    auto flip = [&](Content& content) {
        auto changed = std::make_shared_for_overwrite<Content::element_type>();
        copy_out(content, 0, changed->data(), kPage);
        (*changed)[offset % kPage] ^= static_cast<uint8_t>(1u << bit);
        content = std::move(changed);
    };
    flip(entry.now);
    entry.real = true;
    if (!entry.dirty) return;
    flip(entry.durable);
    entry.was_real = true;
}

}  // namespace lumeofs::sim
