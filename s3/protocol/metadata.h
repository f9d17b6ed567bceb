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
// The Content-Security-Policy of an object, or "". It never allows scripts: all buckets share an
// origin, so a page would act on the presigned URLs and stored data of the others.
std::string_view sandbox_for(std::string_view content_type);

}  // namespace lumeofs::s3
