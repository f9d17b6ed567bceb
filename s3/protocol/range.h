// SPDX-License-Identifier: Apache-2.0
// Byte ranges of reads and of part copies. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "s3/protocol/error.h"

namespace lumeofs::s3 {

struct ByteRange {
    uint64_t offset = 0, length = 0;
};

// Nothing means the whole object: HTTP ignores a malformed Range, and S3 one with several ranges.
Result<std::optional<ByteRange>> parse_range(std::string_view text, uint64_t object_size);
// Only "bytes=FIRST-LAST" within the object, or "" for all of it.
Result<ByteRange> parse_copy_range(std::string_view text, uint64_t object_size);

}  // namespace lumeofs::s3
