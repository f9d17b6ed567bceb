// SPDX-License-Identifier: Apache-2.0
// Requests for cold and warm names, and the read leases that they leave at the leader.
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

using namespace lumeofs;
using namespace lumeofs::client_test;

namespace {

struct ColdNames {
    Cluster c;
    Namer writer{c, 1, default_mount()};
    InodeId top = writer.mkdir(kRootInode, "top")->ino;

    // Creates the symbolic links 0, 1 and so on.
    void fill(InodeId dir, int count) {
        for (int i = 0; i < count; ++i) {
            const std::string name = std::to_string(i);
            REQUIRE(writer
                        .wait<Attr>([&](auto done) {
                            writer.vfs->symlink(writer.caller, dir, name, "to " + name, done);
                        })
                        .is_ok());
        }
    }
    void settle() { c.run_for(7 * kSecond); }  // until no directory is private
    metad::ReadLeases& leases() { return c.leading().service().leader()->clients.readers; }
    bool is_leased(const Namer& mount, InodeId ino) {
        return leases().has(SessionId{mount.vfs->status().session}, ino);
    }
    uint64_t queries_of(const Task& work) {
        const uint64_t before = c.traffic.queries;
        work();
        return c.traffic.queries - before;
    }
    static void follow_all(Namer& mount, InodeId dir, int count, int stride = 1) {
        for (int i = 0; i < count; ++i) {
            const std::string name = std::to_string(i * stride % count);
            const InodeId link = mount.find(dir, name)->ino;
            REQUIRE(*mount.wait<std::string>([&](auto done) {
                mount.vfs->readlink(mount.caller, link, done);
            }) == "to " + name);
        }
    }
    static ClientOptions with_budget(uint64_t bytes) {
        ClientOptions options = default_mount();
        options.metadata_cache_limit = bytes;
        return options;
    }
};

}  // namespace

TEST_CASE_FIXTURE(ColdNames, "cold names and link targets come by directory, in any order") {
    fill(top, 700);
    settle();
    for (const int stride : {1, 333}) {
        Namer reader(c, 1 + static_cast<uint64_t>(stride), default_mount());
        CHECK(queries_of([&] { follow_all(reader, top, 700, stride); }) <= 8);
        CHECK(queries_of([&] { follow_all(reader, top, 700); }) == 0);
    }
}

TEST_CASE_FIXTURE(ColdNames,
                  "missing names cost no request until another mount changes the directory") {
    fill(top, 5);
    settle();
    Namer reader(c, 2, default_mount());
    const auto search = [&](const std::string& prefix) {
        return queries_of([&] {
            for (int i = 0; i < 20; ++i)
                CHECK(reader.find(top, prefix + std::to_string(i)).code() == Errc::noent);
        });
    };
    SUBCASE("after a listing") { reader.list(top); }
    SUBCASE("after three misses") {
        CHECK(search("a") == 4);
        CHECK_FALSE(is_leased(reader, writer.find(top, "0")->ino));
    }
    REQUIRE(reader.file(top, "own").is_ok());
    REQUIRE(reader.rename(top, "own", top, "moved").is_ok());
    CHECK(search("b") == 0);
    REQUIRE(writer.file(top, "c").is_ok());
    CHECK(reader.find(top, "c").is_ok());
}

TEST_CASE_FIXTURE(ColdNames, "recalled attributes do not shorten a page of a cached listing") {
    fill(top, 3);
    const InodeId last = writer.mkdir(top, "last")->ino;
    settle();
    Namer reader(c, 2, default_mount());
    REQUIRE(reader.list(top).size() == 4);
    fill(last, 1);
    const HandleId dir =
        *reader.wait<HandleId>([&](auto done) { reader.vfs->opendir(reader.caller, top, done); });
    const DirPage page = *reader.wait<DirPage>(
        [&](auto done) { reader.vfs->readdirplus(reader.caller, dir, 0, 4'096, done); });
    CHECK(page.entries.size() == 6);
    CHECK(page.at_end);
}

TEST_CASE_FIXTURE(ColdNames, "a walk of a cold tree seldom waits, and lists each directory once") {
    const std::function<void(InodeId, int)> grow = [&](InodeId dir, int depth) {
        for (int i = 0; i < 6 && depth > 0; ++i)
            grow(writer.mkdir(dir, std::to_string(i))->ino, depth - 1);
    };
    grow(top, 3);
    settle();
    Namer reader(c, 2, default_mount());
    const std::function<void(InodeId)> walk = [&](InodeId dir) {
        for (const auto& [name, size] : reader.list(dir)) walk(reader.find(dir, name)->ino);
    };
    reader.caller.check = true;  // bypasses the cache
    const Nanos start = c.now();
    for (int i = 0; i < 40; ++i) REQUIRE(reader.getattr(top).is_ok());
    const Nanos forty_trips = c.now() - start;
    reader.caller.check = false;
    CHECK(queries_of([&] { walk(top); }) == 259);
    CHECK(c.now() - start - forty_trips < forty_trips);
}

TEST_CASE_FIXTURE(ColdNames,
                  "prefetch leaves other mounts their private directories and write leases") {
    for (int i = 0; i < 5; ++i) fill(writer.mkdir(top, std::to_string(i))->ino, 4);
    settle();
    const InodeId busy = writer.mkdir(top, "busy")->ino;
    fill(busy, 1);
    const InodeId fresh = writer.mkdir(top, "fresh")->ino;
    const Opened open = *writer.create_in(top, "open");
    Namer reader(c, 2, default_mount());
    for (int i = 0; i < 4; ++i) follow_all(reader, reader.find(top, std::to_string(i))->ino, 4);
    c.run_for(100 * kMillisecond);
    CHECK(is_leased(reader, writer.find(writer.find(top, "4")->ino, "0")->ino));
    fill(fresh, 1);
    for (const InodeId ino : {busy, fresh, open.attr.ino})
        CHECK(c.has_lease(writer.vfs->status().session, ino));
}

TEST_CASE_FIXTURE(ColdNames, "a scan beyond the budget evicts, returns leases and stays coherent") {
    fill(top, 2000);
    settle();
    const size_t before = leases().count();
    Namer reader(c, 2, with_budget(1 << 20));
    for (int pass = 0; pass < 2; ++pass) {
        CHECK(queries_of([&] { follow_all(reader, top, 2000); }) < 100);
        settle();
        CHECK(reader.vfs->status().metadata_bytes <= 1 << 20);
        CHECK(leases().count() - before < 1500);
        CHECK(leases().count() - before > 750);
    }
    for (int i = 0; i < 2000; i += 100) {
        SetAttrs attrs;
        attrs.gid = 7;
        REQUIRE(writer.set(writer.find(top, std::to_string(i))->ino, attrs).is_ok());
        CHECK(reader.find(top, std::to_string(i))->gid == 7);
    }
}

TEST_CASE_FIXTURE(ColdNames, "a mount that only creates returns its leases too") {
    Namer creator(c, 2, with_budget(128 << 10));
    const InodeId own = creator.mkdir(top, "own")->ino;
    const uint64_t before = c.traffic.to_metads();
    for (int part = 0; part < 20; ++part) {
        const InodeId dir = creator.mkdir(own, std::to_string(part))->ino;
        for (int i = 0; i < 30; ++i) REQUIRE(creator.file(dir, std::to_string(i)).is_ok());
        c.run_for(50 * kMillisecond);
    }
    CHECK(c.traffic.to_metads() - before < 150);
    settle();
    CHECK(leases().count() < 400);
}

TEST_CASE_FIXTURE(ColdNames,
                  "an evicted lease is returned only after the kernel's entry has expired") {
    settle();
    Namer reader(c, 2, with_budget(1));
    reader.vfs->set_kernel_caches({[](InodeId) {}, {}});
    const Nanos lent = reader.getattr(top)->attr_time;
    REQUIRE(lent == kSecond);
    c.run_for(lent);
    CHECK(reader.vfs->status().metadata_bytes == 0);
    CHECK(is_leased(reader, top));
    settle();
    CHECK_FALSE(is_leased(reader, top));
}

TEST_CASE_FIXTURE(ColdNames, "a larger cache keeps idle read leases for longer") {
    fill(top, 9'000);
    c.run_for(11 * kMinute + 5 * kSecond);
    CHECK(leases().count() >= 9'000);
    c.run_for(2 * kMinute);
    CHECK(leases().count() == 0);
}

TEST_CASE_FIXTURE(ColdNames, "idle read leases are returned, and used ones kept") {
    fill(top, 20);
    for (int minute = 0; minute < 12; ++minute) {
        c.run_for(kMinute);
        CHECK(queries_of([&] { follow_all(writer, top, 1); }) == 0);
    }
    CHECK(leases().count() == 2);
}
