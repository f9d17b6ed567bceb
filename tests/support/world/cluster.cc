// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/cluster.h"

#include "common/admin/router.h"
#include "common/base/log.h"
#include "common/rpc/detour.h"
#include "metad/consensus/driver.h"
#include "metad/namespace/state_machine.h"
#include "tests/support/world/mount_mode.h"

namespace lumeofs::sim {

namespace {

constexpr uint16_t kMetadPort = 9100;
constexpr uint16_t kChunkdPort = 10100;

// Until the process ends.
void keep_evicting(Process& metad, Prng random) {
    const Nanos pause = static_cast<Nanos>(random.between(20, 600)) * kMillisecond;
    metad.loop->after(pause, [&metad, random]() mutable {
        metad.disk->evict("metad.db", random, random.between(1, 8));
        keep_evicting(metad, random);
    });
}

}  // namespace

Cluster::Cluster(uint64_t seed, const Shape& shape)
    : world(seed), network(world), random_(Prng(seed).fork("cluster")), seed_(seed), shape_(shape) {
    SimSqliteVfs::seed_sqlite(seed);
    SimSqliteVfs::on_steps([this] {
        if (Process* process = of(world.running)) world.spend(process->step_cost);
    });
    for (size_t i = 1; i <= shape_.metads; ++i) add(Kind::metad, i, "metad" + std::to_string(i));
    const size_t more = shape_.metads / 10 * 10;
    for (size_t i = 1; i <= shape_.chunkds; ++i)
        add(Kind::chunkd, 10 + more + i, "chunkd" + std::to_string(i));
    for (size_t i = 1; i <= shape_.clients; ++i)
        add(Kind::client, 20 + more + i, "client" + std::to_string(i));
    if (shape_.keys) hand_out_keys();
    if (shape_.volumes > 0) make_volumes();
    for (auto& process : processes_) start(*process);
}

void Cluster::make_volumes() {
    for (size_t i = 0; i < shape_.metads; ++i) start(metad(i));
    for (size_t i = 1; i <= shape_.volumes; ++i) {
        const ApiAnswer made = order({"POST", "/volumes", {{"name", "v" + std::to_string(i)}}});
        if (!made.is_ok()) fail("no volume is made: " + made.error_text());
    }
}

// As `lumeofs init` and `join` do.
void Cluster::hand_out_keys() {
    const auth::Token key = auth::new_cluster_key();
    for (size_t i = 0; i < shape_.metads; ++i) {
        metad(i).key_file = {key};
        start(metad(i));
    }
    ApiRequest join{"POST", "/login/join"};
    join.from.role = Role::join;
    join.from.login.credential = make_token({{"role", "chunkd"}, {"uses", shape_.chunkds}}).id;
    for (size_t i = 0; i < shape_.chunkds; ++i) {
        join.arguments = {{"node", chunkd(i).id}};
        chunkd(i).key_file = {*auth::parse_token(order(join).json["keys"].items().at(0).text())};
    }
    for (size_t i = 0; i < shape_.clients; ++i)
        client(i).key_file = {make_token({{"name", client(i).name}, {"root", true}})};
}

ApiAnswer Cluster::order(const ApiRequest& request) {
    const auto answer = std::make_shared<std::optional<ApiAnswer>>();
    metad::MetadServer* asked = nullptr;
    for (const Nanos until = world.now() + 5 * kMinute; !*answer && world.now() < until;) {
        world.run_until(world.now() + kMillisecond);
        metad::MetadServer* server = leader();
        if (!server || !server->state().is_bootstrapped()) asked = nullptr;
        if (!server || !server->state().is_bootstrapped() || std::exchange(asked, server) == server)
            continue;
        of(server->raft().leader().value)->loop->post([=] {
            server->admin().answer(request, [answer](const ApiAnswer& given) { *answer = given; });
        });
    }
    return answer->value_or(api_error(Status(Errc::timedout)));
}

auth::Token Cluster::make_token(const Json& arguments) {
    const std::string line = order({"POST", "/tokens", arguments}).json["token"].text();
    return *auth::parse_token(auth::without_metads(line));
}

template <typename Ring, typename... More>
std::shared_ptr<Ring> Cluster::read_key_file(Process& process, More... more) {
    if (process.key_file.empty()) return nullptr;
    const auto ring = std::make_shared<Ring>(process.key_file, more...);
    ring->save = [&process](const auth::Tokens& renewed) {
        if (process.power_lost) return Status(Errc::io);
        process.key_file = renewed;
        return ok_status();
    };
    network.keys[process.id] = ring;
    return ring;
}

std::vector<std::string> Cluster::metad_addresses() const {
    std::vector<std::string> result;
    for (size_t i = 1; i <= shape_.metads; ++i) {
        result.push_back("127.0.0.1:" + std::to_string(kMetadPort + i));
    }
    return result;
}

void Cluster::add(Kind kind, ProcessId id, const std::string& name) {
    auto process = std::make_unique<Process>();
    process->kind = kind;
    process->id = id;
    process->name = name;
    process->skew.boot_offset = static_cast<Nanos>(random_.below(uint64_t{100'000} * kSecond));
    process->skew.wall_offset =
        static_cast<Nanos>(random_.below(uint64_t{4} * kSecond)) - 2 * kSecond;
    process->skew.drift_permille = static_cast<int>(random_.below(21)) - 10;
    process->step_cost = kStepCost;
    if (shape_.alike) {
        process->skew = {};
        process->step_cost = 0;
    }
    if (kind != Kind::client) process->disk = std::make_unique<SimDisk>();
    if (process->disk && !shape_.alike) {
        DiskModel& model = process->disk->model("/data");
        model.random = Prng(seed_ + id);
        model.jitter = seed_ % 3 == 0 ? 2 * kMillisecond : 100 * kMicrosecond;
        model.seek = seed_ % 5 == 0 ? kMillisecond : 0;
    }
    if (kind == Kind::metad) {
        const std::string vfs = fmt::format("sim-{}-{}", seed_, name);  // there may be two sites
        process->sqlite = std::make_unique<SimSqliteVfs>(vfs, *process->disk, random_.next());
    }
    Process* raw = process.get();
    if (raw->disk) {
        raw->disk->set_power_lost_hook([this, raw] {
            raw->power_lost = true;
            network.process_died(raw->id, true);
            world.at(world.now(), [this, raw] {
                if (raw->power_lost && power_lost_) power_lost_(*raw);
            });
        });
        raw->disk->set_delay_hook([this, raw](DiskOp op) {
            if (op != DiskOp::sync && op != DiskOp::cold_read) return;
            const Nanos cost = op == DiskOp::sync ? raw->sync_cost : raw->cold_read_cost;
            DiskModel* queued = raw->disk->working_model();
            if (queued == nullptr) return world.spend(cost);
            queued->cost += cost;
        });
    }
    processes_.push_back(std::move(process));
}

Process& Cluster::add_client(const std::string& name, Process::Guard guard) {
    add(Kind::client, processes_.back()->id + 1, name);
    Process& process = *processes_.back();
    process.guard = std::move(guard);
    if (shape_.keys) process.key_file = {make_token({{"name", name}, {"root", true}})};
    return process;
}

Cluster::~Cluster() {
    SimSqliteVfs::on_steps(nullptr);
    for (auto& process : processes_) {
        network.process_died(process->id, false);
        process->vfs.reset();
        process->chunkd.reset();
        process->metad.reset();
    }
    for (auto& loop : loops_) loop->kill();
    world.clear();
    processes_.clear();
}

void Cluster::fail(const std::string& what) {
    if (violation_.empty()) violation_ = what;
}

void Cluster::inspect(const Task& checks) {
    const std::string before = violation_;
    const uint64_t ended = daemons_ended_;
    checks();
    if (daemons_ended_ != ended) violation_ = before;
}

size_t Cluster::living_chunkds() const {
    size_t count = 0;
    for (size_t i = 0; i < shape_.chunkds; ++i)
        count += processes_[shape_.metads + i]->gone ? 0 : 1;
    return count;
}

Process* Cluster::of(uint64_t id) {
    for (auto& process : processes_) {
        if (process->id == id) return process.get();
    }
    return nullptr;
}

void Cluster::start(Process& process) {
    if (process.loop != nullptr || process.gone) return;
    if (process.disk && !process.disk->powered()) process.disk->power_on();
    ++process.starts;
    // In a quarter of the runs each start is an upgrade, or the way back.
    network.newer.erase(process.id);
    if (seed_ % 4 == 3 && (process.id + process.starts) % 2 == 0) network.newer.insert(process.id);
    process.started_at = world.now();
    loops_.push_back(std::make_unique<SimLoop>(world, process.id, process.skew));
    process.loop = loops_.back().get();
    process.transport =
        std::make_unique<DetourTransport>(*process.loop,
                                          network.transport(process.id, *process.loop),
                                          Prng(process.id * 1000 + process.starts));
    process.started = false;
    switch (process.kind) {
        case Kind::metad: return start_metad(process);
        case Kind::chunkd: return start_chunkd(process);
        case Kind::client: return start_client(process);
    }
}

void Cluster::start_metad(Process& process) {
    metad::MetadConfig config;
    config.node_id = NodeId{process.id};
    config.port = static_cast<uint16_t>(kMetadPort + process.id);
    config.data_dir = "/data";
    config.history_file = process.history_file;
    config.settings.set(setting::kRaftLogMaxSize, uint64_t{1} << 20);
    config.coded_min_bytes = 1;
    if (shape_.cold_metadata) {
        config.database_cache_size = 16 << 10;
        keep_evicting(process, Prng(random_.next()));
    }
    const auto addresses = metad_addresses();
    for (size_t i = 0; i < addresses.size(); ++i) {
        config.peers.push_back({NodeId{i + 1}, addresses[i]});
    }
    process.side = std::make_unique<SimSideWork>(*process.loop, world.random);
    metad::MetadEnv env{*process.loop,
                        *process.disk,
                        *process.transport,
                        random_.next(),
                        process.sqlite->name(),
                        false,
                        [this, &process](const Status& why) { ended_itself(process, why); },
                        [this, &process](const Status& why) {
                            if (!process.up) return;
                            network.process_died(process.id, false);
                            process.disk->kill_process();
                            ended_itself(process, why);
                        },
                        process.side.get(),
                        nullptr,
                        read_key_file<auth::ClusterKeys>(process)};
    process.metad = std::make_unique<metad::MetadServer>(env, config);
    const Status status = process.metad->start();
    process.up = status.is_ok();
    if (!process.up) ended_itself(process, status);
}

void Cluster::start_chunkd(Process& process) {
    chunkd::ChunkdConfig config;
    config.node_id = NodeId{process.id};
    config.port = static_cast<uint16_t>(kChunkdPort + process.id);
    config.data_dirs = {"/data"};
    if (process.id < chunkd(0).id + shape_.with_flash) {
        process.disk->model("/flash").is_flash = true;
        config.data_dirs.emplace_back("/flash");
        config.disks_file = "/data/chunkd.disks";
    }
    config.masters = metad_addresses();
    config.wal_segment_size = uint64_t{9} << 19;  // the least that is allowed
    config.wal_max_size = uint64_t{36} << 20;
    config.home_file_size = uint64_t{64} << 20;
    config.home_step = uint64_t{4} << 20;
    config.fill_ahead = seed_ % 2 == 0 ? 0 : uint64_t{4} << 20;
    config.reserve_min_bytes = 1 << 20;
    config.read_cache_size = uint64_t{4} << 20;
    if (seed_ % 3 != 0) config.link_silence = static_cast<Nanos>(seed_ % 5 + 1) * kSecond / 2;
    if (process.configure) process.configure(config);
    chunkd::ChunkdEnv env{*process.loop,
                          *process.disk,
                          *process.transport,
                          random_.next(),
                          [this, &process](const Status& why) { ended_itself(process, why); },
                          nullptr,
                          read_key_file<auth::TokenKeys>(process, config.node_id)};
    ignore(process.disk->make_dirs("/data"), "the start says so");
    process.chunkd = std::make_unique<chunkd::ChunkdServer>(env, config);
    const Status status = process.chunkd->start();
    process.up = status.is_ok();
    if (!process.up) ended_itself(process, status);
}

// Each start finds the cache as a power cut has left it, and with some rot.
static client::DiskCacheOptions damaged_cache(Process& process, Prng random) {
    if (!process.cache_disk) process.cache_disk = std::make_unique<SimDisk>();
    SimDisk& disk = *process.cache_disk;
    disk.power_cut(random.next());
    disk.power_on();
    for (const std::string& file : disk.files())
        disk.flip_bit(file, random.below(disk.size_of(file) + 1), 0);
    disk.model("/cache").jitter = random.chance(1, 8) ? 1'200 * kMillisecond : kMillisecond;
    return {&disk, "/cache", uint64_t{4} << 20, {}};
}

void Cluster::start_client(Process& process) {
    client::ClientOptions options;
    options.metads = metad_addresses();
    options.host = process.name;
    if (const size_t volume = (process.id - client(0).id) % (shape_.volumes + 1); volume != 0)
        options.volume = "v" + std::to_string(volume);
    options.keys = read_key_file<auth::TokenKeys>(process);
    options.subdir_is_in_export = true;
    options.mount_path = "/mnt";
    options.cache_limit = uint64_t{8} << 20;
    if (Prng budget = Prng(seed_).fork("metadata budget"); budget.chance(1, 3))
        options.metadata_cache_limit = uint64_t{2'048} << budget.below(5);
    if (!shape_.alike && Prng(seed_).fork("disk cache").chance(1, 2))
        options.disk_cache = damaged_cache(process, Prng(seed_ + process.id + process.starts));
    options.clone_min = 1;
    options.read_ahead_max = uint64_t{1} << 20;
    if (seed_ % 3 != 0) options.link_silence = static_cast<Nanos>(seed_ % 5 + 1) * kSecond / 2;
    options.deferred = [mode = mount_mode(seed_, process.id)] { return mode; };
    options.inspect_thread = [&process](int32_t thread, const auto& done) {
        done(process.threads[thread]);
    };
    if (process.guard.configure) process.guard.configure(options);
    process.threads.clear();
    process.lost = {};
    process.vfs = std::make_unique<client::Vfs>(
        *process.loop, *process.transport, Prng(random_.next()), options);
    if (process.guard.start) return process.loop->post(process.guard.start);
    process.loop->post([this, &process] {
        process.vfs->start([this, &process](const Status& status) {
            if (!status.is_ok()) return fail(process.name + " start: " + status.to_string());
            process.started = true;
        });
    });
}

// A daemon ended by itself. It may do that when its disk is gone, or no good and it says so.
void Cluster::ended_itself(Process& process, const Status& why) {
    if (!process.disk->powered() || process.power_lost || process.loop == nullptr) return;
    const int counting = world.now() < may_end_until ? kEnds | kRefuses : kRefuses;
    if ((process.excuses & counting) != 0 && !why.text().empty()) {
        LFS_LOG(info, "{} ended itself: {}", process.name, why.to_string());
        process.up = false;
        ++daemons_ended_;
        process.refusal.text = why.to_string();
        world.at(world.now(), [this, raw = &process] {
            if (raw->loop != nullptr && !raw->up && ended_) ended_(*raw);
        });
        return;
    }
    fail(process.name + " ended itself: " + why.to_string());
}

void Cluster::crash(Process& process, bool power) {
    if (process.loop == nullptr) return;
    if (process.guard.on_crash) process.guard.on_crash();
    ++crashes_;
    process.crashed_at = world.now();
    network.process_died(process.id, power);
    if (process.disk && (power || process.power_lost)) process.disk->power_cut(random_.next());
    if (process.disk && !power) process.disk->kill_process();
    process.power_lost = false;
    process.up = false;
    process.vfs.reset();
    process.chunkd.reset();
    process.metad.reset();
    process.loop->kill();
    process.loop = nullptr;
    process.started = false;
    ++process.epoch;
    old_transports_.push_back(std::move(process.transport));
}

void Cluster::pause(Process& process) {
    if (process.loop != nullptr) process.loop->pause();
}

void Cluster::resume(Process& process) {
    if (process.loop != nullptr) process.loop->resume();
}

metad::MetadServer* Cluster::leader() {
    metad::MetadServer* best = nullptr;
    for (size_t i = 0; i < shape_.metads; ++i) {
        Process& process = metad(i);
        if (process.loop == nullptr || !process.up || process.loop->paused()) continue;
        if (process.power_lost || !process.metad->raft().is_ready_leader()) continue;
        if (best == nullptr || best->raft().term() < process.metad->raft().term()) {
            best = process.metad.get();
        }
    }
    return best;
}

}  // namespace lumeofs::sim
