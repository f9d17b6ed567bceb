// SPDX-License-Identifier: Apache-2.0
// BufferPool: reusable blocks of 64 KiB to 8 MiB, in powers of two, for bulk buffers.
//
// Touching fresh memory costs more than copying to it. Blocks are cut from huge pages, so a direct
// read or write of one is a single segment for the disk. The lowest slab with room is used first,
// which leaves the slabs of a burst idle until trim() unmaps them.
// Thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <vector>

namespace lumeofs {

class BufferPool {
public:
    static constexpr size_t kBytesPerSizeMax = 32u << 20;

    // The pool behind Buffer. It is never destroyed, because buffers may outlive main().
    static BufferPool& shared();

    // Null if the size is outside the range, or all blocks of that size are in use.
    uint8_t* take(size_t size);
    void give(size_t size, const uint8_t* block);  // `size` as it was passed to take()
    // Unmaps the slabs that have been unused since the previous call.
    void trim();
    size_t mapped_bytes() const;

private:
    static constexpr size_t kSizes = 8;

    struct Slab {
        uint8_t* bytes = nullptr;
        uint64_t taken = 0;  // a bit for each block
        bool was_used = false;
    };

    mutable std::mutex mutex_;
    std::array<std::vector<Slab>, kSizes> slabs_;
};

}  // namespace lumeofs
