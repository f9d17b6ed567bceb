// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/trouble.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "common/base/log.h"
#include "common/base/release.h"
#include "metad/consensus/driver.h"

namespace lumeofs::sim {

namespace {

constexpr size_t kKindsMax = 9;         // that the seed chooses for a run
constexpr Nanos kStarts = 5 * kSecond;  // who ends himself later had a good directory

bool has(const std::vector<std::string>& words, const std::string& word) {
    return std::find(words.begin(), words.end(), word) != words.end();
}

}  // namespace

// --- wishes -------------------------------------------------------------------------------------

bool Wishes::parse(const std::string& text, Wishes* wishes) {
    for (size_t at = 0; at < text.size();) {
        const size_t end = std::min(text.find(',', at), text.size());
        std::string word = text.substr(at, end - at);
        at = end + 1;
        const bool forbidden = word.starts_with('-');
        if (forbidden) word.erase(0, 1);
        const auto& all = Trouble::kinds();
        const bool known = (forbidden && word == "all") ||
                           std::any_of(all.begin(), all.end(), [&](const Trouble::Row& kind) {
                               return word == kind.name;
                           });
        if (!known) return false;
        (forbidden ? wishes->forbidden : wishes->forced).push_back(word);
    }
    return true;
}

bool Wishes::forces(const std::string& name) const { return has(forced, name); }
bool Wishes::forbids(const std::string& name) const {
    return has(forbidden, name) || (has(forbidden, "all") && !forces(name));
}

// --- the run's own mix ---------------------------------------------------------------------------

size_t Trouble::chunkds(uint64_t seed, const Wishes& wishes) {
    Prng random = Prng(seed).fork("chunkds");
    for (const char* kind : {"dead-for-good", "one-chunkd-away", "orders", "only-moves", "zones"}) {
        if (wishes.forces(kind)) return random.between(4, 5);
    }
    return random.chance(2, 3) ? 3 : random.between(4, 5);
}

uint32_t Trouble::format(uint64_t seed, const Wishes& wishes) {
    if (wishes.forces("changes")) return kNewestFormat;
    const bool drawn = !wishes.forbids("format-4") && Prng(seed).fork("format-4").chance(1, 8);
    return drawn || wishes.forces("format-4") ? 4 : kNewestFormat;
}

Trouble::Trouble(Cluster& cluster,
                 Checkers& checkers,
                 uint64_t seed,
                 const Wishes& wishes,
                 Shared& shared,
                 std::function<void(Process&)> client_died)
    : cluster_(cluster),
      checkers_(checkers),
      wishes_(wishes),
      shared_(shared),
      seed_(seed),
      random_(Prng(seed).fork("trouble")),
      client_died_(std::move(client_died)) {
    cluster_.on_power_lost([this](Process& process) { crash(process, true); });
    cluster_.on_ended([this](Process& process) { ended(process); });
}

void Trouble::begin() {
    std::vector<const Row*> usual;
    for (const Row& kind : kinds()) {
        const auto seldom = [&] {
            return kind.one_in > 0 &&
                   Prng(seed_).fork(kind.name).chance(1, static_cast<uint64_t>(kind.one_in));
        };
        if (kind.begin == nullptr) continue;
        if (wishes_.forces(kind.name))
            chosen_.push_back(&kind);
        else if (wishes_.forbids(kind.name))
            continue;
        else if (kind.one_in == kUsual)
            usual.push_back(&kind);
        else if (seldom()) {
            chosen_.push_back(&kind);
        }
    }
    const size_t count = std::min(usual.size(), random_.between(2, kKindsMax));
    for (size_t i = 0; i < count; ++i) {
        std::swap(usual[i], usual[random_.between(i, usual.size() - 1)]);
        chosen_.push_back(usual[i]);
    }
    gap_max_ = random_.chance(1, 2) ? static_cast<Nanos>(random_.between(1, 15)) * kSecond
                                    : static_cast<Nanos>(random_.between(200, 3000)) * kMillisecond;
    quick_ = random_.chance(1, 2);
    clients_too_ = random_.chance(2, 3);
    if (wishes_.forces("brief")) {
        gap_max_ = 2 * kSecond;
        quick_ = true;
        clients_too_ = false;  // their sessions would take a minute to end
    }
    next_ = cluster_.world.now() + kSecond;
    for (const Row* kind : chosen_) {
        LFS_LOG(info, "trouble of this run: {}", kind->name);
        if (!kind->lasting) continue;
        now_ = kind;
        cluster_.excuses |= kind->excuses;
        (this->*kind->begin)();
        ++fired_;
    }
    std::erase_if(chosen_, [](const Row* kind) { return kind->lasting; });
    if (wishes_.forces("often-calm") && cluster_.copies_must_stay)
        std::erase_if(chosen_, [](const Row* kind) { return kind->begin != &Trouble::flash_full; });
}

void Trouble::tick() {
    watch_last_copies();
    if (cluster_.world.now() < next_ || chosen_.empty()) return;
    next_ =
        cluster_.world.now() + static_cast<Nanos>(random_.below(static_cast<uint64_t>(gap_max_)));
    const uint64_t which = random_.below(chosen_.size());
    now_ = chosen_[which];
    ++fired_;
    cluster_.world.note(which);
    LFS_LOG(debug, "trouble: {}", now_->name);
    cluster_.excuses |= now_->excuses;
    (this->*now_->begin)();
}

void Trouble::heal() {
    healing_ = true;
    lying_ = nullptr;
    // A call that has failed may not have returned yet.
    cluster_.may_end_until = cluster_.world.now() + kSecond;
    cluster_.network.faults = NetworkFaults();
    cluster_.network.heal();
    for (auto& process : cluster_.processes()) {
        process->step_cost = std::min(process->step_cost, Cluster::kStepCost);
        process->sync_cost = 0;
        if (process->disk) {
            process->disk->set_lying(false);
            process->disk->clear_faults();
            process->disk->set_capacity(kPlenty);
            process->disk->fail_power_after(UINT64_MAX / 2);
        }
        if (process->power_lost) crash(*process, true);
        cluster_.resume(*process);
        cluster_.start(*process);
    }
}

// --- what the kinds are made of

Process& Trouble::any() {
    if (!clients_too_) return server();
    return *cluster_.processes()[random_.below(cluster_.processes().size())];
}

Process& Trouble::server() {
    return *cluster_.processes()[random_.below(kMetads + cluster_.chunkds())];
}

Process* Trouble::leading() {
    for (size_t i = 0; i < kMetads; ++i) {
        Process& process = cluster_.metad(i);
        if (process.loop == nullptr || !process.up || process.power_lost) continue;
        if (process.metad->raft().is_ready_leader()) return &process;
    }
    return nullptr;
}

// Until a dead process is started again. Quick ones are back before anybody has given them up.
Nanos Trouble::downtime() {
    if (quick_ && random_.chance(2, 3)) {
        return static_cast<Nanos>(random_.below(uint64_t{400} * kMillisecond));
    }
    return some_seconds();
}

Nanos Trouble::some_seconds() {
    return static_cast<Nanos>(
        random_.below(static_cast<uint64_t>(random_.chance(1, 4) ? 60 * kSecond : 8 * kSecond)));
}

void Trouble::later(Nanos delay, std::function<void()> what) {
    cluster_.world.at(cluster_.world.now() + delay, [this, what = std::move(what)] {
        if (!healing_ && cluster_.violation().empty()) what();
    });
}

void Trouble::crash(Process& process, bool power) {
    if (process.loop == nullptr) return;
    LFS_LOG(debug, "{} {}", process.name, power ? "loses power" : "is killed");
    cluster_.crash(process, power);
    if (process.kind == Kind::client) client_died_(process);
    cluster_.world.at(cluster_.world.now() + downtime(), [this, dead = &process] {
        if (cluster_.violation().empty()) cluster_.start(*dead);
    });
}

// A daemon that is excused ended itself. Errors of its disk pass. A daemon that finds its directory
// unusable at two starts gets an empty one: a disk is lost with it, so never while another one is
// missing.
void Trouble::ended(Process& process) {
    const bool at_start = cluster_.world.now() - process.started_at < kStarts;
    const bool again = process.starts == process.refusal.start + 1;
    process.refusal.start = at_start ? process.starts : 0;
    if (process.disk && !healing_) process.disk->clear_faults();
    // A metad that was damaged last is no reason to wait with a chunkd for ever.
    const bool in_the_end = healing_ && process.kind == Kind::chunkd && damaged_ != nullptr &&
                            damaged_->kind == Kind::metad;
    if (in_the_end && at_start && again) damaged_ = nullptr;
    const bool hopeless =
        (process.excuses & kRefuses) != 0 && at_start && again && may_damage(process);
    if (hopeless) LFS_LOG(info, "{} is given up: {}", process.name, process.refusal.text);
    crash(process, false);
    if (hopeless) process.disk->lose_tree("/data");
}

void Trouble::hold(Process& process, Nanos time) {
    if (process.loop == nullptr || process.loop->paused()) return;
    LFS_LOG(debug, "{} stands still for {} ms", process.name, time / kMillisecond);
    process.loop->pause();
    SimLoop* loop = process.loop;  // of this start; stays where it is until the end
    cluster_.world.at(cluster_.world.now() + time, [loop] { loop->resume(); });
}

void Trouble::part(const std::vector<ProcessId>& left,
                   const std::vector<ProcessId>& right,
                   Nanos time,
                   bool one_way) {
    LFS_LOG(debug,
            "cut: {} {} {} for {} ms",
            fmt::join(left, " "),
            one_way ? "->" : "<->",
            fmt::join(right, " "),
            time / kMillisecond);
    auto block = [&](ProcessId from, ProcessId to) {
        cluster_.network.block(from, to);
        cluster_.world.at(cluster_.world.now() + time,
                          [this, from, to] { cluster_.network.unblock(from, to); });
    };
    for (ProcessId a : left) {
        for (ProcessId b : right) {
            if (a == b) continue;
            block(a, b);
            if (!one_way) block(b, a);
        }
    }
}

}  // namespace lumeofs::sim
