// SPDX-License-Identifier: Apache-2.0
// The copy of a file or a directory tree from one FileTree to another.
//
// A tree keeps what `cp -a` keeps, and no symbolic link inside it is followed on either side.
// A single file keeps its times, but not its owner. A file that fails does not stop the others.
//
// The calling thread walks the tree, and workers copy its small entries. A directory gets its
// attributes after all entries below it. Blocking; the observer is called from several threads.
#pragma once

#include "cli/file_tree.h"

namespace lumeofs::cli {

class CopyObserver {
public:
    virtual ~CopyObserver() = default;
    // A hole of this size, followed by data. Either may be empty.
    virtual void copied(uint64_t hole, View data) = 0;
    virtual void file_done() = 0;
    virtual void failed(const std::string& path, const Status& why) = 0;
};

void copy_tree(FileTree& from,
               const TreeEntry& source,
               FileTree& to,
               const std::string& target,
               CopyObserver& observer);

}  // namespace lumeofs::cli
