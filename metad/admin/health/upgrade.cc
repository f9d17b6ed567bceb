// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/upgrade.h"

#include "common/base/release.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/clients.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kReleasePatience = 4 * kSecond;

// Also those that are away.
std::vector<Daemon> all_daemons(const Leader& leader) {
    std::vector<Daemon> all;
    for (const auto& member : leader.consensus.status().members)
        all.push_back({metad_name(member.node), member.address, true});
    for (const NodeRow& row : leader.node_rows()) {
        if (leader.nodes.contains(row.id) && !leader.directive(Directive::removed, row.id))
            all.push_back({chunkd_name(row.id), row.address});
    }
    return all;
}

using Releases = std::vector<NodeRelease>;

void ask_releases(Office& at,
                  std::function<void(const std::vector<Daemon>&, const Releases&)> then) {
    const std::vector<Daemon> daemons = all_daemons(at.leader);
    std::vector<std::string> addresses;
    for (const Daemon& one : daemons) addresses.push_back(one.address);
    const auto answered = [daemons, then](const std::vector<ApiAnswer>& answers) {
        Releases nodes;
        for (size_t i = 0; i < daemons.size(); ++i) {
            const bool is_it = answers[i].json["id"].text() == daemons[i].name;
            nodes.push_back({daemons[i].name, is_it ? answers[i].json : Json()});
        }
        then(daemons, nodes);
    };
    at.here.asker.ask_all(
        addresses, {"GET", "/release"}, kReleasePatience, at.leader.guarded(answered));
}

// Why it would not come back from a restart; null if it would.
Json restart_trouble(uint64_t format, const Json& said) {
    if (said.is_null()) return "it does not say its release";
    const Json installed = said["installed"];
    if (installed.is_null()) return said["trouble"];
    const Release next{installed["release"].text(),
                       static_cast<uint32_t>(installed["oldest_format"].number()),
                       static_cast<uint32_t>(installed["newest_format"].number())};
    return Json::unless_empty(next.check_format(format).text());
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

void raise_format(Office& at, const ApiDone& done) {
    ask_releases(at, [&at, done](const std::vector<Daemon>&, const Releases& nodes) {
        const FormatOutlook outlook = judge_format(at.leader.format(), nodes);
        const std::string has = fmt::format("the cluster has format {}", outlook.newest);
        const auto answer = [&](const std::string& text) {
            return ApiAnswer{200, {{"format", outlook.newest}, {"message", text}}};
        };
        if (!outlook.hindrance.empty())
            return done(api_error(409, "conflict", outlook.hindrance, "lumeofs upgrade status"));
        if (outlook.newest == at.leader.format()) return done(answer(has + " already"));
        const std::string text = has + " now: no node can go back to a release without it";
        at.direct({.kind = Directive::format, .amount = outlook.newest},
                  false,
                  done,
                  [&at, done, text, risen = answer(text)] {
                      at.here.note(LogLevel::info, "FORMAT", "", text);
                      done(risen);
                  });
    });
}

}  // namespace

FormatOutlook judge_format(uint64_t format, const std::vector<NodeRelease>& nodes) {
    FormatOutlook outlook{format};
    for (const NodeRelease& node : nodes)
        outlook.newest = std::max(outlook.newest, node.said["newest_format"].number());
    for (const auto& [name, said] : nodes) {
        if (said["restart_needed"].flag()) {
            outlook.hindrance = name + " does not run the program that is installed";
        } else if (outlook.newest == format || said["newest_format"].number() == outlook.newest) {
            continue;
        } else if (said.is_null()) {
            outlook.hindrance = name + " does not say its release: start it, or remove it";
        } else {
            outlook.hindrance = fmt::format("{} runs release {}, which has no format {}",
                                            name,
                                            said["release"].text(),
                                            outlook.newest);
        }
        break;
    }
    return outlook;
}

void Office::watch_format() {
    const Nanos now = leader.loop.now();
    if (leader.format() >= own_release().newest_format) return format_clock.note(false, now);
    Releases nodes;
    for (const Daemon& one : all_daemons(leader)) {
        const auto seen = seen_.find(one.name);
        const bool is_heard = seen != seen_.end() && seen->second.fresh;
        nodes.push_back({one.name, is_heard ? seen->second.status : Json()});
    }
    const FormatOutlook outlook = judge_format(leader.format(), nodes);
    format_clock.note(outlook.hindrance.empty(), now);
    if (format_clock.left(now) != 0) return;
    format_clock.note(false, now);
    raise_format(*this, [](const ApiAnswer&) {});
}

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
    ask_releases(at, [&at, add](const std::vector<Daemon>& daemons, const Releases& nodes) {
        const uint64_t format = at.leader.format();
        std::vector<Json> items;
        for (size_t i = 0; i < nodes.size(); ++i) {
            Json one = {{"id", daemons[i].name},
                        {"role", daemons[i].is_metad ? "metad" : "chunkd"},
                        {"address", daemons[i].address}};
            if (!nodes[i].said.is_null()) one.merge(nodes[i].said);
            items.push_back(one.set("trouble", restart_trouble(format, nodes[i].said)));
        }
        const FormatOutlook outlook = judge_format(format, nodes);
        const auto left = at.format_clock.left(at.leader.loop.now());
        const bool rises = outlook.newest > format && outlook.hindrance.empty();
        add({{"format", format},
             {"newest_format", outlook.newest},
             {"hindrance", Json::unless_empty(outlook.hindrance)},
             {"rises_in_seconds", rises ? Json(left.value_or(kFormatPatience) / kSecond) : Json()},
             {"leader_id", metad_name(at.here.self())},
             {"nodes", items}});
    });
}

void finish_upgrade(Office& at, const ApiRequest&, const ApiDone& done) { raise_format(at, done); }

}  // namespace lumeofs::metad
