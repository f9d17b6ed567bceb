// SPDX-License-Identifier: Apache-2.0
// The groups of workloads. Each runs in the empty directory `root`.
#pragma once

#include <string>

#include "bench/fsbench/options.h"

namespace lumeofs::fsbench {

void run_metadata(const Options& options, const std::string& root);
void run_small_files(const Options& options, const std::string& root);
void run_large_files(const Options& options, const std::string& root);
void run_applications(const Options& options, const std::string& root);
void run_existing_trees(const Options& options, const std::string& root);

}  // namespace lumeofs::fsbench
