// SPDX-License-Identifier: Apache-2.0
#include "s3/store/modes.h"

#include <sys/stat.h>

#include "common/base/acl.h"

namespace lumeofs::s3::store {

Result<std::optional<Bytes>> default_acl_of(const Connection& fs, const client::Attr& directory) {
    if ((directory.flags & InodeFlags::kDefaultAcl) == 0) return std::optional<Bytes>();
    LFS_ASSIGN(Bytes acl, fs->get_xattr(directory.ino, std::string(kDefaultAclName)));
    return std::optional(std::move(acl));
}

uint32_t group_in(const Connection& fs, const client::Attr& directory) {
    return (directory.mode & S_ISGID) != 0 ? directory.gid : entries(fs).gid();
}

Result<uint32_t> mode_like(const Connection& fs,
                           const client::Attr& old,
                           const client::Attr& parent) {
    const uint32_t kept = 0600 | (old.mode & 0777), only_owner = kept & 0700;
    const uint32_t group = group_in(fs, parent);
    LFS_ASSIGN(const std::optional<Bytes> inherited, default_acl_of(fs, parent));
    const std::optional<Acl> acl = inherited ? Acl::parse(*inherited) : std::nullopt;
    if ((old.flags & InodeFlags::kAcl) == 0) {
        if (group == old.gid && (!acl || acl->is_only_mode())) return kept;
        return only_owner | (kept & (kept >> 3) & 7) * 011;  // the rights that everybody had
    }
    if (!acl || group != old.gid) return only_owner;
    const Result<Bytes> had = fs->get_xattr(old.ino, std::string(kAclName));
    if (!had) return had.code() == Errc::nodata ? Status(Errc::again) : had.status();
    return *had == acl->with_mode(old.mode).bytes() ? kept : only_owner;
}

Result<bool> is_as_open_as_new(const Connection& fs,
                               const client::Attr& directory,
                               const client::Attr& bucket) {
    LFS_ASSIGN(const std::optional<Bytes> inherited, default_acl_of(fs, bucket));
    LFS_ASSIGN(const std::optional<Bytes> own, default_acl_of(fs, directory));
    const InheritedAcls fresh = inherit_acls(inherited, S_IFDIR | 0777, kGatewayUmask);
    const bool has_acl = (directory.flags & InodeFlags::kAcl) != 0;
    if (own != inherited || (fresh.mode & ~directory.mode & 055) != 0 ||
        has_acl != ((fresh.flags & InodeFlags::kAcl) != 0))
        return false;
    if (!inherited) return true;  // everybody may read it
    if (directory.gid != group_in(fs, bucket)) return false;
    if (!has_acl) return true;
    LFS_ASSIGN(const Bytes acl, fs->get_xattr(directory.ino, std::string(kAclName)));
    return acl == *inherited;
}

}  // namespace lumeofs::s3::store
