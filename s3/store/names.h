// SPDX-License-Identifier: Apache-2.0
// The bucket names and keys that can be paths. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "s3/store/types.h"

namespace lumeofs::s3::store {

// Of the directory of a multipart upload, in its bucket.
inline constexpr std::string_view kUploadPrefix = ".lumeofs-upload-s3-";

// Snapshots, control files and unfinished uploads.
bool is_reserved_name(std::string_view name);
// A directory that was made through a mount may have a name that check_new_bucket() refuses.
bool is_bucket_name(std::string_view name);
Status check_new_bucket(const std::string& name);
// The names between the slashes. One final slash is allowed.
Result<std::vector<std::string>> split_key(std::string_view key);
// The start of `key` up to and including the first delimiter after the prefix, or "".
std::string common_prefix(const std::string& key, const ListRequest& request);

}  // namespace lumeofs::s3::store
