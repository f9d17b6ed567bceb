// SPDX-License-Identifier: Apache-2.0
// Reads a large file through a bounded buffer. single-thread: its owner.
#pragma once

#include <algorithm>

#include "common/env/file_system.h"

namespace lumeofs::store {

class FileWindow {
public:
    static constexpr uint64_t kBytes = 8 << 20;

    FileWindow(File& file, uint64_t size) : file_(file), size_(size) {}

    // At least `length` bytes from `offset`, unless the file ends first. Valid until the next call.
    Result<View> from(uint64_t offset, uint64_t length) {
        if (offset >= size_) return View();
        if (offset < start_ || std::min(offset + length, size_) > start_ + bytes_.size()) {
            start_ = offset;
            bytes_.resize(std::min(std::max(length, kBytes), size_ - offset));
            const Result<size_t> got = file_.read_at(offset, bytes_);
            bytes_.resize(got ? *got : 0);
            LFS_TRY(got.status());
        }
        return View(bytes_).subspan(offset - start_);
    }

private:
    File& file_;
    const uint64_t size_;
    uint64_t start_ = 0;
    Bytes bytes_;
};

}  // namespace lumeofs::store
