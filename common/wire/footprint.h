// SPDX-License-Identifier: Apache-2.0
// What a mutation touches, as far as the request itself says. All code that recalls leases, blocks
// inodes or caches asks here, so that a new operation is described once: one that is forgotten does
// not compile. Pure.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs::wire {

// As renameat2(2) has them.
inline constexpr uint32_t kRenameNoReplace = 1;
inline constexpr uint32_t kRenameExchange = 2;
inline constexpr uint32_t kRenameWhiteout = 4;
inline bool are_rename_flags(uint32_t flags) {
    return flags == kRenameExchange || (flags & ~(kRenameNoReplace | kRenameWhiteout)) == 0;
}

struct Footprint {
    enum class After {
        changed,  // the name means the inode of the reply
        absent,
        unknown,
    };
    struct Name {
        InodeId parent;
        std::string_view name;  // of the request
        After after;
        bool taken_away = false;  // from the inode that has it now
        bool moved = false;       // with the inode that has it now
    };
    std::vector<InodeId> inodes;  // whose attributes or contents change
    std::vector<Name> names;      // their directories change, too
    InodeId write_lease;          // only its holder may do this
    bool gives_lease_back = false;
    InodeId source;  // its chunks get shared: nobody may keep a right to write into them (I17)
    bool takes_all_leases = false;  // of `inodes` and `source`, the asker's own too
    bool may_cut = false;           // chunks that others may have to learn of
};

Footprint footprint_of(const MutationOpUnion& op);

// It may stand in a name log: it changes few rows, and cuts no chunk.
bool fits_batch(const MutationOpUnion& op);
InodeId attributes_changed_by(const MutationOpUnion& op);  // SetAttr or an xattr change; else 0
bool changes_acl(const MutationOpUnion& op);
bool may_replace(const MutationOpUnion& op);  // it may point an existing name to another inode
// It leaves the contents of the file alone, and whether a store into a mapping can be written.
bool keeps_data(const MutationOpUnion& op, InodeId file);
inline bool is_write_back(const MutationOpUnion& op) {
    return op.AsWriteInline() || op.AsAllocate() || op.AsCommitWrite();
}

// The inode that the request is about, or the directory that it looks into; 0: none.
InodeId subject_of(const QueryOpUnion& op);
uint64_t* subject_field(QueryOpUnion& op);  // or null

}  // namespace lumeofs::wire
