// SPDX-License-Identifier: Apache-2.0
#include "client/remote/remote_fs.h"

#include <unistd.h>

#include <cstdio>

#include <algorithm>
#include "client/mount.h"
#include "client/remote/inside.h"
#include "common/admin/admin_client.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kWritePatience = 60 * kSecond;
constexpr uint32_t kPageBytes = 128 * 1024;
constexpr int kCallerGroupsMax = 1'024;  // as of a mount

}  // namespace

RemoteFs::RemoteFs(const std::optional<auth::Token>& key) : inside_(std::make_unique<Inside>(key)) {
    Caller& caller = inside_->caller;
    caller.uid = geteuid();
    caller.gid = getegid();
    caller.umask = 022;
    caller.groups.resize(kCallerGroupsMax);
    const int groups = getgroups(kCallerGroupsMax, caller.groups.data());
    caller.groups.resize(static_cast<size_t>(std::max(groups, 0)));
    caller.pid = getpid();
    caller.check = true;  // no kernel has looked at permissions
}

RemoteFs::~RemoteFs() {
    Inside& in = *inside_;
    if (in.vfs) {
        ignore(await<Status>(in.loop, [&](auto done) { in.vfs->stop(kWritePatience, done); }),
               "what was written was synced before");
        in.loop.run_and_wait([&] { in.vfs.reset(); });
    }
    in.loop.stop();
}

void RemoteFs::act_as(uint32_t uid, uint32_t gid) {
    inside_->caller.uid = uid;
    inside_->caller.gid = gid;
    inside_->caller.groups.clear();
}

void RemoteFs::renew_key_in_memory() {
    if (inside_->keys) inside_->keys->save = [](const auth::Tokens&) { return ok_status(); };
}

Status RemoteFs::connect(ClientOptions options) {
    // The client waits for ever; a person wants to know.
    Inside& in = *inside_;
    const auto key = in.keys ? std::optional(in.keys->current()) : std::nullopt;
    const ApiAnswer leads = AdminClient(options.metads, key).ask_leader({"GET", "/raft/members"});
    if (!leads.is_ok())
        return Status(leads.status == 403 ? Errc::acces : Errc::unavailable, leads.error_text());
    for (const Json& member : leads.json["members"].items()) {
        const std::string address = member["address"].text();
        if (std::ranges::count(options.metads, address) == 0) options.metads.push_back(address);
    }
    options.host = host_name();
    options.subdir_is_in_export = true;
    options.keys = in.keys;
    return await<Status>(in.loop, [&](auto done) {
        in.vfs = std::make_unique<Vfs>(in.loop, in.transport, Prng(system_random()), options);
        in.vfs->start([&in, done](const Status& status) {
            in.caller = in.vfs->as_exported(in.caller);
            if (in.caller.is_squashed) in.caller.groups.clear();
            done(status);
        });
    });
}

Caller RemoteFs::Inside::caller_to_search(InodeId directory) const {
    Caller who = caller;
    const std::optional<Attr> attr = vfs->parts().attributes.known({}, directory);
    if (!attr || who.is_squashed) return who;
    const bool is_open_to_all = (attr->flags & InodeFlags::kAcl) == 0 && (attr->mode & 011) == 011;
    if (who.uid == 0 || (who.uid == attr->uid ? (attr->mode & 0100) != 0 : is_open_to_all))
        who.check = false;
    return who;
}

// Only of an unnamed file, whose commit is still to come and reports any error.
Caller RemoteFs::Inside::caller_to_change(InodeId ino, const SetAttrs& changes) const {
    Caller who = caller;
    const std::optional<Attr> attr = vfs->parts().attributes.known({}, ino);
    if (!attr || attr->nlink != 0 || who.is_squashed) return who;
    const bool is_root = who.uid == 0 && !(vfs->exported() && vfs->exported()->ids);
    const bool is_plain = !changes.uid && !changes.gid && !changes.flags && !changes.size &&
                          (changes.mode.value_or(0) & S_ISGID) == 0;
    if (is_root || (attr->uid == who.uid && is_plain)) who.check = false;
    return who;
}

Result<Attr> RemoteFs::find(const Path& path) {
    Inside& in = *inside_;
    auto found = await<Result<Attr>>(in.loop, [&](auto done) {
        InodeId directory = path.from ? path.from : in.vfs->root();
        std::string_view rest = path.text;
        // The leader is asked from the first name that is not cached.
        for (size_t at = 0; (at = rest.find_first_not_of('/')) != rest.npos;) {
            const std::string name(rest.substr(at, rest.find('/', at) - at));
            const std::optional<Attr> child =
                in.vfs->parts().names.known(in.caller_to_search(directory), directory, name);
            if (!child || !S_ISDIR(child->mode)) break;
            rest.remove_prefix(at + name.size());
            if (rest.empty()) return done(*child);
            directory = child->ino;
        }
        in.vfs->resolve_path(in.caller, directory, std::string(rest), true, done);
    });
    if (!found) return found.status().with_context(path.text);
    return found;
}

Result<Location> RemoteFs::locate(const Path& path) {
    const std::string whole = path.text.substr(0, path.text.find_last_not_of('/') + 1);
    const size_t slash = whole.rfind('/');
    Location at{path.from ? path.from : inside_->vfs->root(), whole.substr(slash + 1)};
    if (slash == whole.npos || slash == 0) return at;
    LFS_ASSIGN(const Attr above, find({path.from, whole.substr(0, slash)}));
    at.parent = above.ino;
    return at;
}

Result<Attr> RemoteFs::find_link(const Path& path) {
    if (path.text.empty() || path.text.ends_with('/')) return find(path);
    LFS_ASSIGN(const Location at, locate(path));
    Inside& in = *inside_;
    return await<Result<Attr>>(in.loop, [&](auto done) {
        in.vfs->lookup(in.caller_to_search(at.parent), at.parent, at.name, done);
    });
}

Result<Attr> RemoteFs::make_directory(const std::string& path, uint32_t mode) {
    auto there = find(path);
    if (there || there.code() != Errc::noent) return there;
    return make_node(path, S_IFDIR | mode, 0, "");
}

Result<DirPage> RemoteFs::list_page(InodeId directory, uint64_t cookie) {
    Inside& in = *inside_;
    LFS_ASSIGN(const HandleId handle, (await<Result<HandleId>>(in.loop, [&](auto done) {
                   in.vfs->opendir(in.caller, directory, done);
               })));
    constexpr uint64_t kAfterDots = 2;
    auto page = await<Result<DirPage>>(in.loop, [&](auto done) {
        in.vfs->readdirplus(in.caller, handle, std::max(cookie, kAfterDots), kPageBytes, done);
    });
    in.loop.run_and_wait([&] { in.vfs->releasedir(handle); });
    return page;
}

Result<std::vector<DirEntry>> RemoteFs::list(InodeId directory) {
    std::vector<DirEntry> entries;
    for (;;) {
        LFS_ASSIGN(const DirPage page,
                   list_page(directory, entries.empty() ? 0 : entries.back().cookie));
        entries.insert(entries.end(), page.entries.begin(), page.entries.end());
        if (page.at_end || page.entries.empty()) return entries;
    }
}

Status RemoteFs::rename(const Path& from, const Path& to, bool may_replace) {
    LFS_ASSIGN(const Location source, locate(from));
    LFS_ASSIGN(const Location target, locate(to));
    const uint32_t flags = may_replace ? 0 : RENAME_NOREPLACE;
    return inside_->call<Status>(
        &Vfs::rename, source.parent, source.name, target.parent, target.name, flags);
}

Status RemoteFs::claim_empty_root() {
    LFS_ASSIGN(const Attr root, find("/"));
    if (root.uid != 0) return ok_status();
    LFS_ASSIGN(const DirPage page, list_page(root.ino, 0));
    if (!page.entries.empty()) return ok_status();
    Inside& in = *inside_;
    SetAttrs owner;
    owner.uid = in.caller.uid;
    owner.gid = in.caller.gid;
    return to_status(await<Result<Attr>>(
        in.loop, [&](auto done) { in.vfs->setattr(Caller{}, root.ino, {}, owner, done); }));
}

Status RemoteFs::remove(const Path& path) {
    LFS_ASSIGN(const Location at, locate(path));
    Status status = inside_->call<Status>(&Vfs::unlink, at.parent, at.name);
    if (status.code() != Errc::isdir) return status;
    return inside_->call<Status>(&Vfs::rmdir, at.parent, at.name);
}

Result<Opened> RemoteFs::open(InodeId file) {
    return inside_->call<Result<Opened>>(&Vfs::open, file, 0U);
}

Status RemoteFs::write(HandleId handle, uint64_t offset, Buffer data) {
    Inside& in = *inside_;
    return await<Result<uint64_t>>(
               in.loop, [&](auto done) { in.vfs->write(in.caller, handle, offset, data, done); })
        .status();
}

Result<ReadData> RemoteFs::read(HandleId handle, uint64_t offset, uint64_t size) {
    return inside_->call<Result<ReadData>>(&Vfs::read, handle, offset, size);
}

void RemoteFs::close(HandleId handle) {
    Inside& in = *inside_;
    ignore(await<Status>(in.loop, [&](auto done) { in.vfs->release(handle, done); }),
           "errors of data come with fsync");
}

}  // namespace lumeofs::client
