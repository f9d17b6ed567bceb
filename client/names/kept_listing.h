// SPDX-License-Identifier: Apache-2.0
// KeptListing: the names of one version of a directory, in the leader's order from the first on.
//
// Every change of a name raises the version of its directory, also in the name log. So a listing is
// true if the directory is known to have that version now. The cookies are the leader's: a listing
// that began here may go on there.
//
// A complete listing follows this mount's own changes, one version at a time, and assigns cookies
// as apply does: a replaced entry keeps its own, a rename within the directory keeps that of the
// old name, and any other new name gets the next one.
//
// It also catches up with the additions of other mounts. An addition raises the directory's version
// and its last cookie by one, and any other change only the version. If both have risen by the
// number of entries behind the old last cookie, nothing else has happened. A whiteout takes a
// cookie too, but repeats a name. A mirror changes many names in one version, so the leader of a
// site with a mirror does not set MetaReply.cacheable.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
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

// The heap memory of a copy of the name.
inline size_t name_heap_bytes(const std::string& name) {
    return name.size() < 16 ? 0 : name.size() + 16;
}

class KeptListing {
public:
    using Filter = std::function<bool(InodeId)>;

    // `page` follows the cookie, and has the attributes of the directory as the leader has them.
    void keep(const wire::MetaReplyT& page, uint64_t cookie);
    bool is_current(const Attr& dir) const;

    struct Edit {
        std::string_view removed, added;  // either or both may be empty
        InodeId ino;                      // of `added`
        uint32_t mode = 0;
        bool is_logged = false;
    };
    // The directory has reached `version` by this edit. The listing stays outdated unless it is
    // complete and of the version before.
    void follow(const Edit& edit, uint64_t version, InodeId parent);
    // Such cookies are certain only after their commit: a replay may assign others.
    bool has_logged_cookies() const { return has_logged_cookies_; }

    // It is complete and long, and has only what the leader has committed.
    bool may_catch_up() const;
    uint64_t last_cookie() const { return last_cookie_; }
    // `page` follows last_cookie(). False: there were other changes, and the listing is useless.
    bool catch_up(const wire::MetaReplyT& page);

    // Some of the names behind the cookie, up to the first that fails the filter; nullopt: none.
    std::optional<ListedNames> behind(uint64_t cookie, const Filter& filter) const;
    // Advances the cookie over the entries that pass the filter; nullopt: to the directory's end.
    std::optional<uint64_t> skip(uint64_t cookie, const Filter& filter) const;
    InodeId subdirectory_after(InodeId previous) const;  // 0 is before the first and after the last
    size_t heap_bytes() const;

private:
    struct Name {
        std::string name;
        InodeId ino;  // 0: removed
        uint64_t cookie = 0;
        uint8_t type = 0;
    };

    void append(const wire::DirEntryT& entry);
    Name* find(std::string_view name);  // or null
    void set_name(Name& entry, std::string_view name);
    void remove(Name& entry);

    std::optional<uint64_t> version_;
    InodeId parent_;
    uint64_t last_cookie_ = 0;
    bool at_end_ = false;
    bool has_logged_cookies_ = false;
    bool has_logged_edits_ = false;
    std::vector<Name> names_;
    size_t removed_ = 0;  // among them
    // Positions in `names_` by the hash of the name. It is empty until find() needs it.
    std::unordered_multimap<size_t, size_t> index_;
    size_t name_bytes_ = 0;
    std::map<InodeId, InodeId> next_subdirectory_;
    InodeId last_subdirectory_;
};

}  // namespace lumeofs::client
