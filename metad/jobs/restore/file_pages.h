// SPDX-License-Identifier: Apache-2.0
// File pages: lists of files that fit into the word of a directive. Pure.
//
// A page is "files", followed by hexadecimal numbers in ascending order of the files. "sN" selects
// snapshot N, and a bare number is the distance to the previous inode of that snapshot.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "metad/namespace/state_reads.h"

namespace lumeofs::metad {

inline constexpr size_t kFilePageBytes = 500;

// Of as many of the first files as fit.
std::string encode_file_page(const std::set<FileVersion>& files);
bool is_file_page(std::string_view word);
std::vector<FileVersion> decode_file_page(std::string_view word);

}  // namespace lumeofs::metad
