// SPDX-License-Identifier: Apache-2.0
// VersionReader: reads one version of a file, and fails if a POSIX writer changes what it returns.
//
// The metadata does not tell an append from an overwrite that also grows the file. So the reader
// sums what it returns. If the file has grown, confirm() reads those ranges again: equal sums show
// that the file had exactly these bytes between the two passes.
// Blocking; thread-compatible.
#pragma once

#include "s3/store/key_path.h"
#include "s3/store/store.h"

namespace lumeofs::s3::store {

class VersionReader final : public ObjectReader {
public:
    static Result<std::unique_ptr<ObjectReader>> open(const Connection& fs, KeyPath& path);

    const ObjectInfo& info() const override { return info_; }
    Result<client::ReadData> read(uint64_t offset, uint64_t length) override;
    Status confirm() override;

    const client::Attr& attributes() const { return version_; }
    Status copy_to(const OpenFile& target);  // requires: the object is larger than kInlineMax

private:
    struct Run {  // consecutive reads of one length
        uint64_t offset, length, count;
    };

    Status check_version();

    ObjectInfo info_;
    client::Attr version_;
    std::unique_ptr<OpenFile> file_;
    Buffer data_;            // instead
    bool may_grow_ = false;  // it has no stored ETag, which would vouch for the original bytes
    bool has_grown_ = false;
    std::vector<Run> runs_;
    uint64_t sum_ = 0;
};

}  // namespace lumeofs::s3::store
