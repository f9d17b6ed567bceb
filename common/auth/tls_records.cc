// SPDX-License-Identifier: Apache-2.0
#include "common/auth/tls_records.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>

#include <algorithm>
#include <string>

#include "common/base/assert.h"

namespace lumeofs::auth {
namespace {

constexpr uint8_t kAlertRecord = 21, kHandshakeRecord = 22, kDataRecord = 23;
// Type 24 and a length of one byte, which says whether the receiver is to update its key too.
constexpr std::array<uint8_t, 5> kKeyUpdate = {24, 0, 0, 1, 0};

Status record_error(const char* reason) {
    ERR_clear_error();
    return Status(Errc::protocol, std::string("TLS: ") + reason);
}

// HKDF-Expand-Label with an empty context.
void expand_label(const Secret& secret, std::string label, MutableView out) {
    static EVP_KDF* const kdf = EVP_KDF_fetch(nullptr, OSSL_KDF_NAME_TLS1_3_KDF, nullptr);
    LFS_ASSERT(kdf != nullptr);
    const std::unique_ptr<EVP_KDF_CTX, void (*)(EVP_KDF_CTX*)> context(EVP_KDF_CTX_new(kdf),
                                                                       EVP_KDF_CTX_free);
    int mode = EVP_KDF_HKDF_MODE_EXPAND_ONLY;
    std::string digest = "SHA256", prefix = "tls13 ";
    const OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_int(OSSL_KDF_PARAM_MODE, &mode),
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest.data(), 0),
        OSSL_PARAM_construct_octet_string(
            OSSL_KDF_PARAM_KEY, const_cast<uint8_t*>(secret.bytes().data()), Secret::kBytes),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_PREFIX, prefix.data(), prefix.size()),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_LABEL, label.data(), label.size()),
        OSSL_PARAM_construct_end()};
    LFS_ASSERT(context && EVP_KDF_derive(context.get(), out.data(), out.size(), parameters) == 1);
}

// True when `into` is full.
bool collect(View* from, MutableView into, size_t* count) {
    const size_t step = std::min(from->size(), into.size() - *count);
    std::copy_n(from->data(), step, into.data() + *count);
    *from = from->subspan(step);
    *count += step;
    return *count == into.size();
}

// From byte `at` of all places to the end of the place that has it.
MutableView place_at(std::span<const MutableView> places, size_t at) {
    for (; !places.empty() && at >= places.front().size(); places = places.subspan(1))
        at -= places.front().size();
    LFS_ASSERT(!places.empty());
    return places.front().subspan(at);
}

}  // namespace

// --- TrafficKey

TrafficKey::TrafficKey(const evp_cipher_st* cipher, const Secret& secret, bool encrypts)
    : context_(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free), secret_(secret) {
    LFS_ASSERT(context_ &&
               EVP_CipherInit_ex(context_.get(), cipher, nullptr, nullptr, nullptr, encrypts) == 1);
    derive();
}

void TrafficKey::derive() {
    std::array<uint8_t, EVP_MAX_KEY_LENGTH> key{};
    const auto key_bytes = static_cast<size_t>(EVP_CIPHER_CTX_get_key_length(context_.get()));
    expand_label(secret_, "key", MutableView(key).first(key_bytes));
    expand_label(secret_, "iv", iv_);
    LFS_ASSERT(EVP_CipherInit_ex(context_.get(), nullptr, nullptr, key.data(), nullptr, -1) == 1);
    OPENSSL_cleanse(key.data(), key.size());
    sequence_ = 0;
}

void TrafficKey::update() {
    std::array<uint8_t, Secret::kBytes> next{};
    expand_label(secret_, "traffic upd", next);
    secret_ = Secret(next);
    OPENSSL_cleanse(next.data(), next.size());
    derive();
}

bool TrafficKey::begin_record(View header) {
    auto nonce = iv_;
    for (size_t i = 0; i < sizeof sequence_; ++i)
        nonce[nonce.size() - 1 - i] ^= static_cast<uint8_t>(sequence_ >> (8 * i));
    ++sequence_;
    return EVP_CipherInit_ex(context_.get(), nullptr, nullptr, nullptr, nonce.data(), -1) == 1 &&
           transform(header, nullptr);
}

bool TrafficKey::transform(View from, uint8_t* to) {
    int count = 0;
    const auto size = static_cast<int>(from.size());
    return EVP_CipherUpdate(context_.get(), to, &count, from.data(), size) == 1 && count == size;
}

bool TrafficKey::finish_sealing(uint8_t* tag) {
    int count = 0;
    return EVP_CipherFinal_ex(context_.get(), tag, &count) == 1 &&
           EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_GET_TAG, kRecordTagBytes, tag) == 1;
}

bool TrafficKey::finish_opening(uint8_t* tag) {
    int count = 0;
    return EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_SET_TAG, kRecordTagBytes, tag) == 1 &&
           EVP_CipherFinal_ex(context_.get(), tag, &count) == 1;
}

// --- RecordSealer

size_t RecordSealer::room_for(size_t plain_bytes) {
    return plain_bytes + (plain_bytes / kRecordBytes + 2) * kRecordOverhead + kKeyUpdate.size();
}

bool RecordSealer::add_record(uint8_t type, View content, uint8_t** out) {
    const size_t length = content.size() + 1 + kRecordTagBytes;
    const std::array<uint8_t, kRecordHeaderBytes> header = {
        kDataRecord, 3, 3, static_cast<uint8_t>(length >> 8), static_cast<uint8_t>(length)};
    uint8_t* const inner = std::ranges::copy(header, *out).out;
    *out = inner + length;
    return key_.begin_record(header) && key_.transform(content, inner) &&
           key_.transform({&type, 1}, inner + content.size()) &&
           key_.finish_sealing(inner + content.size() + 1);
}

Result<size_t> RecordSealer::seal(View plain, MutableView out, bool update_key) {
    LFS_ASSERT(out.size() >= room_for(plain.size()));
    uint8_t* end = out.data();
    bool sealed = true;
    if (update_key || key_.records() >= records_per_key_) {
        sealed = add_record(kHandshakeRecord, kKeyUpdate, &end);
        key_.update();
    }
    while (sealed && !plain.empty()) {
        const View content = plain.first(std::min(plain.size(), kRecordBytes));
        sealed = add_record(kDataRecord, content, &end);
        plain = plain.subspan(content.size());
    }
    if (!sealed) return record_error("cannot encrypt any more data");
    return static_cast<size_t>(end - out.data());
}

// --- RecordOpener

Status RecordOpener::begin_record() {
    const size_t length = size_t{header_[3]} << 8 | header_[4];
    if (header_[0] != kDataRecord) return record_error("a record is not encrypted");
    if (length <= kRecordTagBytes || length > kRecordBytes + 1 + kRecordTagBytes)
        return record_error("a record has an invalid length");
    inner_bytes_ = length - kRecordTagBytes;
    inner_count_ = tag_count_ = 0;
    return key_.begin_record(header_) ? ok_status() : record_error("cannot decrypt");
}

Status RecordOpener::decrypt(View* sealed, std::span<const MutableView> places) {
    while (!sealed->empty() && inner_count_ < inner_bytes_) {
        const size_t before_last = inner_bytes_ - 1 - inner_count_;
        const MutableView place =
            before_last == 0 ? MutableView(&last_byte_, 1) : place_at(places, inner_count_);
        const size_t step =
            std::min({sealed->size(), place.size(), std::max<size_t>(before_last, 1)});
        if (!key_.transform(sealed->first(step), place.data()))
            return record_error("cannot decrypt");
        *sealed = sealed->subspan(step);
        inner_count_ += step;
    }
    return ok_status();
}

Result<size_t> RecordOpener::end_record(std::span<const MutableView> places) {
    header_count_ = 0;
    if (!key_.finish_opening(tag_.data())) return record_error("a record is not authentic");
    size_t content_bytes = inner_bytes_ - 1;
    uint8_t type = last_byte_;
    while (type == 0 && content_bytes > 0) type = place_at(places, --content_bytes)[0];  // padding
    if (type == kDataRecord) return content_bytes;
    if (type == kAlertRecord) return record_error("the peer has sent an alert");
    auto message = kKeyUpdate;
    const bool may_be_update = type == kHandshakeRecord && content_bytes == message.size();
    for (size_t i = 0; may_be_update && i < message.size(); ++i)
        message[i] = place_at(places, i)[0];
    const uint8_t request = std::exchange(message.back(), 0);
    if (!may_be_update || message != kKeyUpdate || request > 1)
        return record_error("an unexpected message");
    update_requested_ |= request == 1;
    key_.update();
    return size_t{0};
}

Result<size_t> RecordOpener::open(View* sealed, std::span<const MutableView> places) {
    while (!sealed->empty()) {
        if (header_count_ < header_.size()) {
            if (!collect(sealed, header_, &header_count_)) break;
            LFS_TRY(begin_record());
        }
        LFS_TRY(decrypt(sealed, places));
        if (inner_count_ < inner_bytes_ || !collect(sealed, tag_, &tag_count_)) break;
        LFS_ASSIGN(const size_t count, end_record(places));
        if (count > 0) return count;
    }
    return size_t{0};
}

}  // namespace lumeofs::auth
