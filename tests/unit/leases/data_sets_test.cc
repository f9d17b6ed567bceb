// SPDX-License-Identifier: Apache-2.0
// Many small files that are read repeatedly: batches of opens, eviction, and the kernel's pages.
#include <cstdlib>

#include "client/state_transfer.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

ClientOptions with_budget(uint64_t bytes) {
    ClientOptions options = default_mount();
    options.metadata_cache_limit = bytes;
    return options;
}

struct SmallFiles {
    static constexpr size_t kFiles = 100;

    explicit SmallFiles(uint64_t budget = uint64_t{64} << 20)
        : reader(cluster, 2, with_budget(budget)), dir(writer.mkdir(kRootInode, "set")->ino) {
        const auto sweep = [this](InodeId, const auto&, const Task& done) {
            reader.loop.post(done);
        };
        reader.vfs->set_kernel(sweep, sweep);
        for (size_t i = 0; i < kFiles; ++i)
            files.push_back(*writer.file(dir, std::to_string(i), size_of(i)));
        REQUIRE(writer.sync_all().is_ok());
        cluster.run_for(10 * kSecond);
    }
    static uint64_t size_of(size_t i) { return i % 10 == 0 ? 5'000 + i : 1'000 + i; }
    static size_t shuffled(size_t i) { return i * 37 % kFiles; }

    Bytes read(size_t i) {
        const HandleId handle = reader.open(files[i], 0)->handle;
        ReadData data = *reader.wait<ReadData>([&](auto done) {
            reader.vfs->read_pages({}, handle, {0, 3 * kBlockSize}, done);
        });
        REQUIRE(reader.close(handle).is_ok());
        data.join();
        return {data.parts[0].data(), data.parts[0].data() + data.size};
    }
    void read_some(size_t count = kFiles) {
        for (size_t i = 0; i < count; ++i)
            CHECK(read(shuffled(i)) == pattern(size_of(shuffled(i)), size_of(shuffled(i))));
    }
    void overwrite(size_t i) {
        const HandleId handle = writer.open(files[i], 1)->handle;
        REQUIRE(writer.write(handle, 0, pattern(1, size_of(i))).is_ok());
        REQUIRE(writer.close(handle).is_ok());
    }
    size_t opens_that_keep_pages(TestClient& client) const {
        size_t kept = 0;
        for (const InodeId ino : files) {
            const Opened file = *client.open(ino, 0);
            if (file.keep_cache) ++kept;
            REQUIRE(client.close(file.handle).is_ok());
        }
        return kept;
    }
    uint64_t requests(const Task& work) const {
        const uint64_t before = cluster.traffic.to_metads();
        work();
        return cluster.traffic.to_metads() - before;
    }
    size_t open_at_leader() {
        return cluster.leading().service().leader()->clients.leases.inodes_of(
            SessionId{reader.vfs->status().session});
    }

    Cluster cluster;
    Namer writer{cluster, 1}, reader;
    InodeId dir;
    std::vector<InodeId> files;
};

TEST_CASE("data set: shuffled files are opened in batches, and follow later writes") {
    SmallFiles t;
    t.reader.list(t.dir);
    t.read_some(7);
    CHECK(t.open_at_leader() == 7);
    CHECK(t.requests([&] { t.read_some(20); }) <= 11);
    t.cluster.run_for(kSecond);
    CHECK(t.open_at_leader() == SmallFiles::kFiles);
    CHECK(t.requests([&] { t.read_some(99); }) == 0);
    const size_t unused = SmallFiles::shuffled(99);
    t.overwrite(unused);
    CHECK(t.read(unused) == pattern(1, SmallFiles::size_of(unused)));
}

TEST_CASE("data set: a repeated batch skips a writer's file, and leaves nothing open (F8)") {
    SmallFiles t;
    t.reader.list(t.dir);
    t.read_some(7);
    const size_t eighth = SmallFiles::shuffled(7);
    const InodeId contended = t.files[eighth + 1];
    t.cluster.traffic.meta.lose_reply_percent = 100;
    begin<Opened>([&](auto done) { t.reader.vfs->open({}, t.files[eighth], 0, done); });
    t.cluster.run_for(50 * kMillisecond);
    t.cluster.traffic.meta.lose_reply_percent = 0;
    REQUIRE(t.cluster.is_open(contended));
    const HandleId written = t.writer.open(contended, 1)->handle;
    REQUIRE(t.writer.write(written, 0, {1}).is_ok());
    t.cluster.run_for(2 * kRpcTimeout);
    CHECK(t.open_at_leader() == 8 + 63);
    CHECK(t.read(eighth + 1).front() == 1);
}

TEST_CASE("data set: compact files reopen without a request, and can be read and recalled") {
    SmallFiles t(40'000);
    t.read_some();
    CHECK(t.requests([&] { CHECK(t.opens_that_keep_pages(t.reader) == 100); }) == 0);
    CHECK(t.requests([&] { t.read_some(); }) > 50);  // so they were compact
    for (size_t i = 0; i < 10; ++i) t.overwrite(i);
    CHECK(t.opens_that_keep_pages(t.reader) == 90);
    for (size_t i = 0; i < 10; ++i) CHECK(t.read(i) == pattern(1, SmallFiles::size_of(i)));
}

TEST_CASE("data set: a full cache keeps most files, and pages outlast its leases") {
    constexpr uint64_t kBudget = 18'000;
    SmallFiles t(kBudget);
    t.read_some();
    t.cluster.run_for(kSecond);
    CHECK(t.reader.vfs->status().metadata_bytes <= kBudget);
    CHECK(t.open_at_leader() < SmallFiles::kFiles);
    CHECK(t.open_at_leader() > 60);
    CHECK(t.requests([&] { CHECK(t.opens_that_keep_pages(t.reader) == 100); }) < 50);
    t.cluster.run_for(10 * kMinute + 5 * kSecond);
    CHECK(t.open_at_leader() == 0);
    // The open brings no inline data, so a read that does come has to ask for it.
    CHECK(t.requests([&] { CHECK(t.read(1) == pattern(1'001, 1'001)); }) == 2);
    t.reader.vfs->kernel_counts(t.files[0], -1);
    CHECK(t.opens_that_keep_pages(t.reader) == 99);
}

TEST_CASE("data set: a larger set keeps its leases for longer") {
    SmallFiles t;
    while (t.files.size() < 1'000)
        t.files.push_back(*t.writer.file(t.dir, std::to_string(t.files.size()), 1));
    REQUIRE(t.writer.sync_all().is_ok());
    t.cluster.run_for(10 * kSecond);
    t.opens_that_keep_pages(t.reader);
    t.cluster.run_for(10 * kMinute + 5 * kSecond);
    CHECK(t.open_at_leader() == 1'000);
    t.cluster.run_for(10 * kSecond);
    CHECK(t.open_at_leader() == 0);
}

TEST_CASE("data set: a successor keeps the pages of unchanged files") {
    SmallFiles t;
    t.read_some();
    const wire::SavedClientT state = StateTransfer(*t.reader.vfs).save();
    t.reader.cut_off();
    TestClient next(t.cluster, 3);
    StateTransfer transfer(*next.vfs);
    transfer.resume(state);
    REQUIRE(t.cluster.run_until([&] { return transfer.outcome().has_value(); }));
    t.overwrite(5);
    CHECK(t.opens_that_keep_pages(next) == 99);
}

}  // namespace
}  // namespace lumeofs::client_test
