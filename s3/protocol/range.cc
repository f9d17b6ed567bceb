// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/range.h"

#include <algorithm>
#include <string>

#include "common/base/words.h"
#include "s3/protocol/encoding.h"

namespace lumeofs::s3 {
namespace {

struct Bounds {
    std::optional<uint64_t> first, last;  // both absent: malformed
};

Bounds parse_bounds(std::string_view text) {
    const auto [unit, range] = cut(text, '=');
    const auto [first, last] = cut(range, '-');
    const Bounds bounds{parse_number(first), parse_number(last)};
    const bool is_valid = unit == "bytes" && first != range && (bounds.first || first.empty()) &&
                          (bounds.last || last.empty()) &&
                          bounds.first.value_or(0) <= bounds.last.value_or(UINT64_MAX);
    return is_valid ? bounds : Bounds();
}

Status unsatisfiable(uint64_t object_size) {
    return error(Code::invalid_range,
                 "the range is outside the object's " + std::to_string(object_size) + " bytes");
}

}  // namespace

Result<std::optional<ByteRange>> parse_range(std::string_view text, uint64_t object_size) {
    const auto [first, last] = parse_bounds(text);
    if (!first && !last) return std::optional<ByteRange>();
    const uint64_t offset = first ? *first : object_size - std::min(*last, object_size);
    if (offset >= object_size) return unsatisfiable(object_size);
    const uint64_t end = first && last ? std::min(*last, object_size - 1) + 1 : object_size;
    return std::optional(ByteRange{offset, end - offset});
}

Result<ByteRange> parse_copy_range(std::string_view text, uint64_t object_size) {
    if (text.empty()) return ByteRange{0, object_size};
    const auto [first, last] = parse_bounds(text);
    if (!first || !last)
        return error(Code::invalid_argument, "x-amz-copy-source-range must be bytes=FIRST-LAST");
    if (*last >= object_size) return unsatisfiable(object_size);
    return ByteRange{*first, *last - *first + 1};
}

}  // namespace lumeofs::s3
