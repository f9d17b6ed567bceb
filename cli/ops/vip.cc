// SPDX-License-Identifier: Apache-2.0
// `lumeofs vip config`: keepalived's configuration for the metad of this host.
//
// Only a host whose metad lives can have the virtual address, and that of the leader wins. Without
// a leader the address rests at a living metad, which can say so.
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/dev_layout.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/auth/key_file.h"
#include "common/config/json_config.h"
#include "common/config/relaxed_json.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kKeepalivedFile = "/etc/keepalived/keepalived.conf";
constexpr std::string_view kOurMark = "# Written by `lumeofs vip config`";

struct VipPlan {
    std::string vip, length;
    std::string config_file;
    Json config;
    std::string own, interface;
    std::vector<std::string> metads;  // all, in one order on each host
};

Status bad_vip(const std::string& text) { return Status(Errc::config, text); }

Result<std::string> ipv4_of(const std::string& host) {
    addrinfo wanted = {}, *found = nullptr;
    wanted.ai_family = AF_INET;
    if (getaddrinfo(host.c_str(), nullptr, &wanted, &found) != 0)
        return bad_vip("a virtual address needs metads with IPv4 addresses; " + host + " has none");
    std::string text = inet_ntoa(reinterpret_cast<sockaddr_in*>(found->ai_addr)->sin_addr);
    freeaddrinfo(found);
    return text;
}

Result<std::string> interface_of(const std::string& address) {
    std::string name;
    ifaddrs* all = nullptr;
    getifaddrs(&all);
    for (const ifaddrs* one = all; one; one = one->ifa_next) {
        const auto* has = reinterpret_cast<const sockaddr_in*>(one->ifa_addr);
        if (has && has->sin_family == AF_INET && address == inet_ntoa(has->sin_addr))
            name = one->ifa_name;
    }
    freeifaddrs(all);
    if (name.empty()) return bad_vip("this host does not have its metad's address " + address);
    return name.substr(0, name.find(':'));
}

Result<VipPlan> plan_vip(Call& call) {
    VipPlan plan;
    const std::string given = call["vip"].text();
    plan.vip = given.substr(0, given.find('/'));
    plan.length = given.substr(std::min(given.size(), plan.vip.size() + 1));
    in_addr parsed;
    if (inet_pton(AF_INET, plan.vip.c_str(), &parsed) != 1 ||
        parse_number(plan.length).value_or(0) - 1 >= 32) {
        return bad_vip("--vip takes an address with a prefix length, such as 10.1.2.140/24; not '" +
                       given + "'");
    }
    plan.config_file = (call["etc"].is_null() ? std::string(auth::kKeyDirectory)
                                              : absolute_path(call["etc"].text())) +
                       "/metad.json";
    const auto text = read_whole_file(plan.config_file);
    const auto strict = to_strict_json(text ? *text : "");
    plan.config = Json::parse(strict ? *strict : "");
    if (!plan.config.is_object())
        return bad_vip(plan.config_file + " cannot be read: run this as root on a metad's host");
    if (plan.config["http_port"].text() == "0")
        return bad_vip("keepalived finds the leader over HTTP: remove \"http_port\": 0 from " +
                       plan.config_file);
    LFS_ASSIGN(plan.own, ipv4_of(plan.config["address"].text()));
    LFS_ASSIGN(plan.interface, interface_of(plan.own));
    const ApiAnswer group = call.ask("GET /raft/members");
    if (!group.is_ok()) return Status(Errc::unavailable, group.error_text());
    for (const Json& member : group.json["members"].items()) {
        LFS_ASSIGN(const std::string host, ipv4_of(host_of(member["address"].text())));
        if (host == plan.vip)
            return bad_vip(host + " is a metadata server's own address: choose an unused one");
        plan.metads.push_back(host);
    }
    std::ranges::sort(plan.metads);
    if (std::ranges::count(plan.metads, plan.own) != 1) {
        return bad_vip(format("one metad of the cluster must have the address {}; they have {}",
                              plan.own,
                              fmt::join(plan.metads, ", ")));
    }
    return plan;
}

std::string keepalived_text(const VipPlan& plan) {
    std::string peers;
    for (const std::string& metad : plan.metads)
        peers += metad == plan.own ? "" : "        " + metad + "\n";
    const Json port = plan.config["http_port"];
    const uint64_t last_byte = *parse_number(plan.vip.substr(plan.vip.rfind('.') + 1));
    return format(
        R"({mark}. Run it again on each metad when the metads change.
global_defs {{
    vrrp_version 3
    enable_script_security
    script_user nobody
}}
vrrp_script lumeofs_alive {{
    script "{check} alive {port}"
    interval 1
    timeout 2
    fall 2
}}
vrrp_script lumeofs_leader {{
    script "{check} leader {port}"
    interval 1
    timeout 2
    weight 100
}}
vrrp_instance lumeofs {{
    state BACKUP
    interface {interface}
    virtual_router_id {router}
    priority {priority}
    advert_int 0.3
    garp_master_refresh 10
    unicast_src_ip {own}
    unicast_peer {{
{peers}    }}
    virtual_ipaddress {{
        {vip}/{length}
    }}
    track_script {{
        lumeofs_alive
        lumeofs_leader
    }}
}}
)",
        fmt::arg("mark", kOurMark),
        fmt::arg("check", parent_dir(own_directory()) + "/share/lumeofs/vip/check"),
        fmt::arg("port", port.is_null() ? "9000" : port.text()),
        fmt::arg("interface", plan.interface),
        fmt::arg("router", last_byte == 0 ? 255 : last_byte),
        fmt::arg("priority",
                 101 + (std::ranges::find(plan.metads, plan.own) - plan.metads.begin())),
        fmt::arg("own", plan.own),
        fmt::arg("peers", peers),
        fmt::arg("vip", plan.vip),
        fmt::arg("length", plan.length));
}

// The metad must still be able to read it.
bool rewrite_config(const std::string& file, const Json& config) {
    if (const auto old = read_whole_file(file); old && Json::parse(*old).is_null()) {
        if (!write_whole_file(file + ".orig", *old)) return false;
        fmt::print(stderr, "lumeofs: rewriting {0} without comments; see {0}.orig\n", file);
    }
    struct stat before;
    return stat(file.c_str(), &before) == 0 && write_whole_file(file, config.indented() + "\n") &&
           chown(file.c_str(), before.st_uid, before.st_gid) == 0 &&
           chmod(file.c_str(), before.st_mode) == 0;
}

Result<std::string> install_vip(VipPlan plan) {
    if (const auto old = read_whole_file(kKeepalivedFile); old && !old->starts_with(kOurMark)) {
        return bad_vip(
            format("{} was not written by LumeoFS and was left unchanged. Add the output of this "
                   "command without --install to it, or move it away",
                   kKeepalivedFile));
    }
    LFS_TRY(make_directories(parent_dir(kKeepalivedFile)));
    if (!write_whole_file(kKeepalivedFile, keepalived_text(plan)))
        return Status(Errc::io, format("cannot write {}: run as root", kKeepalivedFile));
    if (!rewrite_config(plan.config_file, plan.config.set("vip_address", plan.vip)))
        return Status(Errc::io, "cannot write " + plan.config_file);
    return format(
        "wrote {}, and {} has \"vip_address\"\n"
        "next: systemctl restart keepalived\n"
        "after doing this on all metadata servers: lumeofs upgrade --all",
        kKeepalivedFile,
        plan.config_file);
}

Result<std::string> configure_vip(Call& call) {
    LFS_ASSIGN(const VipPlan plan, plan_vip(call));
    if (call["install"].flag()) return install_vip(plan);
    return format(
        "{}# {} needs \"vip_address\": \"{}\"", keepalived_text(plan), plan.config_file, plan.vip);
}

}  // namespace

int vip_config(Call& call) {
    const Result<std::string> said = configure_vip(call);
    if (said) return call.tell({200, {{"message", *said}}}, own_message_text);
    fmt::print(stderr, "lumeofs: {}\n", said.status().text());
    return said.code() == Errc::config        ? kExitConfig
           : said.code() == Errc::unavailable ? kExitUnreachable
                                              : kExitTrouble;
}

}  // namespace lumeofs::cli
