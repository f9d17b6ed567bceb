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
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/base/types.h"
#include "common/env/loop.h"
#include "fuse/nodes/node_generations.h"

namespace lumeofs::wire {
struct SavedNodesT;
}

namespace lumeofs::fusefs {

struct Place {
    InodeId parent;  // or a stand-in
    std::string name;
    bool operator==(const Place&) const = default;
};

class KnownNodes {
public:
    // A directory is *restless* if it changes its parent so often, in such steps, until it rests.
    static constexpr int kRestlessMoves = 4;
    static constexpr Nanos kStep = 250 * kMillisecond;
    static constexpr Nanos kRest = 2 * kSecond;

    // `random` keeps a handle of a stand-in from naming one of a later mount.
    KnownNodes(const Loop& loop, uint64_t random)
        : loop_(loop), next_stand_in_(kFirstStandIn + random % (~kFirstStandIn / 2)) {}

    // An answer named the inode, and the kernel got it. If it was elsewhere, the kernel may have
    // failed to move it, and does not say so.
    void named(const client::Attr& attr, const Place& place);
    // It has not failed. False if something else was said of the two since. Then doubt remains, and
    // while the directory is restless: threads obey their answers in any order.
    bool arrived(InodeId ino, const Place& place);
    void may_be_at(InodeId ino, const Place& place);  // in the kernel alone
    // May the kernel have this directory in another parent?
    bool is_elsewhere(const client::Attr& attr, const Place& place) const;
    bool was_elsewhere_lately(InodeId ino) const;  // within kRest
    bool has_moved_lately(InodeId ino) const;      // likewise, and to another parent in the cluster
    // Of a directory: the name that the kernel has for it now.
    std::optional<Place> place_of(InodeId ino) const;
    InodeId at(const Place& place) const;  // the directory that was named there last, if any
    // By the last sure places. "" for the root. A name that is lost ends with " (deleted)".
    std::string path_of(InodeId ino) const;
    InodeId parent_of(InodeId ino) const;  // likewise
    bool had_place(InodeId ino) const { return parent_of(ino) != InodeId{}; }
    void has_no_name(InodeId ino);  // in this mount
    // A rename of this mount: the kernel moves what it has by itself.
    void renamed(const Place& from, const Place& to, bool exchange);
    // The place is empty now, and the kernel knows it.
    void left(const Place& place) { at_.erase(place); }
    void retire(const Place& place);  // this mount has removed or replaced what was there
    uint32_t generation(InodeId ino) const { return generations_.of(ino); }
    NodeGenerations& generations() { return generations_; }
    void forget(InodeId ino, uint64_t count);
    // An answer about attributes.
    void seen(const client::Attr& attr);
    std::optional<client::Attr> last_seen(InodeId ino) const;  // if the kernel has it
    // The same of one that is gone.
    std::optional<client::Attr> removed(InodeId ino) const;
    std::vector<uint64_t> directories(size_t most) const;  // that have a place
    size_t size() const { return nodes_.size() + stand_ins_.size(); }
    uint64_t bytes() const;  // an estimate

    // To be named at `place`. It is there until forget().
    InodeId add_stand_in(InodeId directory, const Place& place);
    std::vector<InodeId> stood_in_at(const Place& place) const;             // the directories
    static constexpr uint64_t spare_number() { return kFirstStandIn - 1; }  // nor is this one
    InodeId unused_number() { return InodeId{next_stand_in_++}; }           // it stands for nothing
    static bool is_stand_in(InodeId node) { return node.value >= kFirstStandIn; }
    InodeId inode_of(InodeId node) const { return is_stand_in(node) ? stood_for(node) : node; }

    // For a live upgrade.
    void save(wire::SavedNodesT* saved) const;
    void restore(const wire::SavedNodesT& saved);

private:
    // No counter of inodes gets to half of its range.
    static constexpr uint64_t kFirstStandIn = ~uint64_t{0} << (kCounterBits - 1);

    struct Node {
        uint64_t names = 0;
        client::Attr attr;
        Place place;
        std::optional<Place> doubtful;  // named last; the kernel may still have an earlier one
        InodeId last_parent;            // in the cluster
        Nanos moved_at = 0;
        Nanos elsewhere_until = 0;
        int moves = 0;  // since its last rest
    };
    struct StandIn {
        InodeId directory;
        Place place;
    };
    struct Hash {
        size_t operator()(const Place& place) const;
    };
    bool is_restless(const Node& node) const;
    void count_move(Node& node, InodeId parent) const;
    bool is_at(InodeId ino, const Place& place) const { return at(place) == ino; }
    void put(InodeId ino, const Place& place, bool sure);
    void leave(InodeId ino, const Place& place);
    void forget_stand_in(InodeId stand_in);
    InodeId stood_for(InodeId stand_in) const;

    const Loop& loop_;
    std::unordered_map<InodeId, Node> nodes_;
    std::unordered_map<Place, InodeId, Hash> at_;  // what was said last to be there
    std::unordered_map<InodeId, StandIn> stand_ins_;
    std::unordered_map<Place, std::set<InodeId>, Hash> stand_ins_at_;
    uint64_t next_stand_in_;
    NodeGenerations generations_;
};

}  // namespace lumeofs::fusefs
