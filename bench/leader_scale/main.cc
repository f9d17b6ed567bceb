// SPDX-License-Identifier: Apache-2.0
// A leader's background work at several numbers of chunks. README.md defines the figures.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <map>

#include "bench/leader_scale/site.h"
#include "common/base/log.h"
#include "common/env/daemon.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/service/metad_service.h"

namespace lumeofs::leader_scale {
namespace {

constexpr size_t kSessions = 1'000;
constexpr int kTrials = 5;

double in_ms(Nanos time) { return static_cast<double>(time) / kMillisecond; }

class Figures {
public:
    void print(const std::string& name, double value, double limit = 0) {
        const bool is_missed = limit != 0 && value > limit;
        has_miss |= is_missed;
        const std::string verdict =
            fmt::format("  {} {:.1f}", is_missed ? "MISSED" : "within", limit);
        fmt::print("  {:<52}{:9.1f}{}\n", name, value, limit != 0 ? verdict : "");
        std::fflush(stdout);
    }
    void compare(const std::string& name, double value) {
        const auto [first, is_first] = first_.emplace(name, value);
        print(name, value, is_first ? 0 : 1.5 * first->second);
    }
    void print_longest_task(Site& site, const std::string& phase) {
        TaskProfile longest;
        Nanos elapsed = 0;
        site.loop.run_and_wait([&] {
            for (Site::Metad& one : site.metads) {
                const TaskProfile own = std::exchange(one.loop.longest, {});
                if (own.processor > longest.processor) longest = own;
                elapsed = std::max(elapsed, std::exchange(one.loop.longest_elapsed, 0));
            }
        });
        print(fmt::format("longest task, {}, ms ({:.1f} elapsed)", phase, in_ms(elapsed)),
              in_ms(longest.processor),
              50);
        fmt::print("{}", longest.text());
    }

    bool has_miss = false;

private:
    std::map<std::string, double> first_;
};

Nanos leader_time(Site& site, const Task& work) {
    const TimedLoop& loop = site.leader().loop;
    Nanos used = 0;
    site.loop.run_and_wait([&] { used -= loop.processor; });
    work();
    site.loop.run_and_wait([&] { used += loop.processor; });
    return used;
}

Nanos percentile(std::vector<Nanos> times, size_t percent) {
    std::ranges::sort(times);
    return times[times.size() * percent / 100];
}

// The median leaves out the timers and renewals that fall between.
double heartbeat_us(Site& site, size_t sessions) {
    site.grow_sessions_to(sessions);
    site.run_for(2 * kBeat);
    std::vector<Nanos> times(2'000);
    for (Nanos& time : times) {
        time = leader_time(site, [&] {
            site.await("a heartbeat", [&](const Task& done) { site.chunkds[0].beat(done); });
        });
    }
    return 1e3 * in_ms(percentile(times, 50));
}

// Adds the latencies to `times`. Returns when the first run of quick queries began.
Nanos query_for(Site& site, Nanos period, std::vector<Nanos>* times) {
    constexpr int kQuickInARow = 20;
    Prng prng(times->size());
    Nanos quick_since = site.loop.now();
    int quick = 0;
    for (const Nanos end = quick_since + period; site.loop.now() < end;) {
        const InodeId file = site.contents.files[prng.below(site.contents.files.size())];
        const Nanos began = site.loop.now();
        site.await("a query",
                   [&](const Task& done) { site.sessions[0].get_attributes(file, done); });
        times->push_back(site.loop.now() - began);
        if (quick < kQuickInARow) quick = times->back() < 5 * kMillisecond ? quick + 1 : 0;
        if (quick == 0) quick_since = site.loop.now();
        site.run_for(2 * kMillisecond);
    }
    return quick_since;
}

void measure_idle(Site& site, Figures& figures) {
    site.order({"PUT", "/policy", {{"path", "/0"}, {"policy", "replica:3"}}});
    const double few = heartbeat_us(site, 10);
    figures.print("heartbeat with 10 sessions, us", few);
    figures.print("heartbeat with 1,000 sessions, us", heartbeat_us(site, kSessions), 1.5 * few);
    figures.compare("idle leader, ms per second",
                    in_ms(leader_time(site, [&] { site.run_for(10 * kSecond); })) / 10);
    std::vector<Nanos> times;
    query_for(site, 2 * kSecond, &times);
    figures.print("query when idle, p99, ms", in_ms(percentile(times, 99)));
    figures.print_longest_task(site, "idle");
}

void measure_elections(Site& site, Figures& figures) {
    std::vector<Nanos> delays, times;
    for (uint64_t election = 1; election <= 3; ++election) {
        Site::Metad& old = site.leader();
        const Nanos began = site.loop.now();
        Nanos greeted = 0;
        old.loop.post([&old] { old.server->step_aside([] {}); });
        site.until("the sessions to attach", [&] {
            greeted = site.sessions[0].greeted_at;
            return std::ranges::all_of(site.sessions,
                                       [=](const Session& one) { return one.attached_at > began; });
        });
        delays.push_back(query_for(site, 11 * kSecond, &times) - greeted);
        site.until("matching holdings reports", [&] {
            return std::ranges::all_of(
                site.chunkds, [=](const Chunkd& one) { return one.matched_reports >= election; });
        });
    }
    figures.compare("election to normal latency, ms", in_ms(percentile(delays, 50)));
    figures.print("query during the reports, p99, ms", in_ms(percentile(times, 99)));
    figures.print_longest_task(site, "elections");
}

// The trials start at evenly spread phases of the leader's timers.
Nanos first_move(Site& site,
                 int trial,
                 const ApiRequest& request,
                 const std::function<bool(const wire::OrderT&)>& counts) {
    metad::MetadService& service = site.leader().server->service();
    Nanos since = 0, moved = 0;
    site.loop.run_and_wait([&] {
        if (service.leading()) since = service.leader()->since;
        site.on_fill = [&](const wire::OrderT& order) {
            if (moved == 0 && counts(order)) moved = site.loop.now();
        };
    });
    site.run_for(kBeat - (site.loop.now() - since + trial * 220 * kMillisecond) % kBeat);
    const Nanos began = site.loop.now();
    site.order(request);
    site.until("a move after " + request.path, [&] { return moved != 0; });
    site.loop.run_and_wait([&] { site.on_fill = {}; });
    return moved - began;
}

void await_rest(Site& site) {
    metad::MetadService& service = site.leader().server->service();
    site.until("the copies to end", [&] {
        const metad::Leader* leader = service.leader();
        return leader && leader->chunkds.pace.under_way().empty() &&
               !leader->chunkds.pace.repairs(site.loop.now());
    });
}

void measure_moves(Site& site, Figures& figures) {
    Nanos policy = 0, server = 0;
    for (int trial = 0; trial < kTrials; ++trial) {
        const size_t dir = site.contents.first_chunks.size() - static_cast<size_t>(kTrials - trial);
        const ApiRequest set{
            "PUT", "/policy", {{"path", fmt::format("/{}", dir)}, {"policy", "replica:4"}}};
        policy += first_move(site, trial, set, [&](const wire::OrderT& order) {
            return order.grant->chunk >= site.contents.first_chunks[dir].value;
        });
        await_rest(site);
    }
    figures.compare("changed policy to first move, ms", in_ms(policy / kTrials));
    for (int trial = 0; trial < kTrials; ++trial) {
        const uint64_t node = kFirstChunkd + site.chunkds.size();
        site.add_chunkd({});
        server +=
            first_move(site, trial, {"POST", "/rebalance/start"}, [=](const wire::OrderT& order) {
                return order.node == node;
            });
        site.order({"POST", "/rebalance/stop"});
        // It must not compete with the next new one.
        site.loop.run_and_wait([&] { site.chunkds.back().chunks = site.chunkds[0].chunks; });
        site.run_for(kBeat);
        await_rest(site);
    }
    figures.compare("new chunkd to first move, ms", in_ms(server / kTrials));
    figures.print_longest_task(site, "moves");
}

void measure_repair(Site& site, Figures& figures) {
    site.loop.run_and_wait([&] { site.chunkds[0].is_dead = true; });
    site.run_for(kNodeLease + kBeat);
    site.order({"POST", "/recovery/speed", {{"speed", "fast"}}});
    first_move(site, 0, {"POST", "/recovery/start"}, [](const wire::OrderT&) { return true; });
    site.loop.run_and_wait([&] {
        for (Chunkd& one : site.chunkds) one.joins = 0;
    });
    const Nanos began = site.loop.now();
    uint64_t joins = 0;
    site.until("repair", [&] {
        joins = 0;
        for (const Chunkd& one : site.chunkds) joins += one.joins;
        return joins >= site.chunkds[0].chunks / 2 || site.loop.now() - began > 5 * kSecond;
    });
    figures.print("repair, replicas per second",
                  1e3 * static_cast<double>(joins) / in_ms(site.loop.now() - began));
    figures.print_longest_task(site, "repair");
}

int run(const std::string& dir, const std::vector<uint64_t>& sizes) {
    Figures figures;
    for (const uint64_t chunks : sizes) {
        fmt::print("{} chunks, {} chunkds, {} sessions\n", chunks, kChunkds, kSessions);
        {
            Site site(dir, chunks);
            measure_idle(site, figures);
            measure_elections(site, figures);
            measure_moves(site, figures);
            measure_repair(site, figures);
        }
        std::filesystem::remove_all(dir);
    }
    return figures.has_miss ? 1 : 0;
}

}  // namespace
}  // namespace lumeofs::leader_scale

int main(int argc, char** argv) {
    std::vector<uint64_t> sizes;
    for (int i = 2; i < argc; ++i) sizes.push_back(std::strtoull(argv[i], nullptr, 10));
    if (sizes.empty() || std::ranges::min(sizes) < 100'000 || std::filesystem::exists(argv[1])) {
        std::fputs("usage: leader_scale NEW_DIR CHUNKS...   (each at least 100000)\n", stderr);
        return lumeofs::kExitUsage;
    }
    lumeofs::metad::Db::tune_library();
    lumeofs::leader_scale::TaskProfile::start_sampling();
    lumeofs::set_log_level(lumeofs::LogLevel::error);
    return lumeofs::leader_scale::run(argv[1], sizes);
}
