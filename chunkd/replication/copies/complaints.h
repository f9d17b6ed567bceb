// SPDX-License-Identifier: Apache-2.0
// Complaints: members that fail a primary, and why another node should lead. Metad is told, and
// says who is in the configuration from now on.
//
// Late is not dead: a member that is connected has kBusyMemberPatience, and one member at most is
// ever given up for lateness until the primary serves again [37].
// single-thread: the chunkd loop. Part of a Primaryship.
#pragma once

#include "chunkd/replication/copies/local_copy.h"
#include "chunkd/replication/copies/other_copy.h"

namespace lumeofs::replication {

inline constexpr Nanos kReportAgain = 2 * kSecond;

class Complaints {
public:
    Complaints(ReplicaHost& host, LocalCopy& copy) : host_(host), copy_(copy) {}
    void take_over(const Complaints& before) { late_reported_ = before.late_reported_; }
    void forget_late() { late_reported_ = false; }

    void about_us(Nanos now);
    void about(std::vector<OtherCopy>& others, Nanos now);

private:
    void report(std::vector<NodeId> failed, Errc why);

    ReplicaHost& host_;
    LocalCopy& copy_;
    bool late_reported_ = false;
};

}  // namespace lumeofs::replication
