// SPDX-License-Identifier: Apache-2.0
// `lumeofs host replace`: runs on a new host, gives it the servers of an old one, and retires that.
//
// The new servers join first, so redundancy never drops. Only if this host has taken the address of
// the old one, which must then be lost, are the old servers removed first. A stolen host is locked
// out before all else, so that no failure of the setup leaves its keys valid.
//
// The cluster forgets what the old host ran, so a journal on this host records that, and each
// finished step. Every step can be repeated. Blocking; single-thread: main.
#include <unistd.h>

#include <algorithm>

#include "cli/host.h"
#include "cli/ops/host_retirement.h"
#include "cli/ops/joining.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/auth/certificate.h"
#include "common/auth/key_file.h"
#include "common/base/text.h"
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

// As for --disks; "" if they are unknown, or the default directory.
std::string disks_of(const std::vector<Json>& chunkds) {
    std::vector<std::string> all;
    for (const Json& node : chunkds) {
        for (const Json& disk : node["disks"].items()) {
            std::string path = disk["path"].text();
            if (path.ends_with("/store")) path.resize(path.rfind('/'));  // below the data directory
            if (path == format("{}/chunkd", kDataDirectory)) continue;
            all.push_back(path.ends_with("/lumeofs") ? path.substr(0, path.rfind('/')) : path);
        }
    }
    return format("{}", fmt::join(all, ","));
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
    Status read_journal();
    Status read_token();
    Status connect();
    Status begin_journal();
    std::vector<Json> setup_steps() const;
    Status save_journal() const;
    Status once(const char* step, const std::function<Status()>& work);
    Result<Json> order(const ApiRequest& request);
    Status join_as(Role role);
    Status install_certificate();
    Status retire_old_host(Status (HostRetirement::*part)());

    bool noted(const char* key) const { return journal_[key].flag(); }
    bool is_stolen() const { return typed_["stolen"].flag() || noted("stolen"); }
    std::string disks() const {
        if (!typed_["disks"].is_null() || typed_["anyway"].flag()) return typed_["disks"].text();
        return journal_["old_disks"].text();
    }
    bool rotates() const { return is_stolen() && noted("metad"); }

    Call& typed_;
    Json journal_;
    bool continues_ = false;
    std::optional<Invitation> token_;
    std::optional<Call> cluster_;
    std::optional<HostRetirement> old_host_;  // uses cluster_
};

Status HostReplacement::read_journal() {
    continues_ = !check_absent(kReplacementJournal).is_ok();
    if (!continues_) return ok_status();
    LFS_ASSIGN(const std::string text, read_whole_file(kReplacementJournal));
    journal_ = Json::parse(text);
    const std::string host = typed_["host"].text();
    if (journal_["host"].text() == host || journal_["typed"].text() == host) return ok_status();
    return Status(Errc::conflict,
                  format("this host is replacing '{}': repeat that command, or delete {}",
                         journal_["host"].text(),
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
    const bool has_joined = noted("metad_joined");
    const std::string file = has_joined ? auth::key_file_of(Role::metad)
                             : token_   ? ""
                                        : typed_.key_file();
    old_host_.reset();
    Call& cluster =
        cluster_.emplace(Json{{"host", journal_.is_null() ? typed_["host"] : journal_["host"]},
                              {"key", file.empty() ? "none" : file},
                              {"revoke", typed_["revoke"]},
                              {"lost", typed_["lost"]},
                              {"anyway", typed_["anyway"]},
                              {"stolen", is_stolen()},
                              {"keep_keys", !is_stolen()}},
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
    const bool is_learner = !plan.metads.empty() && !plan.loses_voter;
    journal_ = {{"typed", typed_["host"]},
                {"host", host},
                {"metad", !plan.metads.empty()},
                {"learner", is_learner},
                {"hosts_volumes",
                 is_learner && hosts_a_volume(old_host_->inventory(), plan.metads[0]["id"].text())},
                {"chunkd", !plan.chunkds.empty()},
                {"old_disks", disks_of(plan.chunkds)},
                {"zone", plan.chunkds.empty() ? Json() : plan.chunkds[0]["zone"]},
                {"https", std::ranges::any_of(metads, serves_https)},
                {"same_address", !holds_server_key() && is_on_this_host(host + ":0")}};
    return ok_status();
}

std::vector<Json> HostReplacement::setup_steps() const {
    std::vector<Json> all;
    if (noted("https") && !noted("certificate_installed"))
        all.emplace_back("give the new host an HTTPS certificate of the cluster's authority");
    if (noted("chunkd") && !noted("chunkd_joined")) {
        const std::string zone = journal_["zone"].text();
        all.emplace_back(format("start a chunk server on the new host{}, with its data in {}",
                                zone.empty() ? "" : " in the zone " + zone,
                                disks().empty() ? std::string(kDataDirectory) : disks()));
    }
    if (noted("metad") && !noted("metad_joined")) {
        all.emplace_back(format("start a {} metadata server on the new host",
                                noted("learner") ? "non-voting" : "voting"));
    }
    return all;
}

Result<Json> HostReplacement::make_plan() {
    LFS_TRY(read_journal());
    LFS_TRY(read_token());
    LFS_TRY(connect());
    if (!noted("removed")) {
        const Status planned = old_host_->make_plan();
        if (!continues_ || planned.code() != Errc::noent) LFS_TRY(planned);
    }
    if (!continues_) LFS_TRY(begin_journal());
    if (is_stolen() && noted("removed") && !noted("locked_out")) {
        return Status(Errc::conflict,
                      "the old host is removed already: finish without --stolen, then run `lumeofs "
                      "key rotate` and `lumeofs key retire --anyway`");
    }
    Json plan = old_host_->describe();
    std::vector<Json> steps = plan["steps"].items(), stops = plan["stops_working"].items();
    const std::vector<Json> setup = setup_steps();
    const auto place = noted("same_address") || is_stolen() ? steps.end() : steps.begin();
    steps.insert(place, setup.begin(), setup.end());
    if (noted("same_address")) {
        const std::string address = journal_["host"].text() + ":";
        std::erase_if(stops, [&](const Json& line) { return line.text().starts_with(address); });
    }
    if (noted("https") && !rotates()) {
        stops.emplace_back(
            format("HTTPS to the new host, only for clients that trust your own authority{}: see "
                   "`lumeofs certificate`",
                   old_host_->key_generation() > 1 ? " or one from before a key rotation" : ""));
    }
    for (const Json& key : old_host_->inventory().tokens) {
        if (token_ && key["id"].number() == token_->token.id && key["name"].text() == "replace")
            journal_.set("token", key["id"]);
    }
    if (!journal_["token"].is_null()) steps.emplace_back("revoke the key replace");
    return plan.merge({{"steps", steps}, {"stops_working", stops}, {"changes_keys", rotates()}});
}

Status HostReplacement::check_risks() const {
    if (!typed_["plan"].flag() && !continues_ && (holds_server_key() || is_setup_unfinished())) {
        return Status(Errc::conflict,
                      "this host has joined already: run the command on a new host. To remove the "
                      "old one without a replacement, use `lumeofs host retire`");
    }
    if (noted("same_address") && old_host_->plan().has_running_server()) {
        return Status(Errc::conflict,
                      "a server still responds at the address of this host: switch the old host "
                      "off, and wait until `lumeofs nodes` shows that");
    }
    return old_host_->check_risks(true);
}

Status HostReplacement::save_journal() const {
    PosixFileSystem fs;
    const std::string text = journal_.indented() + "\n";
    LFS_TRY(make_configuration_directory(parent_dir(kReplacementJournal)));
    return replace_file(fs, kReplacementJournal, as_view(text));
}

Status HostReplacement::once(const char* step, const std::function<Status()>& work) {
    if (noted(step)) return ok_status();
    LFS_TRY(work());
    journal_.set(step, true);
    return save_journal();
}

Result<Json> HostReplacement::order(const ApiRequest& request) {
    const ApiAnswer answer = cluster_->admin().ask_leader(request, kMinute);
    if (answer.is_ok()) return answer.json;
    return Status(Errc::unavailable, answer.error_text());
}

Status HostReplacement::join_as(Role role) {
    if (holds_key_of(role) && !is_setup_unfinished()) return ok_status();
    Json options = {{"address", typed_["address"]}, {"anyway", typed_["anyway"]}};
    if (role == Role::chunkd)
        options.set("disks",
                    typed_["disks"].is_null() ? Json::unless_empty(disks()) : typed_["disks"]);
    if (role == Role::metad) options.set(noted("learner") ? "learner" : "metad", true);
    Call joining(options, cluster_->metads());
    LFS_ASSIGN(const Json made,
               order({"POST", "/tokens", {{"role", role_name(role)}, {"expires", "10m"}}}));
    LFS_ASSIGN(Invitation invitation, read_invitation(joining, made["token"].text()));
    if (!journal_["zone"].text().empty()) invitation.chunkd_settings = {{"zone", journal_["zone"]}};
    Status joined = join_with_host(joining, invitation, {}).status();
    // A setup that is refused or continued leaves the token unused.
    const Status revoked = order({"DELETE", "/tokens/" + made["id"].text()}).status();
    ignore(revoked, "it expires soon, and nobody has seen it");
    return joined;
}

Status HostReplacement::install_certificate() {
    if (!noted("https") || !check_absent(auth::kHostCertificateFile).is_ok()) return ok_status();
    LFS_ASSIGN(const std::string address, address_of(typed_, cluster_->metads().front()));
    return fetch_certificate(*cluster_, address);
}

// By a new plan, whose checks confirm that the new metad votes.
Status HostReplacement::retire_old_host(Status (HostRetirement::*part)()) {
    LFS_TRY(connect());
    const Status planned = old_host_->make_plan();
    if (planned.code() == Errc::noent) return ok_status();
    LFS_TRY(planned);
    LFS_TRY(old_host_->check_risks(noted("same_address")));
    LFS_TRY(std::invoke(part, *old_host_));
    if (const auto& key = old_host_->key(); token_ && key && key->id == token_->token.id)
        token_->token = *key;
    return connect();
}

Status HostReplacement::run() {
    journal_.set("stolen", is_stolen());
    LFS_TRY(save_journal());
    const auto lock_out = [this] { return retire_old_host(&HostRetirement::lock_out); };
    const auto remove = [this] { return retire_old_host(&HostRetirement::run); };
    if (is_stolen()) LFS_TRY(once("locked_out", lock_out));
    if (noted("same_address")) LFS_TRY(once("removed", remove));
    LFS_TRY(once("certificate_installed", [this] { return install_certificate(); }));
    if (noted("chunkd")) LFS_TRY(once("chunkd_joined", [this] { return join_as(Role::chunkd); }));
    if (noted("metad")) LFS_TRY(once("metad_joined", [this] { return join_as(Role::metad); }));
    if (noted("hosts_volumes")) {
        LFS_ASSIGN(const std::string address, address_of(typed_, cluster_->metads().front()));
        LFS_ASSIGN(const Json group, order({"GET", "/raft/members"}));
        for (const Json& member : group["members"].items()) {
            if (host_of(member["address"].text()) == host_of(address + ":0"))
                LFS_TRY(order({"PUT", "/volume-hosts/" + member["id"].text()}).status());
        }
    }
    LFS_TRY(once("removed", remove));
    if (!journal_["token"].is_null())
        LFS_TRY(order({"DELETE", "/tokens/" + journal_["token"].text()}).status());
    if (unlink(kReplacementJournal) == 0) return ok_status();
    return Status(Errc::io, format("cannot delete {}", kReplacementJournal));
}

std::string HostReplacement::command() const {
    std::string text = "lumeofs host replace " + shell_word(journal_["host"].text()) + " -";
    for (const char* option : {"address", "disks", "revoke"}) {
        if (!typed_[option].is_null())
            text += format(" --{} {}", option, shell_word(typed_[option].text()));
    }
    for (const char* flag : {"lost", "stolen", "anyway"})
        text += typed_[flag].flag() ? format(" --{}", flag) : "";
    return text;
}

std::string HostReplacement::outcome() const {
    std::string done = "this host has replaced " + journal_["host"].text();
    if (rotates()) return done + ". Reissue the keys listed above, and save cluster.key again";
    if (is_stolen()) return done;
    return done +
           ". Switch that off. When `lumeofs status` reports a healthy cluster, wipe the old "
           "disks" +
           (noted("metad") ? ": they hold the cluster key" : "");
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
