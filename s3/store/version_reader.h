// SPDX-License-Identifier: Apache-2.0
// VersionReader: reads one version of a file, up to the size that it had at the start.
//
// It fails once a POSIX writer has made any change other than an append.
// Blocking; thread-compatible.
#pragma once

#include "common/base/inode_flags.h"
#include "s3/store/key_path.h"
#include "s3/store/store.h"

namespace lumeofs::s3::store {

class VersionReader final : public ObjectReader {
public:
    static Result<std::unique_ptr<ObjectReader>> open(const Connection& fs, KeyPath& path);

    const ObjectInfo& info() const override { return info_; }
    Result<client::ReadData> read(uint64_t offset, uint64_t length) override;

    const Lineage& lineage() const { return lineage_; }
    // A copy would either lack the mark of lost data, or could not get its name.
    Status check_copyable() const {
        if ((lineage_.back().flags & InodeFlags::kLostData) == 0) return ok_status();
        return Status(Errc::io, "The source has lost data. Write it again, or touch it.");
    }
    // Requires: the object is larger than kInlineMax.
    Status copy_to(const OpenFile& target) const;

private:
    Status check_version() const;

    ObjectInfo info_;
    Lineage lineage_;
    std::unique_ptr<OpenFile> file_;
    Buffer data_;  // instead
};

}  // namespace lumeofs::s3::store
