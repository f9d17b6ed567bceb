// SPDX-License-Identifier: Apache-2.0
// XattrSet: the extended attributes that travel with an inode's attributes, and that the same lease
// covers (N17). Copies share their bytes. Pure.
//
// A *complete* set has all attributes of the inode. If there is a file capability, which any write
// removes, or the attributes other than ACLs exceed kSmallBytes, the set has only the ACLs.
// The access ACL is as stored: the inode's mode must be laid over it (acl.h).
//
// Encoding: no bytes if nothing is known. Otherwise u8 `complete`, and then for each attribute, in
// the order of names: u8 name length, u16 value length, name, value.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"

namespace lumeofs {

class XattrSet {
public:
    static constexpr size_t kSmallBytes = 512;  // names and values

    XattrSet() = default;    // unknown
    static XattrSet none();  // complete and empty
    // Malformed bytes give an unknown set, so the client asks the leader.
    static XattrSet decode(std::string_view bytes);
    std::string_view encoded() const { return bytes_ ? *bytes_ : std::string_view(); }

    bool is_known() const { return bytes_ != nullptr; }
    bool is_complete() const { return bytes_ && bytes_->front() == 1; }
    std::optional<View> find(std::string_view name) const;
    std::vector<std::string_view> names() const;
    size_t heap_bytes() const;

    // Sets an attribute, or without a value removes it. An unknown set stays unknown.
    XattrSet with(std::string_view name, std::optional<View> value) const;
    XattrSet only_acls() const;

private:
    explicit XattrSet(std::string_view valid_bytes);

    std::shared_ptr<const std::string> bytes_;
};

}  // namespace lumeofs
