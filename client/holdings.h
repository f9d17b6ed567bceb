// SPDX-License-Identifier: Apache-2.0
// Holdings: everything that would be lost with a mount's process, or lets it acknowledge more.
//
//   H1  A mount whose holdings are empty has no acknowledged change that is not committed or
//       salvaged, and can acknowledge none from memory until the leader grants it a write lease.
//
// An unmount, a live upgrade and `lumeofs cluster stop` all wait for this one condition.
// Plain value; thread-compatible.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/words.h"

namespace lumeofs::client {

struct Holdings {
    uint64_t bytes = 0;     // buffered
    uint64_t files = 0;     // with uncommitted changes
    uint64_t names = 0;     // entries of the name log
    uint64_t salvaged = 0;  // files that are not in a recovery directory yet
    uint64_t mappings = 0;  // files of which the kernel may have modified pages
    uint64_t leases = 0;    // for writing
    bool marks = false;     // of lost data, on their way to the cluster

    // Falls as the write-back makes progress.
    uint64_t amount() const { return bytes + files + names + salvaged; }
    bool empty() const { return describe().empty(); }

    // The first kind, for people.
    std::string describe() const {
        if (salvaged > 0) return count_text(salvaged, "file") + " to save in a recovery directory";
        if (files > 0) return "unwritten changes of " + count_text(files, "file");
        if (names > 0) return count_text(names, "unwritten directory operation");
        if (mappings > 0) return "mapped pages of " + count_text(mappings, "file");
        if (marks) return "marks of files that have lost data";
        return leases > 0 ? "write leases" : "";
    }
};

}  // namespace lumeofs::client
