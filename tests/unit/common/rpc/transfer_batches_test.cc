// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/transfer_batches.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/unit/fake_loop.h"

using namespace lumeofs;

namespace {

struct BatchFixture {
    // Writes the small letter when it works, and the capital when it is done.
    void add(
        char letter, Task meanwhile = [] {}) {
        batches.add([=, this] {
            return TransferBatches::Transfer{[=, this] {
                                                 steps += letter;
                                                 meanwhile();
                                             },
                                             [=, this] { steps += char(letter - 'a' + 'A'); }};
        });
    }
    void count(FrameKind kind, uint64_t frames) {
        for (uint64_t i = 0; i < frames; ++i) batches.count(kind);
    }

    FakeLoop loop;
    TransferBatches batches{loop};
    std::string steps;
};

}  // namespace

TEST_CASE_FIXTURE(BatchFixture, "transfers are batched only while many calls are in flight") {
    count(FrameKind::reply, 5);
    count(FrameKind::push, 100);
    count(FrameKind::request, TransferBatches::kCallsOnLoopMax);
    CHECK_FALSE(batches.is_busy());
    count(FrameKind::request, 1);
    CHECK(batches.is_busy());
    count(FrameKind::reply, 1);
    CHECK_FALSE(batches.is_busy());
}

TEST_CASE_FIXTURE(BatchFixture, "transfers share a job, and later ones wait for the next") {
    add('a', [this] { add('c'); });
    batches.add([] { return std::optional<TransferBatches::Transfer>(); });
    add('b');
    CHECK(steps.empty());
    loop.step();
    CHECK(steps == "ab");
    add('d');
    loop.run_ready();
    CHECK(steps == "abcdABCD");
}

TEST_CASE_FIXTURE(BatchFixture, "many transfers do not wait for a running job") {
    size_t later = TransferBatches::kTransfersPerExtraJob;
    SUBCASE("enough") {}
    SUBCASE("too few") { --later; }
    add('a', [&] {
        for (size_t i = 0; i < later; ++i) add('b');
    });
    loop.step();
    loop.step();
    const bool has_ended_first_job = steps.find('A') != std::string::npos;
    CHECK(has_ended_first_job == (later < TransferBatches::kTransfersPerExtraJob));
    CHECK(steps.starts_with("a" + std::string(later, 'b')));
}

TEST_CASE_FIXTURE(BatchFixture, "batches that carry too little pause, and are tried again") {
    uint64_t calls_per_job = 1;
    SUBCASE("one call at a time") {}
    SUBCASE("many") { calls_per_job = TransferBatches::kFramesPerJobMin; }
    count(FrameKind::request, 20);
    for (uint64_t job = 0; job < TransferBatches::kJobsPerSeries; ++job) {
        REQUIRE(batches.is_busy());
        count(job % 2 == 0 ? FrameKind::request : FrameKind::reply, calls_per_job);
        add('a');
        loop.run_ready();
    }
    CHECK(batches.is_busy() == (calls_per_job > 1));
    count(FrameKind::push, TransferBatches::kFramesPerPause - 1);
    CHECK(batches.is_busy() == (calls_per_job > 1));
    count(FrameKind::push, 1);
    CHECK(batches.is_busy());
}
