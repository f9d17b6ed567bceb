// SPDX-License-Identifier: Apache-2.0
#include "client/ops/writer.h"

#include <algorithm>
#include <utility>

#include "client/base/layout.h"
#include "client/inode/admission.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

bool too_large(uint64_t offset, const Buffer& data) {
    return offset >= kFileSizeLimit || data.size() > kFileSizeLimit - offset;
}

}  // namespace

bool Writer::batches_pages(const Inode& inode) const {
    return inode.lease.shared() && locks_.has_any(inode.ino);
}

Done<uint64_t> Writer::track_pages(const HandlePtr& file, Way way, Done<uint64_t> done) {
    if (way == Way::past_pages) return done;
    const InodePtr& inode = file->inode;
    if (way == Way::of_page) {
        done = pages_.track_write_back(inode, std::move(done));
        return [this, file, done = std::move(done)](const Result<uint64_t>& written) {
            if (!written) {
                losses_.lose_data(*file->inode, written.code(), file->id);
                file->inode->pages_diverged();
                if (batches_pages(*file->inode)) file->inode->page_batch.write_failed();
                advance_(file->inode);
            }
            done(written);
        };
    }
    inode->pages.write_began();
    if (inode->page_batch.needs_sweep()) advance_(inode);
    return [inode, done = std::move(done)](const Result<uint64_t>& written) {
        inode->pages.write_ended();
        done(written);
    };
}

void Writer::submit(const Caller& caller,
                    const HandlePtr& file,
                    const WriteJob& job,
                    Done<uint64_t> done) {
    if (job.way != Way::through_pages) return write(caller, file, job, std::move(done));
    const DataRange range{job.offset, job.data.size()};
    const auto ended = [=, this](const Result<uint64_t>& written) {
        done(written);
        pages_.end_write(*file->inode, range);
    };
    const auto go = [=, this](const Status& status) {
        status.is_ok() ? write(caller, file, job, ended) : ended(status);
    };
    job.at_end ? pages_.begin_append(file->inode, range, caller.fate, go)
               : pages_.begin_write(file->inode, go);
}

// A page that took the error of an earlier loss would be lost too, and tell no program.
Status Writer::tell_loss(const Handle& file, Way way) {
    return way == Way::of_page && !file.inode->is_lost() ? Status() : losses_.tell_write(file);
}

// A write that was waiting when its file was lost reports that loss too.
Status Writer::failure(const Caller& caller, const Handle& file, Way way, const Status& status) {
    if (caller.waits()) ignore(tell_loss(file, way), "the caller gets the first error");
    return status;
}

void Writer::write(const Caller& caller,
                   const HandlePtr& file,
                   const WriteJob& job,
                   Done<uint64_t> done) {
    const InodePtr inode = file->inode;
    if (!caller.waits()) return;  // interrupted while it waited: it must not happen any more
    if (auto error = tell_loss(*file, job.way); !error.is_ok()) return done(error);
    if (job.data.empty()) return done(uint64_t{0});
    // A crashed client has taken it in, and may have been committing it (J3).
    if (meta_.recorder().is_inherited(caller.request)) {
        has_begun(caller.fate);
        return write_through(caller, file, job, done);
    }
    if (!job.at_end && too_large(job.offset, job.data)) return done(Errc::fbig);
    if (const uint32_t user = file->user(caller); !flusher_.has_room_for(user)) {
        return flusher_.wait_for_room(user, [=, this] { write(caller, file, job, done); });
    }
    const ChunkSpan span =
        job.at_end ? ChunkSpan{} : ChunkSpan::of_bytes(job.offset, job.data.size());
    const uint64_t first = job.at_end ? kFileSizeLimit : job.offset;
    if (leases_.may_write_now(*inode, span, first))
        return accept(caller, file, job, std::move(done));
    const auto leased = [=, this](const Status& status) {
        if (!status.is_ok()) return done(failure(caller, *file, job.way, status));
        if (caller.waits()) accept(caller, file, job, done);
    };
    leases_.need_write(inode, keep_open(inode, leased), span, first);
}

bool Writer::writes_through(const Handle& file, const WriteJob& job) const {
    const Inode& inode = *file.inode;
    if (job.way != Way::of_page && meta_.recorder().lacks_records()) return true;
    // The error must reach the call that has caused it.
    if (job.way != Way::of_page && flusher_.is_short_of_space()) return true;
    // Another mount has changed the file since the announcement. Repeating that might never end.
    if (job.announced && inode.held->is_unknown_writer()) return true;
    if (!inode.lease.shared() || !file.may_map() || job.at_end) return false;
    if (job.way == Way::of_page && inode.may_store()) return false;  // a sweep's pages go together
    return locks_.holds_any() && !planted_bug("client.locked_write_buffered");
}

void Writer::ask_quotas(const Caller& caller,
                        const HandlePtr& file,
                        const WriteJob& job,
                        DataRange range,
                        const Done<uint64_t>& done) {
    const auto repeat = [=, this](Quotas::Asked asked) {
        WriteJob again = job;
        again.quota_asked = asked;
        write(caller, file, again, done);
    };
    job.way == Way::of_page ? quotas_.ask_for_page(file->inode, range, repeat)
                            : quotas_.ask(file->inode, range, repeat);
}

void Writer::await_close(const Caller& caller,
                         const HandlePtr& file,
                         WriteJob job,
                         const Done<uint64_t>& done) {
    job.awaited_close = true;
    lost_locks_.after_late_close(caller.pid, [=, this] { write(caller, file, job, done); });
}

// Requires: the write lease is held and counts, nobody has exclusive use.
void Writer::accept(const Caller& caller,
                    const HandlePtr& file,
                    const WriteJob& job,
                    Done<uint64_t> done) {
    const InodePtr inode = file->inode;
    Held& held = *inode->held;
    const uint64_t offset = job.at_end ? held.size : job.offset, size = job.data.size();
    if (too_large(offset, job.data)) return done(Errc::fbig);
    if (Status may = lost_locks_.check(caller.pid, file->id); !may.is_ok())
        return job.awaited_close ? done(may) : await_close(caller, file, job, done);
    if (Status may = pages_.check_unleased(inode, job.way); !may.is_ok()) return done(may);
    const uint32_t forbids = offset == held.size ? InodeFlags::kImmutable : InodeFlags::kProtected;
    if ((held.attr.flags & forbids) != 0) return done(Errc::perm);
    const Quotas::Verdict verdict =
        caller.recovers           ? Quotas::Verdict::fits
        : job.way == Way::of_page ? quotas_.judge_page(*inode, {offset, size}, job.quota_asked)
                                  : quotas_.judge(*inode, {offset, size}, job.quota_asked);
    if (verdict == Quotas::Verdict::refused) return done(Errc::dquot);
    if (verdict == Quotas::Verdict::overdrawn) pages_.on_overdraft(inode);
    if (verdict == Quotas::Verdict::ask) return ask_quotas(caller, file, job, {offset, size}, done);
    // The inode must name this session before data is acknowledged that the empty file lacks (R3).
    if (held.is_unknown_writer() && !job.announced && job.way != Way::of_page) {
        WriteJob again = job;
        again.announced = true;
        inode->unwritten.touch();
        flusher_.account(inode);
        return flusher_.flush(inode, [=, this](const Status& status) {
            if (!status.is_ok()) return done(failure(caller, *file, again.way, status));
            write(caller, file, again, done);
        });
    }
    has_begun(caller.fate);
    inode->note_writer(job.way == Way::of_page ? 0 : caller.pid, file->owner);
    held.written_by(caller);
    inode->opens.data_written(file->user(caller));
    if (job.way != Way::of_page && !inode->pages.is_covered())
        inode->retained.written({offset, size}, held.size);
    const Buffer data =
        job.way == Way::of_page ? Pages::under_passing(*inode, offset, job.data) : job.data;
    const bool is_batched = job.way == Way::of_page && batches_pages(*inode);
    meta_.recorder().file_changed(inode);
    inode->write(offset, data, meta_.cluster_now());
    meta_.recorder().data_written(
        inode, {offset, data.view(), caller.request, caller.pid, job.at_end, is_batched});
    if (!job.at_end) inode->unwritten.was_no_append();
    if (is_batched) inode->page_batch.page_buffered(inode->last_change(), inode->may_store());
    if (job.at_end)
        done = pages_.appended(inode, job.way, {job.offset, size}, offset, std::move(done));
    if (job.way != Way::of_page) {
        const uint64_t from = std::min(offset, job.offset);
        const DataRange old{from, job.at_end ? kFileSizeLimit - from : size};
        done = pages_.pass(inode, job.way, {caller.pid, offset, job.data}, old, std::move(done));
    }
    const bool is_through = writes_through(*file, job);
    losses_.rewritten(inode->ino, false);
    const bool adds_to_log = job.at_end && (file->flags & OpenMode::kTruncate) == 0;
    if (!is_through)
        losses_.buffered(caller, *file, adds_to_log ? LossKind::appends : LossKind::data);
    flusher_.account(inode);
    leases_.note_write(*inode, size);
    if (is_through) return write_through(caller, file, job, done);
    done(size);
    advance_(inode);  // full pieces go out at once
    quotas_.commit_if_due(inode);
    flusher_.bound_journal(inode);
}

void Writer::write_through(const Caller& caller,
                           const HandlePtr& file,
                           const WriteJob& job,
                           const Done<uint64_t>& done) {
    const InodePtr inode = file->inode;
    const uint64_t size = job.data.size(), before = inode->pages.failures();
    const auto flushed = [=, this, way = job.way](const Status& status) {
        if (!status.is_ok()) return done(failure(caller, *file, way, status));
        if (way == Way::of_page && inode->pages.failures() != before)
            return done(inode->pages.last_failure());
        const Status lost = tell_loss(*file, way);
        lost.is_ok() ? done(size) : done(lost);
    };
    leases_.recheck_sharing(inode);
    flusher_.flush(inode, flushed);
}

// Every error is left to the ordinary way.
bool Writer::may_reserve_in_memory(const Caller& caller, const Handle& file) {
    const Inode& inode = *file.inode;
    if (caller.is_kernel_thread || !caller.waits() || !leases_.may_write_now(inode) ||
        !acks_.is_new(inode) || !acks_.may_defer_data() || flusher_.full())
        return false;
    const Held& held = *inode.held;
    return held.small() && held.size == 0 && !held.is_unknown_writer() &&
           (held.attr.flags & InodeFlags::kProtected) == 0 && losses_.check_handle(file).is_ok() &&
           lost_locks_.check(caller.pid, file.id).is_ok();
}

bool Writer::reserve_in_memory(const Caller& caller,
                               const Handle& file,
                               DataRange range,
                               bool keeps_size) {
    // A full piece would leave at once, and be written twice.
    if (range.offset != 0 || range.length >= WriteBuffer::kPieceBytes ||
        !may_reserve_in_memory(caller, file))
        return false;
    const InodePtr& inode = file.inode;
    Held& held = *inode->held;
    // The leader charges space behind the end with the allocation, and its refusal would lose data.
    if (keeps_size && (held.owner_quotas || !held.quota_accounts.empty())) return false;
    if (quotas_.judge(*inode, range, {}) != Quotas::Verdict::fits) return false;
    has_begun(caller.fate);
    inode->note_writer(caller.pid, file.owner);
    held.written_by(caller);
    Recorder& recorder = meta_.recorder();
    recorder.file_changed(inode);
    if (keeps_size && range.length <= kInlineMax) {
        flusher_.touch(*inode);  // a small file needs no space at the chunkds
    } else {
        const Buffer zeros = Buffer::copy_of(Bytes(range.length));
        const Nanos now = meta_.cluster_now();
        keeps_size ? inode->reserve(zeros, now) : inode->write(0, zeros, now);
        recorder.data_written(
            inode, {.data = zeros.view(), .thread = caller.pid, .keeps_size = keeps_size});
    }
    inode->unwritten.was_no_append();
    recorder.file_changed(inode);
    losses_.buffered(caller, file, LossKind::data);
    flusher_.account(inode);
    return true;
}

void Writer::close(const Caller& caller, const HandlePtr& file, StatusDone done) {
    const InodePtr inode = file->inode;
    if (inode->is_lost() || !inode->dirty() ||
        (!caller.is_kernel_thread && !locks_.has_any(file->ino) && leases_.may_write_now(*inode) &&
         acks_.close_early(*file))) {
        meta_.recorder().file_changed(inode);
        // A shell closes one descriptor of a redirection before its program has written.
        if (!inode->unwritten.has_only_mark()) losses_.closed(*file);
        return done(losses_.check_handle(*file));
    }
    const bool last = inode->opens.handles() == 1 && inode->opens.operations() == 0 &&
                      !inode->lease.has_waiters();
    // First, so that the commit carries the release. A mapping outlives the descriptor, and a log
    // that is opened for each line will need the lease again.
    if (last && !inode->has_exclusive_pages() && !inode->opens.is_reopened_log())
        leases_.return_lease(inode);
    // A lease that stays would need a second commit, for which the next call on the file may wait.
    // Only once, because a program that forks closes copies of its descriptor, and writes on.
    if (inode->opens.is_new() && inode->opens.writers() == 1 && inode->held &&
        !inode->held->has_ended_writes)
        inode->held->next_writes = wire::NextWrites::none;
    flusher_.flush(inode, [this, file, done = std::move(done)](const Status& status) {
        acks_.after_log([=, this] { done(status.is_ok() ? losses_.check_handle(*file) : status); });
    });
}

void Writer::fsync(const Caller& caller, const HandlePtr& file, bool datasync, StatusDone done) {
    auto tell = [this, file, fate = caller.fate, done = std::move(done)](const Status& status) {
        if (!is_waited_for(fate)) return done(status);
        const Status lost = losses_.tell_fsync(*file);
        file->inode->unwritten.end_mark();  // later synced data must be readable
        done(status.is_ok() ? lost : status);
    };
    if (file->inode->is_lost()) return tell(ok_status());
    if (!planted_bug("client.synced_file_is_output")) file->inode->unwritten.output_ended();
    meta_.recorder().file_changed(file->inode);
    // A database syncs the body of a new journal, and then updates its header.
    if (Held* held = file->inode->held.get(); held && held->attr.size == 0 &&
                                              file->inode->opens.is_new() && file->may_map() &&
                                              (file->flags & OpenMode::kAppend) == 0)
        held->next_writes = wire::NextWrites::overwrites;
    flusher_.flush(file->inode, datasync, std::move(tell));
}

}  // namespace lumeofs::client
