// SPDX-License-Identifier: Apache-2.0
// Read-ahead is bounded by what programs use.
#include "client/inode/read_ahead.h"

#include "common/wire/codec.h"
#include "tests/unit/client/namer.h"
#include "tests/unit/overload/streams.h"

namespace lumeofs::client_test {
namespace {

// One file, and two mounts whose kernels give their pages up at once.
struct TwoReaders {
    TwoReaders() {
        for (TestClient* mount : {&a, &b}) {
            mount->start();
            const auto forget = [mount](InodeId, const auto&, const Task& done) {
                mount->loop.post(done);
            };
            mount->vfs->set_kernel(forget, forget);
        }
        ino = a.written("file", content);
        cluster.run_for(kSecond);
        cluster.network.inspect = [this, count = cluster.network.inspect](
                                      sim::ProcessId from, sim::ProcessId to, Frame& frame) {
            if (frame.kind == FrameKind::request && Method{frame.method} == Method::read_chunk)
                fetched += wire::decode<wire::ReadChunk>(frame.body)->length;
            return count(from, to, frame);
        };
    }
    void read(TestClient& mount, HandleId file, uint64_t from, uint64_t length) const {
        for (uint64_t at = from; at < from + length; at += kReadBytes) {
            Result<ReadData> data = mount.wait<ReadData>([&](auto done) {
                mount.vfs->read_pages({}, file, {at, kReadBytes}, done);
            });
            data->join();
            REQUIRE((as_text(data->parts[0].view()) == as_text({&content[at], kReadBytes})));
        }
    }

    const Bytes content = pattern(1, 8 * kMiB);
    uint64_t fetched = 0;
    Cluster cluster;
    TestClient a{cluster, 1}, b{cluster, 2};
    InodeId ino;
};

TEST_CASE_FIXTURE(TwoReaders, "read-ahead: a header costs at most three times its size") {
    read(b, b.open(ino, 0)->handle, 0, kMiB);
    cluster.run_for(kSecond);
    CHECK(fetched <= 3 * kMiB);
    CHECK(fetched >= 2 * kMiB);
}

TEST_CASE_FIXTURE(TwoReaders, "read-ahead: it pauses while hosts take turns, and resumes") {
    const HandleId writable = a.open(ino)->handle, read_only = b.open(ino, 0)->handle;
    for (uint64_t at = 0; at < 4 * kMiB; at += 2 * kReadBytes) {
        read(a, writable, at, 2 * kReadBytes);
        read(b, read_only, at, 2 * kReadBytes);
    }
    CHECK(std::exchange(fetched, 0) <= 2 * (4 * kMiB) + kMiB);
    read(a, writable, 4 * kMiB, 2 * kMiB);
    CHECK(fetched >= 3 * kMiB);
}

TEST_CASE_FIXTURE(TwoReaders, "read-ahead: an idle O_RDWR descriptor elsewhere costs no request") {
    read(a, a.open(ino)->handle, 0, kReadBytes);
    const HandleId file = b.open(ino, 0)->handle;
    const uint64_t requests = cluster.traffic.to_metads();
    fetched = 0;
    read(b, file, 0, content.size());
    CHECK(cluster.traffic.to_metads() == requests);
    CHECK(fetched == content.size());
}

TEST_CASE_FIXTURE(TwoReaders, "read-ahead: short runs stop it, and a long one brings it back") {
    const HandleId file = b.open(ino, 0)->handle;
    const auto fetched_for_records = [&](uint64_t from_mib, uint64_t to_mib) {
        fetched = 0;
        for (uint64_t end = to_mib * kMiB; end > from_mib * kMiB; end -= kMiB / 2)
            read(b, file, end - kMiB / 2, 2 * kReadBytes);
        cluster.run_for(kSecond);
        return fetched;
    };
    CHECK(fetched_for_records(6, 8) == 4 * (3 * kReadBytes));
    CHECK(fetched_for_records(3, 6) == 6 * (2 * kReadBytes));
    fetched = 0;
    read(b, file, 0, 3 * kMiB / 2);
    cluster.run_for(kSecond);
    CHECK(fetched >= 2 * kMiB);
}

TEST_CASE("read-ahead: runs of many small reads keep their windows") {
    ReadAhead ahead;
    for (uint64_t start = kMiB; start < 20 * kMiB; start += kMiB) {
        for (uint64_t at = start; at < start + 16 * kBlockSize; at += kBlockSize)
            REQUIRE(ahead.on_read({at, kBlockSize}, 16 * kMiB, 128 * kMiB) == (at > start));
    }
}

TEST_CASE("read-ahead: the files of a directory are fetched as far as programs read them") {
    constexpr uint64_t kFiles = 60, kSize = 112 << 10, kFirstCredit = 512 << 10;
    Cluster cluster;
    Namer writer(cluster, 1), reader(cluster, 2);
    const InodeId dir = writer.mkdir(kRootInode, "set")->ino;
    std::vector<InodeId> files(kFiles);
    for (size_t i = 0; i < kFiles; ++i) files[i] = *writer.file(dir, std::to_string(i), kSize);
    REQUIRE(writer.sync_all().is_ok());
    cluster.run_for(10 * kSecond);
    REQUIRE(reader.list(dir).size() == kFiles);
    uint64_t fetched = 0, used = 0, waits = 0;
    cluster.network.inspect = [&fetched](sim::ProcessId, sim::ProcessId, const Frame& frame) {
        fetched += frame.payload.size();
        return sim::Fate();
    };
    SUBCASE("not at all") {}
    SUBCASE("their headers") { used = kBlockSize; }
    SUBCASE("whole") { used = kSize; }
    for (const InodeId ino : files) {
        const HandleId file = reader.open(ino, 0)->handle;
        const Nanos opened_at = cluster.now();
        if (used > 0) REQUIRE(reader.read(file, 0, used).is_ok());
        if (cluster.now() != opened_at) ++waits;
        REQUIRE(reader.close(file).is_ok());
        cluster.run_for(5 * kMillisecond);
    }
    // The first two files are not predicted, and get the window of their handles.
    const uint64_t unearned = kFirstCredit + (used > 0 ? 2 * kSize : 0);
    CHECK(fetched <= std::min(unearned + 3 * kFiles * used, kFiles * kSize));
    if (used == kSize) CHECK(waits == 2);
}

TEST_CASE("read-ahead: the window survives reordered reads, but not skipped ones") {
    ReadAhead ahead;
    uint64_t at = 0;
    for (; at < kMiB; at += kReadBytes) ahead.on_read({at, kReadBytes}, 16 * kMiB, 128 * kMiB);
    for (; at < 16 * kMiB; at += kMiB) {
        for (uint64_t end = at + kMiB; end > at; end -= kReadBytes)
            REQUIRE(ahead.on_read({end - kReadBytes, kReadBytes}, 16 * kMiB, 128 * kMiB));
    }
    CHECK(ahead.window_end() == 32 * kMiB);
    uint64_t fetched_to = 0;
    for (; at < 100 * kMiB; at += kMiB) {
        if (ahead.on_read({at, kBlockSize}, 16 * kMiB, 128 * kMiB)) fetched_to = ahead.window_end();
    }
    CHECK(fetched_to <= 34 * kMiB);
}

TEST_CASE("read-ahead: lanes request a chunk's end before the window does, within the share") {
    constexpr uint64_t kSize = 10 * kChunkSize + 5 * kMiB, kShare = 128 * kMiB;
    ReadAhead ahead;
    std::set<uint64_t> unread;  // segments that were requested
    for (uint64_t at = 0; at < kSize; at += kMiB) {
        ahead.on_read({at, kMiB}, 16 * kMiB, kShare);
        ahead.widen(4);
        std::vector<DataRange> ranges = ahead.lanes(kSize);
        ranges.push_back({at, std::min(ahead.window_end(), kSize) - at});
        for (const DataRange& range : ranges) {
            for (uint64_t i = range.offset; i < range.end(); i += kMiB) unread.insert(i);
        }
        REQUIRE(unread.size() * kMiB + ahead.kept_behind() <= kShare);
        if (at > kChunkSize && at + 22 * kMiB < kSize) REQUIRE(unread.contains(at + 22 * kMiB));
        unread.erase(at);
    }
    CHECK(unread.empty());
}

}  // namespace
}  // namespace lumeofs::client_test
