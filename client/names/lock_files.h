// SPDX-License-Identifier: Apache-2.0
// LockFiles: decides which exclusive creations must reach the leader before they are acknowledged.
//
//   N13  Two clients never both succeed in creating one lock file, even if one of them is cut off.
//
// A logged creation excludes nobody once the directory's lease is lost. But tar, cp and git create
// every file exclusively, and a commit for each would end write-back. So an exclusive creation
// counts as a lock unless its thread is creating one new name after another. A name such as
// `index.lock` counts in any case. single-thread: the loop.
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
    bool is_lock(const wire::MutationOpUnion& op, int32_t thread, Nanos now);

private:
    struct Series {
        Nanos last = 0;
        std::deque<std::pair<InodeId, std::string>> names;  // the latest, all different
    };

    std::map<int32_t, Series> by_thread_;
};

}  // namespace lumeofs::client
