// SPDX-License-Identifier: Apache-2.0
// A recall of names that a kernel has cached ends promptly, and not only when the names expire.
#include <cstdlib>

#include "client/names/kernel_view.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

// A client whose kernel, like Linux, expires no name while a mkdir holds the directory's lock.
struct KernelClient : Namer {
    KernelClient(Cluster& c, uint64_t seed) : Namer(c, seed) {
        KernelCaches caches;
        caches.forget_attr = [](InodeId) {};
        caches.expire_names = [this](InodeId, const auto& names, const Task& done) {
            expired += names.size();
            if (is_locked) return waiting.push_back(done);
            loop.post(done);
        };
        vfs->set_kernel_caches(caches);
    }
    void begin_mkdir(InodeId dir, const std::string& name) {
        is_locked = true;
        vfs->mkdir(caller, dir, name, 0755, [this](const Result<Attr>& made) {
            CHECK(made.is_ok());
            is_locked = false;
            for (const Task& done : std::exchange(waiting, {})) loop.post(done);
        });
    }
    bool caches(InodeId dir, const std::string& name) {
        return find(dir, name)->name_time == KernelView::kTime;
    }
    uint64_t waited_out() const { return vfs->status().recalls_waited_out; }

    bool is_locked = false;
    size_t expired = 0;
    std::vector<Task> waiting;
};

struct TwoKernels {
    static constexpr Nanos kPromptly = KernelView::kTime / 4;

    Cluster cluster;
    KernelClient one{cluster, 1}, two{cluster, 2};
};

TEST_CASE_FIXTURE(TwoKernels, "two kernels that lock one directory do not wait for each other") {
    Namer maker(cluster, 3, false);
    const InodeId dir = maker.mkdir(kRootInode, "d")->ino;
    REQUIRE(maker.mkdir(dir, "old").is_ok());
    cluster.run_for(10 * kSecond);
    REQUIRE(one.caches(dir, "old"));
    REQUIRE(two.caches(dir, "old"));

    one.begin_mkdir(dir, "one");
    two.begin_mkdir(dir, "two");
    CHECK(cluster.run_until([this] { return !one.is_locked && !two.is_locked; }, kPromptly));
    cluster.run_for(2 * KernelView::kTime);
    CHECK(one.expired + two.expired > 0);
    CHECK(one.waited_out() + two.waited_out() == 0);
    CHECK(one.list(dir).size() == 3);
    CHECK(two.list(dir).size() == 3);
}

TEST_CASE_FIXTURE(TwoKernels, "names that a kernel has cached are recalled after a reconnection") {
    const InodeId dir = two.mkdir(kRootInode, "d")->ino;
    REQUIRE(two.mkdir(dir, "old").is_ok());
    cluster.run_for(10 * kSecond);
    REQUIRE(one.caches(dir, "old"));
    const uint64_t attaches = cluster.traffic.attaches;
    cluster.network.reset_links(1, one.id);
    cluster.run_for(KernelView::kTime / 2);
    REQUIRE(cluster.traffic.attaches > attaches);
    REQUIRE(two.rmdir(dir, "old").is_ok());
    CHECK(one.expired == 1);
}

TEST_CASE_FIXTURE(TwoKernels, "a busy writer with many cached names obeys a recall promptly") {
    constexpr size_t kCached = 1'000;
    const InodeId dir = one.mkdir(kRootInode, "d")->ino;
    size_t files = 0;
    const auto add_file = [&] { REQUIRE(one.file(dir, std::to_string(files++)).is_ok()); };
    while (files < kCached) add_file();
    cluster.run_for(2 * KernelView::kBusy);
    for (size_t i = 0; i < kCached; ++i) REQUIRE(one.caches(dir, std::to_string(i)));
    add_file();
    REQUIRE(one.logged() > 0);

    const Nanos deadline = cluster.now() + kPromptly;
    two.begin_mkdir(dir, "other");
    while (two.is_locked && cluster.now() < deadline) {
        add_file();
        cluster.run_for(kMillisecond);
    }
    CHECK_FALSE(two.is_locked);
    cluster.run_for(2 * KernelView::kTime);
    CHECK(one.expired >= kCached);
    CHECK(one.waited_out() == 0);
    CHECK(one.find(dir, "other").is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test
