// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/volumes.h"

#include "common/base/words.h"
#include "metad/replica.h"
#include "tests/sim/checkers.h"
#include "tests/sim/workload.h"

namespace lumeofs::sim {
namespace {

class VolumesRun {
public:
    VolumesRun(uint64_t seed, bool faults)
        : random_(Prng(seed).fork("volumes")),
          with_faults_(faults),
          is_long_(seed % 32 == 0),
          cluster_(seed, {5, 6, 2 * kGroups, false, seed % 3 == 0, kGroups - 1}) {
        cluster_.on_power_lost([this](Process& process) { crash(process, true); });
        for (Shared& one : shared_) one.pause_max *= is_long_ ? 1 : 20;
        for (size_t client = 0; client < cluster_.clients(); ++client) {
            actors_.push_back(std::make_unique<Actor>(cluster_,
                                                      shared_[client % kGroups],
                                                      client,
                                                      static_cast<int>(client),
                                                      random_.next()));
        }
    }

    RunResult run() {
        const Nanos began = now();
        const auto all_started = [this] {
            for (size_t i = 0; i < cluster_.clients(); ++i) {
                if (!cluster_.client(i).started) return false;
            }
            return is_stable();
        };
        until("the cluster did not start", all_started);
        for (size_t i = 0; i < 5; ++i)
            images_[cluster_.metad(i).id] = cluster_.metad(i).disk->image();
        for (auto& actor : actors_) {
            if (good()) actor->client_started();
        }
        const Nanos end = now() + (is_long_ ? between(20, 60) : between(6, 10)) * kSecond;
        const bool lags = good() && with_faults_ && random_.chance(1, 4);
        if (lags) lead_from_behind(any_metad(), between(4, 7) * kSecond);
        for (Nanos next = lags ? now() + 4 * kSecond : 0; good() && with_faults_ && now() < end;
             step()) {
            if (now() < next) continue;
            next = now() + between(50, is_long_ ? 3'000 : 800) * kMillisecond;
            ++fired_;
            random_.chance(1, 2) ? give_order() : make_trouble();
        }
        wind_up();
        RunResult result;
        result.violation = cluster_.violation();
        result.hash = cluster_.world.hash();
        result.events = cluster_.world.events();
        result.digest = metadata_digest(cluster_);
        result.faults = fired_;
        result.virtual_time = now() - began;
        for (const Shared& one : shared_)
            result.reads += one.history.reads(), result.writes += one.history.writes();
        for (auto& actor : actors_) result.operations += actor->operations();
        return result;
    }

private:
    static constexpr uint32_t kGroups = 4;

    Nanos now() const { return cluster_.world.now(); }
    bool good() const { return cluster_.violation().empty(); }
    Nanos between(uint64_t low, uint64_t high) {
        return static_cast<Nanos>(random_.between(low, high));
    }
    Nanos some_time() { return between(10, is_long_ ? 8'000 : 5'000) * kMillisecond; }
    // The end of a trouble.
    void after(Nanos time, Task task) {
        calm_from_ = std::max(calm_from_, now() + time);
        cluster_.world.at(now() + time, std::move(task));
    }
    static bool runs(const Process& process) { return process.loop != nullptr && process.up; }
    Process& any_metad() { return cluster_.metad(random_.below(5)); }
    Process& any_chunkd() { return cluster_.chunkd(random_.below(6)); }
    Process& any_server() { return random_.chance(2, 3) ? any_metad() : any_chunkd(); }
    static std::string name_of(const Process& one) {
        return (one.kind == Kind::metad ? metad_name : chunkd_name)(NodeId{one.id});
    }

    void step() {
        cluster_.world.run_until(now() + 50 * kMillisecond);
        for (uint32_t group = 0; group < kGroups; ++group) check(group);
        if (++steps_ % 10 == 0) operate();
    }
    void until(const std::string& what, const std::function<bool()>& is_so) {
        for (const Nanos end = now() + 10 * kMinute; good() && !is_so(); step()) {
            if (now() < end) continue;
            std::string why = status_["problems"].compact();
            for (const auto& actor : actors_) why += actor->finished() ? "" : " " + actor->state();
            cluster_.fail(what + ": " + why);
        }
    }

    // --- the operator
    void ask(
        const ApiRequest& request, const ApiDone& done = [](const ApiAnswer&) {}) {
        metad::MetadServer* server = cluster_.leader();
        if (server == nullptr) return;
        cluster_.of(server->raft().leader().value)->loop->post([=] {
            server->admin().answer(request, done);
        });
    }
    bool is_stable() const {
        return status_["stable"].flag() && status_at_ >= calm_from_ &&
               now() - status_at_ < 3 * kSecond;
    }

    void operate() {
        ask({"GET", "/cluster/status"}, [this, asked = now()](const ApiAnswer& answer) {
            status_ = answer.json;
            status_at_ = asked;
        });
        if (lost_ != nullptr && !is_stable()) {
            const std::string name = name_of(*lost_);
            if (lost_->gone)
                ask({"DELETE", "/raft/members/" + name});
            else
                ask({"POST",
                     (lost_->kind == Kind::metad ? "/raft/members/" : "/nodes/") + name +
                         "/readmit"});
        }
        if (is_healing_)
            ask({"DELETE", "/volumes/other", {{"lost", true}}});  // its founder may be lost
        if (leaving_ == nullptr) return;
        const std::string path = "/nodes/" + name_of(*leaving_);
        if (is_healing_) return ask({"DELETE", path + "/decommission"});
        ask({"GET", path + "/decommission-status"},
            [this](const ApiAnswer& task) { is_empty_ |= task.json["state"].text() == "done"; });
    }

    void retire_chunkd() {
        if (leaving_ == nullptr) leaving_ = &any_chunkd();
        ask({"POST", "/nodes/" + name_of(*leaving_) + "/decommission"});
    }

    void give_order() {
        const std::string volume = "/volumes/v" + std::to_string(random_.between(1, kGroups - 1));
        std::set<std::string> chosen;
        std::string to;
        while (chosen.size() < 3) {
            const std::string name = name_of(any_metad());
            if (chosen.insert(name).second) to += (to.empty() ? "" : ",") + name;
        }
        switch (random_.below(10)) {
            case 0:
                if (random_.chance(1, 2))
                    return ask({"PUT", "/volume-hosts/" + *chosen.begin(), {{"even", true}}});
                return ask({"DELETE", "/volume-hosts/" + *chosen.begin()});
            case 1: return ask({"POST", "/volumes", {{"name", "other"}}});
            case 2: return ask({"DELETE", "/volumes/other", {{"lost", true}}});
            case 3: return retire_chunkd();
            default: return ask({"POST", volume + "/move", {{"to", to}}});
        }
    }

    // --- what goes wrong
    void crash(Process& process, bool power) {
        if (process.loop == nullptr) return;
        LFS_LOG(debug, "{} {}", process.name, power ? "loses power" : "is killed");
        cluster_.crash(process, power);
        after(some_time(), [this, &process] {
            if (good()) cluster_.start(process);
        });
    }
    void cut(ProcessId one, ProcessId other, Nanos time) {
        cluster_.network.block(one, other);
        after(time, [=, this] { cluster_.network.unblock(one, other); });
    }

    void make_trouble() {
        Process& hit = any_server();
        const Nanos time = some_time();
        switch (random_.below(15)) {
            case 0:
                for (size_t i = 0; i < 5; ++i) crash(cluster_.metad(i), true);
                return;
            case 1:
            case 2:
                if (hit.loop == nullptr || hit.loop->paused()) return;
                hit.loop->pause();
                after(time, [loop = hit.loop] { loop->resume(); });
                return;
            case 3:
            case 4:
                for (const auto& other : cluster_.processes()) {
                    if (other->id != hit.id)
                        cut(hit.id, other->id, time), cut(other->id, hit.id, time);
                }
                return;
            case 5:
            case 6:
                if (const ProcessId other = any_server().id; other != hit.id)
                    cut(hit.id, other, time);
                return;
            case 7: return lose(hit);
            case 8: return put_back(any_metad());
            case 9:
            case 10:
                if (hit.loop != nullptr) hit.disk->fail_power_after(random_.between(1, 60));
                return;
            default: return crash(hit, random_.chance(1, 2));
        }
    }

    // A metad hears nothing of group 0 while a chunkd is told to leave, and gets volumes to lead.
    void lead_from_behind(Process& process, Nanos time) {
        metad::MetadServer* server = cluster_.leader();
        if (server == nullptr || server->raft().leader().value == process.id) return;
        cut(server->raft().leader().value, process.id, time);
        retire_chunkd();
        after(between(0, 3'500) * kMillisecond, [this, to = NodeId{process.id}] {
            for (size_t i = 0; i < 5; ++i) hand_volumes_over(cluster_.metad(i), to);
        });
    }
    static void hand_volumes_over(Process& from, NodeId to) {
        for (uint32_t group = 1; runs(from) && group < kGroups; ++group) {
            from.loop->post([=, &from] {
                metad::Replica* one = from.metad->replica(group);
                if (one != nullptr && one->raft().is_ready_leader())
                    one->raft().order({GroupOrder::transfer, to}, [](const auto&) {});
            });
        }
    }

    // A chunk that is short has no copy to spare.
    void lose(Process& process) {
        if (lost_ != nullptr || process.loop == nullptr || &process == leaving_) return;
        if (process.kind == Kind::chunkd && cluster_.crashes() != 0) return;
        lost_ = &process;
        LFS_LOG(debug, "{} loses its disk", process.name);
        crash(process, true);
        process.disk->lose_tree("/data");
        process.gone = process.kind == Kind::metad && random_.chance(1, 2);
        if (process.kind == Kind::chunkd) cluster_.excuses |= kWentOn;
        status_ = {};
    }

    // Only where the others know what it had: group 0 is whole, and this metad is back at once.
    void put_back(Process& process) {
        metad::MetadServer* leader = cluster_.leader();
        if (lost_ != nullptr || leader == nullptr || !images_.contains(process.id)) return;
        for (size_t i = 0; i < 5; ++i) {
            const Process& one = cluster_.metad(i);
            if (!runs(one) || one.power_lost || one.metad->raft().term() != leader->raft().term())
                return;
        }
        lost_ = &process;
        LFS_LOG(debug, "{} has an older disk", process.name);
        cluster_.crash(process, true);
        process.disk->restore(*images_[process.id]);
        cluster_.start(process);
        status_ = {};
    }

    // --- what must hold
    void check(uint32_t group) {
        metad::Replica* leading = nullptr;
        auto& leaders = leaders_[group];
        for (size_t i = 0; i < 5; ++i) {
            Process& process = cluster_.metad(i);
            metad::Replica* one = runs(process) ? process.metad->replica(group) : nullptr;
            if (one == nullptr) continue;
            const uint64_t history = one->state().history();
            if (histories_[group].emplace(one->state().applied(), history).first->second != history)
                cluster_.fail(
                    fmt::format("I4: {} has another history of group {}", process.name, group));
            if (!one->raft().is_ready_leader()) continue;
            if (leaders.emplace(one->raft().term(), process.id).first->second != process.id)
                cluster_.fail(fmt::format("I2: two lead one term of group {}", group));
            if (!process.loop->paused() && leaders.rbegin()->first == one->raft().term())
                leading = one;
        }
        const metad::Leader* leader = leading ? leading->service().leader() : nullptr;
        if (leader == nullptr || leader->term != leaders.rbegin()->first) return;
        for (size_t i = 0; i < cluster_.chunkds(); ++i) {
            Process& process = cluster_.chunkd(i);
            const NodeId node{process.id};
            if (runs(process) && process.chunkd->serving(group) &&
                !leader->chunkds.nodes.may_serve(node) && leader->chunkds.nodes.contains(node)) {
                cluster_.fail(
                    fmt::format("I10: {} serves group {} without its lease", process.name, group));
            }
        }
        if (leaving_ == nullptr || is_healing_) return;
        const bool knows = leader->is_decommissioning(NodeId{leaving_->id});
        if ((std::exchange(knew_[group], knows) || is_empty_) && !knows)
            cluster_.fail(
                fmt::format("I30: group {} may use {}, which leaves", group, leaving_->name));
    }

    // "": each volume is on the metads that the map wants, the same on all, and on no other one.
    std::string misplaced() {
        metad::MetadServer* server = cluster_.leader();
        if (server == nullptr || server->service().leader() == nullptr) return "no leader";
        for (const auto& [group, volume] : server->service().leader()->cluster->map().volumes) {
            std::set<uint64_t> digests;
            for (size_t i = 0; i < 5; ++i) {
                Process& process = cluster_.metad(i);
                if (process.gone) continue;
                const bool has = !process.disk->files(fmt::format("/volumes/{}/", group)).empty();
                metad::Replica* one = runs(process) ? process.metad->replica(group) : nullptr;
                if (has != volume.wants(NodeId{process.id}) || has != (one != nullptr))
                    return fmt::format("{} is wrong about {}", process.name, volume.name);
                if (one == nullptr) continue;
                digests.insert(*one->state().digest());
                for (const std::string& broken : one->state().check_invariants())
                    cluster_.fail(broken);
            }
            if (digests.size() > 1) return "the replicas of " + volume.name + " differ";
        }
        return "";
    }

    void wind_up() {
        is_healing_ = true;
        for (auto& actor : actors_) actor->finish();
        for (auto& process : cluster_.processes()) {
            if (process->disk) process->disk->fail_power_after(UINT64_MAX / 2);
        }
        until("not live",
              [&] { return now() > calm_from_ && std::ranges::all_of(actors_, &Actor::finished); });
        until("not healthy", [this] { return is_stable(); });
        std::string wrong;
        for (int second = 0; good() && second < 180 && !(wrong = misplaced()).empty(); ++second) {
            for (int i = 0; i < 20; ++i) step();
        }
        if (!wrong.empty()) cluster_.fail(wrong);
        std::vector<uint64_t> epochs;
        for (size_t i = 0; i < cluster_.clients(); ++i) epochs.push_back(cluster_.client(i).epoch);
        for (Shared& one : shared_) {
            for (const std::string& found : {one.modes.check(), one.history.check(epochs)}) {
                if (!found.empty()) cluster_.fail(found);
            }
        }
    }

    Prng random_;
    const bool with_faults_;
    const bool is_long_;  // most runs are short, with a light load and trouble close together
    Cluster cluster_;
    std::array<Shared, kGroups> shared_;
    std::vector<std::unique_ptr<Actor>> actors_;
    std::array<std::map<Term, ProcessId>, kGroups> leaders_;
    std::array<std::map<LogIndex, uint64_t>, kGroups> histories_;
    std::array<bool, kGroups> knew_ = {};  // that a chunkd leaves
    Json status_;
    Nanos status_at_ = 0, calm_from_ = 0;
    std::map<ProcessId, std::shared_ptr<const SimDisk::Image>> images_;  // of the beginning
    Process* lost_ = nullptr;                                            // its disk
    Process* leaving_ = nullptr;                                         // a chunkd
    bool is_empty_ = false, is_healing_ = false;
    uint64_t steps_ = 0, fired_ = 0;
};

}  // namespace

RunResult run_volumes(uint64_t seed, bool faults) { return VolumesRun(seed, faults).run(); }

}  // namespace lumeofs::sim
