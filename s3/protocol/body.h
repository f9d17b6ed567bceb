// SPDX-License-Identifier: Apache-2.0
// Body: decodes a request's body, and checks its size, signature, Content-MD5 and checksum.
// Nothing that the sink has received may take effect until finish() has succeeded.
// Pure; thread-compatible.
#pragma once

#include <optional>
#include <string>

#include "s3/protocol/checksum.h"
#include "s3/protocol/chunked.h"

namespace lumeofs::s3 {

struct ContentSums {
    std::string etag;  // the MD5 in hexadecimal
    Checksum checksum;
};

struct SizeRange {
    uint64_t least = 0, most = 0;
};

class ContentHasher {
public:
    explicit ContentHasher(const ChecksumKind* kind);  // null: only the ETag
    const ChecksumKind* kind() const { return kind_; }
    void add(std::string_view data);
    ContentSums finish();

private:
    const ChecksumKind* kind_;
    Digest md5_{Algorithm::md5};
    std::optional<Digest> checksum_;
};

class Body {
public:
    // `payload` is that of the signature, and `expected` the checksum from the headers, if any.
    static Result<Body> open(const Request& request,
                             const std::string& payload,
                             const Signer& signer,
                             const Checksum& expected);

    // The file of a form. `request` has the form's fields as its headers.
    static Result<Body> of_form(const Request& request, SizeRange sizes);

    uint64_t size() const { return size_; }  // after decoding; of a form, the most
    // Before add(): computes this checksum even if the client sends none. `kind` may be null.
    Status require_checksum(const ChecksumKind* kind);
    Status add(std::string_view input, const Sink& sink);
    // Before add(): the caller will pass all that the sink receives to hash(), before finish().
    void defer_hashing() { is_hashing_deferred_ = true; }
    void hash(std::string_view data);  // may run beside add()
    Result<ContentSums> finish();

private:
    Body() = default;
    Status set_encoding(const Request& request, const std::string& payload, const Signer& signer);
    Status set_size(const Request& request);
    Status expect(const Request& request, const Checksum& checksum);

    uint64_t size_ = 0, received_ = 0, hashed_ = 0;
    std::optional<uint64_t> least_size_;  // of a form
    bool is_hashing_deferred_ = false;
    std::optional<ChunkedDecoder> chunks_;
    bool has_trailer_ = false;
    ContentHasher hasher_{nullptr};
    std::optional<Digest> sha256_;
    std::optional<std::string> expected_sha256_, expected_md5_, expected_checksum_;
};

}  // namespace lumeofs::s3
