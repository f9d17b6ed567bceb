// SPDX-License-Identifier: Apache-2.0
#include "cli/ops/host_retirement.h"

#include <unistd.h>

#include <algorithm>

#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/base/network.h"
#include "common/base/text.h"
#include "common/env/host_lookup.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kRetirePatience = kMinute;   // for a step that the leader postpones
constexpr Nanos kRenewPatience = 5 * kBeat;  // running programs renew their keys within beats

Hosts addresses_of_host(const std::string& host) {
    const Result<Hosts> found = look_up_host(host);
    return found ? *found : Hosts();
}

void append_lines(const char* heading, const Json& lines, std::string* text) {
    if (!lines.items().empty()) *text += heading;
    for (const Json& line : lines.items()) *text += format("   {}\n", printable(line.text()));
}

}  // namespace

bool is_on_this_host(const std::string& address) {
    return std::ranges::any_of(addresses_of_host(host_of(address)), can_listen_on);
}

// Reads the key file again, and avoids the metads of the retired host.
Status HostRetirement::reconnect() {
    const std::string file = typed_.key_file().empty() ? "none" : typed_.key_file();
    const std::optional<auth::Token> own = call().key();
    Call& fresh = reconnected_.emplace(
        Json{{"key", file}},
        plan_.remaining_metads.empty() ? typed_.metads() : plan_.remaining_metads);
    if (own) fresh.use_key(*own);
    return fresh.read_key();
}

Result<Json> HostRetirement::ask(const std::string& route, const Json& arguments, bool waits) {
    ApiRequest request = call().request(route);
    request.arguments = arguments;
    for (const Nanos end = time_now() + kRetirePatience;; look_again_later(kSecond / 2)) {
        const ApiAnswer answer = call().ask(request);
        if (answer.is_ok()) return answer.json;
        if (waits && (answer.status == 503 || answer.error_code() == "busy") && time_now() < end)
            continue;
        failure_ = answer;
        return Status(Errc::unavailable, answer.error_text());
    }
}

Status HostRetirement::read_inventory() {
    LFS_ASSIGN(const Json nodes, ask("GET /nodes"));
    LFS_ASSIGN(const Json group, ask("GET /raft/members"));
    LFS_ASSIGN(const Json volumes, ask("GET /volumes"));
    cluster_.nodes = nodes["items"].items();
    cluster_.members = group["members"].items();
    cluster_.volumes = volumes["items"].items();
    LFS_ASSIGN(const Json status, ask("GET /cluster/status"));
    cluster_.gateways = status["s3_gateways"].items();
    for (const Json& volume : cluster_.volumes) {
        LFS_ASSIGN(const Json sessions, ask("GET /sessions", {{"volume", volume["name"]}}));
        for (Json one : sessions["items"].items())
            cluster_.sessions.push_back(one.set("volume", volume["name"]));
    }
    LFS_ASSIGN(const Json tokens, ask("GET /tokens"));
    cluster_.tokens = tokens["items"].items();
    if (cluster_.tokens.empty()) return ok_status();
    LFS_ASSIGN(const Json keys, ask("GET /keys"));
    cluster_.former_metads = keys["former_metads"].items();
    generation_ = keys["current"].number();
    return ok_status();
}

Result<std::set<std::string>> HostRetirement::find_names() {
    std::set<std::string> names{host_}, meant;
    for (const auto* servers : {&cluster_.nodes, &cluster_.former_metads}) {
        for (const Json& one : *servers) {
            if (one["id"].text() == host_ || (!host_.empty() && one["host_name"].text() == host_))
                meant.insert(one["host"].text());
        }
    }
    if (meant.size() > 1)
        return Status(
            Errc::inval,
            format("{} can mean {}: give one of these addresses", host_, fmt::join(meant, " or ")));
    if (!meant.empty()) names.insert(host_ = *meant.begin());
    const Hosts own = addresses_of_host(host_);
    names.insert(own.begin(), own.end());
    std::set<std::string> host_names, of_others;
    for (const Json& node : cluster_.nodes) {
        const Hosts its = addresses_of_host(node["host"].text());
        if (std::ranges::find_first_of(its, own) != its.end()) names.insert(node["host"].text());
        (names.contains(node["host"].text()) ? host_names : of_others)
            .insert(node["host_name"].text());
    }
    for (const std::string& name : host_names) {
        if (!name.empty() && !of_others.contains(name)) names.insert(name);
    }
    return names;
}

Status HostRetirement::make_plan() {
    if (is_stolen() && typed_["keep_keys"].flag())
        return Status(Errc::inval, "the keys of a stolen host cannot be kept");
    LFS_TRY(read_inventory());
    LFS_ASSIGN(const std::set<std::string> names, find_names());
    const std::vector<std::string> revoked = list_items(typed_["revoke"]);
    const std::set<std::string> keys(revoked.begin(), revoked.end());
    LFS_ASSIGN(plan_, plan_host_retirement(cluster_, names, keys, is_stolen()));
    if (!plan_.is_empty()) return ok_status();
    std::set<std::string> unnamed;
    for (const Json& node : cluster_.nodes) {
        if (node["host_name"].is_null()) unnamed.insert(node["host"].text());
    }
    if (!unnamed.empty() && !Network::parse(host_)) {
        return Status(Errc::noent,
                      format("no host is known as '{}'. The leader does not know the name of {}: "
                             "give the address instead",
                             excerpt(host_),
                             fmt::join(unnamed, " or ")));
    }
    return Status(Errc::noent,
                  format("the cluster has no server, mount or former metad on '{}': {}",
                         excerpt(host_),
                         is_stolen() ? "if it had the cluster key, run `lumeofs key rotate`, then "
                                       "`lumeofs key retire --anyway`"
                                     : "see `lumeofs nodes`"));
}

std::vector<Json> HostRetirement::steps() const {
    std::vector<Json> all = chunkd_steps();
    const std::vector<Json> access = access_steps();
    all.insert(all.end(), access.begin(), access.end());
    return all;
}

std::vector<Json> HostRetirement::chunkd_steps() const {
    std::vector<Json> all;
    for (const Json& node : plan_.chunkds)
        all.emplace_back(
            (node["running"].flag() && !is_stolen() ? "drain and remove " : "remove ") +
            node["id"].text());
    return all;
}

std::vector<Json> HostRetirement::access_steps() const {
    std::vector<Json> all;
    for (const Json& token : plan_.tokens)
        all.emplace_back("revoke the key " + token["name"].text());
    for (const Json& session : plan_.sessions)
        all.emplace_back(format("evict {}:{}", session["host"].text(), session["mount"].text()));
    for (const Json& node : plan_.metads) all.emplace_back("remove " + node["id"].text());
    if (rotates()) {
        all.emplace_back(
            "rotate the cluster key; unused second copies of other keys become invalid");
    } else if (has_cluster_key()) {
        all.emplace_back(
            "keep the cluster key, of which its disks have a copy: wipe them afterwards");
    }
    return all;
}

std::vector<Json> HostRetirement::outages() const {
    std::vector<Json> all;
    for (const Json& session : plan_.sessions) {
        all.emplace_back(format("the client {}:{}, with its unsynced changes",
                                session["host"].text(),
                                session["mount"].text()));
    }
    for (const Json& gateway : plan_.gateways) {
        all.emplace_back(
            format("the S3 gateway {}{}",
                   gateway["url"].text(),
                   is_stolen() ? "; it had every S3 key, so revoke those and its own" : ""));
    }
    for (const Json& node : plan_.metads) {
        all.emplace_back(
            format("{} in fstab, --metads and Prometheus's list of metads; a list "
                   "with another metad keeps working",
                   node["address"].text()));
    }
    if (!plan_.metads.empty())
        all.emplace_back("the backups on its disks, and any mirror service or keepalived there");
    if (!rotates()) return all;
    all.emplace_back("saved copies of cluster.key: save the new one");
    if (!is_stolen()) return all;
    for (const std::string& line : idle_keys()) all.emplace_back(line);
    all.emplace_back(
        "every other copy of a key that no running program uses, except in /etc/lumeofs of metad "
        "hosts; `lumeofs token reissue NAME` prints a valid one");
    all.emplace_back(
        "trust in the HTTPS authority, whose key it has: run `lumeofs certificate` on every "
        "server, and give Prometheus and S3 clients the new https-ca.crt");
    return all;
}

std::vector<std::string> HostRetirement::idle_keys() const {
    const auto& own = typed_.key();
    return describe_idle_keys(cluster_, plan_, own ? own->id : 0);
}

Status HostRetirement::check_risks(bool awaits_replacement) const {
    // A key that this command renews must not stay on the retired host.
    if (!awaits_replacement && rotates() && is_on_this_host(host_ + ":0") &&
        !std::ranges::all_of(plan_.remaining_metads, is_on_this_host))
        return Status(Errc::conflict, "this is the host to retire: run the command on another one");
    for (const Json& token : plan_.tokens) {
        if (const auto& own = typed_.key(); own && own->id == token["id"].number())
            return Status(Errc::conflict,
                          "this command would revoke its own key: give another --key");
    }
    if (typed_["anyway"].flag()) return ok_status();
    if (is_stolen()) {
        if (!plan_.has_running_server()) return ok_status();
        return Status(Errc::conflict,
                      "a server responds at " + host_ +
                          ": check the address, and cut that host off, or add --anyway");
    }
    const bool is_lost = typed_["lost"].flag();
    for (const Json& node : plan_.chunkds) {
        if (!node["running"].flag() && !is_lost)
            return Status(Errc::conflict,
                          node["id"].text() + " is offline: start it, or add --lost");
    }
    if (!awaits_replacement && plan_.loses_voter && plan_.remaining_voters < 3) {
        return Status(Errc::conflict,
                      format("only {} would remain, and the cluster would tolerate no failure: add "
                             "one first, or add --anyway",
                             count_text(plan_.remaining_voters, "voting metadata server")));
    }
    for (const Json& session : plan_.sessions) {
        if (is_lost && session["state"].text() == "dormant") continue;
        return Status(Errc::conflict,
                      format("{}:{} is still mounted: unmount it, or add --anyway to discard its "
                             "unsynced changes",
                             session["host"].text(),
                             session["mount"].text()));
    }
    return ok_status();
}

// All chunkds are marked first, so that none receives the replicas of another.
Status HostRetirement::drain() {
    for (const Json& node : plan_.chunkds) {
        if (node["running"].flag())
            LFS_TRY(ask("POST /nodes/" + node["id"].text() + "/decommission", {}, true));
    }
    for (const Json& node : plan_.chunkds) {
        if (!node["running"].flag()) continue;
        const std::string name = node["id"].text();
        for (Nanos report_at = 0;; look_again_later(kSecond / 2)) {
            LFS_ASSIGN(const Json task,
                       ask("GET /nodes/" + name + "/decommission-status", {}, true));
            const std::string state = task["state"].text();
            if (state == "done") break;
            if (state == "idle")
                return Status(Errc::conflict, "the drain of " + name + " was stopped");
            if (state == "stuck") return Status(Errc::conflict, name + ": " + task_text(task));
            if (time_now() < report_at) continue;
            fmt::print(stderr, "{}: {}\n", name, task_text(task));
            report_at = time_now() + kMinute / 2;
        }
        LFS_TRY(remove_chunkd(name));
    }
    return ok_status();
}

Status HostRetirement::remove_chunkd(const std::string& name) {
    LFS_TRY(ask("DELETE /nodes/" + name, {{"lost", typed_["lost"].flag() || is_stolen()}}, true));
    // At once: after an interruption, nothing would connect this key with the host.
    for (const Json& token : plan_.tokens) {
        if (token["name"].text() == name)
            LFS_TRY(ask("DELETE /tokens/" + token["id"].text(), {}, true));
    }
    return ok_status();
}

Status HostRetirement::remove_lost_chunkds() {
    for (const Json& node : plan_.chunkds) {
        if (node["running"].flag() && !is_stolen()) continue;
        const std::string name = node["id"].text();
        // A stolen one stops serving, since its key is revoked.
        for (const Nanos end = time_now() + kRetirePatience;
             node["running"].flag() && time_now() < end;
             look_again_later(kSecond / 2)) {
            LFS_ASSIGN(const Json now, ask("GET /nodes/" + name, {}, true));
            if (!now["running"].flag()) break;
        }
        LFS_TRY(remove_chunkd(name));
    }
    return ok_status();
}

Status HostRetirement::move_volumes(const std::string& metad) {
    LFS_TRY(ask("DELETE /volume-hosts/" + metad, {}, true));
    fmt::print(stderr, "moving the volumes of {}; `lumeofs volume` shows progress\n", metad);
    const auto is_there = [&metad](const Json& volume) {
        const auto is_its = [&metad](const Json& replica) { return replica["id"].text() == metad; };
        return volume["group"].number() != 0 &&
               std::ranges::any_of(volume["replicas"].items(), is_its);
    };
    for (;; look_again_later(kSecond / 2)) {
        LFS_ASSIGN(const Json volumes, ask("GET /volumes", {}, true));
        if (std::ranges::none_of(volumes["items"].items(), is_there)) return ok_status();
    }
}

// Volumes move first, so that they keep their redundancy.
Status HostRetirement::remove_metads() {
    for (const Json& node : plan_.metads) {
        const std::string name = node["id"].text();
        if (cluster_.volumes.size() > 1 && node["state"].text() == "online" && !is_stolen() &&
            plan_.remaining_voters >= 3)
            LFS_TRY(move_volumes(name));
        LFS_TRY(ask("DELETE /raft/members/" + name, {}, true));
    }
    return reconnect();
}

Status HostRetirement::renew_own_key() {
    if (const auto& own = call().key(); !own || own->id == 0) return ok_status();
    if (!call().key_file().empty()) {
        const ApiAnswer renewed = renew_key_file(call());
        return renewed.is_ok() ? ok_status() : Status(Errc::io, renewed.error_text());
    }
    LFS_ASSIGN(const Json answer, ask("POST /login/renew", {}, true));
    LFS_ASSIGN(const auth::Token renewed, auth::parse_token(answer["key"].text()));
    call().use_key(renewed);
    return ok_status();
}

Status HostRetirement::replace_cluster_key() {
    LFS_ASSIGN(Json keys, ask("GET /keys", {}, true));
    if (!plan_.metads.empty() || plan_.held_generation >= keys["current"].number()) {
        LFS_ASSIGN(keys, ask("POST /keys/rotate", {}, is_stolen()));
    }
    key_advice_ = save_key_advice(keys);
    LFS_TRY(renew_own_key());
    for (const Nanos end = time_now() + kRenewPatience;; look_again_later(kSecond / 2)) {
        LFS_ASSIGN(keys, ask("GET /keys", {}, true));
        if (keys["retire_after_ms"].number() == 0 &&
            (keys["behind"].items().empty() || time_now() > end))
            break;
    }
    LFS_TRY(reconnect());
    if (!is_stolen()) return ask("POST /keys/retire").status();
    return ask("POST /keys/retire", {{"anyway", true}}, true).status();
}

// A lost chunkd keeps its key until it is removed: it may be needed for a last replica.
Status HostRetirement::end_access() {
    for (const Json& token : plan_.tokens) {
        const auto is_its = [&token](const Json& node) {
            return node["id"].text() == token["name"].text();
        };
        if (is_stolen() || std::ranges::none_of(plan_.chunkds, is_its))
            LFS_TRY(ask("DELETE /tokens/" + token["id"].text(), {}, true));
    }
    for (const Json& session : plan_.sessions) {
        const auto evicted =
            ask("DELETE /sessions/" + session["id"].text(), {{"volume", session["volume"]}}, true);
        if (!evicted && error_for(evicted.status()).status != 404) return evicted.status();
        failure_.reset();
    }
    return remove_metads();
}

Status HostRetirement::lock_out() {
    LFS_TRY(end_access());
    return rotates() ? replace_cluster_key() : ok_status();
}

Status HostRetirement::run() {
    if (is_stolen()) {
        LFS_TRY(lock_out());
        return remove_lost_chunkds();
    }
    LFS_TRY(drain());
    LFS_TRY(end_access());
    LFS_TRY(remove_lost_chunkds());
    if (rotates()) return replace_cluster_key();
    if (!has_cluster_key()) return ok_status();
    for (const std::string& holder : plan_.key_holders)
        LFS_TRY(ask("DELETE /keys/former-metads/" + holder, {}, true));
    return ok_status();
}

Json HostRetirement::describe() const {
    const auto awaited = rotates() && !is_stolen() ? idle_keys() : std::vector<std::string>();
    return {{"host", host_},
            {"steps", steps()},
            {"stops_working", outages()},
            {"keys_to_renew", std::vector<Json>(awaited.begin(), awaited.end())},
            {"changes_keys", rotates()},
            {"kept_keys", std::vector<Json>(plan_.kept_keys.begin(), plan_.kept_keys.end())},
            {"message", "nothing was changed"}};
}

std::string HostRetirement::command() const {
    std::string text = "lumeofs host retire " + host_;
    if (!typed_["revoke"].is_null()) text += " --revoke " + typed_["revoke"].text();
    for (const char* flag : {"lost", "stolen", "anyway"})
        text += typed_[flag].flag() ? format(" --{}", flag) : "";
    return text + (typed_["keep_keys"].flag() ? " --keep-keys" : "");
}

std::string host_plan_text(std::string_view verb, const Json& plan) {
    std::string text = format("To {} {}:\n", verb, printable(plan["host"].text()));
    append_lines("", plan["steps"], &text);
    append_lines("This stops working:\n", plan["stops_working"], &text);
    append_lines(
        "The rotation ends only when all idle keys are renewed or revoked. If the host's disks are "
        "wiped or in your hands, --keep-keys avoids it.\n",
        plan["keys_to_renew"],
        &text);
    for (const Json& key : plan["kept_keys"].items()) {
        text += format("The key {0} stays valid. If no other host needs it, add --revoke {0}\n",
                       printable(key.text()));
    }
    if (!plan["changes_keys"].flag())
        text += "No other host's key, S3 credential or certificate changes.\n";
    return text;
}

bool is_confirmed(const Call& call) {
    if (isatty(STDIN_FILENO) != 1 || isatty(STDOUT_FILENO) != 1 || call.as_json()) return true;
    fmt::print(stderr, "proceed? [y/N] ");
    return std::tolower(std::getchar()) == 'y';
}

int retire_host(Call& call) {
    HostRetirement retirement(call);
    Status status = retirement.make_plan();
    if (!status.is_ok()) return call.complain(retirement.error_for(status));
    Json plan = retirement.describe();
    const auto text = [](const Json& shown) { return host_plan_text("retire", shown); };
    status = retirement.check_risks();
    if (status.is_ok() && call["plan"].flag()) return call.tell({200, plan}, text);
    fmt::print(stderr, "{}", text(plan));
    if (!status.is_ok()) return call.complain(api_error(status));
    if (!is_confirmed(call)) return kExitTrouble;
    status = retirement.run();
    const std::string& advice = retirement.key_advice();
    if (status.is_ok()) {
        const std::string message = plan["host"].text() +
                                    " is retired: stop and disable its services" +
                                    (advice.empty() ? "" : ". Then " + advice);
        return call.tell({200, plan.set("message", message)}, message_text);
    }
    const int exit_status = call.complain(retirement.error_for(status));
    if (!advice.empty()) fmt::print(stderr, "   {}\n", advice);
    fmt::print(stderr, "   to continue afterwards: {}\n", printable(retirement.command()));
    return exit_status;
}

}  // namespace lumeofs::cli
