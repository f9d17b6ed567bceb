// SPDX-License-Identifier: Apache-2.0
#include "common/base/lifetime.h"

#include <doctest/doctest.h>

#include <optional>

using namespace lumeofs;

TEST_CASE("lifetime: a callback that ends it cancels guards and watches at once") {
    std::optional<Lifetime> lifetime(std::in_place);
    const Lifetime::Watch watch = lifetime->watch();
    int calls = 0;
    const auto callback = lifetime->guard([&](const auto& cancel) {
        ++calls;
        CHECK_FALSE(watch.expired());
        cancel();
        CHECK(watch.expired());
    });
    SUBCASE("destruction") {
        callback([&] { lifetime.reset(); });
    }
    SUBCASE("assignment") {
        callback([&] { *lifetime = Lifetime(); });
    }
    SUBCASE("end") {
        callback([&] { lifetime->end(); });
    }
    SUBCASE("restart") {
        callback([&] { lifetime->restart(); });
    }
    callback([] {});
    CHECK(calls == 1);
}

TEST_CASE("lifetime: a guard that is made while it is inactive never runs") {
    Lifetime lifetime = Lifetime::inactive();
    int sum = 0;
    const auto add = [&](int value) { sum += value; };
    const auto early = lifetime.guard(add);
    CHECK_FALSE(lifetime.is_active());
    early(1);
    lifetime.restart();
    CHECK(lifetime.is_active());
    early(2);
    lifetime.guard(add)(4);
    lifetime.end();
    lifetime.guard(add)(8);
    CHECK(sum == 4);
}

TEST_CASE("lifetime: callbacks may be mutable and move-only, with move-only arguments") {
    const Lifetime lifetime;
    int previous = 0;
    auto replace =
        lifetime.guard([&, kept = std::make_unique<int>(1)](std::unique_ptr<int> next) mutable {
            previous = *std::exchange(kept, std::move(next));
        });
    replace(std::make_unique<int>(2));
    replace(nullptr);
    CHECK(previous == 2);
}

TEST_CASE("lifetime: a shared owner is kept during the call, and no longer") {
    struct Owner : SharedLifetime<Owner> {};
    auto owner = std::make_shared<Owner>();
    const std::weak_ptr weak = owner;
    int calls = 0;
    const auto release = owner->guarded([&] {
        ++calls;
        owner.reset();
        CHECK_FALSE(weak.expired());
    });
    release();
    CHECK(weak.expired());
    release();
    CHECK(calls == 1);
}
