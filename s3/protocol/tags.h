// SPDX-License-Identifier: Apache-2.0
// The tags of an object. They are stored as in the header x-amz-tagging: URL-encoded, in the order
// of their keys. Pure.
#pragma once

#include <map>
#include <string>

#include "s3/protocol/error.h"

namespace lumeofs::s3 {

using Tags = std::map<std::string, std::string>;

Result<Tags> parse_tag_header(std::string_view text);
Result<Tags> parse_tag_document(std::string_view xml);
std::string tag_header(const Tags& tags);

}  // namespace lumeofs::s3
