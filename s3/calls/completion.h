// SPDX-License-Identifier: Apache-2.0
// Completion: the part list of CompleteMultipartUpload, and the ETag and checksum that follow from
// the parts without reading their data. Pure.
#pragma once

#include "s3/protocol/checksum.h"
#include "s3/store/types.h"

namespace lumeofs::s3 {

Result<std::vector<store::PartInfo>> parse_part_list(std::string_view document);

// The checksum headers that CreateMultipartUpload stores and returns.
Result<Fields> checksum_plan(const Request& request);

// Checks the request's claims against the stored parts. `object` arrives with the upload's headers.
// Requires: `listed` and `stored` name the same parts.
Status describe_completed(const Request& request,
                          const std::vector<store::PartInfo>& listed,
                          const std::vector<store::PartInfo>& stored,
                          store::ObjectInfo* object);

}  // namespace lumeofs::s3
