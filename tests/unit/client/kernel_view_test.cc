// SPDX-License-Identifier: Apache-2.0
#include "client/names/kernel_view.h"

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// A kernel that obeys orders about names when the test says so.
struct Lending {
    static constexpr InodeId kDir{5}, kOther{6};

    explicit Lending(bool expires = true) {
        KernelCaches caches;
        caches.forget_attr = [this](InodeId) { ++forgotten; };
        const auto expire = [this](InodeId, auto names, const Task& done) {
            std::ranges::sort(names);
            expired = names;
            obey = done;
        };
        if (expires) caches.expire_names = expire;
        view.set_kernel(caches);
    }
    Nanos lend(const std::string& name) { return view.lend_name(kDir, name, loop.now() + kMinute); }
    void take_back(InodeId ino = kDir) {
        view.take_back(ino, [this] { taken = true; });
    }
    void run_for(Nanos time) { world.run_until(world.now() + time); }

    sim::World world{1};
    sim::ClockSkew skew;
    sim::SimLoop plain{world, 1, skew};
    OwnLoop loop{plain};
    KernelView view{loop};
    int forgotten = 0;
    std::vector<std::string> expired;
    Task obey;
    bool taken = false;
};

}  // namespace

TEST_CASE_FIXTURE(Lending, "a directory that this mount is changing lends its names briefly") {
    view.names_change(kDir);
    CHECK(lend("a") == KernelView::kTimeToWaitOut);
    take_back();
    run_for(KernelView::kBusy);
    CHECK(taken);  // though the order was not obeyed
    CHECK(view.waited_out() == 0);
    view.names_change(kOther);
    run_for(KernelView::kBusy);
    CHECK(view.lend_name(kOther, "b", loop.now() + kMinute) == KernelView::kTime);
}

TEST_CASE_FIXTURE(Lending, "a rename takes no name out from behind a gate") {
    lend("a");
    REQUIRE(view.lend_as(kDir, "a", kOther, "b"));
    view.renamed_between(kDir, kOther);
    CHECK_FALSE(view.is_gated(kOther));
    take_back();
    view.close_gate(kDir);
    view.renamed_between(kDir, kOther);
    CHECK(view.is_gated(kOther));
}

TEST_CASE_FIXTURE(Lending, "nothing is lent beyond the lease") {
    const Nanos now = loop.now();
    CHECK(view.lend_attr(kDir, now + kMinute) == KernelView::kTime);
    CHECK(view.lend_attr(kOther, now + KernelView::kSettle + 7) == 7);
    CHECK(view.lend_name(kOther, "a", now + KernelView::kSettle) == 0);
    CHECK(view.lent() == std::vector{kDir, kOther});
    run_for(KernelView::kTime + KernelView::kSettle);
    CHECK(view.lent().empty());
}

TEST_CASE_FIXTURE(Lending, "an order waits until the last answer has settled, and is waited for") {
    lend("a");
    view.lend_attr(kDir, loop.now() + kMinute);
    take_back();
    run_for(KernelView::kSettle - kMillisecond);
    CHECK((expired.empty() && forgotten == 0));
    CHECK(lend("b") == 0);
    run_for(100 * kMillisecond);
    CHECK((expired == std::vector<std::string>{"a"} && forgotten == 1 && !taken));
    obey();
    CHECK(taken);
    CHECK(view.waited_out() == 0);
}

TEST_CASE_FIXTURE(Lending, "a directory whose order came too late is held back for long") {
    lend("a");
    take_back();
    run_for(KernelView::kTime);
    CHECK_FALSE(taken);
    run_for(KernelView::kSettle + kMillisecond);
    CHECK((taken && view.waited_out() == 1));
    run_for(kMinute);
    view.tick();
    CHECK(lend("a") == 0);
}

TEST_CASE("a kernel that takes no orders has names for a moment, which is waited out") {
    Lending old(false);
    CHECK(old.lend("a") == KernelView::kTimeToWaitOut);
    old.take_back();
    old.run_for(KernelView::kTimeToWaitOut);
    CHECK_FALSE(old.taken);
    old.run_for(KernelView::kSettle + kMillisecond);
    CHECK((old.taken && old.view.waited_out() == 0));
}

TEST_CASE_FIXTURE(Lending, "a name that is renamed during an order gets an order of its own") {
    lend("a");
    take_back();
    run_for(100 * kMillisecond);
    REQUIRE(view.lend_as(kDir, "a", kDir, "b"));
    std::exchange(obey, nullptr)();
    CHECK((!taken && expired == std::vector<std::string>{"a", "b"}));
    obey();
    CHECK(taken);
}

TEST_CASE_FIXTURE(Lending, "a gate stands in for an order that waits for a change of ours") {
    lend("a");
    view.close_gate(kDir);
    CHECK_FALSE(view.is_gated(kDir));
    take_back();
    view.close_gate(kDir);
    REQUIRE((taken && forgotten == 1 && view.is_gated(kDir)));
    bool passed = false;
    view.wait_at_gate(kDir, [&] { passed = !view.is_gated(kDir); });
    run_for(100 * kMillisecond);
    CHECK_FALSE(passed);
    obey();
    CHECK(passed);
}

TEST_CASE_FIXTURE(Lending, "the kernel keeps an ACL only under a lease") {
    view.tell_acl(kDir, false);
    CHECK(forgotten == 1);
    view.tell_acl(kDir, true);
    view.tell_acl(kOther, true);
    CHECK(forgotten == 1);
    take_back();
    CHECK((taken && forgotten == 2));
    view.forget_acls();
    CHECK(forgotten == 3);
    view.tell_acl(kOther, true);
    view.tick();  // or it would be noted for ever
    CHECK(forgotten == 4);
}

TEST_CASE_FIXTURE(Lending,
                  "a change of this mount is not undone by an answer that is still on its way") {
    view.lend_attr(kDir, loop.now() + kMinute);
    view.lend_attr(kOther, loop.now() + kMinute);
    view.changes(kDir);
    CHECK(forgotten == 1);
    run_for(KernelView::kSettle);
    view.changes(kOther);
    CHECK(forgotten == 1);
}

}  // namespace lumeofs::client_test
