// SPDX-License-Identifier: Apache-2.0
// Loss: a chunk of which no member has a whole copy.
//
// Metad knows how far each chunk has got by clients' commits, and so how far a whole copy must
// reach. If no member has one, either nothing was ever committed, or it is lost with their disks.
// In the first case the chunk goes on from what is left, in an epoch of its own: who comes later
// with a commit for what was acknowledged before, and is lost, is told so by metad. (It is one
// decision with the commits, not an answer that is out of date when it arrives.) In the second case
// nobody gets old bytes, or zeros, for newer ones: it is an error until a node comes back that has
// all of it, member or not.
//
// A member whose replica may be on a missing disk counts as absent until that disk is mounted or
// removed. It refuses the gather with Errc::not_found. A primary with a complete replica then has
// it replaced at once, and any other keeps asking.
//
// The findings last from primaryship to primaryship, until one serves or another node leads.
// single-thread: the chunkd loop. Part of a Primaryship.
#pragma once

#include "chunkd/replication/roles/confirmation.h"

namespace lumeofs::replication {

class Primaryship;

class Loss {
public:
    Loss(ReplicaHost& host, Primaryship& lead, LocalCopy& copy, Confirmation& confirmation)
        : host_(host), lead_(lead), copy_(copy), confirmation_(confirmation) {}
    void take_over(const Loss& before) { found_ = before.found_; }
    // It is served again, or by another node.
    void forget();

    // Nobody who has answered has what was written.
    bool is_lost() const { return lost_; }
    // Programs get an error.
    bool is_given_up() const;
    // How long a member may be gone before it is given up.
    Nanos patience() const;
    // Nor will be: who is away cannot have what counts.
    bool nothing_committed();
    // Nobody has a whole copy. If some were whole before their disks lost something (a power cut of
    // all, and disks that had not kept what they said), the newest of them counts from now on; if
    // there is none, the chunk begins empty. False: not yet, or lost, or another member has the
    // newest, and will lead when we are out.
    bool go_on_from_what_is_left();
    // Some members have not answered: is there hope that one of them has it?
    void look();
    void tick(Nanos now);
    // Metad has agreed that what is left counts in this epoch.
    void told_to_go_on(Epoch epoch) { found_.goes_on = epoch; }

private:
    WriteName what_is_left() const;
    bool may_go_on(const WriteName& left);
    bool awaits_disk() const;
    bool are_all_absent() const;
    void note();
    void report(Nanos now);
    void ask_joiner();

    ReplicaHost& host_;
    Primaryship& lead_;
    LocalCopy& copy_;
    Confirmation& confirmation_;
    bool lost_ = false;
    Nanos asked_at_ = 0;  // whether it may go on; in this primaryship; 0 = not yet
    struct Found {
        Epoch goes_on;           // not served yet
        Nanos since = 0;         // also while they are asked anew; 0 = not lost
        Nanos agreed_since = 0;  // all members say so; 0 = one is away
        Nanos looked_at = 0;
        Nanos disk_awaited_at = 0;  // most recently; 0 = never
        Lack told = Lack::none;     // to people
    } found_;
};

}  // namespace lumeofs::replication
