// SPDX-License-Identifier: Apache-2.0
#include "cli/call.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_split.h>
#include <unistd.h>

#include <sstream>

#include <set>
#include "cli/dev_layout.h"
#include "cli/format.h"
#include "cli/process.h"
#include "common/auth/key_file.h"
#include "common/config/addresses.h"
#include "common/env/daemon.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {

Call::Call(const Json& given, std::vector<std::string> metads)
    : given_(given), metads_(std::move(metads)) {
    key_file_ = given["key"].text();
    if (!metads_.empty()) return;
    const std::string dir = given["dir"].text();
    const std::string place = dir.empty() ? default_dev_dir() : absolute_path(dir);
    const auto shape = load_shape(place);
    if (shape) {
        // Also if it is stopped: an order that is meant for it must not reach a joined cluster.
        metads_ = metads_of(*shape);
        if (dir.empty()) default_test_dir_ = place;
        if (key_file_.empty()) key_file_ = shape->secure ? dev_key_file(place, "admin") : "none";
        return;
    }
    guess_ = shape.status().text();
    // An order for a mistyped directory must not reach another cluster.
    if (!dir.empty()) return;
    const std::string file = metads_file(auth::kKeyDirectory);
    const auto noted = read_whole_file(file);
    const auto known = parse_metads_file(noted ? *noted : "");
    if (!known) {
        metads_file_error_ = known.status().with_context(file);
    } else if (!known->empty()) {
        metads_ = *known;
        guess_.clear();
    } else {
        metads_ = {"127.0.0.1:9100"};
        is_metads_file_private_ =
            access(file.c_str(), F_OK) == 0 && access(file.c_str(), R_OK) != 0;
        if (access(file.c_str(), F_OK) == 0)
            guess_ += "; " + (noted ? file + " is empty" : std::string(noted.status().text()));
    }
}

Status Call::read_key() {
    LFS_TRY(metads_file_error_);
    const auto roles = {Role::admin, Role::metad, Role::metrics, Role::client};
    const char* of_environment = std::getenv("LUMEOFS_KEY_FILE");
    if (key_file_.empty() && of_environment) key_file_ = of_environment;
    const bool is_named = !key_file_.empty();
    key_file_ = auth::choose_key_file(key_file_, metads_, roles);
    if (key_file_.empty()) return ok_status();
    if (!is_named && access(key_file_.c_str(), R_OK) != 0)
        return Status(Errc::config, key_file_ + " cannot be read: run this as root, or give --key");
    LFS_ASSIGN(const auth::Tokens tokens, auth::read_key_file(key_file_, roles));
    const bool is_of_cluster = tokens[0].role == Role::metad;
    key_ = is_of_cluster ? auth::ClusterKeys(tokens).token_for(Role::admin, {}, 0) : tokens[0];
    return ok_status();
}

AdminClient& Call::admin() {
    if (!admin_) admin_.emplace(metads_, key_).volume = given_["volume"].text();
    return *admin_;
}

ApiRequest Call::request(std::string_view route) const {
    ApiRequest out;
    std::istringstream words{std::string(route)};
    words >> out.method >> out.path;
    if (const size_t star = out.path.find('*'); star != std::string::npos) {
        std::string subject = given_["*"].text();
        std::ranges::replace(subject, '/', '?');  // it would choose another route
        out.path.replace(star, 1, subject);
    }
    for (std::string name; words >> name;) {
        if (!given_[name].is_null()) out.arguments.set(name, given_[name]);
    }
    out.caller = format("lumeofs, uid {}", getuid());
    return out;
}

ApiAnswer Call::ask(ApiRequest request, std::string_view pages) {
    // A query reports a missing leader soon. A script cannot safely repeat a change, so that
    // outlasts several elections.
    const bool is_patient = request.is_order() || given_["wait"].flag();
    const Nanos patience = is_patient ? 20 * kSecond : AdminClient::kElectionPatience;
    std::vector<Json> all;
    for (;;) {
        ApiAnswer page =
            through_mount ? through_mount(request) : admin().ask_leader(request, patience);
        if (page.json[pages].is_null()) return page;
        for (const Json& item : page.json[pages].items()) all.push_back(item);
        if (page.json["next"].is_null()) return {page.status, page.json.set(pages, all)};
        request.arguments.set("after", page.json["next"]);
    }
}

std::vector<ApiAnswer> Call::ask_metads() {
    const ApiRequest own{"GET", "/raft/status"};
    std::vector<std::string> addresses = metads_;
    std::vector<ApiAnswer> answers = admin().ask_all(addresses, own);
    const auto has_answered = [&answers](const Json& member) {
        return std::ranges::any_of(answers, [&](const ApiAnswer& one) {
            return one.json["node_id"].text() == member["id"].text();
        });
    };
    std::set<std::string> members;
    for (const ApiAnswer& answer : answers) {
        for (const Json& member : answer.json["members"].items()) {
            const std::string address = member["address"].text();
            members.insert(address);
            if (!has_answered(member) && std::ranges::count(addresses, address) == 0)
                addresses.push_back(address);
        }
    }
    const std::vector<std::string> more(addresses.begin() + std::ssize(answers), addresses.end());
    for (const ApiAnswer& answer : admin().ask_all(more, own)) answers.push_back(answer);
    for (size_t i = 0; i < answers.size(); ++i) answers[i].json.set("address", addresses[i]);
    std::erase_if(answers, [&members](const ApiAnswer& one) {  // it was removed
        return !one.is_ok() && !members.empty() && !members.contains(one.json["address"].text());
    });
    return answers;
}

ApiAnswer Call::ask_node(const std::string& name, const ApiRequest& request) {
    if (name.starts_with('m') && parse_node_name(name)) {
        for (const ApiAnswer& metad : ask_metads()) {
            if (metad.json["node_id"].text() != metad_name(parse_node_name(name))) continue;
            return admin().ask(metad.json["address"].text(), request);
        }
        const char* other = (*this)["volume"].is_null() ? "belongs to another cluster"
                                                        : "has no open replica of this volume";
        return api_error(
            503, "unreachable", name + " does not respond, or " + other, "lumeofs raft");
    }
    const ApiAnswer node = ask(ApiRequest{"GET", "/nodes/" + name});
    return node.is_ok() ? admin().ask(node.json["address"].text(), request) : node;
}

int Call::tell(const ApiAnswer& answer, const Show& show, bool is_good) const {
    if (!answer.is_ok()) return complain(answer);
    print(as_json() ? answer.json.indented() + "\n" : show(answer.json));
    return is_good && answer.json["state"].text() != "stuck" ? 0 : kExitTrouble;
}

ApiAnswer Call::follow(ApiAnswer task, const std::function<ApiAnswer()>& status) const {
    const auto state = [&task] { return task.json["state"].text(); };
    const bool shown = isatty(STDERR_FILENO) == 1;
    while (given_["wait"].flag() && (state() == "running" || state() == "paused")) {
        if (shown) fmt::print(stderr, "{}", task_text(task.json));
        look_again_later(kSecond / 2);
        task = status();
        if (shown) fmt::print(stderr, "\r\033[K");
    }
    return task;
}

int Call::complain(const ApiAnswer& error) const {
    const bool nobody = error.error_code() == "no_leader" || error.error_code() == "unreachable";
    const std::string next = error.json["error"]["next"].text();
    if (as_json()) print(error.json.indented() + "\n");
    if (nobody && is_metads_file_private_) {
        fmt::print(stderr,
                   "lumeofs: {} cannot be read: run this as root, or give --metads and --key\n",
                   metads_file(auth::kKeyDirectory));
        return kExitUnreachable;
    }
    if (!metads_.empty() || !nobody)
        fmt::print(stderr, "lumeofs: {}\n", printable(error.error_text()));
    if (!next.empty()) {
        fmt::print(stderr, "   next: {}\n", printable(next));
    } else if (error.error_code() == "no_leader" && !guess_.empty()) {
        fmt::print(stderr,
                   "lumeofs: which cluster? Give --metads HOST:PORT,…, set LUMEOFS_METADS, or give "
                   "--dir DIR of a local one: {}\n",
                   guess_);
    }
    if (error.error_code() == "no_leader" && !default_test_dir_.empty()) {
        fmt::print(
            stderr,
            "lumeofs: this command is for the local test cluster in {}, which `lumeofs dev "
            "up` starts. For another cluster, give --metads, or delete the test cluster with "
            "`lumeofs dev down --purge`\n",
            default_test_dir_);
    }
    if (nobody) return kExitUnreachable;
    return error.status == 400 || error.status == 413 ? kExitUsage : kExitTrouble;
}

std::vector<std::string> list_items(const Json& option) {
    std::vector<std::string> items = absl::StrSplit(option.text(), ',', absl::SkipWhitespace());
    for (std::string& item : items) absl::StripAsciiWhitespace(&item);
    return items;
}

}  // namespace lumeofs::cli
