// SPDX-License-Identifier: Apache-2.0
// Handlers: open files: data, sync, space, seek and copy.
#include <fcntl.h>

#include <algorithm>

#include "client/mount.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {
namespace {

// The answer to a copy has 32 bits for its length. Programs ask for the rest, as copy_file_range(2)
// may copy less than it was asked for.
constexpr size_t kCopyMax = size_t{1} << 30;
constexpr int kOpensProgram = 040;  // the kernel's FMODE_EXEC

void create_file(
    fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run_change(
        req, "create", {parent}, [=, &s, name = std::string(name), info = *info](RequestPtr r) {
            const auto& caller = r->caller();
            const auto answer = [=, &s](Request& q, const client::Opened& opened) {
                if (!s.events() || !s.events()->delays_attributes(
                                       opened.attr.ino, [=] { r->created(opened, info); }))
                    q.created(opened, info);
            };
            s.vfs().create(caller,
                           s.inode(parent),
                           name,
                           mode,
                           static_cast<uint32_t>(info.flags),
                           done_with<client::Opened>(r, answer));
        });
}

void open_file(fuse_req_t req, fuse_ino_t ino, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run_at(req, "open", {ino}, [=, &s, info = *info](RequestPtr r) {
        const auto& caller = r->caller();
        const auto answer = [=, &s](Request& q, const client::Opened& opened) {
            if (!s.events() || (info.flags & kOpensProgram) == 0) return q.opened(opened, info);
            s.events()->before_exec(s.inode(ino), opened.handle, [=] { r->opened(opened, info); });
        };
        s.vfs().open(caller,
                     s.inode(ino),
                     static_cast<uint32_t>(info.flags),
                     done_with_inode<client::Opened>(r, answer));
    });
}

// Only a request that goes past the kernel's pages names a process.
client::Way way_of(Session& s, const fuse_file_info& info) {
    if (info.writepage != 0) return client::Way::of_page;
    const bool through = s.notifier() != nullptr && info.lock_owner == 0;
    return through ? client::Way::through_pages : client::Way::past_pages;
}

void read_file_data(
    fuse_req_t req, fuse_ino_t /*ino*/, size_t size, off_t offset, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run(req, "read", [&](RequestPtr r) {
        if (info->fh == 0) return r->error(Status(Errc::stale));  // Request::answers_listener()
        const client::DataRange range{static_cast<uint64_t>(offset), size};
        auto answer =
            done_with<client::ReadData>(r, [size](Request& q, auto& data) { q.data(data, size); });
        if (way_of(s, *info) == client::Way::through_pages)
            return s.vfs().read_pages(r->caller(), info->fh, range, answer);
        s.vfs().read(r->caller(), info->fh, range.offset, size, answer);
    });
}

// The kernel syncs after writes through its cache, but not on direct_io handles.
client::Sync sync_of(int flags) {
    if ((flags & O_SYNC) == O_SYNC) return client::Sync::all;  // contains O_DSYNC
    return (flags & O_DSYNC) != 0 ? client::Sync::data : client::Sync::none;
}

void write_file_data(
    fuse_req_t req, fuse_ino_t /*ino*/, fuse_bufvec* data, off_t offset, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run(req, "write", [&](RequestPtr r) {
        // The file's flags as of now; none of them stand in the write of a mapped page.
        auto write = [=, &s, info = *info, bytes = s.take_write_data(*data)]() mutable {
            const bool must_commit = r->facts().leaves_changes && s.sync().is_late();
            s.vfs().write(r->caller(),
                          info.fh,
                          static_cast<uint64_t>(offset),
                          std::move(bytes),
                          done_with<uint64_t>(r, [](Request& q, auto& count) { q.written(count); }),
                          (info.flags & O_APPEND) != 0 ? client::Append::yes : client::Append::no,
                          sync_of(info.flags | (must_commit ? O_DSYNC : 0)),
                          way_of(s, info));
        };
        s.sync().admit(r->facts(), std::move(write));
    });
}

void flush_file(fuse_req_t req, fuse_ino_t /*ino*/, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run(req, "flush", [&](RequestPtr r) {
        s.vfs().close_descriptor(r->caller(), info->fh, info->lock_owner, done_status(r));
    });
}

void sync_file(fuse_req_t req, fuse_ino_t /*ino*/, int datasync, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run(req, "fsync", [&s, datasync, handle = info->fh](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().fsync(caller, handle, datasync != 0, done_status(r));
    });
}

void release_file(fuse_req_t req, fuse_ino_t /*ino*/, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run(req, "release", [&s, handle = info->fh](RequestPtr r) {
        s.release(handle);
        r->ok();
    });
}

void allocate_file(fuse_req_t req,
                   fuse_ino_t /*ino*/,
                   int mode,
                   off_t offset,
                   off_t length,
                   fuse_file_info* info) {
    Session& s = session_of(req);
    s.run_at(req, "fallocate", {}, [=, &s, handle = info->fh](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().fallocate(caller,
                          handle,
                          static_cast<uint32_t>(mode),
                          static_cast<uint64_t>(offset),
                          static_cast<uint64_t>(length),
                          s.sync().committed_if_late(done_status(r)));
    });
}

void seek_file(fuse_req_t req, fuse_ino_t ino, off_t offset, int whence, fuse_file_info* info) {
    Session& s = session_of(req);
    s.run(req, "lseek", [=, &s, handle = info->fh](RequestPtr r) {
        const auto from = static_cast<uint64_t>(offset);
        const auto what = whence == SEEK_DATA ? client::Seek::data : client::Seek::hole;
        const client::Done<uint64_t> answer =
            done_with<uint64_t>(r, [](Request& q, auto& at) { q.offset(at); });
        if (s.notifier() || !s.vfs().parts().pages.may_be_mapped(s.inode(ino)))
            return s.vfs().lseek(r->caller(), handle, from, what, answer);
        // Stores cannot be collected without a notifier, so the whole file counts as data.
        s.vfs().getattr(r->caller(), s.inode(ino), handle, [=](const Result<client::Attr>& attr) {
            if (!attr) return answer(attr.status());
            if (from >= attr->size) return answer(Errc::nxio);
            answer(what == client::Seek::data ? from : attr->size);
        });
    });
}

void copy_range(fuse_req_t req,
                fuse_ino_t /*from_ino*/,
                off_t from_offset,
                fuse_file_info* from,
                fuse_ino_t /*to_ino*/,
                off_t to_offset,
                fuse_file_info* to,
                size_t length,
                int /*flags*/) {
    Session& s = session_of(req);
    s.run_at(req, "copy_file_range", {}, [=, &s, from_fh = from->fh, to_fh = to->fh](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().copy_file_range(caller,
                                from_fh,
                                static_cast<uint64_t>(from_offset),
                                to_fh,
                                static_cast<uint64_t>(to_offset),
                                std::min(length, kCopyMax),
                                s.sync().committed_if_late(done_with<uint64_t>(
                                    r, [](Request& q, auto& count) { q.written(count); })));
    });
}

}  // namespace

void add_file_operations(fuse_lowlevel_ops* table) {
    table->create = create_file;
    table->open = open_file;
    table->read = read_file_data;
    table->write_buf = write_file_data;
    table->flush = flush_file;
    table->fsync = sync_file;
    table->release = release_file;
    table->fallocate = allocate_file;
    table->lseek = seek_file;
    table->copy_file_range = copy_range;
}

}  // namespace lumeofs::fusefs
