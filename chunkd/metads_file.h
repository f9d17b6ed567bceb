// SPDX-License-Identifier: Apache-2.0
// MetadsFile: the metads of the cluster as a chunkd has last heard of them, in one line:
// HOST:PORT,HOST:PORT…. So it finds a leader at its next start, though its configuration names only
// the metads of the day on which it joined. `lumeofs` reads the same file.
// The file is a hint: a chunkd goes on without it. single-thread: the loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/env/file_system.h"

namespace lumeofs::wire {
struct NodeAddressT;
}

namespace lumeofs::chunkd {

class MetadsFile {
public:
    MetadsFile(FileSystem& fs, std::string path) : fs_(fs), path_(std::move(path)) {}  // "": none

    // These, and then the others of the file.
    std::vector<std::string> with(std::vector<std::string> configured);
    // A list of a leader names all metads, or none.
    void learn(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes);

private:
    FileSystem& fs_;
    const std::string path_;
    std::string line_;
};

}  // namespace lumeofs::chunkd
