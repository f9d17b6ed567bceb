// SPDX-License-Identifier: Apache-2.0
// Snapshot schedules and rollback.
#include <unistd.h>

#include <algorithm>

#include "cli/arguments.h"
#include "cli/change_summary.h"
#include "cli/host_barrier.h"
#include "cli/ops/ops.h"
#include "cli/process.h"

namespace lumeofs::cli {
namespace {

constexpr std::string_view kScheduleColumns =
    "EVERY=every KEEP=keep HAS=snapshots LAST=last_at NEXT=next_at LOCK=lock PATH=path "
    "TROUBLE=trouble";

ApiRequest snapshot_request(Call& call, std::string_view route) {
    ApiRequest request = call.request(route);
    if (!call["remote"].is_null()) request.arguments.set("path", call["remote"]);
    return request;
}

int refuse_snapshot_usage(const Call& call, const char* text) {
    return call.complain(api_error(Status(Errc::inval, text)));
}

std::string rollback_text(const Json& rollback, const Call& call) {
    const std::string state = rollback["state"].text(), path = rollback["path"].text();
    if (state == "none") return "there has been no rollback\n";
    std::string text =
        format("rollback of {} to {}: {}, {}\n",
               printable(path),
               rollback["name"].is_null() ? "a deleted snapshot"
                                          : "snapshot '" + printable(rollback["name"].text()) + "'",
               state,
               count_text(rollback["changes"].number(), "change"));
    if (!rollback["why"].is_null()) text += "   " + printable(rollback["why"].text()) + "\n";
    if (const uint64_t skipped = rollback["skipped"].number(); skipped > 0)
        text += "   skipped " + count_text(skipped, "name") + "\n";
    for (const Json& one : rollback["skipped_paths"].items())
        text += "      " + printable(one.text()) + "\n";
    if (rollback["saved_as"].is_null()) return text;
    Json undo = {{"remote", path}, {"snapshot", rollback["saved_as"]}};
    for (const char* key : {"volume", "from_root"}) undo.set(key, call[key]);
    const auto command = std::ranges::find(commands(), &roll_back_snapshot, &Command::run);
    return text + "   to undo: " + command_line(*command, undo) + "\n";
}

// The rollback continues on the leader if this program ends.
ApiAnswer await_rollback(Call& call, ApiAnswer answer) {
    const std::string id = answer.json["id"].text();
    const bool shows_progress = isatty(STDERR_FILENO) == 1;
    while (answer.is_ok() && answer.json["state"].text() == "running") {
        if (shows_progress)
            fmt::print(stderr, "{} so far", count_text(answer.json["changes"].number(), "change"));
        look_again_later(kSecond / 5);
        answer = call.ask("GET /snapshots/rollback");
        if (shows_progress) fmt::print(stderr, "\r\033[K");
        if (!answer.is_ok()) {
            return api_error(
                answer.status,
                answer.error_code(),
                answer.error_text() + "; the rollback continues once there is a leader",
                "lumeofs snapshot rollback");
        }
        if (answer.json["id"].text() != id) {
            return api_error(409,
                             "conflict",
                             "the rollback has ended, and another has replaced its result",
                             "lumeofs events");
        }
    }
    return answer;
}

}  // namespace

int schedule_snapshots(Call& call) {
    const bool has_every = !call["every"].is_null(), has_keep = !call["keep"].is_null();
    const bool has_path = !call["remote"].is_null(), has_inode = !call["inode"].is_null();
    const bool has_lock = !call["lock"].is_null();
    if (call["end"].flag()) {
        if (has_keep || has_lock || (!has_path && !has_inode))
            return refuse_snapshot_usage(call, "--end takes a directory, and optionally --every");
        return call.tell(
            call.ask(snapshot_request(call, "DELETE /snapshots/schedules inode every")),
            message_text);
    }
    if (has_inode) return refuse_snapshot_usage(call, "--inode goes with --end");
    if (!has_every && !has_keep && !has_lock) {
        return call.tell(call.ask(snapshot_request(call, "GET /snapshots/schedules")),
                         as_table(kScheduleColumns));
    }
    if (!has_every || !has_keep || !has_path)
        return refuse_snapshot_usage(call, "a schedule needs a directory, --every and --keep");
    const auto text = [](const Json& schedule) {
        const auto lock = static_cast<Nanos>(schedule["lock_seconds"].number()) * kSecond;
        return format("{}: a snapshot every {}, keeping the newest {}{}\n",
                      printable(schedule["path"].text()),
                      schedule["every"].text(),
                      schedule["keep"].number(),
                      lock == 0 ? "" : ", each locked for " + time_text(lock));
    };
    return call.tell(
        call.ask(snapshot_request(call, "PUT /snapshots/schedules every keep lock anyway")), text);
}

int roll_back_snapshot(Call& call) {
    const Show show = [&call](const Json& one) { return rollback_text(one, call); };
    if (call["remote"].is_null()) {
        return call.tell(
            call["cancel"].flag() ? "DELETE /snapshots/rollback" : "GET /snapshots/rollback", show);
    }
    if (call["cancel"].flag()) return refuse_snapshot_usage(call, "--cancel takes no directory");
    if (const ApiAnswer synced = sync_host_mounts(call); !synced.is_ok())
        return call.complain(synced);
    ApiRequest request = snapshot_request(call, "POST /snapshots/rollback");
    request.arguments.set("name", call["snapshot"].text());
    const ApiAnswer answer = await_rollback(call, call.ask(request));
    // The command that undoes it stays the last line on a terminal.
    const bool is_done = answer.json["state"].text() == "done";
    if (answer.is_ok()) {
        summarize_change(call,
                         is_done ? "rolled back" : "stopped the rollback after",
                         count_text(answer.json["changes"].number(), "change"),
                         call["remote"].text());
    }
    return call.tell(answer, show, is_done);
}

}  // namespace lumeofs::cli
