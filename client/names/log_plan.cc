// SPDX-License-Identifier: Apache-2.0
#include "client/names/log_plan.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/acl.h"
#include "common/base/name_rules.h"
#include "common/wire/footprint.h"
#include "common/wire/id_map.h"

namespace lumeofs::client {
namespace {

using Plan = std::optional<LogPlan>;

// With these the leader has rules of its own.
constexpr uint32_t kSpecial =
    InodeFlags::kProtected | InodeFlags::kCapability | InodeFlags::kLostData;

// Of a directory that we write, and in which `name` is known to mean the result.
std::optional<InodeId> child_in(const NameCache& cache, uint64_t dir, const std::string& name) {
    if (!cache.writes(InodeId{dir}) || name == "." || name == "..") return std::nullopt;
    const Attr attr = *cache.attr(InodeId{dir});
    if ((attr.flags & kSpecial) != 0 || attr.nlink == 0 || attr.nlink >= kMaxLinks)
        return std::nullopt;
    return cache.child(InodeId{dir}, name);
}

std::optional<Attr> if_alone(const NameCache& cache, std::optional<InodeId> ino) {
    const std::optional<Attr> attr = ino && cache.is_alone(*ino) ? cache.attr(*ino) : std::nullopt;
    return attr && attr->nlink > 0 && (attr->flags & kSpecial) == 0 ? attr : std::nullopt;
}

NameLog::Effect entries_change(int subdirectories) {
    return [subdirectories](Attr& dir, Nanos time) {
        dir.nlink = static_cast<uint32_t>(static_cast<int>(dir.nlink) + subdirectories);
        touch_dir(dir, time);
    };
}

Plan plan(const NameCache& cache, const wire::MakeT& op) {
    const bool known_type = S_ISREG(op.mode) || S_ISDIR(op.mode) || S_ISLNK(op.mode) ||
                            S_ISFIFO(op.mode) || S_ISSOCK(op.mode);
    if (child_in(cache, op.parent, op.name) != InodeId{} || op.nameless || !known_type ||
        op.target.find('\0') != std::string::npos)
        return std::nullopt;
    const Attr parent = *cache.attr(InodeId{op.parent});
    if ((parent.flags & InodeFlags::kDefaultAcl) != 0 && !parent.xattrs.find(kDefaultAclName))
        return std::nullopt;
    return LogPlan{{{InodeId{op.parent}, entries_change(S_ISDIR(op.mode) ? 1 : 0)}}, {}, {}};
}

// All names of a file stay in the one directory that covers it [70 a name in another directory].
Plan plan(const NameCache& cache, const wire::LinkT& op) {
    const std::optional<Attr> file = if_alone(cache, InodeId{op.ino});
    const InodeId dir{op.new_parent};
    if (!file || S_ISDIR(file->mode) || file->nlink >= kMaxLinks || cache.cover(file->ino) != dir ||
        child_in(cache, op.new_parent, op.new_name) != InodeId{})
        return std::nullopt;
    const auto one_more = [](Attr& attr, Nanos time) {
        ++attr.nlink;
        touch(attr, time);
    };
    return LogPlan{{{dir, entries_change(0)}, {file->ino, one_more}}, file->ino, {}};
}

Plan plan(const NameCache& cache, const wire::UnlinkT& op) {
    const std::optional<Attr> victim = if_alone(cache, child_in(cache, op.parent, op.name));
    if (!victim || S_ISDIR(victim->mode) != op.directory) return std::nullopt;
    const bool has_snapshots = (victim->flags & InodeFlags::kSnapshots) != 0;
    if (op.directory && (has_snapshots || !cache.is_empty(victim->ino))) return std::nullopt;
    return LogPlan{{{InodeId{op.parent}, entries_change(op.directory ? -1 : 0)},
                    {victim->ino, take_name_from<Attr>}},
                   victim->ino,
                   victim->ino};
}

// Only the leader moves a directory to another parent: two mounts could make a ring.
Plan plan(const NameCache& cache, const wire::RenameT& op) {
    const std::optional<Attr> moved = if_alone(cache, child_in(cache, op.parent, op.name));
    const std::optional<InodeId> target = child_in(cache, op.new_parent, op.new_name);
    if (!moved || !target || *target == moved->ino || (op.flags & ~wire::kRenameNoReplace) != 0)
        return std::nullopt;
    const bool stays = op.parent == op.new_parent;
    if (!stays && (S_ISDIR(moved->mode) || moved->nlink > 1)) return std::nullopt;
    LogPlan plan{
        {{InodeId{op.parent}, entries_change(0)}, {moved->ino, touch<Attr>}}, moved->ino, *target};
    if (!stays) plan.touched.emplace_back(InodeId{op.new_parent}, entries_change(0));
    if (!*target) return plan;
    const std::optional<Attr> victim = if_alone(cache, target);
    if (!victim || op.flags != 0 || S_ISDIR(victim->mode) || S_ISDIR(moved->mode))
        return std::nullopt;
    plan.touched.emplace_back(victim->ino, take_name_from<Attr>);
    return plan;
}

// Of one inode, under the lease of the directory that covers it.
Plan plan_under(InodeId dir, InodeId ino, NameLog::Effect effect) {
    LogPlan plan{{{ino, std::move(effect)}}, ino, {}};
    if (dir != ino) plan.touched.emplace_back(dir, nullptr);  // its lease must last
    return plan;
}

Plan plan(const NameCache& cache, const wire::SetAttrT& op) {
    using Bits = wire::SetAttrBits;
    const auto has = [valid = op.valid](Bits bit) {
        return (valid & static_cast<uint32_t>(bit)) != 0;
    };
    const InodeId ino{op.ino}, dir = cache.cover(ino);
    const std::optional<Attr> was = dir ? cache.attr(ino) : std::nullopt;
    if (!was || (was->flags & kSpecial) != 0 || has(Bits::size | Bits::flags)) return std::nullopt;
    if (!S_ISDIR(was->mode) && (was->mode & (S_ISUID | S_ISGID)) != 0) return std::nullopt;
    const auto set = [op, has](Attr& attr, Nanos time) {
        if (has(Bits::uid)) attr.uid = op.uid;
        if (has(Bits::gid)) attr.gid = op.gid;
        if (has(Bits::mode)) attr.mode = (attr.mode & S_IFMT) | (op.mode & 07777);
        if (has(Bits::atime)) attr.atime = FileTime(op.atime);
        if (has(Bits::mtime)) attr.mtime = FileTime(op.mtime);
        if (has(Bits::atime_now)) attr.atime = FileTime::of(time);
        if (has(Bits::mtime_now)) attr.mtime = FileTime::of(time);
        touch(attr, time);
    };
    return plan_under(dir, ino, set);
}

// Sets the attribute, or without a value removes it. `permissions`: those of a new access ACL.
Plan plan_xattr(const NameCache& cache,
                InodeId ino,
                const std::string& name,
                std::optional<Bytes> value,
                std::optional<uint32_t> permissions = {}) {
    const InodeId dir = cache.cover(ino);
    const std::optional<Attr> was = dir ? cache.attr(ino) : std::nullopt;
    if (!was || (was->flags & kSpecial) != 0) return std::nullopt;
    if (!S_ISDIR(was->mode) && (!S_ISREG(was->mode) || name == kDefaultAclName))
        return std::nullopt;
    const auto set = [name, value = std::move(value), permissions](Attr& attr, Nanos time) {
        const uint32_t flag = InodeFlags::of_xattr(name);
        attr.flags = value ? attr.flags | flag : attr.flags & ~flag;
        attr.xattrs = attr.xattrs.with(name, value ? std::optional(View(*value)) : std::nullopt);
        if (permissions) attr.mode = (attr.mode & ~0777u) | *permissions;
        touch(attr, time);
    };
    return plan_under(dir, ino, set);
}

// Requires: the name is of a namespace that the leader keeps (ops/xattrs.cc).
Plan plan(const NameCache& cache, const wire::SetXattrT& op) {
    const InodeId ino{op.ino};
    if (!is_acl_name(op.name)) {
        Plan plan = plan_xattr(cache, ino, op.name, op.value);
        const bool is_small = plan && cache.attr(ino)->xattrs.is_complete() &&
                              op.value.size() <= kMaxXattrListBytes / 2;
        if (plan && !is_small && !cache.has_room_for(op)) plan.reset();
        return plan;
    }
    const std::optional<Acl> acl = Acl::parse(op.value);
    if (!acl || op.value.size() > Acl::kBytesMax) return std::nullopt;
    if (op.name == kDefaultAclName) return plan_xattr(cache, ino, op.name, acl->bytes());
    if (acl->is_only_mode()) return plan_xattr(cache, ino, op.name, std::nullopt, acl->mode());
    return plan_xattr(cache, ino, op.name, acl->bytes(), acl->mode());
}

}  // namespace

std::optional<LogPlan> plan_change(const NameCache& cache, const wire::MutationOpUnion& op) {
    if (const auto* make = op.AsMake()) return plan(cache, *make);
    if (const auto* link = op.AsLink()) return plan(cache, *link);
    if (const auto* unlink = op.AsUnlink()) return plan(cache, *unlink);
    if (const auto* rename = op.AsRename()) return plan(cache, *rename);
    if (const auto* set = op.AsSetAttr()) return plan(cache, *set);
    if (op.AsSetXattr() && wire::fits_batch(op)) return plan(cache, *op.AsSetXattr());
    if (const auto* remove = op.AsRemoveXattr(); remove && wire::fits_batch(op))
        return plan_xattr(cache, InodeId{remove->ino}, remove->name, std::nullopt);
    return std::nullopt;
}

bool applies_as_planned(const wire::MutationOpUnion& op,
                        const Attr& was,
                        const Caller& caller,
                        const wire::IdMap* ids) {
    const auto* xattr = op.AsSetXattr();
    if (xattr && xattr->name == kAclName && (was.mode & S_ISGID) != 0) {
        const bool is_member = caller.gid == was.gid || std::ranges::count(caller.groups, was.gid);
        const bool keeps_setgid =
            ids ? is_member && wire::is_mapped(*ids, was.gid) : is_member || caller.uid == 0;
        if (!keeps_setgid) return false;
    }
    if (!ids) return true;
    // A hidden owner is shown as the squashed one.
    const auto is_ours = [ids](uint32_t id, bool is_group) {
        return wire::is_mapped(*ids, id) && !(ids->hides() && id == wire::squashed(*ids, is_group));
    };
    if (!is_ours(was.uid, false)) return false;
    if (xattr) return is_acl_name(xattr->name) || xattr->name.starts_with("user.");
    const auto* set = op.AsSetAttr();
    const auto sets = [set](wire::SetAttrBits bit) {
        return set && (set->valid & static_cast<uint32_t>(bit)) != 0;
    };
    if (sets(wire::SetAttrBits::mode) && (set->mode & S_ISGID) != 0 && !is_ours(was.gid, true))
        return false;
    return (!sets(wire::SetAttrBits::uid) || is_ours(set->uid, false)) &&
           (!sets(wire::SetAttrBits::gid) || is_ours(set->gid, true));
}

Attr newborn(const Attr& parent, const wire::MakeT& op, const wire::LoggedOpT& logged) {
    const wire::CallerT& who = *logged.caller;
    const Birth birth{InodeId{logged.ino}, op.mode, op.rdev, who.uid, who.gid, op.target.size()};
    Attr attr = born_in(parent, birth, logged.time_ns);
    if (S_ISDIR(op.mode)) attr.allocated = kBlockSize;
    const std::optional<View> acl = parent.xattrs.find(kDefaultAclName);
    const InheritedAcls inherited = inherit_acls(acl, attr.mode, who.umask);
    attr.mode = inherited.mode;
    attr.flags |= inherited.flags;
    attr.xattrs = XattrSet::none();
    for (const std::string_view name : {kAclName, kDefaultAclName}) {
        if ((attr.flags & InodeFlags::of_xattr(name)) != 0)
            attr.xattrs = attr.xattrs.with(name, acl);
    }
    return attr;
}

}  // namespace lumeofs::client
