// SPDX-License-Identifier: Apache-2.0
// Any line is refused, or is the one spelling of a token. A fitting check is also put behind it.
#include "common/auth/token.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include <algorithm>

using namespace lumeofs;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    uint8_t sum[SHA256_DIGEST_LENGTH], check[9];
    EVP_EncodeBlock(check, SHA256(data, size, sum), 6);
    std::replace(check, check + 6, '+', '-');
    std::replace(check, check + 6, '/', '_');
    const std::string text(as_text({data, size}));
    for (const std::string& line : {text, text + "." + std::string(as_text({check, 6}))}) {
        if (const Result<auth::Token> token = auth::parse_token(line))
            LFS_ASSERT(line.find(auth::token_line(*token)) != std::string::npos);
    }
    return 0;
}
