// SPDX-License-Identifier: Apache-2.0
// The rules Q1 to Q5 of disk_queue.h and queued_files.h, on a simulated disk.
#include <doctest/doctest.h>

#include "common/env/queued_files.h"
#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

struct OneFile {
    OneFile() {
        REQUIRE(disk.make_dirs("/disk").is_ok());
        file = std::move(*files.open("/disk/file", {.create = true}));
        REQUIRE(file->allocate(0, content.size()).is_ok());
        disk.model("/disk").seek = kMillisecond;
        files.start();
    }

    sim::SimDisk disk;
    FakeLoop loop;
    Status failure;
    QueuedFiles files{disk, loop, "/disk", {[this](const Status& why) { failure = why; }, [] {}}};
    std::unique_ptr<File> file;
    Bytes content = Bytes(1 << 16);
};

TEST_CASE("a fetched range includes every write submitted before it is read") {
    OneFile f;
    Prng random(1);
    int reads = 0;
    for (int i = 0; i < 2000; ++i) {
        const uint64_t offset = random.below(40'000), length = random.between(1, 20'000);
        const Task check = [&, offset, length] {
            Bytes got(length);
            REQUIRE(*f.file->read_at(offset, got) == length);
            REQUIRE(std::memcmp(got.data(), &f.content[offset], length) == 0);
            ++reads;
        };
        if (i % 2 == 0) {
            const Bytes bytes = pattern(length, random.next());
            std::ranges::copy(bytes, &f.content[offset]);
            REQUIRE(f.file->write_at(offset, bytes).is_ok());
        } else if (f.files.fetch({{f.file.get(), offset, length}}, IoPriority::user, check)) {
            check();
        }
        f.loop.run_for(Nanos(random.below(2 * kMillisecond)));
    }
    f.loop.run_for(kSecond);
    CHECK(reads == 1000);
    CHECK(f.files.blocking_calls() == 0);
    CHECK(f.disk.content("/disk/file") == f.content);
}

TEST_CASE("nothing is written after a failed sync") {
    OneFile f;
    f.disk.inject({sim::DiskOp::sync, "", Errc::io, 0, 1});
    REQUIRE(f.file->sync().is_ok());
    REQUIRE(f.file->write_at(0, pattern(100, 1)).is_ok());
    Errc seen = Errc::ok;
    f.files.queue().when_written([&] { seen = f.failure.code(); });
    f.loop.run_for(kSecond);
    CHECK(seen == Errc::io);
    CHECK(f.disk.content("/disk/file") == f.content);
}

TEST_CASE("background reads yield to users but keep a share") {
    OneFile f;
    std::map<IoPriority, int> done;
    const std::function<void(IoPriority)> repeat = [&](IoPriority priority) {
        f.files.fetch({{f.file.get(), 0, 100}}, priority, [&, priority] {
            ++done[priority];
            f.loop.post([&, priority] { repeat(priority); });
        });
    };
    for (int i = 0; i < 16; ++i) repeat(IoPriority::background);
    f.loop.run_for(kSecond);
    CHECK(std::exchange(done[IoPriority::background], 0) > 900);
    repeat(IoPriority::user);
    f.loop.run_for(kSecond);
    CHECK(done[IoPriority::user] > 650);
    CHECK(done[IoPriority::background] > 100);
}

}  // namespace
}  // namespace lumeofs::store
