// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/chunked.h"

#include "common/base/text.h"
#include "common/base/words.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

constexpr size_t kTrailerLinesMax = 8;  // clients differ in their empty lines

Status bad_framing(const std::string& cause) {
    return error(Code::invalid_request, "invalid aws-chunked body: " + cause);
}

}  // namespace

Status ChunkedDecoder::add(std::string_view input, const Sink& sink) {
    while (!input.empty()) {
        if (data_left_ > 0) {
            const std::string_view data = input.substr(0, data_left_);
            input.remove_prefix(data.size());
            data_left_ -= data.size();
            if (signer_) chunk_hash_.add(data);
            LFS_TRY(sink(data));
            continue;
        }
        const auto [text, rest] = cut(input, '\n');
        if (line_.size() + text.size() > kChunkLineBytesMax)
            return bad_framing("a line is too long");
        line_ += text;
        if (text.size() == input.size()) break;
        input = rest;
        // Some clients end a trailer with a line feed alone.
        if (line_.ends_with('\r')) {
            line_.pop_back();
        } else if (expected_ != Expected::trailer) {
            return bad_framing("a line does not end with CRLF");
        }
        LFS_TRY(read_line(std::exchange(line_, {})));
    }
    return {};
}

Status ChunkedDecoder::read_line(std::string_view line) {
    if (expected_ == Expected::trailer) return read_trailer(line);
    if (expected_ == Expected::end_of_data) {
        expected_ = Expected::size;
        return line.empty() ? verify_chunk() : bad_framing("a chunk is longer than its size");
    }
    const auto [digits, extension] = cut(line, ';');
    const std::optional<uint64_t> size = parse_number(digits, 16);
    if (!size) return bad_framing("a chunk size is not hexadecimal");
    const auto [name, value] = cut(extension, '=');
    chunk_signature_ = name == "chunk-signature" ? value : "";
    data_left_ = *size;
    expected_ = *size == 0 ? Expected::trailer : Expected::end_of_data;
    return *size == 0 ? verify_chunk() : Status();
}

Status ChunkedDecoder::read_trailer(std::string_view line) {
    if (++trailer_lines_ > kTrailerLinesMax) return bad_framing("the trailer has too many lines");
    if (line.empty()) return {};
    const std::string name = lower_case(cut(line, ':').first);
    const std::string_view value = trim(cut(line, ':').second);
    if (name == "x-amz-trailer-signature") {
        trailer_signature_ = value;
    } else if (!name.empty() && name == trailer_name_ && !trailer_value_) {
        trailer_value_ = value;
    } else {
        return bad_framing("x-amz-trailer did not announce " + excerpt(name));
    }
    return {};
}

Status ChunkedDecoder::verify_chunk() {
    if (!signer_ ||
        equal_in_constant_time(signer_->sign_chunk(chunk_hash_.finish()), chunk_signature_))
        return {};
    return error(Code::signature_does_not_match, "the signature of a chunk is wrong");
}

Result<std::string> ChunkedDecoder::finish() {
    if (expected_ != Expected::trailer || !line_.empty())
        return error(Code::incomplete_body, "the aws-chunked body ends early");
    if (trailer_name_.empty()) return std::string();
    if (!trailer_value_) return bad_framing("the trailer " + trailer_name_ + " is missing");
    const std::string trailer = trailer_name_ + ":" + *trailer_value_ + "\n";
    if (signer_ && !equal_in_constant_time(signer_->sign_trailer(trailer), trailer_signature_))
        return error(Code::signature_does_not_match, "the signature of the trailer is wrong");
    return *trailer_value_;
}

}  // namespace lumeofs::s3
