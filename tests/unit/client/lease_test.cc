// SPDX-License-Identifier: Apache-2.0
// The lease's state machine as a table: events and facts, and the step that follows.
#include "client/inode/lease.h"

#include <doctest/doctest.h>

#include <functional>
#include <vector>

#include "client/inode/admission.h"

namespace lumeofs::client::lease_test {
namespace {

using Event = std::function<void(Lease&)>;
using Events = std::vector<Event>;

Event granted(wire::LeaseMode mode, ChunkSpan span = {}) {
    return [=](Lease& lease) { lease.granted(mode, false, span); };
}
Event queued(bool exclusive, ChunkSpan span = {}) {
    return [=](Lease& lease) { lease.operation_queued({exclusive, {}, span}); };
}

const Event kRead = granted(wire::LeaseMode::read);
const Event kWrite = granted(wire::LeaseMode::write);
const Event kPartial = granted(wire::LeaseMode::write, {2, 3});
const Event kQueue = queued(false);
const Event kRequest = &Lease::request_sent;
const Event kReturn = &Lease::return_began;
const Event kLastCommit = &Lease::last_commit_began;
const Event kForget = &Lease::leader_forgot;
const Event kAgree = [](Lease& lease) { lease.yield_agreed(1); };
const Event kLose = &Lease::file_lost;
const Event kReclaim = [](Lease& lease) { lease.reclaim_began(Reclaim::buffered); };
const Event kReclaimAll = [](Lease& lease) { lease.reclaim_began(Reclaim::all); };
const Event kExclusive = [](Lease& lease) {
    queued(true)(lease);
    lease.take_next_waiter();
    lease.waiter_returned();
};

Lease after(const Events& events) {
    Lease lease;
    for (const Event& event : events) event(lease);
    return lease;
}

struct StepRow {
    Events events;
    LeaseFacts facts;
    LeaseStep step;
};

void check_steps(const std::vector<StepRow>& table) {
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).next_step(table[row].facts) == table[row].step);
    }
}

TEST_CASE("the lease has one next step in each state") {
    using enum LeaseStep;
    constexpr LeaseFacts kDirty{.needs_commit = true};
    constexpr LeaseFacts kCommitting{.needs_commit = true, .change_unanswered = true};
    const std::vector<StepRow> table = {
        {{}, {}, idle},
        {{kWrite}, kDirty, idle},
        {{kQueue}, {}, request},
        {{kRead, kQueue}, {}, request},
        {{kQueue, kRequest}, {}, wait},
        {{kQueue, kRequest, &Lease::request_answered}, {}, request},
        {{kQueue, &Lease::return_sent}, {}, wait},
        {{kQueue, &Lease::return_sent, &Lease::return_answered}, {}, request},
        {{kQueue, kWrite}, {}, run_waiter},
        {{kQueue, kWrite}, {.is_session_valid = false}, wait},
        {{kQueue, kQueue, kWrite, &Lease::take_next_waiter}, {}, wait},
        {{kQueue, kQueue, kWrite, &Lease::take_next_waiter, &Lease::waiter_returned},
         {},
         run_waiter},
        {{kPartial, queued(false, {3, 3})}, {}, run_waiter},
        {{kPartial, queued(false, {3, 4})}, {}, begin_return},
        {{kPartial, kQueue}, {}, begin_return},

        {{kReturn}, {}, idle},
        {{kWrite, kReturn, kQueue}, {}, send_return},
        {{kWrite, kReturn, kQueue}, kDirty, wait},
        {{kWrite, kReturn, kLastCommit}, {}, wait},
        {{kWrite, kReturn, kLastCommit, &Lease::commit_refused}, {}, send_return},
        {{kWrite, kReturn, kLastCommit, &Lease::ended}, {}, idle},

        {{kWrite, kExclusive, kQueue}, {}, wait},
        {{kWrite, kExclusive, kReturn}, {}, wait},
        {{kWrite, kExclusive, kQueue, &Lease::exclusive_ended}, {}, run_waiter},
        {{&Lease::reopen_began, kQueue}, {}, wait},
        {{&Lease::reopen_began, kQueue, &Lease::reopen_ended}, {}, request},

        {{kWrite, kForget}, kCommitting, request},
        {{kWrite, kExclusive, kForget}, kDirty, request},
        {{kWrite, kReturn, kForget}, {}, send_return},
        {{kWrite, kReturn, kLastCommit, kForget}, kDirty, request},
        {{kWrite, kReturn, kLastCommit, kForget, kWrite}, kDirty, wait},

        {{kWrite, kReclaim}, kDirty, request},
        {{kWrite, kReturn, kReclaim}, {}, request},
        {{kWrite, kReclaim}, kCommitting, wait},
        {{kWrite, kReclaim, kForget}, kCommitting, wait},
        {{kWrite, kExclusive, &Lease::resize_sent, kReclaimAll}, {}, wait},
        {{kWrite, kExclusive, &Lease::resize_sent, kReclaimAll, &Lease::resize_answered},
         {},
         request},
        {{kWrite, kReclaim, kWrite}, kDirty, idle},

        {{kWrite, kQueue, kLose}, {}, fail_waiters},
        {{kWrite, kReclaim, kLose}, kDirty, fail_waiters},
        {{kLose, &Lease::ended, kWrite}, {}, fail_waiters},
    };
    check_steps(table);
}

TEST_CASE("a yielded lease is requested again") {
    using enum LeaseStep;
    check_steps({
        {{kWrite, kAgree, kReturn}, {}, send_return},
        {{kWrite, kAgree, &Lease::ended}, {}, request},
        {{kRead, kAgree, &Lease::ended}, {}, request},
        {{kWrite, kAgree, &Lease::ended}, {.is_paused = true}, idle},
        {{kWrite, kAgree, &Lease::ended, kQueue}, {.is_paused = true}, request},
        {{kWrite, kAgree, &Lease::ended, &Lease::return_sent}, {}, wait},
        {{kWrite, kAgree, &Lease::ended, kWrite}, {}, idle},
        {{kWrite, kAgree, &Lease::ended, &Lease::yield_ended}, {}, idle},
        {{kWrite, kAgree, kForget, kWrite, &Lease::ended}, {}, idle},
    });
}

TEST_CASE("a grant is void if it has crossed its recall, a return, a close or the loss") {
    const Event recall = [](Lease& lease) { lease.recall_received(5); };
    const Event older_recall = [](Lease& lease) { lease.recall_received(2); };
    struct Row {
        Events events;
        uint64_t grant;
        bool is_accepted;
    };
    const std::vector<Row> table = {
        {{}, 1, true},
        {{recall}, 5, false},
        {{recall, older_recall}, 5, false},
        {{recall}, 6, true},
        {{&Lease::return_sent, &Lease::return_answered}, 6, false},
        {{&Lease::close_sent}, 6, false},
        {{kLose}, 6, false},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).accepts_grant(table[row].grant, 0) ==
              table[row].is_accepted);
    }
    const Lease returned = after({&Lease::return_sent});
    CHECK(returned.accepts_grant(6, returned.returns()));
}

TEST_CASE("a reclaim only widens, and suspends no exclusive operation that writes chunks") {
    CHECK_FALSE(after({kWrite, kReclaim}).reclaims_all());
    CHECK(after({kWrite, kReclaimAll, kReclaim}).reclaims_all());
    CHECK_FALSE(after({kWrite, kReclaim}).held());
    CHECK(after({kWrite, kExclusive}).may_suspend());
    CHECK_FALSE(after({kWrite, kExclusive, &Lease::exclusive_flushed}).may_suspend());
    CHECK(
        after({kWrite, kExclusive, &Lease::exclusive_flushed, &Lease::resize_sent}).may_suspend());
}

TEST_CASE("a lost file admits no operation, and drops the callbacks that depend on it") {
    const auto inode = std::make_shared<Inode>(InodeId{7}, nullptr);
    Errc answer = Errc::ok;
    const auto done = [&](const Status& status) { answer = status.code(); };
    int calls = 0;
    const auto callback = unless_lost(inode, [&] { ++calls; });
    CHECK(admit(*inode, done));
    CHECK(answer == Errc::ok);
    callback();
    inode->lease.file_lost();
    CHECK_FALSE(admit(*inode, done));
    CHECK(answer == Errc::io);
    callback();
    CHECK(calls == 1);
}

}  // namespace
}  // namespace lumeofs::client::lease_test
