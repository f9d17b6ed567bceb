// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/run.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "metad/service/metad_service.h"
#include "tests/sim/change_watch.h"
#include "tests/sim/class_watch.h"
#include "tests/sim/keepers.h"
#include "tests/sim/lease_watch.h"
#include "tests/sim/lockers.h"
#include "tests/sim/maintainer.h"
#include "tests/sim/namers.h"
#include "tests/sim/promises.h"
#include "tests/sim/restarts.h"
#include "tests/sim/restore.h"
#include "tests/sim/volumes.h"
#include "tests/support/world/simulated_release.h"

// Replaces common/base/own_release.cc, so that a run can choose its cluster format.
const lumeofs::Release& lumeofs::own_release() { return sim::simulated_release(); }

namespace lumeofs::sim {

namespace {

constexpr Nanos kStep = 50 * kMillisecond;
constexpr uint64_t kStepsOfOperator = 60;
constexpr Nanos kStartBound = 120 * kSecond;
constexpr Nanos kFinishBound = 400 * kSecond;
constexpr Nanos kHealthyBound = 600 * kSecond;
constexpr int kActorsPerClient = 2;

// Actors and lockers work on the first two.
size_t clients(uint64_t seed, const Wishes& wishes) {
    if (wishes.forces("only-sharers")) return kClients + 1;
    return wishes.forces("only-namers") ? kClients + seed % 3 : kClients;
}

class Run {
public:
    Run(uint64_t seed, bool faults, const Wishes& wishes)
        : random_(Prng(seed).fork("run")),
          with_faults_(faults),
          upgrades_(wishes.forces("old-format")),
          cluster_(seed,
                   {.chunkds = Trouble::chunkds(seed, wishes),
                    .clients = clients(seed, wishes),
                    // Only with keys do clients have addresses that export rules can match.
                    .keys = wishes.forces("keys") || wishes.forces("maintenance"),
                    .cold_metadata = seed % 5 == 3,
                    .with_flash = wishes.forces("classes")
                                      ? std::max<size_t>(3, Trouble::chunkds(seed, wishes) - 1)
                                      : 0}),
          checkers_(cluster_),
          promises_(cluster_),
          lease_watch_(cluster_, promises_),
          lockers_(cluster_, seed),
          namers_(cluster_, shared_, seed),
          keepers_(cluster_, shared_, seed),
          maintainer_(cluster_, seed),
          trouble_(cluster_, checkers_, seed, wishes, shared_, [this](Process& process) {
              client_died(process);
          }) {
        const bool only_restarts = wishes.forces("only-restarts");
        shared_.is_brief = wishes.forces("brief") || only_restarts;
        if (only_restarts || wishes.forces("restarts"))
            restarts_ = make_restarts(cluster_, seed, wishes);
        if (wishes.forces("changes")) changes_ = make_change_watch(cluster_, seed);
        choose_work();
        for (size_t client = 0; client < kClients && !only_restarts; ++client) {
            for (int i = 0; i < kActorsPerClient; ++i) {
                actors_.push_back(std::make_unique<Actor>(
                    cluster_, shared_, client, static_cast<int>(actors_.size()), random_.next()));
            }
        }
        going_.resize(cluster_.clients());
        for (size_t i = 0; wishes.forces("zones") && i < cluster_.chunkds(); ++i) {
            cluster_.chunkd(i).configure = [zone = i](chunkd::ChunkdConfig& config) mutable {
                config.zone = std::to_string(zone++ % 3);
                config.boot_id = std::to_string(zone / 2);
            };
            cluster_.crash(cluster_.chunkd(i), false);
            cluster_.start(cluster_.chunkd(i));
        }
    }

    RunResult run() {
        const Nanos began = cluster_.world.now();
        start_up();
        if (good() && upgrades_) upgrade();
        if (good()) trouble();
        if (good()) wind_up();
        if (good() && trouble_.restores())
            check_restore(cluster_, checkers_, trouble_, random_.fork("restore"));
        RunResult result;
        result.violation = cluster_.violation();
        result.hash = cluster_.world.hash();
        result.events = cluster_.world.events();
        result.digest = metadata_digest(cluster_);
        result.faults = trouble_.fired() + cluster_.network.faults_fired();
        result.virtual_time = cluster_.world.now() - began;
        result.reads = shared_.history.reads();
        result.writes = shared_.history.writes();
        result.chunks = checkers_.chunks_compared();
        result.leftovers = checkers_.leftover_copies();
        for (auto& actor : actors_) result.operations += actor->operations();
        if (restarts_) result.faults += restarts_->faults();
        if (restarts_) result.operations += restarts_->operations();
        if (result.violation.empty() && with_faults_ && result.faults == 0) {
            result.violation = "no fault fired";
        }
        return result;
    }

private:
    // Half of the seeds share little and work mostly on files of their own, as programs do; in the
    // others everybody is at one or two files, keeps them open and cuts them.
    void choose_work() {
        shared_.behind_hole = random_.chance(1, 4) && !shared_.is_brief;
        if (shared_.is_brief) shared_.pause_max *= 20;
        shared_.appends = random_.chance(1, 2) ? random_.between(5, 40) : 0;
        if (random_.chance(1, 2)) return;
        shared_.files = static_cast<int>(random_.between(1, Actor::kSharedFiles));
        shared_.share = random_.between(30, 80);
        shared_.truncates = random_.below(25);
        shared_.keep_open = random_.chance(1, 2) ? random_.between(20, 90) : 0;
    }

    bool good() const { return cluster_.violation().empty(); }

    void check() {
        check_format();
        checkers_.tick();
        class_watch_.tick();
        if (!actors_.empty()) promises_.tick();
        if (shared_.lockers) lockers_.tick();
        if (shared_.namers) namers_.tick();
        keepers_.tick();
        if (shared_.maintainer) maintainer_.tick();
        if (changes_) changes_->tick();
        lease_watch_.tick(namers_.directories());
    }

    void step() {
        cluster_.world.run_until(cluster_.world.now() + kStep);
        cluster_.inspect([this] { check(); });
        if (++steps_ % kStepsOfOperator == 0) trouble_.operate();
        for (size_t client = 0; client < cluster_.clients(); ++client) {
            const bool started = cluster_.client(client).started;
            if (started == going_[client]) continue;
            going_[client] = started;
            for (size_t i = 0; i < actors_.size(); ++i) {
                if (i / kActorsPerClient == client && started) actors_[i]->client_started();
            }
        }
    }

    void start_up() {
        const Nanos until = cluster_.world.now() + kStartBound;
        while (good() && cluster_.world.now() < until) {
            step();
            if (restarts_ && !restarts_->is_ready()) continue;
            if (std::all_of(going_.begin(), going_.end(), [](bool going) { return going; })) return;
        }
        cluster_.fail("the cluster did not start: " + checkers_.unrest());
    }

    // Each metad stops at another point of the log. The chunkds and clients keep running.
    void upgrade() {
        for (uint64_t left = random_.between(10, 60); left > 0 && good(); --left) step();
        for (size_t i = 0; i < kMetads; ++i) {
            cluster_.crash(cluster_.metad(i), random_.chance(1, 2));
            step();
        }
        simulated_release() = current_release();
        for (size_t i = 0; i < kMetads; ++i) cluster_.start(cluster_.metad(i));
    }

    void check_format() {
        metad::MetadServer* leader = cluster_.leader();
        if (leader == nullptr || !leader->service().leadership()) return;
        if (const uint64_t format = leader->state().format().number;
            format < own_release().oldest_format)
            cluster_.fail(fmt::format("I46: the leader serves in format {}", format));
    }

    void trouble() {
        const Nanos until =
            cluster_.world.now() + static_cast<Nanos>(shared_.is_brief ? random_.between(5, 10)
                                                                       : random_.between(20, 90)) *
                                       kSecond;
        if (with_faults_) trouble_.begin();
        if (restarts_) restarts_->begin();
        while (good() && (cluster_.world.now() < std::max(until, trouble_.lasts_until()) ||
                          (with_faults_ && restarts_ && restarts_->wants_more_faults()))) {
            step();
            if (with_faults_) trouble_.tick();
            if (with_faults_ && restarts_) restarts_->disturb();
        }
    }

    void client_died(const Process& process) {
        const size_t client = process.id - cluster_.client(0).id;
        if (client >= going_.size()) return;  // its guard restarts it
        going_[client] = false;
        for (size_t i = 0; i < actors_.size(); ++i) {
            if (i / kActorsPerClient == client) actors_[i]->client_died();
        }
    }

    // --- liveness -------------------------------------------------------------------------------
    void wind_up() {
        trouble_.heal();
        for (auto& actor : actors_) actor->finish();
        lockers_.finish();
        namers_.finish();
        keepers_.finish();
        maintainer_.finish();
        if (restarts_) restarts_->finish();
        if (changes_) changes_->finish();
        const Nanos finish_by = cluster_.world.now() + kFinishBound;
        while (good() && !all_finished()) {
            if (cluster_.world.now() > finish_by) return cluster_.fail("not live: " + unfinished());
            step();
        }
        const Nanos healthy_by = cluster_.world.now() + kHealthyBound;
        std::string unrest;
        int restful = 0;
        while (good() && restful < 3) {
            for (int i = 0; i < 20 && good(); ++i) step();
            unrest = checkers_.unrest();
            if (unrest.empty()) unrest = class_watch_.misplaced();
            restful = unrest.empty() ? restful + 1 : 0;
            if (cluster_.world.now() > healthy_by) return cluster_.fail("not healthy: " + unrest);
        }
        if (!good()) return;
        std::vector<uint64_t> epochs;
        for (size_t i = 0; i < kClients; ++i) epochs.push_back(cluster_.client(i).epoch);
        if (std::string wrong = shared_.modes.check(); !wrong.empty()) return cluster_.fail(wrong);
        if (std::string wrong = shared_.history.check(epochs); !wrong.empty()) {
            return cluster_.fail(wrong);
        }
        lockers_.check_end();
        if (restarts_) restarts_->check_end();
        if (changes_) changes_->check_end();
        checkers_.quiet();
    }

    bool all_finished() const {
        return lockers_.unfinished().empty() && namers_.unfinished().empty() &&
               keepers_.unfinished().empty() && maintainer_.unfinished().empty() &&
               (!restarts_ || restarts_->unfinished().empty()) &&
               (!changes_ || changes_->unfinished().empty()) &&
               std::all_of(
                   actors_.begin(), actors_.end(), [](const auto& a) { return a->finished(); });
    }

    std::string unfinished() {
        std::string text = lockers_.unfinished() + namers_.unfinished() + keepers_.unfinished() +
                           maintainer_.unfinished() + (restarts_ ? restarts_->unfinished() : "");
        if (changes_) text += changes_->unfinished();
        for (const auto& actor : actors_) {
            if (!actor->finished()) text += actor->state() + "; ";
        }
        for (size_t i = 0; i < cluster_.clients(); ++i) {
            Process& process = cluster_.client(i);
            if (!process.vfs) continue;
            const client::ClientStatus status = process.vfs->status();
            for (const auto& op : status.waiting) {
                text += process.name + " " + op.name + " waits for " + op.waits_for + "; ";
            }
            for (const std::string& inode : status.inodes) text += inode + "; ";
        }
        return text + checkers_.unrest();
    }

    Prng random_;
    const bool with_faults_;
    const bool upgrades_;
    Cluster cluster_;
    Checkers checkers_;
    ClassWatch class_watch_{cluster_};
    Promises promises_;
    LeaseWatch lease_watch_;
    Lockers lockers_;
    Shared shared_;
    Namers namers_;
    Keepers keepers_;
    Maintainer maintainer_;
    Trouble trouble_;
    std::unique_ptr<Restarts> restarts_;    // may be null
    std::unique_ptr<ChangeWatch> changes_;  // likewise
    std::vector<std::unique_ptr<Actor>> actors_;
    std::vector<bool> going_;
    uint64_t steps_ = 0;
};

}  // namespace

RunResult run_seed(uint64_t seed, bool faults, const Wishes& wishes) {
    const auto old = static_cast<uint32_t>(2 + seed % 2);
    simulated_release() = wishes.forces("old-format")
                              ? Release{"old", old, old}
                              : Release{"simulated", kOldestFormat, Trouble::format(seed, wishes)};
    if (wishes.forces("volumes")) return run_volumes(seed, faults);
    Run run(seed, faults, wishes);
    return run.run();
}

}  // namespace lumeofs::sim
