// SPDX-License-Identifier: Apache-2.0
// Snapshots: their lists, creation, locks and removal.
#include <sys/stat.h>

#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/admin/routes/user_scope.h"
#include "metad/jobs/base/paths.h"
#include "metad/jobs/base/tree_view.h"
#include "metad/namespace/records/snapshot_lock.h"

namespace lumeofs::metad {
namespace {

Json snapshot_json(Leader& leader, const SnapshotRow& row, const std::string& path) {
    const Nanos locked_until = leader.state.locked_until(row.id, leader.recorded_time());
    return {{"id", row.id},
            {"name", row.name},
            {"path", path},
            {"created_at", date_text(row.created)},
            {"locked_until_at", locked_until == 0 ? Json() : Json(date_text(locked_until))},
            {"files", row.sums.files},
            {"dirs", row.sums.dirs},
            {"bytes", row.sums.bytes},
            {"own_bytes", row.holds}};
}

// The stored `holds` includes data that a rollback has brought back. It is subtracted in small
// steps, up to a limit beyond which the figures stay upper bounds.
struct SnapshotListing : std::enable_shared_from_this<SnapshotListing> {
    static constexpr uint32_t kPiecesPerStep = 500;

    void correct_holds(Leader& leader) {
        const Task again =
            leader.guarded([&leader, self = shared_from_this()] { self->correct_holds(leader); });
        for (uint32_t left = kPiecesPerStep; next < rows.size() && left > 0;) {
            SnapshotRow& row = rows[next];
            StateMachine::SharedHolds shared;
            const auto read = [&] { shared = leader.state.shared_holds(row.id, after, left); };
            if (row.holds != 0 && !leader.state.try_read(read, again)) return;
            row.holds -= std::min(row.holds, shared.bytes);
            after = shared.pieces == left ? shared.last : 0;
            if (after == 0) ++next;
            left -= std::max(shared.pieces, 1U);
        }
        if (next == rows.size() || --steps_left == 0) return then(rows);
        leader.loop.after(kMillisecond, again);
    }

    std::vector<SnapshotRow> rows;
    std::function<void(const std::vector<SnapshotRow>&)> then;
    size_t next = 0;
    uint64_t after = 0;
    uint32_t steps_left = 200;
};

// Adds one page of those in the directory's .snap that belong to directories above it, with their
// names there. For a file, those of its directory that have it. Returns the next page, or 0.
uint64_t find_inherited(StateMachine& state,
                        InodeId ino,
                        uint64_t after,
                        uint64_t limit,
                        std::vector<SnapshotRow>* rows,
                        std::vector<std::string>* entries) {
    const wire::MetaReplyT page =
        TreeView(state, wire::kSnapshotsView).page(state.directory_of(ino), after);
    for (const auto& entry : page.entries) {
        if (rows->size() == limit) return after;
        after = entry->cookie;
        for (const SnapshotRow& row : state.snapshots(entry->view - 1, 1)) {
            if (row.root == ino || !TreeView(state, row.id).attr(ino)) continue;
            rows->push_back(row);
            entries->push_back(entry->name);
        }
    }
    return page.at_end || page.entries.empty() ? 0 : after;
}

// `op` gets the directory and the name.
template <typename Op>
void change_snapshot(
    Office& at, const ApiRequest& request, const ApiDone& done, Op op, const char* did) {
    op.name = request.arguments["name"].text();
    const auto is_name = [](const std::string& name) {
        return !name.empty() && name != "." && name != ".." && name.find('/') == std::string::npos;
    };
    const Json to = request.arguments["to"];
    if (!is_name(op.name) || (!to.is_null() && !is_name(to.text())))
        return done(api_error(Status(Errc::inval, "a snapshot needs a name, without a slash")));
    with_path(at, request, done, [=, &at](InodeId dir, const std::string& path) mutable {
        op.dir = dir.value;
        const std::string what = fmt::format("snapshot '{}' of {}", op.name, path);
        carry_out(at, op, [=, &at](const wire::MetaReplyT& reply) {
            if (reply.errc != 0)
                return done(refusal(reply, to.is_null() ? what : what + " to '" + to.text() + "'"));
            Json out = {{"message", what + " is " + did}};
            for (const SnapshotRow& made : at.leader.state.snapshots(reply.changes - 1, 1))
                out.merge(snapshot_json(at.leader, made, path));
            done({200, out});
        });
    });
}

}  // namespace

void list_snapshots(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    for_all_or_one(at, request, done, [=, &at](InodeId ino, const std::string&) {
        const auto listing = std::make_shared<SnapshotListing>();
        std::vector<std::string> entries;
        uint64_t next = 0;
        if (request.arguments["inherited"].flag()) {
            next = find_inherited(at.leader.state, ino, after, limit, &listing->rows, &entries);
        } else {
            listing->rows = at.leader.state.snapshots(after, static_cast<uint32_t>(limit), ino);
            if (listing->rows.size() == limit) next = listing->rows.back().id;
        }
        listing->then = [=, &at](const std::vector<SnapshotRow>& rows) {
            Paths paths(at.leader.state, kRowsForPaths, request.root);
            std::map<InodeId, bool> inside;
            std::vector<Json> items;
            for (size_t i = 0; i < rows.size(); ++i) {
                if (!at.leader.state.is_below(rows[i].root, request.root, &inside)) continue;
                items.push_back(snapshot_json(at.leader, rows[i], paths.called(rows[i].root)));
                if (i < entries.size()) items.back().set("entry", entries[i]);
            }
            done(api_list(items, next));
        };
        if (at.jobs.rollbacks.json()["state"].text() == "none") return listing->then(listing->rows);
        listing->correct_holds(at.leader);
    });
}

void make_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    change_snapshot(at, request, done, wire::MakeSnapshotT(), "taken");
}

void make_locked_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    wire::MakeSnapshotT op;
    LFS_OR_ANSWER(op.lock_ns, lock_time_in(at.leader, request, kSecond));
    change_snapshot(at, request, done, op, "taken and locked");
}

void lock_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const Nanos span, lock_time_in(at.leader, request, kSecond));
    with_path(at, request, done, [=, &at](InodeId dir, const std::string& path) {
        const std::string name = request.arguments["name"].text();
        const std::string what = fmt::format("snapshot '{}' of {}", name, path);
        const std::vector<SnapshotRow> own = at.leader.state.snapshots(0, UINT32_MAX, dir);
        const auto found = std::ranges::find(own, name, &SnapshotRow::name);
        if (found == own.end())
            return done(
                api_error(404, "not_found", "there is no " + what, "lumeofs snapshot list"));
        const record::SnapshotLock lock{found->id, at.leader.cluster_time() + span};
        const auto saved = [=, &at, row = *found](const Result<wire::MetaReplyT>& reply) {
            if (!reply) return done(api_error(reply.status()));
            if (reply->errc != 0) return done(refusal(*reply, what));
            done({200, snapshot_json(at.leader, row, path).set("message", what + " is locked")});
        };
        at.leader.propose(lock.save().command(), saved);
    });
}

void remove_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    change_snapshot(at, request, done, wire::RemoveSnapshotT(), "deleted");
}

void rename_snapshot(Office& at, const ApiRequest& request, const ApiDone& done) {
    wire::RenameSnapshotT op;
    op.new_name = request.arguments["to"].text();
    change_snapshot(at, request, done, op, "renamed");
}

}  // namespace lumeofs::metad
