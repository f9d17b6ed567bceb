// SPDX-License-Identifier: Apache-2.0
// File, process and cache operations that the workloads share. A failed setup step is fatal.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "bench/fsbench/options.h"

namespace lumeofs::fsbench {

constexpr size_t kSmallIoBytes = 4096;

[[noreturn]] void fail(const std::string& reason);

// numbered("f", 12) is "f000012".
std::string numbered(const std::string& prefix, size_t number);
std::string random_bytes(size_t size, uint64_t seed);
void make_directory(const std::string& path);
void remove_tree(const std::string& path);
int open_or_fail(const std::string& path, int flags);
bool write_all(int descriptor, std::string_view bytes);

constexpr int kTimedOut = 124;

// Runs a bash script with `arguments` as $1, $2 and so on, and discards its standard output.
// Returns its exit status, or kTimedOut after `seconds_max` (0: no limit).
int run_script(const std::string& script,
               const std::vector<std::string>& arguments,
               double seconds_max = 0);

enum class Cache : uint8_t { warm, cold, remount };

std::string suffix(Cache state);
bool can_drop_caches();
// Writes back dirty data, so that one workload does not pay for the previous one.
void cool_down(const Options& options);
// Returns false if the state is unavailable: cold needs root and no --brief, and remount needs
// --remount.
bool prepare(const Options& options, Cache state);
// Makes the mount forget that it has created its directories: by --remount, or else by idling.
void age_directories(const Options& options);

}  // namespace lumeofs::fsbench
