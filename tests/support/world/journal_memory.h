// SPDX-License-Identifier: Apache-2.0
// JournalMemory: sparse memory for a client's journal, like the guard's file.
// single-thread: the simulation.
#pragma once

#include <sys/mman.h>

#include <algorithm>
#include <map>
#include <memory>

#include "client/journal/record_store.h"
#include "common/base/prng.h"

namespace lumeofs::sim {

class JournalMemory : public std::enable_shared_from_this<JournalMemory> {
public:
    explicit JournalMemory(size_t size) {
        constexpr int kFlags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
        void* start = mmap(nullptr, size, PROT_READ | PROT_WRITE, kFlags, -1, 0);
        LFS_ASSERT(start != MAP_FAILED);
        bytes_ = {static_cast<uint8_t*>(start), size};
    }
    ~JournalMemory() { munmap(bytes_.data(), bytes_.size()); }
    JournalMemory(const JournalMemory&) = delete;
    JournalMemory& operator=(const JournalMemory&) = delete;

    MutableView bytes() const { return bytes_; }

    // The result keeps this object alive.
    client::RecordMemory for_store(std::function<void()> before_commit) {
        const auto reserve = [self = shared_from_this()](MutableView part) {
            if (self->is_exhausted) return false;
            self->reserved_[self->offset_of(part)] = part.size();
            return true;
        };
        const auto release = [this](MutableView part) {
            std::ranges::fill(part, 0);
            reserved_.erase(offset_of(part));
        };
        return {bytes_, reserve, release, std::move(before_commit)};
    }

    size_t reserved_bytes() const {
        size_t sum = 0;
        for (const auto& [offset, size] : reserved_) sum += size;
        return sum;
    }

    std::shared_ptr<JournalMemory> copy() const {
        auto other = std::make_shared<JournalMemory>(bytes_.size());
        other->reserved_ = reserved_;
        for (const auto& [offset, size] : reserved_)
            std::copy_n(&bytes_[offset], size, &other->bytes_[offset]);
        return other;
    }

    // Flips bits until a reader notices. The beginning of each part is in use most often.
    void damage(Prng& random) {
        while (client::RecordStore::read(bytes_).is_whole) {
            const auto part = std::next(reserved_.begin(),
                                        static_cast<ptrdiff_t>(random.below(reserved_.size())));
            const size_t at = part->first + random.below(std::min<size_t>(part->second, 8'192));
            bytes_[at] ^= static_cast<uint8_t>(1U << random.below(8));
        }
    }

    bool is_exhausted = false;  // no further part can be reserved

private:
    size_t offset_of(View part) const { return static_cast<size_t>(part.data() - bytes_.data()); }

    MutableView bytes_;
    std::map<size_t, size_t> reserved_{{0, 64}};  // sizes by offset; the first is the header
};

}  // namespace lumeofs::sim
