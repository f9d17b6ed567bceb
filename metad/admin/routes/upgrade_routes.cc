// SPDX-License-Identifier: Apache-2.0
// The releases of servers and clients, and the order to raise the cluster's format.
#include "common/base/release.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/clients.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kAdoptionPatience = 5 * kSecond;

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

// The next command may need the new format in a volume, or on a chunkd. A chunkd learns it from the
// reply to a heartbeat, which the following heartbeat confirms: hence two rounds.
void await_format(Office& at, Nanos deadline, Nanos round_began, int rounds, const Task& then) {
    at.leader.chunkds.call_all();
    at.jobs.volumes.survey([=, &at] {
        const auto& nodes = at.leader.chunkds.nodes;
        const bool all_heard = std::ranges::all_of(nodes, [&](const auto& node) {
            return !nodes.usable(node.first) || node.second.last_beat > round_began;
        });
        const bool volume_lags =
            std::ranges::any_of(at.jobs.volumes.facts(), [&at](const VolumeFacts& one) {
                const Json format = one.share["format"];
                return !format.is_null() && format.number() < at.leader.format().number;
            });
        const Nanos now = at.leader.loop.now();
        const int left = all_heard ? rounds - 1 : rounds;
        if ((left <= 0 && !volume_lags) || now > deadline) return then();
        at.leader.loop.after(kRaftTick, at.leader.guarded([=, &at] {
            await_format(at, deadline, all_heard ? now : round_began, left, then);
        }));
    });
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
    at.health.format().raise([&at, done](const ApiAnswer& answer) {
        if (!answer.is_ok()) return done(answer);
        const Nanos now = at.leader.loop.now();
        await_format(at, now + kAdoptionPatience, now, 2, [=] { done(answer); });
    });
}

}  // namespace lumeofs::metad
