// SPDX-License-Identifier: Apache-2.0
// ChunkedDecoder: the aws-chunked encoding, in pieces of any size and with constant memory.
//
//   SIZE[;chunk-signature=HEX] CRLF DATA CRLF    repeated; SIZE is hexadecimal
//   0[;chunk-signature=HEX] CRLF
//   [NAME:VALUE CRLF [x-amz-trailer-signature:HEX CRLF]] CRLF
//
// Data reaches the sink before its signature is checked, so the caller must not publish it until
// finish() has succeeded. Pure; thread-compatible.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "s3/protocol/digest.h"
#include "s3/protocol/signature.h"

namespace lumeofs::s3 {

using Sink = std::function<Status(std::string_view data)>;

class ChunkedDecoder {
public:
    // Without a signer, the chunks are unsigned. `trailer_name` is in lower case, or empty.
    ChunkedDecoder(std::optional<Signer> signer, std::string trailer_name)
        : signer_(std::move(signer)), trailer_name_(std::move(trailer_name)) {}

    Status add(std::string_view input, const Sink& sink);
    Result<std::string> finish();  // the trailer's value

private:
    enum class Expected : uint8_t { size, end_of_data, trailer };
    Status read_line(std::string_view line);
    Status read_trailer(std::string_view line);
    Status verify_chunk();

    std::optional<Signer> signer_;
    std::string trailer_name_;
    Digest chunk_hash_{Algorithm::sha256};
    Expected expected_ = Expected::size;
    uint64_t data_left_ = 0;
    size_t trailer_lines_ = 0;
    std::string line_, chunk_signature_, trailer_signature_;
    std::optional<std::string> trailer_value_;
};

}  // namespace lumeofs::s3
