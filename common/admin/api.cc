// SPDX-License-Identifier: Apache-2.0
#include "common/admin/api.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "common/base/words.h"

namespace lumeofs {

Right right_of(Role role) {
    switch (role) {
        case Role::admin: return Right::admin;
        case Role::metrics: return Right::view;
        case Role::client: return Right::glance;
        case Role::metad:
        case Role::chunkd:
        case Role::join: break;
    }
    return Right::any;
}

Result<uint64_t> ApiRequest::number(std::string_view key,
                                    uint64_t usual,
                                    uint64_t low,
                                    uint64_t high) const {
    const Json given = arguments[key];
    if (given.is_null()) return usual;
    const auto value = parse_number(given.text());
    if (value && *value >= low && *value <= high) return *value;
    return Status(
        Errc::inval,
        fmt::format(
            "{} must be a whole number from {} to {}, not {}", key, low, high, given.compact()));
}

Result<std::string> ApiRequest::choice(std::string_view key,
                                       std::initializer_list<std::string_view> allowed) const {
    const Json given = arguments[key];
    if (given.is_null() || std::ranges::count(allowed, given.text()) != 0) return given.text();
    return Status(
        Errc::inval,
        fmt::format("{} must be {}, not {}", key, fmt::join(allowed, " or "), given.compact()));
}

bool ApiRequest::is_about_one_volume() const {
    for (const char* whole :
         {"/cluster/status", "/raft/status", "/raft/compact", "/raft/recover",
          "/raft/adopt",     "/file",        "/dirstat",      "/dirstat/largest",
          "/activity",       "/policy",      "/policies",     "/quotas",
          "/locks",          "/optimize",    "/gc/unknown",   "/backup/newer",
          "/synceronly",     "/backup",      "/stats",        "/stats/slow-requests"}) {
        if (path == whole) return true;
    }
    for (const char* start : {"/sessions",
                              "/jobs",
                              "/chunks",
                              "/owner-quotas",
                              "/snapshots",
                              "/trash",
                              "/changes",
                              "/rebalance",
                              "/recovery",
                              "/backup/streams"}) {
        if (path.starts_with(start)) return path != "/recovery/speed";
    }
    return path == "/raft/members" && !is_order();
}

Nanos ApiRequest::patience() const {
    // A comparison with the live tree waits for writers, as a new snapshot does.
    if (is_order() || path == "/snapshots/diff") return 30 * kSecond;
    if (path != "/debug/pprof/profile") return 5 * kSecond;
    const auto seconds = number("seconds", 30, 1, 300);
    return (5 + static_cast<Nanos>(seconds ? *seconds : 0)) * kSecond;
}

ApiAnswer api_error(int status,
                    std::string_view code,
                    std::string_view message,
                    std::string_view next) {
    // These errors quote the request, which can be huge. Their cause is at the start or the end.
    constexpr size_t kMessageMax = 2'048, kStartKept = 120, kEndKept = 240;
    std::string text(message);
    if ((status == 400 || status == 404) && text.size() > kMessageMax) {
        size_t from = kStartKept, to = text.size() - kEndKept;
        while (from < to && (text[from] & 0xc0) == 0x80) ++from;
        while (from < to && (text[to] & 0xc0) == 0x80) --to;
        text.replace(from, to - from, "...");
    }
    Json error = {{"code", code}, {"message", text}};
    if (!next.empty()) error.set("next", next);
    return {status, {{"error", error}}};
}

ApiAnswer api_error(const Status& status) {
    constexpr struct {
        Errc errc;
        int status;
        const char* code;
    } kCodes[] = {
        {Errc::inval, 400, "bad_request"},   {Errc::nametoolong, 400, "bad_request"},
        {Errc::loop, 400, "bad_request"},    {Errc::acces, 403, "forbidden"},
        {Errc::perm, 403, "forbidden"},      {Errc::noent, 404, "not_found"},
        {Errc::notdir, 404, "not_found"},    {Errc::not_found, 404, "not_found"},
        {Errc::busy, 409, "busy"},           {Errc::conflict, 409, "conflict"},
        {Errc::isdir, 409, "conflict"},      {Errc::notempty, 409, "conflict"},
        {Errc::again, 429, "busy"},          {Errc::exist, 412, "exists"},
        {Errc::toobig, 413, "too_large"},    {Errc::io, 500, "failed"},
        {Errc::nosys, 501, "not_available"}, {Errc::not_leader, 503, "no_leader"},
        {Errc::nospc, 507, "no_space"},      {Errc::dquot, 507, "over_quota"},
        {Errc::mlink, 409, "conflict"},      {Errc::rofs, 409, "conflict"},
        {Errc::xdev, 409, "conflict"},       {Errc::opnotsupp, 409, "conflict"},
        {Errc::fbig, 409, "conflict"},       {Errc::range, 409, "conflict"},
        {Errc::overflow, 409, "conflict"},   {Errc::nodata, 409, "conflict"},
    };
    const std::string text =
        status.text().empty() ? errc_text(status.code()) : std::string(status.text());
    for (const auto& row : kCodes) {
        if (row.errc == status.code()) return api_error(row.status, row.code, text);
    }
    return api_error(503, "unavailable", text);  // callers repeat the request
}

ApiAnswer not_leader(const std::string& leader) {
    ApiAnswer answer =
        api_error(503, "no_leader", "this metad is not the leader", "lumeofs status");
    if (!leader.empty()) answer.json.set("leader_address", leader);
    return answer;
}

ApiAnswer api_list(const std::vector<Json>& items, uint64_t next) {
    return {200, {{"items", items}, {"next", next == 0 ? Json() : Json(std::to_string(next))}}};
}

double as_mbps(double bytes_per_second) {
    return std::round(bytes_per_second / kMegabyte * 100) / 100;
}

double percent(uint64_t part, uint64_t all) {
    if (all == 0) return 0;
    return std::round(static_cast<double>(part) / static_cast<double>(all) * 10'000) / 100;
}

Json Progress::json() const {
    Json eta;
    if (state == "running" && per_second > 0) {
        eta = static_cast<uint64_t>(std::ceil(static_cast<double>(left) / per_second));
    }
    return {{"kind", kind},
            {"state", state},
            {"why", Json::unless_empty(why)},
            {"done", done},
            {"left", left},
            {"bytes_left", bytes_left},
            {"rate_mbps", state == "running" ? as_mbps(bytes_per_second) : 0.0},
            {"eta_seconds", eta},
            {"started_at", started == 0 ? Json() : Json(date_text(started))}};
}

}  // namespace lumeofs
