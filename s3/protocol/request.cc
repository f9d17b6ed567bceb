// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/request.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "common/base/text.h"
#include "common/base/words.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"

namespace lumeofs::s3 {
namespace {

Status check_head_size(std::string_view uri, const Fields& headers) {
    size_t bytes = uri.size();
    for (const auto& [name, value] : headers) bytes += name.size() + value.size();
    const auto parameters = static_cast<size_t>(std::ranges::count(cut(uri, '?').second, '&'));
    if (bytes <= kHeaderSectionBytesMax && headers.size() + parameters <= kHeadersMax) return {};
    return error(Code::request_header_section_too_large,
                 fmt::format("the URI and headers exceed {} bytes or {} fields",
                             kHeaderSectionBytesMax,
                             kHeadersMax));
}

Result<Fields> merge_headers(const Fields& lines) {
    Fields headers;
    for (const auto& [name, value] : lines) {
        if (!is_header_name(name) || !is_header_value(value))
            return error(Code::invalid_argument,
                         "invalid character in the header " + excerpt(name));
        const std::string lower = lower_case(name);
        const auto earlier = std::ranges::find(headers, lower, &Fields::value_type::first);
        if (earlier == headers.end()) {
            headers.emplace_back(lower, trim(value));
        } else if (lower == "x-amz-copy-source") {  // joined, they would name a third object
            return error(Code::invalid_argument, "x-amz-copy-source is repeated");
        } else {
            earlier->second.append(",").append(trim(value));
        }
    }
    return headers;
}

Result<std::string> decode_uri_part(std::string_view text, UriPart part) {
    if (auto bytes = uri_decode(text, part)) return std::move(*bytes);
    return error(Code::invalid_uri, "invalid percent-encoding in " + excerpt(text));
}

Result<Fields> parse_query(std::string_view text) {
    Fields query;
    for (const std::string_view item : split(text, '&')) {
        if (item.empty()) continue;
        LFS_ASSIGN(std::string name, decode_uri_part(cut(item, '=').first, UriPart::query));
        LFS_ASSIGN(std::string value, decode_uri_part(cut(item, '=').second, UriPart::query));
        // A signature does not cover the order of parameters.
        if (find_field(query, name))
            return error(Code::invalid_argument, "the parameter " + excerpt(name) + " is repeated");
        query.emplace_back(std::move(name), std::move(value));
    }
    return query;
}

// The longest matching domain counts.
std::string bucket_of_host(std::string_view authority, const std::vector<std::string>& domains) {
    const std::string host = lower_case(cut(authority, ':').first);
    size_t longest = 0;
    for (const std::string& domain : domains) {
        if (host == domain) return "";
        if (host.ends_with("." + domain)) longest = std::max(longest, domain.size() + 1);
    }
    return longest == 0 ? "" : host.substr(0, host.size() - longest);
}

}  // namespace

const std::string* find_field(const Fields& fields, std::string_view name) {
    const auto found = std::ranges::find(fields, name, &Fields::value_type::first);
    return found == fields.end() ? nullptr : &found->second;
}

std::string field_value(const Fields& fields, std::string_view name) {
    const std::string* value = find_field(fields, name);
    return value ? *value : "";
}

bool is_header_name(std::string_view name) {
    static constexpr std::string_view kSigns = "!#$%&'*+-.^_`|~";
    return !name.empty() && std::ranges::all_of(name, [](char one) {
        return std::isalnum(static_cast<uint8_t>(one)) != 0 || kSigns.find(one) != kSigns.npos;
    });
}

bool is_header_value(std::string_view value) {
    return std::ranges::none_of(value, [](char one) {
        return one != '\t' && std::iscntrl(static_cast<uint8_t>(one)) != 0;
    });
}

Result<uint32_t> Request::number(std::string_view parameter_name, uint32_t if_absent) const {
    if (!has_parameter(parameter_name)) return if_absent;
    const std::optional<uint64_t> value = parse_number(parameter(parameter_name));
    if (value && *value <= INT32_MAX) return static_cast<uint32_t>(*value);
    return error(Code::invalid_argument,
                 fmt::format("{} must be a number from 0 to {}", parameter_name, INT32_MAX));
}

Result<Request> parse_request(std::string_view method,
                              std::string_view uri,
                              const Fields& headers,
                              const std::vector<std::string>& domains) {
    LFS_TRY(check_head_size(uri, headers));
    if (!uri.starts_with('/')) return error(Code::invalid_uri, "the URI must start with a slash");
    Request request;
    request.method = method;
    LFS_ASSIGN(request.headers, merge_headers(headers));
    LFS_ASSIGN(request.path, decode_uri_part(cut(uri, '?').first, UriPart::path));
    LFS_ASSIGN(request.query, parse_query(cut(uri, '?').second));
    request.bucket = bucket_of_host(request.header("host"), domains);
    request.resource = request.bucket.empty() ? "" : "/" + request.bucket;
    request.resource += cut(uri, '?').first;
    const std::string_view rest = std::string_view(request.path).substr(1);
    request.key = request.bucket.empty() ? cut(rest, '/').second : rest;
    if (request.bucket.empty()) request.bucket = cut(rest, '/').first;
    if (request.bucket.empty() && !rest.empty())
        return error(Code::invalid_bucket_name, "the bucket name is empty");
    return request;
}

Result<ObjectName> parse_copy_source(std::string_view text) {
    const auto [name, suffix] = cut(text, '?');
    LFS_ASSIGN(const std::string path, decode_uri_part(name, UriPart::query));
    const auto [bucket, key] =
        cut(std::string_view(path).substr(path.starts_with('/') ? 1 : 0), '/');
    // Any other suffix is the end of a key that was not encoded.
    const bool is_whole = name.size() == text.size() || suffix.starts_with("versionId=");
    if (bucket.empty() || key.empty() || !is_whole)
        return error(Code::invalid_argument, "x-amz-copy-source must be a URL-encoded BUCKET/KEY");
    LFS_TRY(check_version_id(cut(suffix, '=').second));
    return ObjectName{std::string(bucket), std::string(key)};
}

Status check_version_id(std::string_view id) {
    if (id.empty() || id == "null") return {};
    return error(Code::not_implemented, "versioning is not supported");
}

}  // namespace lumeofs::s3
