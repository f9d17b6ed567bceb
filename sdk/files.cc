// SPDX-License-Identifier: Apache-2.0
// The work of the calls on open files (work.h).
//
// The client counts on what a kernel does: rights are checked before an open, reads and writes come
// in pieces, and a handle is released only when no request uses it.
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>

#include "sdk/paths.h"
#include "sdk/work.h"

namespace lumeofs::sdk::work {
namespace {

using FilePtr = std::shared_ptr<OpenFile>;

constexpr size_t kPieceBytes = size_t{1} << 20;
constexpr int kOpenTries = 100;  // while others replace the file

struct Opening {
    std::string path;
    int flags;
    uint32_t mode;
    int tries = kOpenTries;

    bool has(int all) const { return (flags & all) == all; }
    Last last() const {
        if (has(O_CREAT | O_EXCL)) return Last::unseen;
        return has(O_NOFOLLOW) ? Last::kept : Last::followed;
    }
    uint32_t for_client() const {
        using client::OpenMode;
        return static_cast<uint32_t>(flags & O_ACCMODE) | OpenMode::kDirect |
               (has(O_TRUNC) ? OpenMode::kTruncate : 0) | (has(O_APPEND) ? OpenMode::kAppend : 0);
    }
};

Errc why_no_file(uint32_t mode) {
    return S_ISDIR(mode) ? Errc::isdir : S_ISLNK(mode) ? Errc::loop : Errc::nxio;
}

void try_open(const CallPtr& call, Opening how);

// A create is always exclusive: that of a file which is there would check no right to it.
void open_place(const CallPtr& call, Opening how, const Place& place) {
    const auto opened = call->step([=](const Result<client::Opened>& file) {
        const bool raced =
            place.attr ? is_gone(file.code()) : file.code() == Errc::exist && !how.has(O_EXCL);
        if (raced && how.tries > 0) return try_open(call, how);
        if (!file) return call->end(file.status());
        call->vfs.kernel_counts(file->attr.ino, 1);  // it may be of a snapshot
        const int64_t number = new_number();
        call->files[number] =
            std::make_shared<OpenFile>(OpenFile{file->handle, file->attr.ino, how.flags, 0, {}});
        call->end(number);
    });
    if (place.attr) {
        if (!S_ISREG(place.attr->mode)) return call->end(why_no_file(place.attr->mode));
        client::Caller opener = call->caller;
        opener.is_squashed = opener.check;  // only for such a caller does the client check an open
        return call->vfs.open(opener, place.attr->ino, how.for_client(), opened);
    }
    if (!how.has(O_CREAT)) return call->end(Errc::noent);
    if (place.ends_in_slash || place.is_dots()) return call->end(Errc::isdir);
    const uint32_t flags = how.for_client() | client::OpenMode::kExclusive;
    call->vfs.create(call->caller, place.directory, place.name, how.mode, flags, opened);
}

void try_open(const CallPtr& call, Opening how) {
    --how.tries;
    walk(call, how.path, how.last(), [=](const Place& place) { open_place(call, how, place); });
}

// Null: the call has ended. An open file has its rights, whatever becomes of its mode.
FilePtr find_file(Call& call, lumeofs_file number) {
    call.caller.check = false;
    if (const auto found = call.files.find(number); found != call.files.end()) return found->second;
    call.end(Status(Errc::badf, "no such file is open on this connection"));
    return nullptr;
}

Work with_file(lumeofs_file number, std::function<void(const CallPtr&, const FilePtr&)> use) {
    return [=](const CallPtr& call) {
        const FilePtr file = find_file(*call, number);
        if (!file) return;
        ++file->calls;
        call->at_end([file](const Outcome&) {
            if (--file->calls == 0 && file->when_unused) std::exchange(file->when_unused, {})();
        });
        use(call, file);
    };
}

Status check_range(const void* buffer, size_t size, uint64_t offset) {
    if (size > INT64_MAX || offset > INT64_MAX)
        return Status(Errc::inval, "size or offset is negative");
    return size == 0 ? ok_status() : check_given(buffer, "buffer");
}

void read_on(
    const CallPtr& call, const FilePtr& file, MutableView all, uint64_t offset, size_t at) {
    const size_t piece = std::min(all.size() - at, kPieceBytes);
    if (piece == 0) return call->end(static_cast<int64_t>(at));
    const auto take = [=](const client::ReadData& data) {
        size_t end = at;
        for (const Buffer& part : data.parts) {
            LFS_ASSERT(part.size() <= at + piece - end);
            std::ranges::copy(part.view(), all.data() + end);
            end += part.size();
        }
        read_on(call, file, end < at + piece ? all.first(end) : all, offset, end);
    };
    call->vfs.read(call->caller, file->handle, offset + at, piece, call->then(take));
}

void write_on(const CallPtr& call, const FilePtr& file, View all, uint64_t offset, size_t at) {
    using client::Sync;
    const size_t piece = std::min(all.size() - at, kPieceBytes);
    if (piece == 0) return call->end(static_cast<int64_t>(at));
    const bool syncs = (file->flags & O_DSYNC) != 0 && at + piece == all.size();  // O_SYNC has it
    call->vfs.write(call->caller,
                    file->handle,
                    offset + at,
                    Buffer::copy_of(all.subspan(at, piece)),
                    call->then([=](uint64_t) { write_on(call, file, all, offset, at + piece); }),
                    client::Append::as_opened,
                    syncs ? Sync::all : Sync::none);
}

}  // namespace

Result<Work> open(const char* path, int flags, uint32_t mode) {
    LFS_ASSIGN(const std::string where, path_from(path));
    LFS_TRY(check_flags(flags,
                        O_ACCMODE | O_CREAT | O_EXCL | O_TRUNC | O_APPEND | O_NOFOLLOW | O_SYNC |
                            O_DSYNC | O_CLOEXEC | O_LARGEFILE));
    const Opening how{where, flags, mode};
    if (how.has(O_ACCMODE))
        return Status(Errc::inval, "O_WRONLY and O_RDWR are mutually exclusive");
    if (how.has(O_TRUNC) && (flags & O_ACCMODE) == O_RDONLY)
        return Status(Errc::inval, "O_TRUNC needs O_WRONLY or O_RDWR");
    return Work([=](const CallPtr& call) { try_open(call, how); });
}

Result<Work> fstat(lumeofs_file file, lumeofs_attr* attr) {
    LFS_TRY(check_given(attr, "attr"));
    return with_file(file, [=](const CallPtr& call, const FilePtr& open) {
        const auto show = [=](const client::Attr& found) {
            *attr = shown(found);
            call->end(ok_status());
        };
        call->vfs.getattr(call->caller, open->ino, open->handle, call->then(show));
    });
}

Result<Work> read(lumeofs_file file, void* buffer, size_t size, uint64_t offset) {
    LFS_TRY(check_range(buffer, size, offset));
    return with_file(file, [=](const CallPtr& call, const FilePtr& open) {
        read_on(call, open, {static_cast<uint8_t*>(buffer), size}, offset, 0);
    });
}

Result<Work> write(lumeofs_file file, const void* buffer, size_t size, uint64_t offset) {
    LFS_TRY(check_range(buffer, size, offset));
    return with_file(file, [=](const CallPtr& call, const FilePtr& open) {
        write_on(call, open, {static_cast<const uint8_t*>(buffer), size}, offset, 0);
    });
}

Result<Work> sync(lumeofs_file file) {
    return with_file(file, [](const CallPtr& call, const FilePtr& open) {
        call->vfs.fsync(call->caller, open->handle, false, call->last());
    });
}

// The client defers nothing here, so its flush is as good as an fsync.
Result<Work> close(lumeofs_file file) {
    return Work([=](const CallPtr& call) {
        const FilePtr open = find_file(*call, file);
        if (!open) return;
        call->files.erase(file);
        const Task flush = call->step([call, handle = open->handle, ino = open->ino] {
            call->vfs.flush(call->caller, handle, call->step([=](const Status& flushed) {
                call->vfs.kernel_counts(ino, -1);
                call->vfs.release(handle, [=](const Status&) { call->end(flushed); });
            }));
        });
        open->calls == 0 ? flush() : void(open->when_unused = flush);
    });
}

}  // namespace lumeofs::sdk::work
