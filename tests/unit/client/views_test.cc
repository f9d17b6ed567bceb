// SPDX-License-Identifier: Apache-2.0
// Snapshots, the trash and quotas as programs meet them, on more than one mount.
#include <sys/stat.h>

#include "client/base/idle_time.h"
#include "client/base/view_numbers.h"
#include "common/rpc/peer.h"
#include "common/wire/codec.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kMiB = 1 << 20;

struct Keeper : Namer {
    using Namer::Namer;

    Result<Attr> at(const std::string& path) {
        return wait<Attr>(
            [&](auto done) { vfs->resolve_path(caller, kRootInode, path, false, done); });
    }
    Result<Bytes> contents(const std::string& path) {
        LFS_ASSIGN(const Attr attr, at(path));
        LFS_ASSIGN(const Opened opened, open(attr.ino, 0));
        Result<Bytes> bytes = read(opened.handle, 0, attr.size + 1);
        REQUIRE(close(opened.handle).is_ok());
        return bytes;
    }
    void rule(InodeId ino, std::string_view name, std::string_view value) {
        REQUIRE(status([&](auto done) {
                    vfs->setxattr(caller, ino, std::string(name), as_view(value), 0, done);
                }).is_ok());
    }
    std::string sums(InodeId dir) {
        const auto text = wait<Bytes>(
            [&](auto done) { vfs->getxattr(caller, dir, std::string(kDirstatName), done); });
        return std::string(as_text(*text));
    }
    auto begin_snapshot(const std::string& dir, const std::string& name) {
        const InodeId snapshots = at(dir + "/.snap")->ino;
        return begin<Attr>([&](auto done) { vfs->mkdir(caller, snapshots, name, 0755, done); });
    }
    void snapshot(const std::string& dir, const std::string& name) {
        REQUIRE(mkdir(at(dir + "/.snap")->ino, name).is_ok());
    }
    std::string only_name_in(const std::string& path) {
        const auto dir =
            wait<HandleId>([&](auto done) { vfs->opendir(caller, at(path)->ino, done); });
        const auto page =
            wait<DirPage>([&](auto done) { vfs->readdir(caller, *dir, 2, 4096, done); });
        vfs->releasedir(*dir);
        REQUIRE(page->entries.size() == 1);
        return page->entries[0].name;
    }
    // Until a write is refused, or `most` are written. The result is their number.
    uint64_t append(HandleId file, uint64_t from, uint64_t most) {
        uint64_t mib = 0;
        for (Result<uint64_t> written = 0; mib < most; ++mib) {
            written = write(file, (from + mib) * kMiB, Bytes(kMiB, 1));
            if (written.code() == Errc::dquot) break;
            REQUIRE(written.is_ok());
        }
        return mib;
    }
};

TEST_CASE("snapshot: it has all that any mount has answered, and nothing of later") {
    Cluster c;
    Keeper a(c, 1), b(c, 2);
    const InodeId d = a.mkdir(kRootInode, "d")->ino;
    const InodeId sub = b.mkdir(d, "sub")->ino;
    const Opened own = *a.create_in(d, "own"), other = *b.create_in(sub, "other");
    REQUIRE(a.write(own.handle, 0, pattern(1, 100)).is_ok());
    REQUIRE(b.write(other.handle, 0, pattern(2, 100'000)).is_ok());
    a.snapshot("d", "x");
    REQUIRE(a.write(own.handle, 0, pattern(3, 200)).is_ok());
    REQUIRE(b.write(other.handle, 50, pattern(4, 100)).is_ok());
    REQUIRE(b.fsync(other.handle).is_ok());
    REQUIRE(a.unlink(d, "own").is_ok());
    for (Keeper* one : {&a, &b}) {
        CHECK(*one->contents("d/.snap/x/own") == pattern(1, 100));
        CHECK(*one->contents("d/.snap/x/sub/other") == pattern(2, 100'000));
        CHECK(*one->contents("d/sub/.snap/x/other") == pattern(2, 100'000));
    }
    Bytes live = pattern(2, 100'000);
    std::ranges::copy(pattern(4, 100), live.begin() + 50);
    CHECK(*a.contents("d/sub/other") == live);
    CHECK(a.at("d/.snap/x/sub/other")->ino == b.at("d/.snap/x/sub/other")->ino);
    CHECK(a.at("d/.snap/x/sub/other")->ino != other.attr.ino);  // [80]
    CHECK(a.at("d/.snap/x/sub")->ino != a.at("d/sub/.snap/x")->ino);
}

TEST_CASE("snapshot: nothing in it can be changed") {
    Cluster c;
    Keeper a(c, 1);
    const InodeId d = a.mkdir(kRootInode, "d")->ino;
    REQUIRE(a.file(d, "f", 10).is_ok());
    a.snapshot("d", "x");
    const InodeId x = a.at("d/.snap/x")->ino, f = a.at("d/.snap/x/f")->ino;
    CHECK(a.open(f, 2).code() == Errc::rofs);
    CHECK(a.truncate(f, 1).code() == Errc::rofs);
    CHECK(a.set_mode(f, 0600).code() == Errc::rofs);
    CHECK(a.create_in(x, "g").code() == Errc::rofs);
    CHECK(a.create_in(a.at("d/.snap")->ino, "g").code() == Errc::rofs);
    CHECK(a.unlink(x, "f").code() == Errc::rofs);
    CHECK(a.rename(x, "f", d, "g").code() == Errc::rofs);
    CHECK(a.rename(d, "f", x, "g").code() == Errc::rofs);
    CHECK(a.link(f, d, "g").code() == Errc::xdev);
    REQUIRE(a.unlink(d, "f").is_ok());
    CHECK(a.rmdir(kRootInode, "d").code() == Errc::notempty);  // not from memory either
}

TEST_CASE("snapshot: an open file of one that was removed is stale, and never shows later bytes") {
    Cluster c;
    Keeper a(c, 1), b(c, 2);
    const InodeId f = *a.file(kRootInode, "f", 100'000);
    a.snapshot("", "x");
    const Opened old = *b.open(b.at(".snap/x/f")->ino, 0);
    REQUIRE(a.rmdir(a.at(".snap")->ino, "x").is_ok());
    const Opened live = *a.open(f);
    REQUIRE(a.write(live.handle, 0, pattern(9, 100'000)).is_ok());
    REQUIRE(a.fsync(live.handle).is_ok());
    CHECK(b.read(old.handle, 0, 100).code() == Errc::stale);
    CHECK(b.at(".snap/x").code() == Errc::noent);
}

TEST_CASE("snapshot: an open file whose chunks have gone with it is stale, not zeros [89]") {
    Cluster c;
    Keeper a(c, 1), b(c, 2);
    REQUIRE(a.file(kRootInode, "f", 100'000).is_ok());
    a.snapshot("", "x");
    const Opened old = *b.open(b.at(".snap/x/f")->ino, 0);
    REQUIRE(a.unlink(kRootInode, "f").is_ok());
    REQUIRE(a.rmdir(a.at(".snap")->ino, "x").is_ok());
    c.run_for(kMinute);
    CHECK(b.read(old.handle, 0, 100).code() == Errc::stale);
}

TEST_CASE("snapshot: it is read at the primary, and elsewhere if that has damage [100]") {
    Cluster c;
    Keeper a(c, 1), b(c, 2);
    const InodeId f = a.written("f", pattern(1, 100'000));
    a.snapshot("", "x");
    const uint64_t primary = c.chunks(f).at(0).members.at(0);
    std::vector<std::pair<uint64_t, bool>> asked;
    c.network.inspect = [&](sim::ProcessId from, sim::ProcessId to, Frame& frame) {
        if (from == primary && frame.payload.size() > 0)
            frame.payload = Buffer::copy_of(Bytes(frame.payload.size(), 7));
        if (frame.kind == FrameKind::request &&
            frame.method == static_cast<uint16_t>(Method::read_chunk))
            asked.emplace_back(to, wire::decode<wire::ReadChunk>(frame.body)->settled);
        return sim::Fate();
    };
    const Result<Bytes> read = b.contents(".snap/x/f");
    CHECK((read && *read == pattern(1, 100'000)));
    CHECK((asked.at(0) == std::pair(primary, true)));
}

TEST_CASE("snapshot: a file that moves in at the same time is in it with its data, or not [79]") {
    std::set<bool> outcomes;
    for (Nanos later = -2 * kMillisecond; later < 4 * kMillisecond; later += kMillisecond / 4) {
        CAPTURE(later);
        Cluster c(1, 3);
        Keeper a(c, 1), writer(c, 2), mover(c, 3);
        const InodeId d = a.mkdir(kRootInode, "d")->ino, x = a.mkdir(kRootInode, "x")->ino;
        const InodeId sub = a.mkdir(x, "sub")->ino, snapshots = a.at("d/.snap")->ino;
        const Opened f = *writer.create_in(sub, "f");
        REQUIRE(writer.write(f.handle, 0, pattern(1, 100'000)).is_ok());
        REQUIRE(writer.fsync(f.handle).is_ok());
        c.run_for(10 * kSecond);  // the directories are nobody's
        REQUIRE(writer.write(f.handle, 0, pattern(2, 100'000)).is_ok());
        int answers = 0;
        const auto count = [&answers](const auto& answer) { answers += answer.is_ok() ? 1 : 0; };
        a.loop.after(2 * kMillisecond + later,
                     [&] { a.vfs->mkdir({}, snapshots, "s", 0755, count); });
        mover.loop.after(2 * kMillisecond,
                         [&] { mover.vfs->rename({}, x, "sub", d, "sub", 0, count); });
        REQUIRE(c.run_until([&] { return answers == 2; }));
        REQUIRE(writer.write(f.handle, 0, pattern(3, 100'000)).is_ok());
        REQUIRE(writer.fsync(f.handle).is_ok());
        const Result<Bytes> kept = a.contents("d/.snap/s/sub/f");
        CHECK((kept ? *kept == pattern(2, 100'000) : kept.code() == Errc::noent));
        outcomes.insert(kept.is_ok());
    }
    CHECK(outcomes.size() == 2);
}

TEST_CASE("snapshot: a mount that stands still holds it up, but no other writer") {
    Cluster c;
    Keeper a(c, 1), b(c, 2), still(c, 3);
    const Opened stuck = *still.create("stuck"), busy = *b.create("busy");
    REQUIRE(still.write(stuck.handle, 0, pattern(1, 10)).is_ok());
    REQUIRE(still.fsync(stuck.handle).is_ok());
    REQUIRE(a.at(".snap").is_ok());
    still.cut_off();
    const auto taken = a.begin_snapshot("", "x");
    const Nanos began = c.now();
    c.run_for(kSecond);
    REQUIRE(b.write(busy.handle, 0, pattern(2, 10)).is_ok());
    REQUIRE(b.fsync(busy.handle).is_ok());
    CHECK(c.now() - began < 2 * kSecond);
    CHECK(!taken->has_value());
    REQUIRE(c.run_until([&] { return taken->has_value(); }));
    CHECK(*a.contents(".snap/x/stuck") == pattern(1, 10));
}

TEST_CASE("roles: a mount may ask for the status, and for nothing that is not its own") {
    Cluster c;
    Keeper a(c, 1);
    const auto ask = [&](Method method, const char* path) {
        wire::AdminRequestT question;
        question.method = "GET";
        question.path = path;
        const auto link = a.wait<std::shared_ptr<Link>>([&](auto done) {
            a.transport->connect(c.metads()[0], Hello(), c.now() + kSecond, done);
        });
        const auto peer = RpcPeer::create(a.loop, *link, {});
        const Bytes body = wire::encode<wire::AdminRequest>(question);
        return a
            .status([&](auto done) {
                peer->call(
                    static_cast<uint16_t>(method), body, {}, kMinute, [done](const auto& reply) {
                        const auto head = wire::decode<wire::AdminReply>(reply.body);
                        done(head && head->status == 403 ? Status(Errc::perm) : reply.status);
                    });
            })
            .code();
    };
    CHECK(ask(Method::admin, "/cluster/status") == Errc::ok);
    CHECK(ask(Method::admin, "/sessions") == Errc::perm);
    CHECK(ask(Method::node, "") == Errc::perm);
    CHECK(ask(Method::snapshot_piece, "") == Errc::perm);
}

TEST_CASE("views: a number goes a while after the kernel and the name cache have forgotten it") {
    Cluster c;
    Keeper a(c, 1);
    REQUIRE(a.file(kRootInode, "f").is_ok());
    a.snapshot("", "x");
    const InodeId f = a.at(".snap/x/f")->ino;
    a.vfs->kernel_counts(f, 2);
    a.vfs->kernel_counts(f, -1);
    c.run_for(3 * kMinute);
    CHECK(a.getattr(f).is_ok());
    a.vfs->kernel_counts(f, -1);
    c.run_for(kIdleTimeMin + 4 * kMinute);
    CHECK(a.getattr(f).code() == Errc::stale);
    CHECK(a.at(".snap/x/f")->ino == f);
}

TEST_CASE("trash: a removal from memory goes there; a rename restores, a removal purges") {
    Cluster c;
    Keeper a(c, 1), b(c, 2);
    const InodeId d = a.mkdir(kRootInode, "d")->ino;
    a.rule(d, kTrashName, "1d");
    const InodeId f = *a.file(d, "f", 100'000);
    c.run_for(2 * kMinute);
    for (const bool restores : {true, false}) {
        REQUIRE(a.unlink(d, "f").is_ok());
        const std::string hour = ".lumeofs/trash/" + a.only_name_in(".lumeofs/trash");
        const std::string name = a.only_name_in(hour);
        CHECK(name == f.to_string() + ".f");
        c.run_for(5 * kSecond);  // it may have been an orphan for a moment
        CHECK(b.open(f).code() == Errc::stale);
        CHECK(*b.contents(hour + "/" + name) == pattern(100'000, 100'000));
        const InodeId from = b.at(hour)->ino;
        REQUIRE((restores ? b.rename(from, name, d, "f") : b.unlink(from, name)).is_ok());
        CHECK(a.contents("d/f").is_ok() == restores);
        CHECK(a.at(hour).code() == Errc::noent);
    }
}

TEST_CASE("quota: one mount never passes it, whatever was written before it was set") {
    Cluster c;
    Keeper a(c, 1), admin(c, 2);
    const InodeId d = a.mkdir(kRootInode, "d")->ino;
    const Opened f = *a.create_in(d, "f"), g = *a.create_in(d, "g");
    REQUIRE(a.append(f.handle, 0, 3) == 3);
    admin.rule(d, kQuotaBytesName, "10M");
    admin.rule(d, kQuotaInodesName, "3");
    CHECK(a.append(g.handle, 0, 4) == 4);
    CHECK(a.append(f.handle, 3, 9) == 3);
    CHECK(a.punch(g.handle, 0, 0, 5 * kMiB).code() == Errc::dquot);
    CHECK(a.write(g.handle, 0, Bytes(kMiB, 2)).is_ok());  // it does not grow
    CHECK(a.fsync(f.handle).is_ok());
    CHECK(a.file(d, "third").is_ok());
    CHECK(a.file(d, "fourth").code() == Errc::dquot);
    CHECK(a.sums(d) == "files=3 dirs=0 bytes=10485760");
    REQUIRE(admin.truncate(g.attr.ino, 2 * kMiB).is_ok());
    CHECK(a.append(f.handle, 6, 9) == 2);
}

TEST_CASE("quota: a writer whose tree is moved below one learns of it") {
    Cluster c;
    Keeper a(c, 1), admin(c, 2);
    const InodeId q = admin.mkdir(kRootInode, "q")->ino;
    admin.rule(q, kQuotaBytesName, "5M");
    const InodeId sub = a.mkdir(a.mkdir(kRootInode, "d")->ino, "sub")->ino;
    const Opened f = *a.create_in(sub, "f");
    REQUIRE(a.append(f.handle, 0, 6) == 6);
    CHECK(admin.rename(kRootInode, "d", q, "d").code() == Errc::dquot);
    REQUIRE(a.truncate(f.attr.ino, 2 * kMiB).is_ok());
    REQUIRE(admin.rename(kRootInode, "d", q, "d").is_ok());
    CHECK(a.append(f.handle, 2, 9) == 3);
}

TEST_CASE("quota: a writer whose file comes below one by a link learns of it") {
    Cluster c;
    Keeper a(c, 1);
    const InodeId q = a.mkdir(kRootInode, "q")->ino;
    a.rule(q, kQuotaBytesName, "5M");
    const Opened f = *a.create_in(kRootInode, "f");
    REQUIRE(a.link(f.attr.ino, q, "f").is_ok());
    REQUIRE(a.unlink(kRootInode, "f").is_ok());
    REQUIRE(a.sync_all().is_ok());
    REQUIRE(a.append(f.handle, 0, 1) == 1);
    REQUIRE(a.fsync(f.handle).is_ok());
    CHECK(a.append(f.handle, 1, 9) == 4);
}

}  // namespace
}  // namespace lumeofs::client_test
