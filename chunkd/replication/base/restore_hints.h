// SPDX-License-Identifier: Apache-2.0
// RestoreHints: facts about a replica or shard that only a restore or `backup extract` reads.
//
// They are stored as 64 bytes behind the version vector, all u64 little-endian: inode, index, and
// two write names (epoch, incarnation, sequence). The length is then no multiple of a vector's
// entry, and earlier releases read an empty vector, which affects only a log message. Pure.
#pragma once

#include "chunkd/replication/base/version_vector.h"
#include "common/wire/file_position.h"

namespace lumeofs::replication {

struct RestoreHints {
    FilePosition position = {};
    // A repair ends with an empty write. After `empty_write` the contents were those of `same_as`.
    WriteName empty_write = {}, same_as = {};

    void note_empty_write(const WriteName& name, const WriteName& previous);

    // To and from ChunkMeta::version_vector.
    Bytes encode_with(const VersionVector& versions) const;
    static RestoreHints decode(View stored);
    static VersionVector versions_in(View stored);
};

}  // namespace lumeofs::replication
