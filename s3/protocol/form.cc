// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/form.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/text.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

constexpr size_t kBoundaryBytesMax = 70;

Status malformed_form(const std::string& cause) {
    return error(Code::malformed_post_request, "invalid multipart/form-data: " + cause);
}

// The parameters of `type; name=value; name="value"`. Browsers write a quote in a value as %22, and
// a backslash as it is.
Fields header_parameters(std::string_view header) {
    Fields parameters;
    for (std::string_view rest = cut(header, ';').second; !rest.empty();) {
        const auto [name, text] = cut(rest, '=');
        const bool is_quoted = trim(text).starts_with('"');
        const auto [value, after] = is_quoted ? cut(cut(text, '"').second, '"') : cut(text, ';');
        parameters.emplace_back(lower_case(trim(name)), is_quoted ? value : trim(value));
        rest = is_quoted ? cut(after, ';').second : after;
    }
    return parameters;
}

}  // namespace

bool is_form_upload(const Request& request) {
    return request.method == "POST" && !request.bucket.empty() && request.key.empty() &&
           request.query.empty();
}

Result<FormDecoder> FormDecoder::open(std::string_view content_type) {
    const std::string boundary = field_value(header_parameters(content_type), "boundary");
    if (lower_case(trim(cut(content_type, ';').first)) != "multipart/form-data" ||
        boundary.empty() || boundary.size() > kBoundaryBytesMax)
        return malformed_form("the Content-Type must be that, with a boundary of 1 to 70 bytes");
    FormDecoder decoder;
    decoder.delimiter_ = "\r\n--" + boundary;
    return decoder;
}

Status FormDecoder::add(std::string_view input, const OpenFile& open_file, const Sink& sink) {
    pending_ += input;
    std::string_view rest = pending_;
    for (bool goes_on = true; goes_on;) {
        const bool is_head =
            expected_ == Expected::end_of_delimiter || expected_ == Expected::headers;
        LFS_ASSIGN(goes_on, is_head ? read_head(&rest, open_file) : read_content(&rest, sink));
    }
    pending_.erase(0, pending_.size() - rest.size());
    return {};
}

Status FormDecoder::check_text_size(size_t more) const {
    if (text_bytes_ + more <= kFormTextBytesMax) return {};
    return error(Code::max_post_pre_data_length_exceeded,
                 fmt::format("beside its file, a form may have {} bytes", kFormTextBytesMax));
}

Result<bool> FormDecoder::read_content(std::string_view* rest, const Sink& sink) {
    const size_t end = expected_ == Expected::epilogue ? rest->npos : rest->find(delimiter_);
    // The last bytes may be the start of a delimiter.
    const size_t certain = rest->size() - std::min(rest->size(), delimiter_.size() - 1);
    const std::string_view content = rest->substr(0, end == rest->npos ? certain : end);
    rest->remove_prefix(content.size());
    if (expected_ == Expected::file) {
        LFS_TRY(sink(content));
    } else {
        LFS_TRY(check_text_size(content.size()));
        text_bytes_ += content.size();
        if (collects_text_) form_.fields.back().second += content;
    }
    if (end == rest->npos) return false;
    rest->remove_prefix(delimiter_.size());
    text_bytes_ += delimiter_.size();
    collects_text_ = false;
    expected_ = Expected::end_of_delimiter;
    return true;
}

Result<bool> FormDecoder::read_head(std::string_view* rest, const OpenFile& open_file) {
    if (expected_ == Expected::end_of_delimiter) {
        if (rest->size() < 2) return false;
        if (!rest->starts_with("--") && !rest->starts_with("\r\n"))
            return malformed_form("the boundary occurs inside a part");
        expected_ = rest->starts_with("--") ? Expected::epilogue : Expected::headers;
        return true;
    }
    constexpr std::string_view kEmptyLine = "\r\n\r\n";
    const size_t end = rest->find(kEmptyLine);
    const size_t size = end == rest->npos ? rest->size() : end + kEmptyLine.size();
    LFS_TRY(check_text_size(size));
    if (end == rest->npos) return false;
    text_bytes_ += size;
    LFS_TRY(start_part(rest->substr(0, end), open_file));
    rest->remove_prefix(size);
    return true;
}

Status FormDecoder::start_part(std::string_view headers, const OpenFile& open_file) {
    Fields disposition;
    for (const std::string_view line : split(headers, '\n')) {
        if (lower_case(cut(line, ':').first) == "content-disposition")
            disposition = header_parameters(cut(line, ':').second);
    }
    std::string name = lower_case(field_value(disposition, "name"));
    if (name.empty()) return malformed_form("a part has no name");
    if (name == "file" && has_file_) return error(Code::invalid_argument, "the form has two files");
    if (name != "file") {
        expected_ = Expected::text;
        collects_text_ = !has_file_;
        if (collects_text_) form_.fields.emplace_back(std::move(name), "");
        return {};
    }
    expected_ = Expected::file;
    has_file_ = true;
    const std::string path = field_value(disposition, "filename");
    form_.file_name = path.substr(path.find_last_of("/\\") + 1);
    return open_file(form_);
}

Status FormDecoder::finish() const {
    if (expected_ != Expected::epilogue) return malformed_form("the last boundary is missing");
    return has_file_ ? Status() : error(Code::invalid_argument, "the form has no field named file");
}

}  // namespace lumeofs::s3
