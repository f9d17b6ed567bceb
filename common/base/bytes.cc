// SPDX-License-Identifier: Apache-2.0
#include "common/base/bytes.h"

#include <array>
#include <bit>
#include <cstdlib>
#include <mutex>

#include <sys/mman.h>
#include "common/base/assert.h"

namespace lumeofs {
namespace {

static_assert(std::endian::native == std::endian::little, "formats are read in place");

// Free lists of blocks by power of two, 64 KiB to 8 MiB, so that bulk buffers are warm memory. They
// lie in huge pages: a direct read or write of one is then one piece for the disk, not 256.
// Bounded: more blocks than these come from the system, and go back to it.
class Pool {
public:
    static constexpr size_t kSmallest = 64 * 1024;
    static constexpr size_t kClasses = 8;
    static constexpr size_t kKeptPerClassBytes = 32u << 20;
    static constexpr size_t kHugePage = 2u << 20;

    static size_t class_of(size_t size) {
        size_t index = 0;
        while (index < kClasses && (kSmallest << index) < size) ++index;
        return index;
    }

    uint8_t* take(size_t index) {
        std::lock_guard lock(mutex_);
        auto& list = free_[index];
        if (list.empty()) grow(index);
        if (list.empty()) return nullptr;
        uint8_t* block = list.back();
        list.pop_back();
        return block;
    }

    void give(size_t index, uint8_t* block) {
        std::lock_guard lock(mutex_);
        free_[index].push_back(block);
    }

private:
    void grow(size_t index) {
        if (bytes_[index] >= kKeptPerClassBytes) return;
        const size_t block = kSmallest << index, bytes = std::max(block, kHugePage);
        auto* slab = static_cast<uint8_t*>(std::aligned_alloc(kHugePage, bytes));
        LFS_ASSERT(slab != nullptr);
        madvise(slab, bytes, MADV_HUGEPAGE);  // a wish
        bytes_[index] += bytes;
        for (size_t at = 0; at < bytes; at += block) free_[index].push_back(slab + at);
    }

    std::array<size_t, kClasses> bytes_ = {};
    std::mutex mutex_;
    std::array<std::vector<uint8_t*>, kClasses> free_;
};

Pool& pool() {
    static Pool* instance = new Pool;  // never destroyed: buffers may outlive main
    return *instance;
}

uint8_t* raw_allocate(size_t size) {
    size_t rounded = (size + Buffer::kAlignment - 1) / Buffer::kAlignment * Buffer::kAlignment;
    auto* block = static_cast<uint8_t*>(std::aligned_alloc(Buffer::kAlignment, rounded));
    LFS_ASSERT(block != nullptr);
    return block;
}

}  // namespace

Buffer Buffer::allocate(size_t size) {
    Buffer buffer;
    if (size == 0) return buffer;
    size_t index = Pool::class_of(size);
    const bool bulk = size >= Pool::kSmallest && index < Pool::kClasses;
    if (uint8_t* block = bulk ? pool().take(index) : nullptr) {
        buffer.block_ =
            std::shared_ptr<uint8_t>(block, [index](uint8_t* p) { pool().give(index, p); });
    } else {
        buffer.block_ =
            std::shared_ptr<uint8_t>(raw_allocate(size), [](uint8_t* p) { std::free(p); });
    }
    buffer.data_ = buffer.block_.get();
    buffer.size_ = size;
    return buffer;
}

Buffer Buffer::copy_of(View bytes) {
    Buffer buffer = allocate(bytes.size());
    if (!bytes.empty()) std::memcpy(buffer.data_, bytes.data(), bytes.size());
    return buffer;
}

Buffer Buffer::slice(size_t offset, size_t length) const {
    LFS_ASSERT(offset <= size_ && length <= size_ - offset);
    Buffer part = *this;
    part.data_ += offset;
    part.size_ = length;
    return part;
}

}  // namespace lumeofs
