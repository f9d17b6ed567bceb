// SPDX-License-Identifier: Apache-2.0
// A piece of a client's name log: its operations are carried out in their order, at their times.
//
// The client has answered its changes of names already. So the first of them that fails ends the
// batch: what is there stays a prefix of the log (N3). A write-back that fails does not,
// unless it is vital (N9).
#include <algorithm>

#include "common/base/planted_bug.h"
#include "common/wire/footprint.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/ops/mutations.h"

namespace lumeofs::metad {

namespace {

constexpr uint64_t kRowsPerLoggedOpMax = 400;  // wire::fits_batch() keeps each below it
constexpr size_t kRangesKept = 3;              // a full log reaches into two
// A client has its time from the leaders, and an earlier one may have been ahead of this one.
constexpr Nanos kAheadMax = kMinute;

// Numbers are used in ascending order, so none is used twice (N7).
bool use_number(std::vector<InodeRange>& ranges, uint64_t ino) {
    const auto range = std::ranges::find_if(
        ranges, [ino](const InodeRange& one) { return one.next <= ino && ino <= one.last; });
    if (range == ranges.end()) return false;
    range->next = ino + 1;
    ranges.erase(ranges.begin(), range);
    return true;
}

void give_range(State& state, std::vector<InodeRange>& ranges, Reply* reply) {
    reply->first_inode = state.next_inode().value;
    if (!planted_bug("ns.range_given_twice")) state.inode_counter += kInodesPerRange - 1;
    ranges.push_back({reply->first_inode, reply->first_inode + kInodesPerRange - 1});
    if (ranges.size() > kRangesKept) ranges.erase(ranges.begin());
}

Reply apply_one(const OpContext& batch,
                const wire::LoggedOpT& op,
                std::vector<InodeRange>& ranges) {
    if (op.refused != 0) return reply_error(static_cast<Errc>(op.refused));
    if (!wire::fits_batch(op.op) || !op.caller) return reply_error(Errc::inval);
    if (wire::changes_acl(op.op) && !batch.t.format().has(Feature::logged_acls))
        return reply_error(Errc::inval);
    if (op.op.AsMake() && !use_number(ranges, op.ino)) return reply_error(Errc::inval);
    const Nanos time = std::clamp(op.time_ns, Nanos{1}, batch.now_ns + kAheadMax);
    if (!planted_bug("ns.batch_times_forgotten"))
        batch.t.state.now_ns = std::max(batch.t.state.now_ns, time);  // N8
    OpContext ctx{
        batch.db, batch.t, batch.index, time, batch.session, *op.caller, batch.command, &op};
    ctx.changes_at_start = batch.t.changes();
    return mutation_rules(op.op)->apply(ctx, op.op);
}

// A replayed operation keeps its original time, but must not move a directory's times backwards.
Reply replay_one(const OpContext& batch,
                 const wire::LoggedOpT& op,
                 std::vector<InodeRange>& ranges) {
    const wire::Footprint print = wire::footprint_of(op.op);
    std::vector<InodeId> newer = print.inodes;
    for (const wire::Footprint::Name& name : print.names) newer.push_back(name.parent);
    std::erase_if(newer, [&](InodeId ino) {
        const std::optional<InodeRow> row = batch.t.inodes.load(ino);
        return !row || !row->is_dir() || row->ctime_ns <= op.time_ns;
    });
    const std::vector<InodeRange> before = ranges;
    Reply outcome = apply_one(batch, op, ranges);
    if (outcome.errc != 0) ranges = before;  // the client tries another name with the same number
    for (const InodeId ino : newer) {
        std::optional<InodeRow> row = batch.t.inodes.load(ino);
        if (!row || outcome.errc != 0) continue;
        touch_dir(*row, batch.now_ns);
        batch.t.inodes.update(*row);
    }
    return outcome;
}

}  // namespace

Reply apply_batch(OpContext& ctx, const wire::BatchT& batch) {
    const std::vector<InodeRange> before = ctx.t.inode_ranges.load(ctx.session);
    std::vector<InodeRange> ranges = before;
    ChangeRecorder recorder(ctx.t, ctx.session);
    Reply reply;
    for (const auto& op : batch.ops) {
        if (ctx.rows_used() + kRowsPerLoggedOpMax > kMaxRowsPerCommand || recorder.is_over_budget())
            break;
        Reply outcome = batch.replay && reply.changes == 0 ? replay_one(ctx, *op, ranges)
                                                           : apply_one(ctx, *op, ranges);
        recorder.record(op->op, op->caller.get());
        outcome.op = static_cast<uint32_t>(reply.changes++);
        const bool of_data = wire::is_write_back(op->op), failed = outcome.errc != 0;
        if (of_data || failed)
            reply.outcomes.push_back(std::make_unique<Reply>(std::move(outcome)));
        if (failed && (!of_data || op->vital)) break;
    }
    if (batch.wants_inodes) give_range(ctx.t.state, ranges, &reply);
    if (ranges != before) ctx.t.inode_ranges.save(ctx.session, ranges);
    return reply;
}

}  // namespace lumeofs::metad
