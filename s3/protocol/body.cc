// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/body.h"

#include <fmt/format.h>

#include "common/base/text.h"
#include "common/base/words.h"
#include "s3/protocol/encoding.h"

namespace lumeofs::s3 {

ContentHasher::ContentHasher(const ChecksumKind* kind) : kind_(kind) {
    if (kind) checksum_.emplace(kind->algorithm);
}

void ContentHasher::add(std::string_view data) {
    md5_.add(data);
    if (checksum_) checksum_->add(data);
}

ContentSums ContentHasher::finish() {
    return {to_hex(md5_.finish()), {kind_, checksum_ ? to_base64(checksum_->finish()) : ""}};
}

Result<Body> Body::open(const Request& request,
                        const std::string& payload,
                        const Signer& signer,
                        const Checksum& expected) {
    Body body;
    LFS_TRY(body.expect(request, expected));
    LFS_TRY(body.set_encoding(request, payload, signer));
    LFS_TRY(body.set_size(request));
    return body;
}

Result<Body> Body::of_form(const Request& request, SizeRange sizes) {
    Body body;
    LFS_ASSIGN(const Checksum expected, checksum_in(request.headers));
    LFS_ASSIGN(const ChecksumKind* kind,
               find_checksum_kind(request.header(kChecksumAlgorithmHeader)));
    LFS_TRY(body.expect(request, expected));
    LFS_TRY(body.require_checksum(kind));
    body.least_size_ = sizes.least;
    body.size_ = sizes.most;
    return body;
}

Status Body::expect(const Request& request, const Checksum& checksum) {
    LFS_TRY(require_checksum(checksum.kind));
    if (checksum.kind) expected_checksum_ = checksum.value;
    if (!request.has_header("content-md5")) return {};
    expected_md5_ = from_base64(request.header("content-md5"));
    if (expected_md5_ && expected_md5_->size() == 16) return {};
    return error(Code::invalid_digest, "Content-MD5 must be 16 bytes in Base64");
}

Status Body::set_encoding(const Request& request,
                          const std::string& payload,
                          const Signer& signer) {
    LFS_ASSIGN(const ChecksumKind* trailer, find_checksum_kind(request.header("x-amz-trailer")));
    has_trailer_ = trailer != nullptr;
    if (trailer && (expected_checksum_ || !payload.ends_with("-TRAILER"))) {
        return error(Code::invalid_request,
                     "x-amz-trailer needs a payload mode with a trailer, and no checksum header");
    }
    LFS_TRY(require_checksum(trailer));
    const std::string trailer_name = trailer ? trailer->header : "";
    if (payload == "STREAMING-UNSIGNED-PAYLOAD-TRAILER") {
        chunks_.emplace(std::nullopt, trailer_name);
    } else if (payload == "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" ||
               payload == "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER") {
        chunks_.emplace(signer, trailer_name);
    } else if (payload != kUnsignedPayload) {
        sha256_.emplace(Algorithm::sha256);
        expected_sha256_ = from_hex(payload);
        if (!expected_sha256_ || expected_sha256_->size() != 32)
            return error(Code::invalid_argument,
                         "invalid x-amz-content-sha256: " + excerpt(payload));
    }
    return {};
}

// Trusting the decoded length also refuses a chunked body that its payload mode calls plain.
Status Body::set_size(const Request& request) {
    const char* decoded = "x-amz-decoded-content-length";
    const std::string name = chunks_ || request.has_header(decoded) ? decoded : "content-length";
    if (!request.has_header(name)) {
        if (!chunks_ && !request.has_header("transfer-encoding")) return {};
        return error(Code::missing_content_length, "the header " + name + " is missing");
    }
    const std::optional<uint64_t> size = parse_number(request.header(name));
    if (!size) return error(Code::invalid_argument, name + " must be a number");
    size_ = *size;
    return {};
}

Status Body::require_checksum(const ChecksumKind* kind) {
    if (kind == nullptr || kind == hasher_.kind()) return {};
    if (hasher_.kind()) {
        return error(
            Code::invalid_request,
            fmt::format("the checksum must be {}, not {}", kind->name, hasher_.kind()->name));
    }
    hasher_ = ContentHasher(kind);
    return {};
}

Status Body::add(std::string_view input, const Sink& sink) {
    const auto accept = [this, &sink](std::string_view data) {
        if (data.size() > size_ - received_ && least_size_)
            return error(Code::entity_too_large,
                         fmt::format("the file may have at most {} bytes", size_));
        if (data.size() > size_ - received_)
            return error(Code::invalid_request, "the body is longer than announced");
        received_ += data.size();
        if (!is_hashing_deferred_) hash(data);
        return sink(data);
    };
    return chunks_ ? chunks_->add(input, accept) : accept(input);
}

void Body::hash(std::string_view data) {
    hashed_ += data.size();
    hasher_.add(data);
    if (sha256_) sha256_->add(data);
}

Result<ContentSums> Body::finish() {
    if (least_size_ && received_ < *least_size_)
        return error(Code::entity_too_small,
                     fmt::format("the file must have at least {} bytes", *least_size_));
    if (!least_size_ && received_ != size_)
        return error(Code::incomplete_body,
                     fmt::format("received {} of {} bytes", received_, size_));
    LFS_ASSERT(hashed_ == received_);
    if (chunks_) {
        LFS_ASSIGN(std::string trailer, chunks_->finish());
        if (has_trailer_) expected_checksum_ = std::move(trailer);
    }
    if (sha256_ && sha256_->finish() != expected_sha256_)
        return error(Code::content_sha256_mismatch, "the body does not match x-amz-content-sha256");
    ContentSums sums = hasher_.finish();
    if (expected_md5_ && to_hex(*expected_md5_) != sums.etag)
        return error(Code::bad_digest, "the body does not match Content-MD5");
    if (expected_checksum_ && *expected_checksum_ != sums.checksum.value)
        return error(Code::bad_digest,
                     fmt::format("the body does not match {}", hasher_.kind()->header));
    return sums;
}

}  // namespace lumeofs::s3
