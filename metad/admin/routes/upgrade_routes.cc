// SPDX-License-Identifier: Apache-2.0
// The releases of servers and clients, and the order to raise the cluster's format.
#include "common/base/release.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/clients.h"

namespace lumeofs::metad {
namespace {

// Why it would not come back from a restart; null if it would.
Json restart_trouble(uint64_t format, const std::optional<ReleaseReply>& said) {
    if (!said) return "it does not say its release";
    if (!said->installed) return said->trouble;
    return Json::unless_empty(said->installed->check_format(format).text());
}

// Those whose release is known, and is not the leader's.
Json other_clients_json(const AllClients& all) {
    std::vector<Json> clients;
    for (const Json& one : all.items) {
        // The process of such a session has most likely ended, so there is nothing to upgrade.
        if (one["state"].text() == "dormant" && !one["connected"].flag()) continue;
        if (!one["release"].is_null() && one["release"].text() != own_release().name)
            clients.push_back(one);
    }
    return {{"other_clients", clients}, {"silent_volumes", all.silent_volumes}};
}

}  // namespace

// Servers and clients are asked at the same time, since either may take seconds to answer.
void upgrade_status(Office& at, const ApiRequest&, const ApiDone& done) {
    const auto first = std::make_shared<Json>();
    const auto add = [first, done](const Json& part) {
        if (first->is_null()) {
            *first = part;
        } else {
            done({200, Json(part).merge(*first)});
        }
    };
    gather_clients(at, [add](const AllClients& all) { add(other_clients_json(all)); });
    at.health.format().ask_releases([&at, add](const std::vector<Daemon>& daemons,
                                               const Releases& nodes) {
        const uint64_t format = at.leader.format().number;
        std::vector<Json> items;
        for (size_t i = 0; i < nodes.size(); ++i) {
            Json one = {{"id", daemons[i].name},
                        {"role", daemons[i].is_metad ? "metad" : "chunkd"},
                        {"address", daemons[i].address}};
            if (const auto& said = nodes[i].said) one.merge(said->json);
            items.push_back(one.set("trouble", restart_trouble(format, nodes[i].said)));
        }
        const FormatOutlook outlook = judge_format(format, nodes);
        const auto left = at.health.format().time_left();
        const bool rises = outlook.newest > format && outlook.hindrance.empty();
        add({{"format", format},
             {"newest_format", outlook.newest},
             {"hindrance", Json::unless_empty(outlook.hindrance)},
             {"rises_in_seconds", rises ? Json(left.value_or(kFormatPatience) / kSecond) : Json()},
             {"leader_id", metad_name(at.here.self())},
             {"nodes", items}});
    });
}

void finish_upgrade(Office& at, const ApiRequest&, const ApiDone& done) {
    at.health.format().raise(done);
}

}  // namespace lumeofs::metad
