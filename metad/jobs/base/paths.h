// SPDX-License-Identifier: Apache-2.0
// Paths: the names of inodes, for one answer. Only so many rows are read for them, so the last
// ones of a long list may stay nameless.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <string>

#include "common/admin/api.h"
#include "common/base/result.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

class Paths {
public:
    static constexpr uint32_t kUsualRows = 1'000;

    // Paths start at `root`; other inodes have none.
    explicit Paths(FileReads& files, uint32_t rows = kUsualRows, InodeId root = kRootInode)
        : files_(files), root_(root), rows_left_(rows) {}

    std::string of(InodeId ino);      // "": not found
    std::string called(InodeId ino);  // else "inode 12", which `find -inum` finds

private:
    FileReads& files_;
    InodeId root_;
    uint32_t rows_left_;
    std::map<InodeId, std::string> paths_;
};

// The other way: the inode that a request names by its argument `inode` or `path`.
Result<InodeId> inode_of(FileReads& files, const ApiRequest& request);

}  // namespace lumeofs::metad
