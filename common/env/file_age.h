// SPDX-License-Identifier: Apache-2.0
// The time since a local file was modified, by the wall clock, for programs without a loop.
// Thread-safe.
#pragma once

#include <chrono>
#include <filesystem>
#include <string>

#include "common/base/limits.h"

namespace lumeofs {

// 0 if the file is missing.
inline Nanos file_age(const std::string& path) {
    std::error_code error;
    const auto modified = std::filesystem::last_write_time(path, error);
    return error ? 0 : std::chrono::nanoseconds(std::chrono::file_clock::now() - modified).count();
}

}  // namespace lumeofs
