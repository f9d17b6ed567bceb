// SPDX-License-Identifier: Apache-2.0
// The resolver on a real loop, with a name service that the test can hold up.
#include "common/rpc/resolver.h"

#include <doctest/doctest.h>
#include <pthread.h>

#include <atomic>

#include "tests/unit/common/rpc/rpc_fixture.h"

namespace lumeofs::rpctest {
namespace {

// Lookup N of "held" returns once `released` has reached N. Shared with the lookup threads.
struct NameService {
    Count begun, released, ended;
    std::atomic<int> lookups = 0;
    std::atomic<bool> fails = false;

    Result<Hosts> look_up(const std::string& name) {
        if (name != "held") return Hosts{"10.0.1.1"};
        const int number = ++lookups;
        begun.add();
        released.reaches(number);
        ended.add();
        if (fails) return Status(Errc::inval, "unknown host held");
        return Hosts{"10.0.0." + std::to_string(number)};
    }
};

struct Resolving {
    ~Resolving() {
        loop.run_and_wait([this] { resolver.reset(); });
        service->released.add(1'000);
    }

    Result<Hosts> resolve(const std::string& name, Nanos patience = kMinute) {
        Count done;
        Result<Hosts> answer = Errc::canceled;
        loop.run_and_wait([&] {
            resolver->resolve(name, loop.now() + patience, [&](Result<Hosts> got) {
                answer = std::move(got);
                done.add();
            });
        });
        REQUIRE(done.reaches(1));
        loop.run_and_wait([] {});
        return answer;
    }

    void let_answer_age() {
        Count aged;
        loop.run_and_wait([&] { loop.after(Resolver::kFresh, [&aged] { aged.add(); }); });
        REQUIRE(aged.reaches(1));
        loop.run_and_wait([] {});
    }

    std::shared_ptr<NameService> service = std::make_shared<NameService>();
    RealLoop loop;
    std::unique_ptr<Resolver> resolver =
        std::make_unique<Resolver>(loop, std::bind_front(&NameService::look_up, service));
};

TEST_CASE("a silent name has one lookup, and delays neither other names nor the end") {
    const auto service = [] {
        Resolving names;
        for (int i = 0; i < 10; ++i)
            CHECK(names.resolve("held", kMillisecond).code() == Errc::timeout);
        CHECK(*names.resolve("other") == Hosts{"10.0.1.1"});
        REQUIRE(names.service->begun.reaches(1));
        names.loop.run_and_wait([&] { names.resolver.reset(); });
        CHECK(names.service->ended.get() == 0);
        return names.service;
    }();
    CHECK(service->ended.reaches(1));
    CHECK(service->lookups == 1);
}

TEST_CASE("the last answer serves while a name is silent or fails, until there is a new one") {
    Resolving names;
    names.service->released.add();
    CHECK(*names.resolve("held") == Hosts{"10.0.0.1"});
    names.let_answer_age();
    CHECK(*names.resolve("held") == Hosts{"10.0.0.1"});
    REQUIRE(names.service->begun.reaches(2));
    CHECK(names.service->ended.get() == 1);

    names.service->fails = true;
    names.service->released.add();
    REQUIRE(names.service->ended.reaches(2));
    names.let_answer_age();
    CHECK(*names.resolve("held") == Hosts{"10.0.0.1"});

    names.service->fails = false;
    names.service->released.add(100);
    Hosts latest = {"10.0.0.1"};
    for (int i = 0; i < 20 && latest == Hosts{"10.0.0.1"}; ++i) {
        names.let_answer_age();
        latest = *names.resolve("held");
    }
    CHECK(latest != Hosts{"10.0.0.1"});
}

TEST_CASE("a name that never had an address gives the error of its lookup") {
    Resolving names;
    names.service->fails = true;
    names.service->released.add();
    const Status unknown = names.resolve("held").status();
    CHECK(unknown.code() == Errc::inval);
    CHECK(unknown.text() == "unknown host held");
}

TEST_CASE("a lookup for which no thread can start fails, and the last answer still counts") {
    Resolving names;
    REQUIRE(names.resolve("known").is_ok());
    names.let_answer_age();
    pthread_attr_t usual = {}, impossible = {};
    REQUIRE(pthread_getattr_default_np(&usual) == 0);
    REQUIRE(pthread_attr_init(&impossible) == 0);
    REQUIRE(pthread_attr_setstacksize(&impossible, SIZE_MAX / 4 + 1) == 0);
    REQUIRE(pthread_setattr_default_np(&impossible) == 0);
    CHECK(names.resolve("new").code() == Errc::disconnected);
    CHECK(names.resolve("known").is_ok());
    REQUIRE(pthread_setattr_default_np(&usual) == 0);
    pthread_attr_destroy(&usual);
    pthread_attr_destroy(&impossible);
    names.let_answer_age();
    CHECK(names.resolve("new").is_ok());
}

}  // namespace
}  // namespace lumeofs::rpctest
