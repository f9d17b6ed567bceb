// SPDX-License-Identifier: Apache-2.0
// Properties of the S3 parsers that hold for any input. The fuzzer and the seeded unit test share
// them. A violation ends the program.
#pragma once

#include "common/base/text.h"
#include "s3/protocol/chunked.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/metadata.h"
#include "s3/protocol/range.h"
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

inline Status check_head(std::string_view input) {
    LFS_ASSIGN(Request request, parse_head(input));
    const Result<Signature> signature = parse_signature(request, kExampleTime);
    check_error(signature.status());
    if (signature) LFS_ASSERT(!verify_signature(request, *signature, "unknown to the input"));
    LFS_TRY(move_parameters_to_headers(&request));
    LFS_ASSIGN(Fields stored, metadata_to_store(request));
    stored.emplace_back("x-amz-meta-forged", input);
    LFS_ASSIGN(const Fields sent, metadata_to_send(request, stored));
    for (const auto& [name, value] : sent)
        LFS_ASSERT((name + value).find_first_of("\r\n") == name.npos);
    return {};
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

inline void check_parsers(std::string_view input) {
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
