// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/gateway_roster.h"

#include <algorithm>

#include "common/base/text.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kGatewayOfflineAfter = 20 * kSecond;
constexpr Nanos kGatewayForgottenAfter = 3'600 * kSecond;
constexpr size_t kGatewaysMax = 256;

}  // namespace

void GatewayRoster::note(const Json& report, Nanos now) {
    const std::pair name(excerpt(report["host"].text()), excerpt(report["url"].text(), 300));
    by_host_and_url_.erase(name);
    if (report["stopping"].flag()) return;
    if (by_host_and_url_.size() == kGatewaysMax) {
        by_host_and_url_.erase(std::ranges::min_element(
            by_host_and_url_, {}, [](const auto& entry) { return entry.second.at; }));
    }
    by_host_and_url_[name] = {excerpt(report["release"].text()), now};
}

Json GatewayRoster::list(Nanos now) const {
    std::vector<Json> items;
    for (const auto& [name, heard] : by_host_and_url_) {
        if (now - heard.at > kGatewayForgottenAfter) continue;
        items.push_back({{"host", name.first},
                         {"url", name.second},
                         {"release", heard.release},
                         {"online", now - heard.at <= kGatewayOfflineAfter}});
    }
    return items;
}

}  // namespace lumeofs::metad
