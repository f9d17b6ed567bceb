// SPDX-License-Identifier: Apache-2.0
// ChangeEntry: a conditional create, link, rename or removal, together with a label.
//
// The conditions, the name, the contents of a small file and the label share one command. So of
// several changes that expect the same version at most one succeeds, and no client sees the name
// without the contents. A replaced entry keeps its cookie, as in a rename.
#include <sys/stat.h>

#include "common/base/planted_bug.h"
#include "common/wire/label.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {
namespace {

class EntryChange {
public:
    EntryChange(OpContext& ctx, const wire::ChangeEntryT& op) : ctx_(ctx), op_(op) {}

    Reply run() {
        if (Errc e = load(); e != Errc::ok) return reply_error(e);
        if (!conditions_hold() && !planted_bug("ns.conditions_ignored"))
            return reply_error(Errc::again);
        ctx_.bypasses_trash = op_.bypasses_trash && old_ && may_bypass_trash(ctx_, *old_);
        switch (op_.action) {
            case wire::EntryAction::create:
                return S_ISDIR(op_.mode) ? create_directory() : create_file();
            case wire::EntryAction::link: return link_file();
            case wire::EntryAction::rename: return rename_file();
            case wire::EntryAction::unlink:
            case wire::EntryAction::rmdir: return remove_entry();
        }
        return reply_error(Errc::inval);
    }

private:
    Errc load() {
        if (Errc e = load_dir(t_, InodeId{op_.parent}, &dir_); e != Errc::ok) return e;
        if (Errc e = check_new_name(op_.name, Errc::inval); e != Errc::ok) return e;
        if (!may(ctx_.caller, dir_, kMayExecute)) return Errc::acces;
        if (dir_.nlink == 0) return Errc::noent;
        entry_ = t_.dentries.load(dir_.ino, op_.name);
        if (entry_) old_ = t_.inodes.load(entry_->ino);
        if (!entry_ || old_) return Errc::ok;
        t_.complain("a name without an inode");
        return Errc::io;
    }

    bool conditions_hold() const {
        const auto is = [](const std::optional<InodeRow>& row, const wire::InodeVersion& wanted) {
            return row ? row->ino.value == wanted.ino() &&
                             (row->version == wanted.version() || wanted.version() == UINT64_MAX)
                       : wanted.ino() == 0;
        };
        return (!op_.expected || is(old_, *op_.expected)) &&
               (!op_.guard || is(t_.inodes.load(InodeId{op_.guard->ino()}), *op_.guard));
    }

    template <typename Op>
    Reply delegate(Op op) {
        wire::MutationOpUnion any;
        any.Set(std::move(op));
        return mutation_rules(any)->apply(ctx_, any);
    }

    // Requires: this command raises the inode's version.
    void save_label(const InodeRow& row) {
        if (!op_.label.empty()) t_.xattrs.save(row.ino, wire::kLabelName, stamped_label(row));
    }
    Bytes stamped_label(const InodeRow& row) const {
        Bytes value(wire::kLabelStampBytes + op_.label.size());
        put_le(value.data(), content_stamp(row));
        put_le(value.data() + 8, row.size);
        put_le(value.data() + 16, row.mtime.bits());
        std::ranges::copy(op_.label, value.data() + wire::kLabelStampBytes);
        return value;
    }

    Errc load_source(InodeId ino, InodeRow* row) {
        if (Errc e = load_regular(t_, ino, row); e != Errc::ok) return e;
        if (!owns(ctx_.caller, *row) || row->has(InodeFlags::kProtected)) return Errc::perm;
        if (row->has(InodeFlags::kMayLackData | InodeFlags::kLostData)) return Errc::io;
        if (op_.label.empty()) return Errc::ok;
        const XattrTable::Size used = t_.xattrs.size(ino);
        const uint64_t needed = used.bytes + used.listed + op_.label.size() + kMaxXattrNameBytes;
        return needed > kMaxXattrListBytes ? Errc::nospc : Errc::ok;
    }

    // `file` is to get its first name.
    Errc check_place(const InodeRow& file) {
        const Errc allowed =
            old_ ? may_remove(ctx_.caller, dir_, *old_) : may_add(ctx_.caller, dir_);
        if (allowed != Errc::ok) return allowed;
        if (old_ && old_->is_dir()) return Errc::isdir;
        if (old_ && !foreseen(ctx_, old_->ino)) return Errc::recall;
        const bool frees =
            old_ && old_->nlink == 1 && old_->uid == file.uid && old_->gid == file.gid;
        return check_first_name(ctx_,
                                file,
                                dir_.ino,
                                frees ? t_.tree.with_holes(*old_, TreeTable::own(*old_)) : Sums());
    }

    void put_entry(const InodeRow& file) {
        DentryRow entry{dir_.ino, op_.name, file.ino, dentry_type(file)};
        if (!entry_) entry.cookie = ++dir_.last_cookie;
        entry_ ? t_.dentries.update(entry) : t_.dentries.insert(entry);
        touch_dir(dir_, ctx_.now_ns);
        t_.inodes.update(dir_);
        if (old_ && entry_) drop_name(ctx_, *old_, *entry_, dir_.mtime);
    }

    wire::MakeT as_make() const {
        wire::MakeT make;
        make.parent = op_.parent;
        make.name = op_.name;
        make.mode = op_.mode & (S_IFMT | 0777);
        make.exclusive = true;
        return make;
    }

    // With a condition, an existing directory stays and gets the new label.
    Reply create_directory() {
        if (op_.expected && old_ && old_->is_dir()) {
            if (!foreseen(ctx_, old_->ino)) return reply_error(Errc::recall);
            wire::SetXattrT request;
            request.ino = old_->ino.value;
            request.name = wire::kLabelName;
            request.value = stamped_label(*old_);
            return delegate(std::move(request));
        }
        Reply made = delegate(as_make());
        const auto row = made.errc == 0 ? t_.inodes.load(InodeId{made.attr->ino}) : std::nullopt;
        if (row) save_label(*row);
        return made;
    }

    Reply create_file() {
        if (!S_ISREG(op_.mode)) return reply_error(Errc::inval);
        const Birth birth{{}, S_IFREG, 0, ctx_.caller.uid, ctx_.caller.gid};
        InodeRow planned = born_in(dir_, birth, ctx_.now_ns);
        planned.size = op_.data.size();
        if (Errc e = check_place(planned); e != Errc::ok) return reply_error(e);

        InodeRow file = new_inode(ctx_, as_make(), dir_);
        if (!op_.data.empty()) set_inline(t_, file, 0, op_.data);
        set_size(t_, file, op_.data.size());
        t_.inodes.insert(file);
        t_.edits.note(file.ino, InodeEdit::closed);  // it arrives with all its data
        put_entry(file);
        save_label(file);
        return reply_attr(file);
    }

    Reply link_file() {
        InodeRow file;
        if (Errc e = load_source(InodeId{op_.source}, &file); e != Errc::ok) return reply_error(e);
        if (!file.has(InodeFlags::kLinkable)) return reply_error(Errc::inval);
        if (Errc e = check_place(file); e != Errc::ok) return reply_error(e);

        put_entry(file);
        count_name(ctx_, file, dir_.ino);
        save_label(file);
        return reply_attr(file);
    }

    Reply rename_file() {
        const auto from = t_.dentries.load(InodeId{op_.from_parent}, op_.from_name);
        if (!from) return reply_error(Errc::noent);
        InodeRow file;
        if (Errc e = load_source(from->ino, &file); e != Errc::ok) return reply_error(e);
        if (old_ && old_->ino == file.ino) return reply_error(Errc::inval);
        if (!foreseen(ctx_, file.ino)) return reply_error(Errc::recall);
        wire::RenameT request;
        request.parent = op_.from_parent;
        request.name = op_.from_name;
        request.new_parent = op_.parent;
        request.new_name = op_.name;
        Reply moved = delegate(std::move(request));
        if (moved.errc == 0) save_label(file);
        return moved;
    }

    Reply remove_entry() {
        wire::UnlinkT request;
        request.parent = op_.parent;
        request.name = op_.name;
        request.directory = op_.action == wire::EntryAction::rmdir;
        return delegate(std::move(request));
    }

    OpContext& ctx_;
    Tables& t_ = ctx_.t;
    const wire::ChangeEntryT& op_;
    InodeRow dir_;
    std::optional<DentryRow> entry_;
    std::optional<InodeRow> old_;  // the inode of entry_
};

}  // namespace

const MutationRules kChangeEntry = {
    .apply = [](OpContext& ctx,
                const auto& op) { return EntryChange(ctx, *op.AsChangeEntry()).run(); },
    .grows =
        [](FileReads&, const wire::MutationT& mutation) {
            const wire::ChangeEntryT& op = *mutation.op.AsChangeEntry();
            return op.action == wire::EntryAction::create || op.action == wire::EntryAction::link ||
                   !op.label.empty();
        },
    .too_long =
        [](const wire::MutationOpUnion& any) {
            const wire::ChangeEntryT& op = *any.AsChangeEntry();
            return op.data.size() > kInlineMax || op.label.size() > wire::kLabelBytesMax;
        },
};

}  // namespace lumeofs::metad
