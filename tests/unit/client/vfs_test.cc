// SPDX-License-Identifier: Apache-2.0
// The client against a healthy cluster: names, data, and what each operation costs in requests.
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a file is made, written, closed and read back") {
    for (uint64_t size : {uint64_t{0},
                          uint64_t{10},
                          uint64_t{4096},
                          uint64_t{4097},
                          uint64_t{300'000},
                          uint64_t{5} << 20}) {
        CAPTURE(size);
        Cluster cluster;
        TestClient client(cluster);
        client.start();
        auto file = client.create("f");
        REQUIRE(file.is_ok());
        const Bytes bytes = pattern(size, size);
        if (size > 0) REQUIRE(client.write(file->handle, 0, bytes).is_ok());
        CHECK(client.getattr(file->attr.ino)->size == size);
        CHECK(*client.read(file->handle, 0, size + 100) == bytes);
        REQUIRE(client.close(file->handle).is_ok());
        CHECK(cluster.committed(file->attr.ino).size == size);

        TestClient other(cluster, 8);
        other.start();
        auto found = other.lookup("f");
        REQUIRE(found.is_ok());
        CHECK(found->size == size);
        auto again = other.open(found->ino, 0);
        REQUIRE(again.is_ok());
        CHECK(*other.read(again->handle, 0, size + 100) == bytes);
    }
}

TEST_CASE("requests per operation (hops)") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto count = [&] { return cluster.traffic.to_metads(); };
    auto chunk_count = [&] { return client.vfs->status().chunk_requests; };
    auto cost = [&](const std::function<void()>& what) {
        const uint64_t before = count();
        what();
        return count() - before;
    };
    Result<Opened> file(Errc::io);
    CHECK(cost([&] { file = client.create("small"); }) == 1);
    CHECK(cost([&] { REQUIRE(client.write(file->handle, 0, pattern(1, 1000)).is_ok()); }) == 0);
    CHECK(cost([&] { CHECK(client.getattr(file->attr.ino)->size == 1000); }) == 0);
    CHECK(cost([&] { CHECK(client.read(file->handle, 0, 1000)->size() == 1000); }) == 0);
    CHECK(cost([&] { CHECK(client.flush(file->handle).is_ok()); }) ==
          1);  // WriteInline with release
    CHECK(cost([&] { client.vfs->release(file->handle, [](const Status&) {}); }) == 0);
    CHECK(cost([&] { cluster.run_for(10 * kMillisecond); }) == 1);  // Release, waited for by nobody
    CHECK(chunk_count() == 0);

    CHECK(cost([&] { file = client.open(file->attr.ino, 0); }) == 1);
    CHECK(cost([&] { CHECK(client.getattr(file->attr.ino)->size == 1000); }) == 0);
    CHECK(cost([&] { CHECK(client.read(file->handle, 0, 4096)->size() == 1000); }) == 0);
    CHECK(cost([&] { CHECK(client.close(file->handle).is_ok()); }) == 0);
    cluster.run_for(10 * kMillisecond);

    CHECK(cost([&] { file = client.create("large"); }) == 1);
    const uint64_t chunks_before = chunk_count();
    CHECK(cost([&] {
              REQUIRE(client.write(file->handle, 0, pattern(2, 3 << 20)).is_ok());
              REQUIRE(client.fsync(file->handle).is_ok());
          }) == 2);  // Allocate, CommitWrite
    CHECK(chunk_count() - chunks_before <= 3);
    CHECK(cost([&] { REQUIRE(client.write(file->handle, 100, pattern(3, 10)).is_ok()); }) ==
          0);  // the first commit has announced the overwrite
    CHECK(cost([&] { REQUIRE(client.write(file->handle, 200, pattern(3, 10)).is_ok()); }) == 0);
    CHECK(cost([&] { CHECK(client.close(file->handle).is_ok()); }) ==
          1);  // CommitWrite with release

    CHECK(cost([&] { cluster.run_for(110 * kMillisecond); }) == 1);    // the Release of a series
    CHECK(cost([&] { CHECK(client.lookup("large").is_ok()); }) == 0);  // known since it was made
    CHECK(cost([&] {
              CHECK(client
                        .wait<Attr>([&](Done<Attr> done) {
                            client.vfs->mkdir({}, kRootInode, "d", 0755, done);
                        })
                        .is_ok());
          }) == 1);
    CHECK(cost([&] {
              CHECK(client
                        .status([&](StatusDone done) {
                            client.vfs->unlink({}, kRootInode, "large", done);
                        })
                        .is_ok());
          }) == 1);
}

TEST_CASE("directories list everything once, whatever the page size") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    for (int i = 0; i < 50; ++i) {
        REQUIRE(client.close(client.create("name" + std::to_string(i))->handle).is_ok());
    }
    for (bool plus : {false, true}) {
        for (uint32_t page : {100u, 1000u, 100'000u}) {
            auto dir = client.wait<HandleId>(
                [&](Done<HandleId> done) { client.vfs->opendir({}, kRootInode, done); });
            std::set<std::string> names;
            uint64_t cookie = 0;
            for (bool end = false; !end;) {
                auto got = client.wait<DirPage>([&](Done<DirPage> done) {
                    if (plus)
                        client.vfs->readdirplus({}, *dir, cookie, page, done);
                    else
                        client.vfs->readdir({}, *dir, cookie, page, done);
                });
                REQUIRE(got.is_ok());
                for (const DirEntry& entry : got->entries) {
                    CHECK(names.insert(entry.name).second);
                    cookie = entry.cookie;
                    if (plus && entry.name[0] == 'n') CHECK(entry.attr.has_value());
                }
                end = got->at_end || got->entries.empty();
            }
            CHECK(names.size() == 52);
            client.vfs->releasedir(*dir);
        }
    }
}

TEST_CASE(
    "the end of a directory is known with its last page, and looked for again when asked again") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto dir = client.wait<HandleId>(
        [&](Done<HandleId> done) { client.vfs->opendir({}, kRootInode, done); });
    const auto queries = [&](const std::function<void()>& what) {
        const uint64_t before = cluster.traffic.queries;
        what();
        return cluster.traffic.queries - before;
    };
    const auto list = [&](uint64_t cookie) {
        auto page = client.wait<DirPage>(
            [&](Done<DirPage> done) { client.vfs->readdir({}, *dir, cookie, 4096, done); });
        REQUIRE(page.is_ok());
        return page->entries;
    };
    for (int files = 0; files < 2; ++files) {
        CAPTURE(files);
        std::vector<DirEntry> entries;
        // The second time, the last question has brought all names.
        CHECK(queries([&] { entries = list(0); }) == (files == 0 ? 1 : 0));
        REQUIRE(entries.size() == size_t(2 + files));  // "." and ".." too
        const uint64_t end = entries.back().cookie;
        CHECK(queries([&] { CHECK(list(end).empty()); }) == 0);
        REQUIRE(client.close(client.create("name" + std::to_string(files))->handle).is_ok());
        // A listing follows the create, unless its directory has never assigned a cookie.
        CHECK(queries([&] { CHECK(list(end).size() == 1); }) == (files == 0 ? 1 : 0));
    }
}

TEST_CASE("a handle leads to an inode and up from it, but not out of a mounted subdirectory") {
    Cluster cluster;
    TestClient all(cluster);
    all.start();
    auto make = [&](InodeId parent, const std::string& name) {
        auto made = all.wait<Attr>(
            [&](Done<Attr> done) { all.vfs->mkdir({}, parent, name, 0755, std::move(done)); });
        REQUIRE(made.is_ok());
        return made->ino;
    };
    auto look = [](TestClient& client, InodeId ino, const char* name) {
        return client.wait<Attr>(
            [&](Done<Attr> done) { client.vfs->lookup({}, ino, name, std::move(done)); });
    };
    const InodeId top = make(kRootInode, "top"), inside = make(top, "inside"),
                  deep = make(inside, "deep"), outside = make(kRootInode, "outside");
    CHECK(look(all, deep, ".")->ino == deep);
    CHECK(look(all, deep, "..")->ino == inside);  // all names in it are known, and that is none
    CHECK(look(all, kRootInode, "..")->ino == kRootInode);

    ClientOptions options;
    options.subdir = "/top";
    TestClient part(cluster, 9, options);
    part.start();
    CHECK(part.vfs->root() == top);
    CHECK(look(part, deep, ".")->ino == deep);
    CHECK(look(part, inside, "..")->ino == top);
    CHECK(look(part, top, "..")->ino == top);
    for (InodeId ino : {outside, kRootInode}) {
        CHECK(look(part, ino, ".").code() == Errc::stale);
        CHECK(look(part, ino, "..").code() == Errc::stale);
    }
    auto check = [&](InodeId ino) {
        return part.status([&](StatusDone done) { part.vfs->check_inside({}, ino, done); }).code();
    };
    // One question, and the way there is known under leases.
    const InodeId deeper = make(deep, "deeper");
    cluster.run_for(10 * kSecond);  // a directory that was just changed gives none
    CHECK_FALSE(part.vfs->is_inside(deeper));
    CHECK(check(deeper) == Errc::ok);
    cluster.run_for(kSecond);
    CHECK(part.vfs->is_inside(deeper));

    make(top, "busy");  // takes the names of `top` away; `inside` knows its parent by itself
    CHECK(part.vfs->is_inside(deeper));
    // A path may lead out by a symbolic link. Its ".." is no name below the top.
    REQUIRE(
        all.wait<Attr>([&](auto done) { all.vfs->symlink({}, top, "up", "../outside", done); }));
    cluster.run_for(10 * kSecond);
    REQUIRE(part.wait<Attr>([&](auto done) { part.vfs->resolve_path({}, top, "up", true, done); }));
    CHECK(check(outside) == Errc::stale);

    const Status moved = all.status([&](StatusDone done) {
        all.vfs->rename({}, inside, "deep", outside, "deep", 0, std::move(done));
    });
    REQUIRE(moved.is_ok());
    CHECK(look(part, deep, "..").code() == Errc::stale);
    CHECK(check(deep) == Errc::stale);
    CHECK(check(deeper) == Errc::stale);
    CHECK(check(inside) == Errc::ok);
    CHECK(check(InodeId{deeper.value + 1}) == Errc::ok);  // there is none
}

TEST_CASE("truncate, punch, seek") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const Bytes bytes = pattern(9, 200'000);
    REQUIRE(client.write(file->handle, 0, bytes).is_ok());
    REQUIRE(client.truncate(file->attr.ino, 100'000, file->handle).is_ok());
    REQUIRE(client.truncate(file->attr.ino, 150'000, file->handle).is_ok());
    Bytes expected(bytes.begin(), bytes.begin() + 100'000);
    expected.resize(150'000);
    CHECK(*client.read(file->handle, 0, 300'000) == expected);
    REQUIRE(client.punch(file->handle, kFallocatePunchHole | kFallocateKeepSize, 5'000, 20'000)
                .is_ok());
    std::fill(expected.begin() + 5'000, expected.begin() + 25'000, 0);
    CHECK(*client.read(file->handle, 0, 300'000) == expected);
    REQUIRE(client.punch(file->handle, 0, 140'000, 60'000).is_ok());
    expected.resize(200'000);
    CHECK(*client.read(file->handle, 0, 300'000) == expected);
    REQUIRE(client.truncate(file->attr.ino, uint64_t{200} << 20, file->handle).is_ok());
    REQUIRE(client.write(file->handle, uint64_t{130} << 20, bytes).is_ok());
    CHECK(*client.seek(file->handle, 200'000, Seek::data) == uint64_t{130} << 20);
    CHECK(*client.seek(file->handle, 0, Seek::hole) == 2 * kBlockSize);
    CHECK(client.seek(file->handle, uint64_t{300} << 20, Seek::data).code() == Errc::nxio);
    REQUIRE(client
                .punch(file->handle,
                       kFallocatePunchHole | kFallocateKeepSize,
                       uint64_t{64} << 20,
                       uint64_t{128} << 20)
                .is_ok());
    CHECK(cluster.chunks(file->attr.ino).size() == 1);
    CHECK(*client.read(file->handle, uint64_t{130} << 20, 1000) == Bytes(1000, 0));
}

TEST_CASE("data is found however many chunks lie before it") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    // A page at the end of each chunk, more of them than one answer to GetLayout holds.
    constexpr uint64_t kChunks = 1'200, kPage = 4'096;
    for (uint64_t i = 0; i < kChunks; ++i) {
        REQUIRE(
            client.write(file->handle, (i + 1) * kChunkSize - kPage, pattern(i, kPage)).is_ok());
    }
    REQUIRE(client.fsync(file->handle).is_ok());
    const uint64_t far = uint64_t{1} << 50;
    REQUIRE(client.write(file->handle, far, pattern(1, kPage)).is_ok());
    for (uint64_t i = 0; i < 1'100; ++i) {  // the chunks stay
        REQUIRE(client
                    .punch(file->handle,
                           kFallocatePunchHole | kFallocateKeepSize,
                           (i + 1) * kChunkSize - kPage,
                           kPage)
                    .is_ok());
    }
    CHECK(cluster.chunks(file->attr.ino).size() == kChunks + 1);
    CHECK(*client.seek(file->handle, 0, Seek::data) == 1'101 * kChunkSize - kPage);
    const uint64_t queries = cluster.traffic.queries;
    CHECK(*client.seek(file->handle, kChunks * kChunkSize, Seek::data) == far);
    CHECK(cluster.traffic.queries - queries == 0);  // the lease has the whole layout
    CHECK(*client.seek(file->handle, 0, Seek::hole) == 0);
}

TEST_CASE("the largest file works, and nothing goes beyond it") {
    Cluster cluster;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    const Bytes page = pattern(3, 4'096);
    auto file = one.create("f");
    REQUIRE(one.write(file->handle, 20 * kChunkSize, page).is_ok());
    REQUIRE(one.write(file->handle, kFileSizeLimit - page.size(), page).is_ok());
    CHECK(one.write(file->handle, kFileSizeLimit - 1, page).code() == Errc::fbig);
    CHECK(one.truncate(file->attr.ino, kFileSizeLimit + 1).code() == Errc::fbig);
    REQUIRE(one.close(file->handle).is_ok());
    cluster.run_for(kSecond);
    auto again = two.open(file->attr.ino);
    CHECK(again->attr.size == kFileSizeLimit);
    CHECK(*two.read(again->handle, 20 * kChunkSize, page.size()) == page);
    CHECK(*two.read(again->handle, kFileSizeLimit - page.size(), 2 * page.size()) == page);
    CHECK(two.read(again->handle, kFileSizeLimit, 1)->empty());
    CHECK(*two.seek(again->handle, 21 * kChunkSize, Seek::data) == kFileSizeLimit - page.size());
}

// A user who may not write to files of others; metad is to check it.
Caller stranger() {
    Caller caller;
    caller.uid = caller.gid = 1000;
    caller.check = true;
    return caller;
}

// No room was ever asked for the bytes beyond the new end: the commit before the cut must
// not claim a size that only those bytes would have given.
TEST_CASE("a cut after an unwritten growth commits no size of its own") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto made = client.create("f");
    REQUIRE(client.write(made->handle, 0, pattern(1, 200'000)).is_ok());
    REQUIRE(client.close(made->handle).is_ok());  // gives the right to grow back
    auto file = client.open(made->attr.ino);
    REQUIRE(client.read(file->handle, 0, 100).is_ok());
    REQUIRE(client.write(file->handle, 190'000, pattern(2, 50'000)).is_ok());
    REQUIRE(client.truncate(made->attr.ino, 10'000, file->handle).is_ok());
    CHECK(client.getattr(made->attr.ino)->size == 10'000);
    REQUIRE(client.truncate(made->attr.ino, 100'000, file->handle).is_ok());
    CHECK(client.write(file->handle, 90'000, pattern(3, 100)).is_ok());
    CHECK(client.close(file->handle).is_ok());
    // A cut that is refused leaves what was written before it.
    file = client.open(made->attr.ino);
    REQUIRE(client.write(file->handle, 100'000, pattern(4, 50'000)).is_ok());
    client.caller = stranger();
    CHECK(client.truncate(made->attr.ino, 0, file->handle).code() == Errc::acces);
    CHECK(*client.read(file->handle, 100'000, 60'000) == pattern(4, 50'000));
    CHECK(client.close(file->handle).is_ok());
}

TEST_CASE("an open that may not cut fails, and nothing stays open") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const InodeId ino = client.written("f", pattern(1, 1'000));
    client.caller = stranger();
    CHECK(client.open(ino, 2 | OpenMode::kTruncate).code() == Errc::acces);
    CHECK(client.vfs->status().open_handles == 0);
    auto file = client.open(ino);
    CHECK(*client.read(file->handle, 0, 2'000) == pattern(1, 1'000));
}

TEST_CASE("who reads a file that is written past the kernel's pages does not read through them") {
    Cluster cluster;
    TestClient client(cluster, 1);
    client.start();
    auto log = client.create("log", 1 | OpenMode::kAppend);
    const auto reader = client.open(log->attr.ino, 0);
    CHECK(reader->written_past);
    const auto both = client.open(log->attr.ino, 2);
    CHECK(!both->written_past);
    client.vfs->release(both->handle, [](const Status&) {});
    client.vfs->release(log->handle, [](const Status&) {});
    CHECK(!client.open(log->attr.ino, 0)->written_past);
}

TEST_CASE("an atime that is told late gives way to one that was set since") {
    Cluster cluster;
    ClientOptions options;
    options.atime = [](bool) { return Atime::relative; };
    TestClient reader(cluster, 1, options), other(cluster, 2);
    reader.start();
    other.start();
    const InodeId ino = other.written("f", {1});
    const auto set_atime = [&](Nanos time) {
        SetAttrs attrs;
        attrs.atime = FileTime::of(time);
        REQUIRE(other.wait<Attr>([&](auto done) { other.vfs->setattr({}, ino, 0, attrs, done); })
                    .is_ok());
    };
    set_atime(kDay);
    REQUIRE(reader.read(reader.open(ino, 0)->handle, 0, 1).is_ok());
    REQUIRE(reader.getattr(ino)->atime > FileTime::of(2 * kDay));
    cluster.run_for(kSecond);
    set_atime(2 * kDay);
    CHECK(reader.getattr(ino)->atime == FileTime::of(2 * kDay));
    cluster.run_for(2 * kDirtyAgeMax);
    CHECK(cluster.committed(ino).atime == FileTime::of(2 * kDay).bits());
}

TEST_CASE("appends take the end of the file, whoever moved it") {
    Cluster cluster;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    auto a = one.create("log", 1 | OpenMode::kAppend);
    CHECK(a->direct_io);
    auto b = two.open(a->attr.ino, 1 | OpenMode::kAppend);
    Bytes expected;
    for (uint64_t i = 0; i < 20; ++i) {
        const Bytes line = pattern(i, 400);
        REQUIRE(
            (i % 2 == 0 ? one.write(a->handle, 0, line) : two.write(b->handle, 0, line)).is_ok());
        expected.insert(expected.end(), line.begin(), line.end());
    }
    auto reader = two.open(a->attr.ino, 0);
    CHECK(*two.read(reader->handle, 0, 100'000) == expected);
}

TEST_CASE("O_APPEND counts as it is at the write, not as it was at the open") {
    Cluster cluster;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    auto a = one.create("log");
    auto b = two.open(a->attr.ino, 2 | OpenMode::kAppend);
    auto write = [](TestClient& client, HandleId handle, const Bytes& line, Append append) {
        auto done = client.wait<uint64_t>([&](Done<uint64_t> answer) {
            client.vfs->write(client.caller, handle, 0, Buffer::copy_of(line), answer, append);
        });
        REQUIRE(done.is_ok());
    };
    Bytes expected;
    for (uint64_t i = 0; i < 20; ++i) {
        const Bytes line = pattern(i, 400);
        write(one, a->handle, line, Append::yes);
        write(two, b->handle, line, Append::yes);
        for (int copy = 0; copy < 2; ++copy) {
            expected.insert(expected.end(), line.begin(), line.end());
        }
    }
    const Bytes page = pattern(77, 400);  // of a mapping: to where it belongs
    write(two, b->handle, page, Append::no);
    std::copy(page.begin(), page.end(), expected.begin());
    CHECK(*one.read(a->handle, 0, 100'000) == expected);
}

TEST_CASE("a read over many small unflushed writes has few enough parts for one writev") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const auto file = client.create("records");
    Bytes expected = pattern(1, 256 << 10);
    REQUIRE(client.write(file->handle, 0, expected).is_ok());
    REQUIRE(client.fsync(file->handle).is_ok());
    for (uint64_t at = 0; at < expected.size(); at += 128) {  // one field of each record
        const Bytes field = pattern(at, 8);
        REQUIRE(client.write(file->handle, at, field).is_ok());
        std::copy(field.begin(), field.end(), expected.begin() + static_cast<ptrdiff_t>(at));
    }
    auto data = client.wait<ReadData>([&](Done<ReadData> done) {
        client.vfs->read(client.caller, file->handle, 0, expected.size(), std::move(done));
    });
    REQUIRE(data.is_ok());
    CHECK(data->parts.size() <= ReadData::kPartsMax);
    CHECK(*client.read(file->handle, 0, expected.size()) == expected);
}

TEST_CASE("a write by one who is not root clears setuid") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    SetAttrs attrs;
    attrs.mode = 06755;
    REQUIRE(client
                .wait<Attr>([&](Done<Attr> done) {
                    client.vfs->setattr({}, file->attr.ino, 0, attrs, done);
                })
                .is_ok());
    client.caller.uid = 1000;
    REQUIRE(client.write(file->handle, 0, pattern(1, 10)).is_ok());
    CHECK((client.getattr(file->attr.ino)->mode & 07000) == 0);
}

SetAttrs mode_only(uint32_t mode) {
    SetAttrs attrs;
    attrs.mode = mode;
    return attrs;
}
SetAttrs mtime_only(int64_t mtime_ns) {
    SetAttrs attrs;
    attrs.mtime = FileTime::of(mtime_ns);
    return attrs;
}

TEST_CASE("mode, owner and times that are set while a new file is written go with its data") {
    for (size_t size : {0ul, 1000ul, 100'000ul}) {
        CAPTURE(size);
        Cluster cluster;
        TestClient client(cluster);
        client.start();
        const auto file = client.create("f");
        const auto committed = [&] { return cluster.committed(file->attr.ino); };
        const auto set = [&](const SetAttrs& attrs) {
            const uint64_t before = cluster.traffic.mutations;
            const auto now = client.wait<Attr>([&](Done<Attr> done) {
                client.vfs->setattr({}, file->attr.ino, file->handle, attrs, done);
            });
            REQUIRE(now.is_ok());
            CHECK(cluster.traffic.mutations == before);
            return *now;
        };
        if (size > 0) REQUIRE(client.write(file->handle, 0, pattern(1, size)).is_ok());
        SetAttrs owner;
        owner.uid = 77;
        CHECK(set(mtime_only(5'000)).mtime.ns() == 5'000);
        CHECK(set(owner).uid == 77);
        const Attr shown = set(mode_only(0640));
        CHECK((shown.mode & 07777) == 0640);
        CHECK(shown.uid == 77);
        CHECK(shown.mtime.ns() == 5'000);
        CHECK(client.getattr(file->attr.ino)->mode == shown.mode);
        CHECK((committed().mode & 07777) != 0640);
        REQUIRE(client.close(file->handle).is_ok());
        CHECK((committed().mode & 07777) == 0640);
        CHECK(committed().uid == 77);
        CHECK(FileTime(committed().mtime).ns() == 5'000);
        CHECK(committed().size == size);
    }
}

TEST_CASE("another client sees what was gathered, and a fsync commits it") {
    Cluster cluster;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    const auto set = [&](InodeId ino, HandleId handle, const SetAttrs& attrs) {
        REQUIRE(
            one.wait<Attr>([&](Done<Attr> done) { one.vfs->setattr({}, ino, handle, attrs, done); })
                .is_ok());
    };
    const auto seen = one.create("seen");
    set(seen->attr.ino, seen->handle, mode_only(0600));
    CHECK((two.lookup("seen")->mode & 07777) == 0600);

    const auto synced = one.create("synced");
    REQUIRE(one.write(synced->handle, 0, pattern(1, 10)).is_ok());
    set(synced->attr.ino, synced->handle, mode_only(0600));
    REQUIRE(one.fsync(synced->handle).is_ok());
    const auto committed = [&] { return cluster.committed(synced->attr.ino); };
    CHECK((committed().mode & 07777) == 0600);
    // Its data can be seen now: from here on a mode must be there before later data is.
    set(synced->attr.ino, synced->handle, mode_only(0644));
    CHECK((committed().mode & 07777) == 0644);
    set(synced->attr.ino, synced->handle, mtime_only(9'000));  // times hide nothing
    CHECK(FileTime(committed().mtime).ns() != 9'000);
    REQUIRE(one.close(synced->handle).is_ok());
    CHECK(FileTime(committed().mtime).ns() == 9'000);
}

TEST_CASE("a write after its times were set counts as the later change") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const auto file = client.create("f");
    REQUIRE(client
                .wait<Attr>([&](Done<Attr> done) {
                    client.vfs->setattr({}, file->attr.ino, file->handle, mtime_only(5'000), done);
                })
                .is_ok());
    REQUIRE(client.write(file->handle, 0, pattern(1, 10)).is_ok());
    CHECK(client.getattr(file->attr.ino)->mtime.ns() > 5'000);
    REQUIRE(client.close(file->handle).is_ok());
    CHECK(FileTime(cluster.committed(file->attr.ino).mtime).ns() > 5'000);
}

TEST_CASE("a clean stop writes back, gives back and closes the session") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const uint64_t session = client.vfs->status().session;
    REQUIRE(client.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    CHECK(client.status([&](StatusDone done) { client.vfs->stop(10 * kSecond, done); }).is_ok());
    CHECK(cluster.committed(file->attr.ino).size == 100'000);
    CHECK(!cluster.lives(session));
}

TEST_CASE("a stop without a cluster ends when its patience does, and says that data is lost") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    cluster.kill_metads();
    cluster.kill_chunkds();
    const Nanos began = cluster.now();
    CHECK(client.status([&](StatusDone done) { client.vfs->stop(10 * kSecond, done); }).code() ==
          Errc::io);
    CHECK(cluster.now() - began >= 10 * kSecond);
    CHECK(cluster.now() - began < 12 * kSecond);
}

TEST_CASE("a stop that waits for chunkds in vain says so") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    cluster.kill_chunkds();
    cluster.run_for(2 * kNodeLease);  // metad knows
    REQUIRE(client.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    std::string said;
    set_log_hook([&](LogLevel, std::string_view line) { said += line; });
    CHECK(client.status([&](StatusDone done) { client.vfs->stop(10 * kSecond, done); }).code() ==
          Errc::io);
    set_log_hook({});
    INFO(said);
    CHECK(said.find("which says: too few chunkds are online") != std::string::npos);
}

TEST_CASE("pages of the kernel outlive a close while nobody changes the file") {
    Cluster cluster;
    TestClient one(cluster, 1), two(cluster, 2);
    one.start();
    two.start();
    const uint32_t read_only = 0;
    const auto made = one.create("f");
    REQUIRE(one.write(made->handle, 0, pattern(1, 10'000)).is_ok());
    REQUIRE(one.close(made->handle).is_ok());
    cluster.run_for(kSecond);  // given back
    auto look = [&] {
        const auto file = one.open(made->attr.ino, read_only);
        const bool kept = file->keep_cache;
        CHECK(one.read(file->handle, 0, 10'000).is_ok());
        CHECK(one.close(file->handle).is_ok());
        return kept;
    };
    CHECK_FALSE(look());  // it was written since the kernel has read it
    CHECK(look());        // under the lease that lingers
    cluster.run_for(kSecond);
    CHECK(look());  // under another one
    auto write = [&](TestClient& client, uint32_t flags) {
        const auto file = client.open(made->attr.ino, flags);
        REQUIRE(client.write(file->handle, 0, pattern(4, 100)).is_ok());
        REQUIRE(client.close(file->handle).is_ok());
        cluster.run_for(kSecond);
    };
    write(two, 2);
    CHECK_FALSE(look());
    CHECK(look());
    write(one, 1);  // past the pages
    CHECK_FALSE(look());
    CHECK(look());
    const auto changed = two.open(made->attr.ino);
    REQUIRE(two.write(changed->handle, 0, pattern(2, 100)).is_ok());
    CHECK_FALSE(look());
    CHECK(look());  // the writer is idle
    REQUIRE(two.write(changed->handle, 0, pattern(5, 100)).is_ok());
    REQUIRE(two.close(changed->handle).is_ok());
    cluster.run_for(kSecond);
    CHECK_FALSE(look());
    CHECK(look());
    const auto own = one.open(made->attr.ino);
    REQUIRE(one.write(own->handle, 0, pattern(3, 100)).is_ok());
    CHECK_FALSE(look());
    REQUIRE(one.close(own->handle).is_ok());
    cluster.run_for(kSecond);
    CHECK(look());  // they were read after that write
}

TEST_CASE("old dirty data goes out by itself") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 100)).is_ok());
    cluster.run_for(kDirtyAgeMax + kSecond);
    CHECK(cluster.committed(file->attr.ino).size == 100);
    CHECK(client.vfs->status().dirty_bytes == 0);
}

TEST_CASE("paths, links and what is not allowed") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto dir = client.wait<Attr>(
        [&](Done<Attr> done) { client.vfs->mkdir({}, kRootInode, "d", 0755, done); });
    REQUIRE(client
                .wait<Attr>(
                    [&](Done<Attr> done) { client.vfs->symlink({}, kRootInode, "l", "d", done); })
                .is_ok());
    auto walked = client.wait<Attr>(
        [&](Done<Attr> done) { client.vfs->resolve_path({}, kRootInode, "/l", true, done); });
    CHECK(walked->ino == dir->ino);
    REQUIRE(client
                .wait<Attr>(
                    [&](Done<Attr> done) { client.vfs->symlink({}, kRootInode, "x", "x", done); })
                .is_ok());
    CHECK(client
              .wait<Attr>([&](Done<Attr> done) {
                  client.vfs->resolve_path({}, kRootInode, "x", true, done);
              })
              .code() == Errc::loop);
    CHECK(client.lookup(std::string(256, 'n')).code() == Errc::nametoolong);
    CHECK(client.create("l/x").code() == Errc::inval);
    CHECK(client.create("d", 2 | OpenMode::kExclusive).code() == Errc::exist);
    CHECK(client
              .status([&](StatusDone done) {
                  client.vfs->setxattr({}, kRootInode, "system.x", {}, 0, done);
              })
              .code() == Errc::opnotsupp);
    ClientOptions options;
    options.subdir = "/d";
    TestClient reader(cluster, 9, options);
    reader.start();
    CHECK(reader.vfs->root() == dir->ino);
}

}  // namespace
}  // namespace lumeofs::client_test
