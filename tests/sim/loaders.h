// SPDX-License-Identifier: Apache-2.0
// A curator keeps a directory of small files, and now and then overwrites one with a higher
// generation. A loader lists any client's directory and reads its files in random order, which
// makes the client open them in batches. It keeps what it has read for as long as the kernel would.
//
//   I7  A read returns no older generation than was synced before its open.
//
// single-thread: the simulation.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "tests/sim/program.h"

namespace lumeofs::sim {

struct DataSet {
    struct File {
        InodeId ino;
        uint64_t synced = 0;  // a generation
    };
    InodeId directory;
    std::vector<File> files;
};

using DataSets = std::map<size_t, std::shared_ptr<DataSet>>;  // by client

std::unique_ptr<Program> make_curator(Cluster& cluster, size_t client, Prng random, DataSets& sets);
std::unique_ptr<Program> make_loader(Cluster& cluster, size_t client, Prng random, DataSets& sets);

}  // namespace lumeofs::sim
