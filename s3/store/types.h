// SPDX-License-Identifier: Apache-2.0
// The values and errors of the object store (store.h).
// Values; thread-compatible.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"

namespace lumeofs::s3::store {

inline constexpr size_t kKeyBytesMax = 1024;
inline constexpr uint32_t kPartsMax = 10'000;
inline constexpr uint64_t kPartBytesMin = uint64_t{5} << 20;  // except for the last part

// An error with an S3 meaning. All other errors keep the file system's code: acces, perm, rofs,
// dquot, nospc, timedout, io, again (the object or its directory kept changing), and so on.
enum class Fault : uint8_t {
    no_such_bucket,
    bucket_exists,  // and belongs to another user, or is not a directory
    bucket_owned,   // by the caller
    bucket_not_empty,
    invalid_bucket_name,
    no_such_key,
    key_too_long,
    invalid_key,   // it cannot be a path
    key_conflict,  // `a` beside `a/b`, or a link or device is in the way
    precondition_failed,
    no_such_upload,
    invalid_part,
    invalid_part_order,
    entity_too_small,
};
Status failure(Fault fault, std::string_view message);  // the message is the Status's text()
std::optional<Fault> fault_of(const Status& status);
// Fault::precondition_failed. The last word of its text is `header`.
Status unmet_condition(std::string_view header);

// Who, beside its owner, may read a new object. The numbers are stored with uploads.
enum class Visibility : uint8_t {
    inherited = 0,   // as for any new file, but nobody more than for the version before
    owner_only = 1,  // unless the directory has a default ACL
    everybody = 2,   // the write fails if a directory prevents that
};

// Kept in order. The names are in lower case.
using Headers = std::vector<std::pair<std::string, std::string>>;

// The stored header with the tags of an object. Unlike the metadata, it outlives a POSIX write.
inline constexpr const char* kTagsHeader = "x-amz-tagging";

struct BucketInfo {
    std::string name;
    int64_t created_ns = 0;
    bool may_list = true;  // only from find_bucket()
};

struct ObjectInfo {
    std::string key = {};
    uint64_t size = 0;
    int64_t modified_ns = 0;
    uint32_t uid = 0;
    std::string etag = {};  // without quotes, like every ETag here
    // These two are empty in listings. A POSIX write ends both, except for content-type and tags.
    // Anybody who may write the file can store any bytes here and in the ETag.
    Headers headers = {};
    std::vector<uint64_t> part_sizes = {};  // of a multipart object
};

// If-Match fails with Fault::no_such_key if there is no object.
struct Condition {
    std::optional<std::string> if_match = {};       // an ETag or "*"
    std::optional<std::string> if_none_match = {};  // the same
};

struct Removal {
    std::string key;
    Condition condition = {};
};

struct ListRequest {
    std::string prefix = {};
    std::string delimiter = {};  // any string; "" = none
    std::string after = {};      // only greater keys and common prefixes
    uint32_t limit = 1000;
};
struct ObjectList {
    std::vector<ObjectInfo> objects;
    std::vector<std::string> prefixes;
    bool is_truncated = false;
    std::string next;  // if truncated: `after` for the next page
};

struct UploadName {
    std::string bucket;
    std::string key;
    std::string id;
};
struct UploadInfo {
    std::string key = {};
    std::string id = {};
    int64_t started_ns = 0;
    uint32_t uid = 0;
    Headers headers = {};  // empty in listings
    Visibility visibility = Visibility::inherited;
};
struct UploadList {
    std::vector<UploadInfo> uploads;
    std::vector<std::string> prefixes;
    bool is_truncated = false;
    std::string next_key, next_id;
};

struct PartInfo {
    uint32_t number = 0;
    std::string etag = {};
    Headers headers = {};  // for its checksum; at most 256 bytes
    uint64_t size = 0;
    int64_t modified_ns = 0;
};
struct PartList {
    UploadInfo upload;
    std::vector<PartInfo> parts;
    bool is_truncated = false;
};

}  // namespace lumeofs::s3::store
