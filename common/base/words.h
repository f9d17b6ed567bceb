// SPDX-License-Identifier: Apache-2.0
// Words for people: sizes, times, counts, and the names of nodes.
//
// A node has one name in every log and answer: metad N is master-N, chunkd 100+N is datanode-N, and
// a chunkd with a number up to 100 is chunkd-N. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "common/base/ids.h"
#include "common/base/limits.h"

namespace lumeofs {

inline constexpr uint64_t kMegabyte = 1'000'000;               // of every rate that ends in _mbps
inline constexpr std::string_view kDefaultVolume = "default";  // of group 0
inline constexpr uint64_t kMaxNodeId = 1'000'000;

std::string size_text(uint64_t bytes);                          // "0 B", "1.5 GiB"
std::string time_text(Nanos time);                              // "12 s", "6 min", "9 days"
std::string date_text(Nanos wall);                              // RFC 3339, in UTC
std::string count_text(uint64_t count, std::string_view noun);  // "1 chunk", "2 chunks"
std::optional<uint64_t> parse_number(std::string_view text, int base = 10);

// Of HOST:PORT; port_of() is empty without one.
std::string host_of(std::string_view address);
std::string port_of(std::string_view address);
std::string metad_name(NodeId node);
std::string chunkd_name(NodeId node);
// A number, a name, metad-N, chunkd-N, or a name of `lumeofs dev` (metad1, chunkd2). 0: none.
NodeId parse_node_name(std::string_view text);

}  // namespace lumeofs
