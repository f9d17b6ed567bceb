// SPDX-License-Identifier: Apache-2.0
// The change log (docs/CHANGES.md).
#include <filesystem>
#include <fstream>
#include <utility>

#include "cli/ops/ops.h"
#include "cli/owners.h"
#include "cli/process.h"
#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

// Paths are quoted where necessary, so that no name can pass for a rename.
std::string logged_change_text(const Json& change) {
    const std::string kind = change["change"].text();
    if (kind == "gap") return "gap        changes are missing here";
    const auto shown = [&change](const char* key) {
        if (change[key].is_null()) return std::string("(outside)");
        const std::string path = change[key].text();
        return shell_word(change["type"].text() == "directory" && path != "/" ? path + "/" : path);
    };
    std::string text = format("{:<10} ", printable(kind));
    if (kind == "renamed")
        text += shown("old_path") + (change["exchanged"].flag() ? " <-> " : " -> ");
    return text + shown("path");
}

// A table that is printed page by page. Its columns only grow.
class ChangePrinter {
public:
    std::string lines(const std::vector<Json>& changes) {
        Rows rows;
        if (!changes.empty() && !std::exchange(has_heading_, true))
            rows.push_back({"TIME", "USER", "HOST", "CHANGE"});
        for (const Json& one : changes) {
            rows.push_back({printable(one["time"].text()),
                            printable(user_name(one["uid"])),
                            one["host"].is_null() ? "-" : printable(one["host"].text()),
                            logged_change_text(one)});
        }
        for (const auto& row : rows) {
            user_width_ = std::max(user_width_, row[1].size());
            host_width_ = std::max(host_width_, row[2].size());
        }
        std::string text;
        for (const auto& row : rows) {
            text += format("{:<20}  {:<{}}  {:<{}}  {}\n",
                           row[0],
                           row[1],
                           user_width_,
                           row[2],
                           host_width_,
                           row[3]);
        }
        return text;
    }

private:
    bool has_heading_ = false;
    size_t user_width_ = 0, host_width_ = 0;
};

// Empty if the file does not exist yet.
Result<std::string> stored_change_cursor(const std::string& path) {
    constexpr size_t kFileBytesMax = 4'096;
    if (path.empty()) return Status(Errc::inval, "--cursor-file needs the name of a file");
    std::error_code error;
    if (!std::filesystem::exists(path, error) && !error) return std::string();
    const Result<std::string> text = read_whole_file(path, kFileBytesMax);
    if (!text) return Status(Errc::inval, format("cannot read a cursor: {}", text.status().text()));
    const auto lines = content_lines(*text);
    if (lines.empty()) return Status(Errc::inval, "cannot read a cursor from " + path);
    return lines[0];
}

Result<Json> change_filters(Call& call) {
    Json filters = {{"limit", 1'000}};
    if (!call["remote"].is_null()) filters.set("path", call["remote"]);
    if (!call["user"].is_null()) {
        LFS_ASSIGN(const uint64_t uid, owner_id_of(call["user"].text(), true));
        filters.set("uid", uid);
    }
    if (!call["cursor_file"].is_null()) {
        if (!call["after"].is_null())
            return Status(Errc::inval, "give either --after or --cursor-file");
        LFS_ASSIGN(const std::string cursor, stored_change_cursor(call["cursor_file"].text()));
        if (!cursor.empty()) filters.set("after", cursor);
    }
    // A date is meant in this host's time zone.
    if (const std::string since = call["since"].text(); looks_like_date(since)) {
        LFS_ASSIGN(const Nanos time, parse_date(since));
        filters.set("since", format("@{}.{:09}", time / kSecond, time % kSecond));
    }
    return filters;
}

// Only after the changes before it have been written out.
Status save_change_cursor(const std::string& path, const std::string& cursor) {
    if (std::ferror(stdout) != 0) return Status(Errc::io, "cannot write the changes");
    std::ofstream file(path + ".new");
    file << cursor << '\n';
    file.close();
    std::error_code error;
    if (file) std::filesystem::rename(path + ".new", path, error);
    return file && !error ? Status() : Status(Errc::io, "cannot store the cursor in " + path);
}

}  // namespace

// Each page is printed as it arrives. A follower outlasts the loss of the leader.
int list_changes(Call& call) {
    ApiRequest request = call.request("GET /changes after since links");
    const Result<Json> filters = change_filters(call);
    if (!filters) return call.complain(api_error(filters.status()));
    request.arguments.merge(*filters);
    const bool follows = call["follow"].flag();
    ChangePrinter table;
    for (bool has_gap = false, has_begun = false;;) {
        const ApiAnswer page = call.admin().ask_leader(request);
        if (follows && has_begun && page.status >= 500) {
            look_again_later(kSecond);
            continue;
        }
        if (!page.is_ok()) return call.complain(page);
        has_begun = true;
        const std::vector<Json> changes = page.json["items"].items();
        std::string text = call.as_json() ? "" : table.lines(changes);
        for (const Json& change : changes) {
            has_gap |= change["change"].text() == "gap";
            if (call.as_json()) text += change.compact() + "\n";
        }
        print(text);
        const std::string cursor = page.json["cursor"].text(), file = call["cursor_file"].text();
        if (!file.empty() && cursor != request.arguments["after"].text()) {
            if (const Status saved = save_change_cursor(file, cursor); !saved.is_ok())
                return call.complain(api_error(saved));
        }
        if (page.json["next"].is_null() && !follows) return has_gap ? kExitTrouble : 0;
        request.arguments.merge({{"after", cursor}, {"since", Json()}, {"wait", follows}});
    }
}

int show_change_cursor(Call& call) {
    return call.tell("GET /changes/cursor",
                     [](const Json& end) { return printable(end["cursor"].text()) + "\n"; });
}

int keep_changes(Call& call) {
    const bool sets = !call["retention"].is_null() || !call["max_size"].is_null();
    ApiRequest request = call.request(sets ? "PUT /changes/keep max_size" : "GET /changes/keep");
    if (!call["retention"].is_null()) request.arguments.set("keep", call["retention"]);
    return call.tell(call.ask(request), [sets](const Json& log) -> std::string {
        const auto keep = static_cast<Nanos>(log["keep_seconds"].number()) * kSecond;
        if (keep == 0) return "the change log is off\n";
        std::string text = format("changes are kept for {}, in at most {}\n",
                                  time_text(keep),
                                  size_text(log["max_bytes"].number()));
        if (sets || log["oldest_at"].is_null()) return text;
        return text + format("the log has {}, and begins at {}\n",
                             size_text(log["bytes"].number()),
                             printable(log["oldest_at"].text()));
    });
}

}  // namespace lumeofs::cli
