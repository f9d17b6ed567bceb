// SPDX-License-Identifier: Apache-2.0
// AWS Signature Version 4, in the Authorization header, a presigned URL or a form; and Version 2,
// in the last two.
//
// The host and every x-amz-* header must be signed. Otherwise the holder of a presigned PUT could
// add x-amz-copy-source and copy any object. Every region is accepted. Pure.
#pragma once

#include <string>

#include "s3/protocol/request.h"

namespace lumeofs::s3 {

inline constexpr const char* kUnsignedPayload = "UNSIGNED-PAYLOAD";

struct Signature {
    std::string access_key;
    std::string time;   // 20130524T000000Z
    std::string scope;  // 20130524/us-east-1/s3/aws4_request
    std::string signed_headers;
    std::string payload;  // the body's SHA-256 in hexadecimal, or a word for another mode
    std::string value;
    bool is_version_2 = false;  // then `time` is that of its expiry, in seconds
};

// Computes the signatures of a request and then of its chunks, each of which covers the previous.
class Signer {
public:
    Signer(const Signature& signature, std::string_view secret);
    const std::string& sign_request(std::string_view canonical_request);
    const std::string& sign_chunk(std::string_view sha256);
    const std::string& sign_trailer(std::string_view trailer);
    std::string sign_policy(std::string_view policy) const;

private:
    const std::string& sign(std::string_view kind, std::string_view subject);

    std::string key_, time_and_scope_, previous_;
};

bool is_subresource(std::string_view parameter);  // such as `acl` or `uploadId`
bool is_signed(const Request& request);
// Checks everything that needs no secret, including the time.
Result<Signature> parse_signature(const Request& request, int64_t now_seconds);
Result<Signer> verify_signature(const Request& request,
                                const Signature& signature,
                                std::string_view secret);
// After verification: drops the signature's parameters, and turns other x-amz-* ones into headers.
Status move_parameters_to_headers(Request* request);

// A form's signature covers its field `policy`. The names of `fields` are in lower case.
Result<Signature> parse_form_signature(const Fields& fields);
Status verify_form_signature(const Fields& fields,
                             const Signature& signature,
                             std::string_view secret);
bool is_form_signature_field(std::string_view name);

}  // namespace lumeofs::s3
