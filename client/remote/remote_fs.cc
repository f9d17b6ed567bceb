// SPDX-License-Identifier: Apache-2.0
#include "client/remote/remote_fs.h"

#include <unistd.h>

#include <cstdio>

#include <algorithm>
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

Result<Attr> RemoteFs::find(const std::string& path) {
    Inside& in = *inside_;
    auto found = await<Result<Attr>>(in.loop, [&](auto done) {
        in.vfs->resolve_path(in.caller, in.vfs->root(), path, true, done);
    });
    if (!found) return found.status().with_context(path);
    return found;
}

Result<Attr> RemoteFs::make_directory(const std::string& path, uint32_t mode) {
    auto there = find(path);
    if (there || there.code() != Errc::noent) return there;
    std::string parent, name;
    split(path, &parent, &name);
    LFS_ASSIGN(const Attr above, find(parent));
    Inside& in = *inside_;
    return await<Result<Attr>>(
        in.loop, [&](auto done) { in.vfs->mkdir(in.caller, above.ino, name, mode, done); });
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

Status RemoteFs::rename(const std::string& from, const std::string& to, bool may_replace) {
    std::string parent, name, new_parent, new_name;
    split(from, &parent, &name);
    split(to, &new_parent, &new_name);
    LFS_ASSIGN(const Attr above, find(parent));
    LFS_ASSIGN(const Attr new_above, find(new_parent));
    Inside& in = *inside_;
    return await<Status>(in.loop, [&](auto done) {
        in.vfs->rename(in.caller,
                       above.ino,
                       name,
                       new_above.ino,
                       new_name,
                       may_replace ? 0 : RENAME_NOREPLACE,
                       done);
    });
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

Status RemoteFs::remove(const std::string& path) {
    std::string parent, name;
    split(path, &parent, &name);
    LFS_ASSIGN(const Attr above, find(parent));
    Inside& in = *inside_;
    const Status status = await<Status>(
        in.loop, [&](auto done) { in.vfs->unlink(in.caller, above.ino, name, done); });
    if (status.code() != Errc::isdir) return status;
    return await<Status>(in.loop,
                         [&](auto done) { in.vfs->rmdir(in.caller, above.ino, name, done); });
}

Result<HandleId> RemoteFs::create(const std::string& path, uint32_t mode) {
    std::string parent, name;
    split(path, &parent, &name);
    LFS_ASSIGN(const Attr above, find(parent));
    Inside& in = *inside_;
    auto opened = await<Result<Opened>>(in.loop, [&](auto done) {
        in.vfs->create(in.caller, above.ino, name, mode, 1 | OpenMode::kTruncate, done);
    });
    if (!opened) return opened.status().with_context(path);
    return opened->handle;
}

Result<Opened> RemoteFs::open(InodeId file) {
    Inside& in = *inside_;
    return await<Result<Opened>>(in.loop,
                                 [&](auto done) { in.vfs->open(in.caller, file, 0, done); });
}

Status RemoteFs::write(HandleId handle, uint64_t offset, Buffer data) {
    Inside& in = *inside_;
    return await<Result<uint64_t>>(
               in.loop, [&](auto done) { in.vfs->write(in.caller, handle, offset, data, done); })
        .status();
}

Result<ReadData> RemoteFs::read(HandleId handle, uint64_t offset, uint64_t size) {
    Inside& in = *inside_;
    return await<Result<ReadData>>(
        in.loop, [&](auto done) { in.vfs->read(in.caller, handle, offset, size, done); });
}

Status RemoteFs::close_written(HandleId handle) {
    Inside& in = *inside_;
    const Status synced =
        await<Status>(in.loop, [&](auto done) { in.vfs->fsync(in.caller, handle, false, done); });
    close(handle);
    return synced;
}

void RemoteFs::close(HandleId handle) {
    Inside& in = *inside_;
    ignore(await<Status>(in.loop, [&](auto done) { in.vfs->release(handle, done); }),
           "errors of data come with fsync");
}

}  // namespace lumeofs::client
