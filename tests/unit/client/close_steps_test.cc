// SPDX-License-Identifier: Apache-2.0
// The state machine of a file's opens as a table: events and facts, and the step that follows.
#include <doctest/doctest.h>

#include <functional>
#include <vector>

#include "client/inode/opens.h"

namespace lumeofs::client::close_steps_test {
namespace {

using Event = std::function<void(Opens&)>;
using Events = std::vector<Event>;

constexpr OpenUse kWrites{.writes = true}, kExecutes{.executes = true};
constexpr HandleKind kAppender{.use = kWrites, .appends = true};

Event granted(OpenUse use, bool is_cacheable = false) {
    return [=](Opens& opens) { opens.open_granted(use, is_cacheable); };
}
Event used(HandleKind kind) {
    return [=](Opens& opens) {
        opens.handle_opened(kind);
        opens.handle_closed(kind);
    };
}

const Event kGranted = granted({});
const Event kCacheable = granted({}, true);
const Event kOpened = [](Opens& opens) { opens.handle_opened({}); };
const Event kRequest = [](Opens& opens) { opens.request_queued([] {}); };
const Event kLinger = [](Opens& opens) { opens.linger_began(kSecond); };

Opens after(const Events& events) {
    Opens opens;
    for (const Event& event : events) event(opens);
    return opens;
}

Event replacing(const Events& before, bool has_locks) {
    return [=](Opens& opens) { opens.replaced(after(before), has_locks); };
}

TEST_CASE("a file's opens have one next step in each state") {
    using enum CloseStep;
    constexpr CloseFacts kReadLease{.has_lease = true, .is_lease_cacheable = true};
    constexpr CloseFacts kDirty{.has_lease = true, .writes = true, .is_dirty = true};
    struct Row {
        Events events;
        CloseFacts facts;
        CloseStep step;
    };
    const std::vector<Row> table = {
        {{}, {}, forget},
        {{}, kReadLease, return_lease},
        {{&Opens::open_in_doubt}, {}, linger},
        {{kGranted, kOpened}, kDirty, wait},
        {{kGranted, &Opens::operation_began}, {}, wait},
        {{kGranted, &Opens::operation_began, &Opens::operation_ended}, {}, linger},
        {{kGranted, kRequest}, {}, wait},
        {{kGranted, kRequest, kRequest, &Opens::request_answered}, {}, wait},
        {{kGranted, kRequest, &Opens::request_answered}, {}, linger},
        {{kGranted}, {.is_busy = true, .is_in_log = true}, wait},
        {{kGranted}, {.is_in_log = true}, await_log},

        {{kGranted}, {.may_delay = false}, release},
        {{kCacheable, &Opens::lease_revoked}, kReadLease, release},
        {{kCacheable, &Opens::lease_revoked, used({})}, kReadLease, cache},
        {{kGranted, &Opens::release_hurried}, {}, release},
        {{kGranted, &Opens::release_sent}, {}, forget},

        {{kCacheable}, kReadLease, cache},
        {{kCacheable}, {.has_lease = true}, linger},
        {{kGranted}, kReadLease, linger},
        {{kCacheable, &Opens::evicted}, kReadLease, linger},
        {{kCacheable, kLinger}, kReadLease, linger},
        {{kCacheable, kLinger, &Opens::linger_ended}, kReadLease, cache},
        {{granted(kWrites, true)}, kReadLease, linger},

        {{kGranted}, kDirty, send_ahead},
        {{kGranted}, {.may_delay = false, .writes = true, .is_dirty = true}, return_lease},
        {{kGranted}, {.writes = true, .is_dirty = true, .ends_with_commit = true}, return_lease},
        {{kGranted}, {.writes = true, .ends_with_commit = true}, linger_synced},
        {{kGranted}, {.writes = true, .is_shared = true, .ends_with_commit = true}, return_lease},
        {{kGranted, used(kAppender)}, kDirty, send_ahead},
        {{kGranted, used(kAppender), used(kAppender)}, kDirty, linger},
        {{kGranted, used(kAppender), used({kWrites}), used(kAppender)}, kDirty, send_ahead},

        {{replacing({}, false)}, {}, forget},
        {{replacing({kRequest}, false)}, {}, linger},
        {{replacing({kGranted}, true)}, {}, wait},
        {{replacing({kGranted}, true), &Opens::last_lock_ended}, {}, linger},
        {{&Opens::session_inherited}, {}, wait},
        {{kOpened, &Opens::session_inherited, [](Opens& opens) { opens.handle_closed({}); }},
         {},
         linger},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).next_step(table[row].facts) == table[row].step);
    }
}

TEST_CASE("an open needs a request unless the leader has a valid record of its use") {
    struct Row {
        Events events;
        OpenUse use;
        bool is_covered;
    };
    const std::vector<Row> table = {
        {{}, {}, false},
        {{kGranted}, {}, true},
        {{kGranted}, kWrites, false},
        {{kGranted}, kExecutes, false},
        {{granted(kWrites), kGranted}, kWrites, true},
        {{granted(kWrites), &Opens::session_lapsed}, {}, true},
        {{granted(kWrites), &Opens::session_lapsed}, kWrites, false},
        {{granted(kWrites), &Opens::session_lapsed, granted(kWrites)}, kWrites, true},
        {{granted(kWrites), &Opens::writing_ended}, kWrites, false},
        {{granted(kWrites), &Opens::release_sent, kGranted}, kWrites, false},
        {{replacing({granted(kWrites), &Opens::session_lapsed}, false)}, kWrites, false},
        {{granted(kExecutes)}, kExecutes, true},
        {{granted(kExecutes), &Opens::session_lapsed}, kExecutes, false},
        {{granted(kExecutes), &Opens::execution_ended}, kExecutes, false},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).covers(table[row].use) == table[row].is_covered);
    }
}

TEST_CASE("a file's opens and releases are sent one at a time, in order") {
    Opens opens;
    std::vector<int> sent;
    for (const int request : {1, 2, 3})
        opens.request_queued([&, request] { sent.push_back(request); });
    CHECK(sent == std::vector{1});
    opens.request_answered();
    CHECK(sent == std::vector{1, 2});
    CHECK(opens.requests() == 2);
}

}  // namespace
}  // namespace lumeofs::client::close_steps_test
