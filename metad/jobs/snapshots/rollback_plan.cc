// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/snapshots/rollback_plan.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/inode_flags.h"
#include "common/wire/footprint.h"

namespace lumeofs::metad {
namespace {

template <typename Op>
RollbackStep rollback_step(Op op, InodeId subject = {}) {
    RollbackStep step;
    step.op.Set(std::move(op));
    step.subject = subject;
    return step;
}

RollbackStep flags_step(InodeId ino, uint32_t flags) {
    wire::SetAttrT op;
    op.ino = ino.value;
    op.valid = static_cast<uint32_t>(wire::SetAttrBits::flags);
    op.flags = flags & InodeFlags::kOfChattr;
    return rollback_step(op, ino);
}

}  // namespace

RollbackPlan::RollbackPlan(StateMachine& state, InodeId top, uint64_t target_id, uint64_t saved_id)
    : live(state, wire::kLiveView),
      target(state, target_id),
      saved(state, saved_id),
      state_(state),
      top_(top) {}

bool RollbackPlan::is_in_tree(InodeId ino) const {
    std::map<InodeId, bool> known;
    return live.attr(ino) && state_.is_below(ino, top_, &known);
}

// A directory's version follows its entries, which are checked one by one.
bool RollbackPlan::is_untouched(InodeId ino) const {
    const auto now = live.attr(ino);
    if (!now) return false;
    if (const auto own = versions_.find(ino); own != versions_.end())
        return own->second == now->version;
    const auto before = saved.attr(ino);
    return before && (S_ISDIR(now->mode) || before->version == now->version);
}

bool RollbackPlan::keeps_directory(InodeId dir, InodeId past) const {
    return dir == past || (!target.attr(dir) && !(is_in_tree(past) && is_untouched(past)) &&
                           can_stand_for(dir, past));
}

bool RollbackPlan::can_stand_for(InodeId dir, InodeId past) const {
    if (dir == past) return true;
    const auto now = live.attr(dir), then = target.attr(past);
    if (!now || !then || now->uid != then->uid || now->gid != then->gid || now->mode != then->mode)
        return false;
    return ((now->flags | then->flags) & InodeFlags::kAcl) == 0 ||
           live.xattrs(dir) == target.xattrs(past);
}

// The atime does not count: reading a file is no reason to rewrite it.
bool RollbackPlan::matches(const wire::AttrT& then, const wire::AttrT& now) const {
    if (then.ino == now.ino && then.version == now.version) return true;
    const auto fields = [](const wire::AttrT& attr) {
        constexpr uint32_t kMarks = InodeFlags::kMayLackData | InodeFlags::kLostData;
        return std::tuple(attr.mode,
                          attr.uid,
                          attr.gid,
                          attr.rdev,
                          attr.mtime,
                          attr.is_inline,
                          S_ISDIR(attr.mode) ? 0 : attr.size,
                          attr.flags & (InodeFlags::kOfChattr | kMarks));
    };
    if (fields(then) != fields(now)) return false;
    const std::optional<Bytes> contents = target.contents(then);
    return contents && contents == live.contents(now) &&
           target.xattrs(InodeId{then.ino}) == live.xattrs(InodeId{now.ino});
}

RollbackStep RollbackPlan::unprotecting(std::initializer_list<InodeId> inodes,
                                        RollbackStep step) const {
    for (const InodeId ino : inodes) {
        const auto attr = live.attr(ino);
        if (!attr || (attr->flags & InodeFlags::kProtected) == 0) continue;
        RollbackStep first = flags_step(ino, attr->flags & ~InodeFlags::kProtected);
        if (S_ISDIR(attr->mode)) first.subject = step.subject;
        return first;
    }
    return step;
}

RollbackStep RollbackPlan::revert(const RollbackEntry& entry) const {
    wire::CloneT op;
    op.from = entry.past.value;
    op.snapshot = target.id();
    op.to = entry.live.value;
    op.from_offset = entry.offset;
    const auto attr = live.attr(entry.live);
    return rollback_step(op, attr && S_ISDIR(attr->mode) ? InodeId{} : entry.live);
}

// Only root can use the new inode until it is reverted.
RollbackStep RollbackPlan::make(const RollbackEntry& entry, const wire::AttrT& then) const {
    wire::MakeT op;
    op.parent = entry.dir.value;
    op.name = entry.name;
    op.mode = (then.mode & S_IFMT) | S_IRWXU;
    op.rdev = then.rdev;
    op.exclusive = true;
    if (S_ISLNK(then.mode)) op.target = target.link_target(entry.past);
    if (state_.format().has(Feature::whole_rollbacks)) {
        op.revert = std::make_unique<wire::CloneT>(*revert(entry).op.AsClone());
        op.revert->to = entry.unnamed.value;
    }
    return unprotecting({entry.dir}, rollback_step(std::move(op)));
}

RollbackStep RollbackPlan::remove(RollbackEntry& entry, const wire::AttrT& victim) const {
    const InodeId ino{victim.ino};
    if ((victim.flags & InodeFlags::kProtected) != 0) {
        entry.unprotected = ino;
        entry.unprotected_flags = victim.flags;
    }
    wire::UnlinkT op;
    op.parent = entry.dir.value;
    op.name = entry.name;
    op.directory = S_ISDIR(victim.mode);
    return unprotecting({entry.dir, ino}, rollback_step(std::move(op), ino));
}

RollbackStep RollbackPlan::move(InodeId dir, const Place& from, const Place& to) const {
    wire::RenameT op;
    op.parent = from.parent.value;
    op.name = from.name;
    op.new_parent = to.parent.value;
    op.new_name = to.name;
    op.flags = wire::kRenameNoReplace;
    return unprotecting({from.parent, to.parent, dir}, rollback_step(std::move(op), dir));
}

// A directory is only set aside: it or its files may be needed elsewhere.
RollbackStep RollbackPlan::clear_name(RollbackEntry& entry, const wire::AttrT& obstacle) const {
    if (!S_ISDIR(obstacle.mode)) return remove(entry, obstacle);
    const std::string aside = fmt::format(".rollback-{}-{}", saved.id(), obstacle.ino);
    return move(InodeId{obstacle.ino}, {entry.dir, entry.name}, {entry.dir, aside});
}

RollbackStep RollbackPlan::next_for_file(RollbackEntry& entry, const wire::AttrT& then) {
    if (!entry.is_begun) {
        const auto before = saved.child(entry.dir, entry.name);
        if (before && before->ino == then.ino && before->version == then.version) return {};
    }
    if (!entry.live && !entry.is_separate) {
        if (const auto other = recreated_.find(entry.past); other != recreated_.end()) {
            entry.live = other->second;
        } else if (is_in_tree(entry.past) && is_untouched(entry.past)) {
            entry.live = entry.past;
        }
    }
    const auto now = live.child(entry.dir, entry.name);
    if (now && (now->ino == entry.live.value || now->ino == then.ino)) {
        entry.live = InodeId{now->ino};
        return entry.offset == 0 && matches(then, *now) ? RollbackStep() : revert(entry);
    }
    if (now) {
        // An earlier attempt may have recreated it.
        const bool is_equal = !entry.live && then.nlink == 1 && now->nlink == 1 &&
                              !target.attr(InodeId{now->ino}) && matches(then, *now);
        return is_equal ? RollbackStep() : clear_name(entry, *now);
    }
    if (!entry.live) return make(entry, then);
    wire::LinkT op;
    op.ino = entry.live.value;
    op.new_parent = entry.dir.value;
    op.new_name = entry.name;
    return unprotecting({entry.dir, entry.live}, rollback_step(std::move(op), entry.live));
}

// Permissions are reverted before the entries, and the mtime again after them.
RollbackStep RollbackPlan::next_for_directory(RollbackEntry& entry, const wire::AttrT& then) {
    std::optional<wire::AttrT> now = live.child(entry.dir, entry.name);
    if (now && S_ISDIR(now->mode) &&
        (now->ino == entry.live.value || keeps_directory(InodeId{now->ino}, entry.past))) {
        entry.live = InodeId{now->ino};
        now->mtime = then.mtime;
        return matches(then, *now) ? RollbackStep() : revert(entry);
    }
    if (now) return clear_name(entry, *now);
    const bool moves = !entry.is_separate && is_in_tree(entry.past) && is_untouched(entry.past);
    const std::optional<Place> place = moves ? state_.place_of(entry.past) : std::nullopt;
    return place ? move(entry.past, *place, {entry.dir, entry.name}) : make(entry, then);
}

RollbackStep RollbackPlan::next(RollbackEntry& entry) {
    if (entry.is_reverted) return {};
    if (entry.unprotected) {
        const auto kept = live.attr(entry.unprotected);
        if (kept && state_.resolve(entry.dir, entry.name) != entry.unprotected)
            return flags_step(std::exchange(entry.unprotected, {}), entry.unprotected_flags);
    }
    if (entry.goal == RollbackEntry::Goal::remove) {
        const auto now = live.child(entry.dir, entry.name);
        return now && now->ino == entry.live.value ? remove(entry, *now) : RollbackStep();
    }
    const auto then = target.attr(entry.past);
    if (!then) return {};
    if (entry.goal == RollbackEntry::Goal::attributes) {
        const auto now = live.attr(entry.live);
        return now && !matches(*then, *now) ? revert(entry) : RollbackStep();
    }
    return S_ISDIR(then->mode) ? next_for_directory(entry, *then) : next_for_file(entry, *then);
}

Status RollbackPlan::check(const RollbackEntry& entry, const RollbackStep& step) const {
    if (!target.attr(top_) || !saved.attr(top_)) return Status(Errc::stale);
    if (!is_in_tree(entry.dir) || (step.subject && !is_untouched(step.subject)))
        return Status(Errc::conflict);
    for (const wire::Footprint::Name& name : wire::footprint_of(step.op).names) {
        const bool takes_name = name.moved || step.op.AsUnlink() != nullptr;
        if (!takes_name) continue;
        if (state_.resolve(name.parent, name.name) != step.subject || !is_in_tree(name.parent))
            return Status(Errc::conflict);
    }
    return {};
}

void RollbackPlan::applied(RollbackEntry& entry,
                           const RollbackStep& step,
                           const wire::MetaReplyT& reply) {
    const wire::AttrT& attr = *reply.attr;
    const InodeId ino{attr.ino};
    if (attr.nlink == 0) {
        versions_.erase(ino);
    } else if (!S_ISDIR(attr.mode)) {
        versions_[ino] = attr.version;
    }
    entry.is_begun = true;
    const wire::MakeT* make = step.op.AsMake();
    if (step.op.AsClone() || (make && make->revert)) {
        entry.offset = reply.changes;
        entry.is_reverted = !reply.more;
    }
    if (!make) return;
    if (attr.nlink == 0) return void(entry.unnamed = ino);
    entry.live = ino;
    const auto then = target.attr(entry.past);
    if (then && then->nlink > 1 && !S_ISDIR(then->mode) && !entry.is_separate)
        recreated_[entry.past] = ino;
}

// Memory grows only with the number of files that have several names.
void RollbackPlan::finished(const RollbackEntry& entry) {
    if (entry.goal != RollbackEntry::Goal::restore || !versions_.contains(entry.live)) return;
    const auto then = target.attr(entry.past), now = live.attr(entry.live);
    if (then && now && then->nlink == 1 && now->nlink == 1) versions_.erase(entry.live);
}

}  // namespace lumeofs::metad
