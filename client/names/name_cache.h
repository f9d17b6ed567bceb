// SPDX-License-Identifier: Apache-2.0
// NameCache: attributes and names that this client may keep, under read leases.
//
// An entry exists only while the leader counts us as a reader of its inode: a reply lists what may
// be kept (read_grants.h), a recall takes it away. Any entry may be evicted at any time.
// While a change of our own is under way nothing is said of what it touches: another client may
// have seen the new state already, and nobody may see the old one after that (I7).
// Of a directory that we write it is ahead of the leader: it has the changes of the name log. So an
// answer never changes a name that is known. When it forgets the directory, we write it no more.
// Entries of snapshots and of `.snap` share the permission leases that their answers have listed,
// and all of them end with any of those (N21).
// The owner asks only while its lease time runs.
// NameCache is large on purpose: all that a lease covers is in one entry, and ends with it.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/base/types.h"
#include "client/names/eviction_order.h"
#include "client/names/kept_listing.h"
#include "client/names/read_grants.h"
#include "client/rpc/meta_client.h"
#include "common/wire/footprint.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

struct ViewFile;  // client/ops/view_files.h

// The changes of one of our operations, as far as they are known before it is carried out.
struct NameChange {
    using After = wire::Footprint::After;
    struct Name {
        InodeId parent;
        std::string name;
        After after;
    };
    uint64_t epoch = 0;
    std::vector<InodeId> inodes;
    std::vector<Name> names;
    bool makes_directory = false;
    bool renames = false;
    bool removes_blindly = false;
    bool changes_other_names = false;  // in `inodes`
    // A rename that surely moves its first name to its second, if they still mean these at the end.
    struct Move {
        InodeId from, to;
    };
    std::optional<Move> move;
    std::map<InodeId, uint64_t> listed;  // versions of the listings that can follow it
};

class NameCache {
public:
    using Filter = std::function<bool(InodeId)>;

    ReadGrants& grants() { return grants_; }
    uint64_t epoch() const { return grants_.epoch(); }
    void clear();

    // nullopt: not known.
    std::optional<Attr> attr(InodeId ino) const;
    Attr* kept_attr(InodeId ino);  // or null; to set the atime
    // nullopt: not known; InodeId{}: there is no such name.
    std::optional<InodeId> child(InodeId parent, const std::string& name) const;
    const std::string* link_target(InodeId ino) const;  // or null
    const KeptListing* listing(InodeId dir) const;      // null unless it is current
    // The cookie after which names may be unknown; nullopt: all are known.
    std::optional<uint64_t> unlisted_from(InodeId dir) const;
    InodeId listed_parent(InodeId dir) const;  // from its attributes; 0: not known
    bool has_attr(InodeId ino) const;          // unlike attr(), this does not count as a use

    bool has(InodeId ino) const { return inodes_.contains(ino); }  // and so its read lease
    bool is_changing(InodeId ino) const { return changing_.contains(ino); }
    bool has_changing_names(InodeId dir) const;

    // --- snapshots
    // `count` hears of each reference to the number of a view that begins (1) or ends (-1).
    void on_view_reference(std::function<void(InodeId, int64_t)> count) {
        on_view_reference_ = std::move(count);
    }
    bool covers_views(InodeId lease) const { return view_leases_.contains(lease); }
    const ViewFile* view_file(InodeId ino) const;  // or null
    // It is kept only if the attributes are.
    void keep_view_file(InodeId ino, std::shared_ptr<const ViewFile> file, size_t bytes);

    // --- under write leases of directories (metad/sessions/directory_leases.h)
    bool writes(InodeId dir) const;      // and may change it from memory now
    bool is_written(InodeId dir) const;  // whatever else goes on there
    InodeId cover(InodeId ino) const;    // the directory under which it may be changed so; 0: none
    InodeId leased_under(InodeId ino) const;  // the same, whatever else goes on there
    bool is_alone(InodeId ino) const;         // it may also be moved and removed
    bool is_empty(InodeId dir) const;
    bool has_room_for(const wire::SetXattrT& op) const;  // surely. Requires: it is known.
    // A page of a listing that came with the write lease. False: the directory is not written.
    bool learn_survey(const wire::MetaReplyT& page, uint64_t epoch, InodeId dir, bool first);
    void stop_writing(InodeId dir);
    void show_elsewhere(InodeId dir) { inodes_.at(dir).seen_elsewhere = true; }  // it is written
    // For a change from memory. Requires: all these inodes are known.
    void add_made(const Attr& attr, InodeId parent);
    std::unique_ptr<wire::AttrT> wire_attr(InodeId ino) const;
    void follow(const wire::MutationOpUnion& op, InodeId subject, InodeId victim);
    void update(const wire::AttrT& attr);  // if it is known: the outcome of a write-back in the log

    // Adds the known names of these inodes and their ancestors. Scans the whole cache.
    void locate(const std::vector<InodeId>& inodes, std::map<InodeId, Location>* found) const;
    // From now on the names of an inode are found from the inode too. Those kept so far are not.
    void keep_places() { places_.emplace(); }
    // Known names lead from `top` to `ino`. Requires: keep_places().
    bool leads(InodeId top, InodeId ino) const;

    // A query of `epoch` was answered; what the reply says may be kept as far as it lists it.
    void learn(const wire::MetaReplyT& reply, uint64_t epoch);
    void learn_name(const wire::MetaReplyT& reply,
                    uint64_t epoch,
                    InodeId parent,
                    const std::string& name,
                    InodeId child);
    void learn_listing(const wire::MetaReplyT& reply, uint64_t epoch, InodeId dir, bool names);
    // After learn_listing() of its names. Requires: the name log has nothing of the directory.
    void learn_order(const wire::MetaReplyT& page, uint64_t cookie);
    void keep_link_target(InodeId ino, std::string_view target);  // it never changes

    // The listing that a directory had at its last recall, or null. It may catch up.
    const KeptListing* recalled_listing(InodeId dir) const;
    // `page` follows its last cookie. The result has names behind `cookie`, as of that answer.
    // Without one, the listing is dropped. With `may_keep`, a lease makes it the current one again.
    std::optional<ListedNames> catch_up(InodeId dir,
                                        const wire::MetaReplyT& page,
                                        uint64_t cookie,
                                        bool may_keep);

    // Around each mutation of ours.
    NameChange begin(const wire::MutationOpUnion& op);
    void end(NameChange change, const MetaAnswer& answer);

    // The leader takes the read lease back.
    void recall(InodeId ino, uint64_t last_grant);
    void forget(InodeId ino);

    size_t entries() const { return inodes_.size() + names_; }
    size_t leases() const { return inodes_.size(); }

    // --- eviction; the leases become surplus
    uint64_t bytes() const { return bytes_; }
    void on_resize(std::function<void(uint64_t bytes)> tell) { on_resize_ = std::move(tell); }
    void set_time(Nanos now) { order_.set_time(now); }
    void shrink_to(uint64_t most_bytes, size_t most_leases, const Filter& is_busy);
    void evict_unused(Nanos time, const Filter& is_busy);
    void evict(InodeId ino);                                  // requires has()
    std::vector<InodeId> leased_files_in(InodeId dir) const;  // ascending; no directories

private:
    // Of a directory, a symbolic link or a file in a snapshot.
    struct Contents {
        std::unordered_map<std::string, InodeId> names;
        size_t name_bytes = 0;
        uint64_t listed_to = 0;  // `names` has every entry up to this cookie
        KeptListing listing;
        std::string target;
        std::shared_ptr<const ViewFile> file;
        size_t file_bytes = 0;
    };
    struct Entry {
        std::optional<Attr> attr;
        InodeId parent;  // of a directory, with its attributes
        std::unique_ptr<Contents> stored;
        EvictionOrder::Position position;
        uint64_t charged_bytes = 0;
        bool complete = false;  // a directory that has no other names than these
        bool is_inline = false;
        uint64_t truncate_generation = 0;
        size_t xattr_room = 0;  // at least; it is known only of what we have made
        // Each time that we begin to write a directory has a number. A file is ours alone if it has
        // that of its cover. A directory is its own cover.
        uint64_t tenure = 0;
        InodeId cover;
        bool seen_elsewhere = false;  // a directory that other kernels may have

        const Contents& contents() const;
        Contents& edit();
    };

    struct Place {
        InodeId child, parent;
        std::string_view name;  // a key of Contents::names
        auto operator<=>(const Place&) const = default;
    };

    bool is_settled(const Place& place) const;  // no change of ours touches it
    InodeId parent_of(InodeId dir) const;       // 0: not known
    bool kept(const wire::MetaReplyT& reply, InodeId ino);
    void count_reference(InodeId ino, int64_t more);
    void forget_views();
    void keep_attr(const wire::AttrT& attr);
    void keep_name(InodeId parent, const std::string& name, InodeId child);
    void keep_if_unknown(InodeId parent, const std::string& name, InodeId child);
    void forget_name(InodeId parent, const std::string& name);
    void edit_listing(InodeId dir, const KeptListing::Edit& edit);
    void log_in_listings(const wire::MutationOpUnion& op, InodeId subject);
    void note_listings(const wire::MutationOpUnion& op, NameChange* change);
    void follow_in_listings(const NameChange& change, const wire::MetaReplyT& reply);
    void set_listing_aside(InodeId dir);
    KeptListing take_recalled_listing(InodeId dir);  // an empty one if there is none
    void set_cover(InodeId ino, InodeId dir);
    Entry& entry_of(InodeId ino);  // creates it
    void charge(Entry& entry);     // after its size has changed
    void set_bytes(uint64_t bytes);

    ReadGrants grants_;
    EvictionOrder order_;
    uint64_t bytes_ = 0;
    std::function<void(uint64_t)> on_resize_;
    InodeId dominant_;  // the last entry that took over half of the bytes
    std::unordered_map<InodeId, Entry> inodes_;
    std::set<InodeId> view_leases_;
    size_t view_entries_ = 0;
    std::function<void(InodeId, int64_t)> on_view_reference_;
    std::map<InodeId, KeptListing> recalled_listings_;  // a few; they count towards `bytes_`
    size_t names_ = 0;
    std::optional<std::set<Place>> places_;  // of all names that exist
    std::map<InodeId, int> changing_;        // changes of ours under way
    int renames_ = 0;                        // among them
    int blind_removals_ = 0;                 // of directories that we do not know by that name
    uint64_t last_tenure_ = 0;
    std::multiset<std::pair<InodeId, std::string>> changing_names_;
};

}  // namespace lumeofs::client
