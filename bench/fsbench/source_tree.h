// SPDX-License-Identifier: Apache-2.0
// The input of the application workloads: a tree of this host's headers and documentation.
#pragma once

#include <string>

#include "bench/fsbench/options.h"

namespace lumeofs::fsbench {

struct SourceTree {
    std::string archive;     // tar
    std::string repository;  // git
};

// Builds the tree in the scratch directory, or reuses it so that all runs get the same files.
SourceTree cached_source_tree(const Options& options);

}  // namespace lumeofs::fsbench
