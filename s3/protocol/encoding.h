// SPDX-License-Identifier: Apache-2.0
// The text encodings of S3: URIs, hexadecimal, Base64, times and lists. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace lumeofs::s3 {

// A path keeps its slashes. In a query, and in the source of a copy, '+' is a space.
enum class UriPart : bool { path, query };
std::string uri_encode(std::string_view bytes, UriPart part);
std::optional<std::string> uri_decode(std::string_view text, UriPart part);

std::string to_hex(std::string_view bytes);
std::optional<std::string> from_hex(std::string_view text);
std::string to_base64(std::string_view bytes);
std::optional<std::string> from_base64(std::string_view text);

std::string iso_time(int64_t seconds);                         // 2013-05-24T00:00:00.000Z
std::optional<int64_t> parse_amz_time(std::string_view text);  // 20130524T000000Z

std::string lower_case(std::string_view text);
std::string_view without_quotes(std::string_view text);
std::vector<std::string_view> split(std::string_view text, char separator);  // "" has no items
// The text before and after the first separator. Without one, the second is empty.
std::pair<std::string_view, std::string_view> cut(std::string_view text, char separator);
// `patterns` are separated by spaces. A final * matches any ending.
bool is_listed(std::string_view patterns, std::string_view name);

}  // namespace lumeofs::s3
