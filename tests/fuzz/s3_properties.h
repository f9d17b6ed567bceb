// SPDX-License-Identifier: Apache-2.0
// Properties of the S3 parsers that hold for any input. The fuzzer and the seeded unit test share
// them. A violation ends the program.
#pragma once

#include <algorithm>

#include "common/base/text.h"
#include "s3/calls/form_policy.h"
#include "s3/cors.h"
#include "s3/keys/credentials_file.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/protocol/metadata.h"
#include "s3/protocol/range.h"
#include "s3/protocol/tags.h"
#include "s3/protocol/xml.h"

namespace lumeofs::s3 {

inline constexpr int64_t kExampleTime = 1'369'353'600;  // 20130524T000000Z

// "METHOD URI", and then a "NAME:VALUE" on each line.
inline Result<Request> parse_head(std::string_view head) {
    const auto [first, rest] = cut(head, '\n');
    Fields headers;
    for (const std::string_view line : split(rest, '\n')) headers.emplace_back(cut(line, ':'));
    return parse_request(cut(first, ' ').first, cut(first, ' ').second, headers, {"s3.test"});
}

inline void check_error(const Status& status) {
    if (status.is_ok()) return;
    LFS_ASSERT(code_of(status) && status.text().size() < 300);
    LFS_ASSERT(escape_controls(status.text()) == status.text());
}

inline bool is_one_line(const std::string& text) { return text.find_first_of("\r\n") == text.npos; }

inline void check_cors(const Request& request) {
    const Cors cors({"https://app.test", "https://*.app.test"}, request);
    const Result<http::Reply> preflight = cors.answer_preflight(request);
    check_error(preflight.status());
    http::Reply reply = preflight ? *preflight : http::Reply(403, "", "");
    cors.add_headers(&reply);
    for (const auto& [name, value] : reply.headers) LFS_ASSERT(is_one_line(value));
    const std::string& allowed = reply.headers["Access-Control-Allow-Origin"];
    LFS_ASSERT(!preflight || !allowed.empty());
    if (allowed.empty()) return;
    LFS_ASSERT(allowed == request.header("origin") && allowed.starts_with("https://"));
    LFS_ASSERT(allowed == "https://app.test" || allowed.ends_with(".app.test"));
}

inline Status check_metadata(const Request& request, std::string_view forged) {
    LFS_ASSIGN(Fields stored, metadata_to_store(request));
    stored.emplace_back("x-amz-meta-forged", forged);
    LFS_ASSIGN(const Fields sent, metadata_to_send(request, stored));
    for (const auto& [name, value] : sent) LFS_ASSERT(is_one_line(name + value));
    return {};
}

inline Status check_head(std::string_view input) {
    LFS_ASSIGN(Request request, parse_head(input));
    check_cors(request);
    const Result<Signature> signature = parse_signature(request, kExampleTime);
    check_error(signature.status());
    if (signature) LFS_ASSERT(!verify_signature(request, *signature, "unknown to the input"));
    LFS_TRY(move_parameters_to_headers(&request));
    LFS_TRY(check_metadata(request, input));
    LFS_ASSIGN(const Checksum expected, checksum_in(request.headers));
    const std::string payload = signature ? signature->payload : kUnsignedPayload;
    return Body::open(request, payload, Signer({}, ""), expected).status();
}

inline Result<std::string> decode_chunks(std::string_view input, size_t piece_bytes) {
    ChunkedDecoder decoder(std::nullopt, "t");
    std::string output;
    for (size_t at = 0; at < input.size(); at += piece_bytes) {
        LFS_TRY(decoder.add(input.substr(at, piece_bytes), [&output](std::string_view data) {
            output += data;
            return Status();
        }));
    }
    LFS_TRY(decoder.finish());
    return output;
}

// A form with the boundary B. Its file becomes the last field.
inline Result<Fields> decode_form(std::string_view input, size_t piece_bytes) {
    LFS_ASSIGN(FormDecoder decoder, FormDecoder::open("multipart/form-data; boundary=B"));
    Fields fields;
    const auto open_file = [&fields](const Form& form) {
        fields = form.fields;
        fields.emplace_back(form.file_name, "");
        return Status();
    };
    const auto sink = [&fields](std::string_view data) {
        fields.back().second += data;
        return Status();
    };
    for (size_t at = 0; at < input.size(); at += piece_bytes)
        LFS_TRY(decoder.add(input.substr(at, piece_bytes), open_file, sink));
    LFS_TRY(decoder.finish());
    return fields;
}

inline Result<FormUpload> post_form(std::string_view policy, Fields fields) {
    fields.emplace_back("policy", to_base64(policy));
    return admit_form({"POST", "/b", "b", "", {}, {}}, {std::move(fields), "f.png"}, kExampleTime);
}

inline void check_forms(std::string_view input) {
    check_error(FormDecoder::open(input).status());
    const Result<Fields> whole = decode_form(input, input.size()), bytewise = decode_form(input, 1);
    check_error(whole.status());
    LFS_ASSERT(whole.code() == bytewise.code() && (!whole || *whole == *bytewise));
    if (whole) {
        const Result<Signature> signature = parse_form_signature(*whole);
        check_error(signature.status());
        if (signature) LFS_ASSERT(!verify_form_signature(*whole, *signature, "unknown").is_ok());
        // The file stands for the policy, since random changes do not get through Base64.
        const auto admitted = post_form(whole->back().second, {whole->begin(), whole->end() - 1});
        check_error(admitted.status());
        if (admitted) check_error(check_metadata(admitted->request, input));
    }
    const Result<FormUpload> upload = post_form(input, {{"key", "u/${filename}"}});
    check_error(upload.status());
    if (upload) LFS_ASSERT(upload->request.key == "u/f.png" && upload->sizes.most <= kBodyBytesMax);
}

inline void check_parsers(std::string_view input) {
    check_forms(input);
    for (const Result<Tags>& tags : {parse_tag_header(input), parse_tag_document(input)}) {
        check_error(tags.status());
        if (tags)
            LFS_ASSERT(tags->size() <= kTagsMax && *parse_tag_header(tag_header(*tags)) == *tags);
    }
    if (const auto pattern = parse_origin_pattern(input))
        LFS_ASSERT(std::ranges::count(*pattern, '*') <= 1 && is_one_line(*pattern));
    if (const auto found = parse_credentials(input))
        LFS_ASSERT(!found->secret.empty() && input.find(found->secret) != input.npos);
    check_error(check_head(input));
    check_error(parse_copy_source(input).status());
    check_error(parse_xml(input, "Delete").status());

    for (const UriPart part : {UriPart::path, UriPart::query})
        LFS_ASSERT(uri_decode(uri_encode(input, part), part) == input);
    LFS_ASSERT(from_hex(to_hex(input)) == input && from_base64(to_base64(input)) == input);
    if (const auto bytes = from_base64(input)) LFS_ASSERT(to_base64(*bytes) == input);

    const Result<XmlElement> echo = parse_xml(XmlWriter("Key").content(input).finish(), "Key");
    LFS_ASSERT(echo && echo->children.empty());
    LFS_ASSERT(echo->text == input || echo->text.find("\xef\xbf\xbd") != input.npos);

    const Result<std::string> whole = decode_chunks(input, input.size());
    const Result<std::string> bytewise = decode_chunks(input, 1);
    check_error(whole.status());
    LFS_ASSERT(whole.code() == bytewise.code() && (!whole || *whole == *bytewise));

    const auto fits = [](ByteRange one) {
        return one.offset < 50 && one.length - 1 < 50 - one.offset;
    };
    if (const auto range = parse_range(input, 50); range && *range) LFS_ASSERT(fits(**range));
    if (const auto range = parse_copy_range(input, 50)) LFS_ASSERT(fits(*range));
}

}  // namespace lumeofs::s3
