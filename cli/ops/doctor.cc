// SPDX-License-Identifier: Apache-2.0
// `lumeofs doctor`: what would hurt at the next failure. Each daemon dials each other one.
// Clocks, releases and settings are watched by the leader all the time; its findings are added.
#include <unistd.h>

#include <map>
#include <set>

#include "cli/dev_advice.h"
#include "cli/encryption.h"
#include "cli/ops/ops.h"
#include "cli/ops/safeguards.h"
#include "cli/process.h"

namespace lumeofs::cli {
namespace {

constexpr double kSlowSyncMs = 250;   // a quarter of the time after which metads elect
constexpr int kTriesWhenRefused = 4;  // a new server refuses keys until it has heard the leader
constexpr std::string_view kAdvice = "advice";

struct Visit {
    std::vector<Json> nodes;  // those that answer: their own status, and their address
    std::vector<Json> findings;
    size_t links = 0;

    void find(std::string_view code,
              const std::string& title,
              const char* impact,
              const char* help,
              const std::string& command = "") {
        const Json step = {{"text", help}, {"command", Json::unless_empty(command)}};
        findings.push_back({{"code", code},
                            {"severity", code == kAdvice ? "info" : "warning"},
                            {"title", title},
                            {"impact", impact},
                            {"next", std::vector<Json>(1, step)}});
    }
};

// Asks again while a server answers and refuses.
std::vector<ApiAnswer> ask_patiently(Call& call,
                                     const std::vector<std::string>& addresses,
                                     const ApiRequest& request,
                                     bool (*is_refusal)(const ApiAnswer&)) {
    for (int tries = 1;; ++tries) {
        std::vector<ApiAnswer> answers = call.admin().ask_all(addresses, request);
        if (tries == kTriesWhenRefused || std::ranges::none_of(answers, is_refusal)) return answers;
        look_again_later(kSecond);
    }
}

bool is_link_refused(const ApiAnswer& tried) {
    const Json no_answer = tried.json["no_answer"];  // a server of 0.4.0 does not tell
    return !tried.json["reached"].flag() && !no_answer.is_null() && !no_answer.flag();
}

bool is_status_refused(const ApiAnswer& answer) {
    return !answer.is_ok() && answer.error_code() != "unreachable";
}

// Only a server that gives no answer at all can be behind a firewall.
void try_links_to(Call& call, const Json& target, Visit& visit) {
    const std::string address = target["address"].text();
    const auto tried = ask_patiently(call,
                                     addresses_of(visit.nodes),
                                     {"GET", "/debug/link", {{"address", address}}},
                                     is_link_refused);
    visit.links += tried.size() - 1;
    for (const bool refused : {false, true}) {
        std::vector<std::string> failed;
        std::string why;
        for (size_t i = 0; i < tried.size(); ++i) {
            if (!tried[i].is_ok() || tried[i].json["reached"].flag()) continue;
            if (is_link_refused(tried[i]) != refused) continue;
            failed.push_back(visit.nodes[i]["id"].text());
            why = tried[i].json["why"].text();
        }
        if (failed.empty()) continue;
        const std::string title = format("{} cannot {} {} at {}: {}",
                                         fmt::join(failed, ", "),
                                         refused ? "connect to" : "reach",
                                         target["id"].text(),
                                         address,
                                         why);
        const char* impact = "Traffic between them is relayed or blocked.";
        if (refused) {
            visit.find("LINK_BROKEN", title, impact, "see the logs of these servers");
            continue;
        }
        visit.find("LINK_BROKEN",
                   title,
                   impact,
                   "check the routes; if a firewall is the cause, open the port",
                   format("ssh {} firewall-cmd --add-port={}/tcp",
                          host_of(address),
                          lumeofs::port_of(address)));
    }
}

// Each chunkd writes to its disks now. The leader hears of a failure only with the next heartbeat.
void probe_disks(Call& call, Visit& visit) {
    std::vector<Json> servers = visit.nodes;
    std::erase_if(servers, [](const Json& node) { return node["role"].text() != "chunkd"; });
    const auto answers = call.admin().ask_all(addresses_of(servers), {"POST", "/disks/probe"});
    for (size_t i = 0; i < servers.size(); ++i) {
        const std::string name = servers[i]["id"].text();
        if (!answers[i].is_ok()) {
            // A viewer's key may not use the route.
            visit.find(
                answers[i].status < 500 ? kAdvice : "NODE_DOWN",
                format("the disks of {} were not tested: {}", name, answers[i].error_text()),
                "A failed disk may be unreported. A chunk server exits when its last disk fails.",
                "check its disks",
                "lumeofs disk list " + name);
        }
        for (const Json& disk : answers[i].json["disks"].items()) {
            const bool has_failed = !disk["error"].is_null();
            const std::string code = has_failed ? "DISK_FAILED" : "DISK_SLOW";
            const std::string path = disk["path"].text();
            const auto is_reported = [&](const Json& one) {
                const std::string title = one["title"].text();
                return one["code"].text() == code && title.find(path) != title.npos &&
                       (title.starts_with(name + ":") || title.starts_with(name + " "));
            };
            if (!(has_failed || disk["slow"].flag()) ||
                std::ranges::any_of(visit.findings, is_reported))
                continue;
            visit.find(code,
                       format("{}: disk {}: {}",
                              name,
                              path,
                              has_failed ? disk["error"].text() : "writes stall"),
                       has_failed ? "Its chunks are re-replicated from other servers."
                                  : "Writes to its chunks are delayed.",
                       "check the disk",
                       "lumeofs disk list " + name);
        }
    }
}

std::string placement_host(const Json& node) {
    if (node["placement_host"].is_null()) return host_of(node["address"].text());
    return node["placement_host"].text();
}

void look_at_disks(Visit& visit) {
    std::map<std::pair<std::string, std::string>, std::vector<std::string>> sharing;
    for (const Json& node : visit.nodes) {
        if (const double took = node["io_latency_ms"].real(); took > kSlowSyncMs) {
            visit.find("DISK_SLOW",
                       format("a disk of {} took {:.0f} ms in the last minute (p99)",
                              node["id"].text(),
                              took),
                       "Writes are delayed by the same amount.",
                       "check what else uses the disk",
                       "ssh " + host_of(node["address"].text()) + " iostat -x 1");
        }
        for (const Json& disk : node["disks"].items()) {
            if (disk["file_system"].is_null()) continue;
            sharing[{placement_host(node), disk["file_system"].text()}].push_back(
                disk["path"].text());
        }
    }
    for (const auto& [place, paths] : sharing) {
        if (paths.size() < 2) continue;
        visit.find(kAdvice,
                   format("on {} one file system holds {}", place.first, fmt::join(paths, ", ")),
                   "One disk failure affects all these directories.",
                   "put each data_dir on its own disk, unless this is a test cluster");
    }
}

// Zones can split a host into several failure domains.
void look_at_hosts(Visit& visit) {
    struct Kernel {
        std::vector<std::string> chunkds;
        std::set<std::string> addresses, domains;
    };
    std::map<std::string, Kernel> kernels;
    for (const Json& node : visit.nodes) {
        Kernel& kernel = kernels[node["boot_id"].text()];
        if (node["role"].text() != "chunkd") continue;
        kernel.chunkds.push_back(node["id"].text());
        kernel.addresses.insert(host_of(node["address"].text()));
        const std::string zone = node["zone"].text();
        kernel.domains.insert(zone.empty() ? placement_host(node) : zone);
    }
    for (const auto& [boot_id, kernel] : kernels) {
        if (boot_id.empty() || kernel.addresses.size() < 2 || kernel.domains.size() < 2) continue;
        // A cluster that runs entirely on one host is not expected to survive that host.
        visit.find(kernels.size() == 1 ? kAdvice : "ZONE_SHORT",
                   format("{} run on one host, but count as separate hosts",
                          fmt::join(kernel.chunkds, ", ")),
                   "Losing that host can lose all replicas of a chunk.",
                   "give them the same \"zone\" in their configuration files, and restart them");
    }
}

// The leader tells of it only after a day.
void look_at_releases(Visit& visit) {
    const auto is_told = [](const Json& one) { return one["code"].text() == "VERSIONS_MIXED"; };
    std::map<std::string, std::vector<std::string>> nodes;
    for (const Json& node : visit.nodes) nodes[node["release"].text()].push_back(node["id"].text());
    if (nodes.size() < 2 || std::ranges::any_of(visit.findings, is_told)) return;
    std::vector<std::string> parts;
    for (const auto& [release, names] : nodes)
        parts.push_back(format("{} on {}", release, fmt::join(names, ", ")));
    visit.find("VERSIONS_MIXED",
               format("the releases differ: {}", fmt::join(parts, "; ")),
               "The cluster format cannot be upgraded.",
               "install the same release on all nodes and restart them",
               "lumeofs upgrade");
}

void look_at_vip(Call& call, Visit& visit) {
    const std::string leader =
        call.admin().ask_leader({"GET", "/raft/leader"}, 0).json["leader_id"].text();
    for (const Json& node : visit.nodes) {
        const std::string vip = node["config"]["vip_address"].text();
        if (node["id"].text() != leader || vip.empty() || vip == "none") continue;
        const std::string address = node["address"].text();
        const ApiAnswer there =
            call.admin().ask(format("{}:{}", vip, lumeofs::port_of(address)), {"GET", "/status"});
        if (there.json["id"].text() == leader) continue;
        visit.find("VIP_MISPLACED",
                   there.is_ok() ? format("the virtual address {} is at {}, but the leader is {}",
                                          vip,
                                          there.json["id"].text(),
                                          leader)
                                 : format("no metadata server responds at the virtual address: {}",
                                          there.error_text()),
                   there.is_ok() ? "It does not follow the leader."
                                 : "Clients that know only this address cannot connect.",
                   "check that keepalived is running on each metadata server",
                   "ssh " + host_of(address) + " systemctl status keepalived");
    }
}

}  // namespace

int doctor(Call& call) {
    Visit visit;
    const ApiAnswer health = call.ask("GET /cluster/health");
    std::vector<Json> known;
    std::vector<MissingSafeguard> missing;
    if (health.is_ok()) {
        visit.findings = health.json["problems"].items();
        known = call.ask("GET /nodes").json["items"].items();
        missing = missing_safeguards(call);
    } else {
        const std::vector<ApiAnswer> metads = call.ask_metads();
        if (std::ranges::none_of(metads, &ApiAnswer::is_ok)) return call.complain(health);
        visit.findings = judge_group(metads)["problems"].items();
        for (const ApiAnswer& metad : metads) known.push_back(metad.json);
    }
    auto own = ask_patiently(call, addresses_of(known), {"GET", "/status"}, is_status_refused);
    for (size_t i = 0; i < known.size(); ++i) {
        if (own[i].is_ok()) {
            own[i].json.set("zone", known[i]["zone"]);
            own[i].json.set("placement_host", known[i]["placement_host"]);
            visit.nodes.push_back(own[i].json.set("address", known[i]["address"]));
        } else if (known[i]["state"].text() == "online") {
            const bool refused = is_status_refused(own[i]);
            visit.find("LINK_BROKEN",
                       format("this host cannot {} {}: {}",
                              refused ? "query" : "reach",
                              known[i]["id"].text(),
                              own[i].error_text()),
                       refused ? "The server has answered, but was not checked."
                               : "Traffic from mounts on this host is relayed or blocked.",
                       refused ? "see its log"
                               : "check the routes; if a firewall is the cause, open the port");
        }
    }
    for (const Json& target : visit.nodes) try_links_to(call, target, visit);
    probe_disks(call, visit);
    look_at_disks(visit);
    for (const Json& one : encryption_findings(visit.nodes)) visit.findings.push_back(one);
    look_at_hosts(visit);
    look_at_releases(visit);
    look_at_vip(call, visit);
    for (const MissingSafeguard& one : missing)
        visit.find(kAdvice, one.title, one.impact, one.help, one.command);
    const Json found = {{"nodes", visit.nodes},
                        {"links", visit.links},
                        {"can_mount", access("/dev/fuse", R_OK | W_OK) == 0},
                        {"problems", with_dev_advice(call, visit.findings)}};
    call.tell({200, found}, [&visit](const Json& all) {
        return table_text(all["nodes"],
                          "NODE=id ADDRESS=address RELEASE=release DISK-P99=io_latency_ms") +
               format("\nchecked {}, clocks, disks, releases, settings and backups: {}\n",
                      count_text(visit.links, "link"),
                      count_text(visit.findings.size(), "finding")) +
               (all["can_mount"].flag()
                    ? ""
                    : "this host cannot mount: cannot open /dev/fuse (try modprobe fuse)\n") +
               problems_text(all["problems"]);
    });
    const auto expected = [](const Json& one) {
        return one["severity"].text() == "info" || !one["muted_until_at"].is_null();
    };
    return std::ranges::all_of(visit.findings, expected) ? 0 : kExitTrouble;
}

}  // namespace lumeofs::cli
