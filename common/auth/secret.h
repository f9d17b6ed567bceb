// SPDX-License-Identifier: Apache-2.0
// Secret: 32 bytes that nobody can guess, and the two things that are made of one: further secrets
// (HKDF-Expand with SHA-256), and signatures (HMAC-SHA-256, cut to 16 bytes).
//
// A secret has no way into a log: fmt cannot print it. Its memory is wiped when it goes.
// Comparisons take constant time. Thread-compatible.
#pragma once

#include <array>
#include <memory>
#include <string_view>

#include "common/base/bytes.h"

struct evp_mac_ctx_st;

namespace lumeofs::auth {

// From OpenSSL's generator: no seed repeats it.
void fill_randomly(MutableView bytes);

class Secret {
public:
    static constexpr size_t kBytes = 32;

    explicit Secret(View bytes);  // requires kBytes of them
    Secret(const Secret&) = default;
    Secret& operator=(const Secret&) = default;
    ~Secret();
    static Secret random();

    // Another `use` or `context` gives a secret that tells nothing of this one, or of the others.
    Secret derive(std::string_view use, View context = {}) const;
    View bytes() const { return bytes_; }
    bool operator==(const Secret& other) const;

private:
    Secret() = default;

    std::array<uint8_t, kBytes> bytes_{};
};

using Signature = std::array<uint8_t, 16>;

// Making one costs several signatures.
class Signer {
public:
    explicit Signer(const Secret& secret);

    Signature sign(View message);
    bool has_signed(View message, View signature);

private:
    void digest(View message, std::array<uint8_t, Secret::kBytes>* out);

    std::unique_ptr<evp_mac_ctx_st, void (*)(evp_mac_ctx_st*)> context_;
};

// Numbers of fixed length, one behind the other: two lists of the same types differ in their bytes.
template <typename... Numbers>
Bytes packed(Numbers... numbers) {
    Bytes bytes((sizeof(Numbers) + ...));
    uint8_t* at = bytes.data();
    ((put_le(at, numbers), at += sizeof(Numbers)), ...);
    return bytes;
}

}  // namespace lumeofs::auth
