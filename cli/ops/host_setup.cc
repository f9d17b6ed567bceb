// SPDX-License-Identifier: Apache-2.0
// `init` and `join` for a whole host: files, daemons, a place in the group, a key to mount with.
//
// The token of a metad gives the cluster key, and with that the host does all else by itself.
// Invariants:
//   - All that can be refused is, before a token is used up or a file is written.
//   - A setup that ends early leaves the file `unfinished`. The same line then goes on with it, as
//     each step is passed over when it is done. Without that file no key is touched twice.
//   - Two voters bear no more failures than one, so the second metad learns until a third comes.
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "cli/dev_layout.h"
#include "cli/host.h"
#include "cli/ops/joining.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/auth/certificate.h"
#include "common/auth/key_file.h"
#include "common/base/network.h"
#include "common/config/addresses.h"
#include "common/config/relaxed_json.h"
#include "common/env/whole_file.h"
#include "common/wire/frame.h"

namespace lumeofs::cli {
namespace {

const std::string kEtc(auth::kKeyDirectory);
const std::string kUnfinished = kEtc + "/unfinished";  // it names the role of the token
constexpr uint16_t kChunkdPort = 10101;
constexpr uint16_t kMetadPortsTried = 16;
constexpr Nanos kSetupPatience = 60 * kSecond;
constexpr Nanos kSilentPatience = 8 * kSecond;
constexpr uint64_t kFirstTrashDays = 1, kFirstBackupDays = 7;

bool has_key_of(Role role) { return !check_absent(auth::key_file_of(role)).is_ok(); }
uint16_t usual_port(Role role) { return role == Role::metad ? kMetadPort : kChunkdPort; }

Json configuration_of(Role role) {
    const Result<std::string> text = read_whole_file(config_file_of(role, kEtc));
    const Result<std::string> strict = to_strict_json(text ? *text : "");
    return strict ? Json::parse(*strict) : Json();
}

NodeId configured_node(Role role) {
    return parse_node_name(configuration_of(role)["node_id"].text());
}

std::string configured_name(Role role) {
    return (role == Role::metad ? metad_name : chunkd_name)(configured_node(role));
}

// node_exporter also listens on 9100. An error is reported later, for the usual port.
uint16_t choose_metad_port(const std::string& address, bool keeps_configuration) {
    const Json config = configuration_of(Role::metad);
    if (keeps_configuration && config.is_object()) {
        return config["port"].is_null() ? usual_port(Role::metad)
                                        : static_cast<uint16_t>(config["port"].number());
    }
    for (uint16_t port = kMetadPort; port < kMetadPort + kMetadPortsTried; ++port) {
        if (check_can_listen(address, port).is_ok()) return port;
    }
    return kMetadPort;
}

// The sandbox of the packaged unit hides these directories or makes them read-only.
Status check_outside_sandbox(const std::string& dir) {
    std::error_code error;
    const std::string real = std::filesystem::weakly_canonical(dir, error);
    const std::string changes = "/etc/systemd/system/lumeofs-chunkd.service.d";
    for (const std::string top :
         {"/home", "/root", "/run/user", "/usr", "/boot", "/efi", "/etc", "/tmp", "/var/tmp"}) {
        if (!real.starts_with(top + "/") || !check_absent(changes).is_ok() ||
            !has_unit(Role::chunkd))
            continue;
        return wrong_setup(
            format("the service lumeofs-chunkd cannot write under {}: mount {} elsewhere, such as "
                   "under /srv",
                   top,
                   dir.substr(0, dir.rfind('/'))));
    }
    return ok_status();
}

// A restore from a directory refuses to choose between clusters.
void warn_of_earlier_backups() {
    std::error_code error;
    for (std::filesystem::directory_iterator at(kBackupDirectory, error), end; !error && at != end;
         at.increment(error)) {
        if (at->path().extension() != ".lfsbackup") continue;
        return fmt::print(stderr,
                          "lumeofs: {} has backups of an earlier cluster. Move them away on each "
                          "host, or a restore will need the name of a file\n",
                          kBackupDirectory);
    }
}

Result<auth::Token> token_of(const Json& made) {
    return auth::parse_token(auth::without_metads(made["token"].text()));
}

// Asks until the answer is good, and `is_ready` by it.
Result<Json> insist(const std::string& what,
                    const std::function<ApiAnswer()>& ask,
                    const std::function<bool(const Json&)>& is_ready = {}) {
    const Nanos began = time_now();
    for (bool has_told = false;; look_again_later(kSecond / 10)) {
        const ApiAnswer answer = ask();
        if (answer.is_ok() && (!is_ready || is_ready(answer.json))) return answer.json;
        const std::string why = answer.error_text();
        const std::string text = what + (why.empty() ? ": see lumeofs status" : ": " + why);
        const Nanos waited = time_now() - began;
        if (answer.status == 403 || waited >= kSetupPatience) return Status(Errc::timeout, text);
        if (waited < kSilentPatience || std::exchange(has_told, true)) continue;
        fmt::print(stderr, "lumeofs: waiting up to {}: {}\n", time_text(kSetupPatience), text);
    }
}

class HostSetup {
public:
    HostSetup(Call& call, Role role) : call_(call), role_(role) {}

    // `offer`: of the cluster; null for a new one.
    Status plan(const Json& offer, const std::string& peer);
    Status write(const Enrolment& daemon) const;
    // After the files of the token's daemon: all the rest.
    Status bring_up(const std::vector<std::string>& metads);
    Result<Json> report(bool is_first);

private:
    Status plan_metad(const Json& offer);
    Status plan_daemon(Role role) const;
    Status plan_encryption(Role role) const;
    std::vector<std::string> data_dirs(Role role) const;
    Result<HostDaemon> start(Role role) const;
    Result<Json> ask(const std::string& what, const ApiRequest& request);
    Status check_reached(const HostDaemon& daemon);
    Status enter_group();
    Status bring_up_chunkd();
    Status give_mount_key();
    Result<std::string> set_safe_defaults();

    std::string metad_address() const { return format("{}:{}", address_, metad_port_); }
    bool replaces() const { return !call_["replace"].is_null(); }
    // `host replace` gives the data directories themselves, instead of --disks.
    bool names_data_dirs() const {
        return !call_["disks"].is_null() || !call_["data_dirs"].is_null();
    }
    bool runs_chunkd() const {
        return role_ == Role::chunkd ||
               !(call_["metad"].flag() || call_["learner"].flag() || replaces());
    }

    Call& call_;
    const Role role_;  // of the token
    std::string address_;
    uint16_t metad_port_ = kMetadPort;
    bool requires_encryption_ = false;
    std::optional<AdminClient> admin_;  // with a metad
};

// --- before anything is changed ------------------------------------------------------------------

std::vector<std::string> HostSetup::data_dirs(Role role) const {
    if (role == Role::metad && replaces()) {
        if (const Json old = configuration_of(role)["data_dir"]; !old.is_null())
            return {old.text()};
    }
    if (role == Role::metad || !names_data_dirs()) return {default_data_directory(role)};
    std::vector<std::string> dirs;
    for (const std::string& disk : list_items(call_["disks"]))
        dirs.push_back(data_directory_on(absolute_path(disk)));
    for (const Json& dir : call_["data_dirs"].items()) dirs.push_back(dir.text());
    return dirs;
}

Status HostSetup::plan_daemon(Role role) const {
    LFS_TRY(check_installed(role));
    if (!is_setup_unfinished() && !replaces()) {
        LFS_TRY(check_absent(auth::key_file_of(role)));
        LFS_TRY(check_absent(config_file_of(role, kEtc)));
    }
    // It may run already, also one that has come back empty.
    if (has_key_of(role)) return plan_encryption(role);
    LFS_TRY(check_can_listen(address_, role == Role::metad ? metad_port_ : kChunkdPort));
    const std::vector<std::string> dirs = data_dirs(role);
    const bool is_named = role == Role::chunkd && names_data_dirs();
    if (dirs.empty()) return wrong_setup("--disks takes directories: /disk1,/disk2");
    for (const std::string& dir : dirs) {
        std::error_code absent;
        if (is_named && !std::filesystem::is_directory(dir.substr(0, dir.rfind('/') + 1), absent))
            return wrong_setup(dir.substr(0, dir.rfind('/')) +
                               " is not a directory: mount that disk");
        if (is_named) LFS_TRY(check_outside_sandbox(dir));
        if (std::ranges::count(dirs, dir) > 1)
            return wrong_setup("--disks lists the same disk twice");
        if (!std::filesystem::is_empty(dir, absent) && !absent)
            return wrong_setup(dir + " is not empty. Move it away before setting up a new server");
    }
    LFS_TRY(plan_encryption(role));
    return is_named && !call_["anyway"].flag() ? check_disks_mounted(dirs) : ok_status();
}

Status HostSetup::plan_encryption(Role role) const {
    if (!requires_encryption_) return ok_status();
    for (const std::string& dir : data_dirs(role)) LFS_TRY(check_encrypted(dir));
    // Only `init` knows where the backups will go.
    if (role != Role::metad || !call_["require_encryption"].flag() || call_["no_backups"].flag())
        return ok_status();
    Status backups = check_encrypted(std::string(kBackupDirectory));
    if (backups.is_ok()) return backups;
    return wrong_setup(
        format("{}\nBackups would go there. To schedule them elsewhere later, add --no-backups",
               backups.text()));
}

Status HostSetup::plan_metad(const Json& offer) {
    const std::vector<Json> members = offer["metads"].items();
    const uint64_t replaced = replaced_metad(call_).value;
    const auto votes = std::ranges::count_if(members, [replaced](const Json& one) {
        return one["votes"].flag() && one["node_id"].number() != replaced;
    });
    if (call_["learner"].flag() && votes < 3)
        return wrong_setup("--learner requires three voting metadata servers");
    bool is_found = false;
    for (const Json& member : members) {
        const std::string name = metad_name(NodeId{member["node_id"].number()});
        const std::string at = member["address"].text();
        if (member["node_id"].number() == replaced) {
            if (member["answers"].flag())
                return wrong_setup(name + " is running at " + at +
                                   ": only a lost metadata server can be replaced");
            is_found = true;
        } else if (at == metad_address() || at == format("{}:{}", address_, kMetadPort)) {
            return wrong_setup(
                format("{} is at {}. If its disk is lost, add --replace {}", name, at, name));
        }
    }
    if (replaces() && !is_found)
        return wrong_setup("no metadata server is named " + call_["replace"].text() +
                           ": lumeofs raft members");
    return ok_status();
}

Status HostSetup::plan(const Json& offer, const std::string& peer) {
    const bool goes_on = is_setup_unfinished() && has_key_of(role_);
    LFS_ASSIGN(address_,
               goes_on ? configuration_of(role_)["address"].text() : address_of(call_, peer));
    const Json cluster = goes_on && offer.is_null() ? configuration_of(role_) : offer;
    requires_encryption_ = cluster["require_encryption"].flag();
    if (call_["require_encryption"].flag() && !std::exchange(requires_encryption_, true) && goes_on)
        return wrong_setup("this setup began without --require-encryption: see docs/ENCRYPTION.md");
    if (is_loopback(address_ + ":0")) {
        return wrong_setup(format(
            "other hosts cannot reach {}: give --address. For a test cluster: lumeofs dev up",
            address_));
    }
    if (role_ == Role::chunkd && (call_["metad"].flag() || call_["learner"].flag() || replaces()))
        return wrong_setup("this token is for a chunk server: lumeofs token create --role metad");
    if (!runs_chunkd() && !call_["disks"].is_null())
        return wrong_setup(
            "--disks applies to a chunk server, but this host will run only a metadata server");
    if (role_ == Role::metad) metad_port_ = choose_metad_port(address_, goes_on || replaces());
    if (role_ == Role::metad && !offer.is_null()) LFS_TRY(plan_metad(offer));
    if (role_ == Role::metad) LFS_TRY(plan_daemon(Role::metad));
    // A host with a chunkd may get a metad later.
    const bool keeps_chunkd = role_ == Role::metad && has_key_of(Role::chunkd);
    return runs_chunkd() && !keeps_chunkd ? plan_daemon(Role::chunkd) : ok_status();
}

// --- the steps -----------------------------------------------------------------------------------

Status HostSetup::write(const Enrolment& daemon) const {
    if (!write_whole_file(kUnfinished, std::string(role_name(role_))))
        return Status(Errc::io, "cannot write " + kUnfinished);
    const bool is_metad = daemon.role == Role::metad;
    const std::vector<std::string> dirs = data_dirs(daemon.role);
    for (const std::string& dir : dirs) LFS_TRY(make_daemons_directory(dir, 0700));
    LFS_TRY(make_daemons_directory(std::string(kLogDirectory), 0750));
    // Also for a metad that joins, which follows the schedule of the cluster.
    if (is_metad && !call_["no_backups"].flag()) {
        ignore(make_daemons_directory(std::string(kBackupDirectory), 0750),
               "if backups go there, BACKUP_FAILED gives the reason");
    }
    const NodeId node{daemon.node.number()};
    // A metad that is replaced on its own host keeps its other settings.
    Json config =
        (replaces() ? configuration_of(daemon.role) : Json()).merge(daemon.config(address_));
    const std::string name = is_metad ? metad_name(node) : chunkd_name(node);
    if (config["log"].is_null())
        config.set("log", {{"file", format("{}/{}.log", kLogDirectory, name)}});
    config.set("data_dir",
               is_metad ? Json(dirs[0]) : Json(std::vector<Json>(dirs.begin(), dirs.end())));
    if (requires_encryption_) config.set("require_encryption", true);
    if (!is_metad) config.set("metads_file", metads_file(kEtc));
    if (is_metad) {
        const std::string peers = format("{}/peers", kEtc);
        std::remove(peers.c_str());  // of an earlier metad
        config.set("peers_file", peers);
    }
    if (is_metad && metad_port_ != kMetadPort) {
        config.set("port", metad_port_);
        std::vector<Json> peers = config["peers"].items();
        for (Json& peer : peers) {
            if (peer["node_id"].number() == node.value) peer.set("port", metad_port_);
        }
        if (!peers.empty()) config.set("peers", peers);
    }
    if (is_metad && daemon.metads.is_null()) config.set("grow_replicas", true);
    std::vector<std::string> metads = daemon.addresses();
    if (is_metad) metads.push_back(metad_address());
    note_metads(kEtc, metads);
    return write_daemon_files(daemon, kEtc, config);
}

// By its configuration, which somebody may have mended since the last try.
Result<HostDaemon> HostSetup::start(Role role) const {
    const Json config = configuration_of(role);
    const HostDaemon daemon{
        role,
        config_file_of(role, kEtc),
        config["log"]["file"].is_null() ? "/dev/null" : config["log"]["file"].text(),
        config["address"].text(),
        config["port"].is_null() ? usual_port(role)
                                 : static_cast<uint16_t>(config["port"].number())};
    LFS_TRY(start_on_host(daemon));
    return daemon;
}

Result<Json> HostSetup::ask(const std::string& what, const ApiRequest& request) {
    return insist(what, [&] { return admin_->ask_leader(request); });
}

Status HostSetup::check_reached(const HostDaemon& daemon) {
    const std::string address = format("{}:{}", daemon.address, daemon.port);
    LFS_ASSIGN(const Json link,
               ask("no leader responds", {"GET", "/debug/link", {{"address", address}}}));
    if (link["reached"].flag()) return ok_status();
    const Json no_answer = link["no_answer"];  // a leader of 0.4.0 does not tell
    if (!no_answer.is_null() && !no_answer.flag()) {
        return Status(Errc::unavailable,
                      format("the leader cannot reach {}: {}", address, link["why"].text()));
    }
    return Status(Errc::unavailable,
                  format("the leader cannot reach {} ({}): if a firewall is the cause, open ports "
                         "{} and {} of this host",
                         address,
                         link["why"].text(),
                         metad_port_,
                         kChunkdPort));
}

// Each host adds its metad before it counts them, so of two that join at once one sees all three.
Status HostSetup::enter_group() {
    const std::string own = configured_name(Role::metad);
    const ApiRequest entry{"POST", "/raft/members", {{"id", own}, {"role", "learner"}}};
    LFS_ASSIGN(const Json group, ask(own + " has not been added to the group", entry));
    std::vector<std::string> learners;
    size_t voters = 0;
    for (const Json& member : group["members"].items()) {
        if (member["role"].text() != "learner") {
            ++voters;
        } else if (member["id"].text() != own) {
            learners.push_back(member["id"].text());
        }
    }
    if (call_["learner"].flag() || (voters == 1 && learners.empty())) return ok_status();
    learners.resize(voters == 1 ? 1 : 0);
    learners.push_back(own);
    for (const std::string& name : learners)
        LFS_TRY(
            ask(name + " has not become a voter", {"POST", "/raft/members/" + name + "/promote"})
                .status());
    return ok_status();
}

Status HostSetup::bring_up_chunkd() {
    if (!has_key_of(Role::chunkd)) {
        LFS_ASSIGN(const Json made,
                   ask("cannot create a token", {"POST", "/tokens", {{"role", "chunkd"}}}));
        LFS_ASSIGN(const auth::Token token, token_of(made));
        LFS_ASSIGN(const Enrolment chunkd, enrol_with({token, admin_->metads()}, {}));
        LFS_TRY(write(chunkd));
    }
    LFS_ASSIGN(const HostDaemon daemon, start(Role::chunkd));
    LFS_ASSIGN(const auth::Tokens keys,
               auth::read_key_file(auth::key_file_of(Role::chunkd), {Role::chunkd}));
    const NodeId node = configured_node(Role::chunkd);
    const std::string address = format("{}:{}", daemon.address, daemon.port);
    AdminClient own({address}, auth::TokenKeys(keys, node).own_admin(), true);
    const auto health = [&] { return own.ask(address, {"GET", "/health"}); };
    LFS_TRY(insist(chunkd_name(node) + " is not ready", health).status());
    return admin_ ? check_reached(daemon) : ok_status();
}

// Root on this host has the cluster key, so the key of its mounts may as well let him be root.
Status HostSetup::give_mount_key() {
    if (has_key_of(Role::client)) return ok_status();
    // An earlier host of this metad may still mount with a key of the plain name.
    const std::string plain = "mounts-of-" + configured_name(Role::metad);
    int number = 0;
    const auto create = [&] {
        const std::string name = ++number == 1 ? plain : format("{}.{}", plain, number);
        return admin_->ask_leader({"POST", "/tokens", {{"name", name}, {"root", true}}});
    };
    LFS_ASSIGN(const Json made, insist("cannot create a key for mounts", create));
    LFS_ASSIGN(const auth::Token key, token_of(made));
    return auth::write_key_file(auth::key_file_of(Role::client), {key});
}

// Both are stored in the cluster, so they cover later volumes and metads. Returns what to print.
Result<std::string> HostSetup::set_safe_defaults() {
    std::string text = "\nThe trash is off: a removed file is gone at once.\n";
    if (!call_["no_trash"].flag()) {
        const ApiRequest trash{"PUT", "/cluster/config/trash_days", {{"value", kFirstTrashDays}}};
        LFS_TRY(ask("cannot turn on the trash", trash).status());
        text = format(
            "\nRemoved files stay in the trash for {}. To change that: lumeofs config set "
            "trash_days DAYS\n",
            count_text(kFirstTrashDays, "day"));
    }
    if (call_["no_backups"].flag()) return text + "The metadata is not backed up.\n";
    const Json schedule = {{"to", kBackupDirectory}, {"keep", format("{}d", kFirstBackupDays)}};
    LFS_TRY(ask("cannot schedule backups", {"PUT", "/backup/schedule", schedule}).status());
    const auto own = [this] { return admin_->ask(metad_address(), {"GET", "/backup"}); };
    const auto has_ended = [](const Json& now) {
        return !now["backup"]["file"].is_null() || !now["backup"]["trouble"].is_null();
    };
    LFS_ASSIGN(const Json first, insist("the first backup has not ended", own, has_ended));
    text += format(
        "Each metadata server writes a daily backup to {} and keeps it for {}.\n"
        "A restore also needs {}: save a copy on another machine.\n",
        kBackupDirectory,
        count_text(kFirstBackupDays, "day"),
        auth::key_file_of(Role::metad));
    if (const Json trouble = first["backup"]["trouble"]; !trouble.is_null())
        text +=
            format("The first backup failed, and is retried every minute: {}\n", trouble.text());
    return text;
}

// `metads`: the others; none for the first.
Status HostSetup::bring_up(const std::vector<std::string>& metads) {
    if (role_ == Role::chunkd) return bring_up_chunkd();
    LFS_ASSIGN(const auth::Tokens keys,
               auth::read_key_file(auth::key_file_of(Role::metad), {Role::metad}));
    if (metads.empty() && !has_key_of(Role::admin)) LFS_TRY(write_first_admin(keys, kEtc));
    LFS_ASSIGN(const HostDaemon metad, start(Role::metad));
    admin_.emplace(
        metads.empty() ? std::vector{format("{}:{}", metad.address, metad.port)} : metads,
        auth::ClusterKeys(keys).token_for(Role::admin, {}, 0));
    if (!metads.empty()) {
        LFS_TRY(check_reached(metad));
        LFS_TRY(enter_group());
    }
    if (runs_chunkd()) LFS_TRY(bring_up_chunkd());
    return give_mount_key();
}

Result<Json> HostSetup::report(bool is_first) {
    std::string text;
    for (const Role role : {Role::metad, Role::chunkd}) {
        if (role == Role::metad ? role_ != role : !runs_chunkd()) continue;
        const bool is_moved = role == Role::metad && metad_port_ != kMetadPort;
        text += format(
            "{} is running at {}", configured_name(role), is_moved ? metad_address() : address_);
        text +=
            has_unit(role)
                ? "\n"
                : format(", but not under systemd. After a reboot, run: lumeofs-{} -config {}\n",
                         role_name(role),
                         config_file_of(role, kEtc));
    }
    if (metad_port_ != kMetadPort && !replaces()) {
        text +=
            format("Another program, such as node_exporter, uses port {}: open port {} instead.\n",
                   kMetadPort,
                   metad_port_);
    }
    if (!admin_) {
        return Json{{"message",
                     text + "Run `lumeofs rebalance start` to move existing data to it." +
                         (has_key_of(Role::client)
                              ? ""
                              : " This host has no key for mounting: see SECURITY.md.")}};
    }
    const auto status = [this] { return admin_->ask_leader({"GET", "/cluster/status"}); };
    const auto serves = [&](const Json& now) {
        return !is_first || !runs_chunkd() || now["can_write"].flag();
    };
    LFS_TRY(insist("the cluster is not accepting writes", status, serves).status());
    LFS_ASSIGN(const Json group, ask("no leader responds", {"GET", "/raft/members"}));
    std::vector<std::string> voters;
    for (const Json& member : group["members"].items()) {
        const std::string at = member["address"].text();
        if (member["role"].text() != "learner")
            voters.push_back(at.ends_with(format(":{}", kMetadPort)) ? host_of(at) : at);
    }
    const std::string http =
        admin_->ask(metad_address(), {"GET", "/status"}).json["http_address"].text();
    const char* scheme = check_absent(auth::kHostCertificateFile).is_ok() ? "http://" : "https://";
    Json out = {
        {"mount",
         format("mount -t fuse.lumeofs {}:/ /mnt -o _netdev,allow_other", fmt::join(voters, ","))},
        {"dashboard", http.empty() ? Json() : Json(scheme + http + "/")}};
    text += voters.size() == 1
                ? "Not fault-tolerant until 3 hosts have joined.\n"
                : format("The cluster has {} voting metadata servers.\n", voters.size());
    if (is_first) {
        LFS_ASSIGN(const std::string defaults, set_safe_defaults());
        text += defaults;
        out.set("trash_days", call_["no_trash"].flag() ? 0 : kFirstTrashDays);
        out.set("backups", call_["no_backups"].flag() ? Json() : Json(kBackupDirectory));
        const Json wanted = {{"role", "metad"}, {"uses", 2}};
        LFS_ASSIGN(const Json made, ask("cannot create a token", {"POST", "/tokens", wanted}));
        out.set("join", "lumeofs join " + made["token"].text()).set("token", made["token"]);
        text += format(
            "\nRun `lumeofs join` on two more hosts within a day, and paste this token.\n"
            "Keep it secret: it gives full access to the cluster.\n    {}\n",
            made["token"].text());
    }
    if (!http.empty()) {
        text += format(
            "\nDashboard (from this host; for other hosts, run lumeofs certificate):\n    {}\n",
            out["dashboard"].text());
    }
    return out.set("message", text + "\nTo mount:\n    " + out["mount"].text());
}

Result<Json> finish_host(HostSetup& setup, const std::vector<std::string>& metads) {
    const Status up = setup.bring_up(metads);
    const Result<Json> done = up.is_ok() ? setup.report(metads.empty()) : up;
    if (done) return unlink(kUnfinished.c_str()), done;
    return Status(done.code(),
                  format("{}\nFix the problem, then run the same command again to continue.",
                         done.status().text()));
}

Status check_same_cluster(Role role, const auth::Token& token) {
    const std::string file = auth::key_file_of(role);
    if (!has_key_of(role)) return ok_status();
    LFS_ASSIGN(const auth::Tokens keys, auth::read_key_file(file, {role}));
    if (keys[0].cluster_id_high == token.cluster_id_high &&
        keys[0].cluster_id_low == token.cluster_id_low)
        return ok_status();
    return wrong_setup(file +
                       " belongs to a different cluster than this token and was left unchanged");
}

}  // namespace

bool is_setup_unfinished() { return !check_absent(kUnfinished).is_ok(); }

Result<Json> found_on_host(Call& call) {
    const bool goes_on = is_setup_unfinished() && has_key_of(Role::metad);
    if (goes_on && configuration_of(Role::metad)["joins"].flag())
        return wrong_setup("this host has an unfinished join: repeat its `lumeofs join`");
    for (const Role role : {Role::metad, Role::admin, Role::chunkd, Role::client}) {
        if (!goes_on) LFS_TRY(check_absent(auth::key_file_of(role)));
    }
    HostSetup setup(call, Role::metad);
    LFS_TRY(setup.plan({}, ""));
    if (!goes_on && !call["no_backups"].flag()) warn_of_earlier_backups();
    if (!goes_on) LFS_TRY(setup.write({Role::metad, {auth::new_cluster_key()}, 1}));
    return finish_host(setup, {});
}

Result<Json> join_with_host(Call& call, const Invitation& invitation, const Json& asked) {
    for (const Role role : {Role::metad, Role::chunkd, Role::client})
        LFS_TRY(check_same_cluster(role, invitation.token));
    const auto role_of = [](const std::string& name) {
        return name == "metad" ? Role::metad : Role::chunkd;
    };
    const Result<std::string> begun = read_whole_file(kUnfinished);
    const bool goes_on = begun && has_key_of(role_of(*begun));
    LFS_ASSIGN(const Json offer, goes_on || !asked.is_null() ? asked : ask_offer(invitation));
    HostSetup setup(call, role_of(goes_on ? *begun : offer["role"].text()));
    LFS_TRY(setup.plan(offer, invitation.metads[0]));
    if (!goes_on) {
        const NodeId replaced = replaced_metad(call);
        LFS_ASSIGN(const Enrolment given,
                   enrol_with(invitation, replaced ? Json(replaced.value) : Json()));
        LFS_TRY(setup.write(given));
    }
    return finish_host(setup, invitation.metads);
}

}  // namespace lumeofs::cli
