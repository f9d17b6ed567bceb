// SPDX-License-Identifier: Apache-2.0
// Backups of the metadata. All that needs the database is done by lumeofs-metad-tool.
#include <unistd.h>

#include <set>

#include "cli/dev_layout.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/backup/folder.h"
#include "common/backup/target.h"
#include "common/base/node_role.h"
#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/env/daemon.h"
#include "common/env/posix_file_system.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kBackupPatience = 30 * kSecond;  // for a metad that is busy, or catches up

Json stored_json(const backup::Stored& one) {
    if (!one.trouble.is_ok()) return {{"file", one.path}, {"kind", "damaged"}};
    const backup::Head& head = one.head;
    return {{"file", one.path},
            {"kind", head.kind == backup::Kind::full ? "full" : "log"},
            {"taken_at", date_text(head.taken_at)},
            {"changed_at", date_text(head.at.time)},
            {"size_bytes", one.bytes},
            {"node_id", metad_name(head.node)},
            {"cluster", head.cluster()},
            {"generation", head.generation},
            {"term", head.term.value},
            {"index", head.at.index},
            {"inodes", head.inodes},
            {"format_revision", backup::kRevision},
            {"database_revision", head.database_revision}};
}

Result<uint64_t> rate_of(const std::string& text) {
    LFS_ASSIGN(const uint64_t rate, parse_rate(text.empty() ? "50M" : text));
    if (rate >= 100'000) return rate;
    return Status(Errc::inval,
                  "--rate must be in bytes per second, such as 50M, and at least 100K");
}

// One that has all that was committed when this began, and does not lead, if there is such a one.
// Without a leader it is the one that has most.
Result<std::string> choose_metad(Call& call, const std::set<std::string>& busy, uint64_t* wanted) {
    const std::string named = call["from"].text();
    std::vector<ApiAnswer> metads = call.ask_metads();
    if (*wanted == 0) {
        for (const ApiAnswer& one : metads)
            *wanted = std::max(*wanted, one.json["applied_index"].number());
    }
    const std::string refusal = metads.empty() ? "none is known" : metads[0].error_text();
    std::erase_if(metads, [&named](const ApiAnswer& one) {
        const NodeId id = parse_node_name(one.json["node_id"].text());
        return !one.is_ok() || (!named.empty() && id != parse_metad_name(named));
    });
    if (metads.empty()) {
        return Status(Errc::unavailable,
                      named.empty() ? "no metadata server responds: " + refusal
                                    : named + " does not respond");
    }
    const auto rank = [&](const ApiAnswer& one) {
        return std::tuple(one.json["applied_index"].number() >= *wanted,
                          !busy.contains(one.json["address"].text()),
                          one.json["role"].text() != "leader");
    };
    const ApiAnswer best = std::ranges::max(metads, {}, rank);
    if (!std::get<0>(rank(best))) return Status(Errc::busy, named + " lags behind the others");
    if (best.json["leader_id"].is_null())
        fmt::print(stderr,
                   "lumeofs: there is no leader: this backup may lack the latest changes\n");
    return best.json["address"].text();
}

// The metad's address, and the id of the stream.
Result<std::pair<std::string, std::string>> open_stream(Call& call) {
    std::set<std::string> busy;
    uint64_t wanted = 0;
    for (const Nanos deadline = time_now() + kBackupPatience;; look_again_later(kSecond / 2)) {
        const Result<std::string> metad = choose_metad(call, busy, &wanted);
        if (!metad && (metad.code() != Errc::busy || time_now() > deadline)) return metad.status();
        if (!metad) continue;
        const ApiAnswer opened = call.admin().ask(*metad, call.request("POST /backup/streams"));
        if (opened.is_ok()) return std::pair(*metad, opened.json["id"].text());
        if (opened.error_code() != "busy" || time_now() > deadline)
            return Status(Errc::io, opened.error_text());
        busy.insert(*metad);
    }
}

Status check_outside(Call& call, const std::string& dir) {
    return backup::check_target(dir, [&call] {
        return call.admin().ask_leader({"GET", "/cluster/status"}).json["cluster"]["id"].text();
    });
}

Result<backup::Stored> fetch_into(Call& call, const std::string& dir) {
    LFS_ASSIGN(const uint64_t rate, rate_of(call["rate"].text()));
    LFS_ASSIGN(const Nanos keep,
               parse_duration(call["keep"].is_null() ? "0" : call["keep"].text()));
    if (!call["keep"].is_null() && keep <= 0)
        return Status(Errc::inval, "--keep must be a time such as 30d");
    PosixFileSystem fs;
    LFS_TRY(check_outside(call, dir));
    LFS_TRY(fs.make_dirs(dir));
    LFS_ASSIGN(const auto stream, open_stream(call));
    backup::NewFile file(fs, dir);
    for (uint64_t piece = 0;; ++piece) {
        const Nanos due = time_now() + static_cast<Nanos>(backup::kPieceBytes * kSecond / rate);
        const ApiRequest request{"GET", "/backup/streams/" + stream.second, {{"piece", piece}}};
        ApiAnswer answer = call.admin().ask(stream.first, request);
        if (answer.error_code() == "unreachable") answer = call.admin().ask(stream.first, request);
        if (!answer.raw)
            return Status(Errc::io, "the backup was interrupted: " + answer.error_text());
        if (answer.raw->empty()) break;
        LFS_TRY(file.append(as_view(*answer.raw)));
        if (const Nanos left = due - time_now(); left > 0) look_again_later(left);
    }
    LFS_ASSIGN(const backup::Stored stored, file.finish());
    if (keep > 0) LFS_TRY(backup::prune(fs, stored, {keep}, false));
    return stored;
}

int backup_failed(const Call& call, const Status& why) {
    return call.complain(why.code() == Errc::unavailable ? api_error(503, "unreachable", why.text())
                                                         : api_error(why));
}

std::string schedule_text(const Json& answer) {
    const Json plan = answer["schedule"];
    if (plan.is_null()) return "there is no schedule: lumeofs backup schedule --to DIR\n";
    return format(
        "each metadata server writes to {} on its host, daily from {} UTC, an hour apart\n"
        "retention: {}, minimum number of full backups: {}; {}\n",
        printable(plan["to"].text()),
        plan["daily"].text(),
        plan["keep"].text(),
        plan["keep_full"].text(),
        plan["log_every"].is_null() ? "no log backups"
                                    : "log backups every " + plan["log_every"].text());
}

int run_metad_tool(const Call& call, const char* command, const std::vector<std::string>& more) {
    std::vector<std::string> words = {
        own_directory() + "/lumeofs-metad-tool", command, call["backup"].text()};
    words.insert(words.end(), more.begin(), more.end());
    if (!call["until"].is_null()) words.insert(words.end(), {"--until", call["until"].text()});
    if (call["lost"].flag()) words.emplace_back("--lost");
    if (call["new_key"].flag()) words.emplace_back("--new-key");
    std::vector<char*> arguments;
    for (std::string& word : words) arguments.push_back(word.data());
    arguments.push_back(nullptr);
    if (call.as_json())
        return backup_failed(call, Status(Errc::inval, "this command has no --json"));
    execv(arguments[0], arguments.data());
    return backup_failed(call, program_missing("lumeofs-metad-tool", "lumeofs-metad"));
}

// The leader asks all chunkds first. Only the last answer is fetched with all its pages.
ApiAnswer ask_when_reviewed(Call& call, std::string_view route) {
    for (int turn = 0;
         call.admin().ask_leader(call.request(route)).json["state"].text() == "running";
         ++turn) {
        if (turn == 10)
            fmt::print(stderr, "lumeofs: collecting replica lists from the chunk servers\n");
        look_again_later(kSecond / 4);
    }
    return call.ask(route);
}

std::string not_asked_text(const Json& review) {
    std::string text;
    for (const Json& name : review["not_asked"].items())
        text += format("{} is offline and was not checked\n", name.text());
    return text;
}

}  // namespace

int show_backups(Call& call) {
    const ApiAnswer leader = call.ask("GET /backup");
    std::vector<Json> items;
    bool is_good = true;
    for (const ApiAnswer& metad : leader.is_ok() ? call.ask_metads() : std::vector<ApiAnswer>()) {
        const ApiAnswer own = call.admin().ask(metad.json["address"].text(), {"GET", "/backup"});
        Json item = own.is_ok() ? own.json["backup"] : Json().set("trouble", own.error_text());
        is_good &= item["trouble"].is_null() && !item["is_late"].flag();
        items.push_back(item.set("node_id", own.json["node_id"]));
    }
    if (!leader.is_ok()) return call.complain(leader);
    const auto show = [](const Json& all) {
        return schedule_text(all) +
               table_text(all["items"],
                          "METAD=node_id STATE=state FULL=taken_at LOG=log_until_at FILE=file "
                          "TROUBLE=trouble");
    };
    return call.tell(
        {200, {{"schedule", leader.json["schedule"]}, {"items", items}}}, show, is_good);
}

int fetch_backup(Call& call) {
    std::string dir = absolute_path(call["to"].is_null() ? "." : call["to"].text());
    if (!call["volume"].is_null()) {  // a folder has the backups of one volume
        const ApiAnswer volume = call.ask("GET /volumes/" + call["volume"].text());
        if (!volume.is_ok()) return call.complain(volume);
        if (const uint64_t group = volume.json["group"].number()) dir += format("/group-{}", group);
    }
    const auto stored = fetch_into(call, dir);
    if (!stored) return backup_failed(call, stored.status());
    const Json all =
        call["volume"].is_null() ? call.admin().ask_leader({"GET", "/volumes"}, 0).json : Json();
    for (const Json& volume : all["items"].items()) {
        if (volume["group"].number() != 0)
            fmt::print(stderr,
                       "lumeofs: not included: the volume {0}; repeat with --volume {0}\n",
                       volume["name"].text());
    }
    return call.tell({200, stored_json(*stored)},
                     [](const Json& one) { return one["file"].text() + "\n"; });
}

int schedule_backups(Call& call) {
    if (call["end"].flag()) return call.tell("DELETE /backup/schedule", schedule_text);
    const ApiRequest order =
        call.request("PUT /backup/schedule to daily keep keep_full log log_every");
    const ApiAnswer now = call.ask("GET /backup");
    const bool ends_logs = call["no_log"].flag();
    if ((order.arguments.keys().empty() && !ends_logs) || !now.is_ok())
        return call.tell(now, schedule_text);
    if (ends_logs && (call["log"].flag() || !call["log_every"].is_null()))
        return backup_failed(call,
                             Status(Errc::inval, "--no-log contradicts --log and --log-every"));
    if (const std::string dir = call["to"].text(); dir.starts_with('/')) {
        if (const Status outside = check_outside(call, dir); !outside.is_ok())
            return backup_failed(call, outside);
    }
    // A setting that is not given stays: a default retention would delete backups.
    const Json before = now.json["schedule"];
    Json arguments = {{"to", before["to"]}};
    for (const char* key : {"daily", "keep", "keep_full", "log_every"}) {
        if (!before[key].is_null() && !(ends_logs && key == std::string_view("log_every")))
            arguments.set(key, before[key]);
    }
    return call.tell(
        call.ask({order.method, order.path, arguments.merge(order.arguments), order.caller}),
        schedule_text);
}

int check_backup_target(Call& call) {
    const std::string dir = absolute_path(call["to"].is_null() ? "." : call["to"].text());
    if (const Status outside = check_outside(call, dir); !outside.is_ok())
        return backup_failed(call, outside);
    return call.tell({200, {{"message", dir + " is outside this cluster"}}}, message_text);
}

// For people the logs between two full backups are one line.
int list_backups(Call& call) {
    std::string dir = call["folder"].text();
    if (dir.empty()) {
        const ApiAnswer now = call.ask("GET /backup");
        if (!now.is_ok()) return call.complain(now);
        dir = now.json["schedule"]["to"].text();
    }
    if (dir.empty())
        return backup_failed(
            call, Status(Errc::inval, "there is no schedule: specify a backup directory"));
    PosixFileSystem fs;
    const auto files = backup::list_folder(fs, dir);
    if (!files) return backup_failed(call, files.status());
    std::vector<Json> items;
    uint64_t logs = 0, log_bytes = 0;
    bool is_good = true;
    for (const backup::Stored& one : *files) {
        Json item = stored_json(one);
        is_good &= one.trouble.is_ok();
        if (one.head.kind == backup::Kind::log && !call.as_json()) {
            if (logs++ > 0) items.pop_back();
            item.set("file", count_text(logs, "file")).set("size_bytes", log_bytes += one.bytes);
        } else {
            logs = log_bytes = 0;
        }
        items.push_back(item);
    }
    return call.tell(api_list(items),
                     as_table("KIND=kind UNTIL=taken_at ENTRY=index INODES=inodes SIZE=size_bytes "
                              "FILE=file"),
                     is_good);
}

int show_backup(Call& call) {
    PosixFileSystem fs;
    const std::string path = call["backup"].text();
    if (fs.list(path))
        return backup_failed(
            call,
            Status(Errc::inval,
                   "this is a directory: see lumeofs backup list " + shell_word(path)));
    if (const auto whole = backup::read_through(fs, path); !whole)
        return backup_failed(call, whole.status());
    return call.tell({200, stored_json(backup::look_at(fs, path)).set("is_whole", true)},
                     record_text);
}

// Of a local cluster the first metad gets it, and the others are emptied.
int restore_backup(Call& call) {
    if (call["dir"].is_null() || !call["config"].is_null()) {
        const Json named = call["config"];
        return run_metad_tool(
            call,
            "restore",
            {"--config", named.is_null() ? "/etc/lumeofs/metad.json" : named.text()});
    }
    const std::string dir = absolute_path(call["dir"].text());
    const Result<DevShape> shape = load_shape(dir);
    if (!shape) return backup_failed(call, shape.status());
    std::vector<std::string> configs;
    for (const DevDaemon& daemon : daemons_of(dir, *shape)) {
        if (daemon.role == "metad") configs.insert(configs.end(), {"--config", daemon.config_file});
    }
    return run_metad_tool(call, "restore", configs);
}

int extract_backup(Call& call) {
    return run_metad_tool(call,
                          "extract",
                          {"--path",
                           call["remote"].text(),
                           "--to",
                           call["to"].is_null() ? "." : call["to"].text(),
                           "--metads",
                           format("{}", fmt::join(call.admin().metads(), ",")),
                           "--key",
                           call.key_file().empty() ? "none" : call.key_file()});
}

int list_newer(Call& call) {
    const ApiAnswer newer = ask_when_reviewed(call, "GET /backup/newer");
    if (newer.is_ok() && call["accept"].flag())
        return call.tell("DELETE /backup/newer", message_text);
    const auto show = [](const Json& list) {
        std::string text;
        for (const Json& file : list["items"].items())
            text += printable(file["path"].text()) + "\n";
        if (const uint64_t more = list["not_named"].number(); more > 0) {
            text += format(
                "and {} found by an earlier leader: written, erasure-coded or deleted since\n",
                count_text(more, "file"));
        }
        return (text.empty() ? "no file is known to have newer data\n" : text) +
               not_asked_text(list);
    };
    return call.tell(newer, show);
}

int free_unknown(Call& call) {
    const bool frees = !call["copies"].is_null();
    const auto show = [frees](const Json& found) {
        const uint64_t copies = found["copies"].number();
        const std::string size = size_text(found["bytes"].number());
        if (copies == 0) return "there are no unreferenced replicas\n" + not_asked_text(found);
        if (frees) {
            return format(
                "replicas being moved to the chunk servers' trash: {} ({}); see lumeofs gc\n",
                copies,
                size);
        }
        return format(
            "unreferenced replicas: {0} ({1})\n"
            "{2}They belong to files created or modified after the restore point. First recover "
            "any that you need from a later backup with `lumeofs backup extract`.\n"
            "Nothing has changed. To free them: lumeofs gc resume --copies {0}\n",
            copies,
            size,
            not_asked_text(found));
    };
    const ApiAnswer found = ask_when_reviewed(call, "GET /gc/unknown");
    return call.tell(frees && found.is_ok() ? call.ask("DELETE /gc/unknown copies") : found, show);
}

}  // namespace lumeofs::cli
