// SPDX-License-Identifier: Apache-2.0
#include "common/base/bytes.h"

#include <array>
#include <bit>
#include <cstdlib>
#include <mutex>

#include <sys/mman.h>
#include "common/base/assert.h"
#include "common/base/checksum.h"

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

struct Buffer::Block {
    explicit Block(size_t size) : pool_class(Pool::class_of(size)), capacity(size) {
        const bool bulk = size >= Pool::kSmallest && pool_class < Pool::kClasses;
        bytes = bulk ? pool().take(pool_class) : nullptr;
        if (bytes != nullptr) return;
        pool_class = Pool::kClasses;
        bytes = raw_allocate(size);
    }
    ~Block() { pool_class < Pool::kClasses ? pool().give(pool_class, bytes) : std::free(bytes); }
    Block(const Block&) = delete;
    Block& operator=(const Block&) = delete;

    size_t pool_class;  // kClasses: not from the pool
    size_t capacity;
    uint8_t* bytes = nullptr;
    const uint8_t* room = nullptr;    // unused from here on, if offered
    std::vector<uint64_t> checksums;  // of the pages from `bytes` on
};

Buffer Buffer::allocate(size_t size) {
    Buffer buffer;
    if (size == 0) return buffer;
    buffer.block_ = std::make_shared<Block>(size);
    buffer.data_ = buffer.block_->bytes;
    buffer.size_ = size;
    return buffer;
}

uint8_t* Buffer::mutable_data() {
    if (block_ && !block_->checksums.empty()) block_->checksums.clear();
    return data_;
}

void Buffer::offer_room() {
    if (block_) block_->room = data_ + size_;
}

Buffer Buffer::take_room(size_t more) const {
    if (!block_ || block_->room != data_ + size_ ||
        more > block_->capacity - static_cast<size_t>(block_->room - block_->bytes))
        return {};
    block_->room = nullptr;
    Buffer longer = *this;
    longer.size_ += more;
    return longer;
}

void Buffer::precompute_checksums() {
    if (!block_ || data_ != block_->bytes) return;
    block_->checksums.resize(size_ / kAlignment);
    for (size_t page = 0; page < block_->checksums.size(); ++page)
        block_->checksums[page] = checksum(view().subspan(page * kAlignment, kAlignment));
}

std::span<const uint64_t> Buffer::precomputed_checksums() const {
    if (!block_) return {};
    const auto skipped = static_cast<size_t>(data_ - block_->bytes);
    const size_t first = skipped / kAlignment, count = size_ / kAlignment;
    if (skipped % kAlignment != 0 || first + count > block_->checksums.size()) return {};
    return std::span(block_->checksums).subspan(first, count);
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
