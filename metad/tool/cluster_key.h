// SPDX-License-Identifier: Apache-2.0
// The cluster key of a restore: whether the saved one still fits, and a new one if it is lost.
//
// A backup contains no secret, only the numbers of the key's generations. Those reveal a key that
// predates the newest backup. A later rotation, or another secret under the same number, is known
// only to the chunkds, so they are asked. No function but install_key changes a file.
// Blocking; single-thread: main.
#pragma once

#include "common/auth/key_file.h"
#include "metad/tool/image.h"

namespace lumeofs::metad::tool {

// Errc::config unless the file belongs to the image's cluster and has the generation in use.
// A file that is newer than `keys` raises their generations.
Result<auth::Tokens> check_key_file(const std::string& file, const Image& image, LaterKeys* keys);

// Errc::config if the running chunkds show that metads with `tokens` would refuse them. No tokens:
// authentication is disabled. The result is a remark for the administrator, and may be empty.
Result<std::string> confirm_with_chunkds(const std::string& file,
                                         const auth::Tokens& tokens,
                                         const Image& image,
                                         LaterKeys* keys);

// A new generation, which retires all others in `keys`. The keys of chunkds and join tokens cannot
// be reissued, so they are revoked there. Each file must be absent, or belong to this cluster.
Result<auth::Token> plan_new_key(FileSystem& fs,
                                 const std::vector<std::string>& files,
                                 const Image& image,
                                 LaterKeys* keys);
// Returns the name under which the previous key is kept; "" if there was none.
Result<std::string> install_key(FileSystem& fs, const std::string& file, const auth::Token& key);

}  // namespace lumeofs::metad::tool
