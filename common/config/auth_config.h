// SPDX-License-Identifier: Apache-2.0
// The keys `auth` and `tls`, which both daemons have. Plain values.
#pragma once

#include <string>

#include "common/config/json_config.h"

namespace lumeofs {

struct AuthConfig {
    std::string key_file;                // "": mode none
    bool optional = false;               // callers may come in clear, too
    bool is_open = false;                // others can reach it, and need no key
    std::string unsaid;                  // the address, if only that has made the mode `key`
    std::vector<std::string> tls_files;  // for HTTP: certificate and key; none: in clear

    // Says what to do about a key that cannot be used. `cure`: the command that makes one.
    Status explained(const Status& why, std::string_view cure) const;
};

// The mode is `key`, unless `none` is written or the daemon listens on loopback.
AuthConfig read_auth(JsonConfig& json, const std::string& address, const std::string& usual_file);

}  // namespace lumeofs
