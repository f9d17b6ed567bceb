// SPDX-License-Identifier: Apache-2.0
// Request: the head of an S3 request. Its URI is decoded exactly once and never normalised. Pure.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "s3/protocol/error.h"

namespace lumeofs::s3 {

using Fields = std::vector<std::pair<std::string, std::string>>;
const std::string* find_field(const Fields& fields, std::string_view name);  // or null
std::string field_value(const Fields& fields, std::string_view name);        // or ""
bool is_header_name(std::string_view name);
bool is_header_value(std::string_view value);

struct Request {
    std::string method;
    std::string path;
    std::string bucket, key;    // each may be empty
    Fields query;               // names are unique
    Fields headers;             // names are unique and in lower case
    std::string resource = {};  // the path as it was sent, after the bucket that the host names

    bool has_header(std::string_view name) const { return find_field(headers, name) != nullptr; }
    std::string header(std::string_view name) const { return field_value(headers, name); }
    bool has_parameter(std::string_view name) const { return find_field(query, name) != nullptr; }
    std::string parameter(std::string_view name) const { return field_value(query, name); }
    Result<uint32_t> number(std::string_view parameter_name, uint32_t if_absent) const;
};

// A host named BUCKET.DOMAIN selects that bucket. `domains` are in lower case.
Result<Request> parse_request(std::string_view method,
                              std::string_view uri,
                              const Fields& headers,
                              const std::vector<std::string>& domains);

struct ObjectName {
    std::string bucket, key;
};
// As in Amazon S3, '+' is a space in this header. The signature covers it as sent, so unlike in a
// path, a wrong reading would go unnoticed.
Result<ObjectName> parse_copy_source(std::string_view text);
// Without versioning, an object's only version is "null". "" is accepted too.
Status check_version_id(std::string_view id);

}  // namespace lumeofs::s3
