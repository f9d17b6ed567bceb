// SPDX-License-Identifier: Apache-2.0
#include "client/names/recovery_paths.h"

#include <sys/stat.h>

#include <utility>

#include "common/wire/id_map.h"
#include "common/wire/recovery.h"

namespace lumeofs::client {
namespace {

constexpr size_t kComponentsMax = kMaxPathBytes / 2;

std::string with_suffix(const std::string& name, int attempt) {
    const std::string suffix = attempt == 0 ? "" : "~" + std::to_string(attempt);
    return name.substr(0, kMaxNameBytes - suffix.size()) + suffix;
}

void prepend_components(std::string path, std::deque<std::string>* components) {
    for (size_t slash = path.rfind('/'); slash != std::string::npos; slash = path.rfind('/')) {
        if (slash + 1 < path.size()) components->push_front(path.substr(slash + 1));
        path.resize(slash);
    }
}

}  // namespace

InodeId RecoveryPaths::root() const {
    return meta_.exported() ? InodeId{meta_.exported()->root} : kRootInode;
}

void RecoveryPaths::prepare(const Caller& owner, const Location& origin, Done<Location> done) {
    const auto walk = std::make_shared<Walk>(Walk{owner, {}, std::move(done)});
    const wire::IdMap* ids = meta_.exported() ? meta_.exported()->ids.get() : nullptr;
    if (ids && !wire::is_mapped(*ids, owner.uid)) walk->owner.uid = ids->other_uid();
    if (!origin.name.empty()) walk->path.push_back(origin.name);
    ascend(walk, origin.parent, [this, walk] {
        walk->path.push_front(std::string(wire::kRecoveryPrefix) + std::to_string(walk->owner.uid));
        make_directory(walk, root(), 0);
    });
}

void RecoveryPaths::describe(const Location& origin, const std::function<void(std::string)>& done) {
    const auto walk = std::make_shared<Walk>();
    if (!origin.name.empty()) walk->path.push_back(origin.name);
    ascend(walk, origin.parent, [walk, done] {
        std::string path;
        for (const std::string& component : walk->path) path += "/" + component;
        done(path.empty() ? "/" : path);
    });
}

void RecoveryPaths::ascend(const WalkPtr& walk, InodeId ino, const Task& then) {
    wire::GetPathT op;
    op.ino = ino.value;
    op.below = root().value;
    const auto answered = [this, walk, ino, then](const MetaAnswer& answer) {
        const auto known = known_.find(ino);
        if (answer.status.is_ok() && !answer.reply.data.empty()) {
            prepend_components({answer.reply.data.begin(), answer.reply.data.end()}, &walk->path);
        } else if (known != known_.end() && walk->path.size() < kComponentsMax) {
            walk->path.push_front(known->second.name);
            return ascend(walk, known->second.parent, then);
        } else {
            walk->path.push_front("inode-" + ino.to_string());
        }
        then();
    };
    meta_.query({}, op, answered, true);
}

void RecoveryPaths::make_directory(const WalkPtr& walk, InodeId parent, int attempt) {
    if (walk->path.size() == 1) return find_free_name(walk, parent, 0);
    wire::MakeT op;
    op.parent = parent.value;
    op.name = with_suffix(walk->path.front(), attempt);
    op.mode = S_IFDIR | wire::kRecoveryMode;
    op.exclusive = true;
    op.recovery = parent == root();
    names_.make_for_recovery(walk->owner, op, [=, this](const MetaAnswer& answer) {
        const wire::AttrT* dir = answer.reply.attr.get();
        const bool existed = answer.status.code() == Errc::exist;
        if (!existed && !answer.status.is_ok()) return walk->done(answer.status);
        if (!dir) return walk->done(Errc::corrupt);
        // Another user may have created it in order to read the files.
        const bool is_private = dir->uid == walk->owner.uid && (dir->mode & 077) == 0;
        if (existed && (!S_ISDIR(dir->mode) || (op.recovery && !is_private)))
            return make_directory(walk, parent, attempt + 1);
        names_.kernel().forget_attr(parent);
        walk->path.pop_front();
        make_directory(walk, InodeId{dir->ino}, 0);
    });
}

void RecoveryPaths::find_free_name(const WalkPtr& walk, InodeId parent, int attempt) {
    wire::LookupT op;
    op.parent = parent.value;
    op.name = with_suffix(walk->path.front(), attempt);
    const auto answered = [=, this](const MetaAnswer& answer) {
        if (answer.status.is_ok()) return find_free_name(walk, parent, attempt + 1);
        if (answer.status.code() != Errc::noent) return walk->done(answer.status);
        walk->done(Location{parent, op.name});
    };
    meta_.query({}, op, answered, true);
}

}  // namespace lumeofs::client
