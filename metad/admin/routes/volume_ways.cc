// SPDX-License-Identifier: Apache-2.0
// From group 0 to the replicas of a volume, and what they say of themselves.
//
// Group 0 has looked at the asker's rights, and has the audit. Metads believe each other.
#include "common/base/words.h"
#include "metad/admin/admin_service.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/namespace/apply/command_time.h"
#include "metad/namespace/records/nodes.h"
#include "metad/service/cluster_follower.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kCountPatience = 1'200 * kMillisecond;

Status check_is_metad(const Here& here, const ApiRequest& request) {
    if (here.volumes != nullptr && request.from.login.credential == 0) return {};
    return Status(Errc::perm, "only metadata servers may send this request");
}

AdminService* replica_of(Here& here, uint64_t group) {
    if (here.volumes == nullptr || group > kLastGroup) return nullptr;
    return here.volumes->all()[static_cast<uint32_t>(group)].admin;
}

ApiRequest bare(const ApiRequest& request) {
    return {request.method, request.path, request.arguments, request.caller};
}

Json counts_of(const Report& report) {
    const Facts& facts = report.facts;
    std::vector<Json> nodes, problems, sole_holders;
    for (const NodeId node : facts.count.sole_holders.value_or(std::set<NodeId>()))
        sole_holders.emplace_back(node.value);
    for (const auto& [id, of] : facts.count.nodes) {
        nodes.push_back({{"node", id.value},
                         {"held", of.held},
                         {"bytes", of.bytes},
                         {"last_copies", of.last_copies},
                         {"needed", of.needed}});
    }
    for (const Problem& one : report.problems) {
        std::vector<Json> next;
        for (const auto& step : one.next)
            next.push_back({{"text", step.text}, {"command", step.command}});
        problems.push_back({{"code", one.kind->code},
                            {"about", one.about},
                            {"title", one.title},
                            {"impact", one.impact},
                            {"count", one.count},
                            {"age_ms", one.age / kMillisecond},
                            {"files", std::vector<Json>(one.files.begin(), one.files.end())},
                            {"next", next}});
    }
    return {{"is_adopting", facts.adopting},
            {"is_counted", facts.count.whole && !facts.metadata_old && !facts.adopting},
            {"nodes", nodes},
            {"short", facts.count.all_short()},
            {"missing", facts.count.with_fewer_than(1)},
            {"lost", facts.lost_chunks},
            {"doubted", facts.doubted_chunks},
            {"spare_chunkds", spare_chunkds(facts)},
            {"fewest_copies", facts.fewest_by_policy},
            {"sole_holders", facts.count.sole_holders ? Json(sole_holders) : Json()},
            {"exports", export_places_json(facts.exports)},
            {"problems", problems}};
}

// Answers when all have said theirs, or the time is over.
struct Telling {
    std::string metads;
    std::map<uint32_t, Json> replicas;
    size_t left = 1;
    ApiDone done;

    void end() {
        std::vector<Json> items;
        for (const auto& [group, one] : replicas) items.push_back(one);
        ApiAnswer all = api_list(items);
        all.json.set("metads", metads);
        if (const ApiDone answer = std::exchange(done, nullptr)) answer(all);
    }
    void said() {
        if (--left == 0) end();
    }
};

}  // namespace

Json share_of(const Leader& leader) {
    std::vector<Json> seats, keys, online, leaving, resting, off_class;
    for (const Seat& seat : seats_of(leader.consensus.status()))
        seats.push_back({{"node", seat.node.value}, {"votes", seat.votes}, {"well", seat.is_well}});
    std::set<std::pair<uint64_t, uint16_t>> used;
    for (const auto& [id, live] : leader.clients.sessions) {
        if (leader.clients.leases.is_dormant(id) && !live.outage.was_writing) continue;
        if (live.credential != 0 && !live.ending)
            used.emplace(live.credential, live.key_generation);
    }
    for (const auto& [id, generation] : used)
        keys.push_back({{"id", id}, {"generation", generation}});
    for (const auto& [id, node] : leader.chunkds.nodes) {
        if (leader.chunkds.nodes.usable(id)) online.emplace_back(id.value);
    }
    for (const auto& order : record::Decommission::load_all(leader.records()))
        leaving.emplace_back(order.node.value);
    for (const auto& order : record::Maintenance::load_all(leader.records()))
        resting.emplace_back(order.node.value);
    for (const auto& [wanted, chunks] : leader.chunkds.class_moves.waiting)
        off_class.push_back({{"class", wanted.text()}, {"chunks", chunks}});
    // Locks end also while a volume commits nothing, but not by a large step of the clock.
    const Nanos applied = leader.state.last_now_ns();
    const auto locks =
        leader.state.snapshot_locks(std::min(leader.recorded_time(), applied + kTimeStepFollowed));
    const Totals totals = leader.state.totals();
    const Sums trash = leader.state.in_trash();
    return {{"leader", leader.settings.self.value},
            {"reign", make_epoch(leader.state.cluster().generation, leader.term.value).value},
            {"seats", seats},
            {"format", leader.format().number},
            {"hole_bytes", leader.state.sums_below(kRootInode).holes},
            {"files", totals.inodes - trash.inodes() - 1},
            {"bytes", totals.bytes - trash.bytes},
            {"kept_files", trash.inodes() + leader.state.snapshot_count()},
            {"locked_until_at", locks.count == 0 ? Json() : Json(date_text(locks.last_end))},
            {"chunks", totals.chunks},
            {"class_due", leader.chunkds.class_moves.due},
            {"off_class", off_class},
            {"clients", leader.clients.sessions.size()},
            {"keys", keys},
            {"online", online},
            {"leaving", leaving},
            {"resting", resting}};
}

void tell_of_volumes(Here& here, const ApiRequest& request, const ApiDone& done) {
    if (const Status may = check_is_metad(here, request); !may.is_ok()) return done(api_error(may));
    const auto all =
        std::make_shared<Telling>(Telling{metads_of(here.consensus.status()), {}, 1, done});
    for (const auto& [number, own] : here.volumes->all()) {
        const uint32_t group = number;
        Json& replica = all->replicas[group];
        replica = {{"group", group}, {"trouble", Json::unless_empty(own.trouble)}};
        if (own.admin == nullptr) continue;
        replica.set("backup", own_backups(own.admin->here()));
        const ConsensusStatus log = own.admin->here().consensus.status();
        replica.set("last_term", log.last_term.value).set("last_index", log.last.value);
        if (const NodeId leader = own.admin->here().consensus.leader(); leader != here.self())
            replica.set("follows", leader.value);
        if (!own.admin->here().consensus.leader())
            replica.set("leaderless_ms", own.leaderless_for / kMillisecond);
        Office* office = own.admin->here().office();
        if (office == nullptr) continue;
        ++all->left;
        Leader& leader = office->leader;
        leader.consensus.read_barrier(leader.guarded([=](const Status& leads) {
            if (!leads.is_ok()) return all->said();
            const auto share = [office] {
                return share_of(office->leader)
                    .merge({{"mirror", mirror_if_any(*office)},
                            {"dormant", dormant_key_holders(*office)}});
            };
            all->replicas[group].set("share", share());
            office->health.report([=](const Report& report) {
                all->replicas[group].set("share", share().merge(counts_of(report)));
                all->said();
            });
        }));
    }
    all->said();
    if (all->done) here.loop.after(kCountPatience, [all] { all->end(); });
}

void take_for_volume(Here& here, const ApiRequest& request, const ApiDone& done) {
    if (const Status may = check_is_metad(here, request); !may.is_ok()) return done(api_error(may));
    const Json& given = request.arguments;
    AdminService* replica = replica_of(here, given["group"].number());
    if (replica == nullptr) return done(not_leader(""));
    ApiRequest passed{
        given["method"].text(), given["path"].text(), given["arguments"], given["caller"].text()};
    passed.manager = given["manager"].number();
    passed.address = given["address"].text();
    replica->router().answer(passed, done);
}

void ask_own_replica(Here& here, const ApiRequest& request, const ApiDone& done) {
    ClusterView& cluster = *here.service.settings().cluster;
    LFS_OR_ANSWER(const Volume volume, cluster.map().named(request.volume));
    if (AdminService* replica = replica_of(here, volume.group))
        return replica->router().answer(bare(request), done);
    done(api_error(404,
                   "not_found",
                   fmt::format("{} does not have the volume {}: ask one of {}",
                               metad_name(here.self()),
                               volume.name,
                               names_of(volume.wanted))));
}

// All metads are asked, as the volume may be on its way. Only its leader does anything.
void ask_volume(Here& here, const Volume& volume, const ApiRequest& request, const ApiDone& done) {
    ApiRequest passed{"POST",
                      "/login/volume",
                      {{"group", volume.group},
                       {"method", request.method},
                       {"path", request.path},
                       {"arguments", request.arguments},
                       {"caller", request.caller}}};
    if (request.manager != 0)
        passed.arguments.merge({{"manager", request.manager}, {"address", request.address}});
    auto metads = here.consensus.status().members;
    std::erase_if(metads, [](const auto& one) { return one.silent_for > kElectionTimeoutMin; });
    const auto left = std::make_shared<size_t>(metads.size());
    const auto answered = [left, done, name = volume.name](const ApiAnswer& answer) {
        if (*left == 0) return;
        const bool leads =
            answer.error_code() != "no_leader" && answer.error_code() != "unreachable";
        *left = leads ? 0 : *left - 1;
        if (leads) return done(answer);
        if (*left == 0)
            done(api_error(
                503, "no_leader", "there is no leader for the volume " + name, "lumeofs status"));
    };
    for (const auto& one : metads)
        here.asker.ask(one.address, passed, request.patience(), answered);
}

void ask_named_volume(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const Volume volume, at.leader.cluster->map().named(request.volume));
    ask_volume(at.here, volume, request, done);
}

// These orders are about the chunkds, whosever chunks they have.
void pass_to_all_volumes(Office& at, const ApiRequest& request) {
    const bool is_for_all = request.path.starts_with("/rebalance/") ||
                            request.path == "/recovery/start" ||
                            request.path == "/recovery/erasure-code";
    if (!is_for_all || !request.is_order() || at.here.group() != 0) return;
    for (const Volume& volume : at.leader.cluster->map().living())
        ask_volume(at.here, volume, request, [](const ApiAnswer&) {});
}

void find_directory(Office& at, const ApiRequest& request, const ApiDone& done) {
    const Task find = [=, &at] {
        const std::string path = request.arguments["path"].text();
        LFS_OR_ANSWER(const ExportRoot found, export_root_at(at.leader.state, request.root, path));
        done({200, {{"inode", found.directory.value}, {"snapshot", found.snapshot}}});
    };
    if (request.manager == 0) return find();
    LFS_OR_ANSWER(const auto names, names_in(request, "path"));
    after_logs(at, names, find, request.root);
}

}  // namespace lumeofs::metad
