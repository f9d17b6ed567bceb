// SPDX-License-Identifier: Apache-2.0
// KnownNodes: the directories, FIFOs, sockets and devices of which the kernel has a node, how each
// looked last, and where a directory was.
//
// A program may stand in a directory, or have it open, while another client removes it. Nobody
// tells us that a FIFO is open. The cluster knows nothing of such an inode, but fstat(2) has to
// answer, and the kernel asks for attributes before whatever is to fail with ENOENT. So it is
// answered from here, without links, as on a local file system. Counted as the kernel counts: one
// for each answer that named the node, less what it forgets. single-thread: the loop.
#pragma once

#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/types.h"

namespace lumeofs::fusefs {

struct Place {
    InodeId parent;
    std::string name;
    bool operator==(const Place&) const = default;
};

// Of a directory at a new place. The kernel does not say whether it has moved it (taken_locks.h).
enum class Arrival { sure, doubtful };

class KnownNodes {
public:
    // An answer named the inode, and the kernel got it.
    void named(const client::Attr& attr, const Place& place, Arrival arrival = Arrival::sure);
    // The last doubtful one has come about.
    void arrived(InodeId ino);
    // In which other parent the kernel may still have a directory that it is about to hear of at
    // `place`. Without a name if it has lost that: a program may be on its way through it still.
    std::optional<Place> elsewhere(const client::Attr& attr, const Place& place) const;
    // Rises when a directory is surely named. 0: the kernel has no node.
    uint64_t last_named(InodeId ino) const;
    // Of a directory: the name that the kernel has for it now.
    std::optional<Place> place_of(InodeId ino) const;
    bool had_place(InodeId ino) const;
    void has_no_name(InodeId ino);  // in this mount
    // A rename of this mount: the kernel moves what it has by itself.
    void renamed(const Place& from, const Place& to, bool exchange);
    // The place is empty now, and the kernel knows it.
    void left(const Place& place) { at_.erase(key(place)); }
    void forget(InodeId ino, uint64_t count);
    // An answer about attributes.
    void seen(const client::Attr& attr);
    // Of one that is gone, if the kernel has it.
    std::optional<client::Attr> removed(InodeId ino) const;
    std::vector<uint64_t> directories(size_t most) const;  // that have a place
    size_t size() const { return nodes_.size(); }

private:
    struct Node {
        uint64_t names = 0;
        uint64_t last_named = 0;
        client::Attr attr;
        Place place;
        std::optional<Place> doubtful;
    };
    static size_t key(const Place& place);
    void put(InodeId ino, Node& node, const Place& place);
    void leave(InodeId ino, const Place& place);

    uint64_t answers_ = 0;
    std::unordered_map<InodeId, Node> nodes_;
    std::unordered_map<size_t, InodeId> at_;  // by key(): what was said last to be there
};

}  // namespace lumeofs::fusefs
