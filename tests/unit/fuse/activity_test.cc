// SPDX-License-Identifier: Apache-2.0
// The counts and logs of a mount's operations: their bounds, and whose they show.
#include "fuse/serving/activity.h"

#include <doctest/doctest.h>
#include <linux/fuse.h>

#include "tests/support/world/sim_side_work.h"
#include "tests/unit/fake_loop.h"

namespace lumeofs::fusefs {
namespace {

struct WatchedMount {
    void write(uint32_t uid, pid_t thread, uint64_t inode, uint64_t bytes) {
        Operation op{
            .kind = "write", .uid = uid, .thread = thread, .inode = inode, .bytes_written = bytes};
        activity.begin(&op);
        activity.end(op);
    }

    FakeLoop loop;
    Prng random{1};
    sim::SimSideWork side{loop, random};
    Activity activity{loop, side, [](pid_t thread) {
                          return ProcessFacts{thread / 10 * 10, "dd", 7};
                      }};
};

}  // namespace

TEST_CASE("activity: threads add up, and a user sees only own operations") {
    WatchedMount t;
    CHECK(t.activity.report(0).interval_ns == 0);
    t.write(7, 11, 5, 100);
    t.write(7, 12, 5, 200);
    t.write(8, 21, 5, 50'000);
    t.write(wire::kUnknownUid, 31, 6, 1);
    t.loop.run_for(Activity::kInterval);
    const wire::ActivityT own = t.activity.report(7), all = t.activity.report(0);
    for (const auto* rows : {&own.users, &own.processes, &own.files}) {
        REQUIRE(rows->size() == 1);
        CHECK(rows->front()->bytes_written == 300);
    }
    CHECK(own.processes[0]->pid == 10);
    CHECK(own.processes[0]->command == "dd");
    REQUIRE(all.users.size() == 2);
    CHECK(all.users[1]->bytes_written == 301);
    CHECK(all.files[0]->bytes_written == 50'300);
}

TEST_CASE("activity: the busiest file keeps its count in bounded tables") {
    ActivityCounts counts;
    for (uint32_t i = 0; i < 3 * ActivityCounts::kKeysMax; ++i) {
        counts.add({.inode = 5});
        counts.add({.uid = i, .inode = 10 + i});
    }
    CHECK(counts.size() <= 3 * ActivityCounts::kKeysMax);
    const wire::ActivityT report = counts.report(0);
    CHECK(wire::is_bounded(report));
    CHECK(report.files[0]->operations == 3 * ActivityCounts::kKeysMax);
}

TEST_CASE("activity: logs are bounded and private, and all stops when nobody reads") {
    WatchedMount t;
    CHECK(!t.activity.is_on());
    for (uint32_t id = 0; id < Activity::kLogsMax; ++id)
        REQUIRE(t.activity.read_log(id, 7 + id % 4, 1).is_ok());
    CHECK(t.activity.read_log(98, 99, 1).code() == Errc::busy);
    CHECK(t.activity.read_log(99, 0, 1).is_ok());
    for (size_t i = 0; i < Activity::kLogEntriesMax + 3; ++i) t.write(7, 11, i, 1);
    t.loop.run_for(kSecond);
    const auto own = t.activity.read_log(0, 7, 1).value(),
               other = t.activity.read_log(1, 8, 1).value();
    CHECK(own.dropped == 3);
    CHECK(own.operations.at(0).inode == 3);
    CHECK(other.dropped + other.operations.size() == 0);
    t.loop.run_for(Activity::kIdleTimeout + Activity::kInterval);
    CHECK(!t.activity.is_on());
    CHECK(!t.loop.step());
}

TEST_CASE("activity: a rename of any length gives its names or their beginnings") {
    const std::string names("old\0new\0", 8);
    const size_t start = sizeof(fuse_in_header) + sizeof(fuse_rename_in);
    Bytes request(start);
    put_le(&request[offsetof(fuse_in_header, opcode)], uint32_t{FUSE_RENAME});
    request.insert(request.end(), names.begin(), names.end());
    for (size_t size = 0; size <= request.size(); ++size) {
        Operation op;
        op.read_arguments({request.data(), size});
        CHECK(op.name == std::string("old").substr(0, size - std::min(size, start)));
        CHECK(op.new_name == std::string("new").substr(0, size - std::min(size, start + 4)));
    }
}

}  // namespace lumeofs::fusefs
