// SPDX-License-Identifier: Apache-2.0
// Paths: the names of inodes, for one answer. No index leads from an inode to its name, so
// directories are read, and only so many rows of them: a file in a large one may stay nameless.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <string>

#include "common/base/result.h"
#include "metad/namespace/state_reads.h"

namespace lumeofs::metad {

class Paths {
public:
    explicit Paths(FileReads& files, uint32_t rows = 1'000) : files_(files), rows_left_(rows) {}

    std::string of(InodeId ino);      // "": not found
    std::string called(InodeId ino);  // else "inode 12", which `find -inum` finds

private:
    FileReads& files_;
    uint32_t rows_left_;
    std::map<InodeId, std::string> paths_;
    std::map<InodeId, std::map<InodeId, std::string>> directories_;
};

Result<InodeId> inode_at(FileReads& files, const std::string& path);  // the other way

}  // namespace lumeofs::metad
