// SPDX-License-Identifier: Apache-2.0
// The flags of an inode: those of chattr(1), with the numbers of Linux, and ours. Ours say which
// extended attributes it has of those that the kernel asks for all the time. They are stored, and
// never change. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace lumeofs {

inline constexpr std::string_view kAclName = "system.posix_acl_access";
inline constexpr std::string_view kDefaultAclName = "system.posix_acl_default";
inline constexpr std::string_view kCapabilityName = "security.capability";
// These are not stored as such, and never listed (metad/namespace/ops/set_rule.cc).
inline constexpr std::string_view kVirtualPrefix = "lumeofs.";
inline constexpr std::string_view kPolicyName = "lumeofs.policy";
inline constexpr std::string_view kQuotaBytesName = "lumeofs.quota.bytes";
inline constexpr std::string_view kQuotaInodesName = "lumeofs.quota.inodes";
inline constexpr std::string_view kQuotaGraceName = "lumeofs.quota.grace";
inline constexpr std::string_view kTrashName = "lumeofs.trash";
inline constexpr std::string_view kDirstatName = "lumeofs.dirstat";
inline constexpr std::string_view kChunksName = "lumeofs.chunks";

constexpr bool is_acl_name(std::string_view name) {
    return name == kAclName || name == kDefaultAclName;
}

struct InodeFlags {
    static constexpr uint32_t kImmutable = 0x10;
    static constexpr uint32_t kAppendOnly = 0x20;
    static constexpr uint32_t kNoDump = 0x40;
    static constexpr uint32_t kNoAtime = 0x80;
    static constexpr uint32_t kProtected = kImmutable | kAppendOnly;
    static constexpr uint32_t kInherited = kNoDump | kNoAtime;
    static constexpr uint32_t kOfChattr = kProtected | kInherited;

    static constexpr uint32_t kAcl = 1;
    static constexpr uint32_t kDefaultAcl = 2;
    static constexpr uint32_t kCapability = 4;
    static constexpr uint32_t kLinkable = 8;          // it was made without a name, and may get one
    static constexpr uint32_t kReservesTail = 0x100;  // it may have space behind its end
    static constexpr uint32_t kRule = 0x200;       // it has a policy, a quota or a trash of its own
    static constexpr uint32_t kSnapshots = 0x400;  // a directory of which there are some
    static constexpr uint32_t kTrashed = 0x800;    // only the trash has it
    static constexpr uint32_t kIncomplete = 0x1000;  // its writer may have uncommitted data
    // Format 3: a new file that may have been closed before its data was committed, or (format 5)
    // an output that has lost data. Only its writer can open it, unless the open truncates.
    static constexpr uint32_t kDataPending = 0x2000;
    static constexpr uint32_t kMayLackData = kIncomplete | kDataPending;
    // Format 3: an unchanged recovery copy. Its holes count towards no quota.
    static constexpr uint32_t kRecoveryCopy = 0x4000;
    // Format 4: a mount has lost acknowledged data of the file. It gets no new name until its data
    // is changed, or its mtime is set to the present.
    static constexpr uint32_t kLostData = 0x10000;
    // Format 3: a writer has announced overwrites and has not returned its lease. If it has
    // crashed, only the primaries know the outcome of its last writes [100].
    static constexpr uint32_t kOverwriting = 0x8000;
    // Format 3: an open orphan that counts towards quotas. Clients never see this flag.
    static constexpr uint32_t kHeld = 0x100000;

    // The flag that says whether an inode has this extended attribute; 0: none does.
    static constexpr uint32_t of_xattr(std::string_view name) {
        return name == kAclName          ? kAcl
               : name == kDefaultAclName ? kDefaultAcl
               : name == kCapabilityName ? kCapability
                                         : 0;
    }
};

}  // namespace lumeofs
