// SPDX-License-Identifier: Apache-2.0
#include "client/ops/space.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "client/base/layout.h"
#include "client/inode/admission.h"

namespace lumeofs::client {
namespace {

// A primary hears how much room its members have with their answers to a write.
constexpr uint64_t kFirstReserved = uint64_t{1} << 20;

uint64_t next_border(uint64_t offset, uint64_t unit) { return (offset + unit - 1) / unit * unit; }

}  // namespace

struct Space::Job {
    bool has(uint32_t flags) const { return (mode & flags) != 0; }
    Held& held() const { return *inode->held; }
    DataRange in_chunk() const { return {from % kChunkSize, step_end - from}; }

    Caller caller;
    InodePtr inode;
    HandlePtr file;
    uint32_t mode = 0;
    uint64_t from = 0, end = 0;  // what is left
    StatusDone done;
    bool has_fitted = false;  // into the quotas

    // Of the step under way.
    uint64_t step_end = 0;
    bool is_tail_announced = false;
    std::deque<DataRange> ranges = {};
    Losses::Counts losses_before = {};
    Task leave = {};

    // After an answer. Otherwise end_step() reports the error, or the loss of the file.
    bool may_continue(const Status& status) const { return status.is_ok() && !inode->is_lost(); }
};

void Space::fallocate(
    const Caller& caller, const HandlePtr& file, uint32_t mode, DataRange range, StatusDone done) {
    if (!admit(*file->inode, done)) return;
    if (range.length == 0) return done(Status(Errc::inval));
    if (range.offset >= kFileSizeLimit || range.length > kFileSizeLimit - range.offset) {
        return done(Status(Errc::fbig));
    }
    const bool hole = mode == (kFallocatePunchHole | kFallocateKeepSize);
    if (!hole && (mode & ~(kFallocateKeepSize | kFallocateZeroRange)) != 0)
        return done(Status(Errc::opnotsupp));
    if (!hole && writer_.reserve_in_memory(caller, *file, range, (mode & kFallocateKeepSize) != 0))
        return done(Status());
    const auto job = std::make_shared<Job>(
        Job{caller, file->inode, file, mode, range.offset, range.end(), std::move(done)});
    hole || range.length <= kChunkSize ? begin_step(job) : check_room(job);
}

// A reservation that cannot fit does not fill the cluster first.
void Space::check_room(const JobPtr& job) {
    const uint64_t length = job->end - job->from;
    const uint64_t wanted = length - std::min(length, job->inode->shown().allocated);
    const auto decide = [=, this](const Result<StatFs>& room) {
        const bool known = room && room->total_bytes > 0;
        if (known && wanted > room->free_bytes + room->trash_bytes)
            return job->done(Status(Errc::nospc));
        if (job->caller.waits()) begin_step(job);
    };
    attributes_.statfs(job->caller, kRootInode, decide, wanted);
}

// --- steps

// The answer to a request of a step.
template <typename Next>
auto Space::then(const JobPtr& job, Next next) {
    return [=, this](const Status& status) {
        job->may_continue(status) ? next() : end_step(job, status);
    };
}

void Space::begin_step(const JobPtr& job) {
    leases_.need_alone(job->inode, job->done, [=, this](const Status& flushed, const Task& leave) {
        job->leave = leave;
        job->is_tail_announced = false;
        job->losses_before = losses_.counts();
        if (!flushed.is_ok()) return end_step(job, flushed);
        if (!job->caller.waits()) return end_step(job, Status(Errc::canceled));
        if (Status may = lost_locks_.check(job->caller.pid, job->file->id); !may.is_ok())
            return end_step(job, may);
        const bool zeros = job->has(kFallocatePunchHole | kFallocateZeroRange);
        if ((job->held().attr.flags & (zeros ? InodeFlags::kProtected : InodeFlags::kImmutable)) !=
            0)
            return end_step(job, Status(Errc::perm));
        has_begun(job->caller.fate);
        // The last block goes with the last of its bytes.
        if (job->has(kFallocatePunchHole) && job->end >= job->held().size)
            job->end = next_border(job->end, kBlockSize);
        job->step_end = std::min(job->end, next_border(job->from + 1, kChunkSize));
        const Task step = [=, this] {
            job->has(kFallocatePunchHole) ? punch(job) : check_quota(job, {});
        };
        if (!zeros || job->from >= job->held().tail_start() || job->held().may_overwrite())
            return step();
        flusher_.touch(*job->inode);  // A5
        job->inode->unwritten.was_in_place();
        flusher_.flush(job->inode, then(job, step));
    });
}

void Space::end_step(const JobPtr& job, const Status& status) {
    const InodePtr inode = job->inode;
    const auto go_on = [=, this](const Status& flushed) {
        const Task leave = job->leave;
        const Errc code = status.code();
        if (code == Errc::recall) inode->lease.leader_forgot();
        if (code == Errc::ok) job->from = job->step_end;
        Status result = code == Errc::recall || code == Errc::conflict ? Status() : status;
        if (!losses_.check_data_since(job->losses_before).is_ok()) {
            if (Status own = losses_.check_handle(*job->file); !own.is_ok()) result = own;
        }
        if (!flushed.is_ok()) result = flushed;
        const bool more = result.is_ok() && job->from < job->end;
        if (more) begin_step(job);
        leave();
        if (!more) job->done(result);
    };
    if (!admit(*inode, go_on)) return;
    Held& held = job->held();
    held.cache.clear();
    inode->extents.reset();
    if (status.is_ok()) {
        if (!job->has(kFallocateKeepSize) && job->step_end > held.size)
            held.size = held.written_end = job->step_end;
        if (job->has(kFallocatePunchHole | kFallocateZeroRange)) {
            const DataRange hole{job->from, std::min(job->step_end, job->end) - job->from};
            job->done = pages_.pass_hole(inode, hole, std::move(job->done));
        }
        held.written_by(job->caller);
        flusher_.touch(*inode);
        quotas_.count_growth(*inode);
    } else if (inode->unwritten.chunks.size() > 0) {
        held.tail_failed |=
            job->step_end > held.size && (held.attr.flags & InodeFlags::kReservesTail) == 0;
        inode->unwritten.touch();
    }
    flusher_.flush(inode, go_on);
}

// --- giving back

void Space::punch(const JobPtr& job) {
    Held& held = job->held();
    const bool tail = (held.attr.flags & InodeFlags::kReservesTail) != 0;
    if (held.small()) held.zero_inline(job->from, job->end);
    if (held.small() || (job->from >= held.size && !tail)) {
        job->step_end = job->end;
        return end_step(job, Status());
    }
    const uint64_t whole_end = job->end >= held.size && !tail ? next_border(held.size, kChunkSize)
                                                              : job->end / kChunkSize * kChunkSize;
    if (job->from % kChunkSize == 0 && job->from < whole_end) {
        job->step_end = whole_end;
        return punch_whole(job);
    }
    const uint32_t index = chunk_index(job->from);
    const DataRange range{job->from, job->step_end - job->from};
    const Task again = [=, this] { punch(job); };
    if (!held.layout.knows(index, index))
        return reader_.need_layout(job->caller, job->inode, range, then(job, again));
    if (!held.layout.chunks.contains(index)) return end_step(job, Status());
    const ChunkPtr chunk = flusher_.writable_chunk(*job->inode, range.offset, range.length);
    if (!chunk) return make_writable(job, false, again);
    job->ranges = {job->in_chunk()};
    zero_ranges(job, chunk);
}

void Space::punch_whole(const JobPtr& job) {
    wire::PunchChunksT op;
    op.ino = job->inode->ino.value;
    op.first = chunk_index(job->from);
    op.count = chunk_count(job->step_end - job->from);
    op.truncate_generation = job->held().truncate_generation;
    names_.write_back(op, [=, this](const MetaAnswer& answer) {
        if (answer.reply.attr) job->inode->learn(*answer.reply.attr);
        if (job->may_continue(answer.status)) {
            // A range that is not noted as a hole here is asked for when it matters.
            auto& chunks = job->held().layout.chunks;
            chunks.erase(chunks.lower_bound(op.first), chunks.lower_bound(op.first + op.count));
        }
        end_step(job, answer.status);
    });
}

// --- reserving

// The first step checks the whole range.
void Space::check_quota(const JobPtr& job, Quotas::Asked asked) {
    const DataRange left{job->from, (job->has_fitted ? job->step_end : job->end) - job->from};
    switch (quotas_.judge(*job->inode, left, asked)) {
        case Quotas::Verdict::fits: job->has_fitted = true; return reserve(job);
        case Quotas::Verdict::overdrawn:
        case Quotas::Verdict::refused: return end_step(job, Status(Errc::dquot));
        case Quotas::Verdict::ask: break;
    }
    quotas_.ask(job->inode, left, [=, this](Quotas::Asked answer) {
        then(job, [=, this] { check_quota(job, answer); })(Status());
    });
}

void Space::reserve(const JobPtr& job) {
    const Held& held = job->held();
    if (held.small() && (job->end <= kInlineMax || !held.inline_data.empty()))
        return reserve_inline(job);
    const bool tail =
        job->has(kFallocateKeepSize) && job->step_end > held.size && !job->is_tail_announced;
    const ChunkPtr chunk =
        flusher_.writable_chunk(*job->inode, job->from, job->step_end - job->from);
    if (!chunk || tail) return make_writable(job, tail, [=, this] { reserve(job); });
    const auto leave_out = [=, this](const Result<std::vector<DataRange>>& taken) {
        if (!job->may_continue(taken.status())) return end_step(job, taken.status());
        const std::vector<DataRange> free = all_but(*taken, job->in_chunk());
        job->ranges.assign(free.begin(), free.end());
        if (!job->ranges.empty() && job->ranges[0].length > kMaxIoBytes) {
            const DataRange all = job->ranges[0];
            const uint64_t border = next_border(all.offset + 1, kFirstReserved);
            job->ranges[0] = {border, all.end() - border};
            job->ranges.push_front({all.offset, border - all.offset});
        }
        zero_ranges(job, chunk);
    };
    const bool is_empty =
        job->from >= held.size && !chunk->to_read().reached && chunk->grant.origin == 0;
    if (is_empty || job->has(kFallocateZeroRange)) return leave_out(std::vector<DataRange>());
    chunks_.extents(job->inode->ino, chunk, {job->in_chunk(), true}, leave_out);
}

// A small file takes its space in metad, or its bytes move to a chunk first.
void Space::reserve_inline(const JobPtr& job) {
    Held& held = job->held();
    if (job->end > kInlineMax) {
        job->inode->move_out();
        flusher_.account(job->inode);
        return end_step(job, Status(Errc::conflict));
    }
    if (job->has(kFallocateZeroRange)) held.zero_inline(job->from, job->end);
    if (!job->has(kFallocateKeepSize) && held.inline_data.size() < job->end) {
        held.inline_change.add({held.inline_data.size(), job->end});
        held.inline_data.resize(job->end);
    }
    end_step(job, Status());
}

// --- both

void Space::make_writable(const JobPtr& job, bool tail, const Task& next) {
    wire::AllocateT op;
    op.ino = job->inode->ino.value;
    op.first = chunk_index(job->from);
    op.count = 1;
    op.truncate_generation = job->held().truncate_generation;
    op.reserves_tail = tail;
    op.reserved_end = tail ? job->step_end : 0;
    job->is_tail_announced |= tail;
    names_.write_back(op, [=, this](const MetaAnswer& answer) {
        if (answer.reply.attr) job->inode->learn(*answer.reply.attr);
        if (!job->may_continue(answer.status)) return end_step(job, answer.status);
        job->held().grower = true;
        job->held().layout.adopt(answer.reply.grants);
        job->caller.waits() ? next() : end_step(job, Status(Errc::canceled));
    });
}

void Space::zero_ranges(const JobPtr& job, const ChunkPtr& chunk) {
    if (job->ranges.empty()) return end_step(job, Status());
    const DataRange range = job->ranges.front();
    job->ranges.pop_front();
    const auto kind =
        job->has(kFallocatePunchHole) ? wire::WriteKind::zero : wire::WriteKind::reserve;
    const auto next = then(job, [=, this] { zero_ranges(job, chunk); });
    chunks_.zero(job->inode->ino, chunk, range, kind, [=](const Result<WriteName>& reached) {
        if (reached.is_ok()) job->inode->unwritten.chunks.reached(*chunk, *reached);
        next(reached.status());
    });
}

}  // namespace lumeofs::client
