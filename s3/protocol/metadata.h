// SPDX-License-Identifier: Apache-2.0
// The headers that are stored with an object and returned with it. Pure.
#pragma once

#include "s3/protocol/request.h"

namespace lumeofs::s3 {

inline constexpr std::string_view kUserMetadataPrefix = "x-amz-meta-";

Result<Fields> metadata_to_store(const Request& request);
// Applies the response-* parameters. A file's owner can forge `stored` on a mount, so only
// well-formed metadata passes.
Result<Fields> metadata_to_send(const Request& request, const Fields& stored);

}  // namespace lumeofs::s3
