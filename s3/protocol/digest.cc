// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/digest.h"

#include <isa-l/crc.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <utility>

#include "common/base/assert.h"
#include "common/base/bytes.h"

namespace lumeofs::s3 {
namespace {

// Arithmetic modulo a CRC's polynomial. It is reflected: the highest bit stands for x^0.
struct Polynomial {
    uint64_t bits;
    unsigned width;

    constexpr uint64_t one() const { return uint64_t{1} << (width - 1); }
    constexpr uint64_t times_x(uint64_t value) const { return (value >> 1) ^ (value & 1) * bits; }
    constexpr uint64_t times(uint64_t left, uint64_t right) const {
        uint64_t product = 0;
        for (uint64_t term = one(); term != 0; term >>= 1, right = times_x(right)) {
            if ((left & term) != 0) product ^= right;
        }
        return product;
    }
};

constexpr Polynomial kCrc32{0xedb88320, 32}, kCrc32c{0x82f63b78, 32};
constexpr Polynomial kCrc64Nvme{0x9a6c9329ac4bc9b5, 64};

Polynomial polynomial_of(Algorithm algorithm) {
    if (algorithm == Algorithm::crc64nvme) return kCrc64Nvme;
    return algorithm == Algorithm::crc32 ? kCrc32 : kCrc32c;
}

// [n][byte]: the remainder of that byte followed by n zero bytes.
constexpr auto kCrc64Tables = [] {
    std::array<std::array<uint64_t, 256>, 8> tables{};
    for (size_t byte = 0; byte < 256; ++byte) {
        uint64_t value = byte;
        for (auto& table : tables) {
            for (int bit = 0; bit < 8; ++bit) value = kCrc64Nvme.times_x(value);
            table[byte] = value;
        }
    }
    return tables;
}();

// Debian 12's ISA-L lacks this polynomial.
uint64_t crc64_nvme(uint64_t crc, View bytes) {
    crc = ~crc;
    for (; bytes.size() >= 8; bytes = bytes.subspan(8)) {
        const uint64_t word = std::exchange(crc, 0) ^ get_le<uint64_t>(bytes.data());
#pragma GCC unroll 8
        for (size_t i = 0; i < 8; ++i) crc ^= kCrc64Tables[7 - i][(word >> (8 * i)) & 0xff];
    }
    for (const uint8_t byte : bytes) crc = (crc >> 8) ^ kCrc64Tables[0][(crc ^ byte) & 0xff];
    return ~crc;
}

std::string crc_bytes(Algorithm algorithm, uint64_t crc) {
    std::string bytes;
    for (unsigned left = polynomial_of(algorithm).width; left > 0; left -= 8)
        bytes += static_cast<char>(crc >> (left - 8));
    return bytes;
}

uint64_t crc_value(std::string_view bytes) {
    uint64_t crc = 0;
    for (const uint8_t byte : as_view(bytes)) crc = crc << 8 | byte;
    return crc;
}

// A look-up in OpenSSL costs more than hashing a small message.
const EVP_MD* hash_function(Algorithm algorithm) {
    static const EVP_MD* const functions[] = {EVP_MD_fetch(nullptr, "MD5", "-fips"),
                                              EVP_MD_fetch(nullptr, "SHA1", nullptr),
                                              EVP_MD_fetch(nullptr, "SHA256", nullptr),
                                              EVP_MD_fetch(nullptr, "SHA512", nullptr)};
    return functions[static_cast<size_t>(algorithm)];
}

}  // namespace

Digest::Digest(Algorithm algorithm)
    : algorithm_(algorithm),
      hash_(is_crc(algorithm) ? nullptr : EVP_MD_CTX_new(), EVP_MD_CTX_free) {
    if (is_crc(algorithm)) return;
    LFS_ASSERT(hash_ && EVP_DigestInit_ex(hash_.get(), hash_function(algorithm), nullptr) == 1);
}

void Digest::add(std::string_view bytes) {
    const View data = as_view(bytes);
    const auto crc32 = static_cast<uint32_t>(crc_);
    if (hash_) {
        EVP_DigestUpdate(hash_.get(), data.data(), data.size());
    } else if (algorithm_ == Algorithm::crc32) {
        crc_ = crc32_gzip_refl(crc32, data.data(), data.size());
    } else if (algorithm_ == Algorithm::crc32c) {
        crc_ =
            ~crc32_iscsi(const_cast<uint8_t*>(data.data()), static_cast<int>(data.size()), ~crc32);
    } else {
        crc_ = crc64_nvme(crc_, data);
    }
}

std::string Digest::finish() {
    if (!hash_) return crc_bytes(algorithm_, std::exchange(crc_, 0));
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    LFS_ASSERT(EVP_DigestFinal_ex(hash_.get(), digest, &size) == 1);
    LFS_ASSERT(EVP_DigestInit_ex(hash_.get(), nullptr, nullptr) == 1);
    return {digest, digest + size};
}

std::string digest_of(Algorithm algorithm, std::string_view bytes) {
    Digest digest(algorithm);
    digest.add(bytes);
    return digest.finish();
}

std::string hmac(Algorithm hash, std::string_view key, std::string_view message) {
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    const uint8_t* result = HMAC(hash_function(hash),
                                 key.data(),
                                 static_cast<int>(key.size()),
                                 as_view(message).data(),
                                 message.size(),
                                 digest,
                                 &size);
    LFS_ASSERT(result != nullptr);
    return {digest, digest + size};
}

bool equal_in_constant_time(std::string_view left, std::string_view right) {
    return left.size() == right.size() &&
           CRYPTO_memcmp(left.data(), right.data(), left.size()) == 0;
}

bool is_crc(Algorithm algorithm) { return algorithm >= Algorithm::crc32; }

// first * x^(8 * second_bytes) + second
std::string join_crcs(Algorithm algorithm,
                      std::string_view first,
                      std::string_view second,
                      uint64_t second_bytes) {
    const Polynomial polynomial = polynomial_of(algorithm);
    uint64_t crc = crc_value(first);
    for (uint64_t power = polynomial.one() >> 8; second_bytes != 0; second_bytes >>= 1) {
        if ((second_bytes & 1) != 0) crc = polynomial.times(crc, power);
        power = polynomial.times(power, power);
    }
    return crc_bytes(algorithm, crc ^ crc_value(second));
}

}  // namespace lumeofs::s3
