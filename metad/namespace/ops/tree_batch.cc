// SPDX-License-Identifier: Apache-2.0
// One batch of a tree job. Its steps use the clients' operations, with the rights of the user who
// started the job.
//
// The leader chose them from an older state, so each is checked again here: a step changes only an
// entry that is in the job's tree now, below directories that the user may search. Otherwise its
// outcome is Errc::stale or Errc::acces. No step follows a cancellation, except those that remove
// an unfinished clone.
#include <sys/stat.h>

#include <algorithm>
#include <map>

#include "common/wire/footprint.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/inode_copy.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/ops/tree_job.h"
#include "metad/namespace/records/tree_job.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kRowsPerTreeStepMax = 400;
constexpr uint64_t kBytesPerTreeBatchMax = 512 * 1024;

// Adds what the error code does not say.
Reply with_cause(Reply reply, const InodeRow& row) {
    const auto code = static_cast<Errc>(reply.errc);
    if (code == Errc::perm && row.has(InodeFlags::kProtected))
        reply.text = row.has(InodeFlags::kImmutable) ? "it is immutable" : "it is append-only";
    if (code == Errc::notempty && row.has(InodeFlags::kSnapshots)) reply.text = "it has snapshots";
    return reply;
}

class TreeSteps {
public:
    TreeSteps(const OpContext& batch, wire::TreeJobT& job)
        : job_(job),
          ctx_{batch.db, batch.t, batch.index, batch.now_ns, {}, *job.caller, batch.command} {
        ctx_.changes_at_start = batch.changes_at_start;
    }

    Reply apply_all(const wire::TreeBatchT& batch);

private:
    template <typename Op>
    Reply run(Op op) {
        wire::MutationOpUnion any;
        any.Set(std::move(op));
        return mutation_rules(any)->apply(ctx_, any);
    }
    bool names(uint64_t dir, const std::string& name, uint64_t ino) {
        const std::optional<DentryRow> entry = t_.dentries.load(InodeId{dir}, name);
        return entry && entry->ino.value == ino;
    }
    bool is_tree_in_place();
    Errc check_way_to(InodeId dir);
    Reply apply_step(const wire::TreeStepT& step);
    Reply remove(const wire::TreeStepT& step);
    Reply change_owner(const wire::TreeStepT& step);
    Reply add_link(const wire::TreeStepT& step);
    Reply make_like(const wire::TreeStepT& step, const InodeRow& from);
    Reply copy(const wire::TreeStepT& step);
    Status publish(const wire::TreeStepT& step, InodeRow& top);

    wire::TreeJobT& job_;
    OpContext ctx_;
    Tables& t_ = ctx_.t;
    const record::JobTree tree_ = record::tree_of(job_);
    const bool clones_ = job_.request->kind == wire::TreeJobKind::clone;
    std::map<InodeId, Errc> ways_;
    uint64_t bytes_stored_ = 0;
};

bool TreeSteps::is_tree_in_place() {
    if (tree_.top && tree_.parent && !names(tree_.parent.value, tree_.name, tree_.top.value))
        return false;
    const InodeId export_root{job_.request->client->root};
    for (InodeId dir = tree_.parent ? tree_.parent : tree_.top; dir != export_root;) {
        const std::optional<InodeRow> row = t_.inodes.load(dir);
        if (!row || row->nlink == 0 || dir == kRootInode) return false;
        dir = row->parent;
    }
    return true;
}

Errc TreeSteps::check_way_to(InodeId dir) {
    std::vector<std::pair<InodeId, bool>> way;  // upwards; whether the user may search each
    Errc verdict = Errc::stale;
    while (true) {
        if (const auto known = ways_.find(dir); known != ways_.end()) {
            verdict = known->second;
            break;
        }
        const std::optional<InodeRow> row = t_.inodes.load(dir);
        if (!row || row->nlink == 0) break;
        way.emplace_back(dir, may(ctx_.caller, *row, kMayExecute));
        if (dir == tree_.top) verdict = Errc::ok;
        if (dir == tree_.top || dir == kRootInode) break;
        dir = row->parent;
    }
    for (; !way.empty(); way.pop_back()) {
        if (verdict == Errc::ok && !way.back().second) verdict = Errc::acces;
        ways_[way.back().first] = verdict;
    }
    return verdict;
}

Reply TreeSteps::remove(const wire::TreeStepT& step) {
    wire::UnlinkT op;
    op.parent = step.dir;
    op.name = step.name;
    const InodeRow victim = t_.inodes.load(InodeId{step.ino}).value_or(InodeRow());
    op.directory = victim.is_dir();
    ctx_.bypasses_trash = job_.request->bypasses_trash && may_bypass_trash(ctx_, victim);
    Reply reply = run(std::move(op));
    if (reply.errc != 0) return with_cause(std::move(reply), victim);
    const std::optional<TrashRow> entry = t_.trash.last_named(InodeId{step.dir}, step.name);
    const bool is_kept = entry && entry->ino == victim.ino;
    if (clones_) {
        // An unfinished clone must not push users' files out.
        if (is_kept) purge_entry(ctx_, *entry);
        return reply;
    }
    ++job_.done;
    job_.is_complete = step.ino == tree_.top.value;
    if (is_kept && t_.format().has(Feature::trash_bypass)) {
        ++job_.trashed;
        if (victim.is_regular() && victim.nlink == 1) job_.trashed_bytes += victim.stored_size();
    }
    return reply;
}

// It follows an inode that was renamed within the tree.
Reply TreeSteps::change_owner(const wire::TreeStepT& step) {
    const std::optional<InodeRow> row = t_.inodes.load(InodeId{step.ino});
    if (!row || row->nlink == 0 || !job_.request->owner) return reply_error(Errc::stale);
    if (row->ino != tree_.top) {
        const bool is_there = row->parent.value == step.dir || names(step.dir, step.name, step.ino);
        if (Errc e = check_way_to(is_there ? InodeId{step.dir} : row->parent); e != Errc::ok)
            return reply_error(e);
    }
    wire::SetAttrT op = *job_.request->owner;
    if (record::has_owner(op, row->uid, row->gid)) return Reply();
    op.ino = step.ino;
    // As the kernel does, also for root.
    op.valid |= static_cast<uint32_t>(wire::SetAttrBits::kill_suid);
    Reply reply = run(op);
    if (reply.errc == 0) ++job_.done;
    return with_cause(std::move(reply), *row);
}

Reply TreeSteps::add_link(const wire::TreeStepT& step) {
    wire::LinkT op;
    op.ino = step.ino;
    op.new_parent = step.dir;
    op.new_name = step.name;
    return run(std::move(op));
}

// It belongs to root and has no permission bits until it is complete.
Reply TreeSteps::make_like(const wire::TreeStepT& step, const InodeRow& from) {
    wire::MakeT op;
    op.parent = step.dir;
    op.name = step.name;
    op.mode = from.mode & S_IFMT;
    op.rdev = from.rdev;
    op.exclusive = true;
    if (from.is_symlink()) op.target = as_text(Moment(t_, job_.snapshot).inline_data(from.ino));
    Reply reply = run(std::move(op));
    if (reply.errc != 0) return reply;
    ++job_.done;
    if (job_.staging == 0) job_.staging = reply.attr->ino;
    if (from.is_regular()) job_.bytes += from.size;
    if (from.is_regular() && !from.is_inline) job_.shared_bytes += from.size;
    const bool is_marked =
        from.has(InodeFlags::kLostData) && t_.format().has(Feature::marked_copies);
    if (from.has(InodeFlags::kDataPending) || is_marked) ++job_.incomplete;
    return reply;
}

Status TreeSteps::publish(const wire::TreeStepT& step, InodeRow& top) {
    t_.inodes.update(top);
    wire::RenameT op;
    op.parent = op.new_parent = step.dir;
    op.name = step.name;
    op.new_name = step.new_name;
    op.flags = wire::kRenameNoReplace;
    if (const auto code = static_cast<Errc>(run(std::move(op)).errc); code != Errc::ok)
        return Status(code, "cannot name the clone '" + step.new_name + "': " + errc_text(code));
    top = t_.inodes.load(top.ino).value_or(top);
    job_.is_complete = true;
    return {};
}

// A directory gets its default ACL and its times only after its entries.
Reply TreeSteps::copy(const wire::TreeStepT& step) {
    const std::optional<InodeRow> from = Moment(t_, job_.snapshot).inode(InodeId{step.source});
    if (!from || !t_.snapshots.all().contains(job_.snapshot))
        return reply_error(Status(Errc::noent, "its snapshot was deleted"));
    InodeId ino{step.ino};
    if (!ino) {
        const Reply made = make_like(step, *from);
        if (made.errc != 0) return reply_error(static_cast<Errc>(made.errc));
        ino = InodeId{made.attr->ino};
    }
    InodeRow to = t_.inodes.load(ino).value_or(InodeRow());
    if (((from->mode ^ to.mode) & S_IFMT) != 0) return reply_error(Errc::exist);
    InodeCopy work(ctx_, job_.snapshot, *from, to);
    if (step.ino == 0) work.drop_inherited_acls();
    Reply reply;
    if (!to.is_dir() || step.action != wire::TreeAction::copy) {
        const Result<bool> has_all = work.copy_contents();
        Status status = has_all.status();
        reply.more = has_all && !*has_all;
        if (has_all && *has_all && step.action == wire::TreeAction::publish)
            status = publish(step, to);
        if (!status.is_ok()) reply = reply_error(status);
        if (status.is_ok() && !reply.more) work.copy_attributes();
    }
    bytes_stored_ += work.bytes_stored;
    touch(to, ctx_.now_ns);
    t_.inodes.update(to);
    reply.changes = ino.value;
    return reply;
}

Reply TreeSteps::apply_step(const wire::TreeStepT& step) {
    if (step.action == wire::TreeAction::chown) return change_owner(step);
    const bool is_top = step.dir == tree_.parent.value && step.name == tree_.name;
    if (Errc e = is_top ? Errc::ok : check_way_to(InodeId{step.dir}); e != Errc::ok)
        return reply_error(e);
    if (step.action == wire::TreeAction::link) return add_link(step);
    if (step.ino != 0 && !names(step.dir, step.name, step.ino)) return reply_error(Errc::stale);
    return step.action == wire::TreeAction::remove ? remove(step) : copy(step);
}

Reply TreeSteps::apply_all(const wire::TreeBatchT& batch) {
    const bool undoes = clones_ && batch.steps.front()->action == wire::TreeAction::remove;
    if (job_.is_complete || (job_.errc != 0 && !undoes)) return reply_error(Errc::canceled);
    // A backup may be restored precisely to undo this job.
    if (!undoes && job_.generation != t_.state.cluster.generation)
        return reply_error(Status(Errc::stale, "the metadata was restored from an older state"));
    if (!is_tree_in_place())
        return reply_error(Status(Errc::stale, "the directory was moved or removed"));
    ChangeRecorder recorder(t_, *job_.request->client);
    Reply reply;
    for (const auto& step : batch.steps) {
        if (ctx_.rows_used() + kRowsPerTreeStepMax > kMaxRowsPerCommand ||
            bytes_stored_ > kBytesPerTreeBatchMax || recorder.is_over_budget())
            break;
        ctx_.now_ns = ++t_.state.now_ns;  // the trash tells removals apart by their times
        Reply outcome = apply_step(*step);
        recorder.record(&ctx_.caller);
        // Only room that is lent to a mount is missing. The leader recalls it for a first step.
        if (outcome.errc != 0 && outcome.changes == 0 && t_.loans.obstacle)
            return reply.changes == 0 ? std::move(outcome) : std::move(reply);
        outcome.op = static_cast<uint32_t>(reply.changes++);
        const bool is_last = outcome.more || (outcome.errc != 0 && clones_ && !undoes);
        if (is_last || outcome.errc != 0 || step->action == wire::TreeAction::copy)
            reply.outcomes.push_back(std::make_unique<Reply>(std::move(outcome)));
        if (is_last) break;
    }
    return reply;
}

Reply apply_tree_batch(OpContext& ctx, const wire::TreeBatchT& op) {
    if (ctx.session) return reply_error(Errc::perm);
    std::optional<wire::TreeJobT> job = load_tree_job(ctx.t, op.job);
    if (!job || job->ended_ns != 0) return reply_error(Errc::noent);
    // The fence that stopped the removal of a clone is gone, so nothing would reopen the job.
    if (op.ends && static_cast<Errc>(op.errc) == Errc::rofs &&
        !ctx.t.directives.has(wire::DirectiveKind::write_fence, {}))
        return reply_error(Errc::again);
    if (job->snapshot == 0) job->snapshot = op.snapshot;
    Reply reply = op.steps.empty() ? Reply() : TreeSteps(ctx, *job).apply_all(op);
    if (reply.errc != 0) return reply;
    if (job->errc == 0) {
        job->errc = op.errc;
        job->text = op.text;
    }
    if (op.ends) {
        job->ended_ns = ctx.now_ns;
        job->skipped = op.skipped;
        job->skipped_paths = op.skipped_paths;
    }
    save_tree_job(ctx.t, *job);
    return reply;
}

}  // namespace

const MutationRules kTreeBatch = {
    .apply = [](OpContext& ctx,
                const auto& op) { return apply_tree_batch(ctx, *op.AsTreeBatch()); },
    .grows =
        [](FileReads&, const wire::MutationT& mutation) {
            return std::ranges::any_of(mutation.op.AsTreeBatch()->steps, [](const auto& step) {
                return step->action == wire::TreeAction::copy ||
                       step->action == wire::TreeAction::link;
            });
        },
    .too_long = [](const auto& op) { return op.AsTreeBatch()->steps.size() > kMaxOpsPerBatch; },
    .of_administrators = true,
};

}  // namespace lumeofs::metad
