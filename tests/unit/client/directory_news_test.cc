// SPDX-License-Identifier: Apache-2.0
// A mount hears of a directory that another one renames or removes, before that is answered [64].
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

constexpr Nanos kNewsPatience = 500 * kMillisecond;

// A client whose kernel takes `delay` to follow.
struct Follower {
    explicit Follower(Cluster& cluster, uint64_t seed) : client(cluster, seed, options()) {
        client.start();
    }
    ClientOptions options() {
        ClientOptions with;
        with.follow = [this](const DirectoryNews& news) {
            for (InodeId ino : news.directories) heard.emplace_back(ino, news.removed);
            client.loop.after(delay, news.followed);
        };
        with.directories = [this](size_t) { return in_kernel; };
        return with;
    }
    InodeId make(const std::string& name) {
        const auto call = [&](auto done) { client.vfs->mkdir({}, kRootInode, name, 0755, done); };
        return client.wait<Attr>(call)->ino;
    }
    void rename(const std::string& from, const std::string& to, StatusDone done) {
        client.vfs->rename({}, kRootInode, from, kRootInode, to, 0, std::move(done));
    }
    Nanos time_to_rename(const std::string& from, const std::string& to) {
        const Nanos began = client.cluster.now();
        REQUIRE(client.status([&](auto done) { rename(from, to, done); }).is_ok());
        return client.cluster.now() - began;
    }

    std::vector<uint64_t> in_kernel;
    Nanos delay = 100 * kMillisecond;
    std::vector<std::pair<InodeId, bool>> heard;
    TestClient client;
};

struct TwoFollowers {
    Cluster cluster{1, 3};
    Follower a{cluster, 1}, b{cluster, 2};
    const InodeId d = a.make("d"), e = a.make("e");
};

using Heard = std::vector<std::pair<InodeId, bool>>;

}  // namespace

TEST_CASE("a rename waits for the mounts that were shown the directory, and for no others") {
    TwoFollowers t;
    CHECK(t.a.time_to_rename("d", "d2") < t.b.delay);
    CHECK(t.b.heard.empty());
    REQUIRE(t.b.client.lookup("d2").is_ok());
    REQUIRE(t.b.client.lookup("e").is_ok());
    const Nanos took = t.a.time_to_rename("d2", "e");
    CHECK(took >= t.b.delay);
    CHECK(took < kNewsPatience);
    CHECK(t.b.heard == Heard{{t.d, false}, {t.e, false}});
    REQUIRE(t.a.client.status([&](auto done) { t.a.client.vfs->rmdir({}, kRootInode, "e", done); })
                .is_ok());
    CHECK(t.b.heard.back() == std::pair(t.d, true));
    CHECK(t.a.heard.empty());
}

TEST_CASE("a new leader learns which directories the kernels have") {
    TwoFollowers t;
    t.b.in_kernel = {t.d.value};
    t.cluster.change_leader();
    t.cluster.run_for(kSecond);
    t.a.time_to_rename("d", "d2");
    CHECK(t.b.heard == Heard{{t.d, false}});
}

TEST_CASE("a mount that does not follow holds up one rename, not each") {
    TwoFollowers t;
    t.b.delay = 3 * kSecond;
    REQUIRE(t.b.client.lookup("d").is_ok());
    CHECK(t.a.time_to_rename("d", "d2") < 2 * kNewsPatience);
    CHECK(t.a.time_to_rename("d2", "d3") < kNewsPatience / 5);
    t.cluster.run_for(kSecond);
    CHECK(t.b.heard.size() == 2);
}

TEST_CASE("two mounts that rename directories in one parent do not wait for each other") {
    TwoFollowers t;
    t.a.delay = t.b.delay = 3 * kSecond;  // each kernel holds the lock that it needs to follow
    REQUIRE(t.b.client.lookup("d").is_ok());
    t.a.rename("d", "d2", [](const Status&) {});
    t.cluster.run_for(kNewsPatience / 5);
    CHECK(t.b.time_to_rename("e", "e2") < kNewsPatience / 5);
}

TEST_CASE("two mounts that move directories into other parents do not wait for each other") {
    TwoFollowers t;
    const InodeId p = t.a.make("p"), q = t.a.make("q");
    const auto move = [&](Follower& by, InodeId from, const char* name, InodeId to) {
        return [=, &by](auto done) { by.client.vfs->rename({}, from, name, to, name, 0, done); };
    };
    REQUIRE(t.a.client.status(move(t.a, kRootInode, "e", p)).is_ok());
    REQUIRE(t.b.client.lookup("d").is_ok());
    const InodeId r = t.a.make("r");
    t.a.delay = t.b.delay = 3 * kSecond;
    move(t.a, kRootInode, "d", r)([](const Status&) {});
    t.cluster.run_for(kNewsPatience / 5);
    const Nanos began = t.cluster.now();
    REQUIRE(t.b.client.status(move(t.b, p, "e", q)).is_ok());
    CHECK(t.cluster.now() - began < kNewsPatience / 5);
}

TEST_CASE("the answer to a rename that has waited does not bring an old name back") {
    TwoFollowers t;
    t.b.delay = kNewsPatience / 2;
    // The renames recall nothing of the parent and of d. Else these would give no leases anyway.
    t.b.make("other");
    REQUIRE(t.b.client.lookup("e").is_ok());
    t.cluster.run_for(3 * kSecond);
    bool answered = false;
    t.a.rename("d", "e", [&](const Status&) { answered = true; });
    t.cluster.run_for(kNewsPatience / 5);
    t.b.time_to_rename("e", "f");
    REQUIRE(!answered);
    REQUIRE(t.a.client.turn([&] { return answered; }));
    CHECK(t.a.client.lookup("e").code() == Errc::noent);
}

TEST_CASE("a mount whose rename waits does not show the directory that it has replaced") {
    TwoFollowers t;
    t.b.delay = kNewsPatience / 2;
    t.b.make("other");  // A keeps the attributes of e, and no name
    REQUIRE(t.b.client.lookup("d").is_ok());
    REQUIRE(t.a.client.getattr(t.e).is_ok());
    bool answered = false;
    t.a.rename("d", "e", [&](const Status&) { answered = true; });
    t.cluster.run_for(kNewsPatience / 5);
    CHECK(!t.a.client.getattr(t.e).is_ok());
    REQUIRE(!answered);
    REQUIRE(t.a.client.turn([&] { return answered; }));
    CHECK(!t.a.client.getattr(t.e).is_ok());
}

}  // namespace lumeofs::client_test
