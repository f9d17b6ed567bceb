// SPDX-License-Identifier: Apache-2.0
#include "client/journal/record_store.h"

#include <algorithm>
#include <atomic>
#include <cstring>
#include <map>
#include <optional>
#include <utility>

#include "common/base/checksum.h"

namespace lumeofs::client {

struct RecordStore::Header {
    uint64_t committed;  // the number of the last transaction
    uint64_t sums[2];    // by its lowest bit
    uint32_t used_blocks;
    uint32_t missing;  // records
    uint32_t faults;
    uint32_t readers;
};

namespace {

constexpr size_t kHeaderBytes = 64;
constexpr uint32_t kIsFirst = 1U << 31;     // in a link, beside the next block
constexpr uint32_t kSegmentBlocks = 1'024;  // are reserved and released together
// Between the numbers of transactions. No change of one byte turns a number into another.
constexpr uint64_t kStep = 257;
constexpr size_t kFreeBlocksKept = 32 * 1024;

// It begins the first block. The record has at most two parts, and each has a checksum.
struct RecordHead {
    uint64_t serial;
    uint64_t added;
    uint64_t erased;  // 0: never
    uint64_t checksum;
    uint32_t sizes[2];
};

// Only the compiler could reorder stores: the processor completes them when the process dies.
void order_stores() { std::atomic_signal_fence(std::memory_order_seq_cst); }

uint64_t checksum_of(uint64_t serial, View first, View second) {
    return checksum_seeded(second, checksum_seeded(first, serial));
}

// The bytes of a chain behind its head. nullopt: the chain is damaged.
std::optional<Buffer> read_chain(View blocks, const uint32_t* links, uint32_t block, size_t size) {
    constexpr size_t kBlock = RecordStore::kBlockBytes;
    if (size == 0 || size > blocks.size()) return std::nullopt;
    Buffer bytes = Buffer::allocate(size);
    for (size_t done = 0, skipped = sizeof(RecordHead); done < size; skipped = 0) {
        if (block == 0 || block >= blocks.size() / kBlock) return std::nullopt;
        const size_t length = std::min(size - done, kBlock - skipped);
        std::memcpy(bytes.mutable_data() + done, &blocks[block * kBlock + skipped], length);
        done += length;
        block = links[block] & ~kIsFirst;
    }
    return bytes;
}

}  // namespace

RecordStore::Layout::Layout(size_t bytes) : links_at(kHeaderBytes) {
    const size_t room = bytes - std::min(bytes, kHeaderBytes);
    const size_t most = std::min<size_t>(room / (kBlockBytes + sizeof(uint32_t)), kIsFirst);
    blocks = static_cast<uint32_t>(most / kSegmentBlocks * kSegmentBlocks);
    blocks_at = links_at + blocks * sizeof(uint32_t);
}

RecordStore::Contents RecordStore::read(View memory) {
    if (memory.size() < kHeaderBytes) return {};
    const Layout layout(memory.size());
    const Header header = *reinterpret_cast<const Header*>(memory.data());
    const uint32_t used = std::min(header.used_blocks, layout.blocks);
    const View blocks = memory.subspan(layout.blocks_at, used * kBlockBytes);
    const auto* links = reinterpret_cast<const uint32_t*>(memory.data() + layout.links_at);
    std::map<uint64_t, Buffer> by_serial;
    uint64_t sum = 0;
    for (uint32_t block = 1; block < used; ++block) {
        if ((links[block] & kIsFirst) == 0) continue;
        const RecordHead head = *reinterpret_cast<const RecordHead*>(&blocks[block * kBlockBytes]);
        const bool is_erased = head.erased != 0 && head.erased <= header.committed;
        if (head.added > header.committed || is_erased) continue;
        const auto bytes = read_chain(blocks, links, block, size_t{head.sizes[0]} + head.sizes[1]);
        if (!bytes) continue;
        const View all = bytes->view();
        if (checksum_of(head.serial, all.first(head.sizes[0]), all.last(head.sizes[1])) !=
            head.checksum)
            continue;
        by_serial[head.serial] = *bytes;
        sum += head.checksum;
    }
    Contents contents;
    for (auto& [serial, bytes] : by_serial) contents.records.push_back(std::move(bytes));
    contents.is_whole = header.missing == 0 && header.committed % kStep == 0 &&
                        sum == header.sums[header.committed & 1];
    return contents;
}

uint32_t RecordStore::count_fault(MutableView memory, bool is_fault) {
    if (memory.size() < kHeaderBytes) return 0;
    // Each earlier reader has died before it had a store of its own, perhaps for lack of memory.
    constexpr uint32_t kReadersExcused = 2;
    Header& header = *reinterpret_cast<Header*>(memory.data());
    return header.faults += ++header.readers > kReadersExcused || is_fault ? 1 : 0;
}

RecordStore::RecordStore(RecordMemory memory)
    : memory_(std::move(memory)), layout_(memory_.bytes.size()) {}

RecordStore::Header& RecordStore::header() const {
    static_assert(sizeof(Header) <= kHeaderBytes);
    return *reinterpret_cast<Header*>(memory_.bytes.data());
}

uint32_t* RecordStore::links() const {
    return reinterpret_cast<uint32_t*>(memory_.bytes.data() + layout_.links_at);
}

MutableView RecordStore::blocks(uint32_t first, uint32_t count) const {
    return memory_.bytes.subspan(layout_.blocks_at + first * kBlockBytes, count * kBlockBytes);
}

bool RecordStore::has_missing() const { return header().missing != 0; }

void RecordStore::set_faults(uint32_t faults) { header().faults = faults; }

size_t RecordStore::space_for(size_t record_bytes) {
    return (sizeof(RecordHead) + record_bytes + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
}

bool RecordStore::make_free(size_t count) {
    while (free_.size() < count) {
        const uint32_t first = released_.empty() ? header().used_blocks : released_.back();
        if (first == layout_.blocks) return false;
        const MutableView their_links(reinterpret_cast<uint8_t*>(links() + first),
                                      kSegmentBlocks * sizeof(uint32_t));
        if (!memory_.reserve(their_links) || !memory_.reserve(blocks(first, kSegmentBlocks)))
            return false;
        released_.empty() ? void(header().used_blocks += kSegmentBlocks) : released_.pop_back();
        for (uint32_t block = first + kSegmentBlocks; block > std::max(first, 1U); --block)
            free_.push_back(block - 1);
    }
    return true;
}

RecordStore::Id RecordStore::add(View first, View second) {
    const size_t count = space_for(first.size() + second.size()) / kBlockBytes;
    if (!make_free(count)) {
        ++header().missing;
        order_stores();
        return kMissing;
    }
    begin();
    const RecordHead head{
        ++last_serial_,
        header().committed + kStep,
        0,
        checksum_of(last_serial_, first, second),
        {static_cast<uint32_t>(first.size()), static_cast<uint32_t>(second.size())}};
    View parts[] = {{reinterpret_cast<const uint8_t*>(&head), sizeof head}, first, second};
    const Id id = free_.back();
    uint32_t* const next = links();
    // Blocks that follow each other in memory are filled by one copy.
    for (size_t left = count; left > 0;) {
        const uint32_t start = free_.back();
        uint32_t run = 0;
        for (; left > 0 && free_.back() == start + run; ++run) {
            free_.pop_back();
            next[start + run] = --left > 0 ? free_.back() : 0;
        }
        MutableView room = blocks(start, run);
        for (View& part : parts) {
            const size_t length = std::min(part.size(), room.size());
            std::copy_n(part.data(), length, room.data());
            part = part.subspan(length);
            room = room.subspan(length);
        }
    }
    order_stores();
    next[id] |= kIsFirst;
    sum_ += head.checksum;
    has_changes_ = true;
    commit();
    return id;
}

void RecordStore::erase(Id id) {
    if (id == 0) return;
    begin();
    if (id != kMissing) {
        RecordHead& head = *reinterpret_cast<RecordHead*>(blocks(id, 1).data());
        head.erased = header().committed + kStep;
        sum_ -= head.checksum;
    }
    erased_.push_back(id);
    has_changes_ = true;
    commit();
}

void RecordStore::commit() {
    if (--depth_ > 0 || !std::exchange(has_changes_, false)) return;
    memory_.before_commit();
    header().sums[(header().committed + kStep) & 1] = sum_;
    order_stores();
    header().committed += kStep;
    order_stores();
    for (const Id id : erased_) id == kMissing ? void(--header().missing) : free_chain(id);
    erased_.clear();
}

// The next record gets the blocks in the same order, and so in long runs.
void RecordStore::free_chain(Id id) {
    uint32_t* const next = links();
    next[id] &= ~kIsFirst;
    order_stores();
    const auto before = std::ssize(free_);
    for (uint32_t block = id; block != 0; block = next[block]) free_.push_back(block);
    std::reverse(free_.begin() + before, free_.end());
}

void RecordStore::trim() {
    if (free_.size() <= kFreeBlocksKept) return;
    std::vector<uint32_t> free_in(header().used_blocks / kSegmentBlocks);
    for (const uint32_t block : free_) ++free_in[block / kSegmentBlocks];
    std::erase_if(free_,
                  [&](uint32_t one) { return free_in[one / kSegmentBlocks] == kSegmentBlocks; });
    free_.shrink_to_fit();
    for (uint32_t segment = 0; segment < free_in.size(); ++segment) {
        if (free_in[segment] != kSegmentBlocks) continue;
        memory_.release(blocks(segment * kSegmentBlocks, kSegmentBlocks));
        released_.push_back(segment * kSegmentBlocks);
    }
}

}  // namespace lumeofs::client
