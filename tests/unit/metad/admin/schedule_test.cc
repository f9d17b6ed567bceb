// SPDX-License-Identifier: Apache-2.0
#include "metad/backup/schedule.h"

#include "doctest/doctest.h"

namespace lumeofs::backup {

TEST_CASE("backups are due once a day, each metad an hour later, also past midnight") {
    const Schedule plan = *Schedule::parse({{"to", "/b"}, {"daily", "23:30"}});
    const Nanos midnight = 20'000 * kDay;
    CHECK(plan.last_due(midnight, 0) == midnight - 30 * kMinute);
    CHECK(plan.last_due(midnight, 1) == midnight + 30 * kMinute - kDay);
    CHECK(plan.last_due(midnight + 30 * kMinute, 1) == midnight + 30 * kMinute);
}

TEST_CASE("a schedule is stored as it was given, and the newest counts") {
    const Json given = {
        {"to", "/b"}, {"daily", "02:05"}, {"keep", "36h"}, {"keep_full", 2}, {"log_every", "90s"}};
    const std::string word = Schedule::parse(given)->json().compact();
    CHECK(word == given.compact());
    constexpr auto kKind = wire::DirectiveKind::backup;
    const auto found = schedule_in(metad::Records(
        {{kKind, {}, "restored", 3}, {kKind, {}, word, 2}, {kKind, {}, "{\"to\":\"/old\"}", 1}}));
    CHECK(found->json().compact() == word);
    for (const auto& [key, value] : {std::pair("to", "b"),
                                     {"daily", "24:00"},
                                     {"keep", "0d"},
                                     {"keep_full", "0"},
                                     {"log_every", "2h"}}) {
        CHECK(Schedule::parse(Json(given).set(key, value)).code() == Errc::inval);
    }
}

}  // namespace lumeofs::backup
