// SPDX-License-Identifier: Apache-2.0
// Metads whose database is on a slow disk and not in memory keep their loop running.
#include <sys/stat.h>

#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("cold metadata: changes, scans and a listing cause neither a stall nor an election") {
    constexpr int kFiles = 200;
    constexpr Nanos kRead = 30 * kMillisecond;
    Site site(3, 3);
    {
        const auto writer = site.mount();
        for (int i = 0; i < kFiles; ++i) {
            const InodeId file = writer->written(std::to_string(i), pattern(1, 3'000));
            const Bytes value(700, 'x');
            REQUIRE(writer
                        ->status([&](StatusDone done) {
                            writer->vfs->setxattr(
                                writer->caller, file, "user.a", value, 0, std::move(done));
                        })
                        .is_ok());
        }
        REQUIRE(
            writer->status([&](StatusDone done) { writer->vfs->stop(kMinute, std::move(done)); })
                .is_ok());
    }
    site.run_for(kSecond);
    for (size_t i = 0; i < 3; ++i)
        REQUIRE(site.servers().metad(i).metad->state().checkpoint_now().is_ok());
    site.kill_metads();
    for (size_t i = 0; i < 3; ++i) site.start_metad(i);
    const auto client = site.mount();
    const Term term = site.leading().raft().term();

    struct Reads {
        int blocking = 0, by_workers = 0;
    };
    const auto reads = std::make_shared<std::array<Reads, 3>>();
    Prng random(1);
    for (size_t i = 0; i < 3; ++i) {
        sim::SimDisk& disk = *site.servers().metad(i).disk;
        disk.evict("metad.db", random);
        disk.set_delay_hook([=, &site, &disk](sim::DiskOp op) {
            if (op != sim::DiskOp::cold_read) return;
            sim::DiskModel* worker = disk.working_model();
            ++(worker ? (*reads)[i].by_workers : (*reads)[i].blocking);
            if (worker == nullptr) return site.world.spend(kRead);
            worker->cost += kRead;
        });
    }
    CHECK(client->names().size() == kFiles);
    for (int i = 0; i < kFiles; i += 4) {
        const std::string name = std::to_string(i);
        const HandleId handle = client->open(client->lookup(name)->ino, 0)->handle;
        CHECK(*client->read(handle, 0, 4'096) == pattern(1, 3'000));
        REQUIRE(client->close(handle).is_ok());
        REQUIRE(client->truncate(client->lookup(std::to_string(i + 1))->ino, 0).is_ok());
    }
    site.run_for(10 * kSecond);
    CHECK(site.leading().raft().term() == term);
    for (const Reads& of_metad : *reads) {
        CHECK(of_metad.by_workers >= kFiles / 4);
        CHECK(of_metad.blocking <= 10);
    }
}

}  // namespace
}  // namespace lumeofs::client_test
