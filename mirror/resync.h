// SPDX-License-Identifier: Apache-2.0
// Resync: the difference between two sites that have no cut in common.
//
// Both sites list all their rows, as the difference from the empty volume. The source's pages are
// staged with little change, so that only blocks that differ are copied. Further pages then remove
// the rows that only the target has. The keys of the target's rows are kept in memory. Pure.
#pragma once

#include <map>
#include <set>

#include "common/wire/mirror.h"

namespace lumeofs::mirror {

class Resync {
public:
    // First all pages of the target, then all of the source.
    void add_target(const wire::MirrorPageT& page);
    void add_source(const wire::MirrorPageT& page);

    // Makes a page of the source fit the target. It is never the last one.
    void adapt(wire::MirrorPageT& page) const;
    // The last page has no `rest`. They may be staged twice, and no page is adapted afterwards.
    wire::MirrorPageT next_removals();

private:
    struct Inode {
        uint32_t mode = 0;
        bool has_data = false;
    };
    using Name =
        std::tuple<uint64_t, uint64_t, std::string, uint64_t>;  // parent, cookie, name, ino

    std::map<uint64_t, Inode> inodes_;
    // The values say whether the source has the row too.
    std::map<Name, bool> names_;
    std::map<std::pair<uint64_t, uint32_t>, bool> pieces_;
    std::set<uint64_t> surplus_inodes_;
    std::set<std::pair<uint64_t, std::string>> surplus_xattrs_;
};

}  // namespace lumeofs::mirror
