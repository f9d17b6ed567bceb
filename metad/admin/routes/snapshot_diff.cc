// SPDX-License-Identifier: Apache-2.0
// GET /snapshots/diff: the pages of a TreeDiff.
#include <sys/stat.h>

#include "common/base/text.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_scan.h"
#include "metad/jobs/base/tree_view.h"
#include "metad/namespace/reads/tree_diff.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kDiffCursorHead = 6;  // numbers before the levels
constexpr size_t kDiffPathBytesPerPage = 256 * 1024;
constexpr size_t kDiffsRemembered = 4;

std::string diff_cursor(const TreeDiff& diff) {
    std::vector<uint64_t> numbers{diff.top.value,
                                  diff.from,
                                  diff.to,
                                  static_cast<uint64_t>(diff.pass),
                                  diff.piece,
                                  diff.levels.size()};
    for (size_t i = 0; i < diff.levels.size(); ++i) {
        if (i < TreeDiff::kLevelsSaved || i + 1 == diff.levels.size())
            numbers.insert(numbers.end(), {diff.levels[i].dir.value, diff.levels[i].cookie});
    }
    return cursor_text(numbers);
}

Status resume_diff(const std::vector<uint64_t>& cursor, TreeDiff* diff) {
    if (cursor.empty()) return {};
    if (cursor.size() < kDiffCursorHead || cursor[3] > 1 || cursor[4] > UINT32_MAX)
        return bad_cursor();
    const uint64_t saved = std::min<uint64_t>(cursor[5], TreeDiff::kLevelsSaved + 1);
    if (cursor.size() != kDiffCursorHead + 2 * saved) return bad_cursor();
    if (cursor[0] != diff->top.value || cursor[1] != diff->from || cursor[2] != diff->to)
        return Status(Errc::inval, "the directory or a snapshot was replaced since the first page");
    diff->pass = static_cast<TreeDiff::Pass>(cursor[3]);
    diff->piece = static_cast<uint32_t>(cursor[4]);
    diff->lacks_levels = cursor[5] > saved;
    diff->levels.clear();
    for (size_t i = kDiffCursorHead; i < cursor.size(); i += 2)
        diff->levels.push_back({InodeId{cursor[i]}, cursor[i + 1]});
    return {};
}

Json change_json(const TreeChange& change, const std::string& top) {
    const auto whole = [&top](const std::string& path) {
        return top == "/" && !path.empty() ? path : top + path;
    };
    const char* type = S_ISDIR(change.mode)   ? "directory"
                       : S_ISREG(change.mode) ? "file"
                       : S_ISLNK(change.mode) ? "symlink"
                                              : "special";
    return {{"change", change.kind},
            {"path", whole(change.path)},
            {"old_path", change.old_path.empty() ? Json() : Json(whole(change.old_path))},
            {"type", type},
            {"inode", change.ino.value},
            {"size", change.size},
            {"fields", std::vector<Json>(change.fields.begin(), change.fields.end())}};
}

// A later page uses the scan of the latest first page, which is at least as new as its own. If that
// is gone, it walks the whole tree, so each diff ends.
void attach_changed_directories(Office& at, bool is_first_page, TreeDiff* diff) {
    const std::pair views(diff->from, diff->to);
    auto& scans = at.diff_scans;
    if (is_first_page) {
        if (scans.size() == kDiffsRemembered) scans.erase(scans.begin());
        scans[views] = std::make_shared<ChangedDirectories>(diff->top, diff->from, diff->to);
    }
    if (const auto scan = scans.find(views); scan != scans.end()) diff->changed = scan->second;
}

void answer_diff(Leader& leader,
                 const TreeDiff& start,
                 const std::string& top,
                 const ApiDone& done) {
    struct Page {
        TreeDiff diff;
        std::vector<Json> items = {};
        size_t bytes = 0;
    };
    const auto page = std::make_shared<Page>(Page{start});
    const auto has_both_trees = [page, &leader] {
        const TreeDiff& diff = page->diff;
        return TreeView(leader.state, diff.from).attr(diff.top) &&
               TreeView(leader.state, diff.to).attr(diff.top);
    };
    const auto step = [=, &leader](const Task& retry) -> std::optional<bool> {
        if (!has_both_trees()) return false;
        TreeDiff& diff = page->diff;
        if (diff.changed && !diff.changed->is_finished())
            return diff.changed->advance(leader.state, retry) ? std::optional(true) : std::nullopt;
        TreeDiff advanced = diff;
        if (!leader.state.try_read([&] { leader.state.advance(&advanced); }, retry))
            return std::nullopt;
        diff = std::move(advanced);
        for (const TreeChange& change : std::exchange(diff.changes, {})) {
            page->items.push_back(change_json(change, top));
            page->bytes += top.size() + change.path.size() + change.old_path.size();
            --diff.limit;
        }
        return diff.pass != TreeDiff::Pass::ended && diff.limit > 0 &&
               page->bytes < kDiffPathBytesPerPage;
    };
    scan_in_steps(leader, step, [=] {
        if (!has_both_trees())
            return done(
                api_error(404, "not_found", top + " or its snapshot was deleted meanwhile"));
        ApiAnswer list = api_list(page->items);
        if (page->diff.pass != TreeDiff::Pass::ended)
            list.json.set("next", diff_cursor(page->diff));
        done(list);
    });
}

}  // namespace

void compare_snapshots(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const std::vector<uint64_t> cursor, cursor_in(request));
    const Json from = request.arguments["from"], to = request.arguments["to"];
    if (from.is_null()) return done(api_error(Status(Errc::inval, "from must name a snapshot")));
    const bool flushes = cursor.empty() && to.is_null();
    with_scanned_directory(
        at, request, flushes, done, [=, &at](InodeId dir, const std::string& path) {
            TreeDiff diff{dir, wire::kLiveView, wire::kLiveView, limit};
            for (const auto& [name, view] :
                 {std::pair(from, &diff.from), std::pair(to, &diff.to)}) {
                if (name.is_null()) continue;
                const auto found =
                    TreeView(at.leader.state, wire::kSnapshotsView).child(dir, name.text());
                if (!found) {
                    return done(api_error(404,
                                          "not_found",
                                          fmt::format("{} has no snapshot '{}'", path, name.text()),
                                          "lumeofs snapshot list " + shell_word(path)));
                }
                *view = found->view;
            }
            if (const Status read = resume_diff(cursor, &diff); !read.is_ok())
                return done(api_error(read));
            attach_changed_directories(at, cursor.empty(), &diff);
            answer_diff(at.leader, diff, path, done);
        });
}

}  // namespace lumeofs::metad
