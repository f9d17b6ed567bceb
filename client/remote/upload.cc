// SPDX-License-Identifier: Apache-2.0
// RemoteFs::upload(). The data is staged in an unnamed file, which a failure or a kill discards.
#include <sys/stat.h>

#include "client/remote/inside.h"

namespace lumeofs::client {

Status RemoteFs::upload(const std::string& path,
                        uint32_t mode,
                        uint64_t size,
                        const std::function<Status(HandleId)>& fill) {
    std::string parent, name;
    split(path, &parent, &name);
    LFS_ASSIGN(const Attr above, find(parent));
    const Result<Attr> old = find(path);
    if (!old && old.code() != Errc::noent) return old.status();
    if (old && !S_ISREG(old->mode)) return Status(S_ISDIR(old->mode) ? Errc::isdir : Errc::exist);
    Inside& in = *inside_;
    bool only_one_fits = false;
    if (old) {
        LFS_ASSIGN(const Opened writable, (await<Result<Opened>>(in.loop, [&](auto done) {
                       in.vfs->open(in.caller, old->ino, 1, done);
                   })));
        close(writable.handle);
        const auto room = await<Result<StatFs>>(
            in.loop, [&](auto done) { in.vfs->statfs(in.caller, above.ino, done); });
        only_one_fits = room && size > room->free_bytes && size <= room->free_bytes + old->size;
    }
    const auto staged = await<Result<Opened>>(in.loop, [&](auto done) {
        in.vfs->create(in.caller, above.ino, "", mode, 2 | OpenMode::kNameless, done);
    });
    if (old && (only_one_fits || staged.code() == Errc::acces || staged.code() == Errc::perm)) {
        if (staged) close(staged->handle);
        LFS_ASSIGN(const HandleId handle, create(path, mode));
        const Status filled = fill(handle), synced = close_written(handle);
        if (filled.is_ok() && synced.is_ok()) return ok_status();
        return (filled.is_ok() ? synced : filled)
            .with_context("left incomplete by an upload in place");
    }
    if (!staged) return staged.status();
    const auto publish = [&]() -> Status {
        LFS_TRY(fill(staged->handle));
        LFS_TRY(await<Status>(
            in.loop, [&](auto done) { in.vfs->fsync(in.caller, staged->handle, false, done); }));
        if (old) return overwrite(*old, *staged);
        return to_status(await<Result<Attr>>(in.loop, [&](auto done) {
            in.vfs->link(in.caller, staged->attr.ino, above.ino, name, done);
        }));
    };
    Status status = publish();
    close(staged->handle);
    return status;
}

// Setting the size first passes the quota check, and lets the target share all staged chunks.
Status RemoteFs::overwrite(const Attr& target, const Opened& staged) {
    Inside& in = *inside_;
    LFS_ASSIGN(const Attr source, (await<Result<Attr>>(in.loop, [&](auto done) {
                   in.vfs->getattr(in.caller, staged.attr.ino, staged.handle, done);
               })));
    LFS_ASSIGN(const Opened to, (await<Result<Opened>>(in.loop, [&](auto done) {
                   in.vfs->open(in.caller, target.ino, 1, done);
               })));
    SetAttrs resize;
    resize.size = source.size;
    Status status = to_status(await<Result<Attr>>(in.loop, [&](auto done) {
        in.vfs->setattr(in.caller, target.ino, to.handle, resize, done);
    }));
    for (uint64_t at = 0; status.is_ok() && at < source.size;) {
        const auto step = await<Result<uint64_t>>(in.loop, [&](auto done) {
            in.vfs->copy_file_range(
                in.caller, staged.handle, at, to.handle, at, source.size - at, done);
        });
        status = step && *step == 0 ? Status(Errc::io, "the staged file is short") : step.status();
        if (step) at += *step;
    }
    const Status synced = close_written(to.handle);
    return status.is_ok() ? synced : status;
}

}  // namespace lumeofs::client
