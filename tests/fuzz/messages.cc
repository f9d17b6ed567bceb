// SPDX-License-Identifier: Apache-2.0
// Any bytes as each message of common/wire/codec.cc. One that is accepted can be sent on.
#include "common/wire/messages.h"

#include "common/wire/codec.h"

using namespace lumeofs;
using namespace lumeofs::wire;

namespace {

template <typename T>
void try_as(View bytes) {
    if (const auto message = decode<T>(bytes)) encode<T>(*message);
}

template <typename... Messages>
void try_as_one_of(uint8_t which, View bytes) {
    constexpr void (*kTries[])(View) = {try_as<Messages>...};
    kTries[which % sizeof...(Messages)](bytes);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    if (size == 0) return 0;
    // clang-format off
    try_as_one_of<
        Mutation, Query, SessionRequest, MetaReply, Recall, LeaderHello, Command, NodeRequest,
        RegisterReply, HeartbeatReply, ConfigReply, AdminRequest, AdminReply, WriteChunk, ReadChunk,
        ChunkExtents, ChunkReply, Replicate, ReplicaReply, Gather, GatherReply, CompareBlocks,
        ShardBlocks, CompareReply, CopyBlocks, CommitPoints
    >(data[0], Bytes(data + 1, data + size));
    // clang-format on
    return 0;
}
