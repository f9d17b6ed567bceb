// SPDX-License-Identifier: Apache-2.0
#include "common/base/bytes.h"

#include <bit>
#include <cstdlib>

#include "common/base/assert.h"
#include "common/base/buffer_pool.h"
#include "common/base/checksum.h"

namespace lumeofs {
namespace {

static_assert(std::endian::native == std::endian::little, "formats are read in place");

// AddressSanitizer finds overflows and late uses only in blocks of its own allocator.
#if defined(__SANITIZE_ADDRESS__)
constexpr bool kUsesPool = false;
#elif defined(__has_feature)
constexpr bool kUsesPool = !__has_feature(address_sanitizer);
#else
constexpr bool kUsesPool = true;
#endif

uint8_t* raw_allocate(size_t size) {
    size_t rounded = (size + Buffer::kAlignment - 1) / Buffer::kAlignment * Buffer::kAlignment;
    auto* block = static_cast<uint8_t*>(std::aligned_alloc(Buffer::kAlignment, rounded));
    LFS_ASSERT(block != nullptr);
    return block;
}

}  // namespace

struct Buffer::Block {
    explicit Block(size_t size) : capacity(size) {
        bytes = kUsesPool ? BufferPool::shared().take(size) : nullptr;
        is_pooled = bytes != nullptr;
        if (!is_pooled) bytes = raw_allocate(size);
    }
    ~Block() { is_pooled ? BufferPool::shared().give(capacity, bytes) : std::free(bytes); }
    Block(const Block&) = delete;
    Block& operator=(const Block&) = delete;

    bool is_pooled = false;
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
