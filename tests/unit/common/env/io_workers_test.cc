// SPDX-License-Identifier: Apache-2.0
// The disk queue on real threads and files.
#include <doctest/doctest.h>
#include <pthread.h>

#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <latch>

#include "common/env/flash_detection.h"
#include "common/env/local_address.h"
#include "common/env/posix_file_system.h"
#include "common/env/queued_files.h"
#include "common/env/real_loop.h"
#include "common/env/startup_files.h"

namespace lumeofs {
namespace {

TEST_CASE("the read depth rises on flash, and not on a hard disk with some cached reads") {
    ReadDepth depth;
    for (int i = 0; i < 1'000; ++i) depth.note_read(kMillisecond, false);
    CHECK(depth.value() == ReadDepth::kMin);
    for (int i = 0; i < 1'000; ++i) depth.note_read(kMillisecond, true);
    CHECK(depth.value() == ReadDepth::kMax);
    for (int i = 0; i <= 100; ++i) depth.note_read(i % 10 == 0 ? 8 * kMillisecond : 0, true);
    CHECK(depth.value() == ReadDepth::kMin);
}

TEST_CASE("flash is detected for disks and partitions") {
    std::string sysfs = std::filesystem::temp_directory_path() / "sysfs-XXXXXX";
    REQUIRE(mkdtemp(sysfs.data()) != nullptr);
    for (const char* dir : {"/sda/queue", "/sda/sda1", "/dev/block"})
        std::filesystem::create_directories(sysfs + dir);
    std::filesystem::create_symlink("../../sda", sysfs + "/dev/block/8:0");
    std::filesystem::create_symlink("../../sda/sda1", sysfs + "/dev/block/8:1");
    for (const bool rotates : {true, false}) {
        std::ofstream(sysfs + "/sda/queue/rotational") << rotates << "\n";
        CHECK(is_on_flash("/", makedev(8, 0), sysfs) != rotates);
        CHECK(is_on_flash("/", makedev(8, 1), sysfs) != rotates);
    }
    CHECK_FALSE(is_on_flash("/proc", makedev(0, 5), sysfs));
    std::filesystem::remove_all(sysfs);
}

TEST_CASE("a process that gets no more threads runs its jobs itself") {
    RealLoop loop;
    const auto workers = make_io_threads(loop);
    pthread_attr_t usual, impossible;
    REQUIRE(pthread_getattr_default_np(&usual) == 0);
    pthread_attr_init(&impossible);
    pthread_attr_setstacksize(&impossible, size_t{1} << 60);
    REQUIRE(pthread_setattr_default_np(&impossible) == 0);
    int steps = 0, done = 0;
    loop.run_and_wait([&] { workers->run([&] { return ++steps < 3; }, [&] { ++done; }); });
    REQUIRE(pthread_setattr_default_np(&usual) == 0);
    pthread_attr_destroy(&usual);
    pthread_attr_destroy(&impossible);
    loop.run_and_wait([&] {
        CHECK(steps == 3);
        CHECK(done == 1);
    });
}

TEST_CASE("no job of a burst waits for another one to end") {
    constexpr int kJobs = 16;
    RealLoop loop;
    const auto workers = make_io_threads(loop);
    workers->limit_waits(20 * kSecond, nullptr);
    for (int burst = 0; burst < 200; ++burst) {
        const auto all_run = std::make_shared<std::latch>(kJobs);
        bool have_ended = false;
        loop.run_and_wait([&] {
            for (int job = 0; job < kJobs; ++job)
                workers->run([all_run] { return all_run->arrive_and_wait(), false; }, [] {});
            have_ended = workers->wait();
        });
        REQUIRE(have_ended);
    }
    loop.stop();
}

TEST_CASE("a completion may drain its queue and destroy it") {
    std::string dir = std::filesystem::temp_directory_path() / "lumeofs-queue-XXXXXX";
    REQUIRE(mkdtemp(dir.data()) != nullptr);
    PosixFileSystem fs;
    RealLoop loop;
    auto files = std::make_unique<QueuedFiles>(
        fs, loop, dir, DiskQueue::Events{[](const Status&) {}, [] {}});
    auto file = std::move(*files->open(dir + "/file", {.create = true}));
    files->start();
    Bytes content(200), got(200);
    size_t rounds = 0, wrong = 0;
    const Task round = [&] {
        if (!files || !files->fetch({{file.get(), 0, 200}}, IoPriority::user, round)) return;
        if (!file->read_at(0, got) || got != content) ++wrong;
        const size_t at = ++rounds % 200;
        content[at] = uint8_t(rounds);
        if (!file->write_at(at, View(content).subspan(at, 1)).is_ok()) ++wrong;
        if (rounds % 50 == 0 && !files->block().is_ok()) ++wrong;
        if (rounds < 2000) return loop.post(round);
        files.reset();
        loop.stop();
    };
    for (int i = 0; i < 6; ++i) loop.post(round);
    loop.run_until_stopped();
    CHECK(wrong == 0);
    CHECK(*read_file(fs, dir + "/file", 200) == content);
    std::filesystem::remove_all(dir);
}

TEST_CASE("a hung call holds up neither the loop nor the exit, and keeps the disk locked") {
    RealLoop loop;
    const auto recovers = std::make_shared<std::latch>(1);
    const auto unlocks = std::make_shared<std::latch>(1);
    Status failure, drained;
    std::atomic<bool> wrote_more = false;
    loop.run_and_wait([&] {
        DiskQueue queue(
            loop, make_io_threads(loop), {[&](const Status& why) { failure = why; }, [] {}});
        queue.workers().limit_waits(kSecond, {&loop, [unlocks](void*) { unlocks->count_down(); }});
        queue.write({[recovers] { return recovers->wait(), Status(); }});
        queue.write({[&] { return wrote_more = true, Status(); }});
        drained = queue.drain();
    });
    loop.stop();
    CHECK(drained.code() == Errc::io);
    CHECK(failure.code() == Errc::io);
    CHECK(!unlocks->try_wait());
    recovers->count_down();
    unlocks->wait();
    CHECK(!wrote_more);
}

TEST_CASE("a blocking call releases its buffers before the loop runs again") {
    RealLoop loop;
    loop.run_and_wait([&loop] {
        const auto buffer = std::make_shared<Bytes>(1);
        CHECK(make_io_threads(loop)->run_now([buffer] { return false; }));
        CHECK(buffer.use_count() == 1);
    });
    loop.stop();
}

TEST_CASE("only this host's addresses are local") {
    CHECK(is_local_address("127.0.0.1:9100"));
    CHECK(!is_local_address("203.0.113.77:9100"));
    CHECK(!is_local_address("[2001:db8::77]:9100"));
    CHECK(!is_local_address("no-such-host.invalid:9100"));
}

TEST_CASE("a disk that hangs at startup fails alone, and stays locked") {
    std::string root = std::filesystem::temp_directory_path() / "lumeofs-startup-XXXXXX";
    REQUIRE(mkdtemp(root.data()) != nullptr);
    const std::string hung = root + "/disk", good = root + "/disk2";
    PosixFileSystem fs;
    {
        StartupFiles files(fs, {hung, good}, 2 * kSecond);
        for (const std::string& dir : {hung, good}) REQUIRE(files.make_dirs(dir).is_ok());
        REQUIRE(files.lock(hung + "/lock").is_ok());
        // Opening a pipe blocks until it has a writer.
        REQUIRE(mkfifo((hung + "/pipe").c_str(), 0600) == 0);
        CHECK(files.open(hung + "/pipe", {.read_only = true}).code() == Errc::io);
        const auto file = files.open(good + "/file", {.create = true});
        REQUIRE((*file)->write_at(0, as_view("one")).is_ok());
        CHECK(as_text(*read_file(files, good + "/file", 9)) == "one");
        files.end_startup();
        REQUIRE((*file)->write_at(3, as_view("two")).is_ok());
        CHECK(as_text(*read_file(files, good + "/file", 9)) == "onetwo");
        CHECK(files.list(hung).code() == Errc::io);
        CHECK(fs.lock(hung + "/lock").code() == Errc::busy);
        REQUIRE(fs.open(hung + "/pipe", {}).is_ok());
    }
    CHECK(fs.lock(hung + "/lock").is_ok());
    std::filesystem::remove_all(root);
}

}  // namespace
}  // namespace lumeofs
