// SPDX-License-Identifier: Apache-2.0
// Room: a primary whose members, or whose own disks, are full [20 full disk, only copy in the log].
//
// A write that needs room is refused before anybody applies it. Members without room are reported
// to metad, which answers with
//   - a configuration without them, if enough others are well: those go on, and one more is
//     filled elsewhere;
//   - a joiner on a node with room, if too few would be left: it is filled, then they
//     are reported again;
//   - the configuration as it is, if no node has room: the program is told so.
// The write waits here meanwhile. A member that finds itself full only when it gets the write (we
// had not heard of its room for a while) takes it into its reserve (WriteRecord::admitted); if it
// does not fit there either, the write stays undecided until the member is out or has room again.
// single-thread: the chunkd loop. Part of a Primaryship.
#pragma once

#include "chunkd/replication/roles/client_requests.h"

namespace lumeofs::replication {

class Primaryship;

class Room {
public:
    Room(ReplicaHost& host, Primaryship& lead, LocalCopy& copy, ClientRequests& requests)
        : host_(host), lead_(lead), copy_(copy), requests_(requests) {}
    void take_over(const Room& before) { full_until_ = before.full_until_; }

    // Of the fullest member.
    uint64_t least() const;
    // That the write needs and that is not known to be there.
    uint64_t new_bytes(const ClientWrite& write) const;
    void find(const std::shared_ptr<ClientWrite>& write);
    // The same for bytes of the chunk's origin, which come before all writes. False: not now.
    bool find_for_clone(uint64_t bytes);
    // Our disk has refused a write.
    void refused() { own_full_ = true; }
    void tick(Nanos now);
    // Metad says that no other node has room for a copy either, except possibly the joiner.
    void told_full(bool has_joiner);
    // Writes in doubt, and the origin's bytes, come before all others, and nobody has room even for
    // them.
    bool none_to_settle() const;
    // A write stays undecided because no node has space for it.
    bool is_stuck() const;

private:
    bool member_refuses() const;  // a write under way, for want of room
    bool cannot_settle() const;
    void ask(uint64_t needed);
    void ask_anew();

    ReplicaHost& host_;
    Primaryship& lead_;
    LocalCopy& copy_;
    ClientRequests& requests_;
    bool own_full_ = false;
    bool clone_waits_ = false;
    Nanos asked_at_ = 0;    // metad was asked who has room; 0 = not
    Nanos full_until_ = 0;  // nobody has, as far as we were told
};

}  // namespace lumeofs::replication
