// SPDX-License-Identifier: Apache-2.0
#include "common/base/acl.h"

#include <sys/stat.h>

#include "common/base/inode_flags.h"

namespace lumeofs {
namespace {

constexpr uint32_t kAclVersion = 2;
enum AclTag : uint16_t {
    kOwner = 1,
    kUser = 2,
    kOwnGroup = 4,
    kGroup = 8,
    kMask = 16,
    kOthers = 32
};

}  // namespace

std::optional<Acl> Acl::parse(View bytes) {
    if (bytes.size() % 8 != 4 || get_le<uint32_t>(bytes.data()) != kAclVersion) return std::nullopt;
    Acl acl;
    int seen = 0, last = 0;
    for (size_t at = 4; at < bytes.size(); at += 8) {
        Entry entry{get_le<uint16_t>(&bytes[at]), get_le<uint16_t>(&bytes[at + 2]), UINT32_MAX};
        const bool named = entry.tag == kUser || entry.tag == kGroup;
        const bool follows = entry.tag > last || (named && entry.tag == last);
        if (!follows || entry.tag > kOthers || (entry.tag & (entry.tag - 1)) != 0 ||
            entry.bits > 7) {
            return std::nullopt;
        }
        if (named) entry.id = get_le<uint32_t>(&bytes[at + 4]);
        seen |= last = entry.tag;
        acl.entries_.push_back(entry);
    }
    const int needed = kOwner | kOwnGroup | kOthers | ((seen & (kUser | kGroup)) != 0 ? kMask : 0);
    return (seen & needed) == needed ? std::optional(acl) : std::nullopt;
}

Bytes Acl::bytes() const {
    Bytes out(4 + 8 * entries_.size());
    put_le(out.data(), kAclVersion);
    for (size_t i = 0; i < entries_.size(); ++i) {
        put_le(&out[4 + 8 * i], entries_[i].tag);
        put_le(&out[6 + 8 * i], entries_[i].bits);
        put_le(&out[8 + 8 * i], entries_[i].id);
    }
    return out;
}

uint32_t Acl::mode() const {
    return static_cast<uint32_t>(entries_.front().bits << 6 | entries_.end()[-2].bits << 3 |
                                 entries_.back().bits);
}

Acl Acl::with_mode(uint32_t mode) const {
    Acl acl = *this;
    acl.entries_.front().bits = mode >> 6 & 7;
    acl.entries_.end()[-2].bits = mode >> 3 & 7;
    acl.entries_.back().bits = mode & 7;
    return acl;
}

bool Acl::grant_to_group(uint16_t bits) {
    for (Entry& entry : entries_) {
        if (entry.tag != kOwnGroup || (entry.bits & bits) == bits) continue;
        entry.bits |= bits;
        return true;
    }
    return false;
}

bool Acl::allows(uint32_t wanted,
                 uint32_t uid,
                 uint32_t group,
                 const std::function<bool(uint32_t)>& in_group) const {
    bool member = false;
    for (const Entry& entry : entries_) {
        const bool enough = (entry.bits & entries_.end()[-2].bits & wanted) == wanted;
        if (entry.tag == kUser && entry.id == uid) return enough;
        if (entry.tag != kOwnGroup && entry.tag != kGroup) continue;
        if (!in_group(entry.tag == kGroup ? entry.id : group)) continue;
        if (enough) return true;
        member = true;
    }
    return !member && (entries_.back().bits & wanted) == wanted;
}

bool Acl::allows_one_of(uint32_t wanted, uint32_t group, const Is& may_be) const {
    for (const Entry& entry : entries_) {
        if (entry.tag != kUser && entry.tag != kOwnGroup && entry.tag != kGroup) continue;
        const bool enough = (entry.bits & entries_.end()[-2].bits & wanted) == wanted;
        if (enough && may_be(entry.tag == kOwnGroup ? group : entry.id, entry.tag != kUser))
            return true;
    }
    return (entries_.back().bits & wanted) == wanted;
}

void Acl::map_ids(const std::function<uint32_t(uint32_t id, bool is_group)>& to) {
    for (Entry& entry : entries_) {
        if (entry.tag == kUser || entry.tag == kGroup) entry.id = to(entry.id, entry.tag == kGroup);
    }
}

InheritedAcls inherit_acls(std::optional<View> default_acl, uint32_t mode, uint32_t umask) {
    if (S_ISLNK(mode)) return {mode, 0};
    const std::optional<Acl> acl = default_acl ? Acl::parse(*default_acl) : std::nullopt;
    if (!acl) return {mode & ~(umask & 0777), 0};
    return {mode & (~0777u | acl->mode()),
            (S_ISDIR(mode) ? InodeFlags::kDefaultAcl : 0) |
                (acl->is_only_mode() ? 0 : InodeFlags::kAcl)};
}

}  // namespace lumeofs
