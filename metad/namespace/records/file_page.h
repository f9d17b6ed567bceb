// SPDX-License-Identifier: Apache-2.0
// FilePage: a part of the list of files whose data is newer than the restored metadata.
//
// The kind is `backup`, and the amount is the generation. The word is "files", followed by
// hexadecimal numbers in ascending order of the files. "sN" selects snapshot N, and a bare number
// is the distance to the previous inode of that snapshot.
// Pure.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

class FilePage {
public:
    static constexpr size_t kBytesMax = 500;

    // Takes as many of the first files as fit. Requires: there is at least one.
    FilePage(uint64_t generation, const std::set<FileVersion>& files);

    uint64_t generation() const { return generation_; }
    std::vector<FileVersion> files() const;

    static std::vector<FilePage> load_all(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }

private:
    explicit FilePage(const DirectiveRow& row) : generation_(row.amount), encoded_(row.word) {}

    uint64_t generation_;
    std::string encoded_;
};

}  // namespace lumeofs::metad::record
