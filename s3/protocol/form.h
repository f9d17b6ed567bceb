// SPDX-License-Identifier: Apache-2.0
// FormDecoder: a browser's multipart/form-data upload (RFC 7578), in pieces of any size.
//
// The part named `file` is passed on as it arrives. The fields before it are collected, and those
// after it are ignored, as in S3. Everything but the file has at most kFormTextBytesMax.
//
// libmicrohttpd's post processor is no substitute: it loses names that are not quoted, finds no
// part if a parameter follows the boundary, and refuses an epilogue. RFC 7578 allows all three.
// Pure; thread-compatible.
#pragma once

#include <functional>
#include <string>

#include "s3/protocol/chunked.h"

namespace lumeofs::s3 {

struct Form {
    Fields fields;          // names are in lower case, and may be repeated
    std::string file_name;  // without a directory
};

bool is_form_upload(const Request& request);

class FormDecoder {
public:
    using OpenFile = std::function<Status(const Form&)>;

    static Result<FormDecoder> open(std::string_view content_type);
    // `open_file` runs once, before `sink` gets the first byte.
    Status add(std::string_view input, const OpenFile& open_file, const Sink& sink);
    Status finish() const;  // succeeds if the form and its file are complete

private:
    enum class Expected : uint8_t { text, file, end_of_delimiter, headers, epilogue };

    FormDecoder() = default;
    // Both consume the start of `rest`. False: the next step needs more input.
    Result<bool> read_content(std::string_view* rest, const Sink& sink);
    Result<bool> read_head(std::string_view* rest, const OpenFile& open_file);
    Status start_part(std::string_view headers, const OpenFile& open_file);
    Status check_text_size(size_t more) const;

    std::string delimiter_;
    std::string pending_ = "\r\n";  // the first delimiter lacks its line end
    Expected expected_ = Expected::text;
    size_t text_bytes_ = 0;
    bool collects_text_ = false, has_file_ = false;
    Form form_;
};

}  // namespace lumeofs::s3
