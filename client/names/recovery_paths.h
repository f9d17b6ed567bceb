// SPDX-License-Identifier: Apache-2.0
// RecoveryPaths: finds the name under which a conflicting file is saved, and creates its parents.
//
// The name is the file's original path below its writer's recovery directory
// (common/wire/recovery.h). A component that is taken gets the suffix ~1, ~2 and so on.
// All requests go ahead of the name log.
// single-thread: the loop.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "client/names/known_names.h"

namespace lumeofs::client {

class RecoveryPaths {
public:
    RecoveryPaths(MetaClient& meta, KnownNames& names) : meta_(meta), names_(names) {}

    // Keeps the cached paths of these inodes, in case the leader no longer knows them later.
    void remember(const std::vector<InodeId>& inodes) { names_.cache().locate(inodes, &known_); }
    void remember(InodeId ino, const Location& location) { known_[ino] = location; }
    void forget() { known_.clear(); }
    InodeId root() const;

    // An `origin` without a name stands for the inode `origin.parent` itself.
    void prepare(const Caller& owner, const Location& origin, Done<Location> done);
    // The original path, from the root of the volume or export.
    void describe(const Location& origin, const std::function<void(std::string)>& done);

private:
    struct Walk {
        Caller owner;
        std::deque<std::string> path;
        Done<Location> done;
    };
    using WalkPtr = std::shared_ptr<Walk>;

    void ascend(const WalkPtr& walk, InodeId ino, const Task& then);
    void make_directory(const WalkPtr& walk, InodeId parent, int attempt);
    void find_free_name(const WalkPtr& walk, InodeId parent, int attempt);

    MetaClient& meta_;
    KnownNames& names_;
    std::map<InodeId, Location> known_;
};

}  // namespace lumeofs::client
