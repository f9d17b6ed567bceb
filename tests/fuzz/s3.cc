// SPDX-License-Identifier: Apache-2.0
// Any input, as the head of an S3 request, a chunked body, a form, XML, a range or a name.
#include "tests/fuzz/s3_properties.h"
#include "tests/fuzz/s3_samples.h"

extern "C" size_t LLVMFuzzerMutate(uint8_t* data, size_t size, size_t size_max);

// Some inputs start over from a valid sample: from nothing, a run never reaches a signed URL or
// the conditions of a policy.
extern "C" size_t LLVMFuzzerCustomMutator(uint8_t* data,
                                          size_t size,
                                          size_t size_max,
                                          unsigned seed) {
    static const std::vector<std::string> samples = lumeofs::s3::parser_samples();
    if (const size_t chosen = seed % (16 * samples.size()); chosen < samples.size())
        size = samples[chosen].copy(reinterpret_cast<char*>(data), size_max);
    return LLVMFuzzerMutate(data, size, size_max);
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    lumeofs::s3::check_parsers({reinterpret_cast<const char*>(data), size});
    return 0;
}
