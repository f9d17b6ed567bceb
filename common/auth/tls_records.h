// SPDX-License-Identifier: Apache-2.0
// The records of TLS 1.3 after the handshake (RFC 8446, sections 5 and 7), with OpenSSL's ciphers.
//
// libssl copies each record twice on either side, and ties both directions to one thread. These
// classes encrypt from the caller's bytes and decrypt into the caller's buffers, and share nothing.
// The peer may be libssl. After an error an object is of no use. Thread-compatible.
#pragma once

#include <array>
#include <memory>
#include <span>
#include <utility>

#include "common/auth/secret.h"
#include "common/base/result.h"

struct evp_cipher_st;
struct evp_cipher_ctx_st;

namespace lumeofs::auth {

inline constexpr size_t kRecordBytes = 16 * 1024;  // of content, at most
inline constexpr size_t kRecordHeaderBytes = 5, kRecordTagBytes = 16;
// With the content type.
inline constexpr size_t kRecordOverhead = kRecordHeaderBytes + 1 + kRecordTagBytes;

// The key and the sequence number of one direction. The cipher suite's hash is SHA-256.
class TrafficKey {
public:
    TrafficKey(const evp_cipher_st* cipher, const Secret& secret, bool encrypts);

    bool begin_record(View header);
    bool transform(View from, uint8_t* to);
    bool finish_sealing(uint8_t* tag);
    bool finish_opening(uint8_t* tag);  // false: the record is not authentic
    void update();                      // to the next generation
    uint64_t records() const { return sequence_; }

private:
    void derive();

    std::unique_ptr<evp_cipher_ctx_st, void (*)(evp_cipher_ctx_st*)> context_;
    Secret secret_;
    std::array<uint8_t, 12> iv_{};
    uint64_t sequence_ = 0;
};

class RecordSealer {
public:
    RecordSealer(const evp_cipher_st* cipher, const Secret& secret, uint64_t records_per_key)
        : key_(cipher, secret, true), records_per_key_(records_per_key) {}

    static size_t room_for(size_t plain_bytes);  // including a key update
    // Returns the number of bytes written. Requires: out.size() >= room_for(plain.size()).
    Result<size_t> seal(View plain, MutableView out, bool update_key);

private:
    bool add_record(uint8_t type, View content, uint8_t** out);

    TrafficKey key_;
    const uint64_t records_per_key_;
};

class RecordOpener {
public:
    RecordOpener(const evp_cipher_st* cipher, const Secret& secret) : key_(cipher, secret, false) {}

    // Consumes `sealed` up to the end of the next record with data, and returns how many verified
    // bytes `places` now begin with. 0: more must come; the places hold unverified bytes, and the
    // next call must get the same ones. Requires: they have room for kRecordBytes together.
    Result<size_t> open(View* sealed, std::span<const MutableView> places);
    // Once after each time that the peer has asked us to update our key.
    bool take_update_request() { return std::exchange(update_requested_, false); }

private:
    Status begin_record();
    Status decrypt(View* sealed, std::span<const MutableView> places);
    Result<size_t> end_record(std::span<const MutableView> places);

    TrafficKey key_;
    std::array<uint8_t, kRecordHeaderBytes> header_{};
    std::array<uint8_t, kRecordTagBytes> tag_{};
    size_t header_count_ = 0;
    size_t inner_bytes_ = 0;  // content, its type and padding
    size_t inner_count_ = 0;
    size_t tag_count_ = 0;
    uint8_t last_byte_ = 0;  // of the inner bytes; it is never content
    bool update_requested_ = false;
};

}  // namespace lumeofs::auth
