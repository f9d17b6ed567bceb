// SPDX-License-Identifier: Apache-2.0
// The command line of lumeofs-s3, and the files that it names. Blocking; single-thread: main.
#pragma once

#include "common/base/network.h"
#include "common/config/command_line.h"
#include "s3/keys/access_keys.h"
#include "s3/store/names.h"

namespace lumeofs::s3 {

struct Options {
    AccessKeys::Options keys;
    std::string host;
    uint16_t port = 0;
    std::string certificate_file, certificate_key_file;  // "": plain HTTP
    std::vector<std::string> domains;
    std::vector<std::string> cors_origins;     // of parse_origin_pattern()
    std::vector<std::string> ignored_headers;  // in lower case
    std::vector<std::string> listed_buckets;   // which anybody may list while they are public
    std::string region;
    std::vector<Network> metrics_networks;
    Nanos upload_expiry = 0;
    bool logs_requests = false;

    std::string url() const;
};

CommandSyntax command_syntax();
Result<Options> read_options(const CommandLine& given);

}  // namespace lumeofs::s3
