// SPDX-License-Identifier: Apache-2.0
// A multipart upload is the directory BUCKET/.lumeofs-upload-s3-ID, labelled with key and headers:
//
//   data        a file of equal slots, one for each part number, which usually becomes the object
//   part-00001  a claim of the slot, the record of a part in the slot, or the part itself
//
// Invariants:
// - Only the creator of a part's first entry writes its slot, and only until it replaces or removes
//   that claim. So a repeated or broken upload of a part never changes an acknowledged one.
// - `data` becomes the object only if every entry is a finished slot of the object, and the
//   directory has not changed since they were read. A writer checks after its claim that `data` is
//   still there. So nobody writes a slot of a published object.
// - Those who could read the finished object can read the upload, so that it does not fail their
//   backups; nobody else can. Only its owner and root can use it.
// Blocking; thread-compatible.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "s3/store/key_path.h"

namespace lumeofs::s3::store {

inline constexpr const char* kUploadDataName = "data";

Status missing_upload();
std::string part_file_name(uint32_t number);
// Hides the upload, and then removes its files without the trash. Errc::noent: it has ended.
Status end_upload(const Connection& fs, InodeId bucket, const FoundEntry& directory);

struct StoredPart {
    PartInfo info;
    FoundEntry entry;
    InodeId data = {};  // 0: the part is in its own file
    uint64_t offset = 0;
    uint32_t widest_mode = 0777;  // of the object, because of the source of this part
};
struct StoredParts {
    std::map<uint32_t, StoredPart> finished;
    size_t claims = 0;               // and parts whose slots are gone, as in a copy of the bucket
    std::optional<FoundEntry> data;  // if a finished part is in a slot
};

struct Upload {
    static Result<Upload> find(const Connection& fs, const UploadName& name);

    // The parts after `after`, until there are at least `count`.
    Result<StoredParts> read_parts(uint32_t after, size_t count) const;
    Result<std::optional<FoundEntry>> find_data() const;

    Connection fs;
    InodeId bucket;
    FoundEntry directory;
    UploadInfo info;
};

}  // namespace lumeofs::s3::store
