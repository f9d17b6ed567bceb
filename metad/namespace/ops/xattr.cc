// SPDX-License-Identifier: Apache-2.0
// Extended attributes: set, remove, get, list. ACLs are among them (common/base/acl.h).
#include <string_view>

#include <sys/stat.h>
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"

namespace lumeofs::metad {

namespace {

constexpr uint32_t kCreate = 1;
constexpr uint32_t kReplace = 2;
constexpr uint32_t kNamesMax = kMaxXattrListBytes;

// The name has one of the namespaces that we keep, and the caller may use it on this inode.
Errc check_access(const wire::CallerT& caller,
                  const InodeRow& row,
                  std::string_view name,
                  uint32_t wanted) {
    if (name.empty() || name.size() > kMaxXattrNameBytes) return Errc::range;
    if (name.find('\0') != std::string_view::npos) return Errc::inval;
    if (wanted == kMayWrite && row.has(InodeFlags::kProtected)) return Errc::perm;
    if (is_acl_name(name)) {
        if (row.is_symlink()) return Errc::opnotsupp;
        return wanted == kMayRead || owns(caller, row) ? Errc::ok : Errc::perm;
    }
    const bool user = name.starts_with("user.");
    if (!user && !name.starts_with("trusted.") && !name.starts_with("security.")) {
        return Errc::opnotsupp;
    }
    const size_t prefix = name.find('.') + 1;
    if (name.size() == prefix) return Errc::inval;
    if (user) {
        if (!row.is_dir() && !row.is_regular()) {
            return wanted == kMayRead ? Errc::nodata : Errc::perm;
        }
        return may(caller, row, wanted) ? Errc::ok : Errc::acces;
    }
    if (!is_privileged(caller) && (wanted == kMayWrite || name.starts_with("trusted."))) {
        return wanted == kMayRead ? Errc::nodata : Errc::perm;
    }
    return Errc::ok;
}

// Sets it, or without a value removes it. The flags of the inode follow.
void put_xattr(OpContext& ctx, InodeRow& row, std::string_view name, std::optional<View> value) {
    if (value) {
        ctx.t.xattrs.save(row.ino, name, *value);
        row.flags |= InodeFlags::of_xattr(name);
    } else {
        ctx.t.xattrs.remove(row.ino, name);
        row.flags &= ~InodeFlags::of_xattr(name);
    }
}

Reply change_xattr(OpContext& ctx,
                   InodeRow& row,
                   std::string_view name,
                   std::optional<View> value) {
    put_xattr(ctx, row, name, value);
    touch(row, ctx.now_ns);
    ctx.t.inodes.update(row);
    ctx.t.inodes.note_attribute_change(row, name);
    return reply_attr(row);
}

Reply set_acl(OpContext& ctx, const wire::SetXattrT& op, InodeRow& row) {
    const std::optional<Acl> acl = Acl::parse(op.value);
    if (!acl) return reply_error(Errc::inval);
    if (op.value.size() > Acl::kBytesMax) return reply_error(Errc::nospc);
    if (op.name == kDefaultAclName && !row.is_dir()) return reply_error(Errc::acces);
    if (op.name == kAclName) {
        row.mode = (row.mode & ~0777u) | acl->mode();
        if (ctx.caller.uid != 0 && !in_group(ctx.caller, row.gid)) row.mode &= ~uint32_t{S_ISGID};
        if (acl->is_only_mode()) return change_xattr(ctx, row, op.name, std::nullopt);
    }
    return change_xattr(ctx, row, op.name, View(acl->bytes()));
}

}  // namespace

void inherit_acl(OpContext& ctx, const InodeRow& parent, InodeRow& row) {
    const XattrSet above =
        parent.has(InodeFlags::kDefaultAcl) ? ctx.t.xattrs.summary(parent.ino) : XattrSet();
    const std::optional<View> acl = above.find(kDefaultAclName);
    const InheritedAcls inherited = inherit_acls(acl, row.mode, ctx.caller.umask);
    row.mode = inherited.mode;
    for (const std::string_view name : {kDefaultAclName, kAclName}) {
        if ((inherited.flags & InodeFlags::of_xattr(name)) != 0) put_xattr(ctx, row, name, acl);
    }
}

void drop_capability(OpContext& ctx, InodeRow& row) {
    if (row.has(InodeFlags::kCapability)) put_xattr(ctx, row, kCapabilityName, std::nullopt);
}

static Reply set_xattr(OpContext& ctx, const wire::SetXattrT& op) {
    std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{op.ino});
    if (!row) return reply_error(Errc::noent);
    if (op.name.starts_with(kVirtualPrefix)) return set_rule(ctx, *row, op.name, View(op.value));
    if (Errc e = check_access(ctx.caller, *row, op.name, kMayWrite); e != Errc::ok) {
        return reply_error(e);
    }
    if (op.value.size() > kMaxXattrValueBytes) return reply_error(Errc::toobig);
    if ((op.flags & ~(kCreate | kReplace)) != 0) return reply_error(Errc::inval);
    if (is_acl_name(op.name)) return set_acl(ctx, op, *row);
    const std::optional<Bytes> old = ctx.t.xattrs.load(row->ino, op.name);
    if (old && (op.flags & kCreate) != 0) return reply_error(Errc::exist);
    if (!old && (op.flags & kReplace) != 0) return reply_error(Errc::nodata);
    const XattrTable::Size size = ctx.t.xattrs.size(row->ino);
    uint64_t total = size.bytes + op.value.size() + op.name.size();
    if (old) total -= old->size() + op.name.size();
    // One value of full size fits with its name; apart from that the list bounds all of them.
    if (total > kMaxXattrListBytes + kMaxXattrNameBytes) return reply_error(Errc::nospc);
    // The kernel takes no longer answer to listxattr(2). Both ACLs may still come.
    const uint64_t listed = size.listed + op.name.size() + 1;
    if (!old && listed + 2 * (kDefaultAclName.size() + 1) > kMaxXattrListBytes)
        return reply_error(Errc::nospc);
    return change_xattr(ctx, *row, op.name, View(op.value));
}

static Reply remove_xattr(OpContext& ctx, const wire::RemoveXattrT& op) {
    std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{op.ino});
    if (!row) return reply_error(Errc::noent);
    if (op.name.starts_with(kVirtualPrefix)) return set_rule(ctx, *row, op.name, std::nullopt);
    if (Errc e = check_access(ctx.caller, *row, op.name, kMayWrite); e != Errc::ok) {
        return reply_error(e);
    }
    if (!is_acl_name(op.name) && !ctx.t.xattrs.load(row->ino, op.name))
        return reply_error(Errc::nodata);
    return change_xattr(ctx, *row, op.name, std::nullopt);
}

Reply get_xattr(const Moment& at, const wire::CallerT& caller, const wire::GetXattrT& op) {
    const std::optional<InodeRow> row = at.inode(InodeId{op.ino});
    if (!row) return reply_error(Errc::noent);
    if (op.name.starts_with(kVirtualPrefix))
        return at.is_live() ? get_rule(at.tables(), *row, op.name) : reply_error(Errc::nodata);
    if (Errc e = check_access(caller, *row, op.name, kMayRead); e != Errc::ok) {
        return reply_error(e);
    }
    std::optional<Bytes> value = at.xattr(row->ino, op.name);
    if (!value) return reply_error(Errc::nodata);
    Reply reply = reply_attr(*row);
    reply.data = op.name == kAclName && row->acl ? row->acl->with_mode(row->mode).bytes()
                                                 : std::move(*value);
    return reply;
}

Reply list_xattr(const Moment& at, const wire::CallerT& caller, const wire::ListXattrT& op) {
    if (!at.inode(InodeId{op.ino})) return reply_error(Errc::noent);
    Reply reply;
    for (const std::string& name : at.xattr_names(InodeId{op.ino}, kNamesMax)) {
        if (caller.uid != 0 && name.starts_with("trusted.")) continue;
        reply.data.insert(reply.data.end(), name.begin(), name.end());
        reply.data.push_back(0);
    }
    return reply;
}

const MutationRules kSetXattr = {
    .apply = [](OpContext& ctx, const auto& op) { return set_xattr(ctx, *op.AsSetXattr()); },
    .grows = always_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

const MutationRules kRemoveXattr = {
    .apply = [](OpContext& ctx, const auto& op) { return remove_xattr(ctx, *op.AsRemoveXattr()); },
    .grows = never_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

}  // namespace lumeofs::metad
