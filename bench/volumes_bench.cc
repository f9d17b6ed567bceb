// SPDX-License-Identifier: Apache-2.0
// Changes of names a second in the simulation's cost model, by the number of volumes. Each metad
// has a processor of its own there. Work of SQLite and syncs take their time, all else none.
//
//     volumes_bench [METADS [VOLUMES…]]     (default: 15, and 1 2 4 5 15)
#include <cstdio>
#include <cstdlib>

#include "tests/support/world/cluster.h"

using namespace lumeofs;
using namespace lumeofs::sim;

namespace {

constexpr int kThreads = 64;  // of each client
constexpr Nanos kSync = 300 * kMicrosecond, kMeasured = kSecond / 2;

// Each waits for the leader: the caller's rights are checked there.
void keep_making(Process& client, int thread, uint64_t* made) {
    const std::string name = fmt::format("{}-{}", thread, *made);
    client.vfs->mkdir({.check = true}, kRootInode, name, 0755, [=, &client](const auto& done) {
        LFS_ASSERT(done.is_ok());
        ++*made;
        client.loop->post([=, &client] { keep_making(client, thread, made); });
    });
}

// `default` rests.
double changes_per_second(size_t metads, size_t volumes) {
    uint64_t made = 0;
    Cluster cluster(1, {.metads = metads, .clients = volumes + 1, .volumes = volumes});
    cluster.world.run_until(cluster.world.now() + 20 * kSecond);
    for (size_t i = 0; i < metads; ++i) cluster.metad(i).sync_cost = kSync;
    for (size_t i = 1; i <= volumes; ++i) {
        Process& client = cluster.client(i);
        LFS_ASSERT(client.started);
        for (int thread = 0; thread < kThreads; ++thread)
            client.loop->post([&, thread] { keep_making(client, thread, &made); });
    }
    cluster.world.run_until(cluster.world.now() + kMeasured / 5);
    const uint64_t before = made;
    cluster.world.run_until(cluster.world.now() + kMeasured);
    return static_cast<double>(made - before) * kSecond / kMeasured;
}

}  // namespace

int main(int argc, char** argv) {
    set_log_level(LogLevel::error);
    const size_t metads = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 15;
    std::vector<size_t> counts = {1, 2, 4, 5, 15};
    if (argc > 2) counts.clear();
    for (int i = 2; i < argc; ++i) counts.push_back(std::strtoull(argv[i], nullptr, 10));
    double first = 0;
    for (const size_t volumes : counts) {
        const double rate = changes_per_second(metads, volumes);
        if (first == 0) first = rate;
        std::printf("%zu metads, %2zu volumes: %7.0f /s, %.2f times\n",
                    metads,
                    volumes,
                    rate,
                    rate / first);
    }
}
