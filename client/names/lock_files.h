// SPDX-License-Identifier: Apache-2.0
// LockFiles: decides which exclusive creations must reach the leader before they are acknowledged.
//
//   N13  Outside a series, an exclusive creation succeeds on one client only, even in a partition.
//
// A logged creation excludes nobody once the directory's lease is lost. But tar, cp and git create
// every file exclusively, and a commit for each would end write-back. So an exclusive creation
// counts as a lock unless it continues a *series* of new names: of one thread, or of one user in
// one directory. A name such as `index.lock` never does. single-thread: the loop.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <utility>

#include "client/base/types.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

class LockFiles {
public:
    // Call once for each operation.
    bool is_lock(const wire::MutationOpUnion& op, const Caller& caller, Nanos now);
    // A lock took this long. The wait is no pause of its series.
    void confirmed(Nanos wait) { waited_ = wait; }

private:
    struct Series {
        Nanos last = 0;
        std::deque<std::pair<InodeId, std::string>> names;  // the latest, all different
    };

    bool continues(Series& series, const std::pair<InodeId, std::string>& name, Nanos now) const;

    std::map<int32_t, Series> by_thread_;
    std::map<std::pair<InodeId, uint32_t>, Series> by_directory_;  // and user
    Nanos waited_ = 0;
};

}  // namespace lumeofs::client
