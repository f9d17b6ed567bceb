// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/clients.h"

#include <cmath>

#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/managers.h"
#include "metad/jobs/base/paths.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kClientsPatience = 2 * kSecond;
constexpr uint64_t kSessionsPerPage = 1'000;

struct ClientSurvey {
    AllClients found;
    std::set<std::string> awaited;  // volumes
    std::function<void(const AllClients&)> then;

    void end() {
        for (const std::string& name : std::exchange(awaited, {}))
            found.silent_volumes.emplace_back(name);
        if (const auto tell = std::exchange(then, nullptr)) tell(found);
    }
};

void ask_sessions(Office& at,
                  const std::shared_ptr<ClientSurvey>& survey,
                  const Volume& volume,
                  uint64_t after) {
    const ApiRequest request{"GET", "/sessions", {{"limit", kSessionsPerPage}, {"after", after}}};
    const ApiDone answered = at.leader.guarded([=, &at](const ApiAnswer& page) {
        if (!survey->then) return;
        for (Json one : page.json["items"].items())
            survey->found.items.push_back(one.set("volume", volume.name));
        if (const uint64_t next = page.json["next"].number(); next > after)
            return ask_sessions(at, survey, volume, next);
        if (!page.is_ok()) survey->found.silent_volumes.emplace_back(volume.name);
        survey->awaited.erase(volume.name);
        if (survey->awaited.empty()) survey->end();
    });
    if (volume.group == 0) return list_sessions(at, request, answered);
    ask_volume(at.here, volume, request, answered);
}

// An operation counts as 4 kB of data, so that a stream outranks a light loop of small calls.
double load_of(const Json& client) {
    constexpr double kMegabytesPerOperation = 0.004;
    return client["read_mbps"].real() + client["write_mbps"].real() +
           kMegabytesPerOperation *
               std::max(client["file_ops_per_s"].real(), client["ops_per_s"].real());
}

}  // namespace

void gather_clients(Office& at, std::function<void(const AllClients&)> then) {
    std::vector<Volume> volumes = at.leader.cluster->map().living();
    volumes.emplace_back().name = kDefaultVolume;
    const auto survey = std::make_shared<ClientSurvey>();
    survey->then = std::move(then);
    for (const Volume& volume : volumes) survey->awaited.insert(volume.name);
    for (const Volume& volume : volumes) ask_sessions(at, survey, volume, 0);
    if (survey->then)
        at.leader.loop.after(kClientsPatience, at.leader.guarded([survey] { survey->end(); }));
}

Json traffic_json(const ClientTraffic& traffic, Nanos now) {
    const bool counts = !traffic.release.empty();
    const auto known = [counts](const Json& value) { return counts ? value : Json(); };
    Json watch;
    if (const auto& report = traffic.watch) {
        watch = {{"lag_ms", report->lag_ns / kMillisecond},
                 {"gaps", report->gaps},
                 {"weakened", report->weakened},
                 {"log_is_off", report->log_is_off}};
    }
    return {{"release", known(traffic.release)},
            {"read_mbps", known(as_mbps(traffic.read.rate.per_second(now)))},
            {"write_mbps", known(as_mbps(traffic.written.rate.per_second(now)))},
            {"file_ops_per_s", known(std::llround(traffic.operations.rate.per_second(now)))},
            {"bytes_read", known(traffic.read.total)},
            {"bytes_written", known(traffic.written.total)},
            {"file_ops", known(traffic.operations.total)},
            {"unwritten_bytes", known(traffic.unwritten_bytes)},
            {"stalled_ms", traffic.stalled > 0 ? Json(traffic.stalled / kMillisecond) : Json()},
            {"stalled_on", Json::unless_empty(traffic.stalled_on)},
            {"kernel", Json::unless_empty(traffic.kernel)},
            {"restarts_after_crash", traffic.kernel.empty() ? Json() : Json(traffic.restarts)},
            {"ignores_syncfs", Json::unless_empty(traffic.ignores_syncfs)},
            {"lost_in_crash", known(traffic.lost_in_crash)},
            {"inotify", watch}};
}

void list_sessions(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    Leader& leader = at.leader;
    const Nanos now = leader.loop.now();
    std::map<SessionId, InodeId> owed;
    for (const PendingRecall& recall : leader.clients.leases.pending())
        owed.emplace(recall.session, recall.ino);
    const ManagedKeys managed(leader, request);
    const Json only_key = request.arguments["key"];
    Paths paths(leader.state, Paths::kUsualRows, request.root);
    std::vector<Json> items;
    const auto& parked = at.parts.sessions.dormant().parked();
    std::map<SessionId, const LiveSession*> sessions;
    for (auto it = leader.clients.sessions.first_after(SessionId{after});
         it != leader.clients.sessions.end();
         ++it)
        sessions.emplace(it->first, &it->second);
    for (auto it = parked.upper_bound(SessionId{after}); it != parked.end(); ++it)
        sessions.emplace(it->first, &it->second);
    for (const auto& [id, session] : sessions) {
        if (items.size() == limit) return done(api_list(items, items.back()["id"].number()));
        const LiveSession& live = *session;
        const auto row = leader.state.session(id);
        if (!row || !managed.contains(row->credential)) continue;
        const char* state =
            leader.clients.leases.is_dormant(id) || parked.contains(id) ? "dormant" : "live";
        // The leader's own count includes the closed files that a client caches.
        const bool is_reported = !live.traffic.release.empty();
        const wire::CredentialT* key = leader.cluster->state.credential(row->credential);
        if (!only_key.is_null() && (!key || key->name != only_key.text())) continue;
        items.push_back(
            {{"id", id.to_string()},
             {"host", row->host},
             {"mount", row->mount},
             {"address", live.peer ? Json(live.peer->address()) : Json()},
             {"key", key ? Json(key->name) : Json()},
             {"key_id", key ? Json(std::to_string(key->id)) : Json()},
             {"state", live.ending ? "fenced" : state},
             {"connected", live.peer != nullptr},
             {"last_heard_ms", (now - live.last_renewed) / kMillisecond},
             {"open_files",
              is_reported ? live.traffic.open_files : leader.clients.leases.opened_by(id).size()},
             {"ops_per_s", static_cast<uint64_t>(live.operations.per_second(now))},
             {"owes", owed.contains(id) ? Json(paths.called(owed[id])) : Json()}});
        items.back().merge(traffic_json(live.traffic, now));
    }
    done(api_list(items));
}

void evict_session(Office& at, const ApiRequest& request, const ApiDone& done) {
    const SessionId id{parse_number(request.subject).value_or(0)};
    const auto row = at.leader.state.session(id);
    if (!row || !ManagedKeys(at.leader, request).contains(row->credential)) {
        return done(api_error(
            404, "not_found", "there is no session " + request.subject, "lumeofs client list"));
    }
    at.parts.sessions.evict(id, [=] {
        done({200, {{"id", id.to_string()}, {"state", "fenced"}}});
    });
}

void list_all_clients(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    gather_clients(at, [limit, done](const AllClients& all) {
        double read = 0, written = 0;
        // Clients that block others come first, so that no limit hides them.
        std::multimap<std::pair<bool, double>, Json, std::greater<>> ranked;
        for (const Json& one : all.items) {
            read += one["read_mbps"].real();
            written += one["write_mbps"].real();
            ranked.emplace(std::pair(!one["owes"].is_null(), load_of(one)), one);
        }
        std::vector<Json> items;
        for (auto one = ranked.begin(); one != ranked.end() && items.size() < limit; ++one)
            items.push_back(one->second);
        done(
            {200,
             api_list(items).json.merge({{"count", all.items.size()},
                                         {"read_mbps", read},
                                         {"write_mbps", written},
                                         {"unmeasured", 0},  // scripts of 0.4.0 may require the key
                                         {"silent_volumes", all.silent_volumes}})});
    });
}

}  // namespace lumeofs::metad
