// SPDX-License-Identifier: Apache-2.0
// Method numbers of frames: what the encoded body is. Never reused.
#pragma once

#include <cstdint>

namespace lumeofs {

enum class Method : uint16_t {
    // clients -> metad (schema/meta.fbs); replies are MetaReply
    mutation = 1,
    query = 2,
    session = 3,
    // metad -> client pushes
    recall = 10,
    leader_hello = 11,  // I lead: attach. To a chunkd: I have something for you, beat at once
    // chunkd -> metad (schema/cluster.fbs): NodeRequest; the reply type is said there
    node = 20,
    // anybody -> metad or chunkd: AdminRequest; the reply is AdminReply
    admin = 30,
    // clients -> chunkd (schema/chunk.fbs); replies are ChunkReply
    write_chunk = 40,
    read_chunk = 41,
    chunk_extents = 42,
    // chunkd -> chunkd (schema/chunk.fbs)
    replicate = 50,
    gather = 51,
    copy_blocks = 52,
    compare_blocks = 53,
    commit_point = 54,
    adopt_config = 55,  // push of a metad: ConfigReply with chunks that it has just made
    read_shard = 56,
    put_shard = 57,
    // metad <-> metad (schema/raft.fbs); pushes
    raft = 60,
    snapshot_piece = 61,
    // anybody -> metad or chunkd: all of the above, about another volume than `default`
    open_lane = 70,
    lanes = 71,
};

// Not a service: a push that RpcPeer handles itself. The body lists, as u64, requests that wait in
// a moving queue. Callers that do not know it ignore it.
inline constexpr uint16_t kProgressMethod = 80;

}  // namespace lumeofs
