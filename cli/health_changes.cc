// SPDX-License-Identifier: Apache-2.0
#include "cli/health_changes.h"

#include <algorithm>

#include "common/admin/problem_table.h"
#include "common/base/text.h"

namespace lumeofs::cli {
namespace {

// One key for all causes, so that an outage is reported even if its symptoms alternate.
constexpr const char* kOutageKey = "";
constexpr std::string_view kStatusUnknown = "STATUS_UNKNOWN";

Json status_unknown(const ApiAnswer& status) {
    const ProblemKind& kind =
        *std::ranges::find(kDoctorProblemKinds, kStatusUnknown, &ProblemKind::code);
    const std::string why =
        status.is_ok() ? "this host's key may not list problems" : status.error_text();
    const Json step = {{"text", kind.help}, {"command", Json()}};
    return {{"code", kind.code},
            {"severity", severity_name(kind.severity)},
            {"title", "the status cannot be read: " + escape_controls(why)},
            {"impact", kind.impact},
            {"next", std::vector<Json>(1, step)}};
}

std::map<std::string, Json> problems_by_key(const ApiAnswer& status) {
    std::map<std::string, Json> found;
    if (!status.is_ok() || status.json["problems"].is_null())
        found[kOutageKey] = status_unknown(status);
    for (const Json& one : status.json["problems"].items()) {
        const std::string code = one["code"].text();
        if (needs_attention(one))
            found[code == "NO_LEADER" ? kOutageKey : code + " " + one["about"].text()] = one;
    }
    return found;
}

}  // namespace

bool needs_attention(const Json& problem) {
    return problem["severity"].text() != "info" || problem["code"].text() == "GATEWAY_DOWN";
}

void HealthChanges::observe(const ApiAnswer& status, Nanos now) {
    if (!started_) started_ = now;
    observed_at_ = now;
    is_settled_ = now - *started_ >= delay_;
    const std::map<std::string, Json> seen = problems_by_key(status);
    for (const auto& [key, problem] : seen) {
        if (!problem["muted_until_at"].is_null()) {
            tracked_.erase(key);  // it has not ended
            continue;
        }
        Tracked& one = tracked_.try_emplace(key, Tracked{problem, now}).first->second;
        one.problem = problem;
        one.absent_since.reset();
        one.has_begun |= now - one.first_seen >= delay_;
        if (one.has_begun) ended_.erase(key);
    }
    // Only a leader knows that a problem is over.
    const bool is_outage = seen.contains(kOutageKey);
    for (auto it = tracked_.begin(); it != tracked_.end();) {
        Tracked& one = it->second;
        if (is_outage) {
            one.absent_since.reset();
        } else if (!seen.contains(it->first) && !one.absent_since) {
            one.absent_since = now;
        }
        const bool is_over = one.absent_since && now - *one.absent_since >= delay_;
        if (is_over && one.has_begun) ended_[it->first] = one.problem;
        it = is_over ? tracked_.erase(it) : std::next(it);
    }
    if (health() == delivered_health_) health_unchanged_at_ = now;
    has_other_health_ = now - health_unchanged_at_ > delay_;
}

std::string HealthChanges::health() const {
    std::string health = "healthy";
    for (const auto& [key, one] : tracked_) {
        if (!one.has_begun) continue;
        const std::string severity = one.problem["severity"].text();
        if (one.problem["code"].text() == kStatusUnknown) return "unknown";
        if (severity == "critical") return "damaged";
        if (severity == "warning") health = "degraded";
    }
    return health;
}

std::optional<Json> HealthChanges::report() const {
    std::vector<Json> problems, began, ended;
    bool is_undecided = false;
    for (const auto& [key, one] : tracked_) {
        is_undecided |= !one.has_begun;
        if (one.has_begun) problems.push_back(one.problem);
        if (one.has_begun && !one.is_delivered) began.push_back(one.problem);
    }
    ended.reserve(ended_.size());
    for (const auto& [key, problem] : ended_) ended.push_back(problem);
    const bool has_news =
        delivered_health_.empty() || has_other_health_ || !began.empty() || !ended.empty();
    if (!is_settled_ || !has_news) return std::nullopt;
    // No all-clear is given while the next problem is still within its delay.
    if (is_undecided && problems.empty()) return std::nullopt;
    return Json{{"health", health()},
                {"previous_health", Json::unless_empty(delivered_health_)},
                {"problems", problems},
                {"began", began},
                {"ended", ended}};
}

void HealthChanges::mark_delivered() {
    for (auto& [key, one] : tracked_) one.is_delivered = one.has_begun;
    ended_.clear();
    delivered_health_ = health();
    has_other_health_ = false;
    health_unchanged_at_ = observed_at_;
}

}  // namespace lumeofs::cli
