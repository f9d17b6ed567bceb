// SPDX-License-Identifier: Apache-2.0
// The table of all kinds of trouble, and those that hit processes and links.
#include "common/base/log.h"
#include "common/wire/codec.h"
#include "common/wire/frame.h"
#include "common/wire/method.h"
#include "metad/consensus/driver.h"
#include "metad/namespace/state_machine.h"
#include "tests/sim/trouble.h"

namespace lumeofs::sim {

// Other programs beside the actors, or in their place.
std::vector<Trouble::Row> Trouble::with_programs(std::vector<Row> faults) {
    const Row programs[] = {
        {"clones", 3, true, &Trouble::clones, 0},
        {"snapshots", 4, true, &Trouble::snapshots, 0},
        {"quotas", 6, true, &Trouble::quotas, 0},
        {"owner-quotas", kAlone, true, &Trouble::owner_quotas, 0},
        {"trash", 6, true, &Trouble::trash, 0},
        {"stripers", 4, true, &Trouble::stripers, 0},
        {"appenders", 8, true, &Trouble::appenders, 0},
        {"pollers", 8, true, &Trouble::pollers, 0},
        {"loaders", 8, true, &Trouble::loaders, 0},
        {"only-sharers", kAlone, true, &Trouble::only_sharers, 0},  // on three clients
        {"only-keepers", kAlone, true, &Trouble::only_keepers, 0},
        {"publishers", 6, true, &Trouble::publishers, 0},
        {"only-publishers", kAlone, true, &Trouble::only_publishers, 0},
        {"deployers", kAlone, true, &Trouble::deployers, 0},
        {"maintenance", kAlone, true, &Trouble::maintenance, 0},
        {"brief", kAlone, true, nullptr, 0},       // 5 to 10 s of dense faults, and less work
        {"zones", kAlone, true, nullptr, 0},       // chunkds share zones, and restart in others
        {"format-4", kAlone, true, nullptr, 0},    // see format()
        {"old-format", kAlone, true, nullptr, 0},  // it starts in format 2 or 3: Run::upgrade()
        {"volumes", kAlone, true, nullptr, 0},     // a run of its own: volumes.h
        {"changes", kAlone, true, nullptr, 0},     // the change log is on: change_watch.h
        {"restarts", kAlone, true, nullptr, 0},    // on two more clients: restarts.h
        {"only-restarts", kAlone, true, nullptr, 0},
        {"lockers", 4, true, &Trouble::lockers, 0},
        {"only-lockers", kAlone, true, &Trouble::only_lockers, 0},
        {"namers", 3, true, &Trouble::namers, 0},
        {"only-namers", kAlone, true, &Trouble::only_namers, 0},
        {"kill-namers", 3, true, &Trouble::kill_namers, 0},
        {"cut-namers", 3, true, &Trouble::cut_namers, 0},
        {"outages", 5, true, &Trouble::outages, 0},
        {"restore", 6, true, &Trouble::restore, 0},  // at the end of the run: restore.h
    };
    faults.insert(faults.end(), std::begin(programs), std::end(programs));
    return faults;
}

const std::vector<Trouble::Row>& Trouble::kinds() {
    static const std::vector<Row> all = with_programs({
        // name, one in so many runs, lasting, what happens, what it excuses
        {"kill", kUsual, false, &Trouble::kill, 0},
        {"power-cut", kUsual, false, &Trouble::power_cut, 0},
        {"power-fails", kUsual, false, &Trouble::power_fails, 0},  // in the middle of a change
        {"blackout", kUsual, false, &Trouble::blackout, 0},
        {"pause", kUsual, false, &Trouble::pause, 0},
        {"pause-leader", kUsual, false, &Trouble::pause_leader, 0},
        {"leader-and-client", kUsual, false, &Trouble::leader_and_client, 0},
        {"host-loss", 8, false, &Trouble::host_loss, 0},
        {"cut-with-leader", 8, false, &Trouble::cut_with_leader, 0},
        {"cut-pair", kUsual, false, &Trouble::cut_pair, 0},
        {"cut-one", kUsual, false, &Trouble::cut_one, 0},
        {"cut-halves", kUsual, false, &Trouble::cut_halves, 0},
        {"cut-servers", kUsual, false, &Trouble::cut_servers, 0},
        {"cut-from-chunkd", kUsual, false, &Trouble::cut_from_chunkd, 0},
        {"cut-from-chunkds", kUsual, false, &Trouble::cut_from_chunkds, 0},
        {"cut-from-metads", kUsual, false, &Trouble::cut_from_metads, 0},
        {"reset", kUsual, false, &Trouble::reset, 0},
        {"spikes", kUsual, true, &Trouble::spikes, 0},
        {"late-frames", kUsual, true, &Trouble::late_frames, kSilence},
        {"lost-frames", kUsual, true, &Trouble::lost_frames, 0},
        {"raft-frames", kUsual, true, &Trouble::raft_frames, 0},
        {"slow-links", kUsual, false, &Trouble::slow_links, 0},
        {"black-hole", 12, false, &Trouble::black_hole, 0},
        {"slow-disk", kUsual, false, &Trouble::slow_disk, 0},
        {"slow-processor", kUsual, false, &Trouble::slow_processor, 0},
        {"wall-clock", kUsual, false, &Trouble::wall_clock, kWrongClock},
        {"dead-for-good", kUsual, false, &Trouble::dead_for_good, 0},
        {"forged-read", kUsual, false, &Trouble::forged_read, 0},
        {"stopped-chunkds", kUsual, false, &Trouble::stopped_chunkds, 0},
        {"one-chunkd-away", kAlone, false, &Trouble::one_chunkd_away, 0},
        {"sparse-file", kUsual, true, &Trouble::sparse_file, 0},
        // No trouble but checkers.
        {"sessions-live", kUsual, true, &Trouble::sessions_must_live, 0},
        {"removals-known", kUsual, true, &Trouble::removals_must_be_known, 0},
        {"disk-error", kUsual, false, &Trouble::disk_error, kEnds},
        {"disk-full", kUsual, false, &Trouble::disk_full, kEnds},
        {"chunkd-full", kAlone, false, &Trouble::chunkd_full, 0},
        {"lose-store", kUsual, false, &Trouble::lose_store, 0},
        {"empty-metad", kUsual, false, &Trouble::empty_metad, kRefuses},
        {"empty-chunkd", kUsual, false, &Trouble::empty_chunkd, kRefuses},
        {"older-metad", kUsual, false, &Trouble::older_metad, kRefuses},
        {"older-chunkd", kUsual, false, &Trouble::older_chunkd, kRefuses},
        {"damage-metad", kUsual, false, &Trouble::damage_metad, kRefuses},
        {"rot-metad", kUsual, false, &Trouble::rot_metad, kRefuses},
        {"log-end", 10, false, &Trouble::damage_log_end, kRefuses},
        {"wrong-row", kAlone, false, &Trouble::wrong_row, kEnds},
        {"bad-sector", kUsual, false, &Trouble::bad_sector, kEnds},
        {"damage-chunkd", kUsual, false, &Trouble::damage_chunkd, kRefuses | kRots},
        {"rot", kUsual, false, &Trouble::rot, kRots},
        {"lying-disk", kUsual, false, &Trouble::lying_disk, kRefuses},
        {"leaves-the-group", 10, false, &Trouble::leave_group, 0},
        {"orders", 3, true, &Trouble::orders, 0},
        {"only-moves", kAlone, true, &Trouble::only_moves, 0},
        {"keys", kAlone, true, &Trouble::rotations, 0},  // with any others, too
        {"coding", 4, true, &Trouble::coding, 0},
        {"classes", kAlone, true, &Trouble::classes, 0},
        {"flash-full", kAlone, false, &Trouble::flash_full, 0},
        {"lose-flash", kAlone, false, &Trouble::lose_flash, 0},
        {"often-calm", kAlone, true, &Trouble::often_calm, 0},
        {"no-room", 10, false, &Trouble::no_room, kNoRoom | kEnds},
        {"long-life", 60, true, &Trouble::long_life, 0},
        {"client-sleeps", 15, false, &Trouble::client_sleeps, kSilence},
        {"db-wal", 10, false, &Trouble::damage_db_wal, kRefuses},
    });
    return all;
}

// --- processes ----------------------------------------------------------------------------------

void Trouble::kill() { crash(any(), false); }

void Trouble::power_cut() {
    Process& process = any();
    crash(process, process.kind != Kind::client);
}

void Trouble::power_fails() {
    Process& process = server();
    if (process.loop != nullptr) process.disk->fail_power_after(random_.between(1, 60));
}

void Trouble::blackout() {
    if (!random_.chance(1, 3)) return;
    for (auto& process : cluster_.processes()) {
        if (process->disk) crash(*process, true);
    }
}

void Trouble::pause() { hold(any(), some_seconds()); }

// Just too short or just long enough for others to take over.
void Trouble::pause_leader() {
    const Nanos time =
        static_cast<Nanos>(random_.between(100, random_.chance(1, 3) ? 40'000 : 5'000));
    if (Process* leader = leading()) hold(*leader, time * kMillisecond);
}

// For longer than its leases last, or its session. Always the same one: the other goes on.
void Trouble::client_sleeps() {
    Process& process = cluster_.client(0);
    if (!process.vfs || !process.loop || !process.vfs->status().lease_valid) return;
    hold(process, static_cast<Nanos>(random_.between(6, 8) + 30 * random_.below(2)) * kSecond);
}

// Sizes wait for a leader while bytes go on to the chunkds; then their client dies.
void Trouble::leader_and_client() {
    if (Process* leader = leading()) {
        if (random_.chance(1, 2))
            hold(*leader, some_seconds());
        else
            crash(*leader, random_.chance(1, 2));
    }
    if (!clients_too_) return;
    later(static_cast<Nanos>(random_.below(uint64_t{1500} * kMillisecond)),
          [this, dying = &client()] { crash(*dying, false); });
}

void Trouble::host_loss() {
    if (clients_too_ || wishes_.forces("host-loss")) lose_host(client());
}

// A machine with a client, the leader and a chunkd loses power.
void Trouble::lose_host(Process& mount) {
    if (Process* leader = leading()) crash(*leader, true);
    crash(chunkd(), true);
    crash(mount, true);
}

// More than one chunkd can fail, but only one may stay away while its copies are not elsewhere.
void Trouble::dead_for_good() {
    Process& process = chunkd();
    if (cluster_.living_chunkds() <= 3 || process.loop == nullptr || !may_damage(process)) return;
    LFS_LOG(debug, "{} does not come back", process.name);
    process.gone = true;
    crash(process, true);
}

// A person takes a metad out of the group while all goes well. It comes in again as
// `status` says (operate()).
void Trouble::leave_group() {
    Process* leader = leading();
    Process& leaving = metad();
    if (leader == nullptr || leader == &leaving || !may_damage(leaving) ||
        !checkers_.unrest().empty()) {
        return;
    }
    LFS_LOG(debug, "{} leaves the group", leaving.name);
    leader->loop->post([leader, node = NodeId{leaving.id}] {
        using raft::MembershipProposed;
        leader->metad->raft().change_membership(
            {MembershipProposed::Kind::remove, {node, {}, {}, {}}}, [](const Status&) {});
    });
}

// Sessions come and go, and everything gets long histories.
void Trouble::long_life() {
    lasts_until_ =
        cluster_.world.now() + static_cast<Nanos>(random_.between(10, 20)) * 60 * kSecond;
    gap_max_ = std::max(gap_max_, 5 * kSecond);
}

// A client asks for bytes under a configuration that metad never made, and that cuts
// the chunk to nothing.
void Trouble::forged_read() {
    metad::MetadServer* leader = cluster_.leader();
    Process& asking = client();
    if (leader == nullptr || asking.loop == nullptr) return;
    const auto rows = leader->state().chunks(ChunkId{}, UINT32_MAX);
    if (rows.empty()) return;
    wire::ReadChunkT message;
    message.grant = std::make_unique<wire::ChunkGrantT>(
        metad::StateMachine::to_grant(rows[random_.below(rows.size())]));
    message.grant->epoch += random_.between(1, 1000);
    message.grant->marks.emplace_back(message.grant->epoch, 0);
    message.length = kBlockSize;
    Frame frame{FrameKind::request,
                static_cast<uint16_t>(Method::read_chunk),
                0,
                1,
                2000,
                wire::encode<wire::ReadChunk>(message),
                {}};
    for (uint64_t node : message.grant->members) {
        Process& asked = *cluster_.of(node);
        if (asked.loop == nullptr || !asked.up) continue;
        asking.transport->connect(asked.chunkd->address(),
                                  Hello(),
                                  asking.loop->now() + kSecond,
                                  [this, frame](const Result<std::shared_ptr<Link>>& link) {
                                      if (!link.is_ok()) return;
                                      (*link)->send(frame);
                                      later(kSecond, [link = *link] { link->close(); });
                                  });
    }
}

// Most copies of everything are out of reach while a client and the leader die:
// metadata is answered.
void Trouble::stopped_chunkds() {
    if (!clients_too_ || lasts_until_ != 0) return;
    // The data that a disk has lost comes from the others: see may_damage().
    if (damaged_ != nullptr && !checkers_.unrest().empty()) return;
    const size_t first = random_.below(cluster_.chunkds());
    constexpr Nanos time = 90 * kSecond;
    lasts_until_ = cluster_.world.now() + time;
    for (size_t i = 0; i < 2; ++i) hold(cluster_.chunkd((first + i) % cluster_.chunkds()), time);
    later(kSecond, [this, &dying = client()] {
        crash(dying, false);
        if (Process* leader = leading()) crash(*leader, false);
    });
}

// One at a time, and for longer than anybody should wait: dead, standing still, or reached by
// clients and metads only.
void Trouble::one_chunkd_away() {
    const Nanos now = cluster_.world.now();
    if (now < lasts_until_ + 20 * kSecond) return;
    cluster_.data_must_be_answered = true;
    Process& away = chunkd();
    const Nanos time = static_cast<Nanos>(random_.between(30, 60)) * kSecond;
    lasts_until_ = now + time;
    std::vector<ProcessId> others;
    for (size_t i = 0; i < cluster_.chunkds(); ++i) others.push_back(cluster_.chunkd(i).id);
    switch (random_.below(5)) {
        case 0: return hold(away, time);
        case 1:
            if (away.loop == nullptr) return;
            cluster_.crash(away, false);
            return later(time, [this, &away] { cluster_.start(away); });
        case 2: return part({away.id}, others, time, false);
        case 3: return part({away.id}, others, time, true);
        default: return part(others, {away.id}, time, true);
    }
}

// Lockers, namers and keepers know nothing of ENOSPC.
bool Trouble::has_room() const {
    return std::ranges::none_of(chosen_,
                                [](const Row* kind) { return (kind->excuses & kNoRoom) != 0; });
}

void Trouble::clones() { shared_.clones = random_.between(3, 20); }

void Trouble::snapshots() { shared_.snapshots = has_room(); }
void Trouble::quotas() { shared_.quotas = has_room(); }
void Trouble::owner_quotas() { shared_.quotas = shared_.owner_quotas = has_room(); }
void Trouble::trash() { shared_.trash = has_room(); }
void Trouble::stripers() { shared_.stripers = has_room(); }
void Trouble::appenders() { shared_.appenders = has_room(); }
void Trouble::pollers() { shared_.pollers = has_room(); }
void Trouble::loaders() { shared_.loaders = has_room(); }
void Trouble::only_sharers() {
    stripers();
    shared_.actors_rest = true;
}
void Trouble::only_keepers() {
    shared_.snapshots = shared_.quotas = shared_.trash = has_room();
    shared_.actors_rest = true;
}

void Trouble::lockers() { shared_.lockers = has_room(); }
void Trouble::namers() { shared_.namers = has_room(); }

void Trouble::only_namers() {
    namers();
    shared_.actors_rest = true;
}

// They say when: just after an fsync, or a rename.
void Trouble::kill_namers() {
    shared_.kill_client = [this](size_t client) {
        const auto delay = static_cast<Nanos>(random_.below(uint64_t{15} * kMillisecond));
        later(delay, [=, this] { crash(cluster_.client(client), false); });
    };
}

// With changes in its log. It looks dead, so others take its directories; then it comes back.
void Trouble::cut_namers() {
    shared_.cut_client = [this](size_t client) {
        later(0, [this, id = cluster_.client(client).id] { hang_up(id); });
    };
}

void Trouble::hang_up(ProcessId client) {
    const Nanos time = static_cast<Nanos>(random_.between(4, 16)) * kSecond;
    cluster_.hung_up_until[client] = cluster_.world.now() + time;
    for (size_t i = 0; i < kMetads; ++i) {
        cluster_.network.reset_links(client, cluster_.metad(i).id);
        part({client}, {cluster_.metad(i).id}, time, false);
    }
}

void Trouble::publishers() { shared_.publishers = has_room(); }

// The programs choose the moment of a fault: just after a call has returned.
void Trouble::only_publishers() {
    publishers();
    shared_.actors_rest = true;
    lasts_until_ = std::max(lasts_until_, cluster_.world.now() + 90 * kSecond);
    shared_.disturb_client = [this](size_t client) {
        const auto delay = static_cast<Nanos>(random_.below(uint64_t{2} * kMillisecond));
        later(random_.chance(1, 2) ? 0 : delay, [this, &mount = cluster_.client(client)] {
            switch (random_.below(8)) {
                case 0: return lose_host(mount);
                case 1: return isolate_with_leader(mount);
                case 2: return hang_up(mount.id);
                default: return crash(mount, false);
            }
        });
    };
}

// The depositors choose the moment: while they have unwritten changes.
void Trouble::outages() {
    if (!has_room()) return;
    constexpr size_t kOutagesAwaited = 3;
    const auto ends = std::make_shared<std::vector<Nanos>>();
    shared_.isolate_client = [this, ends](size_t client) {
        later(0, [this, ends, id = cluster_.client(client).id] {
            const Nanos now = cluster_.world.now();
            // Mostly one at a time, so that the other client can cause conflicts.
            if (!ends->empty() && now < ends->back() && !random_.chance(1, 100)) return;
            const bool resets = random_.chance(2, 3);
            const uint64_t least = resets && random_.chance(2, 3) ? 8 : 32;
            const Nanos time = static_cast<Nanos>(least + random_.below(8)) * kSecond;
            ends->push_back(now + time + 3 * kSecond);
            if (ends->size() <= kOutagesAwaited)
                lasts_until_ = std::max(lasts_until_, ends->back() + 2 * kSecond);
            if (resets) cluster_.hung_up_until[id] = now + time;
            for (size_t i = 0; i < kMetads + cluster_.chunkds(); ++i) {
                const ProcessId server = cluster_.processes()[i]->id;
                if (resets) cluster_.network.reset_links(id, server);
                part({id}, {server}, time, false);
            }
        });
    };
}

void Trouble::deployers() {
    shared_.launchers = has_room();
    shared_.uploaders = has_room();
    shared_.actors_rest = true;
}

void Trouble::maintenance() { shared_.maintainer = true; }

void Trouble::only_lockers() {
    lockers();
    shared_.actors_rest = true;
}

void Trouble::sparse_file() {
    shared_.sparse_chunks = random_.between(200, random_.chance(1, 4) ? 3000 : 1200);
}

void Trouble::slow_processor() {
    Process& process = metad();
    process.step_cost = Cluster::kStepCost * static_cast<Nanos>(random_.between(2, 50));
    later(some_seconds(), [&process] { process.step_cost = Cluster::kStepCost; });
}

void Trouble::slow_disk() {
    Process& process = server();
    process.sync_cost =
        static_cast<Nanos>(random_.between(1, random_.chance(1, 4) ? 1500 : 100)) * kMillisecond;
    later(some_seconds(), [&process] { process.sync_cost = 0; });
}

void Trouble::wall_clock() {
    any().skew.wall_offset =
        static_cast<Nanos>(random_.below(uint64_t{7200} * kSecond)) - 3600 * kSecond;
}

// --- links --------------------------------------------------------------------------------------

void Trouble::cut_pair() { part({any().id}, {any().id}, some_seconds(), random_.chance(1, 2)); }

void Trouble::cut_one() {
    std::vector<ProcessId> others;
    for (auto& process : cluster_.processes()) {
        if (clients_too_ || process->disk) others.push_back(process->id);
    }
    part({any().id}, others, some_seconds(), random_.chance(1, 3));
}

void Trouble::cut_halves() {
    std::vector<ProcessId> left, right;
    for (auto& process : cluster_.processes()) {
        if (clients_too_ || process->disk) {
            (random_.chance(1, 2) ? left : right).push_back(process->id);
        }
    }
    part(left, right, some_seconds(), random_.chance(1, 4));
}

void Trouble::cut_with_leader() {
    if (clients_too_ || wishes_.forces("cut-with-leader")) isolate_with_leader(client());
}

// The client still reaches a leader, which can commit nothing, and perhaps a chunkd.
void Trouble::isolate_with_leader(const Process& mount) {
    const Process* leader = leading();
    if (leader == nullptr) return;
    const Process* beside = random_.chance(1, 2) ? &chunkd() : nullptr;
    std::vector<ProcessId> inside, outside;
    for (const auto& process : cluster_.processes()) {
        const Process* one = process.get();
        (one == &mount || one == leader || one == beside ? inside : outside).push_back(one->id);
    }
    part(inside, outside, 2 * kSecond + some_seconds(), false);
}

// Clients reach everybody, the servers do not reach each other.
void Trouble::cut_servers() {
    Process& one = server();
    std::vector<ProcessId> others;
    for (auto& process : cluster_.processes()) {
        if (process->disk && random_.chance(1, 2)) others.push_back(process->id);
    }
    part({one.id}, others, some_seconds(), random_.chance(1, 3));
}

// A client that metad still hears and one chunkd does not, or only late.
void Trouble::cut_from_chunkd() {
    if (clients_too_) part({client().id}, {chunkd().id}, some_seconds(), random_.chance(2, 3));
}

// A client that renews its leases and can write nothing.
void Trouble::cut_from_chunkds() {
    if (!clients_too_) return;
    std::vector<ProcessId> all;
    for (size_t i = 0; i < cluster_.chunkds(); ++i) all.push_back(cluster_.chunkd(i).id);
    part({client().id}, all, some_seconds(), random_.chance(1, 3));
}

// Long enough, maybe, to lose its session.
void Trouble::cut_from_metads() {
    if (!clients_too_) return;
    part({client().id},
         {cluster_.metad(0).id, cluster_.metad(1).id, cluster_.metad(2).id},
         static_cast<Nanos>(random_.between(5, 60)) * kSecond,
         false);
}

void Trouble::reset() { cluster_.network.reset_links(any().id, any().id); }

void Trouble::spikes() {
    NetworkFaults& net = cluster_.network.faults;
    net.spike_per_10k = static_cast<uint32_t>(random_.between(1, 200));
    net.spike_max = static_cast<Nanos>(random_.between(1, 3000)) * kMillisecond;
}

// Frames that arrive when everybody has given them up, some after their link was made anew.
void Trouble::late_frames() {
    NetworkFaults& net = cluster_.network.faults;
    net.spike_per_10k = static_cast<uint32_t>(random_.between(1, 20));
    net.spike_max = 20 * kSecond;
    net.reset_per_100k = std::max<uint32_t>(net.reset_per_100k, 50);
}

void Trouble::lost_frames() {
    cluster_.network.faults.reset_per_100k = static_cast<uint32_t>(random_.between(1, 200));
}

void Trouble::raft_frames() {
    NetworkFaults& net = cluster_.network.faults;
    net.raft_lost_per_1k = static_cast<uint32_t>(random_.below(100));
    net.raft_repeated_per_1k = static_cast<uint32_t>(random_.below(100));
    net.raft_reordered_per_1k = static_cast<uint32_t>(random_.below(100));
}

void Trouble::slow_links() {
    Process& slow = any();
    const Nanos delay =
        static_cast<Nanos>(random_.between(1, random_.chance(1, 4) ? 800 : 60)) * kMillisecond;
    const Nanos time = some_seconds();
    for (auto& process : cluster_.processes()) {
        if (!clients_too_ && !process->disk) continue;
        cluster_.network.slow(slow.id, process->id, delay);
        cluster_.network.slow(process->id, slow.id, delay);
        later(time, [this, a = slow.id, b = process->id] {
            cluster_.network.slow(a, b, 0);
            cluster_.network.slow(b, a, 0);
        });
    }
}

// One host loses its large packets, in one direction or both. From now on connections are padded.
void Trouble::black_hole() {
    cluster_.network.pads = true;
    const ProcessId host = any().id;
    const uint64_t directions = random_.between(1, 3);
    const auto set = [this, host, directions](bool loses) {
        for (auto& process : cluster_.processes()) {
            if (!clients_too_ && !process->disk) continue;
            if ((directions & 1) != 0)
                cluster_.network.lose_large_packets(host, process->id, loses);
            if ((directions & 2) != 0)
                cluster_.network.lose_large_packets(process->id, host, loses);
        }
    };
    set(true);
    later(static_cast<Nanos>(random_.between(1, 60)) * kSecond, [set] { set(false); });
}

}  // namespace lumeofs::sim
