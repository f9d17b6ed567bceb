// SPDX-License-Identifier: Apache-2.0
// FileFinder: names the files and snapshots that use some chunks, for a report of damage.
//
// A chunk's row knows only its owner. Clones and snapshots are found by a walk through all pieces,
// one page per task, so a large volume has their names only in a later report. The rest between two
// walks is 20 times as long as the walk. single-thread: the metad loop.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "metad/jobs/base/paths.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

// "": it no longer exists.
std::string version_name(StateMachine& state, const FileVersion& file, Paths& paths);

class FileFinder {
public:
    static constexpr size_t kNamed = 20;
    enum Scope : uint8_t { owner_if_known, all_users };

    FileFinder(Leader& leader, Scope scope) : leader_(leader), scope_(scope), next_(leader.loop) {}

    // At most kNamed, live files first. Only the first chunks are looked up.
    std::vector<std::string> names(const std::set<ChunkId>& chunks, Paths& paths);

private:
    void add_with_successors(const ChunkRow& row, std::set<ChunkId>* chunks);
    void walk_on();

    struct Search {
        std::set<ChunkId> chunks;
        std::set<FileVersion> files;
    };

    Leader& leader_;
    const Scope scope_;
    Timer next_;
    Lifetime lifetime_;
    PieceWalk walk_{PieceWalk::ended};
    Search running_, last_;
    Nanos began_ = 0, rests_until_ = 0;
};

struct DamagedFiles {
    explicit DamagedFiles(Leader& leader)
        : lost(leader, FileFinder::all_users),
          corrupt(leader, FileFinder::all_users),
          missing(leader, FileFinder::owner_if_known) {}

    FileFinder lost, corrupt, missing;
};

}  // namespace lumeofs::metad
