// SPDX-License-Identifier: Apache-2.0
#include "client/ops/copier.h"

#include <sys/stat.h>

#include <algorithm>

namespace lumeofs::client {
namespace {
constexpr uint64_t kCopyBytes = uint64_t{1} << 20;
}  // namespace

void Copier::copy(const Caller& caller, const CopyJob& job, const Done<uint64_t>& done) {
    if (job.length == 0 || !caller.waits()) return done(job.copied);
    const Done<uint64_t> step_done = [=, this](const Result<uint64_t>& bytes) {
        if (!bytes && job.copied == 0) return done(bytes);
        if (!bytes || *bytes == 0) return done(job.copied);
        CopyJob rest = job;
        rest.from_offset += *bytes;
        rest.to_offset += *bytes;
        rest.length -= *bytes;
        rest.copied += *bytes;
        // Such a step has reached the end of the source. Following an appender might never end.
        if (rest.to_offset % kCopyBytes != 0) return done(rest.copied);
        copy(caller, rest, done);
    };
    if (!may_share(job)) return pass_through(caller, job, step_done);
    // The leader would have them written back too, unless it has forgotten our lease.
    flusher_.flush(job.from->inode, [=, this](const Status& source) {
        flusher_.flush(job.to->inode, [=, this](const Status& target) {
            if (!source.is_ok() || !target.is_ok())
                return step_done(source.is_ok() ? target : source);
            const uint64_t end =
                job.to_offset + std::min(job.length, job.from->inode->shown().size);
            quotas_.before_clone(*job.to->inode, end, [=, this] { share(caller, job, step_done); });
        });
    });
}

void Copier::replace(const Caller& caller, const CopyJob& job, const StatusDone& done) {
    wire::CloneT op;
    op.from = job.from->ino.value;
    op.to = job.to->ino.value;
    op.from_offset = job.from_offset;
    op.to_offset = job.to_offset;  // the truncate generation after the previous command
    op.replaces = true;
    op.clear_suid = !caller.keeps_set_id();
    Caller opener = caller;
    opener.check = false;
    names_.change(opener, op, [=, this](const MetaAnswer& answer) {
        if (answer.status.is_ok()) inodes_.learn(answer.reply);
        if (!answer.status.is_ok() || !answer.reply.more) return done(answer.status);
        if (!answer.reply.attr) return done(Status(Errc::io));
        replace(caller,
                {job.from, answer.reply.changes, job.to, answer.reply.attr->truncate_generation},
                done);
    });
}

// A guess by the sizes that are known here: the leader decides.
bool Copier::may_share(const CopyJob& job) const {
    if (job.from_offset % kChunkSize != 0 || job.to_offset % kChunkSize != 0) return false;
    const uint64_t size = job.from->inode->shown().size;
    const uint64_t rest = size - std::min(size, job.from_offset);
    if (job.from->ino == job.to->ino || rest == 0) return false;
    if (job.from->is_view() && !wire::is_snapshot(view_files_.seen(*job.from).view)) return false;
    if (std::min(rest, job.length) >= kChunkSize) return true;
    return size >= clone_min_ && job.length >= rest &&
           job.to_offset + rest >= job.to->inode->shown().size;
}

void Copier::share(const Caller& caller, const CopyJob& job, const Done<uint64_t>& step_done) {
    if (Status may = lost_locks_.check(caller.pid, job.to->id); !may.is_ok()) return step_done(may);
    wire::CloneT op;
    const Seen source = view_files_.seen(*job.from);
    op.from = source.ino.value;
    op.snapshot = source.view;
    op.to = job.to->ino.value;
    op.from_offset = job.from_offset;
    op.to_offset = job.to_offset;
    op.length = job.length;
    op.clear_suid =
        (job.to->inode->shown().mode & (S_ISUID | S_ISGID)) != 0 && !caller.keeps_set_id();
    Caller opener = caller;
    opener.check = false;  // the handles have their rights, whatever the modes are
    names_.change(opener, op, [=, this](const MetaAnswer& answer) {
        if (answer.status.code() == Errc::opnotsupp) return pass_through(caller, job, step_done);
        if (!answer.status.is_ok()) return step_done(answer.status);
        inodes_.learn(answer.reply);
        bytes_shared_ += answer.reply.changes;
        step_done(answer.reply.changes);
    });
}

void Copier::pass_through(const Caller& caller,
                          const CopyJob& job,
                          const Done<uint64_t>& step_done) {
    if (job.only_shares) return step_done(uint64_t{0});
    const uint64_t step = std::min(job.length, kCopyBytes - job.to_offset % kCopyBytes);
    const DataRange range{job.from_offset, step};
    const Done<ReadData> write = [=, this](Result<ReadData> data) {
        if (!data.is_ok()) return step_done(data.status());
        if (data->size == 0) return step_done(uint64_t{0});
        data->join();
        writer_.write(caller, job.to, {job.to_offset, data->parts.front()}, step_done);
    };
    job.from->is_view() ? view_files_.read(caller, job.from, range, write)
                        : reader_.read(caller, job.from, range, write);
}

}  // namespace lumeofs::client
