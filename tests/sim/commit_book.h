// SPDX-License-Identifier: Apache-2.0
// The record of the programs that check when a change is committed. It outlives the clients.
//
//   Claimer     Outside private directories, directory operations are linearizable and survive
//               every crash. Of competing O_EXCL, mkdir, link, rename and unlink calls one wins.
//   Publisher   A closed file reads whole. Only a new file in a private directory may instead fail
//               to open or be absent, and not once a later removal by its mount is committed.
//   Overwriter  Equal version means equal bytes, on all mounts. No overwrite is unannounced.
//
// single-thread: the simulation.
#pragma once

#include <array>
#include <deque>
#include <map>

#include "client/base/types.h"
#include "tests/sim/acknowledged.h"

namespace lumeofs::sim {

struct CommitBook {
    struct Calls {
        uint64_t succeeded = 0;
        uint64_t possible = 0;  // those, and the calls whose outcome is unknown
    };
    struct Claim {
        Calls creations, removals;
    };
    struct ClosedFile {
        client::Location name;
        uint64_t size = 0;
        uint8_t byte = 0;  // it is filled with it
        bool committed = false;
        std::string removed_later = {};  // a committed name that its mount removes after the close
        std::string subdirectory = {};   // the name of its parent, unless that is the shared one
        Acknowledged visible{0};         // synced: its writer was never out of reach
    };

    std::deque<Claim> claims{1};  // the index is the name
    std::deque<ClosedFile> closed;
    std::array<InodeId, kClients> overwritten;
    std::map<std::pair<InodeId, uint64_t>, Bytes> contents;  // by version
};

}  // namespace lumeofs::sim
