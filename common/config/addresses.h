// SPDX-License-Identifier: Apache-2.0
// Lists of metads as people write them, in configurations and on command lines. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace lumeofs {

inline constexpr uint32_t kMetadPort = 9100;

// A host name or IP address without a port. An IPv6 address is returned in brackets.
Result<std::string> parse_host(std::string_view text);
// "h1, h2:9200" -> "h1:9100" and "h2:9200". Errc::config names the part that is wrong.
Result<std::vector<std::string>> parse_metads(std::string_view text);
// Any number of such lists, one per line, with comments.
Result<std::vector<std::string>> parse_metads_file(std::string_view text);

// The source of a mount.
struct Source {
    static constexpr std::string_view kExpected = "HOST[:PORT][,HOST...][:[@VOLUME][/PATH]]";
    std::vector<std::string> metads;
    std::string volume, path;  // "": not named
};
Result<Source> parse_source(std::string_view text);

}  // namespace lumeofs
