// SPDX-License-Identifier: Apache-2.0
// Remains: the bytes of a chunk of old metadata, from whatever the chunkds have left of it, living
// or in their trash. Nothing is changed there.
//
// Each chunkd is asked, as copies may have moved. A copy counts only if it is complete and has all
// that was committed then. A missing data shard is reconstructed from K others.
// Blocking; single-thread: main.
#pragma once

#include "common/admin/admin_client.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad::tool {

class Remains {
public:
    using Sink = std::function<Status(uint64_t offset, std::string_view bytes)>;

    Remains(StateMachine& state, AdminClient& admin);

    // Bytes [0, length), but for zeros at the end; some may come twice. True: they were written to
    // since, and may be newer than the metadata. Errc::nodata: they are gone. Errc::unavailable: a
    // chunkd that may have them does not answer.
    Result<bool> read(ChunkId chunk, uint64_t length, const Sink& sink);

private:
    struct Copy {
        std::string address;
        Json said;
        WriteName last;
    };
    std::vector<Copy> copies_of(ChunkId id);
    Status fetch(const Copy& copy, ChunkId id, uint64_t length, uint64_t base, const Sink& sink);
    Result<std::string> fetch_piece(const Copy& copy, ChunkId id, uint64_t offset, uint64_t count);
    Status reconstruct(const Stripe& stripe,
                       const std::map<uint32_t, Copy>& shards,
                       uint32_t missing,
                       uint64_t length,
                       const Sink& sink);
    Status read_shards(const Stripe& stripe, uint64_t length, const Sink& sink);
    Status is_gone(ChunkId id) const;

    StateMachine& state_;
    AdminClient& admin_;
    std::map<NodeId, std::string> chunkds_;  // that answer
    std::string silent_;                     // why the first of the others does not
    std::string refusal_;  // the error of one that could not answer the last query
};

}  // namespace lumeofs::metad::tool
