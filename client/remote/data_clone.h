// SPDX-License-Identifier: Apache-2.0
// DataClone: gives a new, empty file the contents and the holes of another.
//
// copy_file_range writes zeros for a hole if it cannot share. Of a sparse file that cannot be
// shared, only the ranges that hold data are therefore copied. Blocking.
#pragma once

#include <algorithm>

#include "client/mount.h"
#include "client/vfs.h"

namespace lumeofs::client {

// `Calls` has call() and check_interrupt(), as RemoteFs::Inside.
template <typename Calls>
class DataClone {
public:
    DataClone(Calls& calls, HandleId from, const Opened& to)
        : calls_(calls), from_(from), to_(to) {}

    // Returns the size of the clone.
    Result<uint64_t> run(const Attr& source) {
        // The last chunk is shared even if it has grown, but an appending writer is not chased.
        const uint64_t limit = (source.size / kChunkSize + 1) * kChunkSize;
        if (source.size <= kInlineMax || source.allocated >= source.size)
            return copy(0, source.size, limit);
        LFS_ASSIGN(const uint64_t shared,
                   calls_.template call<Result<uint64_t>>(&share, from_, to_.handle, limit));
        if (shared >= source.size) return shared;
        return copy_sparse(shared, source.size);
    }

private:
    static void share(
        Vfs& vfs, Caller caller, HandleId from, HandleId to, uint64_t length, Done<uint64_t> done) {
        Mount& mount = vfs.parts();
        CopyJob job{mount.handle(from), 0, mount.handle(to), 0, length};
        if (!job.from || !job.to) return done(Errc::badf);
        job.only_shares = true;
        done = mount.tracker.track<uint64_t>(caller, "clone", job.to->ino, std::move(done));
        mount.copier.copy(caller, job, done);
    }

    // Returns the offset reached: between `end` and `limit`, unless the source has shrunk.
    Result<uint64_t> copy(uint64_t at, uint64_t end, uint64_t limit) {
        // At least once: a generated file, such as .lumeofs/status, has contents but no size.
        do {
            LFS_TRY(calls_.check_interrupt());
            LFS_ASSIGN(const uint64_t step,
                       calls_.template call<Result<uint64_t>>(
                           &Vfs::copy_file_range, from_, at, to_.handle, at, limit - at));
            if (step == 0) break;
            at += step;
        } while (at < end);
        return at;
    }

    Result<uint64_t> copy_sparse(uint64_t at, uint64_t size) {
        while (at < size) {
            LFS_ASSIGN(const uint64_t data, seek(at, Seek::data, size));
            LFS_ASSIGN(at, seek(data, Seek::hole, size));
            LFS_TRY(copy(data, at, at));
        }
        LFS_TRY(resize(size));
        return size;
    }

    Result<uint64_t> seek(uint64_t at, Seek what, uint64_t size) {
        const auto found = calls_.template call<Result<uint64_t>>(&Vfs::lseek, from_, at, what);
        if (found.code() == Errc::nxio) return size;
        LFS_TRY(found);
        return std::min(*found, size);
    }

    Status resize(uint64_t size) {
        SetAttrs attrs;
        attrs.size = size;
        return calls_.template call<Result<Attr>>(&Vfs::setattr, to_.attr.ino, to_.handle, attrs)
            .status();
    }

    Calls& calls_;
    const HandleId from_;
    const Opened& to_;
};

}  // namespace lumeofs::client
