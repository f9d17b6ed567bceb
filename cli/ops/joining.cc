// SPDX-License-Identifier: Apache-2.0
// The first key of a host: `init` makes the cluster's, and `join` takes one for a token.
// Neither replaces a key or a configuration that is there.
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/dev_layout.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/auth/key_file.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/config/json_config.h"
#include "common/wire/frame.h"

namespace lumeofs::cli {
namespace {

Status wrong_setup(const std::string& text) { return Status(Errc::config, text); }

int finish_setup(Call& call, const Result<std::string>& said) {
    if (said) return call.tell({200, {{"message", *said}}}, message_text);
    fmt::print(stderr, "lumeofs: {}\n", said.status().text());
    return said.code() == Errc::config ? kExitConfig : kExitTrouble;
}

Result<std::string> etc_of(Call& call) {
    const std::string etc = call["etc"].is_null() ? std::string(auth::kKeyDirectory)
                                                  : absolute_path(call["etc"].text());
    LFS_TRY(make_directories(etc));
    if (access(etc.c_str(), W_OK) == 0) return etc;
    return wrong_setup("cannot write in " + etc + ": be root, or give --etc DIR");
}

Status check_absent(const std::string& file) {
    if (access(file.c_str(), F_OK) != 0) return ok_status();
    return wrong_setup(file + " is there already, and stays. To replace it, move it away first");
}

Result<std::string> own_address(Call& call) {
    if (has_port(call["address"].text()))
        return wrong_setup("--address takes a host without a port");
    if (!call["address"].is_null()) return call["address"].text();
    std::vector<std::string> found;
    ifaddrs* all = nullptr;
    getifaddrs(&all);
    for (const ifaddrs* one = all; one; one = one->ifa_next) {
        const auto* address = reinterpret_cast<const sockaddr_in*>(one->ifa_addr);
        if (address && address->sin_family == AF_INET &&
            (one->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP)
            found.emplace_back(inet_ntoa(address->sin_addr));
    }
    freeifaddrs(all);
    if (found.size() == 1) return found[0];
    return wrong_setup(
        format("under which address do others reach this host? It has {}: give "
               "--address HOST",
               found.empty() ? "none" : format("{}", fmt::join(found, ", "))));
}

// The files of one daemon. All that can be refused is, before a token is used up.
struct Daemon {
    Role role;
    std::string key_file, config_file;
    std::string address = {}, data_dir = {};  // "": it has a configuration already

    static Result<Daemon> plan(Call& call, const std::string& etc, Role role) {
        const std::string name(role_name(role));
        Daemon daemon{role, auth::key_file_of(role, etc), etc + "/" + name + ".json"};
        LFS_TRY(check_absent(daemon.key_file));
        if (!check_absent(daemon.config_file).is_ok()) return daemon;
        LFS_ASSIGN(daemon.address, own_address(call));
        daemon.data_dir = call["data"].is_null() ? "/var/lib/lumeofs/" + name
                                                 : absolute_path(call["data"].text());
        LFS_TRY(make_directories(parent_dir(daemon.data_dir)));
        if (mkdir(daemon.data_dir.c_str(), 0700) == 0 || errno == EEXIST) return daemon;
        return wrong_setup("cannot make " + daemon.data_dir + ": give --data DIR");
    }

    // It says the next step. Without `fields` the daemon has a configuration somewhere.
    Result<std::string> write(const auth::Tokens& key, const Json& fields) const {
        LFS_TRY(auth::write_key_file(key_file, key));
        if (address.empty() || fields.is_null()) {
            return format(
                "{} is written. The configuration of the {} needs \"auth\": "
                "{{\"key_file\": \"{}\"}}",
                key_file,
                role_name(role),
                key_file);
        }
        Json config = fields;
        config.merge({{"address", address},
                      {"data_dir", data_dir},
                      {"auth", {{"mode", "key"}, {"key_file", key_file}}}});
        if (!write_whole_file(config_file, config.indented() + "\n"))
            return Status(Errc::io, "cannot write " + config_file);
        return format(
            "{} is written. Start: lumeofs-{} -config {}", key_file, role_name(role), config_file);
    }
};

// `lumeofs` asks these when it is told no others.
void note_metads(const std::string& etc, const std::vector<std::string>& metads) {
    write_whole_file(metads_file(etc), format("{}\n", fmt::join(metads, ",")));
}

// A cluster that runs without keys keeps its id.
Result<auth::Token> new_cluster_key(Call& call) {
    auth::Token key = auth::new_cluster_key();
    if (call["metads"].is_null()) return key;
    const ApiAnswer status = call.ask("GET /cluster/status");
    const std::string id = status.json["cluster"]["id"].text();
    if (id.size() != 32) return Status(Errc::unavailable, status.error_text());
    key.cluster_id_high = std::strtoull(id.substr(0, 16).c_str(), nullptr, 16);
    key.cluster_id_low = std::strtoull(id.substr(16).c_str(), nullptr, 16);
    return key;
}

Result<std::string> init(Call& call) {
    LFS_ASSIGN(const std::string etc, etc_of(call));
    const bool is_new = call["metads"].is_null();
    const std::string admin_file = auth::key_file_of(Role::admin, etc);
    LFS_TRY(check_absent(auth::key_file_of(Role::metad, etc)));
    LFS_TRY(check_absent(admin_file));
    Daemon metad{Role::metad, auth::key_file_of(Role::metad, etc), ""};
    if (is_new) {
        LFS_ASSIGN(metad, Daemon::plan(call, etc, Role::metad));
    }
    LFS_ASSIGN(const auth::Token key, new_cluster_key(call));
    LFS_ASSIGN(const std::string next, metad.write({key}, {{"node_id", 1}}));
    const auth::Token admin =
        auth::ClusterKeys({key}).token_for(Role::admin, {}, auth::kFirstAdmin);
    LFS_TRY(auth::write_key_file(admin_file, {admin}));
    if (!is_new) note_metads(etc, call.admin().metads());
    if (!metad.address.empty()) note_metads(etc, *parse_metads(metad.address));
    return next + "\nThen, for chunkds: lumeofs token create --role chunkd --uses 3";
}

Json metad_fields(const Json& members, const std::string& address) {
    std::vector<Json> peers;
    uint64_t id = 1;
    for (const Json& member : members.items()) {
        const std::string at = member["address"].text();
        id = std::max(id, member["node_id"].number() + 1);
        peers.push_back({{"node_id", member["node_id"]},
                         {"address", host_of(at)},
                         {"port", parse_number(lumeofs::port_of(at)).value_or(0)}});
    }
    peers.push_back({{"node_id", id}, {"address", address}});
    return {{"node_id", id}, {"peers", peers}, {"joins", true}};
}

Result<std::string> join_daemon(Call& call,
                                const std::string& etc,
                                const auth::Token& token,
                                const std::vector<std::string>& metads) {
    AdminClient admin(metads, token);
    const ApiAnswer offer = admin.ask_leader({"GET", "/login/join"});
    if (!offer.is_ok()) return Status(Errc::acces, offer.error_text());
    const Role role = offer.json["role"].text() == "metad" ? Role::metad : Role::chunkd;
    LFS_ASSIGN(const Daemon daemon, Daemon::plan(call, etc, role));
    if (role == Role::chunkd && daemon.address.empty() && call["node"].is_null())
        return wrong_setup(daemon.config_file + " is there: give its node_id, as --node N");
    const ApiAnswer answer = admin.ask_leader(call.request("POST /login/join node"));
    if (!answer.is_ok()) return Status(Errc::acces, answer.error_text());
    auth::Tokens key;
    for (const Json& line : answer.json["keys"].items()) {
        LFS_ASSIGN(const auth::Token one, auth::parse_token(line.text()));
        key.push_back(one);
    }
    std::vector<std::string> all;
    for (const Json& metad : answer.json["metads"].items()) all.push_back(metad["address"].text());
    note_metads(etc, all);
    if (role == Role::chunkd) {
        return daemon.write(key,
                            {{"node_id", answer.json["node"]},
                             {"master_address", format("{}", fmt::join(all, ","))}});
    }
    const Json fields = metad_fields(answer.json["metads"], daemon.address);
    LFS_ASSIGN(const std::string next, daemon.write(key, fields));
    if (daemon.address.empty()) return next;
    return format("{}\nThen, as an administrator: lumeofs raft add master-{}",
                  next,
                  fields["node_id"].text());
}

Result<std::string> join(Call& call) {
    auth::forbid_cores();
    std::string line = call["token"].text();
    if (char word[4096] = ""; line == "-") line = std::scanf("%4095s", word) == 1 ? word : "";
    const std::string bare = auth::without_metads(line);
    LFS_ASSIGN(const auth::Token token, auth::parse_token(bare));
    LFS_ASSIGN(const std::string etc, etc_of(call));
    std::vector<std::string> metads = call.admin().metads();
    if (bare != line && call["metads"].is_null()) {
        LFS_ASSIGN(metads, parse_metads(line.substr(bare.size() + 1)));
    }
    if (token.role == Role::join) return join_daemon(call, etc, token, metads);
    const std::string file = auth::key_file_of(token.role, etc);
    LFS_TRY(check_absent(file));
    // A host may be prepared while the cluster is out of its reach.
    const ApiAnswer tried = AdminClient(metads, token).ask_leader({"GET", "/raft/leader"});
    if (tried.status == 403) return Status(Errc::acces, tried.error_text());
    LFS_TRY(auth::write_key_file(file, {token}));
    if (bare != line || tried.is_ok()) note_metads(etc, metads);
    return file + " is written";
}

}  // namespace

int init_cluster(Call& call) { return finish_setup(call, init(call)); }
int join_cluster(Call& call) { return finish_setup(call, join(call)); }

}  // namespace lumeofs::cli
