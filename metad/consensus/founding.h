// SPDX-License-Identifier: Apache-2.0
// The beginning of a cluster, and the way of a metad without a log into one.
//
// A metad with an empty directory makes its node uuid, and introduces itself to all peers of its
// configuration: this disk, no cluster, this list of peers. When ALL of them have just said the
// same of themselves, the one with the lowest node id founds the cluster (raft::Found): alone, by
// one durable entry that names the disks of the others as *awaited*. They get the log and become
// voters one after another, by ordinary changes. If only one peer has a cluster, or is silent,
// nobody founds.
//
// Invariant: nobody founds while a metad of the configuration knows of a cluster. It has either
// heard of one from a metad that had its log, and remembers that durably (Identity::known), or it
// was in one, by a record outside its directory (DriverOptions::known_cluster). It introduces
// itself with that cluster, whose disks may be lost or just not mounted yet. Only an administrator
// gives the cluster up, by emptying the metads that know it and deleting their records. Hearsay
// does not spread, so that can be done one metad at a time.
//
// A second, empty cluster is harmless even if the answers were out of date: consensus serves nobody
// while a member is awaited (RaftDriver::publish_leadership). So clients and chunkds never see a
// cluster that not every configured peer has stored as its own, and a peer with another one never
// does that. Two founders differ in their lists of peers, which are compared, or in their disks.
//   the founder dies            it has its entry and goes on, or has not and asks again
//   an awaited disk is emptied  its node comes with another one, which the leader takes instead:
//                               what has no vote has promised nothing
//   the founder's disk is lost  the others have a log but no leader, or know the cluster, and
//                               nothing was served yet: their directories are to be emptied too
// A metad that comes back empty to a cluster that has begun waits until it is taken in by a command
// (MemberChanges::readmit): only people know whether the old disk is gone for good.
// Pure functions; thread-safe.
#pragma once

#include <optional>
#include <string>

#include "metad/consensus/group.h"

namespace lumeofs::consensus {

// Stands for a cluster that is known to exist, but not by its name.
inline constexpr raft::Uuid kUnnamedCluster{0, 1};

// The membership to found the group with, if it is for this metad to do it now.
std::optional<raft::Membership> may_found(const Group& group);

// For people: why this metad without a log takes no part yet, and what to do.
std::string why_it_waits(const Group& group);
// For people: who of the configuration is no member, though it is meant to be; "" if all are.
std::string who_has_no_vote(const Group& group, const std::function<bool(NodeId)>& is_retired);

}  // namespace lumeofs::consensus
