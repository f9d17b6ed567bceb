// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/gateway_roster.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/namespace/records/gateway.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kGatewayForgottenAfter = 3'600 * kSecond;
constexpr size_t kGatewaysMax = 256;

const char* gateway_state(const GatewayFacts& one) {
    if (one.has_stopped) return "stopped";
    if (one.silent > kGatewayOfflineAfter) return "offline";
    return one.has_reported ? "online" : "unknown";
}

}  // namespace

void GatewayRoster::note(const Json& report) {
    const record::Gateway row{excerpt(report["host"].text()),
                              excerpt(report["url"].text(), 300),
                              report["stopping"].flag()};
    const Name name(row.host, row.url);
    heard_.erase(name);
    if (heard_.size() == kGatewaysMax)
        heard_.erase(
            std::ranges::min_element(heard_, {}, [](const auto& one) { return one.second.at; }));
    const uint64_t expiry =
        std::min<uint64_t>(report["certificate_expiry_seconds"].number(), INT64_MAX / kSecond);
    heard_[name] = {{.host = row.host,
                     .url = row.url,
                     .has_stopped = row.has_stopped,
                     .has_reported = true,
                     .release = excerpt(report["release"].text()),
                     .certificate_expiry = static_cast<Nanos>(expiry) * kSecond},
                    leader_.loop.now()};

    const auto rows = record::Gateway::load_all(leader_.records());
    const auto old = std::ranges::find(
        rows, name, [](const record::Gateway& one) { return Name(one.host, one.url); });
    // The next report repeats a save that has failed.
    if (old != rows.end() || rows.size() < kGatewaysMax) {
        if (old == rows.end() || *old != row) leader_.propose(row.save());
    } else if (const auto stopped = std::ranges::find(rows, true, &record::Gateway::has_stopped);
               stopped != rows.end()) {
        leader_.propose(stopped->erase());
    }
}

void GatewayRoster::remove(const GatewayFacts& gateway, const std::function<void(Status)>& done) {
    heard_.erase({gateway.host, gateway.url});
    leader_.propose(record::Gateway{gateway.host, gateway.url}.erase(), done);
}

std::vector<GatewayFacts> GatewayRoster::facts() const {
    const Nanos now = leader_.loop.now();
    std::map<Name, GatewayFacts> known;
    for (const record::Gateway& row : record::Gateway::load_all(leader_.records())) {
        known[{row.host, row.url}] = {.host = row.host,
                                      .url = row.url,
                                      .has_stopped = row.has_stopped,
                                      .silent = now - leader_.since};
    }
    for (const auto& [name, heard] : heard_) {
        const bool has_left = heard.facts.has_stopped || now - heard.at > kGatewayForgottenAfter;
        if (has_left && !known.contains(name)) continue;
        (known[name] = heard.facts).silent = now - heard.at;
    }
    std::vector<GatewayFacts> all;
    all.reserve(known.size());
    for (auto& [name, one] : known) all.push_back(std::move(one));
    return all;
}

std::vector<Json> GatewayRoster::list() const {
    std::vector<Json> items;
    for (const GatewayFacts& one : facts()) {
        const Nanos expiry = one.certificate_expiry;
        items.push_back(
            {{"host", one.host},
             {"url", one.url},
             {"release", one.release},
             {"online", one.is_online()},
             {"state", gateway_state(one)},
             {"certificate_expires_at", expiry == 0 ? Json() : Json(date_text(expiry))}});
    }
    return items;
}

}  // namespace lumeofs::metad
