// SPDX-License-Identifier: Apache-2.0
// The requests, recalls and kernel invalidations that a change causes, on its mount and on others.
#include <sys/stat.h>

#include <array>

#include "client/mount.h"
#include "client/names/kernel_view.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct CountingHost : Namer {
    using Entries = std::vector<std::tuple<std::string, uint64_t, uint64_t, int>>;

    CountingHost(Cluster& c, uint64_t seed, bool defers = false) : Namer(c, seed, defers) {
        KernelCaches caches;
        caches.forget_attr = [this](InodeId ino) { ++invalidated[ino]; };
        caches.expire_names = [this](InodeId, const auto&, const Task& done) { loop.post(done); };
        vfs->set_kernel_caches(caches);
        caller.pid = 100;
    }
    std::vector<InodeId> fill(InodeId dir, int count, uint64_t size = 0) {
        std::vector<InodeId> files(static_cast<size_t>(count));
        for (size_t i = 0; i < files.size(); ++i) files[i] = *file(dir, std::to_string(i), size);
        return files;
    }
    Entries entries(InodeId dir, const Caller& who = {}) {
        const HandleId handle = *wait<HandleId>([&](auto done) { vfs->opendir(who, dir, done); });
        Entries all;
        for (uint64_t cookie = 0;;) {
            const DirPage page =
                *wait<DirPage>([&](auto done) { vfs->readdir(who, handle, cookie, 512, done); });
            for (const DirEntry& entry : page.entries)
                all.emplace_back(entry.name, entry.ino.value, entry.cookie, entry.type);
            if (page.at_end) return all;
            cookie = page.entries.back().cookie;
        }
    }
    // The cache does not answer a caller whose permissions the leader must check.
    Entries entries_at_leader(InodeId dir) { return entries(dir, {.check = true}); }

    std::map<InodeId, int> invalidated;
};

struct TwoCountingHosts {
    Cluster cluster;
    CountingHost writer{cluster, 1}, reader{cluster, 2};
    const InodeId dir = writer.mkdir(kRootInode, "d")->ino;
};

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: a new file is lent until another host wants it") {
    const Attr attr = writer.create_in(dir, "a")->attr;
    CHECK(attr.attr_time == KernelView::kTimeOfNewFile);
    const auto set_id = writer.wait<Opened>(
        [&](auto done) { writer.vfs->create(writer.caller, dir, "s", 04755, 1, done); });
    CHECK(set_id->attr.attr_time == 0);

    SUBCASE("to change") { REQUIRE(reader.set_mode(attr.ino, 0600).is_ok()); }
    SUBCASE("to write") { REQUIRE(reader.write(reader.open(attr.ino)->handle, 0, {1}).is_ok()); }
    CHECK(writer.invalidated[attr.ino] == 1);
    CHECK(writer.create_in(dir, "b")->attr.attr_time == 0);
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: hosts that share a lock file wait for a kernel once") {
    int waits = 0;
    for (int turn = 0; turn < 20; ++turn) {
        const InodeId lock = *writer.file(dir, "lock");
        const Nanos began = cluster.now();
        REQUIRE(reader.set_mode(lock, 0600).is_ok());
        waits += cluster.now() - began > KernelView::kSettle / 2 ? 1 : 0;
        REQUIRE(writer.unlink(dir, "lock").is_ok());
    }
    CHECK(waits == 1);
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: only another thread's answer invalidates a parent") {
    const auto invalidations = [&](const std::vector<int32_t>& threads) {
        cluster.run_for(KernelView::kSettle);
        for (const int32_t thread : threads) {
            writer.caller.pid = thread;
            REQUIRE(writer.getattr(dir)->attr_time > 0);
        }
        REQUIRE(writer.file(dir, "a").is_ok());
        REQUIRE(writer.unlink(dir, "a").is_ok());
        return std::exchange(writer.invalidated[dir], 0);
    };
    CHECK(invalidations({100}) == 0);
    CHECK(invalidations({101, 100, 100}) == 1);
    CHECK(invalidations({0}) == 1);
    CHECK(invalidations({unidentified_pid(0)}) == 1);
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: a series of new files shares its releases") {
    uint64_t size = 0;
    SUBCASE("empty") {}
    SUBCASE("with data") { size = 4096; }
    const uint64_t before = cluster.traffic.session_requests;
    const Nanos began = cluster.now();
    const std::vector<InodeId> files = writer.fill(dir, 200, size);
    const auto intervals = static_cast<uint64_t>((cluster.now() - began) / (100 * kMillisecond));
    cluster.run_for(250 * kMillisecond);
    CHECK(cluster.traffic.session_requests - before <= intervals + 3);
    CHECK(std::ranges::none_of(files, [&](InodeId ino) { return cluster.is_open(ino); }));
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: paths through a changing directory stay cached") {
    REQUIRE(writer.mkdir(dir, "plugins").is_ok());
    REQUIRE(reader.find(dir, "plugins").is_ok());
    for (int upload = 0; upload < 8; ++upload) {
        REQUIRE(reader.find(dir, std::to_string(upload)).code() == Errc::noent);
        REQUIRE(writer.file(dir, std::to_string(upload)).is_ok());
        const uint64_t before = cluster.traffic.queries;
        for (int i = 0; i < 50; ++i) {
            REQUIRE(reader.getattr(dir)->version == cluster.committed(dir).version);
            REQUIRE(reader.find(dir, "plugins").is_ok());
        }
        CHECK(cluster.traffic.queries - before <= 8);
        CHECK(reader.find(dir, std::to_string(upload)).is_ok());
        cluster.run_for(kSecond);
    }
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: a poller causes a busy writer few recalls") {
    int recalls = 0;
    for (int turn = 0; turn < 50; ++turn) {
        const uint64_t before = cluster.traffic.queries;
        for (int i = 0; i < 10; ++i) REQUIRE(reader.getattr(dir).is_ok());
        recalls += cluster.traffic.queries - before < 10 ? 1 : 0;
        REQUIRE(writer.file(dir, std::to_string(turn)).is_ok());
    }
    CHECK(recalls == 2);
}

// As Linux does it, with the lookups first. It may fail.
void change_at_random(CountingHost& host, const std::array<InodeId, 2>& dirs, Prng& random) {
    const InodeId from = dirs[random.below(2)], to = dirs[random.below(2)];
    const std::string name = std::to_string(random.below(20));
    const std::string new_name = std::to_string(random.below(20));
    const Result<Attr> old = host.find(from, name), target = host.find(to, new_name);
    const uint64_t kind = random.below(8);
    if (!old) {
        REQUIRE((kind == 0 ? host.mkdir(from, name).is_ok() : host.file(from, name).is_ok()));
    } else if (kind == 0) {
        REQUIRE(host.set_mode(from, 0700 + static_cast<uint32_t>(random.below(64))).is_ok());
    } else if (kind == 1) {
        ignore(host.link(old->ino, to, new_name).status(), "a refusal must change nothing");
    } else if (kind < 5 && (!target || target->ino != old->ino)) {
        ignore(host.rename(from, name, to, new_name), "a refusal must change nothing");
    } else {
        REQUIRE((S_ISDIR(old->mode) ? host.rmdir(from, name) : host.unlink(from, name)).is_ok());
    }
}

TEST_CASE("costs: a listing follows its mount's changes, with the leader's cookies") {
    for (const bool logs : {false, true}) {
        const uint64_t seed = 5;
        CAPTURE(seed);
        CAPTURE(logs);
        Cluster cluster;
        CountingHost host(cluster, 1, logs);
        const std::array dirs{host.mkdir(kRootInode, "a")->ino, host.mkdir(kRootInode, "b")->ino};
        for (const InodeId dir : dirs) {
            host.fill(dir, 20);
            REQUIRE(host.entries(dir).size() == 22);
        }
        Prng random(seed);
        uint64_t queries = 0, logged = 0;
        for (int step = 0; step < 300; ++step) {
            for (int i = 0; i <= step % 3; ++i) change_at_random(host, dirs, random);
            logged += host.logged();
            for (const InodeId dir : dirs) {
                const uint64_t before = cluster.traffic.queries;
                const auto kept = host.entries(dir);
                queries += cluster.traffic.queries - before;
                REQUIRE(kept == host.entries_at_leader(dir));
            }
        }
        CHECK(queries == 0);
        CHECK((logged > 0) == logs);
    }
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: a long listing fetches only another host's additions") {
    const InodeId elsewhere = writer.mkdir(kRootInode, "elsewhere")->ino;
    CountingHost filler(cluster, 3, true);
    filler.fill(dir, 1'200);
    REQUIRE(filler.sync_all().is_ok());
    cluster.run_for(10 * kSecond);
    const auto bytes_of_listing = [&] {
        const uint64_t before = cluster.traffic.body_bytes;
        const auto listed = reader.entries(dir);
        const uint64_t bytes = cluster.traffic.body_bytes - before;
        REQUIRE(listed == reader.entries_at_leader(dir));
        return bytes;
    };
    const uint64_t whole = bytes_of_listing();
    for (const Nanos pause : {Nanos{0}, Nanos{0}, 3 * kSecond, Nanos{0}}) {
        const std::string name = "new" + std::to_string(cluster.now());
        REQUIRE(writer.file(elsewhere, name).is_ok());
        REQUIRE(writer.rename(elsewhere, name, dir, name).is_ok());
        REQUIRE(writer.mkdir(dir, name + "d").is_ok());
        cluster.run_for(pause);
        CHECK(bytes_of_listing() < whole / 10);
        CHECK(reader.find(dir, name).is_ok());
    }

    const auto rename = [&](const std::string& to, uint32_t flags) {
        return writer.status(
            [&](auto done) { writer.vfs->rename({}, dir, "7", dir, to, flags, done); });
    };
    SUBCASE("a removal") { REQUIRE(writer.unlink(dir, "7").is_ok()); }
    SUBCASE("a rename") { REQUIRE(rename("seven", 0).is_ok()); }
    SUBCASE("an exchange") { REQUIRE(rename("8", wire::kRenameExchange).is_ok()); }
    SUBCASE("a whiteout") { REQUIRE(rename("seven", wire::kRenameWhiteout).is_ok()); }
    REQUIRE(writer.file(dir, "last").is_ok());
    CHECK(bytes_of_listing() > whole / 2);
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: a listing does not follow overlapping changes") {
    writer.fill(dir, 3);
    cluster.traffic.meta.delay_max_us = 5'000;
    size_t begun = 0, ended = 0;
    for (size_t round = 0; round < 40; ++round) {
        REQUIRE(writer.entries(dir).size() == 5 + 2 * round);
        for (CountingHost* host : {&writer, round % 4 == 3 ? &reader : &writer}) {
            const std::string name = "n" + std::to_string(begun++);
            host->vfs->mkdir({}, dir, name, 0755, [&](const Result<Attr>&) { ++ended; });
        }
        REQUIRE(cluster.run_until([&] { return ended == begun; }));
        const auto kept = writer.entries(dir);
        REQUIRE(kept == writer.entries_at_leader(dir));
        cluster.run_for(3 * kSecond);
    }
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: removals after another host's du need few recalls") {
    const std::vector<InodeId> files = writer.fill(dir, 600);
    cluster.run_for(kSecond);
    REQUIRE(reader.list(dir).size() == files.size());
    cluster.run_for(KernelView::kSettle);
    const uint64_t before = reader.vfs->status().meta_requests;
    int recalls = 0;
    for (size_t i = 0; i < files.size(); ++i) {
        recalls += reader.vfs->parts().attributes.known({}, files[i]) ? 1 : 0;
        REQUIRE(writer.unlink(dir, std::to_string(i)).is_ok());
        // The kernel has lost a returned file too.
        if (i == 0) CHECK(reader.invalidated[files[100]] == 1);
    }
    CHECK(recalls == 3);
    CHECK(reader.vfs->status().meta_requests - before <= 15);
}

TEST_CASE_FIXTURE(TwoCountingHosts, "costs: a new file leaves other hosts its siblings") {
    const std::vector<InodeId> files = writer.fill(dir, 10);
    cluster.run_for(kSecond);
    REQUIRE(reader.list(dir).size() == files.size());
    cluster.run_for(KernelView::kSettle);
    REQUIRE(writer.file(dir, "new").is_ok());
    const uint64_t before = cluster.traffic.queries;
    for (const InodeId ino : files) REQUIRE(reader.getattr(ino).is_ok());
    CHECK(cluster.traffic.queries == before);
}

}  // namespace
}  // namespace lumeofs::client_test
