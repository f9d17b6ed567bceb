// SPDX-License-Identifier: Apache-2.0
// Any input, as the head of an S3 request, a chunked body, a form, XML, a range or a name.
#include "tests/fuzz/s3_properties.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    lumeofs::s3::check_parsers({reinterpret_cast<const char*>(data), size});
    return 0;
}
