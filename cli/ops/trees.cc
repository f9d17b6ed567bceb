// SPDX-License-Identifier: Apache-2.0
// Trees: sums, policies, snapshots, the trash.
#include "cli/ops/ops.h"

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

std::string policy_text(const Json& answer) {
    const std::string policy = answer["policy"].text();
    std::string text = printable(answer["path"].text()) + ": " + policy.substr(0, policy.find(','));
    if (!answer["cold_seconds"].is_null())
        text += ", cold after " + span_of(answer["cold_seconds"]);
    text += answer["inherited"].flag() ? " (inherited)\n" : "\n";
    for (const Json& some : answer["waiting"].items()) {
        text += "  in the whole cluster " + count_text(some["chunks"].number(), "chunk") +
                " to be erasure-coded, waiting for " + printable(some["for"].text()) + "\n";
    }
    return text;
}

// All parts of a long order, added up.
ApiAnswer work_through(Call& call, ApiRequest request) {
    Json all = {{"done", 0}, {"left_out", 0}, {"why", Json()}};
    for (;;) {
        const ApiAnswer part = call.ask(request);
        if (!part.is_ok()) return part;
        for (const char* key : {"done", "left_out"})
            all.set(key, all[key].number() + part.json[key].number());
        if (!part.json["why"].is_null()) all.set("why", part.json["why"]);
        if (part.json["next"].is_null()) return {200, all};
        request.arguments.set("after", part.json["next"]);
    }
}

}  // namespace

int show_sums(Call& call) {
    return tell_about_path(call, "GET /dirstat", [](const Json& sums) {
        return format("{}  {}  {}  {}\n",
                      printable(sums["path"].text()),
                      count_text(sums["files"].number(), "file"),
                      count_text(sums["dirs"].number(), "dir"),
                      size_text(sums["bytes"].number()));
    });
}

int show_policy(Call& call) { return tell_about_path(call, "GET /policy", policy_text); }
int set_policy(Call& call) { return tell_about_path(call, "PUT /policy policy", policy_text); }
int remove_policy(Call& call) { return tell_about_path(call, "DELETE /policy", policy_text); }

int list_snapshots(Call& call) {
    return tell_about_path(
        call,
        "GET /snapshots",
        as_table("NAME=name TAKEN=created_at FILES=files SIZE=bytes HOLDS=own_bytes PATH=path"));
}
int create_snapshot(Call& call) {
    return tell_about_path(call, "POST /snapshots", message_text, {{"name", call["snapshot"]}});
}
int delete_snapshot(Call& call) {
    return tell_about_path(call, "DELETE /snapshots", message_text, {{"name", call["snapshot"]}});
}
int rename_snapshot(Call& call) {
    const Json names = {{"name", call["snapshot"]}, {"to", call["new_name"]}};
    return tell_about_path(call, "POST /snapshots/rename", message_text, names);
}

int list_trash(Call& call) {
    const Show table = as_table("INO=inode REMOVED=removed_at SIZE=size PATH=path");
    return tell_about_path(call, "GET /trash", table, {{"limit", 1'000}});
}

int keep_trash(Call& call) {
    const auto text = [](const Json& answer) {
        const bool keeps = answer["keep_seconds"].number() != 0;
        return format("{}: {}{}\n",
                      printable(answer["path"].text()),
                      keeps ? "removed files that were older than a minute are kept for " +
                                  span_of(answer["keep_seconds"])
                            : "removed files are not kept",
                      answer["inherited"].flag() ? " (inherited)" : "");
    };
    return tell_about_path(
        call, call["keep"].is_null() ? "GET /trash/time" : "PUT /trash/time keep", text);
}

int restore_trash(Call& call) {
    const ApiAnswer answer = work_through(call, about_path(call, "POST /trash/restore to since"));
    const auto text = [](const Json& all) {
        std::string line = "restored: " + count_text(all["done"].number(), "item") + "\n";
        if (all["left_out"].number() == 0) return line;
        return line + format("left in the trash: {} ({})\n   next: lumeofs trash list\n",
                             all["left_out"].number(),
                             all["why"].is_null() ? "their names are in use"
                                                  : printable(all["why"].text()));
    };
    return call.tell(
        answer, text, answer.json["done"].number() != 0 && answer.json["why"].is_null());
}

int purge_trash(Call& call) {
    return call.tell(work_through(call, about_path(call, "DELETE /trash")), [](const Json& all) {
        return "purged: " + count_text(all["done"].number(), "name") + "\n";
    });
}

}  // namespace lumeofs::cli
