// SPDX-License-Identifier: Apache-2.0
// KnownNodes: the directories, FIFOs, sockets and devices of which the kernel has a node, how each
// looked last, and where a directory was.
//
// A program may stand in a directory, or have it open, while another client removes it. Nobody
// tells us that a FIFO is open. The cluster knows nothing of such an inode, but fstat(2) has to
// answer, and the kernel asks for attributes before whatever is to fail with ENOENT. So it is
// answered from here, without links, as on a local file system. Counted as the kernel counts: one
// for each answer that named the node, less what it forgets.
//
// A *stand-in* is a second node of a directory, for one call that cannot get the first one
// (second_tries.h). Its number is used once, and is no inode's. single-thread: the loop.
#pragma once

#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/types.h"
#include "common/env/loop.h"

namespace lumeofs::fusefs {

struct Place {
    InodeId parent;  // or a stand-in
    std::string name;
    bool operator==(const Place&) const = default;
};

class KnownNodes {
public:
    // A directory that changes its parent twice in this time is *restless* for as long again.
    static constexpr Nanos kRest = 250 * kMillisecond;

    explicit KnownNodes(const Loop& loop) : loop_(loop) {}

    // An answer named the inode, and the kernel got it. If it was elsewhere, the kernel may have
    // failed to move it, and does not say so.
    void named(const client::Attr& attr, const Place& place);
    // It has not failed. False if something else was said of the two since. Then doubt remains, and
    // while the directory is restless: threads obey their answers in any order.
    bool arrived(InodeId ino, const Place& place);
    void may_be_at(InodeId ino, const Place& place);
    // May the kernel have this directory in another parent?
    bool is_elsewhere(const client::Attr& attr, const Place& place) const;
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
    std::optional<client::Attr> last_seen(InodeId ino) const;  // if the kernel has it
    // The same of one that is gone.
    std::optional<client::Attr> removed(InodeId ino) const;
    std::vector<uint64_t> directories(size_t most) const;  // that have a place
    size_t size() const { return nodes_.size() + stand_ins_.size(); }

    // To be named at `place`. It is there until forget().
    InodeId add_stand_in(InodeId directory, const Place& place);
    static bool is_stand_in(InodeId node) { return node.value >= kFirstStandIn; }
    InodeId inode_of(InodeId node) const { return is_stand_in(node) ? stood_for(node) : node; }

private:
    // No counter of inodes gets to half of its range.
    static constexpr uint64_t kFirstStandIn = ~uint64_t{0} << (kCounterBits - 1);

    struct Node {
        uint64_t names = 0;
        client::Attr attr;
        Place place;
        std::optional<Place> doubtful;  // named last; the kernel may still have an earlier one
        Nanos at_rest_from = 0;
        Nanos restless_until = 0;
    };
    static size_t key(const Place& place);
    bool is_at(InodeId ino, const Place& place) const;
    void put(InodeId ino, const Place& place, bool sure);
    void leave(InodeId ino, const Place& place);
    InodeId stood_for(InodeId stand_in) const;

    const Loop& loop_;
    std::unordered_map<InodeId, Node> nodes_;
    std::unordered_map<size_t, InodeId> at_;  // by key(): what was said last to be there
    std::unordered_map<InodeId, InodeId> stand_ins_;
    uint64_t next_stand_in_ = kFirstStandIn;
};

}  // namespace lumeofs::fusefs
