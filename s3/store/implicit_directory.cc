// SPDX-License-Identifier: Apache-2.0
#include "s3/store/implicit_directory.h"

#include <sys/stat.h>

#include "common/base/acl.h"
#include "common/wire/label.h"
#include "s3/store/label.h"
#include "s3/store/modes.h"

namespace lumeofs::s3::store {
namespace {

constexpr uint32_t kFlagsOfUsers = InodeFlags::kOfChattr | InodeFlags::kAcl |
                                   InodeFlags::kDefaultAcl | InodeFlags::kRule |
                                   InodeFlags::kSnapshots;

Result<bool> has_only_inherited_xattrs(const Connection& fs,
                                       InodeId directory,
                                       const std::optional<Bytes>& default_acl) {
    LFS_ASSIGN(const Bytes list, fs->list_xattrs(directory));
    const std::string names(as_text(list));
    for (size_t at = 0; at < names.size();) {
        const std::string name = &names[at];  // up to its NUL
        at += name.size() + 1;
        if (name == wire::kLabelName) continue;
        if (!is_acl_name(name)) return false;
        LFS_ASSIGN(const Bytes acl, fs->get_xattr(directory, name));
        if (acl != default_acl) return false;
    }
    return true;
}

}  // namespace

std::string implicit_label(const Connection& fs) {
    return Label{.kind = Label::Kind::implicit, .numbers = {entries(fs).uid(), entries(fs).gid()}}
        .encode();
}

Result<bool> is_as_created(const Connection& fs,
                           const FoundEntry& directory,
                           const client::Attr& parent) {
    std::vector<uint64_t> creator = Label::decode(directory.label).numbers;
    if (directory.label.empty()) creator = {entries(fs).uid(), entries(fs).gid()};
    if (creator.size() < 2) return false;
    LFS_ASSIGN(const std::optional<Bytes> default_acl, default_acl_of(fs, parent));
    const uint32_t setgid = parent.mode & S_ISGID;
    const InheritedAcls fresh = inherit_acls(default_acl, S_IFDIR | setgid | 0777, kGatewayUmask);
    const client::Attr& now = directory.attr;
    if (now.uid != creator[0] || now.gid != (setgid != 0 ? parent.gid : creator[1]) ||
        now.mode != fresh.mode ||
        (now.flags & kFlagsOfUsers) != (fresh.flags | (parent.flags & InodeFlags::kInherited)))
        return false;
    return has_only_inherited_xattrs(fs, now.ino, default_acl);
}

}  // namespace lumeofs::s3::store
