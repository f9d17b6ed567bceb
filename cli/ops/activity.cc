// SPDX-License-Identifier: Apache-2.0
// The sources of load: `top --by`, of the cluster or of one mount, and `oplog`.
#include "common/wire/activity.h"

#include <pwd.h>

#include <filesystem>

#include "cli/mount_channel.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/base/text.h"

namespace lumeofs::cli {
namespace {

// Mounts hear of the request with one renewal, count for an interval, and report with another.
constexpr Nanos kFirstActivityPatience = 6 * kSecond;

Result<std::shared_ptr<MountChannel>> open_mounted(const Call& call) {
    std::error_code error;
    const std::filesystem::path real = std::filesystem::canonical(call["mounted"].text(), error);
    if (error) return Status(Errc::noent, call["mounted"].text() + ": " + error.message());
    return MountChannel::open(real.string());
}

ApiAnswer activity_of_volumes(Call& call, ApiRequest request) {
    std::vector<std::string> volumes{call["volume"].is_null() ? std::string(kDefaultVolume)
                                                              : call["volume"].text()};
    if (call["volume"].is_null()) {
        ApiAnswer list = call.ask("GET /volumes");
        if (!list.is_ok()) return list;
        for (const Json& one : list.json["items"].items()) {
            if (one["group"].number() != 0) volumes.push_back(one["name"].text());
        }
    }
    std::vector<Json> items, silent;
    Json all = {{"by", request.arguments["by"]}};
    for (const std::string& volume : volumes) {
        request.arguments.set("volume", volume);
        ApiAnswer part = call.ask(request);
        if (!part.is_ok() && volume == volumes.front()) return part;
        if (!part.is_ok()) silent.emplace_back(volume);
        for (Json one : part.json["items"].items()) items.push_back(one.set("volume", volume));
        for (const char* key : {"reporting", "pending"})
            all.set(key, all[key].number() + part.json[key].number());
    }
    std::ranges::stable_sort(items, std::greater(), [](const Json& one) {
        return wire::activity_weight(one["ops_per_s"].real(),
                                     (one["read_mbps"].real() + one["write_mbps"].real()) * 1e6);
    });
    return {200, all.merge({{"items", items}, {"silent_volumes", silent}})};
}

// With the names that this host has for users and paths.
std::vector<Json> shown_activity(const Json& list, uint64_t rows, const MountChannel* mount) {
    std::vector<Json> items = list.items();
    items.resize(std::min<size_t>(items.size(), rows));
    for (Json& one : items) {
        if (!one["uid"].is_null()) {
            const passwd* user = getpwuid(static_cast<uid_t>(one["uid"].number()));
            one.set("user", user != nullptr ? user->pw_name : one["uid"].text());
        }
        if (mount != nullptr && !one["path"].is_null())
            one.set("path", mount->root() + one["path"].text());
    }
    return items;
}

std::string activity_text(const Json& all, bool of_cluster) {
    const std::string by = all["by"].text();
    std::string columns = by == "file"   ? "INODE=inode"
                          : by == "user" ? "USER=user"
                                         : "USER=user PID=pid COMMAND=command";
    columns += " READ=read_mbps WRITE=write_mbps OPS/S=ops_per_s";
    if (of_cluster) columns += by == "process" ? " CLIENT=host" : " CLIENTS=clients BUSIEST=host";
    if (of_cluster) columns += " ADDRESS=address VOLUME=volume";
    if (by == "file") columns += " PATH=path";
    std::string text = table_text(all["items"], columns);
    if (const uint64_t pending = all["pending"].number(); pending > 0)
        text += format("no figures from {}: new or stalled\n", count_text(pending, "mount"));
    for (const Json& volume : all["silent_volumes"].items())
        text +=
            format("missing: the clients of {}, which did not respond\n", printable(volume.text()));
    return text;
}

std::string operation_line(const Json& op) {
    const auto word = [&op](const char* key) {
        return op[key].is_null() ? "-" : shell_word(op[key].text());
    };
    std::string line = format("{} uid={} pid={} {} {} {}",
                              word("at"),
                              word("uid"),
                              word("pid"),
                              word("command"),
                              word("operation"),
                              word("inode"));
    if (!op["name"].is_null()) line += " " + word("name");
    if (!op["other_inode"].is_null()) line += " -> " + word("other_inode");
    if (!op["new_name"].is_null()) line += " " + word("new_name");
    for (const char* key : {"offset", "bytes"}) {
        if (!op[key].is_null()) line += format(" {}={}", key, word(key));
    }
    return format("{} {} {:.3f} ms\n", line, word("result"), op["duration_ms"].real());
}

}  // namespace

int show_activity(Call& call) {
    const bool of_cluster = call["mounted"].is_null();
    if (!call["sort"].is_null())
        return call.complain(
            api_error(400,
                      "bad_request",
                      "--sort is for servers; users, processes and files are sorted by load"));
    if (!of_cluster && !call["volume"].is_null())
        return call.complain(api_error(400, "bad_request", "give either a mount or --volume"));
    const auto mount = of_cluster ? std::shared_ptr<MountChannel>() : open_mounted(call);
    if (!mount) return call.complain(api_error(mount.status()));
    const uint64_t rows = call["rows"].is_null() ? 20 : call["rows"].number();
    std::string by = call["by"].is_null() ? "process" : call["by"].text();
    if (by == "users" || by == "files") by.pop_back();
    if (by == "processes") by = "process";
    const ApiRequest request{
        "GET", "/activity", {{"by", by}, {"limit", std::clamp<uint64_t>(rows, 1, 1'000)}}};
    const auto look = [&] {
        return of_cluster ? activity_of_volumes(call, request) : (*mount)->ask(request);
    };
    ApiAnswer answer = look();
    for (const Nanos end = time_now() + kFirstActivityPatience;
         answer.json["pending"].number() > 0 && time_now() < end;
         answer = look())
        look_again_later(kSecond / 2);
    if (!answer.is_ok()) return call.complain(answer);
    const uint64_t looks = call["count"].is_null() ? UINT64_MAX : call["count"].number();
    for (uint64_t shown = 1;; ++shown, answer = look()) {
        if (answer.is_ok())
            answer.json.set("items", shown_activity(answer.json["items"], rows, mount->get()));
        if (looks > 1) begin_screen();
        const int status = call.tell(
            answer, [of_cluster](const Json& all) { return activity_text(all, of_cluster); });
        if (shown >= looks || (status != 0 && !of_cluster)) return status;
        look_again_later(2 * kSecond);
    }
}

int show_operations(Call& call) {
    const auto mount = open_mounted(call);
    if (!mount) return call.complain(api_error(mount.status()));
    for (bool is_first = true;; is_first = false) {
        const ApiAnswer page = (*mount)->ask({"GET", "/operations"});
        if (!page.is_ok()) return call.complain(page);
        if (is_first)
            fmt::print(stderr, "logging the operations of {}\n", printable((*mount)->root()));
        if (!is_first && page.json["started"].flag())
            fmt::print(stderr,
                       "lumeofs: the log has a gap: it was not read, or the client was replaced\n");
        if (const uint64_t dropped = page.json["dropped"].number(); dropped > 0)
            fmt::print(stderr,
                       "lumeofs: {} dropped: the log is read too slowly\n",
                       count_text(dropped, "operation"));
        const std::vector<Json> items = page.json["items"].items();
        std::string text;
        for (const Json& op : items)
            text += call.as_json() ? op.compact() + "\n" : operation_line(op);
        print(text);
        if (items.size() < 100) look_again_later(20 * kMillisecond);
    }
}

}  // namespace lumeofs::cli
