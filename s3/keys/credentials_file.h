// SPDX-License-Identifier: Apache-2.0
// The file of --credentials: an environment file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
// It accepts `export`, quotes, spaces and comments. A value that a shell and systemd would read
// differently is refused. No error quotes a value. Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace lumeofs::s3 {

struct FixedCredentials {
    std::string id, secret;
};
Result<FixedCredentials> parse_credentials(std::string_view text);

}  // namespace lumeofs::s3
