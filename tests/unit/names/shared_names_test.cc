// SPDX-License-Identifier: Apache-2.0
// Directories and logs that several clients use: flushes, listings, appends, prefetch.
#include <sys/stat.h>
#include <cstdlib>

#include "common/wire/bounds.h"
#include "common/wire/footprint.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct TwoClients {
    TwoClients() {
        top = writer.mkdir(kRootInode, "top")->ino;
        dir = writer.mkdir(top, "d")->ino;
        REQUIRE(writer.sync_all().is_ok());
    }
    bool writer_has_lease() { return cluster.has_lease(writer.vfs->status().session, dir); }
    InodeId add_file(uint64_t size = 0) { return *writer.file(dir, std::to_string(files++), size); }

    Cluster cluster;
    Namer writer{cluster, 1}, reader{cluster, 2};
    InodeId top, dir;
    size_t files = 0;
};

TEST_CASE_FIXTURE(TwoClients, "queries see the whole log, and the writer keeps its lease (N11)") {
    for (uint32_t round = 0; round < 4; ++round) {
        const std::string name = std::to_string(files);
        CHECK(reader.find(dir, name).code() == Errc::noent);
        const InodeId file = add_file(100);
        REQUIRE(writer.logged() > 0);
        const Result<Attr> found = reader.find(dir, name);
        REQUIRE(found.is_ok());
        CHECK(found->size == 100);
        add_file();
        CHECK(reader.list(dir).size() == files);
        REQUIRE(writer.set_mode(file, 0600 + round).is_ok());
        CHECK(reader.getattr(file)->mode == (S_IFREG | (0600 + round)));
        add_file();
        CHECK(reader.find(top, "d")->mtime == writer.getattr(dir)->mtime);
        CHECK(writer_has_lease());
    }
}

TEST_CASE_FIXTURE(TwoClients, "readers cache an idle directory, and a busy writer gets it back") {
    cluster.run_for(kSecond);
    CHECK(reader.find(dir, "done").code() == Errc::noent);
    const uint64_t queries = cluster.traffic.queries;
    CHECK(reader.find(dir, "done").code() == Errc::noent);
    CHECK(cluster.traffic.queries == queries);
    while (files < 12) add_file();
    CHECK(writer_has_lease());
    REQUIRE(writer.file(dir, "done").is_ok());
    CHECK(reader.find(dir, "done").is_ok());
}

TEST_CASE_FIXTURE(TwoClients, "queries that mostly wait for flushes end the writer's lease") {
    add_file();
    while (files < 200 && writer_has_lease()) {
        add_file();
        cluster.traffic.meta.delay_once = 40 * kMillisecond;  // of the log's batch
        REQUIRE(reader.find(dir, "missing").code() == Errc::noent);
    }
    CHECK(files > 10);
    CHECK_FALSE(writer_has_lease());
}

TEST_CASE_FIXTURE(TwoClients, "the log stays short for a second after a query has waited for it") {
    add_file();
    REQUIRE(reader.find(dir, "missing").code() == Errc::noent);
    const auto longest_log = [this] {
        uint64_t longest = 0;
        for (uint32_t i = 0; i < 3 * kMaxOpsPerBatch; ++i) {
            add_file();
            longest = std::max(longest, writer.logged());
        }
        return longest;
    };
    CHECK(longest_log() <= 2 * kMaxOpsPerBatch);
    cluster.run_for(kSecond);
    CHECK(longest_log() > 2 * kMaxOpsPerBatch);
}

TEST_CASE_FIXTURE(TwoClients, "one slow flush does not end the lease at a much later query") {
    add_file();
    cluster.traffic.meta.delay_once = 900 * kMillisecond;
    const Nanos began = cluster.now();
    REQUIRE(reader.find(dir, "missing").code() == Errc::noent);
    REQUIRE(cluster.now() - began >= 900 * kMillisecond);
    for (int i = 0; i < 20; ++i) {
        cluster.run_for(100 * kMillisecond);
        add_file();
    }
    REQUIRE(reader.find(dir, "missing").code() == Errc::noent);
    CHECK(writer_has_lease());
}

TEST_CASE_FIXTURE(TwoClients, "only the leader renames a directory that another client has seen") {
    add_file();
    REQUIRE(reader.find(top, "d").is_ok());
    REQUIRE(writer_has_lease());
    REQUIRE(writer.rename(top, "d", top, "e").is_ok());
    CHECK(writer.logged() == 0);
}

TEST_CASE_FIXTURE(TwoClients, "a listing ends while files are being created (N12)") {
    while (files < 20) add_file();
    Namer* lister = &writer;
    SUBCASE("by the writer") {}
    SUBCASE("from its cache") { REQUIRE(writer.list(dir).size() == files); }
    SUBCASE("by another client") { lister = &reader; }
    const HandleId handle =
        *lister->wait<HandleId>([&](auto done) { lister->vfs->opendir({}, dir, done); });
    // Only one entry of each page is used, so every call needs a new page.
    const auto count = [&](bool creates) {
        size_t seen = 0;
        for (uint64_t cookie = 0; seen < 50; ++seen) {
            const DirPage page = *lister->wait<DirPage>(
                [&](auto done) { lister->vfs->readdir({}, handle, cookie, 4'096, done); });
            if (page.entries.empty()) break;
            cookie = page.entries.front().cookie;
            if (creates) add_file();
        }
        return seen - 2;
    };
    CHECK(count(true) == 20);
    CHECK(count(false) == files);
}

TEST_CASE_FIXTURE(TwoClients, "an append call that the kernel splits stays in one piece (N14)") {
    ThreadState thread{0, true, 0};
    ClientOptions options;
    bool inspectable = true;
    options.inspect_thread = [&](int32_t, const auto& done) {
        if (inspectable) done(thread);
    };
    TestClient logger(cluster, 3, options);
    logger.start();
    const InodeId log = add_file();
    REQUIRE(writer.sync_all().is_ok());
    const HandleId other = reader.open(log, 2 | OpenMode::kAppend)->handle;
    const HandleId own = logger.open(log, 1 | OpenMode::kAppend)->handle;
    const Bytes part(300, 'a');
    Task end_call = [] {};
    Nanos delay_max = kSecond / 5;
    SUBCASE("the next call begins") {
        end_call = [&] {
            thread.writes_finished = 1;
            REQUIRE(logger.write(own, 0, part).is_ok());
        };
    }
    SUBCASE("the thread blocks elsewhere") {
        end_call = [&] { thread.may_be_writing = false; };
    }
    SUBCASE("the thread computes") {
        end_call = [&] { thread.processor_time = kSecond; };
    }
    SUBCASE("the thread cannot be inspected") { thread = {}; }
    SUBCASE("the inspection hangs") {
        inspectable = false;
        delay_max = 2 * kSecond;
    }
    SUBCASE("the thread hangs") { delay_max = 2 * kSecond; }

    REQUIRE(logger.write(own, 0, part).is_ok());
    const auto rival = begin<uint64_t>(
        [&](auto done) { reader.vfs->write({}, other, 0, Buffer::copy_of(Bytes{'b'}), done); });
    for (int i = 1; i < 20; ++i) {
        cluster.run_for(10 * kMillisecond);
        REQUIRE(logger.write(own, 0, part).is_ok());
    }
    end_call();
    REQUIRE(cluster.run_until([&] { return rival->has_value(); }, delay_max));
    const Bytes all = *reader.read(other, 0, 10'000);
    CHECK(std::ranges::find(all, 'b') - all.begin() == 6'000);
}

TEST_CASE_FIXTURE(TwoClients, "files that are read in listing order are prefetched, coherently") {
    std::vector<InodeId> inodes;
    while (files < 30) inodes.push_back(add_file(5'000));
    cluster.run_for(10 * kSecond);
    REQUIRE(reader.list(dir).size() == files);
    const auto read = [&](size_t i) {
        const HandleId handle = reader.open(inodes[i], 0)->handle;
        Bytes data = *reader.read(handle, 0, 9'000);
        REQUIRE(reader.close(handle).is_ok());
        return data;
    };
    SUBCASE("in order") {
        for (size_t i = 0; i < 5; ++i) CHECK(read(i) == pattern(5'000, 5'000));
        cluster.run_for(20 * kMillisecond);
        const Nanos before = cluster.now();
        CHECK(read(5) == pattern(5'000, 5'000));
        CHECK(cluster.now() == before);  // without a message
        REQUIRE(writer.write(writer.open(inodes[6])->handle, 0, pattern(1, 5'000)).is_ok());
        CHECK(read(6) == pattern(1, 5'000));
    }
    SUBCASE("not at random") {
        const uint64_t before = cluster.traffic.chunk_reads;
        for (size_t i = 0; i < 10; ++i) read(i * 7 % 30);
        CHECK(cluster.traffic.chunk_reads - before == 10);
    }
}

TEST_CASE_FIXTURE(TwoClients, "an empty file stays suspect if its writer died with the leader") {
    REQUIRE(writer.file(dir, "good", 50).is_ok());
    const Opened file = *writer.create_in(dir, "new");
    REQUIRE(writer.sync_all().is_ok());
    Nanos waited = kSessionTimeout + 10 * kSecond;
    bool chmods = false;
    SUBCASE("a new file") {}
    SUBCASE("after a chmod") { chmods = true; }
    SUBCASE("an old file, at once") { cluster.run_for(3 * kMinute), waited = 0; }
    SUBCASE("an old file, once the session is dormant") { cluster.run_for(61 * kMinute); }
    REQUIRE(writer.write(file.handle, 0, {1}).is_ok());
    writer.cut_off();
    cluster.kill_metad(0);
    cluster.start_metad(0);
    cluster.run_for(waited);
    if (chmods) {
        SetAttrs mode;
        mode.mode = 0600;
        REQUIRE(reader.set(file.attr.ino, mode).is_ok());
    }
    REQUIRE(reader.rename(dir, "new", dir, "good").code() == Errc::io);
    SetAttrs touch;
    touch.mtime_now = true;
    REQUIRE(reader.set(file.attr.ino, touch).is_ok());
    CHECK(reader.rename(dir, "new", dir, "good").is_ok());
}

TEST_CASE_FIXTURE(TwoClients, "an old empty file is not suspect because of an unrelated outage") {
    REQUIRE(writer.file(dir, "good", 50).is_ok());
    const InodeId empty = *writer.file(dir, "empty");
    REQUIRE(writer.sync_all().is_ok());
    cluster.run_for(3 * kMinute);
    bool during_election = false;
    SUBCASE("of a client that the leader knew") {}
    SUBCASE("of a client that has returned to a new leader") { during_election = true; }
    if (during_election) writer.cut_off();
    cluster.kill_metad(0);
    cluster.start_metad(0);
    cluster.run_for(10 * kSecond);
    REQUIRE(reader.getattr(empty).is_ok());
    during_election ? writer.join_again() : writer.cut_off();
    cluster.run_for(kSessionTimeout + 10 * kSecond);
    CHECK(reader.rename(dir, "empty", dir, "good").is_ok());
}

TEST_CASE_FIXTURE(TwoClients, "a rename cannot build a tree that is deeper than mkdir allows") {
    const auto chain = [&](const std::string& name, int length) {
        InodeId last = writer.mkdir(kRootInode, name)->ino;
        for (int i = 1; i < length; ++i) last = writer.mkdir(last, "d")->ino;
        return last;
    };
    const InodeId deep = chain("a", 2'048);
    const InodeId deeper = writer.mkdir(deep, "deeper")->ino;
    chain("b", 2'048);
    REQUIRE(writer.mkdir(writer.lookup("b")->ino, "sibling").is_ok());
    REQUIRE(writer.rename(kRootInode, "b", deeper, "b").code() == Errc::nametoolong);
    REQUIRE(writer.file(deeper, "f").is_ok());
    const Status exchanged = writer.status([&](auto done) {
        writer.vfs->rename({}, deeper, "f", kRootInode, "b", wire::kRenameExchange, done);
    });
    CHECK(exchanged.code() == Errc::nametoolong);
    CHECK(writer.rename(kRootInode, "b", deep, "b").is_ok());
    CHECK(writer.rename(kRootInode, "a", top, "a").code() == Errc::nametoolong);
    CHECK(writer.rename(deep, "b", top, "b").is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
