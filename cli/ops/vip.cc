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
#include "common/env/own_addresses.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kKeepalivedFile = "/etc/keepalived/keepalived.conf";
constexpr std::string_view kOurMark = "# Written by `lumeofs vip config`";

struct VipPlan {
    std::string vip, length;
    uint8_t last_byte = 0;
    uint64_t http_port = 0;
    std::string config_file;
    Json config;
    std::string own, interface;
    std::vector<std::string> metads;  // all, in one order on each host
};

Status bad_vip(const std::string& text) { return Status(Errc::config, text); }

std::string check_script() { return parent_dir(own_directory()) + "/share/lumeofs/vip/check"; }

bool is_ipv6_text(const std::string& address) { return address.find(':') != std::string::npos; }

// The first of a metad's addresses that can carry VRRP for this VIP.
Result<std::string> vrrp_address(const std::string& host, const Hosts& all, const VipPlan& plan) {
    for (const std::string& address : all) {
        if (is_ipv6_text(address) == is_ipv6_text(plan.vip)) return bare_host(address);
    }
    return bad_vip(format("this virtual address needs metads with {} addresses; {} has none",
                          is_ipv6_text(plan.vip) ? "IPv6" : "IPv4",
                          host));
}

Result<std::string> interface_of(const std::string& address) {
    std::string name;
    ifaddrs* all = nullptr;
    getifaddrs(&all);
    for (const ifaddrs* one = all; one; one = one->ifa_next) {
        char text[NI_MAXHOST];
        if (one->ifa_addr &&
            getnameinfo(one->ifa_addr,
                        sizeof(sockaddr_in6),
                        text,
                        NI_MAXHOST,
                        nullptr,
                        0,
                        NI_NUMERICHOST) == 0 &&
            address == text)
            name = one->ifa_name;
    }
    freeifaddrs(all);
    if (name.empty()) return bad_vip("this host does not have its metad's address " + address);
    return name.substr(0, name.find(':'));
}

Status parse_vip(const std::string& given, VipPlan* plan) {
    const size_t slash = std::min(given.find('/'), given.size());
    const std::string host = bare_host(given.substr(0, slash));
    plan->length = given.substr(std::min(given.size(), slash + 1));
    const int family = is_ipv6_text(host) ? AF_INET6 : AF_INET;
    const size_t size = family == AF_INET6 ? sizeof(in6_addr) : sizeof(in_addr);
    uint8_t bytes[sizeof(in6_addr)];
    if (inet_pton(family, host.c_str(), bytes) != 1 ||
        parse_number(plan->length).value_or(0) - 1 >= 8 * size) {
        return bad_vip("--vip takes an address with a prefix length, such as 10.1.2.140/24; not '" +
                       given + "'");
    }
    char text[INET6_ADDRSTRLEN];
    plan->vip = inet_ntop(family, bytes, text, sizeof text);
    plan->last_byte = bytes[size - 1];
    return ok_status();
}

// Without "http_port" a metad takes the next free port. keepalived asks on 127.0.0.1, where another
// program can have the same one.
Status find_http_port(Call& call, const std::string& metad, VipPlan* plan) {
    constexpr int kChecks = 3;
    const ApiAnswer status = call.admin().ask(metad, {"GET", "/status"});
    if (!status.is_ok()) return Status(Errc::unavailable, status.error_text());
    const uint64_t used =
        parse_number(lumeofs::port_of(status.json["http_address"].text())).value_or(0);
    plan->http_port = parse_number(plan->config["http_port"].text()).value_or(used);
    if (plan->http_port == 0) return bad_vip("this host's metad serves no HTTP: restart it");
    if (plan->http_port != used) return ok_status();  // from its next start on
    for (int i = 0; i < kChecks; ++i) {
        const Result<int> ended =
            run_program({{check_script(), "alive", std::to_string(used)}, ""}, kMinute);
        if (!ended) return ended.status();
        if (*ended == 0) return ok_status();
    }
    return bad_vip(
        format("keepalived checks the metad at 127.0.0.1:{}, where it does not answer. "
               "If another program uses that port, set \"http_port\" in {}",
               used,
               plan->config_file));
}

Status find_metads(Call& call, VipPlan* plan) {
    const ApiAnswer group = call.ask("GET /raft/members");
    if (!group.is_ok()) return Status(Errc::unavailable, group.error_text());
    std::vector<std::string> members;
    for (const Json& member : group.json["members"].items())
        members.push_back(member["address"].text());
    const std::string configured = plan->config["address"].text();
    const Result<Hosts> own = find_own_addresses(configured, members);
    if (!own) return bad_vip(format("{}: {}", plan->config_file, own.status().text()));
    LFS_ASSIGN(plan->own, vrrp_address(configured, *own, *plan));
    LFS_ASSIGN(plan->interface, interface_of(plan->own));
    std::string own_metad;
    for (const std::string& member : members) {
        const std::string host = host_of(member);
        const Result<Hosts> all = host == configured ? own : look_up_host(host);
        if (!all) return bad_vip(std::string(all.status().text()));
        LFS_ASSIGN(const std::string address, vrrp_address(host, *all, *plan));
        if (address == plan->vip)
            return bad_vip(address + " is a metadata server's own address: choose an unused one");
        if (address == plan->own) own_metad = member;
        plan->metads.push_back(address);
    }
    std::ranges::sort(plan->metads);
    if (std::ranges::count(plan->metads, plan->own) != 1) {
        return bad_vip(format("one metad of the cluster must have the address {}; they have {}",
                              plan->own,
                              fmt::join(plan->metads, ", ")));
    }
    return find_http_port(call, own_metad, plan);
}

Result<VipPlan> plan_vip(Call& call) {
    VipPlan plan;
    LFS_TRY(parse_vip(call["vip"].text(), &plan));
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
    LFS_TRY(find_metads(call, &plan));
    return plan;
}

std::string keepalived_text(const VipPlan& plan) {
    std::string peers;
    for (const std::string& metad : plan.metads)
        peers += metad == plan.own ? "" : "        " + metad + "\n";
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
        fmt::arg("check", check_script()),
        fmt::arg("port", plan.http_port),
        fmt::arg("interface", plan.interface),
        fmt::arg("router", plan.last_byte == 0 ? 255 : int{plan.last_byte}),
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
           lchown(file.c_str(), before.st_uid, before.st_gid) == 0 &&
           lchmod(file.c_str(), before.st_mode) == 0;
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
    plan.config.set("vip_address", plan.vip).set("http_port", plan.http_port);
    if (!rewrite_config(plan.config_file, plan.config))
        return Status(Errc::io, "cannot write " + plan.config_file);
    return format(
        "wrote {}, and {} has \"vip_address\" and \"http_port\"\n"
        "next: systemctl restart keepalived\n"
        "after doing this on all metadata servers: lumeofs upgrade --all",
        kKeepalivedFile,
        plan.config_file);
}

Result<std::string> configure_vip(Call& call) {
    LFS_ASSIGN(const VipPlan plan, plan_vip(call));
    if (call["install"].flag()) return install_vip(plan);
    return format("{}# {} needs \"vip_address\": \"{}\", \"http_port\": {}",
                  keepalived_text(plan),
                  plan.config_file,
                  plan.vip,
                  plan.http_port);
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
