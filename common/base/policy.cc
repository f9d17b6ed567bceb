// SPDX-License-Identifier: Apache-2.0
#include "common/base/policy.h"

#include <fmt/format.h>

#include <utility>

#include "common/base/words.h"

namespace lumeofs {
namespace {

constexpr Nanos kSpanMax = 3'650 * kDay;

// Takes `word` off the front.
bool skip(std::string_view& text, std::string_view word) {
    if (!text.starts_with(word)) return false;
    text.remove_prefix(word.size());
    return true;
}

// Takes a number in [low, high] off the front; 0: there is none.
uint32_t take_number(std::string_view& text, uint32_t low, uint32_t high) {
    const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
    const uint64_t number = parse_number(text.substr(0, digits)).value_or(0);
    text.remove_prefix(digits);
    return number >= low && number <= high ? static_cast<uint32_t>(number) : 0;
}

}  // namespace

uint64_t Policy::stored_in(uint64_t raw_bytes) const {
    return is_coded() ? raw_bytes / (k + m) * k : raw_bytes / replicas;
}

std::string Policy::text() const {
    if (!is_coded()) return fmt::format("replica:{}", replicas);
    return fmt::format("ec:{}+{}{}", k, m, cold == kUsualCold ? "" : ",cold=" + span_text(cold));
}

Result<Policy> parse_policy(std::string_view text) {
    Policy policy;
    std::string_view rest = text;
    if (skip(rest, "replica:")) {
        policy.replicas = take_number(rest, 1, kMaxReplicas);
        if (policy.replicas != 0 && rest.empty()) return policy;
    } else if (skip(rest, "ec:")) {
        policy.k = take_number(rest, 2, Policy::kDataShardsMax);
        if (skip(rest, "+")) policy.m = take_number(rest, 1, Policy::kParitiesMax);
        policy.cold = Policy::kUsualCold;
        if (skip(rest, ",cold=")) {
            LFS_ASSIGN(policy.cold, parse_span(std::exchange(rest, "")));
        }
        if (policy.k != 0 && policy.m != 0 && rest.empty()) return policy;
    }
    return Status(Errc::inval,
                  fmt::format("expected replica:N with N from 1 to {}, or ec:K+M[,cold=TIME] with "
                              "K from 2 to {} and M from 1 to {}; found '{}'",
                              kMaxReplicas,
                              Policy::kDataShardsMax,
                              Policy::kParitiesMax,
                              text));
}

std::string span_text(Nanos time) {
    if (time == 0) return "0";
    for (const auto& [letter, unit] : {std::pair{'d', kDay}, {'h', kHour}, {'m', kMinute}}) {
        if (time % unit == 0) return fmt::format("{}{}", time / unit, letter);
    }
    return fmt::format("{}s", time / kSecond);
}

Result<Nanos> parse_span(std::string_view text) {
    const std::optional<Nanos> time = text == "0" ? 0 : parse_time(text);
    if (time && *time <= kSpanMax) return *time;
    return Status(
        Errc::inval,
        fmt::format("expected a time such as 30m, 12h or 7d, up to 3650d, or 0; found '{}'", text));
}

}  // namespace lumeofs
