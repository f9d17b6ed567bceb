// SPDX-License-Identifier: Apache-2.0
// The small queries by name or inode: lookup, getattr, readlink, path.
#include <algorithm>
#include <set>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

Reply lookup(const Moment& at, const wire::CallerT& caller, const wire::LookupT& op) {
    InodeRow parent;
    if (Errc e = load_dir(at, InodeId{op.parent}, &parent); e != Errc::ok) return reply_error(e);
    if (Errc e = check_name(op.name); e != Errc::ok) return reply_error(e);
    if (!may(caller, parent, kMayExecute)) return reply_error(Errc::acces);
    InodeId ino = op.name == "." ? parent.ino : parent.parent;
    if (op.name != "." && op.name != "..") {
        const std::optional<DentryRow> dentry = at.dentry(parent.ino, op.name);
        if (!dentry) return reply_error(Errc::noent);
        ino = dentry->ino;
    }
    const std::optional<InodeRow> row = at.inode(ino);
    if (!row) return reply_error(Errc::noent);  // ".." of a removed one
    Reply reply = reply_attr(*row);
    if (row->is_symlink()) reply.data = at.inline_data(ino);
    return reply;
}

Reply get_attr(const Moment& at, const wire::CallerT& caller, const wire::GetAttrT& op) {
    const std::optional<InodeRow> row = at.inode(InodeId{op.ino});
    if (row && op.wanted != 0 && !may(caller, *row, op.wanted)) return reply_error(Errc::acces);
    return row ? reply_attr(*row) : reply_error(Errc::noent);
}

Reply read_link(const Moment& at, const wire::ReadLinkT& op) {
    const std::optional<InodeRow> row = at.inode(InodeId{op.ino});
    if (!row) return reply_error(Errc::noent);
    if (!row->is_symlink()) return reply_error(Errc::inval);
    Reply reply;
    reply.data = at.inline_data(row->ino);
    return reply;
}

Reply get_path(Tables& t, const wire::GetPathT& op) {
    const InodeId ino{op.ino}, top = op.below != 0 ? InodeId{op.below} : kRootInode;
    const std::optional<InodeRow> row = t.inodes.load(ino);
    if (!row || (row->is_dir() && row->nlink == 0)) return reply_error(Errc::noent);
    Reply reply;
    if (ino == top) {
        reply.data = {'/'};
        return reply;
    }
    // A file that was just replaced must still be opened. It counts as where it had its last name.
    std::optional<Place> own = row->nlink == 0 ? Place{row->parent, ""} : t.dentries.place_of(ino);
    std::set<InodeId> passed;  // a directory that is met again has not led to the top
    for (; own; own = t.dentries.place_of(ino, own->parent)) {
        std::string path;
        for (auto up = own; up; up = t.dentries.place_of(up->parent)) {
            if (path.size() <= kMaxPathBytes) path.insert(0, "/" + up->name);
            if (up->parent == top) {
                if (row->nlink > 0 && path.size() <= kMaxPathBytes)
                    reply.data.assign(path.begin(), path.end());
                return reply;
            }
            if (passed.size() == kDirectoriesPassedMax) return reply_error(Errc::stale);
            if (!passed.insert(up->parent).second) break;
        }
    }
    return reply_error(Errc::stale);
}

}  // namespace lumeofs::metad
