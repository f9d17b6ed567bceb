// SPDX-License-Identifier: Apache-2.0
// Identities and counters, each a type of its own so that one cannot be passed for another.
//
// InodeId and ChunkId: 10 bits group, 6 bits generation, 48 bits counter. Only chunks of several
// volumes lie side by side, so only their ids name a group; the root inode is 1. The generation
// rises when metadata is restored from a backup or a group is forced, so ids made after the restore
// never equal ids made after the backup.
// Epoch: generation in the high 16 bits, number in the low 48: compares in the right order.
// Incarnation: one per start of a chunkd, given by a commit; 0 = none. It is built as an epoch.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

namespace lumeofs {

template <typename Tag>
struct Id {
    uint64_t value = 0;

    constexpr Id() = default;
    constexpr explicit Id(uint64_t v) : value(v) {}
    constexpr auto operator<=>(const Id&) const = default;
    constexpr explicit operator bool() const { return value != 0; }
    std::string to_string() const { return std::to_string(value); }
};

using InodeId = Id<struct InodeTag>;
using ChunkId = Id<struct ChunkTag>;
using NodeId = Id<struct NodeTag>;  // metads and chunkds share one number space
using SessionId = Id<struct SessionTag>;
using Epoch = Id<struct EpochTag>;
using Incarnation = Id<struct IncarnationTag>;
using Term = Id<struct TermTag>;
using LogIndex = Id<struct LogIndexTag>;

inline constexpr InodeId kRootInode{1};

inline constexpr int kCounterBits = 48;
inline constexpr int kGenerationBits = 6;
inline constexpr int kGroupBits = 10;
inline constexpr uint64_t kCounterMask = (uint64_t{1} << kCounterBits) - 1;

constexpr uint64_t make_id(uint64_t group, uint64_t generation, uint64_t counter) {
    return (group << (kGenerationBits + kCounterBits)) | (generation << kCounterBits) |
           (counter & kCounterMask);
}
// The ids of higher groups are negative numbers for SQLite, and would sort before the first.
inline constexpr uint32_t kLastGroup = 511;
constexpr uint32_t group_of(ChunkId chunk) {
    return static_cast<uint32_t>(chunk.value >> (kGenerationBits + kCounterBits));
}
constexpr Epoch make_epoch(uint64_t generation, uint64_t number) {
    return Epoch{(generation << kCounterBits) | (number & kCounterMask)};
}

constexpr uint64_t generation_of(Epoch epoch) { return epoch.value >> kCounterBits; }
constexpr uint64_t generation_of(Incarnation start) { return start.value >> kCounterBits; }

// The name of a chunk write [4 sequence used twice]. Ordered as they are applied: an epoch has
// one primary at a time, and incarnations come from one counter, so a later primary of the same
// epoch has a higher one.
struct WriteName {
    Epoch epoch;
    Incarnation incarnation;
    uint64_t sequence = 0;  // 0 = no write yet

    constexpr auto operator<=>(const WriteName&) const = default;
};

}  // namespace lumeofs

template <typename Tag>
struct std::hash<lumeofs::Id<Tag>> {
    size_t operator()(const lumeofs::Id<Tag>& id) const noexcept {
        uint64_t x = id.value * 0x9E3779B97F4A7C15ULL;
        return static_cast<size_t>(x ^ (x >> 32));
    }
};
