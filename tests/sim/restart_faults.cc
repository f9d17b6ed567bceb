// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/restart_faults.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/log.h"
#include "metad/consensus/driver.h"

namespace lumeofs::sim {
namespace {

constexpr std::string_view kTriggers[] = {
    "create", "mkdir", "write", "write", "close", "close", "fsync", "rename", "unlink", "unlink"};
constexpr Nanos kReplayAwaited = 3 * kSecond / 2;
// After a crash without a journal, calls wait 5 s for the leases of the old session.
constexpr Nanos kTriggerAwaited = 7 * kSecond;
constexpr size_t kConflictsTried = 3;  // of each kind
constexpr uint64_t kRoomyDiskBytes = uint64_t{64} << 30;

}  // namespace

RestartFaults::Mix RestartFaults::mix_of(uint64_t seed, const Wishes& wishes) {
    const auto is_own = [](const std::string& name) {
        return name == "only-restarts" || name == "format-4";
    };
    if (!wishes.forbids("all") || !std::ranges::all_of(wishes.forced, is_own)) return {};
    switch (Prng(seed).fork("restart faults").below(8)) {
        case 0:
        case 1: return {true, false, false, false, false};
        case 2:
        case 3: return {true, false, false, false, true};
        case 4: return {false, false, true, false, false};
        case 5: return {true, true, true, false, true};
        case 6: return {true, true, false, false, false};
        default: return {true, true, false, false, true};
    }
}

LossBook::Cause RestartFaults::Mix::cause() const {
    if (outages || has_others) return LossBook::Cause::any;
    return full_disks ? LossBook::Cause::space : LossBook::Cause::none;
}

RestartFaults::RestartFaults(ShellHost& host, GuardedMount& other, Mix mix, Prng random)
    : host_(host), cluster_(host.cluster), other_(other), mix_(mix), random_(random) {
    host.on_success = [this](std::string_view call) {
        if (armed_ != nullptr && call == trigger_) strike();
    };
}

Nanos RestartFaults::between(Nanos least, Nanos most) {
    return least + static_cast<Nanos>(random_.below(static_cast<uint64_t>(most - least)));
}

void RestartFaults::later(Nanos delay, const Task& task) {
    cluster_.world.at(cluster_.world.now() + delay, [this, task] {
        if (!is_healed_ && cluster_.violation().empty()) task();
    });
}

void RestartFaults::lasts(Nanos time, const Task& end) {
    next_ += time;
    later(time, end);
}

// --- the schedule

// Beside other faults these go on until the run ends. Alone, the last one gets its time.
bool RestartFaults::wants_more() const {
    return fired_ < wanted_ || (!mix_.has_others && cluster_.world.now() < next_);
}

void RestartFaults::tick() {
    if (cluster_.world.now() < next_) return;
    if (armed_ != nullptr) return strike();
    if (!host_.mount.is_serving() || (!mix_.has_others && fired_ >= wanted_)) return;
    armed_ = choose();
    trigger_ = kTriggers[random_.below(std::size(kTriggers))];
    next_ = cluster_.world.now() + kTriggerAwaited;
}

RestartFaults::Fault RestartFaults::choose() {
    std::vector<Fault> faults{&RestartFaults::upgrade, &RestartFaults::restart_after_barrier};
    if (mix_.crashes) faults.insert(faults.end(), 2, &RestartFaults::crash);
    if (mix_.crashes) faults.insert(faults.end(), 2, &RestartFaults::crash_at_commit);
    if (mix_.crashes) faults.push_back(&RestartFaults::crash_in_replay);
    if (mix_.crashes) faults.insert(faults.end(), 2, &RestartFaults::crash_twice);
    if (mix_.outages) faults.insert(faults.end(), 3, &RestartFaults::outage);
    if (mix_.outages) faults.push_back(&RestartFaults::crash_for_long);
    if (mix_.outages && !mix_.has_others) faults.push_back(&RestartFaults::kill_leader);
    if (mix_.full_disks) faults.insert(faults.end(), 3, &RestartFaults::fill_disks);
    return faults[random_.below(faults.size())];
}

void RestartFaults::strike() {
    ++fired_;
    next_ = cluster_.world.now() + between(kSecond / 10, mix_.has_others ? 8 * kSecond : kSecond);
    later(random_.chance(1, 2) ? 0 : between(0, 3 * kMillisecond),
          [this, fault = std::exchange(armed_, nullptr)] { (this->*fault)(); });
}

// Trouble::heal() has ended the rest.
void RestartFaults::heal() {
    is_healed_ = true;
    armed_ = nullptr;
    host_.mount.cancel_plans();
}

// --- restarts

Crash RestartFaults::any_crash() {
    return {between(0, 100 * kMillisecond), mix_.damages_journals && random_.chance(1, 2)};
}

void RestartFaults::crash() { host_.mount.crash(any_crash()); }

void RestartFaults::plan_crash(uint64_t commits_most) {
    next_ += kReplayAwaited;
    host_.mount.plan({random_.below(commits_most), random_.chance(1, 2), any_crash()});
}

void RestartFaults::crash_at_commit() { plan_crash(40); }

void RestartFaults::crash_in_replay() {
    plan_crash(40);
    for (uint64_t i = random_.between(1, 2); i > 0; --i) plan_crash(25);
}

// Others get its files and directories after 5 s.
void RestartFaults::crash_for_long() {
    const Nanos downtime = between(6 * kSecond, 7 * kSecond);
    next_ += downtime;
    host_.mount.crash({downtime});
    if (random_.chance(1, 2)) plan_crash(25);
    later(between(0, kSecond / 2), [this] { interfere(); });
}

// The second crash comes while the successor starts, or once it has a ledger of its own.
void RestartFaults::crash_twice() {
    host_.mount.crash({0, any_crash().damages_journal});
    if (random_.chance(1, 4)) return later(between(0, 3 * kMillisecond), [this] { crash(); });
    crash_when_serving();
}

void RestartFaults::crash_when_serving() {
    next_ = std::max(next_, cluster_.world.now() + kSecond / 2);
    later(between(kMillisecond, 100 * kMillisecond), [this] {
        if (!host_.mount.is_serving()) return crash_when_serving();
        random_.chance(1, 4) ? upgrade() : crash();
    });
}

void RestartFaults::restart_after_barrier() {
    const auto barrier = [this](client::Vfs& vfs, const client::StatusDone& done) {
        const client::Caller nobody{.uid = 65'534, .author = {0, 65'534}};
        const auto call = std::make_shared<LossBook::Call>(
            LossBook::Call{.name = "sync", .act = LossBook::Act::barrier, .author = nobody.author});
        host_.book.begin(call.get());
        vfs.sync_all(nobody, [=, this](const Status& status) {
            if (host_.mount.has_died()) return;
            host_.book.end(call.get(), status.is_ok());
            done(status);
        });
    };
    host_.mount.crash_after(barrier, {0, any_crash().damages_journal});
}

void RestartFaults::upgrade() { host_.mount.upgrade(); }

// --- faults that the client survives

// It looks dead, so the other client gets its files and directories after 5 s.
void RestartFaults::outage() {
    LFS_LOG(debug, "the host is cut off");
    const auto for_servers = [this](const std::function<void(ProcessId, ProcessId)>& action) {
        for (const auto& process : cluster_.processes()) {
            if (process->disk) action(host_.mount.id(), process->id);
        }
    };
    SimNetwork& network = cluster_.network;
    for_servers([&](ProcessId host, ProcessId server) {
        network.reset_links(host, server);
        network.block(host, server);
        network.block(server, host);
    });
    lasts(between(6 * kSecond, 7 * kSecond), [=, &network] {
        for_servers([&](ProcessId host, ProcessId server) {
            network.unblock(host, server);
            network.unblock(server, host);
        });
    });
    later(between(0, kSecond / 2), [this] { interfere(); });
}

// It takes the newest names, and changes the mode of the newest files. Their contents stay.
void RestartFaults::interfere() {
    host_.book.endanger(LossBook::Cause::any);
    const auto newest = [count = size_t{kConflictsTried}](const auto& all) {
        return std::vector(all.rbegin(),
                           all.rbegin() + static_cast<ptrdiff_t>(std::min(count, all.size())));
    };
    const auto attempt = [this](const GuardedMount::Request& request) {
        if (random_.chance(2, 3)) other_.call(request, false, [](const Status&) {});
    };
    for (const client::Location& name : newest(host_.names)) {
        attempt([name](client::Vfs& vfs, const client::StatusDone& done) {
            vfs.mkdir({.check = true}, name.parent, name.name, 0777, [done](const auto& made) {
                done(made.status());
            });
        });
    }
    for (const InodeId ino : newest(host_.written)) {
        attempt([ino](client::Vfs& vfs, const client::StatusDone& done) {
            client::SetAttrs attrs;
            attrs.mode = 0666;
            vfs.setattr(
                {.check = true}, ino, 0, attrs, [done](const auto& set) { done(set.status()); });
        });
    }
}

// In half of the cases the client crashes while it has no leader.
void RestartFaults::kill_leader() {
    metad::MetadServer* leader = cluster_.leader();
    if (leader == nullptr) return;
    Process& process = *cluster_.of(leader->raft().leader().value);
    LFS_LOG(debug, "{} is killed", process.name);
    cluster_.crash(process, random_.chance(1, 2));
    lasts(between(kSecond, 2 * kSecond), [this, &process] { cluster_.start(process); });
    if (random_.chance(1, 2)) later(between(0, kSecond), [this] { crash(); });
}

void RestartFaults::fill_disks() {
    LFS_LOG(debug, "the chunkds are full");
    cluster_.excuses |= kNoRoom;
    for (size_t i = 0; i < cluster_.chunkds(); ++i) {
        SimDisk& disk = *cluster_.chunkd(i).disk;
        disk.set_capacity(disk.used_bytes());
    }
    lasts(between(2 * kSecond, 4 * kSecond), [this] { free_disks(); });
}

void RestartFaults::free_disks() {
    for (size_t i = 0; i < cluster_.chunkds(); ++i)
        cluster_.chunkd(i).disk->set_capacity(kRoomyDiskBytes);
}

}  // namespace lumeofs::sim
