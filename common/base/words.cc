// SPDX-License-Identifier: Apache-2.0
#include "common/base/words.h"

#include <absl/time/time.h>
#include <fmt/format.h>

#include <charconv>

namespace lumeofs {
namespace {

constexpr uint64_t kBeforeDatanodes = 100;

}  // namespace

std::string size_text(uint64_t bytes) {
    const char* const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    size_t unit = 0;
    auto value = static_cast<double>(bytes);
    while (value >= 1023.95 && unit + 1 < std::size(units)) {
        value /= 1024;
        ++unit;
    }
    return fmt::format("{:.{}f} {}", value, unit == 0 ? 0 : 1, units[unit]);
}

std::string time_text(Nanos time) {
    const auto in = [time](Nanos unit) { return (time + unit / 2) / unit; };
    if (time > 0 && time < kSecond) return fmt::format("{} ms", in(kMillisecond));
    if (time < 2 * kMinute) return fmt::format("{} s", in(kSecond));
    if (time < 2 * kHour) return fmt::format("{} min", in(kMinute));
    if (time < 2 * kDay) return fmt::format("{} h", in(kHour));
    return fmt::format("{} days", in(kDay));
}

std::string date_text(Nanos wall) {
    return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixNanos(wall), absl::UTCTimeZone());
}

std::string count_text(uint64_t count, std::string_view noun) {
    return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

std::optional<uint64_t> parse_number(std::string_view text, int base) {
    uint64_t number = 0;
    const auto [end, error] = std::from_chars(text.begin(), text.end(), number, base);
    if (error != std::errc() || end != text.end()) return std::nullopt;
    return number;
}

std::string host_of(std::string_view address) {
    return std::string(address.substr(0, address.rfind(':')));
}

std::string port_of(std::string_view address) {
    return std::string(address.substr(std::min(address.size(), host_of(address).size() + 1)));
}

std::string metad_name(NodeId node) { return "master-" + node.to_string(); }

std::string chunkd_name(NodeId node) {
    if (node.value <= kBeforeDatanodes) return "chunkd-" + node.to_string();
    return "datanode-" + std::to_string(node.value - kBeforeDatanodes);
}

NodeId parse_node_name(std::string_view text) {
    constexpr std::pair<std::string_view, uint64_t> kForms[] = {{"", 0},
                                                                {"master-", 0},
                                                                {"metad-", 0},
                                                                {"metad", 0},
                                                                {"datanode-", kBeforeDatanodes},
                                                                {"master", 0},
                                                                {"datanode", kBeforeDatanodes},
                                                                {"chunkd-", 0},
                                                                {"chunkd", kBeforeDatanodes}};
    for (const auto& [prefix, before] : kForms) {
        if (!text.starts_with(prefix)) continue;
        const auto number = parse_number(text.substr(prefix.size()));
        if (number && *number > 0 && *number <= kMaxNodeId - before)
            return NodeId{before + *number};
    }
    return {};
}

}  // namespace lumeofs
