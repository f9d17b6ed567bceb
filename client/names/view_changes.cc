// SPDX-License-Identifier: Apache-2.0
#include "client/names/view_changes.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/wire/footprint.h"

namespace lumeofs::client {
namespace {

// `change` gets the answer to the look-up of an entry, and the inode that it stands for.
template <typename Change>
void with_trash_entry(MetaClient& meta,
                      const Caller& caller,
                      const wire::Footprint::Name& name,
                      const MetaDone& done,
                      Change change) {
    wire::LookupT op;
    op.parent = name.parent.value;
    op.name = name.name;
    meta.query(caller, op, [=, &meta](const MetaAnswer& found) {
        if (!found.status.is_ok() || !found.reply.attr) return done(found);
        const Seen seen = meta.views.find(InodeId{found.reply.attr->ino}).value_or(Seen());
        change(found.reply.trash_entry, seen.ino);
    });
}

void make_snapshot(MetaClient& meta,
                   KnownNames& names,
                   const Caller& caller,
                   InodeId dir,
                   const wire::MakeT& make,
                   const MetaDone& done) {
    wire::MakeSnapshotT op;
    op.dir = dir.value;
    op.name = make.name;
    wire::LookupT find;
    find.parent = make.parent;
    find.name = make.name;
    names.change(caller, op, [=, &meta](const MetaAnswer& made) {
        made.status.is_ok() ? meta.query(caller, find, done) : done(made);
    });
}

}  // namespace

bool names_view(const wire::MutationOpUnion& op) {
    const auto is_view = [](uint64_t ino) { return ViewNumbers::is_view(InodeId{ino}); };
    if (const auto* make = op.AsMake()) return is_view(make->parent);
    if (const auto* unlink = op.AsUnlink()) return is_view(unlink->parent);
    const wire::Footprint print = wire::footprint_of(op);
    return std::ranges::any_of(print.inodes, ViewNumbers::is_view) ||
           std::ranges::any_of(print.names, ViewNumbers::is_view, &wire::Footprint::Name::parent);
}

void change_view(MetaClient& meta,
                 KnownNames& names,
                 const Caller& caller,
                 const wire::MutationOpUnion& op,
                 const MetaDone& done) {
    const wire::Footprint print = wire::footprint_of(op);
    const Seen dir =
        meta.views.find(print.names.empty() ? InodeId{} : print.names[0].parent).value_or(Seen());
    const auto* make = op.AsMake();
    const auto* unlink = op.AsUnlink();
    const auto* rename = op.AsRename();
    const bool moves = rename && (rename->flags & ~wire::kRenameNoReplace) == 0;
    if (dir.view == wire::kSnapshotsView && make && S_ISDIR(make->mode))
        return make_snapshot(meta, names, caller, dir.ino, *make, done);
    if (dir.view == wire::kSnapshotsView && unlink && unlink->directory) {
        wire::RemoveSnapshotT remove;
        remove.dir = dir.ino.value;
        remove.name = unlink->name;
        // The kernel has found the name, so it is of a directory above.
        return names.change(caller, remove, [done](MetaAnswer answer) {
            if (answer.status.code() == Errc::noent) answer.status = Status(Errc::rofs);
            done(std::move(answer));
        });
    }
    if (dir.view == wire::kSnapshotsView && moves && rename->parent == rename->new_parent) {
        wire::RenameSnapshotT other;
        other.dir = dir.ino.value;
        other.name = rename->name;
        other.new_name = rename->new_name;
        return names.change(caller, other, done);
    }
    if (dir.view == wire::kTrashHourView && unlink) {
        return with_trash_entry(
            meta, caller, print.names[0], done, [=, &names](uint64_t entry, InodeId) {
                wire::PurgeT purge;
                purge.entries = {entry};
                names.change(caller, purge, done);
            });
    }
    if (dir.view == wire::kTrashHourView && moves && !ViewNumbers::is_view(print.names[1].parent)) {
        const auto restore = [=, &names, to = *rename](uint64_t entry, InodeId ino) {
            wire::RestoreT all;
            auto& one = *all.entries.emplace_back(std::make_unique<wire::RestoredT>());
            one.entry = entry;
            one.ino = ino.value;
            one.parent = to.new_parent;
            one.name = to.new_name;
            names.change(caller, std::move(all), done);
        };
        return with_trash_entry(meta, caller, print.names[0], done, restore);
    }
    done({Status(op.AsLink() && dir.view == wire::kLiveView ? Errc::xdev : Errc::rofs), {}, 0});
}

}  // namespace lumeofs::client
