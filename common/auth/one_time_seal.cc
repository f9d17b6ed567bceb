// SPDX-License-Identifier: Apache-2.0
#include "common/auth/one_time_seal.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>

#include "common/auth/secret.h"

namespace lumeofs::auth {
namespace {

constexpr size_t kSealKeyBytes = 32, kSealTagBytes = 16;

bool poly1305(const uint8_t* key, View data, uint8_t* tag) {
    if (EVP_Q_mac(nullptr,
                  "POLY1305",
                  nullptr,
                  nullptr,
                  nullptr,
                  key,
                  kSealKeyBytes,
                  data.data(),
                  data.size(),
                  tag,
                  kSealTagBytes,
                  nullptr))
        return true;
    ERR_clear_error();
    return false;
}

}  // namespace

Bytes one_time_seal(View data) {
    Bytes seal(kSealKeyBytes + kSealTagBytes);
    fill_randomly(MutableView(seal).first(kSealKeyBytes));
    return poly1305(seal.data(), data, &seal[kSealKeyBytes]) ? seal : Bytes();
}

bool fits_seal(View data, View seal) {
    std::array<uint8_t, kSealTagBytes> tag{};
    return seal.size() == kSealKeyBytes + kSealTagBytes &&
           poly1305(seal.data(), data, tag.data()) &&
           CRYPTO_memcmp(tag.data(), &seal[kSealKeyBytes], tag.size()) == 0;
}

}  // namespace lumeofs::auth
