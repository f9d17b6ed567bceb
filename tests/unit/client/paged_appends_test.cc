// SPDX-License-Identifier: Apache-2.0
// Appends through the kernel's pages, and the size that the kernel has.
#include <doctest/doctest.h>

#include <algorithm>

#include "tests/unit/client/append_kernel.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

struct PagedLog {
    explicit PagedLog(uint64_t seed = 1, uint64_t page_bytes = kBlockSize)
        : cluster(seed),
          hosts{{cluster, 2 * seed + 100, page_bytes}, {cluster, 2 * seed + 101, page_bytes}} {
        third.start();
        ino = third.written("log", {});
    }
    void open_both() {
        for (AppendKernel& host : hosts) host.open(ino, 2 | OpenMode::kAppend);
    }
    // Each record consists of its number.
    void append(AppendKernel& host, int count, uint64_t bytes) {
        if (count == 0) return;
        ++running;
        host.append(Bytes(bytes, ++records), [=, this, &host] {
            returned += bytes;
            host.soon([=, this, &host] {
                --running;
                append(host, count - 1, bytes);
            });
        });
    }
    // Reads until the appends have ended.
    void follow(AppendKernel& host) {
        ++reading;
        host.read([this, &host, least = returned](const Bytes& data) {
            CHECK(data.size() >= least);
            seen.push_back(data);
            --reading;
            if (running > 0) follow(host);
        });
    }
    void finish() {
        REQUIRE(cluster.run_until([&] { return running + reading == 0; }, 20 * kSecond));
    }
    void check(uint64_t bytes) {
        const Bytes all = *third.read(third.open(ino, 0)->handle, 0, returned + 1);
        REQUIRE(all.size() == returned);
        for (uint64_t at = 0; at < all.size(); at += bytes)
            REQUIRE(std::memcmp(&all[at], &all[at + 1], bytes - 1) == 0);
        for (const Bytes& one : seen) {
            REQUIRE(one.size() <= all.size());
            REQUIRE(std::equal(one.begin(), one.end(), all.begin()));
        }
    }

    Cluster cluster;
    AppendKernel hosts[2];
    TestClient third{cluster, 3};
    InodeId ino;
    uint8_t records = 0;
    uint64_t returned = 0;
    int running = 0, reading = 0;
    std::vector<Bytes> seen;
};

TEST_CASE("paged appends in turns are read where they have landed") {
    PagedLog t;
    t.open_both();
    for (int turn = 0; turn < 4; ++turn) {
        t.append(t.hosts[turn % 2], 1, 9'000);
        t.finish();
    }
    t.follow(t.hosts[1]);
    t.finish();
    t.check(9'000);
}

TEST_CASE("paged appends of two hosts stay whole, and readers beside them see the file (N14)") {
    for (uint64_t seed = 1; seed <= short_or_long(4, 24); ++seed) {
        CAPTURE(seed);
        const uint64_t page = seed % 5 == 0 ? 4 * kBlockSize : kBlockSize;
        const uint64_t bytes = seed % 7 == 0 ? page : Prng(seed).between(100, 3 * page);
        PagedLog t(seed, page);
        t.open_both();
        for (AppendKernel& host : t.hosts) t.append(host, 20, bytes);
        for (uint64_t i = 0; i < seed % 3; ++i) t.follow(t.hosts[i]);
        t.finish();
        for (AppendKernel& host : t.hosts) t.follow(host);
        t.finish();
        t.check(bytes);
    }
}

TEST_CASE("sendfile gets another host's append, and a file at rest costs no requests") {
    PagedLog t;
    t.hosts[0].open(t.ino, 0);
    const HandleId writer = t.third.open(t.ino, 1 | OpenMode::kAppend)->handle;
    for (const size_t size : {5'000U, 10'000U}) {
        REQUIRE(t.third.write(writer, 0, Bytes(5'000, 7)).is_ok());
        t.cluster.run_for(kSecond + kSecond / 10);
        std::optional<Bytes> sent;
        t.hosts[0].sendfile([&](const Bytes& data) { sent = data; });
        REQUIRE(t.cluster.run_until([&] { return sent.has_value(); }));
        CHECK(sent == Bytes(size, 7));
    }
    REQUIRE(t.third.close(writer).is_ok());
    t.cluster.run_for(20 * kSecond);
    const uint64_t queries = t.cluster.traffic.queries;
    t.cluster.run_for(10 * kSecond);
    CHECK(t.cluster.traffic.queries == queries);
}

}  // namespace
}  // namespace lumeofs::client_test
