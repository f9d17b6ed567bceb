// SPDX-License-Identifier: Apache-2.0
#include "common/wire/footprint.h"

#include "common/base/inode_flags.h"
#include "common/wire/bounds.h"

namespace lumeofs::wire {

namespace {

using After = Footprint::After;

// Of the data of a file, under its write lease.
Footprint of_data(uint64_t ino) {
    Footprint print;
    print.inodes = {InodeId{ino}};
    print.write_lease = InodeId{ino};
    return print;
}

Footprint of_inode(uint64_t ino) {
    Footprint print;
    print.inodes = {InodeId{ino}};
    return print;
}

Footprint of_clone(const CloneT& op) {
    Footprint print = of_inode(op.to);
    if (op.snapshot == 0) print.source = InodeId{op.from};
    print.takes_all_leases = print.may_cut = true;
    return print;
}

Footprint of_rename(const RenameT& op) {
    // The old name may still be there: two names of one inode, an exchange.
    const bool exchange = (op.flags & kRenameExchange) != 0;
    Footprint print;
    print.names = {{InodeId{op.parent}, op.name, After::unknown, false, true},
                   {InodeId{op.new_parent},
                    op.new_name,
                    exchange ? After::unknown : After::changed,
                    true,
                    false}};
    return print;
}

bool removes_entry(const ChangeEntryT& op) {
    return op.action == EntryAction::unlink || op.action == EntryAction::rmdir;
}

Footprint of_entry_change(const ChangeEntryT& op) {
    Footprint print;
    if (op.action == EntryAction::link) print.inodes.emplace_back(op.source);
    if (op.guard) print.inodes.emplace_back(op.guard->ino());
    if (op.action == EntryAction::rename) {
        print.names.push_back({InodeId{op.from_parent}, op.from_name, After::unknown, false, true});
        print.takes_all_leases = true;  // the file may come under another quota
    }
    print.names.push_back(
        {InodeId{op.parent}, op.name, removes_entry(op) ? After::absent : After::changed, true});
    return print;
}

Footprint of_tree_batch(const TreeBatchT& op) {
    Footprint print;
    for (const auto& step : op.steps) {
        const InodeId dir{step->dir};
        if (step->ino != 0 && step->action != TreeAction::remove)
            print.inodes.emplace_back(step->ino);
        switch (step->action) {
            case TreeAction::remove:
                print.names.push_back({dir, step->name, After::unknown, true});
                break;
            case TreeAction::copy:
            case TreeAction::link: print.names.push_back({dir, step->name, After::unknown}); break;
            case TreeAction::publish:
                print.names.push_back({dir, step->name, After::unknown, false, true});
                print.names.push_back({dir, step->new_name, After::unknown});
                break;
            case TreeAction::chown:
            case TreeAction::finish: break;
        }
    }
    return print;
}

}  // namespace

Footprint footprint_of(const MutationOpUnion& op) {
    Footprint print;
    switch (op.type) {
        case MutationOp::Make:
            if (op.AsMake()->nameless) return print;
            print.names = {{InodeId{op.AsMake()->parent}, op.AsMake()->name, After::changed}};
            return print;
        case MutationOp::Link:
            print.inodes = {InodeId{op.AsLink()->ino}};
            print.names = {
                {InodeId{op.AsLink()->new_parent}, op.AsLink()->new_name, After::changed}};
            return print;
        case MutationOp::Unlink:
            print.names = {
                {InodeId{op.AsUnlink()->parent}, op.AsUnlink()->name, After::absent, true}};
            return print;
        case MutationOp::Rename: return of_rename(*op.AsRename());
        case MutationOp::SetAttr:
            print = of_inode(op.AsSetAttr()->ino);
            if (op.AsSetAttr()->leased) print.write_lease = InodeId{op.AsSetAttr()->ino};
            print.may_cut = (op.AsSetAttr()->valid & static_cast<uint32_t>(SetAttrBits::size)) != 0;
            return print;
        case MutationOp::SetXattr: return of_inode(op.AsSetXattr()->ino);
        case MutationOp::RemoveXattr: return of_inode(op.AsRemoveXattr()->ino);
        case MutationOp::WriteInline:
            print = of_data(op.AsWriteInline()->ino);
            print.gives_lease_back = op.AsWriteInline()->release;
            return print;
        case MutationOp::Allocate:
            print = of_data(op.AsAllocate()->ino);
            print.may_cut = true;
            return print;
        case MutationOp::CommitWrite:
            print = of_data(op.AsCommitWrite()->ino);
            print.gives_lease_back = op.AsCommitWrite()->release;
            print.may_cut = op.AsCommitWrite()->cut;
            return print;
        case MutationOp::PunchChunks: return of_data(op.AsPunchChunks()->ino);
        case MutationOp::Clone: return of_clone(*op.AsClone());
        case MutationOp::MakeSnapshot: return of_inode(op.AsMakeSnapshot()->dir);
        case MutationOp::RemoveSnapshot: return of_inode(op.AsRemoveSnapshot()->dir);
        case MutationOp::Restore:
            for (const auto& one : op.AsRestore()->entries) {
                print.inodes.push_back(InodeId{one->ino});
                print.names.push_back({InodeId{one->parent}, one->name, After::unknown});
            }
            return print;
        case MutationOp::MirrorStep:
            for (uint64_t ino : op.AsMirrorStep()->inodes) print.inodes.emplace_back(ino);
            print.takes_all_leases = true;
            return print;
        case MutationOp::TreeBatch: return of_tree_batch(*op.AsTreeBatch());
        case MutationOp::ChangeEntry: return of_entry_change(*op.AsChangeEntry());
        case MutationOp::StartTreeJob:
        case MutationOp::CancelTreeJob:
        case MutationOp::RenameSnapshot:
        case MutationOp::Purge:
        case MutationOp::SetWriteFence:
        case MutationOp::Touch:
        case MutationOp::Closed:
        case MutationOp::NONE: break;
    }
    return print;
}

InodeId attributes_changed_by(const MutationOpUnion& op) {
    if (const auto* set = op.AsSetAttr()) return InodeId{set->ino};
    if (const auto* set = op.AsSetXattr()) return InodeId{set->ino};
    return InodeId{op.AsRemoveXattr() ? op.AsRemoveXattr()->ino : 0};
}

bool keeps_data(const MutationOpUnion& op, InodeId file) {
    const auto of_data = static_cast<uint32_t>(SetAttrBits::size | SetAttrBits::flags);
    if (const auto* set = op.AsSetAttr()) return (set->valid & of_data) == 0;
    if (const auto* clone = op.AsClone()) return clone->to != file.value;
    return op.AsLink() || op.AsUnlink() || op.AsRename() || op.AsChangeEntry() || op.AsSetXattr() ||
           op.AsRemoveXattr();
}

bool changes_acl(const MutationOpUnion& op) {
    if (const auto* set = op.AsSetXattr()) return is_acl_name(set->name);
    return op.AsRemoveXattr() && is_acl_name(op.AsRemoveXattr()->name);
}

bool may_replace(const MutationOpUnion& op) {
    return op.AsRename() || (op.AsChangeEntry() && !removes_entry(*op.AsChangeEntry()));
}

bool fits_batch(const MutationOpUnion& op) {
    if (const auto* make = op.AsMake()) return make->exclusive && !make->nameless;
    if (const auto* rename = op.AsRename()) return (rename->flags & ~kRenameNoReplace) == 0;
    if (const auto* set = op.AsSetAttr()) {
        const auto plain = SetAttrBits::ANY & ~(SetAttrBits::size | SetAttrBits::flags);
        return (set->valid & ~static_cast<uint32_t>(plain)) == 0 && !set->leased;
    }
    if (const auto* set = op.AsSetXattr())
        return set->flags == 0 && set->name != kCapabilityName &&
               !set->name.starts_with(kVirtualPrefix);
    if (const auto* allocate = op.AsAllocate()) return allocate->count <= kMaxChunksPerLoggedOp;
    if (const auto* commit = op.AsCommitWrite())
        return commit->written.size() <= kMaxChunksPerLoggedOp && !commit->cut;
    return op.AsLink() || op.AsUnlink() || op.AsWriteInline() || changes_acl(op);
}

uint64_t* subject_field(QueryOpUnion& op) {
    switch (op.type) {
        case QueryOp::Lookup: return &op.AsLookup()->parent;
        case QueryOp::GetAttr: return &op.AsGetAttr()->ino;
        case QueryOp::ReadLink: return &op.AsReadLink()->ino;
        case QueryOp::ReadDir: return &op.AsReadDir()->ino;
        case QueryOp::GetXattr: return &op.AsGetXattr()->ino;
        case QueryOp::ListXattr: return &op.AsListXattr()->ino;
        case QueryOp::GetLayout: return &op.AsGetLayout()->ino;
        case QueryOp::GetPath: return &op.AsGetPath()->ino;
        case QueryOp::FindPath: return &op.AsFindPath()->dir;
        case QueryOp::ReadSorted: return &op.AsReadSorted()->dir;
        case QueryOp::StatFs:
        case QueryOp::GetNodes:
        case QueryOp::AskMirror:
        case QueryOp::GetTreeJobs:
        case QueryOp::ReadChanges:
        case QueryOp::NONE: break;
    }
    return nullptr;
}

InodeId subject_of(const QueryOpUnion& op) {
    const uint64_t* field = subject_field(const_cast<QueryOpUnion&>(op));
    return InodeId{field ? *field : 0};
}

}  // namespace lumeofs::wire
