// SPDX-License-Identifier: Apache-2.0
// BundleArchive: the files of a support bundle, collected in a private directory and packed by tar.
//
// Invariant: all contents pass the Redactor. A part that cannot be collected is listed in
// missing.txt, and is no error. Blocking; single-thread: main.
#pragma once

#include <filesystem>
#include <vector>

#include "cli/redaction.h"
#include "common/base/result.h"

namespace lumeofs::cli {

// The whole lines in the last `bytes_max` of a regular file. A symbolic link is refused: the
// daemons' user could otherwise make root collect any file.
Result<std::string> read_file_end(const std::string& path, size_t bytes_max);

class BundleArchive {
public:
    static constexpr size_t kFileBytesMax = size_t{8} << 20;

    explicit BundleArchive(Redactor redactor) : redactor_(std::move(redactor)) {}
    ~BundleArchive();
    BundleArchive(const BundleArchive&) = delete;
    BundleArchive& operator=(const BundleArchive&) = delete;

    // Creates the archive, which only its owner can read, in `directory`.
    Status open(const std::string& directory);
    void add(const std::string& name, const Result<std::string>& text);
    void add_output(const std::string& name, const std::vector<std::string>& command);
    Status finish();

    const std::string& path() const { return path_; }
    size_t files() const { return files_; }
    const std::vector<std::string>& missing() const { return missing_; }

private:
    const Redactor redactor_;
    std::filesystem::path scratch_;
    std::string name_, path_;
    int archive_ = -1;
    bool is_finished_ = false;
    Status failure_;  // of writing to scratch_
    size_t files_ = 0;
    std::vector<std::string> missing_;
};

}  // namespace lumeofs::cli
