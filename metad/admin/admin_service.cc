// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/admin_service.h"

#include "common/admin/process_routes.h"
#include "common/base/words.h"
#include "metad/admin/history/order_text.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/managers.h"
#include "metad/admin/routes/not_yet.h"
#include "metad/backup/keeper.h"
#include "metad/leader/porter.h"

namespace lumeofs::metad {
namespace {

bool is_of_other_volume(const ApiRequest& request) {
    return !request.volume.empty() && request.volume != kDefaultVolume;
}

void serve_as_leader(Office& at, const Route& route, ApiRequest request, const ApiDone& done) {
    if (right_of(request.from.role) < route.right) {  // see Router::is_delegated
        request.manager = request.from.login.credential;
        if (request.volume.empty() && request.is_about_one_volume())
            request.volume = volume_of_manager(at.leader, request.manager);
    }
    if (is_of_other_volume(request)) return ask_named_volume(at, request, done);
    if (const Status may = confine_to_manager(at.leader, &request); !may.is_ok())
        return done(api_error(may));
    if (request.volume.empty()) pass_to_all_volumes(at, request);
    std::get<AskLeader*>(route.handler)(at, request, done);
}

void serve(Here& here, const Route& route, const ApiRequest& request, const ApiDone& done) {
    if (AskHere* const* ask = std::get_if<AskHere*>(&route.handler))
        return (is_of_other_volume(request) ? ask_own_replica : *ask)(here, request, done);
    Office* office = here.office();
    if (office == nullptr) return done(not_leader(here.consensus.leader_address()));
    here.consensus.read_barrier(office->leader.guarded([=](const Status& status) {
        status.is_ok() ? serve_as_leader(*office, route, request, done) : done(not_leader(""));
    }));
}

void learn_host_names(Here& here, const Facts& facts) {
    const auto learn = [&](const std::string& daemon, const std::string& address) {
        const auto seen = facts.seen.find(daemon);
        if (seen == facts.seen.end() || !seen->second.fresh) return;
        const Json name = seen->second.status.json["host_name"];
        if (!name.is_null()) here.host_names[address] = name.text();
    };
    for (const auto& metad : facts.group.members) learn(metad_name(metad.node), metad.address);
    for (const ChunkdFacts& chunkd : facts.chunkds) learn(chunkd_name(chunkd.id), chunkd.address);
}

LocalReplicas local_replicas(Here& here) {
    const auto last_group = [&here] {
        const auto all = here.volumes->all();
        return all.empty() ? 0 : all.rbegin()->first;
    };
    return {[&here](uint32_t group) { return here.volumes->found(group); }, last_group};
}

}  // namespace

// Destroyed when this metad stops leading.
struct AdminService::Leadership {
    Leadership(Here& here, const JobContext& context, BlockRecount::Backlog& recounts)
        : jobs(context, local_replicas(here), recounts),
          health(context, jobs, here.history.series(), here.problems_since),
          office{here, context.parts, jobs, health} {}

    LeaderJobs jobs;
    HealthMonitor health;
    Office office;
};

AdminService::AdminService(const Parts& parts)
    : loop_(parts.loop),
      asker_(parts.loop, parts.transport),
      here_{loop_,
            parts.consensus,
            parts.state,
            parts.service,
            asker_,
            parts.transport,
            parts.http,
            parts.config,
            parts.peers,
            [this] { return office(); },
            parts.is_open},
      router_([this](const ApiRequest& request, const auto& what) { return note(request, what); }),
      audit_(parts.audit),
      ticker_(parts.loop) {
    router_.name_of_key = [this, plain = router_.name_of_key](uint64_t credential) {
        ClusterReads& keys =
            here_.group() == 0 ? here_.state : here_.service.settings().cluster->state;
        const wire::CredentialT* key = keys.credential(credential);
        return key ? name_of(*key) : plain(credential);
    };
    // Only group 0 has the keys, and passes a manager's requests on to its volume.
    router_.is_delegated = [this](const ApiRequest& request, std::string_view route) {
        const wire::CredentialT* key = here_.state.credential(request.from.login.credential);
        return key && key->manages && is_manager_route(route);
    };
    router_.has_volumes = here_.group() == 0;
    for (const Route& route : kRoutes) {
        // Only serve_as_leader() confines a manager.
        LFS_ASSERT(
            !is_manager_route(route.text) ||
            (route.right > Right::glance && std::holds_alternative<AskLeader*>(route.handler)));
        router_.add(route.text,
                    route.right,
                    [this, &route](const ApiRequest& request, const ApiDone& done) {
                        const auto attempt = [this, &route, request](const ApiDone& answer) {
                            serve(here_, route, request, answer);
                        };
                        // Group 0 repeats for a volume, since it has the caller's connection.
                        if (here_.group() != 0) return attempt(done);
                        repeat_until_ready(loop_, attempt, done, request.is_awaited);
                    });
    }
    add_process_routes(router_, metad_name(here_.self()), parts.loop, parts.transport);
    ticker_.repeat(kBeat, [this] { tick(); });
}

Router::Noted AdminService::note(const ApiRequest& request, const std::string& what) {
    Office* open = here_.service.settings().keys && here_.group() == 0 ? office() : nullptr;
    const Router::Noted audited = open ? begin_audit(open->leader, request, what) : nullptr;
    // A long order comes in parts. The first one is its event, unless a later one fails.
    ApiRequest whole = request;
    whole.arguments = {};
    for (const std::string& key : request.arguments.keys()) {
        if (key != "after") whole.arguments.set(key, request.arguments[key]);
    }
    const bool is_continued = !request.arguments["after"].is_null();
    const std::string phrase = order_text(whole);
    return [=, this, who = request.caller](const std::string& result) {
        if (audited) audited(result);
        if (result == "no_leader") return;
        LFS_LOG(info, "ORDER: {} from {}: {}", what, who, result);
        // A mistyped command is no event; the log and the audit have it.
        if (here_.group() != 0 || result == "bad_request" || result == "not_found") return;
        if (is_continued && result == "ok") return;
        const std::string text = fmt::format(
            "{}{}, by {}", result == "ok" ? "" : "failed to ", phrase.empty() ? what : phrase, who);
        here_.history.record({metad_name(here_.self()), "ORDER", "", text, what});
    };
}

std::string AdminService::state_line() {
    const ConsensusStatus now = here_.consensus.status();
    if (!now.leader) return now.trouble.empty() ? "no leader" : "no leader: " + now.trouble;
    if (now.leader != here_.self()) {
        return fmt::format("{} of {} in term {}",
                           now.role == RaftRole::learner ? "learner" : "follower",
                           metad_name(now.leader),
                           now.term.value);
    }
    const Office* open = office();
    const bool knows = open != nullptr && open->health.last_report();
    return fmt::format("leader of term {}, {}",
                       now.term.value,
                       knows ? health_of(open->health.last_report()->problems) : "taking over");
}

void AdminService::tick() {
    if (here_.backups) here_.backups->tick();
    if (here_.group() == 0 && loop_.now() - pulled_at_ >= kSurveyEvery) {
        pulled_at_ = loop_.now();
        here_.history.pull([this] { here_.history.flush(); });
    }
    if (audit_) ignore(audit_->follow(here_.state, loop_.wall_now()), "again with the next beat");
    if (!here_.consensus.leader()) return;
    const Nanos now = here_.leader_known_at = loop_.now();
    if (Office* open = office()) {
        open->jobs.tick_before_survey();
        if (const auto& report = open->health.last_report()) {
            repair_events_.follow(report->facts, now, event_sink());
            learn_host_names(here_, report->facts);
        }
        open->health.tick_survey();
        open->jobs.tick();
        open->health.tick_report();
        return;
    }
    if (now - copied_at_ < kSurveyEvery || here_.group() != 0) return;
    copied_at_ = now;
    asker_.ask(here_.consensus.leader_address(),
               {"GET", "/status"},
               kRpcTimeout,
               [this, now](const ApiAnswer& leader) {
                   if (!leader.is_ok()) return;
                   for (const Json& one : leader.json["host_names"].items())
                       here_.host_names[one["address"].text()] = one["name"].text();
                   const Json ages = leader.json["problem_ages_seconds"];
                   here_.problems_since.clear();
                   for (const std::string& key : ages.keys()) {
                       here_.problems_since[key] =
                           now - static_cast<uint32_t>(ages[key].number()) * kSecond;
                   }
               });
}

Office* AdminService::office() {
    const auto parts = here_.service.leadership();
    if (!parts) return nullptr;
    std::shared_ptr<Leadership> open = leadership_.lock();
    if (!open || &open->office.leader != &parts->leader) {
        const auto ask_cluster = [this](const ApiRequest& request, const ApiDone& done) {
            if (here_.group() == 0) return router_.answer(request, done);
            const std::string leader = here_.service.settings().cluster->consensus.leader_address();
            if (leader.empty()) return done(not_leader(""));
            asker_.ask(leader, request, kRpcTimeout, done);
        };
        const JobContext context{*parts, asker_, event_sink(), ask_cluster};
        leadership_ = open = std::make_shared<Leadership>(here_, context, recounts_);
        here_.service.keep_with_leadership(open);
    }
    return &open->office;
}

EventSink AdminService::event_sink() { return std::bind_front(&Here::note, &here_); }

}  // namespace lumeofs::metad
