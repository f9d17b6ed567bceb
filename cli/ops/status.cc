// SPDX-License-Identifier: Apache-2.0
// What is wrong: status, explain, events, mute, clients; and the API as it is.
#include <absl/strings/ascii.h>
#include <unistd.h>

#include "cli/dev_advice.h"
#include "cli/encryption.h"
#include "cli/health_changes.h"
#include "cli/ops/ops.h"
#include "cli/owners.h"
#include "cli/process.h"
#include "common/admin/problem_table.h"

namespace lumeofs::cli {
namespace {

std::string age_text(const Json& seconds) {
    return time_text(static_cast<Nanos>(seconds.number()) * kSecond);
}

std::string coloured(const std::string& health) {
    if (isatty(STDOUT_FILENO) != 1 || std::getenv("NO_COLOR") != nullptr)
        return format("{:<10}", health);
    return format("\033[1;{}m{:<10}\033[0m",
                  health == "healthy"    ? 32
                  : health == "degraded" ? 33
                                         : 31,
                  health);
}

std::string tolerance_text(const Json& spare) {
    const uint64_t metads = spare["metads"].number(), chunkds = spare["chunkds"].number();
    return format(
        "{}. {}",
        metads == 0 ? "One more metadata server failure stops the cluster"
                    : "Service survives " + count_text(metads, "more metadata server failure"),
        chunkds == 0 ? "One more chunk server failure can lose data"
                     : "Data survives " + count_text(chunkds, "more chunk server failure"));
}

std::string service_text(const Json& status) {
    if (status["raft"].is_null() && !status["can_read"].flag())
        return "all file operations are blocked";
    for (const Json& problem : status["problems"].items()) {
        if (problem["code"].text() != "METADATA_OLD") continue;
        return problem["title"].text().starts_with("volume ")
                   ? "file operations on a volume are blocked"
                   : "all file operations are blocked";
    }
    if (!status["can_read"].flag()) return "some files cannot be read";
    for (const Json& problem : status["problems"].items()) {
        if (problem["code"].text() != "SYNCER_ONLY") continue;
        return problem["title"].text().starts_with("volume ")
                   ? "files can be read; some volumes are read-only"
                   : "files can be read, but not written";
    }
    if (!status["can_write"].flag()) return "files can be read; some writes block or fail";
    const Json spare = status["tolerates"];
    if (spare.is_null()) return "files can be read and written";  // a mount's key is told no more
    return "files can be read and written. " + tolerance_text(spare);
}

// Only where there is something.
std::string kept_text(const Json& status) {
    const uint64_t files = status["trash"]["files"].number(),
                   snapshots = status["snapshots"].number();
    if (files + snapshots == 0) return "";
    return format("retained   {}; {} with {} in the trash\n",
                  count_text(snapshots, "snapshot"),
                  count_text(files, "inode"),
                  size_text(status["trash"]["bytes"].number()));
}

// They differ by the holes of sparse files.
std::string data_size_text(const Json& data) {
    const std::string length = size_text(data["bytes"].number());
    const std::string stored = size_text(data["allocated_bytes"].number());
    return stored == length ? length : format("{} stored, {} in length", stored, length);
}

std::string gateways_text(const Json& status) {
    std::string text;
    for (const Json& gateway : status["s3_gateways"].items()) {
        text +=
            format("s3         gateway {} on {} is {}\n",
                   printable(gateway["url"].text()),
                   printable(gateway["host"].text()),
                   gateway["online"].flag()               ? "online"
                   : gateway["state"].text() == "stopped" ? "stopped"
                   : gateway["state"].text() == "unknown" ? "expected to report to the new leader"
                                                          : "not responding");
    }
    return text;
}

std::string classes_text(const std::vector<Json>& classes) {
    std::string text;
    if (classes.size() < 2) return text;
    for (const Json& one : classes) {
        text += format("class      {}: {} in {}; {} used, {} free before replication\n",
                       printable(one["name"].text()),
                       count_text(one["disks"].number(), "disk"),
                       count_text(one["servers"].number(), "server"),
                       size_text(one["used_bytes"].number()),
                       size_text(one["free_bytes"].number()));
    }
    return text;
}

std::string status_text(const Json& status) {
    const std::string head = format("{} {}\n{}",
                                    coloured(status["health"].text()),
                                    service_text(status),
                                    problems_text(status["problems"]));
    if (status["raft"].is_null()) return head;
    const auto part = [&](const char* role) {
        return status[role]["online"].text() + " of " + status[role]["total"].text();
    };
    const Json space = status["capacity"], data = status["data"];
    return head +
           format("metads     {} metadata servers online, {} has led for {}; {}; {} with {}\n",
                  part("metads"),
                  status["raft"]["leader_id"].text(),
                  age_text(status["raft"]["leads_seconds"]),
                  count_text(status["clients"]["total"].number(), "client"),
                  count_text(data["files"].number(), "inode"),
                  data_size_text(data)) +
           format("chunkds    {} chunk servers online; {} of {} free after replication\n",
                  part("chunkds"),
                  size_text(space["usable_free_bytes"].number()),
                  size_text(space["usable_bytes"].number())) +
           gateways_text(status) + classes_text(space["classes"].items()) +
           encryption_text(status) + kept_text(status);
}

int tell_nagios(const ApiAnswer& answer) {
    constexpr const char* kLevels[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    const std::string health = answer.json["health"].text();
    const bool warns = std::ranges::any_of(answer.json["problems"].items(), [](const Json& one) {
        return needs_attention(one) && one["muted_until_at"].is_null();
    });
    const int level = !answer.is_ok()        ? 3
                      : health == "healthy"  ? int{warns}
                      : health == "degraded" ? 1
                                             : 2;
    std::string line = answer.is_ok() ? health : answer.error_text();
    for (const Json& one : answer.json["problems"].items())
        line += "; " + with_quota_owner(one["code"], one["title"].text());
    print(format("LUMEOFS {} - {}\n", kLevels[level], printable(line)));
    return level;
}

std::string wrapped(std::string_view label, std::string_view text) {
    constexpr size_t kWidth = 86;
    const size_t end = text.size() <= kWidth ? text.size() : text.rfind(' ', kWidth);
    const std::string line = format("  {:<8} {}\n", label, printable(text.substr(0, end)));
    return end >= text.size() ? line : line + wrapped("", text.substr(end + 1));
}

constexpr size_t kIncompleteShown = 10;

std::string file_lines(const Json& files, size_t limit) {
    std::string text;
    for (const Json& file : files.items()) {
        if (limit-- == 0) return text + wrapped("", "`lumeofs status --json` lists more");
        text += format("  file     {}\n", printable(file.text()));
    }
    return text;
}

// The subjects may also name a session. Those of a volume begin with "@VOLUME".
std::vector<Json> paths_among(const Json& subjects) {
    std::vector<Json> paths = subjects.items();
    std::erase_if(paths,
                  [](const Json& one) { return one.text().find('/') >= one.text().find(' '); });
    return paths;
}

}  // namespace

std::string problems_text(const Json& problems) {
    std::string text;
    for (const Json& one : problems.items()) {
        const std::string code = one["code"].text();
        const bool muted = !one["muted_until_at"].is_null();
        text += format("{} {}  {}\n",
                       muted || one["severity"].text() == "info" ? '-' : '!',
                       code,
                       printable(with_quota_owner(one["code"], one["title"].text())));
        if (muted) {
            text += wrapped("muted", "until " + one["muted_until_at"].text());
            continue;
        }
        const std::string date =
            one["since_at"].is_null() ? "" : " (" + one["since_at"].text() + ")";
        if (!one["age_seconds"].is_null())
            text += wrapped("since", age_text(one["age_seconds"]) + " ago" + date);
        text += wrapped("impact", one["impact"].text());
        if (code.starts_with("CHUNKS_")) text += file_lines(one["subjects"], SIZE_MAX);
        if (code == "CHANGES_LOST") text += file_lines(paths_among(one["subjects"]), SIZE_MAX);
        if (code == "FILES_INCOMPLETE") text += file_lines(one["subjects"], kIncompleteShown);
        if (!one["task"].is_null()) text += wrapped("now", task_text(one["task"]));
        for (const Json& step : one["next"].items()) {
            const std::string command = step["command"].text();
            text += format("  next     {}{}{}\n",
                           printable(step["text"].text()),
                           command.empty() ? "" : ": ",
                           printable(command));
        }
    }
    return text;
}

ApiAnswer ask_status(Call& call) {
    ApiAnswer answer = call.ask("GET /cluster/status");
    if (answer.error_code() == "no_leader") {
        const std::vector<ApiAnswer> metads = call.ask_metads();
        const auto runs = [](const ApiAnswer& one) {
            return one.is_ok() || !one.json["waits_for"].is_null();
        };
        if (std::ranges::any_of(metads, runs)) answer = {200, judge_group(metads)};
    }
    if (answer.is_ok())
        answer.json.set("problems", with_dev_advice(call, answer.json["problems"].items()));
    return answer;
}

int show_status(Call& call) {
    for (const bool watch = call["watch"].flag();; look_again_later(2 * kSecond)) {
        const ApiAnswer answer = ask_status(call);
        if (call["nagios"].flag()) return tell_nagios(answer);
        if (watch) begin_screen();
        const int failed = call.tell(answer, status_text);
        if (answer.error_code() == "no_leader" && !call.is_cluster_guessed()) {
            fmt::print(stderr,
                       "   next: start the metadata servers. If all are permanently lost, see "
                       "docs/BACKUP.md\n");
        }
        if (!watch)
            return std::max(failed, answer.json["health"].text() == "healthy" ? 0 : kExitTrouble);
    }
}

int explain(Call& call) {
    const std::string code = absl::AsciiStrToUpper(call["code"].text());
    std::vector<Json> kinds;
    std::vector<ProblemKind> known(std::begin(kProblemKinds), std::end(kProblemKinds));
    known.insert(known.end(), std::begin(kDoctorProblemKinds), std::end(kDoctorProblemKinds));
    for (const ProblemKind& kind : known) {
        if (!code.empty() && kind.code != code) continue;
        kinds.push_back({{"code", kind.code},
                         {"severity", severity_name(kind.severity)},
                         {"cause", kind.cause},
                         {"impact", kind.impact},
                         {"help", kind.help}});
    }
    if (kinds.empty())
        return call.complain(
            api_error(404, "not_found", "unknown problem code " + code, "lumeofs explain"));
    if (code.empty())
        return call.tell(api_list(kinds), as_table("CODE=code SEVERITY=severity CAUSE=cause"));
    return call.tell({200, kinds[0]}, [](const Json& kind) {
        return format("{} ({})\n", kind["code"].text(), kind["severity"].text()) +
               wrapped("cause", kind["cause"].text()) + wrapped("impact", kind["impact"].text()) +
               wrapped("help", kind["help"].text());
    });
}

// Any metad answers: what has happened matters most when none leads.
int show_events(Call& call) {
    const ApiRequest request = call.request("GET /events limit kind");
    const auto answers = call.admin().ask_all(call.admin().metads(), request);
    const auto good = std::ranges::find_if(answers, &ApiAnswer::is_ok);
    for (const ApiAnswer& one : answers) {
        if (good != answers.end() && one.status == 503)
            fmt::print(stderr,
                       "lumeofs: the latest events may be missing; see the server's log: {}\n",
                       one.error_text());
    }
    return call.tell(good != answers.end() ? *good : call.ask(request), [](const Json& list) {
        std::vector<Json> events = list["items"].items();
        std::ranges::reverse(events);
        for (Json& one : events) one.set("text", with_quota_owner(one["code"], one["text"].text()));
        return table_text(events, "AT=at CODE=code WHAT=text");
    });
}

int mute(Call& call) {
    const bool ends = call["end"].flag();
    const auto text = [ends](const Json& muted) {
        const std::string code = muted["code"].text(), until = muted["muted_until_at"].text();
        if (!ends) return format("{} is muted until {}\n", code, until);
        if (!until.empty()) {
            return format(
                "{0} is still muted for all nodes, until {1}\n"
                "   next: lumeofs mute {0} --end\n",
                code,
                until);
        }
        return code + (muted["ended"].number() > 0 ? " is no longer muted\n" : " was not muted\n");
    };
    return call.tell(ends ? "DELETE /mutes/* node" : "POST /mutes/* node for", text);
}

int list_clients(Call& call) {
    return call.tell(
        "GET /sessions",
        as_table("SESSION=id HOST=host MOUNT=mount KEY=key STATE=state CONNECTED=connected "
                 "OPEN=open_files OPS/S=ops_per_s SILENT=last_heard_ms OWES=owes RELEASE=release "
                 "UNWRITTEN=unwritten_bytes STALLED=stalled_ms KERNEL=kernel "
                 "RESTARTABLE=restarts_after_crash INOTIFY_LAG=inotify.lag_ms "
                 "IGNORES_SYNC=ignores_syncfs"));
}

int evict_client(Call& call) { return call.tell("DELETE /sessions/*", record_text); }

namespace {

constexpr const char* kLockColumns =
    "FILE=file STATE=state HOST=host MOUNT=mount PID=pid KIND=kind TYPE=type RANGE=range "
    "SINCE=since_at SESSION=session";

std::string and_more(const Json& items, const Json& count) {
    const uint64_t more = count.number() - items.items().size();
    return more == 0 ? "" : format("and {} more\n", more);
}

std::string other_locks(const Json& locks) {
    if (locks["others"].items().empty()) return "";
    return "\nThe same processes still hold these locks. Break each with `lumeofs client break "
           "FILE`:\n" +
           table_text(locks["others"], kLockColumns) +
           and_more(locks["others"], locks["others_count"]);
}

int tell_locks(Call& call, const char* route) {
    ApiRequest request = call.request(route);
    Json file = call["locked"];
    if (const std::string shown = file.text();
        shown.starts_with("inode ") && parse_number(shown.substr(6)))
        file = shown.substr(6);
    request.arguments.set(parse_number(file.text()) ? "inode" : "path", file);
    return call.tell(call.ask(request), [](const Json& locks) -> std::string {
        if (locks["count"].number() == 0) return "no locks\n";
        return table_text(locks["items"], kLockColumns) + and_more(locks["items"], locks["count"]) +
               other_locks(locks);
    });
}

}  // namespace

int list_locks(Call& call) { return tell_locks(call, "GET /locks limit"); }
int break_locks(Call& call) { return tell_locks(call, "DELETE /locks host"); }

int call_api(Call& call) {
    ApiRequest request = call.request("");
    request.method = call["method"].text();
    request.path = call["path"].text();
    if (request.path.starts_with("/api/v1/")) request.path.erase(0, 7);
    request.arguments =
        call["arguments"].is_null() ? Json::object() : Json::parse(call["arguments"].text());
    if (!request.arguments.is_object() || request.path.find('?') != std::string::npos) {
        return call.complain(api_error(400,
                                       "bad_request",
                                       "arguments must be a JSON object after the path",
                                       R"(lumeofs api GET /nodes '{"role":"chunkd"}')"));
    }
    const ApiAnswer answer = call["node"].is_null() ? call.admin().ask_leader(request)
                                                    : call.ask_node(call["node"].text(), request);
    if (!answer.error_code().empty()) return call.complain(answer);
    print(answer.raw.value_or(answer.json.indented() + "\n"));
    return answer.is_ok() ? 0 : kExitTrouble;
}

}  // namespace lumeofs::cli
