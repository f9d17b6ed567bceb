// SPDX-License-Identifier: Apache-2.0
// The first key of a host: `init` makes the cluster's, and `join` takes one for a token.
// Somebody who names places (--etc, --data) or a node, or has a configuration already, gets the
// files of one daemon here, and starts it himself. All others get a running host (host_setup.cc).
// No key or configuration that is there is replaced here, except a key by its successor.
#include "cli/ops/joining.h"

#include <sys/stat.h>
#include <unistd.h>

#include "cli/dev_layout.h"
#include "cli/host.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "cli/secret_input.h"
#include "common/auth/key_file.h"
#include "common/base/network.h"
#include "common/config/addresses.h"
#include "common/config/json_config.h"
#include "common/env/host_lookup.h"
#include "common/wire/frame.h"

namespace lumeofs::cli {
namespace {

int finish_setup(Call& call, const Result<Json>& done) {
    if (done) return call.tell({200, *done}, own_message_text);
    fmt::print(stderr, "lumeofs: {}\n", done.status().text());
    return done.code() == Errc::config ? kExitConfig : kExitTrouble;
}

Json saying(const std::string& text) { return {{"message", text}}; }

Result<std::string> etc_of(Call& call) {
    const std::string etc = call["etc"].is_null() ? std::string(auth::kKeyDirectory)
                                                  : absolute_path(call["etc"].text());
    if (make_configuration_directory(etc).is_ok() && access(etc.c_str(), W_OK) == 0) return etc;
    return wrong_setup("cannot write in " + etc + ": run as root, or give --etc DIR");
}

Status refuse_host_options(Call& call, std::string_view why) {
    for (const char* option : {"disks", "metad", "learner", "replace"}) {
        if (!call[option].is_null())
            return wrong_setup(
                format("--{} applies only to the full setup of a new host, but {}", option, why));
    }
    return ok_status();
}

Result<bool> wants_files_only(Call& call, const std::string& etc, Role role) {
    for (const char* option : {"etc", "data", "node"}) {
        if (call[option].is_null()) continue;
        LFS_TRY(refuse_host_options(call, format("with --{} only files are written", option)));
        return true;
    }
    const std::string file = config_file_of(role, etc);
    if (is_setup_unfinished() || !call["replace"].is_null() || check_absent(file).is_ok())
        return false;
    if (!call["disks"].is_null() && !check_absent(config_file_of(Role::chunkd, etc)).is_ok()) {
        return wrong_setup(
            "this host has already joined. To add a disk: lumeofs disk add NODE DISK");
    }
    LFS_TRY(refuse_host_options(call, file + " already exists"));
    return true;
}

// The files of one daemon. All that can be refused is, before a token is used up.
struct Daemon {
    std::string etc, config_file;
    bool requires_encryption = false;
    std::string address = {}, data_dir = {};  // "": it has a configuration already

    static Result<Daemon> plan(Call& call, const std::string& etc, Role role, bool is_encrypted) {
        Daemon daemon{etc, config_file_of(role, etc), is_encrypted};
        LFS_TRY(check_absent(auth::key_file_of(role, etc)));
        const std::string by_name =
            etc + "/" + chunkd_name(NodeId{call["node"].number()}) + ".json";
        if (!check_absent(daemon.config_file).is_ok() || !check_absent(by_name).is_ok())
            return daemon;
        LFS_ASSIGN(daemon.address, address_of(call, ""));
        daemon.data_dir = call["data"].is_null() ? default_data_directory(role)
                                                 : absolute_path(call["data"].text());
        if (is_encrypted) LFS_TRY(check_encrypted(daemon.data_dir));
        LFS_TRY(make_daemons_directory(daemon.data_dir, 0700));
        return daemon;
    }

    // It says the next step.
    Result<std::string> write(const Enrolment& given) const {
        const std::string key_file = auth::key_file_of(given.role, etc);
        const std::string_view name = role_name(given.role);
        if (address.empty()) {
            LFS_TRY(write_daemon_files(given, etc, {}));
            return format(
                "Wrote {0}. The configuration of the {1} needs \"auth\": {{\"key_file\": "
                "\"{0}\"}}{2}",
                key_file,
                name,
                requires_encryption ? " and \"require_encryption\": true" : "");
        }
        Json config = given.config(address).set("data_dir", data_dir);
        if (requires_encryption) config.set("require_encryption", true);
        LFS_TRY(write_daemon_files(given, etc, config));
        return format("Wrote {}. Start: lumeofs-{} -config {}", key_file, name, config_file);
    }
};

// A cluster that runs without keys keeps its id.
Result<auth::Token> new_cluster_key(Call& call) {
    if (call["metads"].is_null()) return auth::new_cluster_key();
    const ApiAnswer status = call.ask("GET /cluster/status");
    const std::string id = status.json["cluster"]["id"].text();
    if (id.size() != 32) return Status(Errc::unavailable, status.error_text());
    return cluster_key_with_id(id);
}

Result<Json> init(Call& call) {
    auth::forbid_cores();
    LFS_ASSIGN(const std::string etc, etc_of(call));
    const bool is_new = call["metads"].is_null();
    if (!is_new) LFS_TRY(refuse_host_options(call, "with --metads only keys are written"));
    LFS_ASSIGN(const bool files_only, is_new ? wants_files_only(call, etc, Role::metad) : true);
    if (!files_only) return found_on_host(call);
    LFS_TRY(check_absent(auth::key_file_of(Role::metad, etc)));
    LFS_TRY(check_absent(auth::key_file_of(Role::admin, etc)));
    Daemon metad{etc, "", call["require_encryption"].flag()};
    if (is_new) {
        LFS_ASSIGN(metad, Daemon::plan(call, etc, Role::metad, metad.requires_encryption));
    }
    LFS_ASSIGN(const auth::Token key, new_cluster_key(call));
    LFS_ASSIGN(const std::string next, metad.write({Role::metad, {key}, 1}));
    LFS_TRY(write_first_admin({key}, etc));
    if (!is_new) note_metads(etc, call.admin().metads());
    if (!metad.address.empty()) note_metads(etc, *parse_metads(metad.address));
    std::string text = next;
    if (is_new && !call["no_trash"].flag())
        text += "\nThen turn on the trash: lumeofs config set trash_days 1";
    if (is_new && !call["no_backups"].flag())
        text += "\nThen schedule backups: lumeofs backup schedule --to DIR";
    return saying(text + "\nThen, for chunk servers: lumeofs token create --role chunkd --uses 3");
}

bool is_same_cluster(const auth::Token& one, const auth::Token& other) {
    return one.cluster_id_high == other.cluster_id_high &&
           one.cluster_id_low == other.cluster_id_low;
}

// The token of a repeated join is usually used up, and a new one would not help.
Status explain_refusal(Call& call,
                       const std::string& etc,
                       const auth::Token& token,
                       const Status& refusal) {
    if (!call["replace"].is_null()) return refusal;
    for (const Role role : {Role::metad, Role::chunkd}) {
        const std::string file = auth::key_file_of(role, etc);
        const Result<auth::Tokens> own = auth::read_key_file(file, {role});
        if (!own || !is_same_cluster(own->front(), token)) continue;
        const std::string_view why = refusal.text();
        return wrong_setup(
            format("this host has already joined ({} exists): see `lumeofs status`. "
                   "The token cannot add another server to it: {}",
                   file,
                   why.substr(0, why.find('\n'))));
    }
    return refusal;
}

Result<Json> join_daemon(Call& call, const std::string& etc, const Invitation& invitation) {
    // The token of a setup that was begun may be used up.
    if (is_setup_unfinished() && call["etc"].is_null() && call["data"].is_null())
        return join_with_host(call, invitation, {});
    const Result<Json> offered = ask_offer(invitation);
    if (!offered) return explain_refusal(call, etc, invitation.token, offered.status());
    const Json& offer = *offered;
    const Role role = offer["role"].text() == "metad" ? Role::metad : Role::chunkd;
    LFS_ASSIGN(const bool files_only, wants_files_only(call, etc, role));
    if (!files_only) return join_with_host(call, invitation, offer);
    LFS_ASSIGN(const Daemon daemon,
               Daemon::plan(call, etc, role, offer["require_encryption"].flag()));
    if (role == Role::chunkd && daemon.address.empty() && call["node"].is_null())
        return wrong_setup(daemon.config_file + " already exists: give its node_id with --node N");
    LFS_ASSIGN(const Enrolment given,
               enrol_with(invitation, role == Role::chunkd ? call["node"] : Json()));
    note_metads(etc, given.addresses());
    LFS_ASSIGN(const std::string next, daemon.write(given));
    if (role == Role::chunkd || daemon.address.empty()) return saying(next);
    return saying(next + "\nThen, as an administrator: lumeofs raft add master-" +
                  given.node.text());
}

bool replaces_key_in(const std::string& file, const Invitation& invitation) {
    const auth::Token& token = invitation.token;
    const Result<auth::Tokens> old = auth::read_key_file(file, {token.role});
    if (!old || !is_same_cluster(old->front(), token)) return false;
    const ApiAnswer own =
        AdminClient(invitation.metads, token).ask_leader({"POST", "/login/renew"});
    return std::ranges::count(own.json["replaces"].items(), old->front().id, &Json::number) != 0;
}

Result<Json> join(Call& call) {
    auth::forbid_cores();
    const std::string typed = call["token"].is_null() ? "-" : call["token"].text();
    LFS_ASSIGN(const Invitation invitation, read_invitation(call, typed));
    LFS_ASSIGN(const std::string etc, etc_of(call));
    const auth::Token& token = invitation.token;
    if (token.role == Role::join) return join_daemon(call, etc, invitation);
    LFS_TRY(refuse_host_options(call, format("this key has the role {}", role_name(token.role))));
    const std::string file = auth::key_file_of(token.role, etc);
    if (replaces_key_in(file, invitation)) {
        LFS_TRY(auth::write_key_file(file, {token}));
        return saying(file +
                      " was replaced. Running mounts change over with: lumeofs upgrade mount");
    }
    LFS_TRY(check_absent(file));
    // A host may be prepared while the cluster is out of its reach.
    const ApiAnswer tried =
        AdminClient(invitation.metads, token).ask_leader({"GET", "/raft/leader"});
    if (tried.status == 403) return Status(Errc::acces, tried.error_text());
    LFS_TRY(auth::write_key_file(file, {token}));
    if (invitation.names_metads || tried.is_ok()) note_metads(etc, invitation.metads);
    return saying(file + " was written");
}

Result<Json> ask_to_join(const Invitation& invitation, const ApiRequest& request) {
    // Provisioning scripts do not retry, so this outlasts a leader that stalls on a busy disk.
    constexpr Nanos kJoinPatience = 20 * kSecond;
    const ApiAnswer answer =
        AdminClient(invitation.metads, invitation.token).ask_leader(request, kJoinPatience);
    if (answer.is_ok()) return answer.json;
    const char* help = "";
    if (answer.status == 503) {
        help = "\nCheck that the cluster is running and that this host can connect to that port.";
    } else if (answer.status == 403) {
        help =
            "\nFor a new token, run on a metadata server: lumeofs token create --role chunkd (or "
            "metad)";
    }
    return Status(Errc::acces, answer.error_text() + help);
}

}  // namespace

auth::Token cluster_key_with_id(const std::string& id) {
    auth::Token key = auth::new_cluster_key();
    if (id.size() != 32) return key;
    key.cluster_id_high = std::strtoull(id.substr(0, 16).c_str(), nullptr, 16);
    key.cluster_id_low = std::strtoull(id.substr(16).c_str(), nullptr, 16);
    return key;
}

Result<Invitation> read_invitation(Call& call, const std::string& typed) {
    std::string line = argument_or_input(typed);
    if (line.empty())
        return wrong_setup(
            "no token was given: paste it at the prompt, or redirect standard input. It is one "
            "line that begins with lfs1.");
    if (typed == "-") line = line.substr(0, line.find_first_of(" \t"));
    const std::string bare = auth::without_metads(line);
    LFS_ASSIGN(const auth::Token token, auth::parse_token(bare));
    Invitation invitation{token, call.admin().metads(), bare != line};
    if (invitation.names_metads && call["metads"].is_null()) {
        LFS_ASSIGN(invitation.metads, parse_metads(line.substr(bare.size() + 1)));
    }
    return invitation;
}

std::vector<std::string> Enrolment::addresses() const {
    std::vector<std::string> all;
    for (const Json& metad : metads.items()) all.push_back(metad["address"].text());
    return all;
}

Json Enrolment::config(const std::string& address) const {
    Json fields = {{"node_id", node}, {"address", address}};
    if (role == Role::chunkd) {
        fields.set("master_address", format("{}", fmt::join(addresses(), ",")));
        return shared.is_object() ? fields.merge(shared) : fields;
    }
    if (metads.is_null()) return fields;
    std::vector<Json> peers;
    for (const Json& member : metads.items()) {
        const std::string at = member["address"].text();
        if (member["node_id"].number() == node.number()) continue;
        peers.push_back({{"node_id", member["node_id"]},
                         {"address", host_of(at)},
                         {"port", parse_number(lumeofs::port_of(at)).value_or(0)}});
    }
    peers.push_back(fields);
    fields.merge({{"peers", peers}, {"joins", true}});
    return shared.is_object() ? fields.merge(shared) : fields;
}

Result<Json> ask_offer(const Invitation& invitation) {
    return ask_to_join(invitation, {"GET", "/login/join"});
}

Result<Enrolment> enrol_with(const Invitation& invitation, const Json& node) {
    ApiRequest request{"POST", "/login/join"};
    if (!node.is_null()) request.arguments.set("node", node);
    LFS_ASSIGN(const Json answer, ask_to_join(invitation, request));
    const Role role = answer["role"].text() == "metad" ? Role::metad : Role::chunkd;
    Enrolment given{role, {}, answer["node"], answer["metads"], answer["config"]};
    if (role == Role::chunkd) given.shared = invitation.chunkd_settings;
    for (const Json& line : answer["keys"].items()) {
        LFS_ASSIGN(const auth::Token one, auth::parse_token(line.text()));
        given.keys.push_back(one);
    }
    if (given.keys.empty() || given.node.number() == 0)
        return Status(Errc::protocol, "the leader's answer lacks the keys or the node");
    return given;
}

Status check_absent(const std::string& file) {
    if (access(file.c_str(), F_OK) != 0) return ok_status();
    return wrong_setup(
        file +
        " already exists, so this host was set up before: see `lumeofs status`. To replace it, "
        "move it away first, and keep it as long as its cluster has data");
}

Result<std::string> address_of(Call& call, const std::string& peer) {
    if (call["address"].is_null()) return own_address(peer);
    Result<std::string> host = parse_host(call["address"].text());
    if (!host) return host.status().with_context("--address takes a host without a port");
    // Debian gives the host's own name the address 127.0.1.1.
    const auto is_local = [](const std::string& one) { return is_loopback(one + ":0"); };
    const Result<Hosts> resolved = look_up_host(*host);
    if (is_local(*host) || !resolved || !std::ranges::all_of(*resolved, is_local)) return host;
    return wrong_setup(
        format("{} resolves to {} on this host, which other hosts cannot reach: correct "
               "/etc/hosts, or give --address IP",
               *host,
               resolved->front()));
}

std::string config_file_of(Role daemon, const std::string& etc) {
    return format("{}/{}.json", etc, role_name(daemon));
}

Status write_daemon_files(const Enrolment& daemon, const std::string& etc, Json config) {
    const std::string key_file = auth::key_file_of(daemon.role, etc);
    if (!config.is_null()) {
        const std::string file = config_file_of(daemon.role, etc);
        config.set("auth", {{"mode", "key"}, {"key_file", key_file}});
        // The daemon is another user, whom a umask must not keep out.
        if (!write_whole_file(file, config.indented() + "\n") || lchmod(file.c_str(), 0644) != 0)
            return Status(Errc::io, "cannot write " + file);
        // Records of an earlier cluster would keep the metad from founding the one of this new key.
        if (daemon.role == Role::metad && daemon.metads.is_null()) {
            for (const std::string& record : {file + ".history", key_file + ".used"})
                unlink(record.c_str());
        }
    }
    LFS_TRY(auth::write_key_file(key_file, daemon.keys));
    give_to_daemons(key_file);
    return ok_status();
}

Status write_first_admin(const auth::Tokens& cluster_key, const std::string& etc) {
    return auth::write_key_file(
        auth::key_file_of(Role::admin, etc),
        {auth::ClusterKeys(cluster_key).token_for(Role::admin, {}, auth::kFirstAdmin)});
}

void note_metads(const std::string& etc, const std::vector<std::string>& metads) {
    if (write_whole_file(metads_file(etc), format("{}\n", fmt::join(metads, ","))))
        give_to_daemons(metads_file(etc));
}

int init_cluster(Call& call) { return finish_setup(call, init(call)); }
int join_cluster(Call& call) { return finish_setup(call, join(call)); }

}  // namespace lumeofs::cli
