// SPDX-License-Identifier: Apache-2.0
// Whether mounts still depend on the servers: for `lumeofs cluster stop` (metad/jobs/stop_drain.h),
// and for a server whose host shuts down (common/admin/shutdown_wait.h).
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/sessions/session_service.h"
#include "metad/sessions/stop_confirmations.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kMountsNamed = 20;  // for each volume
constexpr Nanos kShutdownPollPatience = 2 * kSecond;

// Of all volumes. A volume that does not respond is in both lists.
struct MountSurvey {
    std::vector<Json> active;       // may still send changes
    std::vector<Json> unflushed;    // keep a stop from being complete
    bool is_host_stopping = false;  // that of an active one
};

class MountList {
public:
    void add(const std::string& name) {
        if (++count_ <= kMountsNamed) names_.emplace_back(name);
    }
    std::vector<Json> names() const {
        std::vector<Json> all = names_;
        if (count_ > kMountsNamed)
            all.emplace_back(count_text(count_ - kMountsNamed, "other client"));
        return all;
    }
    bool empty() const { return count_ == 0; }

private:
    std::vector<Json> names_;
    size_t count_ = 0;
};

std::string why_unconfirmed(const Leader& leader, const LiveSession& session) {
    if (!session.peer || leader.loop.now() - session.last_renewed > 3 * kBeat)
        return fmt::format(
            "session {0} does not respond; if it is gone for good: lumeofs client evict {0}",
            session.id.value);
    return session.stop.holding.empty() ? "has not confirmed yet" : session.stop.holding;
}

void survey_mounts(Office& at, const std::function<void(const MountSurvey&)>& then) {
    std::vector<Volume> volumes = at.leader.cluster->map().living();
    volumes.emplace_back().name = kDefaultVolume;
    const auto found = std::make_shared<MountSurvey>();
    const auto awaited = std::make_shared<std::set<std::string>>();
    for (const Volume& volume : volumes) awaited->insert(volume.name);
    const ApiRequest request{"GET", "/login/mounts"};
    const auto stop = record::ClusterStop::load(at.leader.records());
    const std::string number = std::to_string(stop ? stop->number : 0);
    for (const Volume& volume : volumes) {
        const ApiDone answered =
            at.leader.guarded([=, name = volume.name](const ApiAnswer& answer) {
                if (awaited->erase(name) == 0) return;
                for (const Json& one : answer.json["active"].items()) found->active.push_back(one);
                for (const Json& one : answer.json["unflushed"].items())
                    found->unflushed.push_back(one);
                found->is_host_stopping |= answer.json["host_stopping"].flag();
                if (!answer.is_ok()) found->active.emplace_back("volume " + name);
                // A volume that is still in the previous stop may yet follow the start.
                const bool follows = answer.json["stopped"].flag() &&
                                     (number == "0" || answer.json["number"].text() == number);
                if (!follows) found->unflushed.emplace_back("volume " + name);
                if (awaited->empty()) then(*found);
            });
        if (volume.group == 0) {
            list_own_mounts(at, request, answered);
        } else {
            ask_volume(at.here, volume, request, answered);
            at.leader.loop.after(kShutdownPollPatience, [answered] { answered(not_leader("")); });
        }
    }
}

std::string why_needed_alone(const Facts& facts, const std::string& name) {
    for (const auto& member : facts.group.members) {
        if (metad_name(member.node) == name) return why_not_stop(facts, member);
    }
    for (const ChunkdFacts& node : facts.chunkds) {
        if (chunkd_name(node.id) == name) return why_not_stop(facts, node);
    }
    return "";
}

// The health report covers the servers that are known to be down. All others of this role must
// confirm that they stay, which they do by not having the route. `then` gets "" if it may stop.
void find_why_needed(Office& at,
                     const std::string& name,
                     const std::function<void(const std::string&)>& then) {
    const bool is_metad = name == metad_name(parse_node_name(name));
    std::vector<std::string> names, addresses;
    for (const Daemon& other : at.health.daemons()) {
        if (other.is_metad != is_metad || other.name == name) continue;
        names.push_back(other.name);
        addresses.push_back(other.address);
    }
    const auto polled = [=, &at](const std::vector<ApiAnswer>& answers) {
        for (size_t i = 0; i < answers.size(); ++i) {
            if (answers[i].status == 404) continue;
            return then(names[i] + (answers[i].is_ok() ? " is stopping too" : " does not respond"));
        }
        at.health.report([=](const Report& report) { then(why_needed_alone(report.facts, name)); });
    };
    at.here.asker.ask_all(
        addresses, {"GET", "/login/stopping"}, kShutdownPollPatience, at.leader.guarded(polled));
}

}  // namespace

void list_own_mounts(Office& at, const ApiRequest&, const ApiDone& done) {
    Leader& leader = at.leader;
    const SessionService& service = at.parts.sessions;
    const auto stop = record::ClusterStop::load(leader.records());
    MountList active, unflushed;
    bool is_host_stopping = false;
    const auto judge = [&](const LiveSession& session, bool is_dormant) {
        if (session.ending || (stop && has_confirmed_stop(leader, session))) return;
        if (is_dormant && (!stop || service.orphans().processes().is_expendable(session.id)))
            return;
        const auto row = leader.state.session(session.id);
        // These acknowledge only durable changes, and last as long as the servers.
        if (!row || row->mount == "lumeofs-http" || row->mount == "lumeofs-mirror") return;
        const std::string name = excerpt(row->host + ":" + row->mount);
        if (!is_dormant) active.add(name);
        is_host_stopping |= !is_dormant && session.traffic.is_host_stopping;
        unflushed.add(name + " (" + why_unconfirmed(leader, session) + ")");
    };
    for (const auto& [id, session] : leader.clients.sessions)
        judge(session, leader.clients.leases.is_dormant(id));
    for (const auto& [id, session] : service.dormant().parked()) judge(session, true);
    if (const size_t files = stop ? leader.clients.leases.written().size() : 0; files > 0) {
        const std::string text = count_text(files, "file") + " being written";
        if (active.empty()) active.add(text);
        if (unflushed.empty()) unflushed.add(text);
    }
    done({200,
          {{"stopped", stop.has_value()},
           {"number", std::to_string(stop ? stop->number : 0)},
           {"active", active.names()},
           {"host_stopping", is_host_stopping},
           {"unflushed", unflushed.names()}}});
}

void show_cluster_stop(Office& at, const ApiRequest&, const ApiDone& done) {
    const auto tell = [&at, done](const MountSurvey& mounts) {
        const auto stop = record::ClusterStop::load(at.leader.records());
        const char* progress = mounts.unflushed.empty() ? "stopped" : "stopping";
        done({200,
              {{"state", stop ? progress : "running"},
               {"since_at", stop ? Json(date_text(stop->since)) : Json()},
               {"waiting_for", mounts.unflushed}}});
    };
    at.leader.is_stopped() ? survey_mounts(at, tell) : tell({});
}

void set_cluster_stop(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const std::string enable, request.choice("enable", {"true", "false"}));
    if (enable.empty()) return done(api_error(400, "bad_request", "enable must be true or false"));
    const bool stops = enable == "true";
    const Task tell = [=, &at] { show_cluster_stop(at, request, done); };
    if (stops == at.leader.is_stopped()) return tell();
    const uint64_t number = at.leader.consensus.status().commit.value;
    at.leader.propose(stops ? record::ClusterStop::save(number) : record::ClusterStop::erase(),
                      on_success(done, tell));
}

void judge_departure(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (request.from.role != Role::chunkd && right_of(request.from.role) < Right::view)
        return done(api_error(403, "forbidden", "only a server may ask this"));
    survey_mounts(at, [=, &at](const MountSurvey& mounts) {
        if (mounts.active.empty() || request.arguments["needed"].flag())
            return done({200,
                         {{"may_stop", mounts.active.empty()},
                          {"host_stopping", mounts.is_host_stopping}}});
        const std::string awaited =
            mounts.active.front().text() + (mounts.active.size() > 1 ? " and others" : "");
        find_why_needed(at, request.arguments["node"].text(), [=](const std::string& why) {
            if (why.empty()) return done({200, {{"may_stop", true}}});
            done({200,
                  {{"may_stop", false},
                   {"host_stopping", mounts.is_host_stopping},
                   {"reason", awaited + " may still write, and " + why}}});
        });
    });
}

}  // namespace lumeofs::metad
