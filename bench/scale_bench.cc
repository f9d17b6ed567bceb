// SPDX-License-Identifier: Apache-2.0
// The terms of the model for 10⁹ files, measured on one database.
//
//     scale_bench fill DIR FILES [small]   files of one chunk on 1,000 chunkds, by real commands;
//                                          small: without data, and DIR/master-1 to 3 are a cluster
//     scale_bench run DIR                  the terms; exit status 1 if one is 1.5 times the model's
#include <sys/stat.h>
#include <time.h>

#include <cstdio>
#include <filesystem>

#include "bench/offline_volume.h"
#include "common/base/release.h"
#include "common/env/daemon.h"
#include "common/env/real_loop.h"
#include "metad/chunks/configs/new_chunks.h"
#include "metad/service/metad_service.h"

using namespace lumeofs;
using namespace lumeofs::metad;

namespace {

constexpr uint64_t kChunkds = 1'000, kFirstChunkd = 101, kFilesPerDir = 1'000;

double processor_seconds() {
    timespec t{};
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return static_cast<double>(t.tv_sec) + 1e-9 * static_cast<double>(t.tv_nsec);
}

std::string file_name(uint64_t number) { return fmt::format("IMG_{:08}.jpeg", number); }

void add_chunk(Alone& volume, uint64_t ino, Prng& prng) {
    const uint64_t first = prng.below(kChunkds);
    std::vector<uint64_t> members;
    for (uint64_t step : {0, 333, 666}) members.push_back(kFirstChunkd + (first + step) % kChunkds);
    wire::AllocateT allocate;
    allocate.ino = ino;
    allocate.count = 1;
    const wire::ChunkGrantT grant = *volume.change(allocate, members).grants.at(0);
    wire::CommitWriteT commit;
    commit.ino = ino;
    commit.size = 1 << 20;
    commit.release = true;
    commit.written.emplace_back(grant.chunk, grant.epoch, wire::WriteName(grant.epoch, 1, 1));
    commit.blocks.push_back(256);
    volume.change(commit);
}

int fill(const std::string& dir, uint64_t files, bool are_small) {
    auto volume = std::make_unique<Alone>(dir);
    wire::ApplyBootstrapT first;
    first.cluster_id_low = system_random() | 1;
    first.default_replicas = 3;
    first.min_write_replicas = 2;
    first.format = kNewestFormat;
    volume->apply(first);
    for (uint64_t i = 0; i < kChunkds && !are_small; ++i) {
        wire::ApplyNodeT node;
        node.node = node.uuid_low = kFirstChunkd + i;
        node.role = static_cast<uint8_t>(Role::chunkd);
        node.new_incarnation = true;
        volume->apply(node);
    }
    Prng prng(1);
    for (uint64_t i = 0, folder = 0; i < files; ++i) {
        if (i % kFilesPerDir == 0)
            folder = volume->make(kRootInode.value, std::to_string(i / kFilesPerDir), S_IFDIR);
        const uint64_t ino = volume->make(folder, file_name(i), S_IFREG);
        if (!are_small) add_chunk(*volume, ino, prng);
        if (i % 20'000 == 0) must(volume->state->checkpoint_now());
    }
    volume->end_session();
    const LogIndex applied = volume->state->applied();
    volume.reset();
    if (are_small) make_cluster(dir, applied);
    std::printf("%llu files in %.0f s of the processor\n",
                static_cast<unsigned long long>(files),
                processor_seconds());
    return 0;
}

class Terms {
public:
    void add(const char* what, double found, double model, const char* unit) {
        const bool is_off = found > 1.5 * model;
        std::printf(
            "%-44s %9.1f %-3s model %7.1f%s\n", what, found, unit, model, is_off ? "  OFF" : "");
        status |= is_off;
    }
    // Microseconds of the processor for each of so many.
    void time(const char* what, uint64_t times, double model, const std::function<void()>& work) {
        const double began = processor_seconds();
        for (uint64_t i = 0; i < times; ++i) work();
        add(what, 1e6 * (processor_seconds() - began) / static_cast<double>(times), model, "us");
    }
    int status = 0;
};

void leader_terms(Alone& volume, Terms& terms) {
    RealLoop loop;
    loop.run_and_wait([&] {
        MetadService service(loop, volume, *volume.state, {}, Prng(1));
        terms.time("start of a leader", 1, 500'000, [&] { volume.lead(true); });
        Leader& leader = *service.leader();
        for (auto& [id, node] : leader.chunkds.nodes) {
            node.last_beat = loop.now();
            node.total_bytes = node.free_bytes = uint64_t{20} << 40;
        }
        if (leader.chunkds.nodes.empty()) return;
        terms.time("placement of a chunk", 1'000, 100, [&] {
            Placements chosen;
            LFS_ASSERT(place_chunks(leader.chunkds, kRootInode, {0}, &chosen).is_ok());
        });
    });
    loop.stop();
}

int run(const std::string& dir) {
    Terms terms;
    std::unique_ptr<Alone> volume;
    terms.time("opening the database", 1, 500'000, [&] { volume = std::make_unique<Alone>(dir); });
    StateMachine& state = *volume->state;
    std::vector<InodeId> dirs;
    while (const auto next = state.resolve(kRootInode, std::to_string(dirs.size())))
        dirs.push_back(*next);
    const uint64_t files = dirs.size() * kFilesPerDir;
    const auto bytes = static_cast<double>(std::filesystem::file_size(database_of(dir)));
    terms.add(
        "database, for each file", bytes / static_cast<double>(state.totals().inodes), 264, "B");
    leader_terms(*volume, terms);
    Prng prng(system_random());
    const auto look_up = [&](uint64_t among) {
        const uint64_t number = prng.below(among);
        const auto ino = state.resolve(dirs[number / kFilesPerDir], file_name(number));
        LFS_ASSERT(ino && state.inode(*ino));
    };
    terms.time("a name, anywhere", 100'000, 27, [&] { look_up(files); });
    terms.time("a name in the cache", 100'000, 4.5, [&] { look_up(kFilesPerDir); });
    uint64_t copies = 0;
    const double began = processor_seconds();
    for (uint64_t i = 0; i < 20; ++i) {
        const NodeId node{kFirstChunkd + i};
        const uint64_t end = std::min<uint64_t>(files, 1'000'000);
        copies += state.holdings(node, {}, ChunkId{end}, wire::kCopiesPerSum)
                      .value_or(wire::Holdings())
                      .count;
    }
    if (copies > 0)
        terms.add("report, for each copy",
                  1e6 * (processor_seconds() - began) / static_cast<double>(copies),
                  4.4,
                  "us");
    terms.time("apply of a create, in any directory", 20'000, 62, [&] {
        volume->make(dirs[prng.below(dirs.size())].value, std::to_string(prng.next()), S_IFREG);
    });
    terms.time(
        "checkpoint behind them, beside the loop", 1, 900'000, [&] { volume->end_session(); });
    return terms.status;
}

}  // namespace

int main(int argc, char** argv) {
    const std::vector<std::string> words(argv + 1, argv + argc);
    set_log_level(LogLevel::error);
    if (words.size() == 2 && words[0] == "run") return run(words[1]);
    if (words.size() >= 3 && words[0] == "fill" && !std::filesystem::exists(database_of(words[1])))
        return fill(words[1], std::strtoull(words[2].c_str(), nullptr, 10), words.size() > 3);
    std::fputs("usage: scale_bench fill NEW_DIR FILES [small] | run DIR\n", stderr);
    return kExitUsage;
}
