// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/signature.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "common/base/text.h"
#include "common/base/words.h"
#include "s3/protocol/checksum.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

constexpr std::string_view kScheme = "AWS4-HMAC-SHA256";
constexpr std::string_view kPayloadHeader = "x-amz-content-sha256";
constexpr std::string_view kSignatureParameters[] = {"X-Amz-Algorithm",
                                                     "X-Amz-Credential",
                                                     "X-Amz-Date",
                                                     "X-Amz-Expires",
                                                     "X-Amz-SignedHeaders",
                                                     "X-Amz-Signature"};
constexpr std::string_view kVersion2Parameters[] = {"AWSAccessKeyId", "Expires", "Signature"};
// Version 2 covers only these parameters and response-*. They include all that select a call which
// writes, so that a URL cannot be turned into another one.
constexpr std::string_view kSubresources =
    "accelerate acl analytics cors delete inventory lifecycle location logging metrics "
    "notification "
    "object-lock partNumber policy replication requestPayment restore select select-type tagging "
    "torrent uploadId uploads versionId versioning versions website";

bool has_version_2(const Request& request) {
    return request.has_parameter("AWSAccessKeyId") && !request.has_header("authorization") &&
           !request.has_parameter("X-Amz-Algorithm");
}

Status wrong_signature() {
    return error(Code::signature_does_not_match,
                 "the signature is wrong: check the secret key, and that no proxy changes the "
                 "Host header or the path");
}

bool matches_version_2(const Signature& signature, std::string_view secret, std::string_view text) {
    return equal_in_constant_time(to_base64(hmac(Algorithm::sha1, secret, text)), signature.value);
}

// The SDK for JavaScript signs the checksum of an empty body into each URL for an upload.
bool is_checksum_of_nothing(std::string_view header, std::string_view value) {
    return std::ranges::any_of(kChecksumKinds, [&](const ChecksumKind& kind) {
        return header == kind.header && value == to_base64(digest_of(kind.algorithm, ""));
    });
}

std::string sha256_hex(std::string_view bytes) {
    return to_hex(digest_of(Algorithm::sha256, bytes));
}

// Clients recognise this sentence of S3, and switch to version 4.
Status other_scheme() {
    return error(Code::invalid_request,
                 "The authorization mechanism you have provided is not supported. "
                 "Please use AWS4-HMAC-SHA256.");
}

// The header and the query name the same fields, the latter with a prefix.
Result<Signature> read_signature_fields(const Fields& fields,
                                        const std::string& prefix,
                                        const std::string& time,
                                        Code malformed) {
    const std::string credential = field_value(fields, prefix + "Credential");
    Signature signature;
    signature.access_key = cut(credential, '/').first;
    signature.scope = cut(credential, '/').second;
    signature.time = time;
    signature.signed_headers = field_value(fields, prefix + "SignedHeaders");
    signature.value = field_value(fields, prefix + "Signature");
    if (signature.signed_headers.empty() || signature.value.empty())
        return error(malformed, "SignedHeaders or Signature is missing");
    const std::vector<std::string_view> scope = split(signature.scope, '/');
    if (scope.size() != 4 || scope[0] != time.substr(0, 8) ||
        !credential.ends_with("/s3/aws4_request"))
        return error(malformed,
                     "Credential must be KEY/DATE/REGION/s3/aws4_request, with the request's date");
    return signature;
}

Result<Signature> signature_in_header(const Request& request, int64_t now) {
    const std::string authorization = request.header("authorization");
    if (cut(authorization, ' ').first != kScheme) return other_scheme();
    const std::string time =
        request.header(request.has_header("x-amz-date") ? "x-amz-date" : "date");
    const std::optional<int64_t> signed_at = parse_amz_time(time);
    if (!signed_at) return error(Code::access_denied, "x-amz-date is missing or invalid");
    if (std::abs(*signed_at - now) > kClockSkewSecondsMax) {
        return error(Code::request_time_too_skewed,
                     "the request's time is too far from the gateway's, " + iso_time(now));
    }
    Fields fields;
    for (const std::string_view item : split(cut(authorization, ' ').second, ','))
        fields.emplace_back(cut(trim(item), '='));
    LFS_ASSIGN(Signature signature,
               read_signature_fields(fields, "", time, Code::authorization_header_malformed));
    signature.payload = request.header(kPayloadHeader);
    if (signature.payload.empty())
        return error(Code::invalid_request, "the header x-amz-content-sha256 is missing");
    return signature;
}

Result<Signature> signature_in_query(const Request& request, int64_t now) {
    constexpr Code kMalformed = Code::authorization_query_parameters_error;
    if (request.parameter("X-Amz-Algorithm") != kScheme) return other_scheme();
    const std::string time = request.parameter("X-Amz-Date");
    const std::optional<int64_t> signed_at = parse_amz_time(time);
    if (!signed_at) return error(kMalformed, "X-Amz-Date is missing or invalid");
    const std::optional<uint64_t> lifetime = parse_number(request.parameter("X-Amz-Expires"));
    if (!lifetime || *lifetime > kPresignedSecondsMax)
        return error(Code::access_denied, "X-Amz-Expires must be a number of seconds up to 7 days");
    if (*signed_at - now > kClockSkewSecondsMax)
        return error(Code::access_denied, "the URL is not valid yet");
    if (now - *signed_at >= static_cast<int64_t>(*lifetime))
        return error(Code::access_denied, "the URL has expired");
    LFS_ASSIGN(Signature signature,
               read_signature_fields(request.query, "X-Amz-", time, kMalformed));
    signature.payload = request.parameter("X-Amz-Content-Sha256");
    if (signature.payload.empty()) signature.payload = request.header(kPayloadHeader);
    if (signature.payload.empty()) signature.payload = kUnsignedPayload;
    return signature;
}

Status check_signed_headers(const Request& request, const Signature& signature) {
    std::vector<std::string_view> names = split(signature.signed_headers, ';');
    std::ranges::sort(names);
    if (names.size() > kHeadersMax || std::ranges::adjacent_find(names) != names.end())
        return error(Code::access_denied, "SignedHeaders is too long or repeats a name");
    for (const auto& [name, value] : request.headers) {
        const bool is_needed =
            name == "host" || (name.starts_with("x-amz-") && name != kPayloadHeader);
        if (is_needed && !std::ranges::binary_search(names, std::string_view(name)))
            return error(Code::access_denied, "the header " + excerpt(name) + " is not signed");
    }
    return {};
}

std::string canonical_query(const Request& request) {
    Fields encoded;
    for (const auto& [name, value] : request.query) {
        if (name != "X-Amz-Signature")
            encoded.emplace_back(uri_encode(name, UriPart::query),
                                 uri_encode(value, UriPart::query));
    }
    std::ranges::sort(encoded);
    std::string text;
    for (const auto& [name, value] : encoded)
        text.append(text.empty() ? "" : "&").append(name).append("=").append(value);
    return text;
}

std::string canonical_headers(const Request& request, const Signature& signature) {
    std::string text;
    for (const std::string_view name : split(signature.signed_headers, ';')) {
        text.append(name).append(":");
        for (const char one : request.header(name)) {
            const bool is_space = one == ' ' || one == '\t';
            if (!is_space || text.back() != ' ') text += is_space ? ' ' : one;
        }
        text += '\n';
    }
    return text;
}

Result<Signature> version_2_in_query(const Request& request, int64_t now) {
    Signature signature;
    signature.is_version_2 = true;
    signature.access_key = request.parameter("AWSAccessKeyId");
    signature.time = request.parameter("Expires");
    signature.value = request.parameter("Signature");
    signature.payload = request.header(kPayloadHeader);
    if (signature.payload.empty()) signature.payload = request.parameter(kPayloadHeader);
    if (signature.payload.empty()) signature.payload = kUnsignedPayload;
    const std::optional<uint64_t> expires = parse_number(signature.time);
    if (!expires || signature.value.empty())
        return error(Code::access_denied, "the URL needs a Signature, and Expires in seconds");
    if (*expires <= static_cast<uint64_t>(now))
        return error(Code::access_denied, "the URL has expired");
    return signature;
}

// Clients may move the signed headers into the query.
Status verify_version_2(const Request& request,
                        const Signature& signature,
                        std::string_view secret) {
    std::map<std::string, std::string> headers(request.headers.begin(), request.headers.end());
    std::map<std::string, std::string> subresources;
    for (const auto& [name, value] : request.query) {
        headers.emplace(lower_case(name), value);
        if (name.starts_with("response-") || is_subresource(name))
            subresources.emplace(name, value);
    }
    std::string head = fmt::format("{}\n{}\n{}\n{}\n",
                                   request.method,
                                   headers["content-md5"],
                                   headers["content-type"],
                                   signature.time);
    for (const auto& [name, value] : headers) {
        if (name.starts_with("x-amz-")) head += fmt::format("{}:{}\n", name, value);
    }
    std::string query;
    for (const auto& [name, value] : subresources) {
        query.append(query.empty() ? "?" : "&").append(name);
        if (!value.empty()) query.append("=").append(value);
    }
    const auto signs = [&](const std::string& path) {
        return matches_version_2(signature, secret, head + path + query);
    };
    // The signature covers the path as it is sent. But a plus sign in it may mean a space.
    if (!request.resource.contains('+') && signs(request.resource)) return {};
    // Browsers and proxies change the encoding on the way.
    const std::string bucket = uri_encode("/" + request.bucket, UriPart::path);
    const std::string object = bucket + "/" + uri_encode(request.key, UriPart::path);
    const bool is_right =
        (!request.bucket.empty() && signs(object)) || (request.key.empty() && signs(bucket));
    return is_right ? Status() : wrong_signature();
}

}  // namespace

Signer::Signer(const Signature& signature, std::string_view secret)
    : key_("AWS4" + std::string(secret)), time_and_scope_(signature.time + "\n" + signature.scope) {
    for (const std::string_view part : split(signature.scope, '/'))
        key_ = hmac(Algorithm::sha256, key_, part);
}

const std::string& Signer::sign(std::string_view kind, std::string_view subject) {
    const std::string text = fmt::format("{}{}\n{}\n{}", kScheme, kind, time_and_scope_, subject);
    return previous_ = to_hex(hmac(Algorithm::sha256, key_, text));
}

const std::string& Signer::sign_request(std::string_view canonical_request) {
    return sign("", sha256_hex(canonical_request));
}

const std::string& Signer::sign_chunk(std::string_view sha256) {
    return sign("-PAYLOAD", previous_ + "\n" + sha256_hex("") + "\n" + to_hex(sha256));
}

const std::string& Signer::sign_trailer(std::string_view trailer) {
    return sign("-TRAILER", previous_ + "\n" + sha256_hex(trailer));
}

std::string Signer::sign_policy(std::string_view policy) const {
    return to_hex(hmac(Algorithm::sha256, key_, policy));
}

bool is_subresource(std::string_view parameter) {
    return std::ranges::count(split(kSubresources, ' '), parameter) != 0;
}

bool is_signed(const Request& request) {
    return !request.header("authorization").empty() || request.has_parameter("X-Amz-Algorithm") ||
           request.has_parameter("AWSAccessKeyId");
}

Result<Signature> parse_signature(const Request& request, int64_t now_seconds) {
    if (!is_signed(request)) return error(Code::access_denied, "the request is not signed");
    if (has_version_2(request)) return version_2_in_query(request, now_seconds);
    const bool is_in_header = request.has_header("authorization");
    if (is_in_header && request.has_parameter("X-Amz-Algorithm"))
        return error(Code::invalid_argument, "a presigned URL takes no Authorization header");
    LFS_ASSIGN(Signature signature,
               (is_in_header ? signature_in_header : signature_in_query)(request, now_seconds));
    LFS_TRY(check_signed_headers(request, signature));
    return signature;
}

Result<Signer> verify_signature(const Request& request,
                                const Signature& signature,
                                std::string_view secret) {
    if (signature.is_version_2) {
        LFS_TRY(verify_version_2(request, signature, secret));
        return Signer(signature, secret);
    }
    const std::string canonical = fmt::format("{}\n{}\n{}\n{}\n{}\n{}",
                                              request.method,
                                              uri_encode(request.path, UriPart::path),
                                              canonical_query(request),
                                              canonical_headers(request, signature),
                                              signature.signed_headers,
                                              signature.payload);
    Signer signer(signature, secret);
    if (equal_in_constant_time(signer.sign_request(canonical), signature.value)) return signer;
    return wrong_signature();
}

Status move_parameters_to_headers(Request* request) {
    const bool is_version_2 = has_version_2(*request);
    for (auto& [name, value] : std::exchange(request->query, {})) {
        const std::string lower = lower_case(name);
        if (std::ranges::count(kSignatureParameters, name) != 0 ||
            (is_version_2 && std::ranges::count(kVersion2Parameters, name) != 0) ||
            is_checksum_of_nothing(lower, value))
            continue;
        const bool is_header =
            lower.starts_with("x-amz-") ||
            (is_version_2 && (lower == "content-type" || lower == "content-md5"));
        if (!is_header) {
            request->query.emplace_back(std::move(name), std::move(value));
        } else if (!is_header_name(name) || !is_header_value(value)) {
            return error(Code::invalid_argument,
                         "invalid character in the parameter " + excerpt(name));
        } else if (!request->has_header(lower)) {
            request->headers.emplace_back(lower, std::move(value));
        }
    }
    return {};
}

Result<Signature> parse_form_signature(const Fields& fields) {
    if (!find_field(fields, "policy"))
        return error(Code::access_denied, "the form has no signed policy before its file");
    Signature signature;
    signature.is_version_2 = !find_field(fields, "x-amz-algorithm");
    const std::string credential = field_value(fields, "x-amz-credential");
    if (signature.is_version_2) {
        signature.access_key = field_value(fields, "awsaccesskeyid");
        signature.value = field_value(fields, "signature");
    } else {
        signature.access_key = cut(credential, '/').first;
        signature.scope = cut(credential, '/').second;
        signature.value = field_value(fields, "x-amz-signature");
        if (field_value(fields, "x-amz-algorithm") != kScheme) return other_scheme();
        if (split(signature.scope, '/').size() != 4 || !credential.ends_with("/s3/aws4_request"))
            return error(Code::invalid_argument,
                         "x-amz-credential must be KEY/DATE/REGION/s3/aws4_request");
    }
    if (signature.access_key.empty() || signature.value.empty())
        return error(Code::invalid_argument, "the form lacks its access key or its signature");
    return signature;
}

Status verify_form_signature(const Fields& fields,
                             const Signature& signature,
                             std::string_view secret) {
    const std::string policy = field_value(fields, "policy");
    const bool is_right = signature.is_version_2
                              ? matches_version_2(signature, secret, policy)
                              : equal_in_constant_time(
                                    Signer(signature, secret).sign_policy(policy), signature.value);
    if (is_right) return {};
    return error(Code::signature_does_not_match, "the signature of the form's policy is wrong");
}

bool is_form_signature_field(std::string_view name) {
    return name == "policy" || name == "signature" || name == "awsaccesskeyid" ||
           name == "x-amz-signature" || name == "x-amz-algorithm" || name == "x-amz-credential";
}

}  // namespace lumeofs::s3
