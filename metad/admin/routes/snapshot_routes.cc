// SPDX-License-Identifier: Apache-2.0
// The routes of snapshot schedules and rollback.
#include <sys/stat.h>

#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/jobs/base/paths.h"
#include "metad/jobs/base/tree_view.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kSchedulesPerVolume = 1'000;
constexpr Nanos kLongestSnapshotInterval = 366 * kDay;

// True: `done` has the refusal.
bool refuses_snapshot_order(Office& at, InodeId dir, const std::string& path, const ApiDone& done) {
    if (S_ISDIR(at.leader.state.inode(dir).value_or(wire::AttrT()).mode)) return false;
    done(api_error(Status(Errc::inval, path + " is not a directory")));
    return true;
}

Result<Nanos> snapshot_interval(const ApiRequest& request) {
    const std::string text = request.arguments["every"].text();
    const Result<Nanos> every = parse_duration(text);
    if (every && *every >= kSecond && *every <= kLongestSnapshotInterval) return *every;
    return Status(Errc::inval,
                  fmt::format("every must be an interval from 1s to 366d, such as 1h, not '{}'{}",
                              text,
                              cause_of(every.status())));
}

// A number of snapshots, or the time that they are to cover.
Result<uint64_t> snapshots_to_keep(const ApiRequest& request, Nanos every) {
    const std::string text = request.arguments["keep"].text();
    std::optional<uint64_t> keep = parse_number(text);
    if (const Result<Nanos> span = parse_duration(text); !keep && span) {
        // "6m" may be meant as months, and would delete all but the newest snapshot at once.
        if (*span < every) {
            return Status(Errc::inval,
                          fmt::format("keep '{}' is shorter than the interval: give a number of "
                                      "snapshots, or days such as 180d (m means minutes)",
                                      text));
        }
        keep = static_cast<uint64_t>(*span / every + (*span % every != 0 ? 1 : 0));
    }
    if (keep && *keep >= 1 && *keep <= SnapshotSchedule::kKeepMax) return *keep;
    return Status(Errc::inval,
                  fmt::format("keep must be a number of snapshots from 1 to {}, or a time such as "
                              "30d that amounts to such a number, not '{}'",
                              SnapshotSchedule::kKeepMax,
                              text));
}

// The inode number reaches the schedules of a directory that was removed.
void with_scheduled_directory(Office& at,
                              const ApiRequest& request,
                              const ApiDone& done,
                              const Found& then) {
    if (request.arguments["inode"].is_null()) return with_path(at, request, done, then);
    if (!request.arguments["path"].is_null())
        return done(api_error(Status(Errc::inval, "give either a path or an inode number")));
    LFS_OR_ANSWER(const uint64_t ino, request.number("inode", 0, 1, UINT64_MAX));
    then(InodeId{ino}, Paths(at.leader.state).called(InodeId{ino}));
}

void end_schedules(Office& at,
                   std::vector<SnapshotSchedule> left,
                   const ApiAnswer& answer,
                   const ApiDone& done) {
    if (left.empty()) return done(answer);
    const SnapshotSchedule last = left.back();
    left.pop_back();
    at.leader.propose(last.erase(),
                      on_success(done, [=, &at] { end_schedules(at, left, answer, done); }));
}

}  // namespace

void list_snapshot_schedules(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    const auto list = [=, &at](InodeId dir, const std::string&) {
        std::vector<SnapshotSchedule> all = at.jobs.schedules.all();
        std::erase_if(all, [dir](const SnapshotSchedule& one) { return dir && one.dir != dir; });
        Paths paths(at.leader.state, 20'000);
        std::vector<Json> items;
        for (size_t i = after; i < all.size() && items.size() < limit; ++i)
            items.push_back(at.jobs.schedules.json(all[i], paths.called(all[i].dir)));
        done(api_list(items, after + limit < all.size() ? after + limit : 0));
    };
    request.arguments["path"].is_null() ? list({}, "") : with_path(at, request, done, list);
}

void set_snapshot_schedule(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const Nanos every, snapshot_interval(request));
    LFS_OR_ANSWER(const uint64_t keep, snapshots_to_keep(request, every));
    const bool keeps_lock = request.arguments["lock"].is_null();
    LFS_OR_ANSWER(const Nanos lock,
                  keeps_lock ? Result<Nanos>(Nanos{0}) : lock_time_in(at.leader, request, 0));
    if (static_cast<uint64_t>(lock / every) > SnapshotSchedule::kKeepMax) {
        return done(api_error(
            Status(Errc::inval,
                   fmt::format("this lock would keep {} snapshots, and a schedule can keep {}",
                               lock / every,
                               SnapshotSchedule::kKeepMax))));
    }
    with_path(at, request, done, [=, &at](InodeId dir, const std::string& path) {
        if (refuses_snapshot_order(at, dir, path, done)) return;
        SnapshotSchedule schedule{dir, every, keep, at.leader.state.applied().value, lock};
        size_t others = 0;
        for (const SnapshotSchedule& old : at.jobs.schedules.all()) {
            if (old.dir == dir && old.every == every) {
                schedule.after = old.after;
                if (keeps_lock) schedule.lock = old.lock;
            } else {
                ++others;
            }
        }
        if (others >= kSchedulesPerVolume)
            return done(api_error(Status(Errc::conflict, "a volume can have 1000 schedules")));
        at.leader.propose(schedule.save(), on_success(done, [=, &at] {
                              done({200, at.jobs.schedules.json(schedule, path)});
                              at.jobs.schedules.tick();
                          }));
    });
}

// Without an interval, all schedules of the directory end.
void end_snapshot_schedule(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const Nanos every,
                  request.arguments["every"].is_null() ? Result<Nanos>(Nanos{0})
                                                       : snapshot_interval(request));
    with_scheduled_directory(at, request, done, [=, &at](InodeId dir, const std::string& path) {
        std::vector<SnapshotSchedule> ending = at.jobs.schedules.all();
        std::erase_if(ending, [&](const SnapshotSchedule& one) {
            return one.dir != dir || (every != 0 && one.every != every);
        });
        if (ending.empty()) {
            return done(api_error(
                404, "not_found", path + " has no such schedule", "lumeofs snapshot schedule"));
        }
        const std::string message = fmt::format(
            "ended {} of {}; the snapshots are kept", count_text(ending.size(), "schedule"), path);
        end_schedules(at, ending, {200, {{"message", message}}}, done);
    });
}

void show_or_cancel_rollback(Office& at, const ApiRequest& request, const ApiDone& done) {
    request.is_order() ? at.jobs.rollbacks.cancel(done) : done({200, at.jobs.rollbacks.json()});
}

// The name is looked up in the directory's .snap, so it may be that of an ancestor's snapshot.
void start_rollback(Office& at, const ApiRequest& request, const ApiDone& done) {
    const std::string name = request.arguments["name"].text();
    if (name.empty()) return done(api_error(Status(Errc::inval, "name the snapshot to return to")));
    with_path(at, request, done, [=, &at](InodeId dir, const std::string& path) {
        if (refuses_snapshot_order(at, dir, path, done)) return;
        const auto root = TreeView(at.leader.state, wire::kSnapshotsView).child(dir, name);
        if (!root) {
            return done(api_error(404,
                                  "not_found",
                                  fmt::format("no snapshot '{}' contains {}", name, path),
                                  "lumeofs snapshot list"));
        }
        if (record::WriteFence::exists(at.leader.records()))
            return done(api_error(409, "conflict", "the volume is read-only", "lumeofs status"));
        at.jobs.rollbacks.start(dir, root->view, done);
    });
}

}  // namespace lumeofs::metad
