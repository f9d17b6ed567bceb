// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {
namespace {

struct Batches : Machine {
    Batches() {
        boot();
        as = session();
        first = send(true).first_inode;
    }
    template <typename Op>
    wire::LoggedOpT& add(Op op, uint64_t ino) {
        wire::LoggedOpT& logged = *batch.ops.emplace_back(std::make_unique<wire::LoggedOpT>());
        logged.op.Set(std::move(op));
        logged.caller = std::make_unique<wire::CallerT>();
        logged.time_ns = clock;
        logged.ino = ino;
        return logged;
    }
    wire::LoggedOpT& add_file(const std::string& name, uint64_t ino) {
        wire::MakeT op;
        op.parent = kRootInode.value;
        op.name = name;
        op.mode = S_IFREG | 0644;
        op.exclusive = true;
        return add(op, ino);
    }
    wire::MetaReplyT send(bool wants_inodes = false) {
        wire::ApplyMutationT apply = mutation(wire::TouchT());
        apply.mutation->op.Reset();
        batch.wants_inodes = wants_inodes;
        apply.mutation->batch = std::make_unique<wire::BatchT>(std::exchange(batch, {}));
        return command(std::move(apply));
    }
    bool has(const std::string& name) { return sm->resolve(kRootInode, name).has_value(); }

    wire::BatchT batch;
    uint64_t first = 0;
};

}  // namespace

TEST_CASE_FIXTURE(Batches, "a batch ends at the first change of names that fails") {
    add_file("a", first);
    add(wire::WriteInlineT(), 0);  // of no file
    add_file("b", first + 1);
    add_file("a", first + 2);
    add_file("c", first + 3);
    const wire::MetaReplyT reply = send();
    CHECK(reply.changes == 4);
    REQUIRE(reply.outcomes.size() == 2);
    CHECK((reply.outcomes[0]->op == 1 && reply.outcomes[1]->op == 3));
    CHECK(reply.outcomes[1]->errc == static_cast<uint16_t>(Errc::exist));
    CHECK((has("a") && has("b") && !has("c")));
    CHECK(sm->check_invariants().empty());
}

TEST_CASE_FIXTURE(Batches, "an inode's number is of the session's range, and is used once") {
    const uint64_t plain = file(kRootInode.value, "plain");
    CHECK(plain == first + kInodesPerRange);
    add_file("a", first + 5);
    send();
    REQUIRE(unlink(kRootInode.value, "a").errc == 0);
    for (uint64_t ino : {first + 5, first + 4, plain, plain + 1, uint64_t{0}}) {
        add_file("b", ino);
        CHECK(send().outcomes.size() == 1);
    }
    as = session(2);
    add_file("b", first + 6);
    CHECK(send().outcomes.size() == 1);
    CHECK_FALSE(has("b"));
}

TEST_CASE_FIXTURE(Batches, "what is made after a batch is not older, whatever the clocks say") {
    const Nanos shown = clock + 5 * kSecond;
    add_file("ahead", first).time_ns = shown;
    add_file("far ahead", first + 1).time_ns = clock + kHour;
    send();
    const uint64_t later = file(kRootInode.value, "later");
    CHECK(sm->inode(InodeId{first})->ctime_ns == shown);
    CHECK(sm->inode(InodeId{first + 1})->ctime_ns < clock + kMinute + kSecond);
    CHECK(sm->inode(InodeId{later})->ctime_ns > sm->inode(InodeId{first + 1})->ctime_ns);
}

TEST_CASE_FIXTURE(Batches, "a batch stops before it changes too many rows") {
    for (uint64_t i = 0; i < kMaxOpsPerBatch / 2; ++i) {
        add_file(std::to_string(i), first + i);
        wire::AllocateT op;
        op.ino = first + i;
        op.count = 1;
        auto& placement = add(op, 0).placements.emplace_back(std::make_unique<wire::PlacementT>());
        placement->members = {1, 2, 3, 4, 5, 6, 7, 8};
    }
    const wire::MetaReplyT reply = send();
    CHECK((reply.changes > 2 && reply.changes < kMaxOpsPerBatch));
    CHECK(sm->check_invariants().empty());
}

}  // namespace lumeofs::metad
