// SPDX-License-Identifier: Apache-2.0
// The Content-Type of a file that was written through a mount. The table is built in, so that all
// gateways agree. Pure.
#pragma once

#include <string_view>

namespace lumeofs::s3::store {

std::string_view content_type_of(std::string_view name);  // by its extension; "" if unknown

}  // namespace lumeofs::s3::store
