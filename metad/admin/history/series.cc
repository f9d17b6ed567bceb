// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/history/series.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <numeric>
#include <span>

#include "common/admin/api.h"
#include "common/base/text.h"

namespace lumeofs::metad {
namespace {

// Points that lie further ahead were measured before the clock was set back.
constexpr Nanos kClockTolerance = kMinute;

struct SeriesFigure {
    enum Summary : uint8_t { mean, highest, last };  // `last` is for whole numbers
    const char* key;
    Summary summary;
};
constexpr SeriesFigure kClusterFigures[] = {{"ops_per_s", SeriesFigure::mean},
                                            {"p50_ms", SeriesFigure::mean},
                                            {"p99_ms", SeriesFigure::highest},
                                            {"read_mbps", SeriesFigure::mean},
                                            {"write_mbps", SeriesFigure::mean},
                                            {"stored_bytes", SeriesFigure::last},
                                            {"inodes", SeriesFigure::last},
                                            {"usable_bytes", SeriesFigure::last},
                                            {"usable_free_bytes", SeriesFigure::last},
                                            {"allocated_bytes", SeriesFigure::last}};
constexpr SeriesFigure kServerFigures[] = {{"read_mbps", SeriesFigure::mean},
                                           {"write_mbps", SeriesFigure::mean},
                                           {"io_latency_ms", SeriesFigure::highest},
                                           {"request_p99_ms", SeriesFigure::highest},
                                           {"free_bytes", SeriesFigure::last}};

std::span<const SeriesFigure> series_figures(std::string_view server) {
    if (server.empty()) return kClusterFigures;
    return kServerFigures;
}

std::optional<double> take_figure(std::string_view& section) {
    constexpr double kLargest = 1e19;  // fits into 64 bits
    const std::string_view text = take_until(section, ',');
    double value = -1;
    std::from_chars(text.data(), text.data() + text.size(), value);
    return value >= 0 && value <= kLargest ? std::optional(value) : std::nullopt;
}

Json section_json(std::string_view server, std::string_view section, Json point) {
    for (const SeriesFigure& figure : series_figures(server)) {
        Json known;
        if (const auto value = take_figure(section))
            known = figure.summary == SeriesFigure::last ? Json(static_cast<uint64_t>(*value))
                                                         : Json(*value);
        point.set(figure.key, known);
    }
    return point;
}

// A status has the rates of its moment, which can be many times those of the step. They stay only
// if the totals do not continue those of `before`, as after a restart.
Json with_mean_rates(Json status, const Json& before) {
    constexpr std::pair<const char*, const char*> kTotals[] = {{"read_mbps", "read_bytes"},
                                                               {"write_mbps", "written_bytes"}};
    const double seconds = (status["clock_ms"].real() - before["clock_ms"].real()) / 1e3;
    for (const auto& [rate, total] : kTotals) {
        const uint64_t first = before[total].number(), last = status[total].number();
        if (seconds >= 1 && !before[total].is_null() && first <= last)
            status.set(rate, as_mbps(static_cast<double>(last - first) / seconds));
    }
    return status;
}

Json server_figures(Json status) {
    if (!status["disks"].is_null()) {
        uint64_t free = 0;
        for (const Json& disk : status["disks"].items()) free += disk["free_bytes"].number();
        status.set("free_bytes", free);
    }
    std::vector<Json> figures;
    for (const SeriesFigure& figure : kServerFigures) figures.push_back(status[figure.key]);
    return figures;
}

std::string figure_text(double value) {
    return fmt::format("{}", value < 1e6 ? std::round(value * 1e3) / 1e3 : std::round(value));
}

std::string summary_text(SeriesFigure::Summary summary, const std::vector<double>& values) {
    if (values.empty()) return "";
    if (summary == SeriesFigure::last) return figure_text(values.back());
    if (summary == SeriesFigure::highest) return figure_text(std::ranges::max(values));
    return figure_text(std::accumulate(values.begin(), values.end(), 0.0) /
                       static_cast<double>(values.size()));
}

// Summarizes the last step that is over and has points, unless that has been done.
void summarize_step(const Journal::Lines& fine, Series::Tier& coarse, Nanos now) {
    const auto end = fine.lower_bound({now - now % coarse.step});
    if (end == fine.begin()) return;
    const Nanos last = std::prev(end)->first.at, start = last - last % coarse.step;
    const Journal::Lines& done = coarse.journal.lines();
    if (done.lower_bound({start}) != done.lower_bound({start + coarse.step})) return;

    std::map<std::string_view, std::vector<std::string_view>> sections;
    for (auto point = fine.lower_bound({start}); point != end; ++point) {
        for (std::string_view rest = point->first.text; !rest.empty();) {
            std::string_view section = take_until(rest, '\t');
            const std::string_view server = take_until(section, '=');
            sections[server].push_back(section);
        }
    }
    std::string text;
    for (auto& [server, own] : sections) {
        text += fmt::format("\t{}=", server);
        for (const SeriesFigure& figure : series_figures(server)) {
            std::vector<double> values;
            for (std::string_view& section : own) {
                if (const auto value = take_figure(section)) values.push_back(*value);
            }
            text += summary_text(figure.summary, values) + ",";
        }
    }
    coarse.journal.add({last, text}, now);
}

}  // namespace

void Series::measure(const Reading& reading) {
    const std::optional<Reading> begun = std::exchange(begun_, reading);
    if (!begun) return;
    Histogram step = reading.requests;
    step.count -= begun->requests.count;
    for (size_t i = 0; i < step.buckets.size(); ++i) step.buckets[i] -= begun->requests.buckets[i];
    const auto time = [&step](double share) {
        return step.count == 0 ? Json() : Json(as_ms(step.quantile(share)));
    };
    Json servers = Json::object();
    double read_mbps = 0, write_mbps = 0;
    for (const auto& [name, now] : reading.servers) {
        const auto before = begun->servers.find(name);
        const Json status =
            before == begun->servers.end() ? now : with_mean_rates(now, before->second);
        read_mbps += status["read_mbps"].real();
        write_mbps += status["write_mbps"].real();
        servers.set(name, server_figures(status));
    }
    Json point = {
        {"clock_ms", reading.wall / kMillisecond},
        {"ops_per_s", static_cast<double>(step.count) * 1e3 / as_ms(reading.now - begun->now)},
        {"p50_ms", time(0.5)},
        {"p99_ms", time(0.99)},
        {"read_mbps", read_mbps},
        {"write_mbps", write_mbps},
        {"servers", servers}};
    for (size_t i = 1; i < tiers_.size(); ++i)
        summarize_step(tiers_[i - 1].journal.lines(), tiers_[i], reading.wall);
    add_whole_point(point.merge(reading.usage), reading.wall);
}

void Series::add_whole_point(const Json& point, Nanos now) {
    std::string text = "\t=";
    const auto append = [&text](const Json& value) {
        text += (value.is_null() ? "" : figure_text(value.real())) + ",";
    };
    for (const SeriesFigure& figure : kClusterFigures) append(point[figure.key]);
    const Json servers = point["servers"];
    for (const std::string& server : servers.keys()) {
        text += fmt::format("\t{}=", server);
        std::ranges::for_each(servers[server].items(), append);
    }
    tiers_[0].journal.add({static_cast<Nanos>(point["clock_ms"].number() * kMillisecond), text},
                          now);
}

std::vector<Json> Series::points(std::string_view server, Nanos span, Nanos now) const {
    const std::string mark = fmt::format("\t{}=", server);
    size_t used = 1;
    while (used < tiers_.size() && tiers_[used - 1].span < span) ++used;
    std::vector<Json> found;
    Nanos covered = now - span;
    while (used > 0) {
        const Tier& tier = tiers_[--used];
        for (const auto& [line, arrival] : tier.journal.lines()) {
            if (line.at <= covered || line.at > now + kClockTolerance) continue;
            covered = line.at;
            const size_t at = line.text.find(mark);
            if (at == std::string::npos) continue;
            std::string_view rest = std::string_view(line.text).substr(at + mark.size());
            found.push_back(section_json(
                server,
                take_until(rest, '\t'),
                {{"clock_ms", line.at / kMillisecond}, {"step_seconds", tier.step / kSecond}}));
        }
    }
    return found;
}

}  // namespace lumeofs::metad
