// SPDX-License-Identifier: Apache-2.0
// Trees: sums, policies, snapshots, the trash.
#include <algorithm>
#include <sstream>

#include "cli/change_summary.h"
#include "cli/host_barrier.h"
#include "cli/ops/ops.h"
#include "cli/owners.h"
#include "common/base/volume_words.h"

namespace lumeofs::cli {
namespace {

// With the path, and with what was typed under other names than the route has.
ApiRequest about_path(Call& call, std::string_view route, const Json& more = {}) {
    ApiRequest request = call.request(route);
    if (!call["remote"].is_null()) request.arguments.set("path", call["remote"]);
    for (const std::string& key : more.keys()) {
        if (!more[key].is_null()) request.arguments.set(key, more[key]);
    }
    return request;
}

int tell_about_path(Call& call, std::string_view route, const Show& show, const Json& more = {}) {
    return call.tell(call.ask(about_path(call, route, more)), show);
}

std::string span_of(const Json& seconds) {
    return time_text(static_cast<Nanos>(seconds.number()) * kSecond);
}

std::string too_small_text(const Json& small) {
    const std::string examined = count_text(small["examined_files"].number(), "file");
    return fmt::format("  stays replicated: {} in {} under {}{}\n",
                       size_text(small["bytes"].number()),
                       count_text(small["files"].number(), "file"),
                       size_text(small["below_bytes"].number()),
                       small["complete"].flag() ? "" : ", among the first " + examined);
}

std::string policy_text(const Json& answer) {
    const std::string policy = answer["policy"].text();
    std::string text = printable(answer["path"].text()) + ": " + policy.substr(0, policy.find(','));
    if (!answer["cold_seconds"].is_null())
        text += ", cold after " + span_of(answer["cold_seconds"]);
    if (std::ranges::count(policy, ',') == 2)
        text += ", then " + policy.substr(policy.rfind(',') + 1);
    text += answer["inherited"].flag() ? " (inherited)\n" : "\n";
    if (!answer["remark"].is_null()) text += "  " + printable(answer["remark"].text()) + "\n";
    if (answer["too_small"]["files"].number() > 0) text += too_small_text(answer["too_small"]);
    if (policy.find('@') != policy.npos && answer["moves"]["left"].number() > 0)
        text += "  in the whole volume, " + task_text(answer["moves"]) + "\n";
    for (const Json& some : answer["waiting"].items()) {
        text += "  in the whole cluster " + count_text(some["chunks"].number(), "chunk") +
                " waiting for " + printable(some["for"].text()) + "\n";
    }
    return text;
}

std::string snapshot_message(const Json& snapshot) {
    if (snapshot["locked_until_at"].is_null()) return message_text(snapshot);
    return printable(snapshot["message"].text() + " until " + snapshot["locked_until_at"].text()) +
           "\n";
}

bool lists_snapshot(const ApiAnswer& list, const Json& name) {
    return std::ranges::any_of(list.json["items"].items(), [&name](const Json& one) {
        return one["name"].text() == name.text();
    });
}

// An order that removes the snapshot name `old_name`, adds `new_name`, or both. After a lost reply
// its own first attempt gets it refused. The lists before and after tell that case apart.
int change_snapshots(Call& call,
                     const ApiRequest& order,
                     const Json& old_name,
                     const Json& new_name) {
    const ApiRequest query = about_path(call, "GET /snapshots", {{"limit", 1'000}});
    const auto has_only = [](const ApiAnswer& list, const Json& present, const Json& absent) {
        return list.is_ok() && (present.is_null() || lists_snapshot(list, present)) &&
               (absent.is_null() || !lists_snapshot(list, absent));
    };
    const ApiAnswer before = call.ask(query);
    if (before.error_code() == "no_leader") return call.complain(before);
    ApiAnswer answer = call.ask(order);
    if (answer.is_ok() || !answer.is_repeat || !before.is_ok())
        return call.tell(answer, snapshot_message);
    if (!has_only(before, old_name, new_name)) {
        // The first attempt cannot have succeeded either.
        Json error = answer.json["error"];
        const std::string text = answer.error_text();
        error.set("message", text.substr(0, text.rfind(AdminClient::kRepeatRemark)));
        return call.complain({answer.status, {{"error", error}}});
    }
    const ApiAnswer after = call.ask(query);
    if (!has_only(after, new_name, old_name)) return call.complain(answer);
    Json result = {{"message",
                    format("snapshot '{}' of {} is {}",
                           order.arguments["name"].text(),
                           call["remote"].text(),
                           old_name.is_null()   ? "taken"
                           : new_name.is_null() ? "deleted"
                                                : "renamed")}};
    for (const Json& one : after.json["items"].items()) {
        if (old_name.is_null() && one["name"].text() == new_name.text()) result.merge(one);
    }
    return call.tell({200, result}, message_text);
}

// The inherited snapshots are indented, so that no script takes them for the directory's own.
std::string snapshots_text(const Json& list) {
    const bool has_locks = std::ranges::any_of(
        list["items"].items(), [](const Json& one) { return !one["locked_until_at"].is_null(); });
    std::string text = table_text(
        list["items"],
        format("NAME=name TAKEN=created_at FILES=files SIZE=bytes HOLDS=own_bytes{} PATH=path",
               has_locks ? " LOCKED=locked_until_at" : ""));
    if (list["inherited"].items().empty()) return text;
    text += "\nAlso in its .snap, from directories above:\n";
    std::istringstream lines(
        table_text(list["inherited"], "NAME=entry TAKEN=created_at PATH=path"));
    for (std::string line; std::getline(lines, line);) text += format("  {}\n", line);
    return text;
}

std::string trash_times_text(const Json& list) {
    const auto kept = [](const Json& seconds) {
        return seconds.number() == 0 ? "not kept" : span_of(seconds);
    };
    Rows rows{{"KEEP", "PATH"}};
    for (const Json& one : list["items"].items())
        rows.push_back({kept(one["keep_seconds"]), printable(one["path"].text())});
    return table_text(rows) + format("elsewhere: {}\n", kept(list["default_seconds"]));
}

// All parts of a long order, added up.
ApiAnswer work_through(Call& call, ApiRequest request) {
    Json all = {{"done", 0}, {"left_out", 0}, {"why", Json()}};
    for (bool is_repeat = false;;) {
        const ApiAnswer part = call.ask(request);
        if (!part.is_ok()) return part;
        is_repeat |= part.is_repeat;
        for (const char* key : {"done", "left_out"})
            all.set(key, all[key].number() + part.json[key].number());
        for (const char* key : {"why", "removed_at"}) {
            if (!part.json[key].is_null()) all.set(key, part.json[key]);
        }
        if (part.json["next"].is_null()) return {200, all, {}, is_repeat};
        request.arguments.set("after", part.json["next"]);
    }
}

void summarize_trash(const Call& call, std::string_view verb, const ApiAnswer& answer) {
    if (!answer.is_ok()) return;
    summarize_change(call,
                     verb,
                     (answer.is_repeat ? "at least " : "") +
                         count_text(answer.json["done"].number(), "deleted item"),
                     call[call["to"].is_null() ? "remote" : "to"].text());
}

}  // namespace

int show_sums(Call& call) {
    return tell_about_path(call, "GET /dirstat", [](const Json& sums) {
        return format("{}  {}  {}  {}  {} stored\n",
                      printable(sums["path"].text()),
                      count_text(sums["files"].number(), "file"),
                      count_text(sums["dirs"].number(), "dir"),
                      size_text(sums["bytes"].number()),
                      size_text(sums["allocated_bytes"].number()));
    });
}

int list_policies(Call& call) {
    return call.tell("GET /policies", [](const Json& list) {
        return table_text(list["items"], "POLICY=policy PATH=path REMARK=remark") +
               format("elsewhere: {}\n", printable(list["default"].text()));
    });
}

int show_policy(Call& call) { return tell_about_path(call, "GET /policy", policy_text); }
int set_policy(Call& call) { return tell_about_path(call, "PUT /policy policy", policy_text); }
int remove_policy(Call& call) { return tell_about_path(call, "DELETE /policy", policy_text); }

int list_snapshots(Call& call) {
    ApiAnswer list = call.ask(about_path(call, "GET /snapshots"));
    if (list.is_ok() && !call["remote"].is_null()) {
        const ApiAnswer above = call.ask(about_path(call, "GET /snapshots", {{"inherited", true}}));
        if (!above.is_ok()) return call.complain(above);
        list.json.set("inherited", above.json["items"]);
    }
    return call.tell(list, snapshots_text);
}
int create_snapshot(Call& call) {
    const Json name = call["snapshot"];
    const char* route =
        call["lock"].is_null() ? "POST /snapshots" : "POST /snapshots/locked lock anyway";
    return change_snapshots(call, about_path(call, route, {{"name", name}}), {}, name);
}
int lock_snapshot(Call& call) {
    return tell_about_path(call,
                           "POST /snapshots/lock anyway",
                           snapshot_message,
                           {{"name", call["snapshot"]}, {"lock", call["duration"]}});
}
int delete_snapshot(Call& call) {
    if (const ApiAnswer synced = sync_host_mounts(call); !synced.is_ok())
        return call.complain(synced);
    const Json name = call["snapshot"];
    return change_snapshots(
        call, about_path(call, "DELETE /snapshots", {{"name", name}}), name, {});
}
int rename_snapshot(Call& call) {
    const Json names = {{"name", call["snapshot"]}, {"to", call["new_name"]}};
    return change_snapshots(
        call, about_path(call, "POST /snapshots/rename", names), names["name"], names["to"]);
}

int list_trash(Call& call) {
    const Show table = [](const Json& list) {
        std::vector<Json> items = list["items"].items();
        bool has_authors = false;
        for (Json& item : items) {
            has_authors |= !item["removed_by"].is_null();
            item.set("user", user_name(item["removed_by"]["uid"]));
        }
        return table_text(
            items,
            has_authors
                ? "INO=inode REMOVED=removed_at BY=user HOST=removed_by.host SIZE=size PATH=path"
                : "INO=inode REMOVED=removed_at SIZE=size PATH=path");
    };
    return tell_about_path(call, "GET /trash", table, {{"limit", 1'000}});
}

int keep_trash(Call& call) {
    if (call["list"].flag() == !call["remote"].is_null())
        return call.complain(api_error(Status(Errc::inval, "give either a directory or --list")));
    if (call["list"].flag()) return call.tell("GET /trash/times", trash_times_text);
    const auto text = [](const Json& answer) {
        const bool keeps = answer["keep_seconds"].number() != 0;
        return format("{}: {}{}\n",
                      printable(answer["path"].text()),
                      keeps ? "removed files are kept for " + span_of(answer["keep_seconds"])
                            : "removed files are not kept",
                      answer["inherited"].flag() ? " (inherited)" : "");
    };
    return tell_about_path(
        call, call["keep"].is_null() ? "GET /trash/time" : "PUT /trash/time keep", text);
}

int restore_trash(Call& call) {
    ApiAnswer answer = work_through(
        call, about_path(call, "POST /trash/restore to since inode", {{"prepare", true}}));
    Json error = answer.json["error"];
    if (!error["next"].is_null() && !call["volume"].is_null()) {
        error.set("next", command_for_volume(error["next"].text(), call["volume"].text()));
        answer.json.set("error", error);
    }
    const auto text = [&answer](const Json& all) {
        std::string line = format("restored: {}{}\n",
                                  answer.is_repeat ? "at least " : "",
                                  count_text(all["done"].number(), "item"));
        if (answer.is_repeat)
            line += "   the request was interrupted; to see what is left: lumeofs trash list\n";
        if (all["left_out"].number() == 0) return line;
        if (all["done"].number() != 0 && !all["removed_at"].is_null())
            line += format("   from the deletion of {}\n", printable(all["removed_at"].text()));
        return line + format("left in the trash: {} ({})\n   next: lumeofs trash list\n",
                             all["left_out"].number(),
                             all["why"].is_null() ? "their names are in use"
                                                  : printable(all["why"].text()));
    };
    const int status =
        call.tell(answer, text, answer.json["done"].number() != 0 && answer.json["why"].is_null());
    if (!call.through_mount) summarize_trash(call, "restored", answer);
    return status;
}

int purge_trash(Call& call) {
    if (const ApiAnswer synced = sync_host_mounts(call); !synced.is_ok())
        return call.complain(synced);
    const ApiAnswer answer = work_through(call, about_path(call, "DELETE /trash"));
    const int status = call.tell(answer, [](const Json& all) {
        return "purged: " + count_text(all["done"].number(), "name") + "\n";
    });
    summarize_trash(call, "purged", answer);
    return status;
}

}  // namespace lumeofs::cli
