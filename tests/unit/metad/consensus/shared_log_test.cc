// SPDX-License-Identifier: Apache-2.0
// The logs of several groups behind one sync: power cut at every operation.
#include "metad/consensus/shared_log.h"

#include <doctest/doctest.h>

#include "metad/consensus/log_store.h"
#include "tests/support/world/sim_disk.h"

namespace lumeofs::consensus {
namespace {

struct ThreeLogs {
    Status open(sim::SimDisk& disk, bool is_new) {
        LFS_ASSIGN(shared, SharedLog::open(disk, "/m", Prng(disk.changes()), 8 * kLogAlignment));
        for (uint32_t group = 1; group <= 3; ++group) {
            const LogStoreOptions options{
                dir_of_group("/m", group) + "/raft/log", group, 64 * 1024, shared.get(), group};
            LFS_TRY(disk.make_dirs(options.dir));
            LFS_ASSIGN(
                logs.emplace_back(),
                is_new ? LogStore::create(disk, options, {}) : LogStore::open(disk, options, 0));
        }
        return {};
    }
    // Every fifth turn one group is alone.
    Status turn(uint64_t number) {
        const size_t count = number % 5 == 0 ? 1 : logs.size();
        for (size_t i = 0; i < count; ++i) {
            raft::Entry one;
            one.index = logs[i]->last() + 1;
            one.term = Term{1};
            one.kind = raft::EntryKind::command;
            one.payload =
                std::make_shared<const Bytes>(700 * i + 9, static_cast<uint8_t>(one.index.value));
            LFS_TRY(logs[i]->write({}, {one}));
        }
        for (size_t i = 0; i < count; ++i) {
            LFS_TRY(logs[i]->sync());
            durable[i] = logs[i]->last();
        }
        return {};
    }

    std::unique_ptr<SharedLog> shared;
    std::vector<std::unique_ptr<LogStore>> logs;
    std::array<LogIndex, 3> durable;
};

}  // namespace

TEST_CASE("three groups share one sync") {
    sim::SimDisk disk;
    ThreeLogs three;
    REQUIRE(three.open(disk, true).is_ok());
    const uint64_t before = disk.syncs();
    REQUIRE(three.turn(1).is_ok());
    CHECK(disk.syncs() == before + 1);
}

TEST_CASE("what the shared log has synced survives two power cuts, anywhere") {
    for (uint64_t op = 1; op < 330; ++op) {
        CAPTURE(op);
        sim::SimDisk disk;
        std::array<LogIndex, 3> durable;
        for (const uint64_t fails_at : {op, op * 7 % 41 + 1, uint64_t{0}}) {
            ThreeLogs three;
            REQUIRE(three.open(disk, disk.changes() == 0).is_ok());
            for (size_t i = 0; i < 3; ++i) {
                LogStore& log = *three.logs[i];
                REQUIRE(log.last() >= durable[i]);
                three.durable[i] = log.last();
                if (!log.last()) continue;
                const auto all = log.load_entries(LogIndex{1}, log.last(), UINT64_MAX);
                REQUIRE(all.is_ok());
                CHECK(all->back().payload->back() == static_cast<uint8_t>(log.last().value));
            }
            if (fails_at == 0) break;
            disk.fail_power_after(fails_at);
            for (uint64_t turn = 1; three.turn(turn).is_ok();) ++turn;
            durable = three.durable;
            disk.power_cut(op + fails_at);
            disk.power_on();
        }
    }
}

}  // namespace lumeofs::consensus
