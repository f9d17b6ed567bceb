// SPDX-License-Identifier: Apache-2.0
// Where the time goes: top, stats, profile, slow, metrics. Daemons and mounts count all the time;
// a rate is the difference of two looks.
#include "common/admin/figures.h"

#include <sys/xattr.h>

#include <cmath>
#include <filesystem>
#include <map>
#include <utility>
#include "cli/host_paths.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/env/daemon.h"
#include "common/env/mount_table.h"
#include "common/prometheus/exposition.h"

namespace lumeofs::cli {
namespace {

constexpr uint64_t kClientsInTop = 10;
constexpr const char* kParts[] = {"queue_ms", "recall_ms", "disk_ms", "peers_ms"};

ApiAnswer ask_mount(const std::string& path) {
    std::string text(64 * 1024, '\0');
    const ssize_t size = getxattr(path.c_str(), kStatsAttribute, text.data(), text.size());
    if (size >= 0) return {200, Json::parse(text.substr(0, static_cast<size_t>(size)))};
    return api_error(
        404, "not_found", path + " is not in a LumeoFS mount", "findmnt -t fuse.lumeofs");
}

ApiAnswer take_look(Call& call) {
    const std::string whose = call["whose"].text();
    ApiAnswer look = names_mount(whose) ? ask_mount(whose)
                     : whose.empty() || whose == "metad"
                         ? call.ask("GET /stats")
                         : call.ask_node(whose, {"GET", "/stats", {{"own", true}}});
    if (look.is_ok()) look.json.set("clock_ms", time_now() / kMillisecond);
    return look;
}

std::vector<Json> greatest_first(std::vector<Json> items, std::string_view key) {
    std::ranges::stable_sort(
        items, std::greater(), [key](const Json& one) { return one[key].real(); });
    return items;
}

// Of all volumes, the busiest first.
Json ask_clients(Call& call, uint64_t limit) {
    return call.ask(ApiRequest{"GET", "/clients", {{"limit", limit}}}).json;
}

// The operations between two looks, the costliest first: rates, and times of one.
std::vector<Json> operations_between(const Json& before, const Json& after) {
    if (!before.is_null() && before["id"].text() != after["id"].text()) {
        fmt::print(stderr,
                   "lumeofs: the leader has changed, so this interval has no request rates\n");
        return {};
    }
    const double seconds =
        std::max(after["clock_ms"].real() - before["clock_ms"].real(), 1.0) / 1e3;
    std::map<std::string, Json> earlier;
    for (const Json& one : before["operations"].items()) earlier[one["name"].text()] = one;
    std::vector<Json> found;
    for (const Json& now : after["operations"].items()) {
        const Json& was = earlier[now["name"].text()];
        const auto grown = [&](const char* key) {
            return std::max(now[key].real() - was[key].real(), 0.0);
        };
        const double count = grown("count");
        if (count == 0) continue;
        Json one = {{"name", now["name"]},
                    {"count", std::llround(count)},
                    {"errors", std::llround(grown("errors"))},
                    {"total_ms", grown("total_ms")},
                    {"mean_ms", grown("total_ms") / count},
                    {"p99_ms", now["p99_ms"]}};
        if (!before.is_null())
            one.merge({{"per_second", std::llround(count / seconds)},
                       {"rate_mbps", as_mbps(grown("bytes") / seconds)}});
        for (const char* part : kParts) {
            if (now["parts"][part].real() > 0)
                one.set(part, (now["parts"][part].real() - was["parts"][part].real()) / count);
        }
        found.push_back(one);
    }
    return greatest_first(found, "total_ms");
}

Json sum_between(const Json& before, const Json& after) {
    const std::vector<Json> operations = operations_between(before, after);
    const auto sum = [&operations](const char* key, std::string_view name = "") {
        double all = 0;
        for (const Json& one : operations)
            all += one["name"].text().find(name) != std::string::npos ? one[key].real() : 0;
        return all;
    };
    return {{"per_second", sum("per_second")},
            {"mean_ms", sum("total_ms") / std::max(sum("count"), 1.0)},
            {"errors", sum("errors")},
            {"read_mbps", sum("rate_mbps", "read")},
            {"write_mbps", sum("rate_mbps") - sum("rate_mbps", "read")},
            {"dirty_bytes", after["dirty_bytes"]},
            {"busiest", operations.empty() ? Json() : operations[0]["name"]},
            {"waits_for", after["waits_for"]}};
}

void add_cache_traffic(const Json& before, const Json& after, Json* sum) {
    const double seconds =
        std::max(after["clock_ms"].real() - before["clock_ms"].real(), 1.0) / 1e3;
    const auto rate = [&](const char* key) {
        return std::max(after["disk_cache"][key].real() - before["disk_cache"][key].real(), 0.0) /
               seconds;
    };
    sum->merge({{"cache_hits_per_second", std::llround(rate("hits"))},
                {"cache_misses_per_second", std::llround(rate("misses"))},
                {"cache_hit_mbps", as_mbps(rate("hit_bytes"))},
                {"cache_miss_mbps", as_mbps(rate("miss_bytes"))},
                {"cache_problem", after["disk_cache"]["problem"]}});
}

std::string stats_remark(const Json& sum) {
    if (!sum["waits_for"].is_null()) return "waits for " + sum["waits_for"].text();
    if (sum["cache_problem"].is_null()) return sum["busiest"].text();
    return format("{} (cache: {})", sum["busiest"].text(), printable(sum["cache_problem"].text()));
}

ApiAnswer cache_metrics(const std::string& path) {
    ApiAnswer answer = ask_disk_cache(path);
    if (!answer.is_ok()) return answer;
    const Json& cache = answer.json;
    std::error_code unknown;
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* mount = lumeofs_mount_at(table, std::filesystem::canonical(path, unknown));
    const Json labels = {{"mount", mount != nullptr ? mount->point : path}};
    Metrics metrics(host_name());
    metrics.gauge(
        "cache_up", "1 if the disk cache works.", cache["problem"].is_null() ? 1 : 0, labels);
    metrics.gauge("cache_size_bytes", "The cache_size of the mount.", cache["size_bytes"], labels);
    metrics.gauge("cache_cached_bytes", "Data in the disk cache.", cache["cached_bytes"], labels);
    for (const auto& [name, help] :
         {std::pair{"hits_total", "Reads that the disk cache has served."},
          {"hit_bytes_total", "Data that the disk cache has served."},
          {"misses_total", "Cacheable reads that went to the cluster."},
          {"miss_bytes_total", "Cacheable data that came from the cluster."},
          {"read_errors_total", "Misses because of damaged data."},
          {"dropped_bytes_total", "Data that the disk cache has failed to store."},
          {"evicted_bytes_total", "Data that the disk cache has removed to make room."}}) {
        const std::string_view key(name, std::string_view(name).rfind('_'));
        metrics.counter(std::string("cache_") + name, help, cache[key].number(), labels);
    }
    return metrics.answer();
}

int print_metrics(Call& call, const std::vector<Json>& metrics) {
    const std::string file = call["textfile"].text();
    if (file.empty()) {
        return call.tell(api_list(metrics),
                         [](const Json& list) { return exposition(list["items"].items()); });
    }
    if (write_whole_file(file, exposition(metrics))) return 0;
    return call.complain(api_error(
        500, "failed", "cannot write " + file + ": its directory must exist, and be writable"));
}

// File data bypasses the metads, so their line shows the throughput that the clients report.
void add_client_throughput(Call& call, Json* sum) {
    const Json clients = ask_clients(call, 1);
    sum->merge(
        {{"read_mbps", clients["read_mbps"].real()}, {"write_mbps", clients["write_mbps"].real()}});
}

uint64_t looks_wanted(const Call& call) {
    return call["count"].is_null() ? UINT64_MAX : call["count"].number();
}

std::string top_text(const Json& all) {
    std::string missing;
    for (const Json& volume : all["silent_volumes"].items())
        missing +=
            format("missing: the clients of {}, which did not respond\n", printable(volume.text()));
    return table_text(all["nodes"],
                      "NODE=id STATE=state READ=read_mbps WRITE=write_mbps DISK-P99=io_latency_ms "
                      "USED=used_percent CHUNKS=chunks") +
           "\n" +
           table_text(all["clients"],
                      "CLIENT=host MOUNT=mount VOLUME=volume RELEASE=release READ=read_mbps "
                      "WRITE=write_mbps FILE-OPS/S=file_ops_per_s OPS/S=ops_per_s OPEN=open_files "
                      "OWES=owes ADDRESS=address") +
           missing + "\n" +
           table_text(all["operations"],
                      "OPERATION=name OPS/S=per_second MEAN=mean_ms P99=p99_ms ERRORS=errors");
}

}  // namespace

ApiAnswer ask_disk_cache(const std::string& mounted) {
    ApiAnswer answer = ask_mount(mounted);
    if (!answer.is_ok()) return answer;
    if (!answer.json["disk_cache"].is_null()) return {200, answer.json["disk_cache"]};
    return api_error(409,
                     "conflict",
                     "the mount of " + mounted + " has no disk cache; see its option cache_dir");
}

int top(Call& call) {
    for (const char* option : {"by", "mounted", "volume", "rows"}) {
        if (!call[option].is_null()) return show_activity(call);
    }
    const std::map<std::string, std::string> keys = {{"", ""},
                                                     {"name", ""},
                                                     {"read", "read_mbps"},
                                                     {"write", "write_mbps"},
                                                     {"latency", "io_latency_ms"},
                                                     {"used", "used_percent"}};
    const auto key = keys.find(call["sort"].text());
    if (key == keys.end())
        return call.complain(
            api_error(400, "bad_request", "--sort must be name, read, write, latency or used"));
    ApiAnswer before = take_look(call);
    if (!before.is_ok()) return call.complain(before);
    int failed = 0;
    for (uint64_t i = 0; i < looks_wanted(call); ++i) {
        look_again_later(i == 0 ? kSecond : 2 * kSecond);
        const ApiAnswer after = take_look(call);
        ApiAnswer all = after;
        if (after.is_ok()) {
            const Json clients = ask_clients(call, kClientsInTop);
            all.json = {{"nodes",
                         greatest_first(call.ask("GET /nodes").json["items"].items(), key->second)},
                        {"clients", clients["items"].items()},
                        {"silent_volumes", clients["silent_volumes"].items()},
                        {"operations", operations_between(before.json, after.json)}};
            before = after;
        }
        if (looks_wanted(call) > 1) begin_screen();
        failed = call.tell(all, top_text);
    }
    return failed;
}

int show_stats(Call& call) {
    constexpr const char* kLine = "{:>8} {:>9} {:>7} {:>10} {:>10} {:>10}{}  {}\n";
    ApiAnswer before = take_look(call);
    const bool has_cache = !before.json["disk_cache"].is_null();
    const auto cache_columns = [has_cache](const std::string& hits, const std::string& misses) {
        return has_cache ? format(" {:>10} {:>10}", hits, misses) : "";
    };
    for (uint64_t i = 0; before.is_ok() && i < looks_wanted(call); ++i) {
        if (i % 20 == 0 && !call.as_json())
            print(format(kLine,
                         "OPS/S",
                         "MEAN-MS",
                         "ERRORS",
                         "READ-MB/S",
                         "WRITE-MB/S",
                         "DIRTY",
                         cache_columns("HIT-MB/S", "MISS-MB/S"),
                         "BUSIEST"));
        look_again_later(kSecond);
        const ApiAnswer after = take_look(call);
        if (!after.is_ok()) return call.complain(after);
        Json sum = sum_between(before.json, after.json);
        if (has_cache) add_cache_traffic(before.json, after.json, &sum);
        before = after;
        if (!after.json["ns_stats"].is_null()) add_client_throughput(call, &sum);
        const auto figure = [&sum](const char* key, int places) {
            return format("{:.{}f}", sum[key].real(), places);
        };
        const std::string line =
            format(kLine,
                   figure("per_second", 0),
                   figure("mean_ms", 2),
                   figure("errors", 0),
                   figure("read_mbps", 1),
                   figure("write_mbps", 1),
                   sum["dirty_bytes"].is_null() ? "-" : size_text(sum["dirty_bytes"].number()),
                   cache_columns(figure("cache_hit_mbps", 1), figure("cache_miss_mbps", 1)),
                   stats_remark(sum));
        print(call.as_json() ? sum.compact() + "\n" : line);
    }
    return before.is_ok() ? 0 : call.complain(before);
}

int show_profile(Call& call) {
    Json before;
    ApiAnswer after = take_look(call);
    if (after.is_ok() && !call["seconds"].is_null()) {
        before = after.json;
        for (uint64_t i = 0; i < call["seconds"].number(); ++i) look_again_later(kSecond);
        after = take_look(call);
    }
    if (after.is_ok()) after.json.set("operations", operations_between(before, after.json));
    return call.tell(after, [](const Json& all) {
        std::string text =
            table_text(all["operations"],
                       "OPERATION=name COUNT=count ERRORS=errors TOTAL=total_ms P99=p99_ms "
                       "MEAN=mean_ms QUEUE=queue_ms RECALL=recall_ms DISK=disk_ms PEERS=peers_ms");
        if (!all["disks"].is_null())
            text +=
                "\n" +
                table_text(all["disks"],
                           "DISK=path READS=reads WRITES=writes BYTES=bytes P50=p50_ms P99=p99_ms");
        return text + format(
                          "\nP99 covers the last minute, in which the longest event loop task took "
                          "{:.1f} ms\n",
                          all["loop"]["max_ms"].real());
    });
}

int show_slow(Call& call) {
    const ApiRequest request = call.request("GET /stats/slow-requests");
    return call.tell(
        call["node"].is_null() ? call.ask(request) : call.ask_node(call["node"].text(), request),
        as_table("AT=timestamp OPERATION=method TOOK=duration_ms QUEUE=parts.queue_ms "
                 "RECALL=parts.recall_ms DISK=parts.disk_ms PEERS=parts.peers_ms CLIENT=client "
                 "FILE=path"));
}

// Without a leader the metads' own metrics say so, and the exit status does.
int show_metrics(Call& call) {
    if (!call["mounted"].is_null()) {
        const ApiAnswer cache = cache_metrics(call["mounted"].text());
        return cache.is_ok() ? print_metrics(call, cache.json["items"].items())
                             : call.complain(cache);
    }
    const ApiAnswer nodes = call.ask("GET /nodes");
    std::vector<Json> metrics;
    const auto addresses =
        nodes.is_ok() ? addresses_of(nodes.json["items"]) : call.admin().metads();
    for (const ApiAnswer& answer : call.admin().ask_all(addresses, {"GET", "/metrics"})) {
        for (const Json& one : answer.json["items"].items()) metrics.push_back(one);
    }
    if (const int failed = print_metrics(call, metrics); failed != 0) return failed;
    return nodes.is_ok() ? 0 : call.complain(nodes);
}

}  // namespace lumeofs::cli
