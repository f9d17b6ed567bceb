// SPDX-License-Identifier: Apache-2.0
// The hashes and checksums of S3. A digest is a string of raw bytes; that of a CRC is big-endian.
// Pure; thread-compatible.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

struct evp_md_ctx_st;

namespace lumeofs::s3 {

enum class Algorithm : uint8_t { md5, sha1, sha256, sha512, crc32, crc32c, crc64nvme };

class Digest {
public:
    explicit Digest(Algorithm algorithm);
    void add(std::string_view bytes);
    std::string finish();  // and starts again

private:
    Algorithm algorithm_;
    std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> hash_;  // null for a CRC
    uint64_t crc_ = 0;
};

std::string digest_of(Algorithm algorithm, std::string_view bytes);
std::string hmac(Algorithm hash, std::string_view key, std::string_view message);
bool equal_in_constant_time(std::string_view left, std::string_view right);

bool is_crc(Algorithm algorithm);
// The CRC of two adjacent pieces of data, from the CRC of each.
std::string join_crcs(Algorithm algorithm,
                      std::string_view first,
                      std::string_view second,
                      uint64_t second_bytes);

}  // namespace lumeofs::s3
