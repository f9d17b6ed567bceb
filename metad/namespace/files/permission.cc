// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/files/permission.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/wire/id_map.h"

namespace lumeofs::metad {
namespace {

// An owner can give himself any right.
bool may_at_best(const wire::IdMap& ids, const InodeRow& inode, uint32_t wanted) {
    const auto may_be = [&ids](uint32_t id, bool group) { return wire::may_be(ids, id, group); };
    if (may_be(inode.uid, false) || (inode.mode & wanted) == wanted) return true;
    if (inode.acl) return inode.acl->with_mode(inode.mode).allows_one_of(wanted, inode.gid, may_be);
    return may_be(inode.gid, true) && (inode.mode >> 3 & wanted) == wanted;
}

}  // namespace

bool is_privileged(const wire::CallerT& caller) {
    return !caller.ids && (!caller.check || caller.uid == 0);
}

bool keeps_setgid(const wire::CallerT& caller, uint32_t gid) {
    if (!caller.check && caller.ids) return wire::may_be(*caller.ids, gid, true);
    return is_privileged(caller) || in_group(caller, gid);
}

bool in_group(const wire::CallerT& caller, uint32_t gid) {
    return caller.gid == gid ||
           std::find(caller.groups.begin(), caller.groups.end(), gid) != caller.groups.end();
}

bool may(const wire::CallerT& caller, const InodeRow& inode, uint32_t wanted) {
    if (!caller.check) return !caller.ids || may_at_best(*caller.ids, inode, wanted);
    if (caller.uid == 0) {
        return (wanted & kMayExecute) == 0 || inode.is_dir() || (inode.mode & 0111) != 0;
    }
    uint32_t bits = inode.mode & 7;
    if (caller.uid == inode.uid) {
        bits = (inode.mode >> 6) & 7;
    } else if (inode.acl && (inode.mode & S_IRWXG) != 0) {
        const auto member = [&caller](uint32_t gid) { return in_group(caller, gid); };
        return inode.acl->with_mode(inode.mode).allows(wanted, caller.uid, inode.gid, member);
    } else if (in_group(caller, inode.gid)) {
        bits = (inode.mode >> 3) & 7;
    }
    return (bits & wanted) == wanted;
}

bool owns(const wire::CallerT& caller, const InodeRow& inode) {
    if (!caller.check && caller.ids) return wire::may_be(*caller.ids, inode.uid, false);
    return is_privileged(caller) || caller.uid == inode.uid;
}

Errc may_add(const wire::CallerT& caller, const InodeRow& dir) {
    if (dir.has(InodeFlags::kImmutable)) return Errc::perm;
    return may(caller, dir, kMayWrite | kMayExecute) ? Errc::ok : Errc::acces;
}

Errc may_remove(const wire::CallerT& caller, const InodeRow& dir, const InodeRow& victim) {
    if (dir.has(InodeFlags::kProtected) || victim.has(InodeFlags::kProtected)) return Errc::perm;
    if (!may(caller, dir, kMayWrite | kMayExecute)) return Errc::acces;
    if ((dir.mode & S_ISVTX) != 0 && !owns(caller, victim) && !owns(caller, dir)) return Errc::perm;
    return Errc::ok;
}

}  // namespace lumeofs::metad
