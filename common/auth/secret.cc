// SPDX-License-Identifier: Apache-2.0
#include "common/auth/secret.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>

#include <algorithm>

#include "common/base/assert.h"

namespace lumeofs::auth {
namespace {

// At exit OpenSSL would free what other threads still use. Only its first call can forbid that.
const bool kOpenSslStarted = OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr) == 1;

EVP_MAC_CTX* new_hmac() {
    static EVP_MAC* const hmac = EVP_MAC_fetch(nullptr, "HMAC", nullptr);
    LFS_ASSERT(kOpenSslStarted && hmac != nullptr);
    return EVP_MAC_CTX_new(hmac);
}

bool same_bytes(View one, View other) {
    return one.size() == other.size() && CRYPTO_memcmp(one.data(), other.data(), one.size()) == 0;
}

}  // namespace

void fill_randomly(MutableView bytes) {
    LFS_ASSERT(RAND_bytes(bytes.data(), static_cast<int>(bytes.size())) == 1);
}

Secret::Secret(View bytes) {
    LFS_ASSERT(bytes.size() == kBytes);
    std::ranges::copy(bytes, bytes_.begin());
}

Secret::~Secret() { OPENSSL_cleanse(bytes_.data(), bytes_.size()); }

Secret Secret::random() {
    Secret secret;
    fill_randomly(secret.bytes_);
    return secret;
}

// A secret is uniform already, and needs no extraction.
Secret Secret::derive(std::string_view use, View context) const {
    Bytes info(use.begin(), use.end());
    info.push_back(0);
    info.insert(info.end(), context.begin(), context.end());
    char hash[] = "SHA256", mode[] = "EXPAND_ONLY";
    Secret derived = *this;
    const OSSL_PARAM with[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, hash, 0),
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_MODE, mode, 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, derived.bytes_.data(), kBytes),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, info.data(), info.size()),
        OSSL_PARAM_construct_end()};
    static EVP_KDF* const hkdf = EVP_KDF_fetch(nullptr, "HKDF", nullptr);
    const std::unique_ptr<EVP_KDF_CTX, void (*)(EVP_KDF_CTX*)> kdf(EVP_KDF_CTX_new(hkdf),
                                                                   EVP_KDF_CTX_free);
    LFS_ASSERT(kdf && EVP_KDF_CTX_set_params(kdf.get(), with) == 1 &&
               EVP_KDF_derive(kdf.get(), derived.bytes_.data(), kBytes, nullptr) == 1);
    return derived;
}

bool Secret::operator==(const Secret& other) const { return same_bytes(bytes_, other.bytes_); }

Signer::Signer(const Secret& secret) : context_(new_hmac(), EVP_MAC_CTX_free) {
    char hash[] = "SHA256";
    const OSSL_PARAM with[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, hash, 0),
                               OSSL_PARAM_construct_end()};
    LFS_ASSERT(context_ &&
               EVP_MAC_init(context_.get(), secret.bytes().data(), Secret::kBytes, with) == 1);
}

void Signer::digest(View message, std::array<uint8_t, Secret::kBytes>* out) {
    size_t length = 0;
    LFS_ASSERT(EVP_MAC_init(context_.get(), nullptr, 0, nullptr) == 1 &&
               EVP_MAC_update(context_.get(), message.data(), message.size()) == 1 &&
               EVP_MAC_final(context_.get(), out->data(), &length, out->size()) == 1);
}

Signature Signer::sign(View message) {
    std::array<uint8_t, Secret::kBytes> whole;
    digest(message, &whole);
    Signature signature;
    std::copy_n(whole.begin(), signature.size(), signature.begin());
    return signature;
}

bool Signer::has_signed(View message, View signature) {
    return same_bytes(sign(message), signature);
}

}  // namespace lumeofs::auth
