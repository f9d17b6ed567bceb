// SPDX-License-Identifier: Apache-2.0
// The optional checksums of objects and parts (x-amz-checksum-*), and their names. Pure.
#pragma once

#include <optional>
#include <string>

#include "s3/protocol/digest.h"
#include "s3/protocol/request.h"

namespace lumeofs::s3 {

struct ChecksumKind {
    Algorithm algorithm;
    const char* name;
    const char* header;
    const char* element;
};

inline constexpr ChecksumKind kChecksumKinds[] = {
    {Algorithm::crc32, "CRC32", "x-amz-checksum-crc32", "ChecksumCRC32"},
    {Algorithm::crc32c, "CRC32C", "x-amz-checksum-crc32c", "ChecksumCRC32C"},
    {Algorithm::crc64nvme, "CRC64NVME", "x-amz-checksum-crc64nvme", "ChecksumCRC64NVME"},
    {Algorithm::sha1, "SHA1", "x-amz-checksum-sha1", "ChecksumSHA1"},
    {Algorithm::sha256, "SHA256", "x-amz-checksum-sha256", "ChecksumSHA256"},
    {Algorithm::sha512, "SHA512", "x-amz-checksum-sha512", "ChecksumSHA512"},
    {Algorithm::md5, "MD5", "x-amz-checksum-md5", "ChecksumMD5"},
};
inline constexpr const char* kChecksumAlgorithmHeader = "x-amz-checksum-algorithm";
inline constexpr const char* kChecksumTypeHeader = "x-amz-checksum-type";
// Only stored: the checksums of the parts of an object, separated by commas.
inline constexpr const char* kPartChecksumsHeader = "x-amz-checksum-parts";
inline constexpr const char* kFullObject = "FULL_OBJECT";
inline constexpr const char* kComposite = "COMPOSITE";

struct Checksum {
    const ChecksumKind* kind = nullptr;  // null: there is none
    std::string value = {};              // Base64; a composite one ends with "-PARTS"

    Fields as_headers() const { return kind ? Fields{{kind->header, value}} : Fields(); }
    const char* type() const { return value.find('-') == value.npos ? kFullObject : kComposite; }
};

// By its name or its header, in any case. Null for "".
Result<const ChecksumKind*> find_checksum_kind(std::string_view name);
// Fails if there are several.
Result<Checksum> checksum_in(const Fields& headers);

}  // namespace lumeofs::s3
