// SPDX-License-Identifier: Apache-2.0
#include "common/base/quantities.h"

#include <absl/strings/ascii.h>
#include <absl/time/civil_time.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <set>

#include "common/base/absl_view.h"
#include "common/base/text.h"
#include "common/base/words.h"

namespace lumeofs {
namespace {

__extension__ using WideCount = unsigned __int128;

constexpr std::string_view kDecimalDigits = "0123456789";
constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

Status invalid(std::string_view cause) { return Status(Errc::inval, cause); }

template <typename T>
Result<T> naming(std::string_view kind, std::string_view text, Result<T> result) {
    if (result) return result;
    return result.status().with_context(fmt::format("invalid {} '{}'", kind, excerpt(text, 40)));
}

// Removes the leading characters that are in `set`, and returns them.
std::string_view take_all(std::string_view& text, std::string_view set) {
    const std::string_view run = text.substr(0, text.find_first_not_of(set));
    text.remove_prefix(run.size());
    return run;
}

bool take_one(std::string_view& text, std::string_view set) {
    if (text.empty() || set.find(text[0]) == set.npos) return false;
    text.remove_prefix(1);
    return true;
}

// A decimal number, kept exact, and the word after it.
struct Quantity {
    uint64_t whole = 0, fraction = 0, denominator = 1;
    std::string_view unit;

    WideCount times(uint64_t factor) const {
        return WideCount{whole} * factor +
               (WideCount{fraction} * factor + denominator / 2) / denominator;
    }
};

Result<Quantity> take_quantity(std::string_view& text) {
    if (text.starts_with('-')) return invalid("it cannot be negative");
    const std::string_view whole = take_all(text, kDecimalDigits);
    const std::string_view fraction = take_one(text, ".") ? take_all(text, kDecimalDigits) : "";
    if (whole.empty() && fraction.empty()) return invalid("a number is expected");
    if (text.starts_with(',')) return invalid("a comma is ambiguous; write 1.5 or 1500");
    if (!whole.empty() && !parse_number(whole)) return invalid("it is too large");
    if (fraction.size() > 18) return invalid("it has more than 18 decimal places");
    Quantity out;
    out.whole = parse_number(whole).value_or(0);
    out.fraction = parse_number(fraction).value_or(0);
    for (size_t i = 0; i < fraction.size(); ++i) out.denominator *= 10;
    take_all(text, " ");
    out.unit = take_all(text, kLetters);
    take_all(text, " ");
    return out;
}

Result<uint64_t> size_unit(std::string_view typed, uint64_t base_of_letter) {
    const std::string unit = absl::AsciiStrToLower(to_absl(typed));
    if (unit.empty() || unit == "b" || unit == "byte" || unit == "bytes") return uint64_t{1};
    const size_t power = std::string_view("kmgtpe").find(unit[0]);
    const std::string rest = unit.substr(1);
    if (power == unit.npos || !(rest.empty() || rest == "b" || rest == "i" || rest == "ib"))
        return invalid("unknown unit; use K, M, G, T or P, optionally followed by iB or B");
    if (typed[0] != unit[0] && typed.ends_with('b'))
        return invalid("a small b can mean bits; write B for bytes");
    const uint64_t base = rest.empty() ? base_of_letter : rest == "b" ? 1'000 : 1'024;
    uint64_t factor = base;
    for (size_t i = 0; i < power; ++i) factor *= base;
    return factor;
}

Result<uint64_t> read_size(std::string_view text, uint64_t base_of_letter) {
    LFS_ASSIGN(const Quantity size, take_quantity(text));
    if (!text.empty()) return invalid("one number and one unit are expected, such as 10GiB");
    LFS_ASSIGN(const uint64_t unit, size_unit(size.unit, base_of_letter));
    if (unit == 1 && size.denominator != 1)
        return invalid("a decimal point needs a unit such as G");
    const WideCount bytes = size.times(unit);
    if (bytes > UINT64_MAX) return invalid("it is too large");
    // Zero often means "unlimited", so nothing is rounded to it.
    if (bytes == 0 && size.fraction != 0) return invalid("it is less than a byte");
    return static_cast<uint64_t>(bytes);
}

Result<Nanos> duration_unit(std::string_view typed) {
    constexpr std::pair<std::string_view, Nanos> kUnits[] = {
        {" ms msec millisecond milliseconds ", kMillisecond},
        {" s sec secs second seconds ", kSecond},
        {" m min mins minute minutes ", kMinute},
        {" h hr hrs hour hours ", kHour},
        {" d day days ", kDay},
        {" w wk week weeks ", 7 * kDay},
        {" y yr year years ", 365 * kDay}};
    if (typed == "M") return invalid("M can mean minutes or months; write min, or days");
    const std::string unit = absl::AsciiStrToLower(to_absl(typed));
    if (unit.starts_with("mo")) return invalid("months differ in length; write days");
    for (const auto& row : kUnits) {
        if (row.first.find(" " + unit + " ") != row.first.npos) return row.second;
    }
    return invalid(
        fmt::format("{} unit; use ms, s, m, h, d, w or y", unit.empty() ? "missing" : "unknown"));
}

Result<Nanos> read_duration(std::string_view text, Nanos resolution) {
    if (text == "0") return Nanos{0};
    WideCount sum = 0;
    Nanos previous = INT64_MAX;
    do {
        LFS_ASSIGN(const Quantity part, take_quantity(text));
        LFS_ASSIGN(const Nanos unit, duration_unit(part.unit));
        if (unit >= previous) return invalid("give each unit once, the largest first");
        previous = unit;
        sum += part.times(static_cast<uint64_t>(unit));
        if (sum > WideCount{INT64_MAX}) return invalid("it is too large");
        if (sum == 0 && part.fraction != 0) return invalid("it is too small");
    } while (!text.empty());
    if (static_cast<Nanos>(sum) % resolution != 0)
        return invalid("it must be a multiple of " + time_text(resolution));
    return static_cast<Nanos>(sum);
}

// A number of up to `digits` digits; -1 if there is none.
int take_field(std::string_view& text, size_t digits) {
    const size_t size = std::min({text.find_first_not_of(kDecimalDigits), text.size(), digits});
    const auto number = parse_number(text.substr(0, size));
    text.remove_prefix(size);
    return number ? static_cast<int>(*number) : -1;
}

// HH:MM[:SS[.FRACTION]], as the time since midnight. Second 60 is a leap second.
Result<Nanos> take_clock_time(std::string_view& text) {
    const int hour = take_field(text, 2);
    const int minute = take_one(text, ":") ? take_field(text, 2) : -1;
    const bool has_seconds = take_one(text, ":");
    const int second = has_seconds ? take_field(text, 2) : 0;
    if (hour < 0 || minute < 0 || second < 0) return invalid("write the time as HH:MM[:SS]");
    if (hour > 23 || minute > 59 || second > 60) return invalid("there is no such time of day");
    Nanos time = hour * kHour + minute * kMinute + second * kSecond, place = kSecond;
    if (has_seconds && take_one(text, ".,")) {
        for (char digit : take_all(text, kDecimalDigits)) time += (digit - '0') * (place /= 10);
    }
    return time;
}

// In seconds east of UTC.
Result<time_t> zone_offset(std::string_view text) {
    const std::string name = absl::AsciiStrToLower(to_absl(text));
    if (name == "z" || name == "utc" || name == "gmt") return time_t{0};
    const int sign = text.starts_with('-') ? -1 : 1;
    const int hours = take_one(text, "+-") ? take_field(text, 2) : -1;
    take_one(text, ":");
    const int minutes = text.empty() ? 0 : text.size() == 2 ? take_field(text, 2) : -1;
    if (hours < 0 || hours > 23 || minutes < 0 || minutes > 59 || !text.empty())
        return invalid("write the time zone as UTC, Z or an offset such as +01:00");
    return time_t{sign * (hours * 3'600 + minutes * 60)};
}

// `shown` is the reading of a local clock, counted as if it were UTC. libc is asked, because
// Abseil takes a rule in TZ, such as JST-9, for UTC.
Result<time_t> local_offset(time_t shown) {
    tzset();
    const auto offset_at = [](time_t moment) {
        tm parts = {};
        localtime_r(&moment, &parts);
        return time_t{parts.tm_gmtoff};
    };
    std::set<time_t> fitting;
    for (const time_t nearby : {shown - kDay / kSecond, shown + kDay / kSecond}) {
        const time_t offset = offset_at(nearby);
        if (offset_at(shown - offset) == offset) fitting.insert(offset);
    }
    if (fitting.size() == 1) return *fitting.begin();
    return invalid(fmt::format("a clock change {} this local time; add an offset such as +01:00",
                               fitting.empty() ? "skips" : "repeats"));
}

Result<Nanos> read_date(std::string_view text) {
    if (take_one(text, "@")) {
        if (text.find_first_not_of("0123456789.") != text.npos)
            return invalid("seconds since 1970 are expected after @");
        return read_duration(std::string(text) + "s", 1);
    }
    const int year = take_field(text, 4);
    const int month = take_one(text, "-") ? take_field(text, 2) : -1;
    const int day = take_one(text, "-") ? take_field(text, 2) : -1;
    if (year < 100 || month < 0 || day < 0) return invalid("write the date as YYYY-MM-DD");
    if (year < 1970 || year > 2200) return invalid("the year must be from 1970 to 2200");
    const absl::CivilDay date(year, month, day);
    if (date.month() != month || date.day() != day) return invalid("there is no such day");
    Nanos shown = (date - absl::CivilDay()) * kDay;
    take_all(text, " \t");
    if (take_one(text, "Tt") || text.find_first_of(kDecimalDigits) == 0) {
        LFS_ASSIGN(const Nanos time, take_clock_time(text));
        shown += time;
    } else if (text.find_first_of("+-") == 0) {
        return invalid("write a space or T before the time");
    }
    take_all(text, " \t");
    LFS_ASSIGN(const time_t offset,
               text.empty() ? local_offset(shown / kSecond) : zone_offset(text));
    return shown - offset * kSecond;
}

}  // namespace

Result<uint64_t> parse_size(std::string_view text) {
    return naming("size", text, read_size(trim(text), 1'024));
}

Result<uint64_t> parse_rate(std::string_view text) {
    std::string_view size = trim(text);
    if (size.ends_with("/s")) size.remove_suffix(2);
    return naming("rate", text, read_size(size, 1'000));
}

Result<Nanos> parse_duration(std::string_view text, Nanos resolution) {
    return naming("duration", text, read_duration(trim(text), resolution));
}

Result<Nanos> parse_date(std::string_view text) {
    return naming("date", text, read_date(trim(text)));
}

bool looks_like_date(std::string_view text) {
    return trim(text).starts_with('@') || trim(text).find_first_of("-/", 1) != text.npos;
}

Result<uint64_t> parse_size_in(std::string_view text, uint64_t unit) {
    if (const auto bare = parse_number(trim(text))) return *bare;
    LFS_ASSIGN(const uint64_t bytes, parse_size(text));
    if (bytes % unit == 0) return bytes / unit;
    return naming<uint64_t>("size", text, invalid("it must be a multiple of " + size_text(unit)));
}

Result<uint64_t> parse_duration_in(std::string_view text, Nanos unit) {
    if (const auto bare = parse_number(trim(text))) return *bare;
    LFS_ASSIGN(const Nanos time, parse_duration(text, unit));
    return static_cast<uint64_t>(time / unit);
}

Result<uint64_t> parse_in_unit(std::string_view text, std::string_view unit) {
    if (unit == "bytes") return parse_size(text);
    if (unit == "milliseconds") return parse_duration_in(text, kMillisecond);
    if (unit == "days") return parse_duration_in(text, kDay);
    std::string_view number = trim(text);
    if (unit == "percent" && number.ends_with('%')) number.remove_suffix(1);
    if (const auto bare = parse_number(trim(number))) return *bare;
    if (unit != "megabytes per second") return Status(Errc::inval);
    LFS_ASSIGN(const uint64_t rate, parse_rate(text));
    // No rate in MiB/s would be exact, so it is rounded, but never to 0, which has its own meaning.
    if (rate != 0 && rate < kMegabyte)
        return naming<uint64_t>("rate", text, invalid("it is less than 1 MB/s"));
    return rate / kMegabyte + (rate % kMegabyte >= kMegabyte / 2 ? 1 : 0);
}

std::string cause_of(const Status& status) {
    return status.text().empty() ? "" : fmt::format(" ({})", status.text());
}

}  // namespace lumeofs
