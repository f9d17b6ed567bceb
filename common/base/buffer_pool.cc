// SPDX-License-Identifier: Apache-2.0
#include "common/base/buffer_pool.h"

#include <sys/mman.h>

#include <algorithm>
#include <bit>
#include <span>

#include "common/base/assert.h"

namespace lumeofs {
namespace {

constexpr size_t kSmallestBlock = size_t{64} << 10;
constexpr size_t kHugePage = size_t{2} << 20;

size_t size_index(size_t size) { return std::bit_width((size - 1) / kSmallestBlock); }
size_t block_bytes(size_t index) { return kSmallestBlock << index; }
size_t slab_bytes(size_t index) { return std::max(block_bytes(index), kHugePage); }

// Null if the system refuses.
uint8_t* map_huge_pages(size_t size) {
    void* const mapped =
        mmap(nullptr, size + kHugePage, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED) return nullptr;
    const size_t lead = (kHugePage - reinterpret_cast<uintptr_t>(mapped) % kHugePage) % kHugePage;
    uint8_t* const start = static_cast<uint8_t*>(mapped) + lead;
    if (lead > 0) munmap(mapped, lead);
    munmap(start + size, kHugePage - lead);
    madvise(start, size, MADV_HUGEPAGE);  // best effort
    return start;
}

}  // namespace

BufferPool& BufferPool::shared() {
    static auto* const pool = new BufferPool;
    return *pool;
}

uint8_t* BufferPool::take(size_t size) {
    if (size < kSmallestBlock || size > block_bytes(kSizes - 1)) return nullptr;
    const size_t index = size_index(size);
    const auto first_free = [](const Slab& slab) {
        return static_cast<size_t>(std::countr_one(slab.taken));
    };
    const std::lock_guard lock(mutex_);
    std::vector<Slab>& slabs = slabs_[index];
    auto slab = std::ranges::find_if(slabs, [&](const Slab& one) {
        return first_free(one) * block_bytes(index) < slab_bytes(index);
    });
    if (slab == slabs.end()) {
        if (slabs.size() * slab_bytes(index) >= kBytesPerSizeMax) return nullptr;
        uint8_t* const bytes = map_huge_pages(slab_bytes(index));
        if (bytes == nullptr) return nullptr;
        slab = slabs.insert(slabs.end(), {bytes});
    }
    const size_t block = first_free(*slab);
    slab->taken |= uint64_t{1} << block;
    slab->was_used = true;
    return slab->bytes + block * block_bytes(index);
}

void BufferPool::give(size_t size, const uint8_t* block) {
    const size_t index = size_index(size);
    const auto offset_in = [block](const Slab& slab) {
        return reinterpret_cast<uintptr_t>(block) - reinterpret_cast<uintptr_t>(slab.bytes);
    };
    const std::lock_guard lock(mutex_);
    const auto slab = std::ranges::find_if(
        slabs_[index], [&](const Slab& one) { return offset_in(one) < slab_bytes(index); });
    LFS_ASSERT(slab != slabs_[index].end());
    slab->taken &= ~(uint64_t{1} << (offset_in(*slab) / block_bytes(index)));
}

void BufferPool::trim() {
    std::vector<std::span<uint8_t>> idle;
    {
        const std::lock_guard lock(mutex_);
        for (size_t index = 0; index < kSizes; ++index) {
            for (const Slab& slab : slabs_[index]) {
                if (!slab.was_used) idle.emplace_back(slab.bytes, slab_bytes(index));
            }
            std::erase_if(slabs_[index], [](const Slab& slab) { return !slab.was_used; });
            for (Slab& slab : slabs_[index]) slab.was_used = slab.taken != 0;
        }
    }
    for (const std::span<uint8_t> bytes : idle) munmap(bytes.data(), bytes.size());
}

size_t BufferPool::mapped_bytes() const {
    const std::lock_guard lock(mutex_);
    size_t total = 0;
    for (size_t index = 0; index < kSizes; ++index)
        total += slabs_[index].size() * slab_bytes(index);
    return total;
}

}  // namespace lumeofs
