// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/user_scope.h"

#include "common/wire/views.h"

namespace lumeofs::metad {

std::string UserScope::path(const std::vector<std::string>& names) const {
    return names.empty() && !shown_root.empty() ? shown_root : shown_root + path_text(names);
}

bool UserScope::owns(StateMachine& state, InodeId ino) const {
    if (!user) return true;
    const std::optional<wire::AttrT> attr = state.any_inode(ino);
    return attr && attr->uid == user->uid;
}

bool UserScope::may(StateMachine& state, InodeId dir, uint32_t wanted) const {
    if (!user || owns(state, dir)) return true;
    wire::GetAttrT op;
    op.ino = dir.value;
    op.wanted = wanted;
    wire::QueryT query;
    query.view = state.inode(dir) ? wire::kLiveView : wire::kTrashedView;
    query.caller = std::make_unique<wire::CallerT>(*user);
    query.op.Set(op);
    return state.query(query).errc == 0;
}

Result<InodeId> UserScope::find(StateMachine& state, const std::vector<std::string>& names) const {
    InodeId ino = root;
    for (const std::string& name : names) {
        if (!may(state, ino, kMayExecute))
            return Status(Errc::acces, path(names) + ": permission denied");
        const std::optional<InodeId> next = state.resolve(ino, name);
        if (!next) return Status(Errc::noent, path(names) + " does not exist");
        ino = *next;
    }
    return ino;
}

std::optional<TrashRow> UserScope::last_trashed(StateMachine& state,
                                                InodeId dir,
                                                const std::string& name) const {
    return user ? state.last_trashed_of(user->uid, dir, name) : state.last_trashed(dir, name);
}

void with_path_in(Office& at,
                  const UserScope& scope,
                  const ApiRequest& request,
                  const ApiDone& done,
                  const Found& then) {
    if (!scope.user) return with_path(at, request, done, then);
    LFS_OR_ANSWER(const auto names, names_in(request, "path"));
    const Task look = [=, &at] {
        LFS_OR_ANSWER(const InodeId ino, scope.find(at.leader.state, names));
        then(ino, scope.path(names));
    };
    after_logs(at, names, look, scope.root);
}

void with_directory_in(Office& at,
                       const UserScope& scope,
                       const ApiRequest& request,
                       const ApiDone& done,
                       const Found& then) {
    const Found check = [=, &at](InodeId ino, const std::string& path) {
        if (at.leader.state.directory_of(ino) != ino)
            return done(api_error(Status(Errc::inval, path + " is not a directory")));
        if (!scope.may(at.leader.state, ino, kMayRead | kMayExecute))
            return done(api_error(Status(Errc::acces, path + ": permission denied")));
        then(ino, path);
    };
    with_path_in(at, scope, request, done, check);
}

TrashFilter::TrashFilter(StateMachine& state,
                         const UserScope& scope,
                         const std::vector<InodeId>& named)
    : state_(state), scope_(scope) {
    for (const InodeId dir : named) reached_[dir] = true;
}

bool TrashFilter::shows(const TrashRow& entry) {
    if (!scope_.user) return true;
    if (!scope_.owns(state_, entry.ino)) return false;
    const auto [known, is_new] = listed_.try_emplace(entry.parent);
    if (is_new)
        known->second =
            scope_.may(state_, entry.parent, kMayRead | kMayExecute) && reaches(entry.parent);
    return known->second;
}

// The name of an own directory is no secret, as below a /home with mode 0711.
bool TrashFilter::reaches(InodeId dir) {
    std::vector<InodeId> way;
    while (reached_.try_emplace(dir, false).second) {
        way.push_back(dir);
        const std::optional<Place> place = state_.last_place_of(dir);
        const uint32_t wanted = scope_.owns(state_, dir) ? kMayExecute : kMayRead | kMayExecute;
        if (!place || !scope_.may(state_, place->parent, wanted)) return false;
        dir = place->parent;
    }
    const bool is_reached = reached_[dir];
    for (const InodeId passed : way) reached_[passed] = is_reached;
    return is_reached;
}

}  // namespace lumeofs::metad
