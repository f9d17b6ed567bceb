// SPDX-License-Identifier: Apache-2.0
// DisplacedList: the chunks that came to this disk from a full one, until their leader has queued
// them. DIR/displaced has one decimal ID per line, and is replaced whole. It exists only from
// cluster format 3 on. It stores no revision, so another layout needs another file name.
//
// A chunk is added before its move starts. The disk's queue keeps that order, so the entry is
// durable before the copy is. A needless entry costs one check. single-thread: the chunkd loop.
#pragma once

#include <set>
#include <string>

#include "common/base/ids.h"
#include "common/env/queued_files.h"

namespace lumeofs::store {

class DisplacedList {
public:
    static constexpr uint64_t kRevision = 1;

    DisplacedList(QueuedFiles& files, const std::string& dir)
        : files_(files), path_(dir + "/displaced") {}

    void load();  // blocks; ignores damage, because no data depends on the list
    void add(ChunkId chunk);
    void remove(const std::set<ChunkId>& chunks);
    const std::set<ChunkId>& chunks() const { return chunks_; }

private:
    void save();

    QueuedFiles& files_;
    const std::string path_;
    std::set<ChunkId> chunks_;
};

}  // namespace lumeofs::store
