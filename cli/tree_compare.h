// SPDX-License-Identifier: Apache-2.0
// The comparison of a file or a directory tree with its copy in another FileTree.
//
// It covers what tree_copy.h preserves, except access times, which reading changes, and SELinux
// labels, which each host's policy assigns. Blocking; single-thread: main.
#pragma once

#include "cli/tree_copy.h"

namespace lumeofs::cli {

class CompareObserver : public CopyObserver {
public:
    virtual void problem(const std::string& text) = 0;  // at most once for each entry
};

struct CompareOptions {
    bool contents_only = false;  // names, types, data, link targets and device numbers
    bool skips_top_attributes = false;
};

void compare_trees(FileTree& originals,
                   const std::string& original,
                   FileTree& copies,
                   const std::string& copy,
                   const CompareOptions& options,
                   CompareObserver& observer);

}  // namespace lumeofs::cli
