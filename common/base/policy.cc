// SPDX-License-Identifier: Apache-2.0
#include "common/base/policy.h"

#include <fmt/format.h>

#include <utility>

#include "common/base/words.h"

namespace lumeofs {
namespace {

constexpr Nanos kSpanMax = 3'650 * kDay;

// Apply reads logged times with this, so its spellings are frozen. Input uses parse_duration().
std::optional<Nanos> parse_logged_time(std::string_view text) {
    constexpr std::pair<char, Nanos> kUnits[] = {
        {'s', kSecond}, {'m', kMinute}, {'h', kHour}, {'d', kDay}};
    for (const auto& [letter, unit] : kUnits) {
        if (!text.ends_with(letter)) continue;
        const auto number = parse_number(text.substr(0, text.size() - 1));
        if (number && *number <= static_cast<uint64_t>(INT64_MAX / unit)) {
            return static_cast<Nanos>(*number) * unit;
        }
    }
    return std::nullopt;
}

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

std::string_view take_field(std::string_view& text) {
    const std::string_view field = text.substr(0, text.find(','));
    text.remove_prefix(field.size());
    return field;
}

struct PolicyStage {
    uint32_t replicas = 0, k = 0, m = 0;
    StorageClass on = {};

    bool is_valid() const { return replicas != 0 || (k != 0 && m != 0); }
    std::string text() const {
        return (k != 0 ? fmt::format("ec:{}+{}", k, m) : fmt::format("replica:{}", replicas)) +
               (on ? "@" + on.text() : "");
    }
};

Result<PolicyStage> take_stage(std::string_view& text) {
    PolicyStage stage;
    if (skip(text, "replica:")) {
        stage.replicas = take_number(text, 1, kMaxReplicas);
    } else if (skip(text, "ec:")) {
        stage.k = take_number(text, 2, Policy::kDataShardsMax);
        if (skip(text, "+")) stage.m = take_number(text, 1, Policy::kParitiesMax);
    }
    if (stage.is_valid() && skip(text, "@")) {
        LFS_ASSIGN(stage.on, parse_storage_class(take_field(text)));
    }
    return stage;
}

}  // namespace

uint64_t Policy::stored_in(uint64_t raw_bytes) const {
    return is_coded() ? raw_bytes / (k + m) * k : raw_bytes / final_replicas();
}

std::string Policy::text() const {
    const PolicyStage first{replicas, 0, 0, hot_class}, last{cold_replicas, k, m, cold_class};
    if (!has_cold_stage()) return first.text();
    if (!has_two_stages)
        return last.text() + (cold == kUsualCold ? "" : ",cold=" + span_text(cold));
    return fmt::format("{},cold={},{}", first.text(), span_text(cold), last.text());
}

Result<Policy> parse_policy(std::string_view text) {
    std::string_view rest = text;
    LFS_ASSIGN(const PolicyStage first, take_stage(rest));
    if (first.replicas != 0 && rest.empty())
        return Policy{.replicas = first.replicas, .hot_class = first.on};
    PolicyStage last = first.replicas == 0 ? first : PolicyStage();
    Nanos cold = Policy::kUsualCold;
    if (first.is_valid() && skip(rest, ",cold=")) {
        LFS_ASSIGN(cold, parse_span(take_field(rest)));
        if (first.replicas != 0 && skip(rest, ",")) {
            LFS_ASSIGN(last, take_stage(rest));
        }
    }
    if (last.is_valid() && rest.empty())
        return Policy{first.replicas,
                      last.k,
                      last.m,
                      cold,
                      last.replicas,
                      first.on,
                      last.on,
                      first.replicas != 0};
    return Status(Errc::inval,
                  fmt::format("expected replica:N with N from 1 to {}, or ec:K+M[,cold=TIME] with "
                              "K from 2 to {} and M from 1 to {}, or classes and stages as in "
                              "replica:3@ssd,cold=7d,ec:4+2@hdd; found '{}'",
                              kMaxReplicas,
                              Policy::kDataShardsMax,
                              Policy::kParitiesMax,
                              text));
}

Result<Policy> parse_format_2_policy(std::string_view text) {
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
    const std::optional<Nanos> time = text == "0" ? 0 : parse_logged_time(text);
    if (time && *time <= kSpanMax) return *time;
    return Status(
        Errc::inval,
        fmt::format("expected a time such as 30m, 12h or 7d, up to 3650d, or 0; found '{}'", text));
}

}  // namespace lumeofs
