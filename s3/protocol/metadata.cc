// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/metadata.h"

#include <fmt/format.h>

#include "common/base/text.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

constexpr std::string_view kStandardHeaders[] = {"Cache-Control",
                                                 "Content-Disposition",
                                                 "Content-Encoding",
                                                 "Content-Language",
                                                 "Content-Type",
                                                 "Expires"};
constexpr std::string_view kPlayedTypes =
    "audio/* video/* application/ogg application/vnd.apple.mpegurl application/x-mpegurl";

std::string without_aws_chunked(std::string_view encodings) {
    std::string rest;
    for (const std::string_view one : split(encodings, ',')) {
        if (trim(one) != "aws-chunked") rest.append(rest.empty() ? "" : ",").append(one);
    }
    return std::string(trim(rest));
}

}  // namespace

Result<Fields> metadata_to_store(const Request& request) {
    Fields stored;
    for (const std::string_view spelling : kStandardHeaders) {
        const std::string name = lower_case(spelling);
        std::string value = request.header(name);
        if (name == "content-encoding") value = without_aws_chunked(value);
        if (!value.empty()) stored.emplace_back(name, std::move(value));
    }
    size_t user_bytes = 0, all_bytes = 0;
    for (const auto& [name, value] : request.headers) {
        if (!name.starts_with(kUserMetadataPrefix)) continue;
        user_bytes += name.size() - kUserMetadataPrefix.size() + value.size();
        stored.emplace_back(name, value);
    }
    for (const auto& [name, value] : stored) all_bytes += name.size() + value.size();
    if (user_bytes <= kUserMetadataBytesMax && all_bytes <= kMetadataBytesMax) return stored;
    return error(Code::metadata_too_large,
                 fmt::format("user metadata is limited to {} bytes, and all metadata to {}",
                             kUserMetadataBytesMax,
                             kMetadataBytesMax));
}

Result<Fields> metadata_to_send(const Request& request, const Fields& stored) {
    Fields sent;
    for (const std::string_view spelling : kStandardHeaders) {
        const std::string name = lower_case(spelling);
        std::string value = request.parameter("response-" + name);
        if (!is_header_value(value))
            return error(Code::invalid_argument, "control character in response-" + name);
        if (value.empty()) value = field_value(stored, name);
        if (!value.empty() && is_header_value(value)) sent.emplace_back(spelling, std::move(value));
    }
    for (const auto& [name, value] : stored) {
        if (name.starts_with(kUserMetadataPrefix) && is_header_name(name) && is_header_value(value))
            sent.emplace_back(name, value);
    }
    return sent;
}

std::string_view sandbox_for(std::string_view content_type) {
    const std::string type = lower_case(trim(cut(content_type, ';').first));
    // After a comma may come a second type, which a browser prefers.
    if (cut(content_type, ',').second.contains('/')) return "sandbox";
    // The PDF viewer has an origin of its own, and fails in a sandbox.
    if (type == "application/pdf") return "";
    // The player is a page that fetches its own URL. It needs the origin, but no script.
    return is_listed(kPlayedTypes, type) ? "sandbox allow-same-origin" : "sandbox";
}

}  // namespace lumeofs::s3
