// SPDX-License-Identifier: Apache-2.0
// KeptListings: the names of directories in the leader's order, each for one version of its own.
//
// Every change of a name raises the version of its directory, also in the name log. So a listing is
// true if the directory is known to have that version now, and needs no lease of its own. The
// cookies are the leader's: a listing that began here may go on there.
// single-thread: the loop.
#pragma once

#include <optional>
#include <unordered_map>
#include <vector>

#include "client/base/types.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

// A piece of a listing, without the dots. Attributes are there if the leader has just told them.
struct ListedNames {
    InodeId parent;
    std::vector<DirEntry> entries;
    bool at_end = false;
    uint64_t last_cookie = 0;  // the highest that the directory has assigned; 0: unknown
};

class KeptListings {
public:
    // `page` follows the cookie, and has the attributes of the directory as the leader has them.
    void keep(const wire::MetaReplyT& page, uint64_t cookie);
    // Some of the names behind the cookie; nullopt: they are not known.
    std::optional<ListedNames> behind(const Attr& dir, uint64_t cookie) const;
    void clear();

private:
    struct Kept {
        uint64_t version = 0;
        ListedNames names;  // from the first one on
    };

    std::unordered_map<InodeId, Kept> directories_;
    size_t size_ = 0;  // directories and names
};

}  // namespace lumeofs::client
