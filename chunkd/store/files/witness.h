// SPDX-License-Identifier: Apache-2.0
// Witness: how far the log of one disk was synced, told outside of the log: DIR/witness.
//
// A log that lost its end looks like one that a crash tore, and one that was emptied like a new
// one. The index says how far the log went at the last checkpoint, this file half a second after
// the last write. It has two slots of 4096 bytes, written in turn: u32 magic "LWT1", u32 zero, u64
// number of the newest batch that was synced, u64 sum of the 16 bytes before, seeded with the
// disk's uuid. Crash argument: a number is written after the sync of its batch, and a torn slot
// leaves the other one, which is older; so it never says more than is there. A witness that is
// missing or damaged says nothing and is made anew: the log and the index are then believed.
// single-thread: the chunkd loop.
#pragma once

#include <memory>
#include <string>

#include "common/env/file_system.h"

namespace lumeofs::store {

class Witness {
public:
    Witness(FileSystem& fs, const std::string& dir, uint64_t uuid)
        : fs_(fs), path_(dir + "/witness"), uuid_(uuid) {}

    Status open();
    uint64_t synced_upto() const { return synced_upto_; }
    // Queued behind that batch's sync; nothing is written if it is known already.
    Status note(uint64_t synced_upto);

private:
    FileSystem& fs_;
    const std::string path_;
    const uint64_t uuid_;
    std::unique_ptr<File> file_;
    uint64_t synced_upto_ = 0;
    uint32_t next_slot_ = 0;
};

}  // namespace lumeofs::store
