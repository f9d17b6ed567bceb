// SPDX-License-Identifier: Apache-2.0
// GET /dirstat/largest. Every directory has the sums of its tree, and none is larger than its
// parent. So a best-first search lists only the directories that it reports. A user is
// shown only the directories that the user may list.
#include <sys/stat.h>

#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_scan.h"
#include "metad/admin/routes/user_scope.h"
#include "metad/jobs/base/paths.h"
#include "metad/jobs/base/tree_view.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kLargestCountMax = 300;  // the cursor holds as many candidates
constexpr int kLargestPagesPerStep = 8;

uint64_t measure_of(const Sums& sums, std::string_view by) {
    if (by == "inodes" || by == "files") return sums.inodes();
    return by == "bytes" || by == "size" ? sums.bytes : sums.stored();
}

class LargestSearch {
public:
    LargestSearch(StateMachine& state,
                  UserScope scope,
                  InodeId top,
                  uint64_t count,
                  uint64_t depth,
                  std::string by)
        : state_(state),
          scope_(std::move(scope)),
          depth_max_(depth),
          by_(std::move(by)),
          wanted_(count),
          listed_{top} {}

    Status resume(const std::vector<uint64_t>& cursor) {
        constexpr size_t kHead = 4;
        if (cursor.empty()) return {};
        if (cursor.size() < kHead || cursor.size() % 2 != 0 || cursor[0] > wanted_ ||
            cursor.size() > kHead + 2 * cursor[0])
            return bad_cursor();
        wanted_ = cursor[0];
        cookie_ = cursor[1];
        // A directory may have been moved out meanwhile, and a client can send any cursor.
        std::map<InodeId, bool> known;
        const auto is_inside = [&, top = listed_.dir](InodeId dir) {
            return state_.is_below(dir, top, &known) &&
                   scope_.may(state_, dir, kMayRead | kMayExecute);
        };
        listed_ = {InodeId{cursor[2]}, cursor[3]};
        if (listed_.dir && !is_inside(listed_.dir)) listed_ = {};
        for (size_t i = kHead; i < cursor.size(); i += 2) {
            if (is_inside(InodeId{cursor[i]})) offer({InodeId{cursor[i]}, cursor[i + 1]});
        }
        return {};
    }

    std::optional<bool> step(const Task& retry) {
        for (int pages = 0; pages < kLargestPagesPerStep && listed_.dir; ++pages) {
            if (!list_page(retry)) return std::nullopt;
        }
        if (!listed_.dir && !candidates_.empty()) report_largest();
        return !has_ended() && path_bytes_ < 256 * 1024;
    }

    ApiAnswer page() const {
        std::vector<uint64_t> cursor{wanted_, cookie_, listed_.dir.value, listed_.depth};
        for (const auto& [size, one] : candidates_)
            cursor.insert(cursor.end(), {one.dir.value, one.depth});
        ApiAnswer list = api_list(items_);
        if (!has_ended()) list.json.set("next", cursor_text(cursor));
        return list;
    }

private:
    struct Candidate {
        InodeId dir;
        uint64_t depth = 0;
    };

    bool has_ended() const { return wanted_ == 0 || (!listed_.dir && candidates_.empty()); }

    void offer(const Candidate& one) {
        if (!scope_.may(state_, one.dir, kMayRead | kMayExecute)) return;
        candidates_.emplace(measure_of(state_.sums_below(one.dir), by_), one);
        if (candidates_.size() > wanted_) candidates_.erase(std::prev(candidates_.end()));
    }

    bool list_page(const Task& retry) {
        wire::MetaReplyT page;
        const auto read = [&] {
            page = TreeView(state_, wire::kLiveView).page(listed_.dir, cookie_);
            for (const auto& entry : page.entries) {
                if (S_ISDIR(uint32_t{entry->type} << 12)) state_.sums_below(InodeId{entry->ino});
            }
        };
        if (!state_.try_read(read, retry)) return false;
        for (const auto& entry : page.entries) {
            if (S_ISDIR(uint32_t{entry->type} << 12))
                offer({InodeId{entry->ino}, listed_.depth + 1});
            cookie_ = entry->cookie;
        }
        if (page.at_end || page.entries.empty() || state_.sums_below(listed_.dir).dirs == 0)
            listed_ = {};
        return true;
    }

    void report_largest() {
        const Candidate best = candidates_.extract(candidates_.begin()).mapped();
        if (!state_.place_of(best.dir)) return;  // it was removed meanwhile
        std::string path = Paths(state_, Paths::kUsualRows, scope_.root).called(best.dir);
        if (path.starts_with('/')) path.insert(0, scope_.shown_root);
        items_.push_back(sums_json(path, state_.sums_below(best.dir)));
        path_bytes_ += path.size();
        --wanted_;
        cookie_ = 0;
        if (best.depth < depth_max_) listed_ = best;
    }

    StateMachine& state_;
    const UserScope scope_;
    const uint64_t depth_max_;
    const std::string by_;
    uint64_t wanted_;
    Candidate listed_;  // its subdirectories after `cookie_` are not candidates yet
    uint64_t cookie_ = 0;
    std::multimap<uint64_t, Candidate, std::greater<>> candidates_;  // at most `wanted_`
    std::vector<Json> items_;
    size_t path_bytes_ = 0;
};

}  // namespace

void find_largest(Office& at, const ApiRequest& request, const ApiDone& done) {
    find_largest_in(at, {}, request, done);
}

void find_largest_in(Office& at,
                     const UserScope& scope,
                     const ApiRequest& given,
                     const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t count, given.number("count", 20, 1, kLargestCountMax));
    LFS_OR_ANSWER(const uint64_t depth, given.number("depth", UINT32_MAX, 1, UINT32_MAX));
    LFS_OR_ANSWER(const std::string by,
                  given.choice("by", {"stored", "bytes", "size", "inodes", "files"}));
    LFS_OR_ANSWER(const std::vector<uint64_t> cursor, cursor_in(given));
    ApiRequest request = given;
    if (request.arguments["path"].is_null()) request.arguments.set("path", "/");
    // As for dirstat, committed sizes count: a full cluster could not flush.
    with_directory_in(at, scope, request, done, [=, &at](InodeId top, const std::string&) {
        const auto search =
            std::make_shared<LargestSearch>(at.leader.state, scope, top, count, depth, by);
        if (const Status read = search->resume(cursor); !read.is_ok()) return done(api_error(read));
        scan_in_steps(
            at.leader,
            [search](const Task& retry) { return search->step(retry); },
            [=] { done(search->page()); });
    });
}

}  // namespace lumeofs::metad
