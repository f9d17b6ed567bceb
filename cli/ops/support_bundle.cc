// SPDX-License-Identifier: Apache-2.0
// `lumeofs support-bundle`: selects the cluster's answers and this host's files for a bug report.
// Only the listed kinds of files are collected. Key files are read only to recognize their secrets.
#include <map>

#include "cli/bundle_archive.h"
#include "cli/dev_layout.h"
#include "cli/host.h"
#include "cli/ops/ops.h"
#include "common/auth/key_file.h"
#include "common/base/release.h"
#include "common/config/relaxed_json.h"

namespace lumeofs::cli {
namespace {

constexpr size_t kBundledConfigBytesMax = size_t{1} << 20;

struct BundledRoute {
    const char* path;
    bool is_list = false;  // its first thousand items are collected
};
constexpr BundledRoute kBundledOfLeader[] = {{"/cluster/status"},
                                             {"/cluster/config"},
                                             {"/nodes", true},
                                             {"/raft/members"},
                                             {"/volumes"},
                                             {"/clients", true},
                                             {"/locks", true},
                                             {"/stats/disks"},
                                             {"/recovery/status"},
                                             {"/rebalance/status"},
                                             {"/gc/status"},
                                             {"/quotas", true},
                                             {"/snapshots/schedules", true},
                                             {"/backups"},
                                             {"/mirrors"},
                                             {"/upgrade"},
                                             {"/tokens", true},
                                             {"/keys"},
                                             {"/exports"},
                                             {"/stats"},
                                             {"/stats/slow-requests"}};
constexpr BundledRoute kBundledOfMetads[] = {
    {"/status"}, {"/raft/status"}, {"/metrics"}, {"/events", true}, {"/stats/series"}};
constexpr BundledRoute kBundledOfChunkds[] = {
    {"/health"}, {"/status"}, {"/metrics"}, {"/disks"}, {"/stats"}, {"/stats/slow-requests"}};

using ServerAddresses = std::map<std::string, std::string>;  // by directory in the bundle

struct HostFiles {
    std::set<std::string> collected, secret;
    std::map<std::string, Status> unreadable;  // directories

    std::vector<std::string> list(const std::string& dir) {
        std::vector<std::string> paths;
        std::error_code error;
        for (std::filesystem::directory_iterator at(dir, error), end; at != end;
             at.increment(error))
            paths.push_back(at->path());
        if (error && error != std::errc::no_such_file_or_directory)
            unreadable[dir] = Status(Errc::io, error.message());
        return paths;
    }
};

// Configuration management often installs configurations and keys as symbolic links.
std::string without_links(const std::string& path) {
    std::error_code error;
    const std::string real = std::filesystem::canonical(path, error);
    return error ? path : real;
}

void follow_configuration(const std::string& path, HostFiles& files) {
    const auto text = read_file_end(without_links(path), kBundledConfigBytesMax);
    const auto strict = to_strict_json(text ? *text : "");
    const Json config = strict ? Json::parse(*strict) : Json();
    files.collected.insert(config["data_dir"].is_null() ? path : without_links(path));
    files.secret.insert({config["auth"]["key_file"].text(), config["tls"]["key_file"].text()});
    if (const std::string log = config["log"]["file"].text(); log.starts_with('/'))
        files.collected.insert(log);
    const std::string data = config["data_dir"].text();
    if (!data.starts_with('/')) return;
    for (const std::string& entry : files.list(data)) {
        if (entry.ends_with("/audit.log")) files.collected.insert(entry);
        if (!entry.ends_with("/history")) continue;
        for (const std::string& journal : files.list(entry)) {
            for (const char* name : {"problems", "commands", "leaders", "hour", "day"}) {
                if (std::filesystem::path(journal).stem() == name) files.collected.insert(journal);
            }
        }
    }
}

HostFiles find_host_files(const Call& call) {
    const std::string dev =
        call["dir"].is_null() ? default_dev_dir() : absolute_path(call["dir"].text());
    const auto shape = load_shape(dev);
    std::vector<std::string> dirs = {dev};
    if (!shape || metads_of(*shape) != call.metads())
        dirs = {std::string(auth::kKeyDirectory), std::string(kLogDirectory)};
    HostFiles files;
    files.secret.insert(call.key_file());
    for (const std::string& dir : dirs) {
        for (const std::string& path : files.list(dir)) {
            if (path.ends_with(".json") && dir != kLogDirectory) follow_configuration(path, files);
            if (path.ends_with(".key") || path.ends_with(".pem")) files.secret.insert(path);
            for (const char* end : {".log", ".log.1", "/metads", ".sites"}) {
                if (path.ends_with(end)) files.collected.insert(path);
            }
        }
    }
    return files;
}

// Mounts of other types are left out, because their options can contain passwords.
void bundle_host(const HostFiles& files, BundleArchive& bundle) {
    for (const auto& [dir, why] : files.unreadable) bundle.add("files" + dir, why);
    for (const std::string& path : files.collected)
        bundle.add("files" + path, read_file_end(path, BundleArchive::kFileBytesMax));
    bundle.add("host/release.txt", format("{}\n", own_release().name));
    const char* types = "lumeofs,fuse.lumeofs";
    const std::pair<const char*, std::vector<std::string>> commands[] = {
        {"date", {"date", "-Iseconds"}},
        {"system",
         {"tail",
          "-n",
          "60",
          "/proc/version",
          "/etc/os-release",
          "/proc/uptime",
          "/proc/loadavg",
          "/proc/meminfo"}},
        {"disks", {"lsblk", "-o", "NAME,SIZE,ROTA,FSTYPE,FSAVAIL,MOUNTPOINT"}},
        {"addresses", {"ip", "-s", "address"}},
        {"mounts", {"findmnt", "--list", "--notruncate", "-t", types}},
        {"fstab", {"findmnt", "--fstab", "--notruncate", "-t", types}},
        {"units", {"systemctl", "--no-pager", "--all", "list-units", "lumeofs*"}},
        {"journal", {"journalctl", "-o", "short-iso", "-n", "5000", "-u", "lumeofs*"}},
        {"journal-mounts", {"journalctl", "-o", "short-iso", "-n", "5000", "-t", "lumeofs-fuse"}},
        {"kernel", {"dmesg", "--level=emerg,alert,crit,err,warn"}}};
    for (const auto& [name, command] : commands)
        bundle.add_output(format("host/{}.txt", name), command);
}

// A server that cannot be reached is not asked again.
void bundle_answers(Call& call,
                    ServerAddresses servers,
                    std::span<const BundledRoute> routes,
                    BundleArchive& bundle) {
    for (const BundledRoute& route : routes) {
        if (servers.empty()) return;
        std::vector<std::string> addresses;
        for (const auto& [dir, address] : servers) addresses.push_back(address);
        ApiRequest request{"GET", route.path};
        if (route.is_list) request.arguments.set("limit", 1'000);
        std::string file = request.path.substr(1);
        std::ranges::replace(file, '/', '-');
        auto server = servers.begin();
        for (const ApiAnswer& answer : call.admin().ask_all(addresses, request)) {
            const std::string name = format("{}/{}.json", server->first, file);
            if (answer.error_code().empty()) {
                bundle.add(name, answer.json.indented());
            } else {
                bundle.add(name, Status(Errc::unavailable, answer.error_text()));
            }
            server =
                answer.error_code() == "unreachable" ? servers.erase(server) : std::next(server);
        }
    }
}

// False if there is no leader.
bool bundle_cluster(Call& call, BundleArchive& bundle) {
    ServerAddresses leader, metads, chunkds;
    for (const ApiAnswer& one : call.ask_metads()) {
        const std::string address = one.json["address"].text();
        if (!one.is_ok()) {
            bundle.add("servers/" + address, Status(Errc::unavailable, one.error_text()));
            continue;
        }
        metads["servers/" + one.json["node_id"].text()] = address;
        if (one.json["role"].text() == "leader") leader["cluster"] = address;
    }
    bundle_answers(call, metads, kBundledOfMetads, bundle);
    if (leader.empty()) {
        bundle.add("cluster", Status(Errc::unavailable, "no metadata leader responds"));
        return false;
    }
    bundle_answers(call, leader, kBundledOfLeader, bundle);
    for (const Json& node : call.ask("GET /nodes").json["items"].items()) {
        if (node["role"].text() == "chunkd")
            chunkds["servers/" + node["id"].text()] = node["address"].text();
    }
    bundle_answers(call, chunkds, kBundledOfChunkds, bundle);
    return true;
}

}  // namespace

int collect_support_bundle(Call& call) {
    if (call.metads().empty()) return call.complain(call.ask("GET /status"));  // a wrong --dir
    const HostFiles files = find_host_files(call);
    Redactor redactor;
    for (const std::string& path : files.secret) {
        if (const auto text = read_file_end(without_links(path), kBundledConfigBytesMax))
            redactor.learn(*text);
    }
    BundleArchive bundle(std::move(redactor));
    const Status opened =
        bundle.open(absolute_path(call["to"].is_null() ? "." : call["to"].text()));
    if (!opened.is_ok()) return call.complain(api_error(opened));
    const bool has_leader = bundle_cluster(call, bundle);
    bundle_host(files, bundle);
    if (const Status packed = bundle.finish(); !packed.is_ok())
        return call.complain(api_error(packed));

    const std::vector<Json> missing(bundle.missing().begin(), bundle.missing().end());
    const Json result = {{"path", bundle.path()}, {"files", bundle.files()}, {"missing", missing}};
    return call.tell({200, result}, [&](const Json&) {
        std::string text = format(
            "wrote {} with {}\n", printable(bundle.path()), count_text(bundle.files(), "file"));
        if (!has_leader)
            text += "No metadata leader responds, so the cluster's status is missing.\n";
        if (!missing.empty())
            text += format("Its missing.txt lists {} that could not be collected.\n",
                           count_text(missing.size(), "part"));
        return text +
               "It has no keys or file contents, but it names hosts and files.\n"
               "The logs are this host's: run the command on each affected host.\n";
    });
}

}  // namespace lumeofs::cli
