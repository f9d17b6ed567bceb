// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/upgrade.h"

#include "common/base/release.h"
#include "common/base/words.h"
#include "metad/namespace/records/cluster.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kReleasePatience = 4 * kSecond;

// Also those that are away.
std::vector<Daemon> all_daemons(const Leader& leader) {
    std::vector<Daemon> all;
    for (const auto& member : leader.consensus.status().members)
        all.push_back({metad_name(member.node), member.address, true});
    for (const NodeRow& row : leader.node_rows()) {
        if (leader.chunkds.nodes.contains(row.id) && !leader.is_removed(row.id))
            all.push_back({chunkd_name(row.id), row.address});
    }
    return all;
}

}  // namespace

void FormatWatch::ask_releases(const ReleasesDone& then) {
    const std::vector<Daemon> daemons = all_daemons(leader_);
    std::vector<std::string> addresses;
    for (const Daemon& one : daemons) addresses.push_back(one.address);
    const auto answered = [daemons, then](const std::vector<ApiAnswer>& answers) {
        Releases nodes;
        for (size_t i = 0; i < daemons.size(); ++i) {
            nodes.push_back({daemons[i].name});
            if (const auto reply = parse_release_reply(daemons[i].name, answers[i]))
                nodes.back().said = *reply;
        }
        then(daemons, nodes);
    };
    asker_.ask_all(addresses, {"GET", "/release"}, kReleasePatience, leader_.guarded(answered));
}

void FormatWatch::raise(const ApiDone& done) {
    ask_releases([this, done](const std::vector<Daemon>&, const Releases& nodes) {
        const FormatOutlook outlook = judge_format(leader_.format().number, nodes);
        const std::string has = fmt::format("the cluster has format {}", outlook.newest);
        const auto answer = [&](const std::string& text) {
            return ApiAnswer{200, {{"format", outlook.newest}, {"message", text}}};
        };
        if (!outlook.hindrance.empty())
            return done(api_error(409, "conflict", outlook.hindrance, "lumeofs upgrade status"));
        if (outlook.newest == leader_.format().number) return done(answer(has + " already"));
        const std::string text = has + " now: no node can go back to a release without it";
        leader_.propose(record::Format{outlook.newest}.save(),
                        [this, done, text, risen = answer(text)](const Status& status) {
                            if (!status.is_ok()) return done(api_error(status));
                            report_event_(LogLevel::info, "FORMAT", "", text);
                            done(risen);
                        });
    });
}

FormatOutlook judge_format(uint64_t format, const std::vector<NodeRelease>& nodes) {
    FormatOutlook outlook{format};
    for (const NodeRelease& node : nodes) {
        if (node.said) outlook.newest = std::max(outlook.newest, node.said->running.newest_format);
    }
    for (const auto& [name, said] : nodes) {
        if (said && said->running.restart_needed) {
            outlook.hindrance = name + " does not run the program that is installed";
        } else if (outlook.newest == format ||
                   (said && said->running.newest_format == outlook.newest)) {
            continue;
        } else if (!said) {
            outlook.hindrance = name + " does not say its release: start it, or remove it";
        } else {
            outlook.hindrance = fmt::format("{} runs release {}, which has no format {}",
                                            name,
                                            said->running.release,
                                            outlook.newest);
        }
        break;
    }
    return outlook;
}

void FormatWatch::tick(const std::map<std::string, Seen>& surveyed) {
    const Nanos now = leader_.loop.now();
    if (leader_.format().number >= own_release().newest_format) return clock_.note(false, now);
    Releases nodes;
    for (const Daemon& one : all_daemons(leader_)) {
        const auto seen = surveyed.find(one.name);
        const bool is_heard = seen != surveyed.end() && seen->second.fresh;
        nodes.push_back({one.name});
        if (is_heard) nodes.back().said = ReleaseReply{seen->second.status.running};
    }
    const FormatOutlook outlook = judge_format(leader_.format().number, nodes);
    clock_.note(outlook.hindrance.empty(), now);
    if (clock_.left(now) != 0) return;
    clock_.note(false, now);
    raise([](const ApiAnswer&) {});
}

}  // namespace lumeofs::metad
