// SPDX-License-Identifier: Apache-2.0
// The work of the calls that take paths (work.h).
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>

#include "sdk/paths.h"
#include "sdk/work.h"

namespace lumeofs::sdk::work {
namespace {

using client::Attr;

static_assert(sizeof(lumeofs_attr) == 96 && sizeof(lumeofs_entry) == 352, "programs count on it");
static_assert(sizeof(lumeofs_entry::name) > kMaxNameBytes);

constexpr uint64_t kAfterDots = 2;     // the cookie of ".."
constexpr size_t kEntryBytes = 176;    // as readdirplus counts one with a usual name
constexpr size_t kEntriesMax = 1'024;  // of one page

Last last_of(int flags) { return (flags & LUMEOFS_NOFOLLOW) != 0 ? Last::kept : Last::followed; }

struct Listing {
    CallPtr call;
    InodeId directory;
    uint64_t* cursor;  // the program's; it moves only with a success
    uint64_t cookie;
    std::span<lumeofs_entry> entries;
    size_t filled = 0;
    client::DirPage page = {};
};
using ListingPtr = std::shared_ptr<Listing>;

void fetch_page(const ListingPtr& listing);

// An entry comes without attributes while somebody writes to it. It may be gone when they are
// asked for. A page of such entries is not the end.
void take_entries(const ListingPtr& listing, size_t at) {
    Call& call = *listing->call;
    std::vector<client::DirEntry>& page = listing->page.entries;
    for (; at < page.size() && listing->filled < listing->entries.size(); ++at) {
        client::DirEntry& entry = page[at];
        listing->cookie = entry.cookie;
        if (!entry.attr) {
            const auto go_on = [listing, at](const Result<Attr>& attr) {
                if (is_gone(attr.code())) return take_entries(listing, at + 1);
                if (!attr) return listing->call->end(attr.status());
                listing->page.entries[at].attr = *attr;
                take_entries(listing, at);
            };
            return call.vfs.lookup(call.caller, listing->directory, entry.name, call.step(go_on));
        }
        lumeofs_entry& out = listing->entries[listing->filled++];
        out = {shown(*entry.attr), {}};
        entry.name.copy(out.name, kMaxNameBytes);
    }
    if (listing->filled == 0 && !listing->page.at_end && !page.empty()) return fetch_page(listing);
    *listing->cursor = listing->cookie;
    call.end(static_cast<int64_t>(listing->filled));
}

void fetch_page(const ListingPtr& listing) {
    const CallPtr call = listing->call;
    const auto take = [listing](const client::DirPage& page) {
        listing->page = page;
        take_entries(listing, 0);
    };
    call->vfs.opendir(call->caller, listing->directory, call->then([=](client::HandleId handle) {
        call->at_end([&vfs = call->vfs, handle](const Outcome&) { vfs.releasedir(handle); });
        const auto bytes = static_cast<uint32_t>(listing->entries.size() * kEntryBytes);
        call->vfs.readdirplus(call->caller, handle, listing->cookie, bytes, call->then(take));
    }));
}

void rename_places(const CallPtr& call, const Place& from, const Place& to, uint32_t flags) {
    if (from.is_dots() || to.is_dots()) return call->end(Errc::inval);
    const auto move = [=] {
        call->vfs.rename(
            call->caller, from.directory, from.name, to.directory, to.name, flags, call->last());
    };
    if (!from.ends_in_slash && !to.ends_in_slash) return move();
    call->vfs.lookup(call->caller, from.directory, from.name, call->then([=](const Attr& attr) {
        S_ISDIR(attr.mode) ? move() : call->end(Errc::notdir);
    }));
}

}  // namespace

lumeofs_attr shown(const Attr& attr) {
    return {.ino = attr.ino.value,
            .size = attr.size,
            .allocated = attr.allocated,
            .atime_ns = attr.atime.ns(),
            .mtime_ns = attr.mtime.ns(),
            .ctime_ns = attr.ctime_ns,
            .mode = attr.mode,
            .nlink = attr.nlink,
            .uid = attr.uid,
            .gid = attr.gid,
            .reserved = {}};
}

Status check_flags(int flags, int known) {
    if ((flags & ~known) == 0) return ok_status();
    const auto others = static_cast<unsigned>(flags & ~known);
    return Status(Errc::inval, fmt::format("this call does not support the flags {:#x}", others));
}

Status check_given(const void* pointer, const char* name) {
    return pointer ? ok_status() : Status(Errc::inval, fmt::format("{} is null", name));
}

Result<Work> stat(const char* path, int flags, lumeofs_attr* attr) {
    LFS_ASSIGN(const std::string where, path_from(path));
    LFS_TRY(check_flags(flags, LUMEOFS_NOFOLLOW));
    LFS_TRY(check_given(attr, "attr"));
    return Work([=](const CallPtr& call) {
        find(call, where, last_of(flags), [=](const Attr& found) {
            *attr = shown(found);
            call->end(ok_status());
        });
    });
}

Result<Work> setattr(const char* path, int flags, const lumeofs_attr* attr) {
    constexpr int kFields = LUMEOFS_SET_MODE | LUMEOFS_SET_UID | LUMEOFS_SET_GID |
                            LUMEOFS_SET_SIZE | LUMEOFS_SET_ATIME | LUMEOFS_SET_MTIME;
    LFS_ASSIGN(const std::string where, path_from(path));
    LFS_TRY(check_flags(flags, LUMEOFS_NOFOLLOW | kFields));
    LFS_TRY(check_given(attr, "attr"));
    client::SetAttrs set;
    if ((flags & LUMEOFS_SET_MODE) != 0) set.mode = attr->mode & 07777;
    if ((flags & LUMEOFS_SET_UID) != 0) set.uid = attr->uid;
    if ((flags & LUMEOFS_SET_GID) != 0) set.gid = attr->gid;
    if ((flags & LUMEOFS_SET_SIZE) != 0) set.size = attr->size;
    if ((flags & LUMEOFS_SET_ATIME) != 0) set.atime = FileTime::of(attr->atime_ns);
    if ((flags & LUMEOFS_SET_MTIME) != 0) set.mtime = FileTime::of(attr->mtime_ns);
    if (set.uid == UINT32_MAX || set.gid == UINT32_MAX)
        return Status(Errc::inval, "-1 is not a valid ID: omit its flag");
    return Work([=](const CallPtr& call) {
        find(call, where, last_of(flags), [=](const Attr& found) {
            if ((flags & kFields) == 0) return call->end(ok_status());
            if (set.mode && S_ISLNK(found.mode)) return call->end(Errc::opnotsupp);
            call->caller.check = true;  // else root's change could wait for the file's data
            call->vfs.setattr(call->caller, found.ino, 0, set, call->last());
        });
    });
}

Result<Work> list(const char* path, uint64_t* cursor, lumeofs_entry* entries, size_t capacity) {
    LFS_ASSIGN(const std::string where, path_from(path));
    LFS_TRY(check_given(cursor, "cursor"));
    LFS_TRY(check_given(entries, "entries"));
    if (capacity == 0) return Status(Errc::inval, "capacity is 0");
    if (*cursor > INT64_MAX) return Status(Errc::inval, "the cursor is not from lumeofs_list");
    const std::span room(entries, std::min(capacity, kEntriesMax));
    return Work([=, cookie = std::max(*cursor, kAfterDots)](const CallPtr& call) {
        find(call, where, Last::followed, [=](const Attr& found) {
            if (!S_ISDIR(found.mode)) return call->end(Errc::notdir);
            fetch_page(std::make_shared<Listing>(Listing{call, found.ino, cursor, cookie, room}));
        });
    });
}

Result<Work> mkdir(const char* path, uint32_t mode) {
    LFS_ASSIGN(const std::string where, path_from(path));
    return Work([=](const CallPtr& call) {
        walk(call, where, Last::unseen, [=](const Place& place) {
            if (place.is_dots()) return call->end(Errc::exist);
            call->vfs.mkdir(call->caller, place.directory, place.name, mode & 01777, call->last());
        });
    });
}

Result<Work> rename(const char* from, const char* to, int flags) {
    LFS_ASSIGN(const std::string old_path, path_from(from));
    LFS_ASSIGN(const std::string new_path, path_from(to));
    LFS_TRY(check_flags(flags, LUMEOFS_NOREPLACE));
    return Work([=](const CallPtr& call) {
        walk(call, old_path, Last::unseen, [=](const Place& old_place) {
            walk(call, new_path, Last::unseen, [=](const Place& new_place) {
                rename_places(call, old_place, new_place, flags != 0 ? RENAME_NOREPLACE : 0);
            });
        });
    });
}

Result<Work> remove(const char* path) {
    LFS_ASSIGN(const std::string where, path_from(path));
    return Work([=](const CallPtr& call) {
        walk(call, where, Last::unseen, [=](const Place& place) {
            if (place.is_dots()) return call->end(Errc::inval);
            const auto as_directory = [=](const Status& as_file) {
                // In .snap only an rmdir is allowed.
                if (as_file.code() != Errc::isdir && as_file.code() != Errc::rofs)
                    return call->end(as_file);
                call->vfs.rmdir(call->caller, place.directory, place.name, call->last());
            };
            if (place.ends_in_slash) return as_directory(Status(Errc::isdir));
            call->vfs.unlink(call->caller, place.directory, place.name, call->step(as_directory));
        });
    });
}

Result<Work> symlink(const char* target, const char* path) {
    LFS_ASSIGN(const std::string text, path_from(target));
    LFS_ASSIGN(const std::string where, path_from(path));
    return Work([=](const CallPtr& call) {
        walk(call, where, Last::unseen, [=](const Place& place) {
            if (place.is_dots()) return call->end(Errc::exist);
            if (place.ends_in_slash) return call->end(Errc::noent);
            call->vfs.symlink(call->caller, place.directory, place.name, text, call->last());
        });
    });
}

Result<Work> readlink(const char* path, char* target, size_t capacity) {
    LFS_ASSIGN(const std::string where, path_from(path));
    LFS_TRY(check_given(target, "target"));
    return Work([=](const CallPtr& call) {
        find(call, where, Last::kept, [=](const Attr& found) {
            if (!S_ISLNK(found.mode)) return call->end(Status(Errc::inval, "not a symbolic link"));
            call->vfs.readlink(call->caller, found.ino, call->then([=](const std::string& text) {
                if (text.size() >= capacity) return call->end(Errc::range);
                target[text.copy(target, text.size())] = '\0';
                call->end(std::ssize(text));
            }));
        });
    });
}

}  // namespace lumeofs::sdk::work
