// SPDX-License-Identifier: Apache-2.0
#include "common/base/quantities.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <cstdlib>
#include <map>

#include "common/base/inode_flags.h"
#include "common/base/policy.h"
#include "common/base/prng.h"
#include "common/base/rule_values.h"
#include "common/base/words.h"

using namespace lumeofs;

namespace {

void check_values(auto parse, const std::map<std::string, int64_t>& cases) {
    for (const auto& one : cases) {
        const auto value = parse(one.first);
        REQUIRE_MESSAGE(value.is_ok(), one.first);
        CHECK_MESSAGE(static_cast<int64_t>(*value) == one.second, one.first);
    }
}

void check_causes(auto parse, const std::map<std::string, std::string>& cases) {
    for (const auto& one : cases) {
        const std::string error = cause_of(parse(one.first).status());
        CHECK_MESSAGE(error.find(one.second) != error.npos, one.first, error);
    }
}

}  // namespace

TEST_CASE("sizes and rates") {
    constexpr int64_t kGiB = 1 << 30;
    check_values(parse_size,
                 {{"0", 0},
                  {"007", 7},
                  {"10G", 10 * kGiB},
                  {"10g", 10 * kGiB},
                  {"10GiB", 10 * kGiB},
                  {" 10.0 GiB\r\n", 10 * kGiB},
                  {"1.5T", 1536 * kGiB},
                  {"10GB", 10'000'000'000},
                  {"0.1K", 102}});
    check_values(parse_rate, {{"50M", 50'000'000}, {"1.5 MB/s", 1'500'000}, {"1GiB/s", kGiB}});
    check_causes(parse_size,
                 {{"", "number"},
                  {"-1", "negative"},
                  {"1,5G", "comma"},
                  {"1.000", "needs a unit"},
                  {"10Gb", "bits"},
                  {"10Gbit", "unknown unit"},
                  {"1e3", "one number"},
                  {"16E", "too large"},
                  {"18446744073709551616", "too large"},
                  {"0.0001K", "less than a byte"}});
    CHECK(*parse_size_in("2G", 1 << 20) == 2048);
    CHECK(*parse_size_in("2", 1 << 20) == 2);
    CHECK(!parse_size_in("2K", 1 << 20));
}

TEST_CASE("durations") {
    const auto parse = [](std::string_view text) { return parse_duration(text); };
    check_values(parse,
                 {{"0", 0},
                  {"1w", 7 * kDay},
                  {"7 days", 7 * kDay},
                  {"30min", 30 * kMinute},
                  {"1h30m", 90 * kMinute},
                  {"1.5h", 90 * kMinute},
                  {"1y", 365 * kDay},
                  {"2000ms", 2 * kSecond}});
    check_causes(parse,
                 {{"7", "missing unit"},
                  {"1h30", "missing unit"},
                  {"1M", "months"},
                  {"2 months", "months"},
                  {"1m1d", "largest first"},
                  {"500ms", "multiple of 1 s"},
                  {"300y", "too large"},
                  {"-1h", "negative"}});
}

TEST_CASE("dates, also around clock changes") {
    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    constexpr Nanos kMidnight = 1'769'817'600 * kSecond;  // 2026-01-31 in UTC
    check_values(parse_date,
                 {{"2026-01-31", kMidnight - kHour},
                  {"2026-01-31 UTC", kMidnight},
                  {"2026-1-31 1:0", kMidnight},
                  {"2026-01-31 01:00:00.123", kMidnight + 123 * kMillisecond},
                  {"2026-01-31 10:00:00 UTC", kMidnight + 10 * kHour},
                  {"2026-01-31T05:30:00+05:30", kMidnight},
                  {"2026-01-30 16:00:00 -0800", kMidnight},
                  {"2026-03-29 03:00", kMidnight + 57 * kDay + kHour},
                  {"@1769817600", kMidnight}});
    check_causes(parse_date,
                 {{"2026-02-31 10:00:00", "no such day"},
                  {"2100-02-29", "no such day"},
                  {"2026-01-31 24:00", "no such time"},
                  {"01/02/2026", "YYYY-MM-DD"},
                  {"26-01-31", "YYYY-MM-DD"},
                  {"2026-01-31-10:00", "before the time"},
                  {"2026-01-31 10:00 PM", "time zone"},
                  {"9999-01-01", "year"},
                  {"2026-03-29 02:30", "skips"},
                  {"2026-10-25 02:30", "repeats"}});
    unsetenv("TZ");
}

TEST_CASE("every printed value is accepted, and earlier spellings keep their meaning") {
    Prng random(1);
    for (int round = 0; round < 2'000; ++round) {
        const uint64_t number = random.next() >> random.between(2, 63);
        CAPTURE(number);
        const uint64_t size = *parse_size(size_text(number));
        REQUIRE(std::max(size, number) - std::min(size, number) <= number / 20 + 1);
        const auto time = static_cast<Nanos>(number);
        const Nanos seconds = time - time % kSecond;
        REQUIRE(std::abs(*parse_duration(time_text(time), kMillisecond) - time) <=
                time / 2 + kMillisecond);
        REQUIRE(*parse_duration(span_text(seconds)) == seconds);
        REQUIRE(*parse_date(date_text(time)) == seconds);
        const uint64_t count = random.below(8'000), unit = random.below(4);
        const std::string span = fmt::format("{}{}", count, "smhd"[unit]);
        const Result<Nanos> logged = parse_span(span);
        REQUIRE(logged.is_ok() == (*parse_duration(span) <= 3'650 * kDay));
        if (logged) REQUIRE(*parse_duration(span) == *logged);
        REQUIRE(!parse_span("99999999999999999d"));
        REQUIRE(*parse_size(fmt::format("{}{}", count, "KMGT"[unit])) == count << (10 * unit + 10));
    }
}

TEST_CASE("rule values are translated, because the grammar of the Raft log never grows") {
    CHECK(*canonical_rule_value(kQuotaBytesName, "1.5KiB:2 kB\n") == "1536:2000");
    CHECK(*canonical_rule_value(kTrashName, "1w") == "7d");
    CHECK(*canonical_rule_value(kPolicyName, "ec:4+2,cold=1h30m") == "ec:4+2,cold=90m");
    CHECK(*canonical_rule_value(kPolicyName, " Replica:3@SSD, Cold=7 days , EC:4+2@hdd\n") ==
          "replica:3@ssd,cold=7d,ec:4+2@hdd");
    CHECK(!canonical_rule_value(kPolicyName, "EC:4+2, COLD=1M"));
    CHECK(!canonical_rule_value(kQuotaInodesName, "1:2:3"));
    CHECK(!parse_span("1w"));
    CHECK(!parse_policy("ec:4+2,cold=1h30m"));
}

TEST_CASE("policies with classes read back, and older policies keep their meaning") {
    CHECK(*canonical_rule_value(kPolicyName, "replica:3@ssd,cold=1w,ec:4+2@hdd") ==
          "replica:3@ssd,cold=7d,ec:4+2@hdd");
    for (const char* bad : {"replica:3@",
                            "replica:3@SSD",
                            "replica:3@1a",
                            "replica:3@a?",
                            "replica:3@abcdefghijklm",
                            "replica:3,cold=1d",
                            "ec:2+1,cold=1d,replica:2"})
        CHECK_FALSE(parse_policy(bad).is_ok());
    CHECK(StorageClass::of("zzzzzzzzzzzz").value <= uint64_t{INT64_MAX});
    const char* forms[] = {"replica:3", "replica:2", "ec:4+2", "ec:4", "replica:0", ""};
    const char* classes[] = {"", "", "@ssd", "@zzzzzzzzzzzz", "@a-1", "@"};
    Prng random(1);
    int staged = 0;
    for (int i = 0; i < 3'000; ++i) {
        std::string text;
        for (uint64_t part = 0, parts = random.between(1, 3); part < parts; ++part) {
            if (part > 0) text += ",";
            text += part == 1 ? "cold=7d" : forms[random.below(6)];
            if (part != 1) text += classes[random.below(6)];
        }
        CAPTURE(text);
        const Result<Policy> policy = parse_policy(text), old = parse_format_2_policy(text);
        CHECK(old.is_ok() == (policy && !policy->needs_classes()));
        if (!policy) continue;
        CHECK(policy->text() == text);
        if (old) CHECK(*old == *policy);
        if (policy->has_two_stages) ++staged;
    }
    CHECK(staged > 50);
}

TEST_CASE("a setting accepts its own unit") {
    constexpr std::string_view kRate = "megabytes per second";
    Prng random(1);
    for (int i = 0; i < 200; ++i) {
        const uint64_t value = random.next() % 100'000;
        const std::string digits = std::to_string(value);
        for (const char* unit : {"", "M", "MB/s", " MB/s", "000kB/s"})
            CHECK(parse_in_unit(digits + unit, kRate).value() == value);
        for (const char* unit : {"", "%", " % "})
            CHECK(parse_in_unit(digits + unit, "percent").value() == value);
        CHECK(!parse_in_unit(digits + "%", ""));
    }
    CHECK(parse_in_unit("100MiB/s", kRate).value() == 105);
    for (const char* text : {"100kB/s", "50Mb/s", "50Mbps", "10%", "1.5", ""})
        CHECK(!parse_in_unit(text, kRate));
    for (const char* text : {"%", "0.1", "10%%", "-1%"}) CHECK(!parse_in_unit(text, "percent"));
}
