// SPDX-License-Identifier: Apache-2.0
// The state machines of a file's kernel pages and page batch as tables: events and facts, and the
// step that follows.
#include <doctest/doctest.h>

#include <functional>
#include <vector>

#include "client/inode/kernel_pages.h"
#include "client/inode/page_batch.h"

namespace lumeofs::client::page_steps_test {
namespace {

template <typename Machine>
using Events = std::vector<std::function<void(Machine&)>>;
using Cover = KernelPages::Cover;

template <typename Machine>
Machine after(const Events<Machine>& events) {
    Machine machine;
    for (const auto& event : events) event(machine);
    return machine;
}

const auto kRead = [](KernelPages& pages) { pages.request_queued({}); };
const auto kWrite = [](KernelPages& pages) { pages.request_queued({{}, {}, {}, true}); };
const auto kGrant = [](KernelPages& pages) { pages.lease_decided(Cover::exclusive, 1); };
const auto kRefusal = [](KernelPages& pages) { pages.lease_decided(Cover::none, 1); };
const auto kStore = [](KernelPages& pages) { pages.write_back_began(1); };
const auto kDue = &KernelPages::sweep_requested;
const auto kDrain = [](KernelPages& pages) { pages.sweep_began(2); };
const auto kInvalidate = &KernelPages::invalidation_sent;
const auto kEnd = &KernelPages::sweep_ended;
const auto kWaitersRan = &KernelPages::sweep_waiters_ran;
const auto kRevoke = &KernelPages::lease_revoked;
const auto kRequest = &KernelPages::lease_requested;

TEST_CASE("the kernel's pages have one next step in each state") {
    using enum PageStep;
    constexpr PageFacts kMapped{.has_mappers = true};
    constexpr PageFacts kStopped{.has_mappers = true, .is_cluster_stopped = true};
    struct Row {
        Events<KernelPages> events;
        PageFacts facts;
        PageStep step;
    };
    const std::vector<Row> table = {
        {{}, {}, wait},
        {{kRead}, {}, request_shared},
        {{kRead}, kMapped, request_write},
        {{kRead, kRequest}, {}, wait},
        {{kRead, kRequest, &KernelPages::lease_answered}, {}, request_shared},
        {{kRead, kRequest}, {.lease_suffices = true}, use_file_lease},
        {{kGrant, kRead}, {}, serve},
        {{kGrant, kRefusal, kRead}, {}, serve},
        {{kRefusal, kRead}, {}, request_shared},
        {{kGrant, kRead, &KernelPages::take_queued}, {}, wait},
        {{kRead}, {.is_lost = true}, serve},
        {{kGrant, &KernelPages::last_handle_closed, kRead}, {}, request_shared},

        {{kRead}, {.lease_suffices = true, .are_reads_paused = true}, wait},
        {{kRead, kWrite}, {.are_reads_paused = true}, request_shared},
        {{kGrant, kRead}, {.are_reads_paused = true}, serve},

        {{kGrant, kDue, kRead}, {}, serve},
        {{kGrant, kDue, &KernelPages::last_handle_closed, kRead}, {}, serve},
        {{kGrant, kDue, kDrain, kRead}, {}, wait},
        {{kGrant, kDue, kDrain, kDue, kRead}, {}, wait},
        {{kGrant, kDue, kDrain, kInvalidate, kRead}, {.is_lost = true}, wait},
        {{kGrant, kDue, kDrain, kInvalidate, &KernelPages::sweep_repeated, kRead}, {}, wait},
        {{kGrant, kDue, kDrain, kInvalidate, kRead, kEnd}, {.lease_suffices = true}, wait},
        {{kGrant, kDue, kDrain, kInvalidate, kRead, kEnd, kWaitersRan}, {}, request_shared},

        {{kGrant, kRevoke, kDue, kRead}, {}, serve},
        {{kGrant, kRevoke, kDue, kRead, kWrite}, {}, wait},
        {{kGrant, kRevoke, kDue, &KernelPages::append_served, kWrite}, {}, serve},
        {{kGrant, kRevoke, kDue, kDrain, kWrite, kEnd}, kMapped, wait},
        {{kGrant, kRevoke, kDue, kDrain, kWrite, kEnd, kWaitersRan}, kMapped, request_write},

        {{kRead, kRequest}, kStopped, serve_unleased},
        {{kRead, &KernelPages::version_requested}, kMapped, wait},
        {{kWrite}, kStopped, request_write},
        {{kStore, kRead}, kStopped, request_write},
        {{&KernelPages::stores_inherited, kRead}, kStopped, request_write},
        {{kRead},
         {.has_mappers = true, .is_writing = true, .is_cluster_stopped = true},
         request_write},
        {{kRead}, {.is_cluster_stopped = true}, request_shared},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).next_step(table[row].facts) == table[row].step);
    }
}

TEST_CASE("the end of a sweep forgets the pages, but not that the file has had stores") {
    KernelPages pages = after<KernelPages>({kGrant, kStore});
    pages.read_began(2, {0, kBlockSize}, {});
    pages.served_unleased(9);
    pages.version_leased(10);
    CHECK(pages.unleased_version() == 9);
    CHECK(pages.valid_end() == kBlockSize);
    pages.sweep_awaited([] {});
    CHECK(pages.sweep_ended().size() == 1);
    CHECK(pages.are_gone());
    CHECK(pages.valid_end() == 0);
    CHECK_FALSE(pages.unleased_version());
    CHECK(pages.has_stores());
}

TEST_CASE("a page batch has one next step in each state") {
    using enum BatchStep;
    const auto page = [](PageBatch& batch) { batch.page_buffered(1, true); };
    const auto complete = &PageBatch::pages_complete;
    const auto request = [](PageBatch& batch) { batch.base_requested(0); };
    const auto base = [](PageBatch& batch) {
        batch.base_answered({10, Buffer::copy_of(Bytes(10, 'x'))});
    };
    const auto many_allocations = [](PageBatch& batch) {
        for (int i = 0; i < 8; ++i) batch.allocation_sent();
    };
    constexpr BatchFacts kGaps{.gapped = {10, 10}};
    constexpr BatchFacts kNoChunk{.knows_chunk = false, .gapped = {10, 10}};
    struct Row {
        Events<PageBatch> events;
        BatchFacts facts;
        BatchStep step;
    };
    const std::vector<Row> table = {
        {{}, {.is_buffered = false}, none},
        {{request}, {.is_buffered = false}, wait},
        {{page}, {.is_due = false}, wait},
        {{page}, {}, sweep},
        {{page}, {.can_await_sweep = false}, send},
        {{page, complete}, {}, send},
        {{page, complete}, {.has_pieces_in_flight = true}, wait},
        {{page, complete}, kGaps, read_base},
        {{page, complete}, {.is_allocating = true, .gapped = {10, 10}}, wait},
        {{page, complete, request}, kGaps, wait},
        {{page, complete, request, base}, kGaps, send},
        {{page, complete, request, base}, {.gapped = {9, 10}}, read_base},
        {{page, complete, request, base}, {.gapped = {11, 10}}, read_base},
        {{page, complete, request, base, &PageBatch::base_outdated}, kGaps, read_base},
        {{page, complete}, kNoChunk, allocate},
        {{page, complete, many_allocations}, kNoChunk, fail},
        {{page, complete, many_allocations, &PageBatch::take_base}, kNoChunk, allocate},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        CHECK(after(table[row].events).next_step(table[row].facts) == table[row].step);
    }
}

TEST_CASE("the failure of a page batch is final, and is handled once") {
    PageBatch batch;
    CHECK_FALSE(batch.take_failure());
    batch.write_failed();
    CHECK(batch.take_failure());
    batch.write_failed();
    CHECK_FALSE(batch.take_failure());
    CHECK(batch.has_failed());
}

}  // namespace
}  // namespace lumeofs::client::page_steps_test
