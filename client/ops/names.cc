// SPDX-License-Identifier: Apache-2.0
#include "client/ops/names.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "client/rpc/convert.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr int kMaxLinksFollowed = 40;
constexpr std::string_view kControlName = ".lumeofs";
constexpr int kPathsSkipped = 32;
constexpr uint64_t kDotCookies = 2;         // "." and ".." stand before the leader's cookies
constexpr uint32_t kEntryBytes = 24;        // struct fuse_dirent
constexpr uint32_t kPlusBytes = 152;        // struct fuse_direntplus
constexpr uint32_t kPageBytes = 64 * 1024;  // one request of plain entries

uint64_t entry_bytes(const DirEntry& entry, bool plus) {
    return ((plus ? kPlusBytes : kEntryBytes) + entry.name.size() + 7) / 8 * 8;
}

// Moves entries from the listing to `page` while they fit; at least one.
void fill_page(Listing& listing, bool plus, uint64_t max_bytes, DirPage* page) {
    std::deque<DirEntry>& from = listing.entries;
    uint64_t used = 0;
    for (const DirEntry& entry : page->entries) used += entry_bytes(entry, plus);
    while (!from.empty()) {
        used += entry_bytes(from.front(), plus);
        if (used > max_bytes && !page->entries.empty()) break;
        page->entries.push_back(std::move(from.front()));
        from.pop_front();
    }
    page->at_end = from.empty() && listing.at_end;
    listing.next_cookie = page->entries.empty() ? 0 : page->entries.back().cookie;
}

// Entries created after the listing began are left out, so that it ends (N12).
void refill(Listing& listing, ListedNames names) {
    if (listing.end_cookie == 0 && names.last_cookie != 0 && !planted_bug("client.listing_endless"))
        listing.end_cookie = names.last_cookie + kDotCookies;
    listing.at_end = names.at_end;
    listing.entries.clear();
    for (DirEntry& entry : names.entries) {
        entry.cookie += kDotCookies;
        if (listing.end_cookie != 0 && entry.cookie > listing.end_cookie) {
            listing.at_end = true;
            break;
        }
        listing.entries.push_back(std::move(entry));
    }
}

// The directory or one of the next `count` entries has just left the cache.
bool was_evicted(NameCache& cache, InodeId dir, const Listing& listing, ptrdiff_t count) {
    const auto is_gone = [&cache](InodeId ino) {
        return !cache.has(ino) && cache.grants().surplus().contains(ino);
    };
    const auto first = listing.entries.begin();
    const auto end = first + std::min(count, std::ssize(listing.entries));
    return is_gone(dir) || std::ranges::any_of(first, end, is_gone, &DirEntry::ino);
}

DirEntry dot(InodeId ino, const char* name, uint64_t cookie) {
    DirEntry entry;
    entry.name = name;
    entry.ino = ino;
    entry.type = S_IFDIR >> 12;
    entry.cookie = cookie;
    return entry;
}

// The rest of `path` after the names of `top`.
std::optional<std::string> path_below(std::string_view top, std::string_view path) {
    const auto next_name = [](std::string_view& rest) {
        rest.remove_prefix(std::min(rest.find_first_not_of('/'), rest.size()));
        const std::string_view name = rest.substr(0, rest.find('/'));
        rest.remove_prefix(name.size());
        return name;
    };
    for (std::string_view name; !(name = next_name(top)).empty();) {
        if (name != next_name(path)) return std::nullopt;
    }
    return std::string(path);
}

}  // namespace

// The export is known only when the first answer comes.
void Names::start(const std::string& subdir, StatusDone done) {
    resolve({}, root_, subdir, true, 0, [=, this](const Result<Attr>& attr) {
        const wire::ExportT* exported = meta_.exported();
        InodeId top = exported ? InodeId{exported->root} : root_;
        if (exported && exported->snapshot != 0) {
            top = meta_.views.number({exported->snapshot, top, {}});
            if (top == root_ && attr.code() == Errc::stale)
                return done(Status(Errc::noent, "the snapshot of " + exported->of + " is deleted"));
        }
        if (exported && top != root_ && attr.code() == Errc::stale) {
            root_ = top;
            const auto inside =
                options_.subdir_is_in_export ? subdir : path_below(exported->path, subdir);
            if (inside) return start(*inside, done);
            const std::string& path = exported->path;
            return done(
                Status(Errc::acces,
                       fmt::format("{} gives access to {}: mount HOST:{} or a directory under it",
                                   exported->of,
                                   path,
                                   path)));
        }
        if (!attr.is_ok()) return done(attr.status());
        if (!S_ISDIR(attr->mode)) return done(Status(Errc::notdir));
        set_root(attr->ino);
        done(ok_status());
    });
}

void Names::set_root(InodeId root) {
    root_ = root;
    meta_.views.set_root(root_);
    if (root_ != kRootInode) known_.keep_places();
}

std::optional<Attr> Names::known(const Caller& caller, InodeId parent, const std::string& name) {
    if (!known_.counts(caller) || name == "." || name == "..") return std::nullopt;
    const InodeId child = known_.child(parent, name).value_or(InodeId{});
    const auto attr = child ? attributes_.known(caller, child) : std::nullopt;
    if (!attr) return std::nullopt;
    prefetch_.on_hit(caller, parent);
    return attributes_.lent(caller, *attr, parent, name);
}

std::optional<Attr> Names::passable(const Caller& caller, InodeId parent, const std::string& name) {
    if (name == "." || name == "..") return std::nullopt;
    const InodeId child = known_.child(parent, name).value_or(InodeId{});
    const auto attr = child ? attributes_.permissions(caller, child) : std::nullopt;
    return attr ? std::optional(attributes_.lent(caller, *attr, parent, name)) : std::nullopt;
}

InodeId Names::way_into_view(InodeId parent, const std::string& name) {
    if (name == options_.snapdir && !ViewNumbers::is_view(parent))
        return meta_.views.number({wire::kSnapshotsView, parent, parent});
    if (name != kControlName || parent != root_) return {};
    const InodeId top{root_ == kRootInode ? wire::Control::kTop : wire::Control::kTopWithoutTrash};
    return meta_.views.number({wire::kControlView, top, kRootInode});
}

// An entry that has the name of a view hides it.
void Names::lookup(const Caller& caller, InodeId parent, const std::string& name, Done<Attr> done) {
    if (const InodeId view = way_into_view(parent, name)) {
        done = [=, this, done = std::move(done)](const Result<Attr>& entry) {
            entry.code() == Errc::noent ? attributes_.getattr(caller, view, done) : done(entry);
        };
    }
    if (!prefetch_.is_fetching(parent) || known_.child(parent, name) == InodeId{})
        return find(caller, parent, name, std::move(done));
    prefetch_.after_fetch(parent, [=, this] { find(caller, parent, name, done); });
}

void Names::find(const Caller& caller, InodeId parent, const std::string& name, Done<Attr> done) {
    const auto child = known_.counts(caller) ? known_.child(parent, name) : std::nullopt;
    if (child && !*child) return done(Errc::noent);
    if (child && (inodes_.find(*child) || known_.attr(*child))) {
        return attributes_.getattr(caller, *child, [=, this](const Result<Attr>& attr) {
            if (!attr.is_ok()) return done(attr.status());
            done(attributes_.lent(caller, *attr, parent, name));
        });
    }
    known_.lookup(caller, parent, name, [=, this](const MetaAnswer& answer) {
        const InodeId ino{answer.reply.attr ? answer.reply.attr->ino : 0};
        using Miss = ListingPrefetch::Miss;
        if (answer.status.code() == Errc::noent) {
            prefetch_.on_miss(caller, parent, Miss::absent_name);
        } else if (known_.cache().has_attr(ino)) {
            const bool is_listed = child && known_.cache().listing(parent);
            prefetch_.on_miss(
                caller, parent, is_listed ? Miss::only_attributes : Miss::existing_name, ino);
        }
        const InodePtr inode = answer.status.is_ok() ? inodes_.find(ino) : nullptr;
        // Our last commit is under way: only after it do we know how large the file is.
        if (inode && inode->lease.releasing()) return attributes_.getattr(caller, ino, done);
        done(attributes_.answered(caller, answer, parent, name));
    });
}

// The parent is never taken from the cache, which knows names that can be listed.
void Names::lookup_dots(const Caller& caller, InodeId ino, bool parent, Done<Attr> done) {
    if (ino == root_) return attributes_.getattr(caller, ino, std::move(done));
    check_inside(caller, ino, [=, this, done = std::move(done)](const Status& inside) {
        if (!inside.is_ok())
            return done(inside.code() == Errc::noent ? Status(Errc::stale) : inside);
        if (!parent) return attributes_.getattr(caller, ino, done);
        wire::LookupT op;
        op.parent = ino.value;
        op.name = "..";
        meta_.query(caller, std::move(op), [=, this](const MetaAnswer& answer) {
            const Result<Attr> attr = attr_of(answer);
            if (!attr.is_ok()) return done(attr.status());
            done(inodes_.overlaid(*attr));
        });
    });
}

// The kernel may name any inode that it ever had, and a handle any of the cluster.
bool Names::is_inside(InodeId ino) const {
    if (root_ == kRootInode || ino == root_ || ViewNumbers::is_view(ino)) return true;
    const InodePtr inode = inodes_.find(ino);
    return (inode && inode->opens.handles() > 0) || known_.leads(root_, ino);
}

void Names::check_inside(const Caller& caller, InodeId ino, StatusDone done) {
    if (is_inside(ino)) return done(ok_status());
    path_of(caller, ino, [=, this, done = std::move(done)](const Result<std::string>& path) {
        if (path.is_ok()) learn_path(ino, *path);
        done(path.status());
    });
}

void Names::path_of(const Caller& caller, InodeId ino, Done<std::string> done) {
    wire::GetPathT op;
    op.ino = ino.value;
    op.below = root_.value;
    meta_.query(caller, op, [done = std::move(done)](const MetaAnswer& found) {
        if (!found.status.is_ok()) return done(found.status);
        done(std::string(found.reply.data.begin(), found.reply.data.end()));
    });
}

// Nobody waits for this. It takes the leases under which the next request needs no question. Busy
// directories give none, and then it is not tried each time.
void Names::learn_path(InodeId ino, const std::string& path) {
    if (path.empty() || learning_path_) return;
    if (paths_to_skip_ > 0) return void(--paths_to_skip_);
    learning_path_ = true;
    resolve({}, root_, path, false, 0, [=, this](const Result<Attr>&) {
        learning_path_ = false;
        if (!is_inside(ino)) paths_to_skip_ = kPathsSkipped;
    });
}

void Names::make(const Caller& caller, wire::MakeT op, Done<Attr> done) {
    op.exclusive = true;
    changes_.carry_out(caller,
                       op,
                       [this, caller, parent = InodeId{op.parent}, name = op.name, done](
                           const MetaAnswer& answer) {
                           done(attributes_.answered(caller, answer, parent, name));
                       });
}

void Names::readlink(const Caller& caller, InodeId ino, Done<std::string> done) {
    if (const std::string* target = known_.cache().link_target(ino);
        target && known_.counts(caller))
        return done(*target);
    wire::ReadLinkT op;
    op.ino = ino.value;
    meta_.query(caller, op, [this, ino, done = std::move(done)](const MetaAnswer& answer) {
        if (!answer.status.is_ok()) return done(answer.status);
        known_.cache().keep_link_target(ino, as_text(answer.reply.data));
        done(std::string(answer.reply.data.begin(), answer.reply.data.end()));
    });
}

void Names::link(const Caller& caller, wire::LinkT op, Done<Attr> done) {
    changes_.carry_out(caller,
                       op,
                       [this, caller, parent = InodeId{op.new_parent}, name = op.new_name, done](
                           const MetaAnswer& answer) {
                           done(attributes_.answered(caller, answer, parent, name));
                       });
}

void Names::end_linger(uint64_t parent, const std::string& name) {
    const auto child = known_.child(InodeId{parent}, name);
    // From memory it is rather left as an orphan: that costs no message.
    if (child && *child && !known_.cache().is_alone(*child)) files_.end_linger(*child);
}

void Names::unlink(const Caller& caller, wire::UnlinkT op, StatusDone done) {
    end_linger(op.parent, op.name);
    changes_.carry_out(
        caller, std::move(op), [this, done = std::move(done)](const MetaAnswer& answer) {
            if (answer.status.is_ok()) inodes_.learn(answer.reply);
            done(answer.status);
        });
}

void Names::rename(const Caller& caller, wire::RenameT op, StatusDone done) {
    // A user could hide the snapshots of his directory from root, whose mkdir would take none.
    if (caller.uid != 0 && way_into_view(InodeId{op.new_parent}, op.new_name))
        return done(Status(Errc::perm));
    end_linger(op.new_parent, op.new_name);
    changes_.carry_out(
        caller, std::move(op), [this, done = std::move(done)](const MetaAnswer& answer) {
            if (answer.status.is_ok()) inodes_.learn(answer.reply);
            // The answer to a repeat does not name the replaced file, which may be open here.
            if (!answer.logged && answer.reply.changed.empty()) inodes_.doubt_all();
            done(answer.status);
        });
}

void Names::change_entry(const Caller& caller, wire::ChangeEntryT op, Done<Attr> done) {
    const bool adds_name = op.action < wire::EntryAction::unlink;
    if (adds_name && caller.uid != 0 && way_into_view(InodeId{op.parent}, op.name))
        return done(Errc::perm);  // as in rename()
    changes_.carry_out(
        caller, std::move(op), [this, done = std::move(done)](const MetaAnswer& answer) {
            if (!answer.status.is_ok()) return done(answer.status);
            for (const auto& attr : answer.reply.changed) {
                if (attr->nlink == 0) files_.end_linger(InodeId{attr->ino});
            }
            inodes_.learn(answer.reply);
            if (answer.reply.changed.empty()) inodes_.doubt_all();  // as in rename()
            done(attr_of(answer));
        });
}

// --- directories

HandleId Names::opendir(InodeId ino) {
    auto dir = std::make_shared<Handle>();
    dir->listing.emplace();
    dir->ino = ino;
    return inodes_.open_handle(dir);
}

void Names::releasedir(HandleId id) {
    const HandlePtr dir = inodes_.handle(id);
    if (dir && dir->is_dir()) inodes_.close_handle(id);
}

void Names::readdir(const Caller& caller,
                    const HandlePtr& dir,
                    uint64_t cookie,
                    uint32_t max_bytes,
                    bool plus,
                    Done<DirPage> done) {
    if (cookie == 0) prefetch_.on_listing(caller, dir->ino, true);
    if (const uint64_t position = cookie == 0 ? known_.listing_awaits(dir->ino) : 0) {
        known_.log().when_answered(position, [=, this](const Status&) {
            read_page(caller, dir, cookie, max_bytes, plus, done);
        });
        return known_.log().hurry(position);
    }
    if (!prefetch_.is_fetching(dir->ino) || !dir->listing->entries.empty())
        return read_page(caller, dir, cookie, max_bytes, plus, std::move(done));
    prefetch_.after_fetch(dir->ino,
                          [=, this] { read_page(caller, dir, cookie, max_bytes, plus, done); });
}

// Attributes must not be older than the request that they answer. Those of entries that were kept
// are looked up in the cache when their turn comes, and an entry may go without.
void Names::read_page(const Caller& caller,
                      const HandlePtr& dir,
                      uint64_t cookie,
                      uint32_t max_bytes,
                      bool plus,
                      Done<DirPage> done) {
    Listing& listing = *dir->listing;
    DirPage page;
    if (cookie < 1) page.entries.push_back(dot(dir->ino, ".", 1));
    if (cookie == 0 || cookie > listing.end_cookie) listing.end_cookie = 0;
    const bool follows = cookie >= kDotCookies && listing.next_cookie == cookie;
    if (follows && listing.entries.empty() && listing.at_end) {
        // Said once: who asks again wants to know what was added since.
        listing.at_end = false;
        listing.end_cookie = 0;
        page.at_end = true;
        return done(std::move(page));
    }
    auto answer = [=, this](bool fresh, DirPage& filled) {
        fill_page(*dir->listing, plus, max_bytes, &filled);
        if (filled.entries.empty()) dir->listing->end_cookie = 0;
        for (DirEntry& entry : filled.entries) {
            if (entry.cookie <= kDotCookies) continue;
            std::optional<Attr>& attr = entry.attr;
            if (!fresh) attr = plus ? attributes_.known(caller, entry.ino) : std::nullopt;
            if (attr) attr = attributes_.lent(caller, *attr, dir->ino, entry.name);
        }
        done(std::move(filled));
    };
    // After one page that it cannot cache, the kernel stops asking for attributes.
    if (plus && was_evicted(known_.cache(), dir->ino, listing, max_bytes / kPlusBytes)) {
        listing.entries.clear();
        listing.at_end = false;
    }
    if (follows && !listing.entries.empty() && (!plus || listing.kept)) return answer(false, page);
    wire::ReadDirT op;
    op.ino = dir->ino.value;
    op.cookie = cookie < kDotCookies ? 0 : cookie - kDotCookies;
    op.max_bytes = max_bytes;
    op.plus = plus;
    auto take = [=, this](ListedNames names, bool fresh) mutable {
        if (cookie < kDotCookies)  // of the mount's root nothing outside is shown
            page.entries.push_back(dot(dir->ino == root_ ? root_ : names.parent, "..", 2));
        refill(*dir->listing, std::move(names));
        answer(fresh, page);
    };
    if (std::optional<ListedNames> names = known_.listed(caller, op)) {
        listing.kept = true;
        return take(std::move(*names), false);
    }
    const auto caught_up = [=, this](std::optional<ListedNames> names) mutable {
        if (!names) return read_page(caller, dir, cookie, max_bytes, plus, done);
        dir->listing->kept = true;
        take(std::move(*names), false);
    };
    if (known_.list_additions(caller, op, caught_up)) return;
    const uint32_t page_bytes = plus && !listing.kept ? 1 : kPageBytes;
    op.max_bytes = std::clamp(max_bytes, page_bytes, kMaxReaddirBytes);
    known_.list(caller, op, [=, this](const MetaAnswer& got) mutable {
        if (!got.status.is_ok()) return done(got.status);
        dir->listing->kept = !got.reply.kept.empty();
        if (cookie == 0) prefetch_.on_listing(caller, dir->ino, false);
        take(names_of(got.reply, dir->ino), true);
    });
}

ListedNames Names::names_of(const wire::MetaReplyT& page, InodeId dir) const {
    ListedNames names{page.attr ? InodeId{page.attr->parent} : dir, {}, page.at_end, page.changes};
    for (const auto& from : page.entries) {
        DirEntry entry{from->name, InodeId{from->ino}, from->type, from->cookie, {}};
        const InodePtr inode = inodes_.find(entry.ino);
        if (from->attr && !(inode && inode->lease.releasing()))
            entry.attr = inodes_.overlaid(to_attr(*from->attr));
        names.entries.push_back(std::move(entry));
    }
    return names;
}

// --- paths

void Names::resolve(
    const Caller& caller, InodeId from, std::string path, bool follow, int links, Done<Attr> done) {
    const size_t start = path.find_first_not_of('/');
    if (start == std::string::npos) return attributes_.getattr(caller, from, std::move(done));
    const size_t end = std::min(path.find('/', start), path.size());
    const std::string name = path.substr(start, end - start);
    std::string rest = path.substr(end);
    if (name.size() > kMaxNameBytes) return done(Errc::nametoolong);
    lookup(caller, from, name, [=, this](const Result<Attr>& found) {
        if (!found.is_ok()) return done(found.status());
        const bool last = rest.find_first_not_of('/') == std::string::npos;
        if (S_ISLNK(found->mode) && (!last || follow)) {
            if (links >= kMaxLinksFollowed) return done(Errc::loop);
            return readlink(caller, found->ino, [=, this](const Result<std::string>& target) {
                if (!target.is_ok()) return done(target.status());
                const bool absolute = !target->empty() && target->front() == '/';
                resolve(caller, absolute ? root_ : from, *target + rest, follow, links + 1, done);
            });
        }
        if (last && rest.empty()) return done(*found);
        if (!S_ISDIR(found->mode)) return done(Errc::notdir);
        resolve(caller, found->ino, rest, follow, links, done);
    });
}

}  // namespace lumeofs::client
