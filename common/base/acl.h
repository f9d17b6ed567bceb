// SPDX-License-Identifier: Apache-2.0
// Acl: a POSIX access control list, in the form of the kernel's extended attributes: u32 2, then
// for each entry u16 tag, u16 permissions, u32 id.
//
// Three entries of an access ACL are the bits of the mode: owner, mask (without one: group),
// others. The mode alone counts for them, and is laid over the list whenever that is read. So chmod
// knows nothing of ACLs, and the two cannot disagree. Pure.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "common/base/bytes.h"

namespace lumeofs {

class Acl {
public:
    static constexpr size_t kBytesMax = 4'096;  // 511 entries; ext4 has a block for them

    static std::optional<Acl> parse(View bytes);  // nothing: acl_valid(3) would refuse it
    Bytes bytes() const;

    bool is_only_mode() const { return entries_.size() == 3; }
    uint32_t mode() const;
    Acl with_mode(uint32_t mode) const;
    // Adds permissions to the entry of the file's group, not to the mask. False: it has them all.
    bool grant_to_group(uint16_t bits);
    // For a user who is not the owner. `group`: that of the file.
    bool allows(uint32_t wanted,
                uint32_t uid,
                uint32_t group,
                const std::function<bool(uint32_t)>& in_group) const;
    using Is = std::function<bool(uint32_t id, bool is_group)>;
    // For anybody who is not the owner, and may take any of these ids.
    bool allows_one_of(uint32_t wanted, uint32_t group, const Is& may_be) const;
    void map_ids(const std::function<uint32_t(uint32_t id, bool is_group)>& to);

private:
    struct Entry {
        uint16_t tag = 0, bits = 0;
        uint32_t id = 0;
    };
    // Ascending by tag: the owner is first, the others are last, and the mask stands before them.
    std::vector<Entry> entries_;
};

// The mode of a new inode, and the ACLs (as InodeFlags) for which it gets a copy of its directory's
// default ACL. The umask counts only without one [58 umask against a default ACL].
struct InheritedAcls {
    uint32_t mode = 0;
    uint32_t flags = 0;
};
InheritedAcls inherit_acls(std::optional<View> default_acl, uint32_t mode, uint32_t umask);

}  // namespace lumeofs
