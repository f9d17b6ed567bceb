// SPDX-License-Identifier: Apache-2.0
// `lumeofs host retire`: drains and removes a host's servers, and ends its sessions and keys.
// Each run plans from the cluster's present state, so repeating the command continues it.
#include <unistd.h>

#include <algorithm>
#include <sstream>

#include "cli/ops/host_plan.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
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

bool is_on_this_host(const std::string& address) {
    return std::ranges::any_of(addresses_of_host(host_of(address)), can_listen_on);
}

class HostRetirement {
public:
    explicit HostRetirement(Call& typed) : typed_(typed), host_(typed["host"].text()) {}

    Status make_plan();
    std::vector<Json> steps() const;
    Status check_risks() const;
    Status run();
    Json result(const std::string& message) const;
    std::string command() const;
    const std::string& key_advice() const { return key_advice_; }  // "": the key is unchanged
    ApiAnswer error_for(const Status& why) const { return failure_.value_or(api_error(why)); }

private:
    Call& call() { return reconnected_ ? *reconnected_ : typed_; }
    Status reconnect();
    Result<Json> ask(const std::string& route, const Json& arguments = {}, bool waits = false);
    Status read_inventory();
    Result<std::set<std::string>> find_names();
    Status drain();
    Status move_volumes(const std::string& metad);
    Status remove_metads();
    Status replace_cluster_key();
    bool has_cluster_key() const {
        return !cluster_.tokens.empty() && (!plan_.metads.empty() || plan_.held_generation != 0);
    }

    Call& typed_;
    std::optional<Call> reconnected_;
    std::string host_;
    ClusterInventory cluster_;
    bool has_volumes_ = false;
    HostPlan plan_;
    std::optional<ApiAnswer> failure_;
    std::string key_advice_;
};

// Reads the key file again, and avoids the metads of the retired host.
Status HostRetirement::reconnect() {
    const std::string file = typed_.key_file().empty() ? "none" : typed_.key_file();
    return reconnected_.emplace(Json{{"key", file}}, plan_.remaining_metads).read_key();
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
    has_volumes_ = volumes["items"].items().size() > 1;
    for (const Json& volume : volumes["items"].items()) {
        LFS_ASSIGN(const Json sessions, ask("GET /sessions", {{"volume", volume["name"]}}));
        for (Json one : sessions["items"].items())
            cluster_.sessions.push_back(one.set("volume", volume["name"]));
    }
    LFS_ASSIGN(const Json tokens, ask("GET /tokens"));
    cluster_.tokens = tokens["items"].items();
    if (cluster_.tokens.empty()) return ok_status();
    LFS_ASSIGN(const Json keys, ask("GET /keys"));
    cluster_.former_metads = keys["former_metads"].items();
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
    LFS_TRY(read_inventory());
    LFS_ASSIGN(const std::set<std::string> names, find_names());
    std::set<std::string> keys;
    std::istringstream list(typed_["revoke"].text());
    for (std::string key; std::getline(list, key, ',');) keys.emplace(trim(key));
    LFS_ASSIGN(plan_, plan_host_retirement(cluster_, names, keys));
    if (!plan_.is_empty()) return ok_status();
    return Status(
        Errc::noent,
        format("the cluster has no server, mount or valid cluster key on '{}': see `lumeofs nodes`",
               excerpt(host_)));
}

std::vector<Json> HostRetirement::steps() const {
    std::vector<Json> all;
    for (const Json& node : plan_.chunkds)
        all.emplace_back((node["running"].flag() ? "drain and remove " : "remove ") +
                         node["id"].text());
    for (const Json& token : plan_.tokens)
        all.emplace_back("revoke the key " + token["name"].text());
    for (const Json& session : plan_.sessions)
        all.emplace_back(format("evict {}:{}", session["host"].text(), session["mount"].text()));
    for (const Json& node : plan_.metads) all.emplace_back("remove " + node["id"].text());
    if (has_cluster_key())
        all.emplace_back(
            "rotate the cluster key; unused second copies of other keys become invalid");
    return all;
}

Status HostRetirement::check_risks() const {
    // A key that this command renews must not stay on the retired host.
    if (has_cluster_key() && is_on_this_host(host_ + ":0") &&
        !std::ranges::all_of(plan_.remaining_metads, is_on_this_host))
        return Status(Errc::conflict, "this is the host to retire: run the command on another one");
    for (const Json& token : plan_.tokens) {
        if (const auto& own = typed_.key(); own && own->id == token["id"].number())
            return Status(Errc::conflict,
                          "this command would revoke its own key: give another --key");
    }
    if (typed_["anyway"].flag()) return ok_status();
    const bool is_lost = typed_["lost"].flag();
    for (const Json& node : plan_.chunkds) {
        if (!node["running"].flag() && !is_lost)
            return Status(Errc::conflict,
                          node["id"].text() + " is offline: start it, or add --lost");
    }
    if (plan_.loses_voter && plan_.remaining_voters < 3) {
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
        const std::string name = node["id"].text();
        for (Nanos report_at = 0; node["running"].flag(); look_again_later(kSecond / 2)) {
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
        LFS_TRY(ask("DELETE /nodes/" + name, {{"lost", typed_["lost"].flag()}}, true));
        // At once: after an interruption, nothing would connect this key with the host.
        for (const Json& token : plan_.tokens) {
            if (token["name"].text() == name)
                LFS_TRY(ask("DELETE /tokens/" + token["id"].text(), {}, true));
        }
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
        if (has_volumes_ && node["state"].text() == "online" && plan_.remaining_voters >= 3)
            LFS_TRY(move_volumes(name));
        LFS_TRY(ask("DELETE /raft/members/" + name, {}, true));
    }
    return reconnect();
}

Status HostRetirement::replace_cluster_key() {
    LFS_ASSIGN(Json keys, ask("GET /keys", {}, true));
    if (!plan_.metads.empty() || plan_.held_generation >= keys["current"].number()) {
        LFS_ASSIGN(keys, ask("POST /keys/rotate"));
    }
    key_advice_ = save_key_advice(keys);
    if (const auto& own = call().key(); own && own->id != 0) {
        const ApiAnswer renewed = renew_key_file(call());
        if (!renewed.is_ok()) return Status(Errc::io, renewed.error_text());
    }
    for (const Nanos end = time_now() + kRenewPatience;; look_again_later(kSecond / 2)) {
        LFS_ASSIGN(keys, ask("GET /keys", {}, true));
        if (keys["retire_after_ms"].number() == 0 &&
            (keys["behind"].items().empty() || time_now() > end))
            break;
    }
    LFS_TRY(reconnect());
    return ask("POST /keys/retire").status();
}

Status HostRetirement::run() {
    LFS_TRY(drain());
    for (const Json& token : plan_.tokens)
        LFS_TRY(ask("DELETE /tokens/" + token["id"].text(), {}, true));
    for (const Json& session : plan_.sessions) {
        const auto evicted =
            ask("DELETE /sessions/" + session["id"].text(), {{"volume", session["volume"]}}, true);
        if (!evicted && error_for(evicted.status()).status != 404) return evicted.status();
        failure_.reset();
    }
    LFS_TRY(remove_metads());
    return has_cluster_key() ? replace_cluster_key() : ok_status();
}

Json HostRetirement::result(const std::string& message) const {
    return {{"host", host_},
            {"steps", steps()},
            {"kept_keys", std::vector<Json>(plan_.kept_keys.begin(), plan_.kept_keys.end())},
            {"message", message}};
}

std::string HostRetirement::command() const {
    std::string text = "lumeofs host retire " + host_;
    if (!typed_["revoke"].is_null()) text += " --revoke " + typed_["revoke"].text();
    for (const char* flag : {"lost", "anyway"})
        text += typed_[flag].flag() ? format(" --{}", flag) : "";
    return text;
}

std::string retirement_plan_text(const Json& plan) {
    std::string text = format("To retire {}:\n", printable(plan["host"].text()));
    for (const Json& step : plan["steps"].items())
        text += format("   {}\n", printable(step.text()));
    for (const Json& key : plan["kept_keys"].items()) {
        text += format("The key {0} stays valid. If no other host needs it, add --revoke {0}\n",
                       printable(key.text()));
    }
    return text;
}

}  // namespace

int retire_host(Call& call) {
    HostRetirement retirement(call);
    Status status = retirement.make_plan();
    if (!status.is_ok()) return call.complain(retirement.error_for(status));
    const Json plan = retirement.result("nothing was changed");
    status = retirement.check_risks();
    if (status.is_ok() && call["plan"].flag()) return call.tell({200, plan}, retirement_plan_text);
    fmt::print(stderr, "{}", retirement_plan_text(plan));
    if (!status.is_ok()) return call.complain(api_error(status));
    if (isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1 && !call.as_json()) {
        fmt::print(stderr, "proceed? [y/N] ");
        if (std::tolower(std::getchar()) != 'y') return kExitTrouble;
    }
    status = retirement.run();
    const std::string& advice = retirement.key_advice();
    if (status.is_ok()) {
        const std::string message = plan["host"].text() +
                                    " is retired: stop and disable its services" +
                                    (advice.empty() ? "" : ". Then " + advice);
        return call.tell({200, retirement.result(message)}, message_text);
    }
    const int exit_status = call.complain(retirement.error_for(status));
    if (!advice.empty()) fmt::print(stderr, "   {}\n", advice);
    fmt::print(stderr, "   to continue afterwards: {}\n", printable(retirement.command()));
    return exit_status;
}

}  // namespace lumeofs::cli
