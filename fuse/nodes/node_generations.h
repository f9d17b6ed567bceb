// SPDX-License-Identifier: Apache-2.0
// NodeGenerations: the generation with which each directory is given to the kernel.
//
// The kernel never uses the node of a directory again once it has removed it, but the trash can
// bring its number back. A higher generation then gives a new node, and any later change of the
// generation would break that node. single-thread: the loop.
#pragma once

#include <functional>
#include <unordered_map>

#include "client/base/types.h"

namespace lumeofs::fusefs {

class NodeGenerations {
public:
    using Visitor = std::function<void(InodeId ino, uint32_t generation)>;

    uint32_t of(InodeId ino) const;
    bool is_retired(InodeId ino) const;  // the kernel's node may have an earlier generation
    void retire(InodeId ino);            // the kernel is about to remove it
    void named(InodeId ino);             // the kernel has got it
    void forgotten(InodeId ino);  // the kernel has returned all lookups that this client counted
    void inherit(InodeId ino, uint32_t generation);  // from the client before this one

    void visit(const Visitor& visitor) const;  // those above 0
    void watch(Visitor watcher);               // visits them now, and each change later

private:
    struct Entry {
        uint32_t generation = 0;
        // Two nodes may share the number. Their lookups cannot be told apart, and a crash loses the
        // count, so the entry stays. Only directories that were in use when removed get here.
        bool is_permanent = false;
        bool is_named = false;  // with this generation
    };

    std::unordered_map<InodeId, Entry> entries_;
    Visitor watcher_;
};

}  // namespace lumeofs::fusefs
