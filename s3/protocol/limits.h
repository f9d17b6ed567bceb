// SPDX-License-Identifier: Apache-2.0
// The limits of a request. docs/S3.md states them.
#pragma once

#include <cstddef>
#include <cstdint>

namespace lumeofs::s3 {

inline constexpr size_t kHeaderSectionBytesMax = 24 * 1024;  // with the URI
inline constexpr size_t kHeadersMax = 256;
inline constexpr size_t kUserMetadataBytesMax = 2 * 1024;   // names without x-amz-meta-, and values
inline constexpr size_t kMetadataBytesMax = 8 * 1024;       // all stored headers
inline constexpr size_t kPartChecksumsBytesMax = 4 * 1024;  // more are not stored
inline constexpr size_t kXmlBytesMax = 4 << 20;
inline constexpr size_t kOtherBodyBytesMax = 64 * 1024;  // neither data nor a list
inline constexpr size_t kXmlElementsMax = 50'000;
inline constexpr size_t kXmlDepthMax = 8;
inline constexpr size_t kChunkLineBytesMax = 256;
inline constexpr size_t kFormTextBytesMax = 20 * 1024;  // all of a form but its file
inline constexpr size_t kTagsMax = 10;
inline constexpr size_t kTagKeyCharactersMax = 128, kTagValueCharactersMax = 256;
inline constexpr uint32_t kPageItemsMax = 1'000;  // of a listing or a bulk deletion
inline constexpr uint64_t kBodyBytesMax = uint64_t{5} << 30;
inline constexpr int64_t kClockSkewSecondsMax = 15 * 60;
inline constexpr uint64_t kPresignedSecondsMax = 7 * 24 * 3600;

}  // namespace lumeofs::s3
