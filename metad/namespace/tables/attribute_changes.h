// SPDX-License-Identifier: Apache-2.0
// AttributeChanges: the latest changes of permissions and extended attributes that this metad has
// applied. They reveal a change that was taken back, which a comparison of values misses (R2).
//
// The list is bounded and not replicated, so a missing entry proves nothing.
// single-thread: the metad loop.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "common/base/ids.h"

namespace lumeofs::metad {

class AttributeChanges {
public:
    static constexpr size_t kChangesMax = 16'384;

    // `xattr` is empty for the mode, owner and group. `version` is the inode's after the change.
    void add(InodeId ino, std::string_view xattr, SessionId session, uint64_t version) {
        if (changes_.size() == kChangesMax) changes_.pop_front();
        changes_.push_back({ino, std::string(xattr), session, version});
    }
    bool has_foreign(InodeId ino, std::string_view xattr, SessionId own, uint64_t seen) const {
        return std::ranges::any_of(changes_, [&](const Change& one) {
            return one.ino == ino && one.version > seen && one.session != own && one.xattr == xattr;
        });
    }

private:
    struct Change {
        InodeId ino;
        std::string xattr;
        SessionId session;
        uint64_t version;
    };

    std::deque<Change> changes_;
};

}  // namespace lumeofs::metad
