// SPDX-License-Identifier: Apache-2.0
// GET /snapshots/versions: what a path names now, and in each snapshot of a directory on its way.
//
// The path is looked up by name, as in DIR/.snap/NAME/…, and with a user's rights. So it finds
// files that were replaced, also in directories that were. The cursor is the depth of DIR and the
// last snapshot that was looked at.
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/tree_scan.h"
#include "metad/admin/routes/user_scope.h"
#include "metad/jobs/base/tree_view.h"

namespace lumeofs::metad {
namespace {

Json version_json(const std::string& path, const wire::AttrT& attr) {
    return {{"path", path},
            {"inode", attr.ino},
            {"size", attr.size},
            {"data_version", attr.data_version},
            {"modified_at", date_text(FileTime(attr.mtime).ns())}};
}

class VersionSearch {
public:
    VersionSearch(StateMachine& state, const UserScope& scope, std::vector<std::string> names)
        : state_(state), scope_(scope), names_(std::move(names)) {
        for (const std::string& name : names_) {
            if (!scope_.may(state_, way_.back(), kMayExecute)) break;
            const std::optional<InodeId> next = state_.resolve(way_.back(), name);
            if (!next) break;
            way_.push_back(*next);
        }
    }

    void add_present() {
        const auto attr = way_.size() > names_.size() ? state_.inode(way_.back()) : std::nullopt;
        if (attr) items_.push_back(version_json(scope_.path(names_), *attr));
    }

    // One page of one .snap. That of the first directory also stands for those above it.
    ApiAnswer page(uint64_t depth, uint64_t after) {
        if (depth >= way_.size()) return api_list(items_);
        const InodeId dir = way_[depth];
        const wire::MetaReplyT listed = TreeView(state_, wire::kSnapshotsView).page(dir, after);
        for (const auto& entry : listed.entries) {
            after = entry->cookie;
            for (const SnapshotRow& row : state_.snapshots(entry->view - 1, 1)) {
                if (depth == 0 || row.root == dir) add_version(depth, entry->name, row);
            }
        }
        if (listed.at_end || listed.entries.empty()) {
            after = 0;
            ++depth;
            while (depth < way_.size() && state_.snapshots(0, 1, way_[depth]).empty()) ++depth;
        }
        ApiAnswer list = api_list(items_);
        if (depth < way_.size()) list.json.set("next", cursor_text({depth, after}));
        return list;
    }

private:
    std::optional<wire::AttrT> look_up(uint64_t view, uint64_t dir, const std::string& name) const {
        wire::LookupT op;
        op.parent = dir;
        op.name = name;
        wire::QueryT query;
        query.view = view;
        if (scope_.user) query.caller = std::make_unique<wire::CallerT>(*scope_.user);
        query.op.Set(std::move(op));
        const wire::MetaReplyT reply = state_.query(query);
        return reply.errc == 0 && reply.attr ? std::optional(*reply.attr) : std::nullopt;
    }

    void add_version(size_t depth, const std::string& entry, const SnapshotRow& snapshot) {
        auto attr = look_up(wire::kSnapshotsView, way_[depth].value, entry);
        for (size_t i = depth; attr && i < names_.size(); ++i)
            attr = look_up(snapshot.id, attr->ino, names_[i]);
        if (!attr) return;
        std::vector<std::string> shown = names_;
        shown.insert(shown.begin() + static_cast<ptrdiff_t>(depth), {".snap", entry});
        items_.push_back(version_json(scope_.path(shown), *attr)
                             .set("snapshot", entry)
                             .set("taken_at", date_text(snapshot.created)));
    }

    StateMachine& state_;
    const UserScope& scope_;
    const std::vector<std::string> names_;
    std::vector<InodeId> way_{scope_.root};  // as far as the path exists now
    std::vector<Json> items_;
};

}  // namespace

void list_versions(Office& at, const ApiRequest& request, const ApiDone& done) {
    list_versions_in(at, {}, request, done);
}

void list_versions_in(Office& at,
                      const UserScope& scope,
                      const ApiRequest& request,
                      const ApiDone& done) {
    LFS_OR_ANSWER(const auto names, names_in(request, "path"));
    LFS_OR_ANSWER(const std::vector<uint64_t> cursor, cursor_in(request));
    if (!cursor.empty() && cursor.size() != 2) return done(api_error(bad_cursor()));
    const Task look = [=, &at] {
        VersionSearch search(at.leader.state, scope, names);
        if (cursor.empty()) search.add_present();
        ApiAnswer list = cursor.empty() ? search.page(0, 0) : search.page(cursor[0], cursor[1]);
        list.json.set("path", scope.path(names));
        done(list);
    };
    after_logs(at, names, look, scope.root);
}

}  // namespace lumeofs::metad
