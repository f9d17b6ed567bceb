// SPDX-License-Identifier: Apache-2.0
// Changes of names from memory: what they cost, what others see, and what a loss leaves.
#include <sys/stat.h>

#include "client/rpc/convert.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

auto fields_of(const Attr& attr) {
    return std::tuple(attr.mode,
                      attr.nlink,
                      attr.uid,
                      attr.gid,
                      attr.size,
                      attr.allocated,
                      attr.atime.bits(),
                      attr.mtime.bits(),
                      attr.ctime_ns,
                      attr.btime_ns,
                      attr.version);
}

// One of all kinds of changes, with few names so that many of them fail.
Errc change_at_random(Namer& namer, const std::array<InodeId, 2>& dirs, Prng random) {
    const InodeId dir = dirs[random.below(2)], to = dirs[random.below(2)];
    const std::string name = std::to_string(random.below(4)),
                      other = std::to_string(random.below(4));
    namer.caller.umask = static_cast<uint32_t>(random.below(01000));
    namer.caller.gid = static_cast<uint32_t>(random.below(3));
    const Result<Attr> there = namer.find(dir, name);
    SetAttrs attrs;
    if (random.chance(1, 2)) attrs.mode = static_cast<uint32_t>(random.below(010000));
    if (random.chance(1, 2)) attrs.gid = static_cast<uint32_t>(random.below(3));
    attrs.mtime_now = random.chance(1, 2);
    switch (random.below(9)) {
        case 0: return namer.mkdir(dir, name).code();
        case 1: return namer.file(dir, name, random.below(2) * random.below(6'000)).code();
        case 2: return namer.unlink(dir, name).code();
        case 3: return namer.rmdir(dir, name).code();
        case 4: return there ? namer.link(there->ino, to, other).code() : Errc::noent;
        case 5: return there ? namer.set(there->ino, attrs).code() : Errc::noent;
        case 6: {
            const Bytes value(random.below(2) * random.below(60'000));
            return there ? namer.set_xattr(there->ino, "user." + other, value).code() : Errc::noent;
        }
        default: return namer.rename(dir, name, to, other).code();
    }
}

}  // namespace

TEST_CASE("a thousand small files take thirty messages at most") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const uint64_t before = cluster.traffic.to_metads();
    const InodeId dir = namer.mkdir(kRootInode, "d")->ino;
    InodeId last;
    for (int i = 0; i < 1'000; ++i) {
        last = *namer.file(dir, std::to_string(i), 4'096);
        cluster.run_for(100 * kMicrosecond);
    }
    cluster.run_for(10 * kSecond);
    CHECK(cluster.traffic.to_metads() - before <= 30);
    CHECK(cluster.inline_data(last) == pattern(4'096, 4'096));
    CHECK_FALSE(cluster.is_open(last));
    CHECK_FALSE(cluster.has_lease(namer.vfs->status().session, dir));
}

TEST_CASE("a stream of changes shares commits, and no change waits for more than 40 ms") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const InodeId dir = namer.mkdir(kRootInode, "d")->ino;
    REQUIRE(namer.mkdir(dir, "first").is_ok());
    cluster.run_for(50 * kMillisecond);
    const uint64_t before = cluster.traffic.to_metads();
    uint64_t most_logged = 0;
    for (int i = 0; i < 1'000; ++i) {
        REQUIRE(namer.mkdir(dir, std::to_string(i)).is_ok());
        cluster.run_for(kMillisecond);
        most_logged = std::max(most_logged, namer.vfs->status().changes_logged);
    }
    CHECK(cluster.traffic.to_metads() - before <= 50);
    CHECK(most_logged <= 40);
}

TEST_CASE("a call that needs the write-back of a closed file does not wait for the batch timer") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const InodeId dir = namer.mkdir(kRootInode, "d")->ino;
    Nanos longest = 0;
    for (int i = 0; i < 90; ++i) {
        const InodeId file = *namer.file(dir, std::to_string(i), 8'192);
        const Nanos began = cluster.now();
        if (i % 3 == 0) {
            REQUIRE(namer.truncate(file, 100).is_ok());
        } else {
            const HandleId handle = namer.open(file)->handle;
            cluster.run_for(i * 100 * kMicrosecond);  // to meet each stage of the write-back
            REQUIRE((i % 3 == 1 ? namer.write(handle, 8'192, pattern(1, 1)).is_ok()
                                : namer.read(handle, 0, 8'192).is_ok()));
            REQUIRE(namer.close(handle).is_ok());
        }
        longest =
            std::max(longest, cluster.now() - began - (i % 3 == 0 ? 0 : i * 100 * kMicrosecond));
    }
    CHECK(longest < 10 * kMillisecond);
}

TEST_CASE("changes from memory end as the leader's do, and leave the attributes that were shown") {
    Cluster cluster;
    Namer quick(cluster, 1), slow(cluster, 2, false);
    const std::array quicks{quick.mkdir(kRootInode, "a")->ino, quick.mkdir(kRootInode, "b")->ino};
    const std::array slows{slow.mkdir(kRootInode, "c")->ino, slow.mkdir(kRootInode, "d")->ino};
    REQUIRE(quick.set_mode(quicks[1], 02755, 9).is_ok());
    REQUIRE(slow.set_mode(slows[1], 02755, 9).is_ok());
    int from_memory = 0;
    for (uint64_t step = 0; step < 2'000; ++step) {
        CAPTURE(step);
        const Errc expected = change_at_random(slow, slows, Prng(step));
        const Nanos began = cluster.now();
        REQUIRE(change_at_random(quick, quicks, Prng(step)) == expected);
        from_memory += expected == Errc::ok && cluster.now() == began;
        if (step % 7 != 0) continue;
        std::vector<Attr> shown{*quick.getattr(quicks[0]), *quick.getattr(quicks[1])};
        for (size_t i = 0; i < 8; ++i) {
            const auto ours = quick.find(quicks[i % 2], std::to_string(i / 2));
            const auto theirs = slow.find(slows[i % 2], std::to_string(i / 2));
            REQUIRE(ours.code() == theirs.code());
            if (!ours) continue;
            REQUIRE(std::tuple(ours->mode, ours->nlink, ours->gid, ours->size) ==
                    std::tuple(theirs->mode, theirs->nlink, theirs->gid, theirs->size));
            if (quick.vfs->status().open_inodes == 0 || ours->size == 0) shown.push_back(*ours);
        }
        REQUIRE(quick.sync_all().is_ok());
        for (const Attr& attr : shown)
            REQUIRE(fields_of(attr) == fields_of(to_attr(cluster.committed(attr.ino))));
    }
    CHECK(from_memory > 300);
    CHECK(quick.vfs->status().changes_lost == 0);
}

TEST_CASE("another mount sees what is only in the log") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    const InodeId top = one.mkdir(kRootInode, "top")->ino, dir = one.mkdir(top, "d")->ino;
    REQUIRE(one.sync(dir).is_ok());

    SUBCASE("by its name") {
        const InodeId file = *one.file(dir, "f", 100);
        REQUIRE(one.logged() > 0);
        CHECK(other.find(dir, "f")->ino == file);
        CHECK(other.find(dir, "f")->size == 100);
    }
    SUBCASE("by its number") {
        const InodeId file = *one.file(dir, "f");
        cluster.run_for(kSecond);
        REQUIRE(one.set_mode(file, 0400).is_ok());
        REQUIRE(one.logged() > 0);
        CHECK(other.getattr(file)->mode == (S_IFREG | 0400));
    }
    SUBCASE("from below") {
        REQUIRE(other.getattr(dir).is_ok());
        REQUIRE(one.mkdir(top, "e").is_ok());
        REQUIRE(one.logged() > 0);
        CHECK(other.find(dir, "..")->nlink == 4);
    }
    SUBCASE("when it removes the directory") {
        REQUIRE(one.file(dir, "f").is_ok());
        REQUIRE(one.logged() > 0);
        CHECK(other.rmdir(top, "d").code() == Errc::notempty);
    }
    SUBCASE("at a name in another directory") {
        const InodeId file = *one.file(dir, "f"), far = other.mkdir(kRootInode, "far")->ino;
        REQUIRE(one.link(file, far, "g").is_ok());
        REQUIRE(one.link(file, dir, "h").is_ok());
        cluster.run_for(10 * kSecond);
        REQUIRE(one.unlink(dir, "h").is_ok());
        const auto listing =
            other.wait<HandleId>([&](auto done) { other.vfs->opendir({}, far, done); });
        const auto page = other.wait<DirPage>(
            [&](auto done) { other.vfs->readdirplus({}, *listing, 0, 4'096, done); });
        CHECK(page->entries.back().attr->nlink == 2);
    }
    CHECK(one.vfs->status().changes_lost == 0);
}

TEST_CASE("a file that is removed in the log stays while it is open") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const Opened file = *namer.create_in(kRootInode, "t");
    REQUIRE(namer.unlink(kRootInode, "t").is_ok());
    REQUIRE(namer.logged() == 2);
    REQUIRE(namer.write(file.handle, 0, pattern(1, 100'000)).is_ok());
    cluster.run_for(10 * kSecond);
    CHECK(namer.fsync(file.handle).is_ok());
    CHECK(*namer.read(file.handle, 0, 100'000) == pattern(1, 100'000));
    CHECK(namer.getattr(file.attr.ino)->nlink == 0);
}

TEST_CASE("a tree that another session has made is removed from memory") {
    Cluster cluster;
    InodeId dir;
    {
        Namer maker(cluster, 1);
        dir = maker.mkdir(kRootInode, "d")->ino;
        for (int i = 0; i < 1'000; ++i) REQUIRE(maker.file(dir, std::to_string(i)).is_ok());
        REQUIRE(maker.status([&](auto done) { maker.vfs->stop(kMinute, done); }).is_ok());
    }
    Namer namer(cluster, 2);
    const uint64_t before = cluster.traffic.to_metads();
    REQUIRE(namer.find(kRootInode, "d").is_ok());
    for (int i = 0; i < 1'000; ++i) {
        REQUIRE(namer.unlink(dir, std::to_string(i)).is_ok());
        cluster.run_for(50 * kMicrosecond);
    }
    REQUIRE(namer.rmdir(kRootInode, "d").is_ok());
    REQUIRE(namer.sync(kRootInode).is_ok());
    CHECK(cluster.traffic.to_metads() - before <= 30);
    CHECK(namer.names().empty());
}

TEST_CASE("a directory is listed from memory until anything of it changes") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    const InodeId dir = one.mkdir(kRootInode, "d")->ino;
    for (int i = 0; i < 1'000; ++i) REQUIRE(one.file(dir, std::to_string(i), 1).is_ok());
    cluster.run_for(20 * kSecond);
    auto names = one.list(dir);
    REQUIRE(names.size() == 1'000);
    const Nanos began = cluster.now();
    CHECK(one.list(dir) == names);
    CHECK(cluster.now() == began);

    SUBCASE("in the log") {
        REQUIRE(one.rename(dir, "7", dir, "seven").is_ok());
        REQUIRE(one.logged() > 0);
        names["seven"] = names.extract("7").mapped();
    }
    SUBCASE("by another mount") {
        REQUIRE(other.unlink(dir, "7").is_ok());
        REQUIRE(one.getattr(dir).is_ok());
        names.erase("7");
    }
    SUBCASE("a file in it") {
        REQUIRE(other.truncate(other.find(dir, "7")->ino, 70).is_ok());
        names["7"] = 70;
    }
    CHECK(one.list(dir) == names);
}

TEST_CASE("the removal of a tree asks one question for each directory") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const InodeId top = namer.mkdir(kRootInode, "top")->ino;
    std::vector<InodeId> dirs;
    for (int i = 0; i < 100; ++i) dirs.push_back(namer.mkdir(top, std::to_string(i))->ino);
    for (InodeId dir : dirs) REQUIRE(namer.file(dir, "f").is_ok());
    cluster.run_for(20 * kSecond);
    const uint64_t before = cluster.traffic.to_metads();
    for (size_t i = 0; i < dirs.size(); ++i) {
        for (int look = 0; look < 2; ++look) REQUIRE(namer.list(dirs[i]).size() == 1);  // as rm(1)
        REQUIRE(namer.unlink(dirs[i], "f").is_ok());
        REQUIRE(namer.rmdir(top, std::to_string(i)).is_ok());
    }
    CHECK(cluster.traffic.to_metads() - before <= 130);
}

TEST_CASE("the close of a large file waits for nothing, nor does a chmod after it") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    const InodeId dir = one.mkdir(kRootInode, "d")->ino;
    const Opened file = *one.create_in(dir, "large");
    const Bytes bytes = pattern(1, 3'000'000);
    REQUIRE(one.write(file.handle, 0, bytes).is_ok());
    const Nanos began = cluster.now();
    REQUIRE(one.close(file.handle).is_ok());
    CHECK(one.set_mode(file.attr.ino, 0400)->mode == (S_IFREG | 0400));
    CHECK(cluster.now() == began);
    CHECK(other.find(dir, "large")->mode == (S_IFREG | 0400));
    CHECK(*other.read(other.open(file.attr.ino, 0)->handle, 0, bytes.size()) == bytes);
}

TEST_CASE("a chmod between a close and the kernel's word of it is covered by any fsync") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const Opened file = *namer.create_in(kRootInode, "f");
    REQUIRE(namer.write(file.handle, 0, pattern(1, 100)).is_ok());
    const auto close = [&](auto done) { namer.vfs->close_descriptor({}, file.handle, 1, done); };
    REQUIRE(namer.status(close).is_ok());
    REQUIRE(namer.set_mode(file.attr.ino, 0400).is_ok());
    REQUIRE(namer.sync(kRootInode).is_ok());
    CHECK(cluster.committed(file.attr.ino).mode == (S_IFREG | 0400));
}

TEST_CASE("the ctime of a chmod behind unwritten data is the one that stays") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const InodeId file = *namer.file(kRootInode, "f", 100);
    const Attr shown = *namer.set_mode(file, 0400);
    REQUIRE(namer.sync_all().is_ok());
    CHECK(cluster.committed(file).ctime_ns == shown.ctime_ns);
}

TEST_CASE("extended attributes of a new file are set from memory, while there is surely room") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    const InodeId dir = one.mkdir(kRootInode, "d")->ino, file = *one.file(dir, "f", 100);
    const Nanos began = cluster.now();
    REQUIRE(one.set_xattr(file, "user.a", pattern(1, 30'000)).is_ok());
    CHECK(cluster.now() == began);
    SUBCASE("another mount sees them") {
        REQUIRE(other.find(dir, "f").is_ok());
        const auto get = [&](auto done) { other.vfs->getxattr({}, file, "user.a", done); };
        CHECK(*other.wait<Bytes>(get) == pattern(1, 30'000));
    }
    SUBCASE("the leader tells when the room is used up") {
        REQUIRE(one.set_xattr(file, "user.b", Bytes(35'000)).is_ok());
        CHECK(one.set_xattr(file, "user.c", Bytes(2'000)).code() == Errc::nospc);
    }
    CHECK(one.sync_all().is_ok());
}

TEST_CASE("an exchange of names waits for the data of both files") {
    Cluster cluster;
    Namer namer(cluster, 1);
    REQUIRE(namer.file(kRootInode, "good", 100).is_ok());
    const Opened file = *namer.create_in(kRootInode, "new");
    REQUIRE(namer.write(file.handle, 0, pattern(1, 100'000)).is_ok());
    const auto exchange = [&](auto done) {
        namer.vfs->rename({}, kRootInode, "good", kRootInode, "new", wire::kRenameExchange, done);
    };
    REQUIRE(namer.status(exchange).is_ok());
    CHECK(cluster.committed(file.attr.ino).size == 100'000);
}

TEST_CASE("two mounts in one directory ask hardly more than with dirsync") {
    const auto messages = [](bool defers) {
        Cluster cluster;
        Namer one(cluster, 1, defers), other(cluster, 2, defers);
        const uint64_t before = cluster.traffic.to_metads();
        for (int i = 0; i < 1'000; ++i) {
            REQUIRE((i % 2 == 0 ? one : other).mkdir(kRootInode, std::to_string(i)).is_ok());
            cluster.run_for(10 * kMillisecond);
        }
        return cluster.traffic.to_metads() - before;
    };
    CHECK(messages(true) <= messages(false) * 104 / 100);
}

TEST_CASE("renames into a directory do not keep its recall waiting") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    one.vfs->set_kernel_caches(
        {[](InodeId) {},
         [&](InodeId, const auto&, const Task& done) { one.loop.after(20 * kMillisecond, done); }});
    const InodeId from = one.mkdir(kRootInode, "tmp")->ino, to = one.mkdir(kRootInode, "new")->ino;
    const auto deliver = [&](int mail) {
        REQUIRE(one.file(from, "mail").is_ok());
        REQUIRE(one.rename(from, "mail", to, std::to_string(mail)).is_ok());
        cluster.run_for(5 * kMillisecond);
    };
    deliver(0);
    const auto made = begin<Attr>([&](auto done) { other.vfs->mkdir({}, to, "d", 0755, done); });
    for (int mail = 1; mail < 240; ++mail) deliver(mail);
    CHECK(made->has_value());
}

TEST_CASE("the directories of a mount that has gone silent cost one wait, not one each") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    std::vector<InodeId> dirs;
    const InodeId top = one.mkdir(kRootInode, "top")->ino;
    for (int i = 0; i < 50; ++i) dirs.push_back(one.mkdir(top, std::to_string(i))->ino);
    REQUIRE(one.logged() > 0);
    REQUIRE(one.sync(kRootInode).is_ok());
    one.cut_off();
    REQUIRE(other.find(top, "0").is_ok());
    const Nanos began = cluster.world.now();
    for (InodeId dir : dirs) CHECK(other.find(dir, "none").code() == Errc::noent);
    CHECK(cluster.world.now() - began < kSecond);
}

TEST_CASE("the log outlives a leader") {
    Cluster cluster(1, 3);
    Namer one(cluster, 1), other(cluster, 2);
    const InodeId dir = one.mkdir(kRootInode, "d")->ino;
    bool answered = false;
    SUBCASE("before its batch leaves") {}
    SUBCASE("with a batch whose answer is lost") { answered = true; }
    const InodeId sub = one.mkdir(dir, "sub")->ino, file = *one.file(sub, "f", 10'000);
    cluster.traffic.swallow = [](const wire::MutationT&) { return true; };
    if (answered) cluster.run_for(20 * kMillisecond);
    cluster.traffic.swallow = nullptr;
    REQUIRE(one.logged() > 0);
    cluster.change_leader();
    CHECK(other.find(dir, "sub")->ino == sub);
    CHECK(other.find(sub, "f")->ino == file);
    CHECK(*other.read(other.open(file, 0)->handle, 0, 10'000) == pattern(10'000, 10'000));
    CHECK(one.sync_all().is_ok());
    CHECK(one.vfs->status().sessions_lost == 0);
}

TEST_CASE("a log without its session leaves a prefix, and fsync says so once") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    const InodeId kept = one.mkdir(kRootInode, "kept")->ino,
                  lost = one.mkdir(kRootInode, "lost")->ino;
    REQUIRE(one.sync(kRootInode).is_ok());
    REQUIRE(one.mkdir(kept, "before").is_ok());
    cluster.run_for(100 * kMillisecond);
    const Opened file = *one.create_in(lost, "f");
    REQUIRE(one.mkdir(kept, "after").is_ok());
    one.lose_session();
    cluster.run_for(10 * kSecond);
    for (Namer* mount : {&other, &one}) {
        CHECK(mount->find(kept, "before").is_ok());
        CHECK(mount->find(lost, "f").code() == Errc::noent);
        CHECK(mount->find(kept, "after").code() == Errc::noent);
    }
    CHECK(one.vfs->status().changes_lost == 2);
    CHECK_FALSE(one.fsync(file.handle).is_ok());
    CHECK(one.sync(kept).code() == Errc::io);
    CHECK(one.sync(kept).is_ok());
    CHECK(one.mkdir(lost, "again").is_ok());
}

TEST_CASE("a thread whose changes were lost hears so at its next fsync, whatever it syncs") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const InodeId lost = namer.mkdir(kRootInode, "lost")->ino;
    REQUIRE(namer.sync(kRootInode).is_ok());
    namer.caller.pid = 7;
    REQUIRE(namer.mkdir(lost, "d").is_ok());
    namer.lose_session();
    cluster.run_for(10 * kSecond);
    const Opened marker = *namer.create_in(kRootInode, "marker");
    namer.caller.pid = 8;
    CHECK(namer.sync_all().code() == Errc::io);
    CHECK(namer.fsync(marker.handle).is_ok());
    namer.caller.pid = 7;
    CHECK(namer.fsync(marker.handle).code() == Errc::io);
    CHECK(namer.fsync(marker.handle).is_ok());
    CHECK(namer.sync(lost).code() == Errc::io);
}

TEST_CASE("a close that did not wait has its failure told by the next use of the file") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const InodeId good = *namer.file(kRootInode, "good", 100);
    const Opened file = *namer.create("new", 2 | OpenMode::kAppend);
    REQUIRE(namer.fsync(file.handle).is_ok());
    REQUIRE(namer.write(file.handle, 0, pattern(1, 100'000)).is_ok());
    namer.cut_off();
    REQUIRE(namer.close(file.handle).is_ok());
    namer.lose_session();

    SUBCASE("an open") {
        cluster.run_for(10 * kSecond);
        CHECK(namer.open(file.attr.ino).code() == Errc::io);
    }
    SUBCASE("a sync of the mount, and a reader, leave the error to the others") {
        CHECK(namer.sync_all().code() == Errc::io);
        CHECK(namer.sync_all().is_ok());
        namer.caller.author.uid = ++namer.caller.uid;
        CHECK(namer.sync_all().code() == Errc::io);
        CHECK(namer.open(file.attr.ino, 0).code() == Errc::io);
        const Opened again = *namer.open(file.attr.ino);
        CHECK(namer.fsync(again.handle).code() == Errc::io);
        CHECK(namer.fsync(again.handle).is_ok());
        CHECK(namer.rename(kRootInode, "new", kRootInode, "good").code() == Errc::io);
    }
    SUBCASE("an unmount") {
        cluster.run_for(10 * kSecond);
        CHECK(namer.status([&](auto done) { namer.vfs->stop(kSecond, done); }).code() == Errc::io);
        return;
    }
    SUBCASE("a rename over another file") {
        CHECK(namer.rename(kRootInode, "new", kRootInode, "good").code() == Errc::io);
        CHECK(namer.open(file.attr.ino).code() == Errc::io);
    }
    CHECK(namer.lookup("good")->ino == good);
    CHECK(namer.open(file.attr.ino).is_ok());
}

TEST_CASE("a sync of the mount tells of lost data of a file that is still open") {
    Cluster cluster;
    Namer namer(cluster, 1);
    const Opened file = *namer.create_in(kRootInode, "open");
    REQUIRE(namer.fsync(file.handle).is_ok());
    REQUIRE(namer.write(file.handle, 0, pattern(1, 100'000)).is_ok());
    namer.lose_session();
    cluster.run_for(10 * kSecond);
    CHECK(namer.sync_all().code() == Errc::io);
}

TEST_CASE("a file whose data is lost does not replace another one") {
    Cluster cluster;
    Namer one(cluster, 1), other(cluster, 2);
    const InodeId dir = one.mkdir(kRootInode, "d")->ino, good = *one.file(dir, "good", 100);
    bool logged = true;
    SUBCASE("from memory") {}
    SUBCASE("at the leader") { logged = false; }
    const Opened file = *one.create_in(dir, "new");
    REQUIRE(one.sync(dir).is_ok());
    REQUIRE(one.write(file.handle, 0, pattern(1, 100)).is_ok());
    REQUIRE((logged ? one.close(file.handle) : one.flush(file.handle)).is_ok());
    if (!logged) REQUIRE(other.mkdir(dir, "revokes the lease").is_ok());
    one.cut_off();
    std::optional<Status> renamed;
    one.vfs->rename(
        {}, dir, "new", dir, "good", 0, [&](const Status& status) { renamed = status; });
    REQUIRE(other.truncate(file.attr.ino, 1).is_ok());
    one.join_again();
    REQUIRE(one.turn([&] { return renamed.has_value(); }));
    CHECK(renamed->is_ok() == logged);
    CHECK(one.sync(dir).code() == (logged ? Errc::io : Errc::ok));
    CHECK(other.find(dir, "good")->ino == good);
}

TEST_CASE("a symbolic link that was just replaced can still be read") {
    Cluster cluster;
    Namer namer(cluster, 1, false);
    const auto make = [&](const char* name) {
        return namer.wait<Attr>(
            [&](auto done) { namer.vfs->symlink({}, kRootInode, name, "to", done); });
    };
    const InodeId old = make("current")->ino;
    REQUIRE(make("next").is_ok());
    REQUIRE(namer.rename(kRootInode, "next", kRootInode, "current").is_ok());
    CHECK(namer.wait<std::string>([&](auto done) { namer.vfs->readlink({}, old, done); }).is_ok());
}

TEST_CASE("where room is short, everything waits for its answer") {
    Cluster cluster;
    Namer namer(cluster, 1);
    cluster.fill_chunkds();
    cluster.run_for(10 * kSecond);
    const Opened file = *namer.create_in(kRootInode, "f");
    CHECK(namer.logged() == 0);
    CHECK(namer.write(file.handle, 0, pattern(1, 100'000)).code() == Errc::nospc);
    CHECK(namer.flush(file.handle).code() == Errc::nospc);
}

}  // namespace lumeofs::client_test
