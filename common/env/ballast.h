// SPDX-License-Identifier: Apache-2.0
// Ballast: a file in which nothing stands. It holds space of a disk for when other programs have
// filled it [20].
//
// Space that the file system refuses is taken from here, no more than is needed, and space that is
// given back comes here first. A chunkd has one for the next index (index_writer.h), a metad
// for all that it writes (ballasted_files.h). single-thread: its owner.
#pragma once

#include <memory>
#include <string>

#include "common/env/file_system.h"

namespace lumeofs {

class Ballast {
public:
    Ballast(FileSystem& fs, std::string path) : fs_(fs), path_(std::move(path)) {}

    Status open();
    // Takes what is missing up to `bytes`, as far as there is room.
    Status fill(uint64_t bytes);
    // Gives the file system `bytes` back, or nothing. False: there is less.
    Result<bool> give(uint64_t bytes);
    const std::string& path() const { return path_; }
    uint64_t held() const { return held_; }
    bool short_of_room() const { return short_; }

private:
    FileSystem& fs_;
    const std::string path_;
    std::unique_ptr<File> file_;
    uint64_t held_ = 0;
    bool short_ = true;
};

}  // namespace lumeofs
