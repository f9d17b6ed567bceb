// SPDX-License-Identifier: Apache-2.0
// `lumeofs host replace`: runs on a new host, gives it the servers of an old one, and retires that.
// replacement_journal.h decides the steps. Blocking; single-thread: main.
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "cli/host.h"
#include "cli/ops/host_retirement.h"
#include "cli/ops/joining.h"
#include "cli/ops/ops.h"
#include "cli/ops/replacement_journal.h"
#include "common/auth/certificate.h"
#include "common/auth/key_file.h"
#include "common/base/text.h"
#include "common/env/mount_table.h"
#include "common/env/posix_file_system.h"
#include "common/env/whole_file.h"
#include "common/wire/frame.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kReplacementJournal = "/etc/lumeofs/replacing";
constexpr const char* kTokenCommand =
    "lumeofs token create --role admin --name replace --expires 1d";

bool holds_key_of(Role role) { return !check_absent(auth::key_file_of(role)).is_ok(); }
bool holds_server_key() { return holds_key_of(Role::metad) || holds_key_of(Role::chunkd); }

// Without the default one. A chunkd reports the store that it keeps in each data directory.
std::vector<std::string> data_dirs_of(const std::vector<Json>& chunkds) {
    std::vector<std::string> dirs;
    for (const Json& node : chunkds) {
        for (const Json& disk : node["disks"].items()) {
            const std::filesystem::path store = disk["path"].text();
            dirs.push_back(store.lexically_normal().parent_path());
        }
    }
    std::erase(dirs, default_data_directory(Role::chunkd));
    return dirs;
}

bool hosts_a_volume(const ClusterInventory& cluster, const std::string& metad) {
    return std::ranges::any_of(cluster.volumes, [&metad](const Json& volume) {
        const auto is_its = [&metad](const Json& one) { return one["id"].text() == metad; };
        return volume["group"].number() != 0 &&
               std::ranges::any_of(volume["replicas"].items(), is_its);
    });
}

class HostReplacement {
public:
    explicit HostReplacement(Call& typed) : typed_(typed) {}

    Result<Json> make_plan();
    Status check_risks() const;
    Status run();
    std::string command() const;
    std::string outcome() const;
    ApiAnswer error_for(const Status& why) const {
        return old_host_ ? old_host_->error_for(why) : api_error(why);
    }

private:
    using Step = ReplacementStep;
    using Metad = ReplacementJournal::Metad;

    Status read_journal();
    Status read_token();
    Status connect();
    Status begin_journal();
    Status save_journal() const;
    std::vector<Json> describe(Step step) const;
    Status perform(Step step);
    Result<Json> order(const ApiRequest& request);
    std::vector<std::string> data_dirs() const;
    Status join_as(Role role);
    Status install_certificate();
    Status host_volumes();
    Status retire_old_host(Status (HostRetirement::*part)());

    bool is_done(Step step) const { return journal_.done.contains(step); }
    bool rotates() const { return journal_.is_stolen && journal_.metad != Metad::none; }

    Call& typed_;
    ReplacementJournal journal_;
    bool continues_ = false;
    std::optional<Invitation> token_;
    std::optional<Call> cluster_;
    std::optional<HostRetirement> old_host_;  // uses cluster_
};

Status HostReplacement::read_journal() {
    const std::string host = typed_["host"].text();
    journal_.host = journal_.typed_host = host;
    continues_ = !check_absent(kReplacementJournal).is_ok();
    if (!continues_) return ok_status();
    LFS_ASSIGN(const std::string text, read_whole_file(kReplacementJournal));
    const Result<ReplacementJournal> read = ReplacementJournal::parse(text);
    if (!read) {
        return Status(Errc::conflict,
                      format("{} is damaged, since {}: restore it, or finish with `lumeofs join` "
                             "and `lumeofs host retire`",
                             kReplacementJournal,
                             read.status().text()));
    }
    journal_ = *read;
    if (journal_.host == host || journal_.typed_host == host) return ok_status();
    return Status(Errc::conflict,
                  format("this host is replacing '{}': repeat that command, or delete {}",
                         journal_.host,
                         kReplacementJournal));
}

Status HostReplacement::read_token() {
    if (typed_["admin_token"].is_null()) {
        if (continues_ || typed_.key()) return ok_status();
        return Status(Errc::inval,
                      format("this needs a token. Run on a metad host: {}", kTokenCommand));
    }
    const Result<Invitation> read = read_invitation(typed_, typed_["admin_token"].text());
    if (!read) return Status(Errc::inval, read.status().text());
    if (read->token.role != Role::admin)
        return Status(Errc::inval, format("this needs an admin token: {}", kTokenCommand));
    token_ = *read;
    return ok_status();
}

// The cluster key of this host's new metad outlasts the token.
Status HostReplacement::connect() {
    const bool has_joined = is_done(Step::join_metad);
    const std::string file = has_joined ? auth::key_file_of(Role::metad)
                             : token_   ? ""
                                        : typed_.key_file();
    old_host_.reset();
    Call& cluster = cluster_.emplace(Json{{"host", journal_.host},
                                          {"key", file.empty() ? "none" : file},
                                          {"revoke", typed_["revoke"]},
                                          {"lost", typed_["lost"]},
                                          {"anyway", typed_["anyway"]},
                                          {"stolen", journal_.is_stolen},
                                          {"keep_keys", !journal_.is_stolen}},
                                     token_ ? token_->metads : typed_.metads());
    if (token_) cluster.use_key(token_->token);
    old_host_.emplace(cluster);
    return cluster.read_key();
}

Status HostReplacement::begin_journal() {
    const HostPlan& plan = old_host_->plan();
    const std::string& host = old_host_->host();
    if (plan.metads.empty() && plan.chunkds.empty())
        return Status(Errc::noent, host + " runs no server: use `lumeofs host retire`");
    if (old_host_->inventory().tokens.empty())
        return Status(Errc::conflict,
                      "without authentication, set the new servers up by hand, then use `lumeofs "
                      "host retire`");
    if (!plan.metads.empty() && plan.remaining_voters + (plan.loses_voter ? 1 : 0) < 3) {
        return Status(Errc::conflict,
                      "the cluster has fewer than 3 voting metadata servers: add hosts with "
                      "`lumeofs join`, then use `lumeofs host retire`");
    }
    if (plan.chunkds.empty() && !typed_["disks"].is_null())
        return Status(Errc::inval, "--disks applies to a chunk server, but " + host + " has none");
    const auto serves_https = [](const ApiAnswer& metad) {
        return !metad.json["certificate_expiry_seconds"].is_null();
    };
    const auto metads = cluster_->admin().ask_all(plan.remaining_metads, {"GET", "/status"});
    journal_.host = host;
    if (!plan.metads.empty()) journal_.metad = plan.loses_voter ? Metad::voter : Metad::learner;
    journal_.hosts_volumes = journal_.metad == Metad::learner &&
                             hosts_a_volume(old_host_->inventory(), plan.metads[0]["id"].text());
    journal_.has_chunkd = !plan.chunkds.empty();
    if (journal_.has_chunkd) journal_.zone = plan.chunkds[0]["zone"].text();
    journal_.data_dirs = data_dirs_of(plan.chunkds);
    journal_.serves_https = std::ranges::any_of(metads, serves_https);
    journal_.has_same_address = !holds_server_key() && is_on_this_host(host + ":0");
    return ok_status();
}

Result<Json> HostReplacement::make_plan() {
    LFS_TRY(read_journal());
    journal_.is_stolen |= typed_["stolen"].flag();
    LFS_TRY(read_token());
    LFS_TRY(connect());
    if (!is_done(Step::retire)) {
        const Status planned = old_host_->make_plan();
        if (!continues_ || planned.code() != Errc::noent) LFS_TRY(planned);
    }
    if (!continues_) LFS_TRY(begin_journal());
    if (journal_.is_stolen && is_done(Step::retire) && !is_done(Step::lock_out)) {
        return Status(Errc::conflict,
                      "the old host is removed already: finish without --stolen, then run `lumeofs "
                      "key rotate` and `lumeofs key retire --anyway`");
    }
    for (const Json& key : old_host_->inventory().tokens) {
        if (token_ && key["id"].number() == token_->token.id && key["name"].text() == "replace")
            journal_.token_id = key["id"].text();
    }
    Json plan = old_host_->describe();
    std::vector<Json> steps, stops = plan["stops_working"].items();
    for (const Step step : journal_.pending_steps())
        std::ranges::copy(describe(step), std::back_inserter(steps));
    if (journal_.has_same_address) {
        const std::string address = journal_.host + ":";
        std::erase_if(stops, [&](const Json& line) { return line.text().starts_with(address); });
    }
    if (journal_.serves_https && !rotates()) {
        stops.emplace_back(
            format("HTTPS to the new host, only for clients that trust your own authority{}: see "
                   "`lumeofs certificate`",
                   old_host_->key_generation() > 1 ? " or one from before a key rotation" : ""));
    }
    return plan.merge({{"steps", steps}, {"stops_working", stops}, {"changes_keys", rotates()}});
}

std::vector<Json> HostReplacement::describe(Step step) const {
    const auto line = [](const std::string& text) { return std::vector<Json>(1, text); };
    switch (step) {
        case Step::lock_out: return old_host_->access_steps();
        case Step::install_certificate:
            return line("give the new host an HTTPS certificate of the cluster's authority");
        case Step::join_chunkd: {
            const std::string dirs = format("{}", fmt::join(data_dirs(), ", "));
            return line(format("start a chunk server on the new host{}, with its data in {}",
                               journal_.zone.empty() ? "" : " in the zone " + journal_.zone,
                               dirs.empty() ? default_data_directory(Role::chunkd) : dirs));
        }
        case Step::join_metad:
            return line(format("start a {} metadata server on the new host",
                               journal_.metad == Metad::learner ? "non-voting" : "voting"));
        case Step::host_volumes: return line("allow that server to host volumes");
        case Step::retire:
            return journal_.is_stolen ? old_host_->chunkd_steps() : old_host_->steps();
        case Step::revoke_token: break;
    }
    return line("revoke the key replace");
}

Status HostReplacement::perform(Step step) {
    switch (step) {
        case Step::lock_out: return retire_old_host(&HostRetirement::lock_out);
        case Step::install_certificate: return install_certificate();
        case Step::join_chunkd: return join_as(Role::chunkd);
        case Step::join_metad: return join_as(Role::metad);
        case Step::host_volumes: return host_volumes();
        case Step::retire: return retire_old_host(&HostRetirement::run);
        case Step::revoke_token: break;
    }
    return order({"DELETE", "/tokens/" + journal_.token_id}).status();
}

Status HostReplacement::check_risks() const {
    if (!typed_["plan"].flag() && !continues_ && (holds_server_key() || is_setup_unfinished())) {
        return Status(Errc::conflict,
                      "this host has joined already: run the command on a new host. To remove the "
                      "old one without a replacement, use `lumeofs host retire`");
    }
    if (journal_.has_same_address && old_host_->plan().has_running_server()) {
        return Status(Errc::conflict,
                      "a server still responds at the address of this host: switch the old host "
                      "off, and wait until `lumeofs nodes` shows that");
    }
    return old_host_->check_risks(true);
}

Status HostReplacement::save_journal() const {
    PosixFileSystem fs;
    const std::string text = journal_.text();
    LFS_TRY(make_configuration_directory(parent_dir(kReplacementJournal)));
    return replace_file(fs, kReplacementJournal, as_view(text));
}

Result<Json> HostReplacement::order(const ApiRequest& request) {
    const ApiAnswer answer = cluster_->admin().ask_leader(request, kMinute);
    if (answer.is_ok()) return answer.json;
    return Status(Errc::unavailable, answer.error_text());
}

// Of the new chunkd; empty: the default. An old one that is a mount point here counts as a disk.
std::vector<std::string> HostReplacement::data_dirs() const {
    std::vector<std::string> dirs;
    for (const std::string& disk : list_items(typed_["disks"]))
        dirs.push_back(data_directory_on(disk));
    if (!typed_["disks"].is_null() || typed_["anyway"].flag()) return dirs;
    const std::vector<HostMount> mounts = read_mount_table();
    for (const std::string& dir : journal_.data_dirs) {
        std::error_code absent;
        const std::string real = std::filesystem::canonical(dir, absent);
        const bool is_mount_point = std::ranges::count(mounts, real, &HostMount::point) != 0;
        dirs.push_back(is_mount_point ? data_directory_on(dir) : dir);
    }
    return dirs;
}

Status HostReplacement::join_as(Role role) {
    if (holds_key_of(role) && !is_setup_unfinished()) return ok_status();
    Json options = {{"address", typed_["address"]}, {"anyway", typed_["anyway"]}};
    if (role == Role::metad) {
        options.set(journal_.metad == Metad::learner ? "learner" : "metad", true);
    } else if (!typed_["disks"].is_null()) {
        options.set("disks", typed_["disks"]);
    } else if (const std::vector<std::string> dirs = data_dirs(); !dirs.empty()) {
        options.set("data_dirs", std::vector<Json>(dirs.begin(), dirs.end()));
    }
    Call joining(options, cluster_->metads());
    LFS_ASSIGN(const Json made,
               order({"POST", "/tokens", {{"role", role_name(role)}, {"expires", "10m"}}}));
    LFS_ASSIGN(Invitation invitation, read_invitation(joining, made["token"].text()));
    if (!journal_.zone.empty()) invitation.chunkd_settings = {{"zone", journal_.zone}};
    Status joined = join_with_host(joining, invitation, {}).status();
    // A setup that is refused or continued leaves the token unused.
    const Status revoked = order({"DELETE", "/tokens/" + made["id"].text()}).status();
    ignore(revoked, "it expires soon, and nobody has seen it");
    return joined;
}

Status HostReplacement::install_certificate() {
    if (!check_absent(auth::kHostCertificateFile).is_ok()) return ok_status();
    LFS_ASSIGN(const std::string address, address_of(typed_, cluster_->metads().front()));
    return fetch_certificate(*cluster_, address);
}

Status HostReplacement::host_volumes() {
    LFS_ASSIGN(const std::string address, address_of(typed_, cluster_->metads().front()));
    LFS_ASSIGN(const Json group, order({"GET", "/raft/members"}));
    for (const Json& member : group["members"].items()) {
        if (host_of(member["address"].text()) == host_of(address + ":0"))
            LFS_TRY(order({"PUT", "/volume-hosts/" + member["id"].text()}).status());
    }
    return ok_status();
}

// By a new plan, whose checks confirm that the new metad votes.
Status HostReplacement::retire_old_host(Status (HostRetirement::*part)()) {
    LFS_TRY(connect());
    const Status planned = old_host_->make_plan();
    if (planned.code() == Errc::noent) return ok_status();
    LFS_TRY(planned);
    LFS_TRY(old_host_->check_risks(journal_.has_same_address));
    LFS_TRY(std::invoke(part, *old_host_));
    if (const auto& key = old_host_->key(); token_ && key && key->id == token_->token.id)
        token_->token = *key;
    return connect();
}

Status HostReplacement::run() {
    LFS_TRY(save_journal());
    for (const Step step : journal_.pending_steps()) {
        LFS_TRY(perform(step));
        journal_.done.insert(step);
        LFS_TRY(save_journal());
    }
    if (unlink(kReplacementJournal) == 0) return ok_status();
    return Status(Errc::io, format("cannot delete {}", kReplacementJournal));
}

std::string HostReplacement::command() const {
    std::string text = "lumeofs host replace " + shell_word(journal_.host) + " -";
    for (const char* option : {"address", "disks", "revoke"}) {
        if (!typed_[option].is_null())
            text += format(" --{} {}", option, shell_word(typed_[option].text()));
    }
    for (const char* flag : {"lost", "stolen", "anyway"})
        text += typed_[flag].flag() ? format(" --{}", flag) : "";
    return text;
}

std::string HostReplacement::outcome() const {
    std::string done = "this host has replaced " + journal_.host;
    if (rotates()) return done + ". Reissue the keys listed above, and save cluster.key again";
    if (journal_.is_stolen) return done;
    return done +
           ". Switch that off. When `lumeofs status` reports a healthy cluster, wipe the old "
           "disks" +
           (journal_.metad != Metad::none ? ": they hold the cluster key" : "");
}

}  // namespace

int replace_host(Call& call) {
    auth::forbid_cores();
    HostReplacement replacement(call);
    Result<Json> plan = replacement.make_plan();
    if (!plan) return call.complain(replacement.error_for(plan.status()));
    Status status = replacement.check_risks();
    if (status.is_ok() && call["plan"].flag()) {
        return call.tell({200, *plan}, [&replacement](const Json& shown) {
            return host_plan_text("replace", shown) +
                   format(
                       "If the old host is out of your control, use --stolen.\n"
                       "On a metad host: {}\nOn the new host, with that token as its input: {}\n",
                       kTokenCommand,
                       replacement.command());
        });
    }
    fmt::print(stderr, "{}", host_plan_text("replace", *plan));
    if (!status.is_ok()) return call.complain(api_error(status));
    if (!is_confirmed(call)) return kExitTrouble;
    status = replacement.run();
    if (status.is_ok())
        return call.tell({200, plan->set("message", replacement.outcome())}, message_text);
    // An error of the setup can have several lines.
    const std::string why(status.text());
    const size_t end = why.find('\n');
    call.complain(replacement.error_for(Status(status.code(), why.substr(0, end))));
    if (end != why.npos) fmt::print(stderr, "{}\n", why.substr(end + 1));
    fmt::print(stderr,
               "   to continue afterwards: {}\n   `lumeofs token reissue NAME` prints a valid "
               "token again\n",
               replacement.command());
    return kExitTrouble;
}

}  // namespace lumeofs::cli
