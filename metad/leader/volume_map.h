// SPDX-License-Identifier: Apache-2.0
// The cluster's map: which volumes there are, and on which metads each is wanted. Group 0 keeps it,
// and every metad has a replica of that group.
//
// Each change is a version: one record, which says all of one volume or one metad. The map is
// the newest of each. A group's number is never given again, so "deleted" holds for ever, and is
// believed of any replica, however far it lags. single-thread: the metad loop.
#pragma once

#include "metad/consensus/consensus.h"
#include "metad/leader/key_clock.h"
#include "metad/namespace/reads/state_reads.h"
#include "metad/placement/pace.h"

namespace lumeofs::metad {

struct Volume {
    uint32_t group = 0;
    std::string name;
    wire::VolumeState state = wire::VolumeState::creating;
    std::vector<NodeId> wanted;
    bool settled = false;
    Nanos since = 0;  // its last change

    bool is_deleted() const { return state == wire::VolumeState::deleted; }
    bool wants(NodeId node) const { return !is_deleted() && std::ranges::count(wanted, node) != 0; }
};

struct VolumeMap {
    static constexpr uint64_t kVersionsKept = 1'000;

    // As it was at that version.
    static VolumeMap of(const Records& records, uint64_t version = UINT64_MAX);
    // Erases one record that no version of the last kVersionsKept needs.
    static std::optional<RecordChange> erase_needless(const Records& records);

    const Volume* find(uint32_t group) const;
    Result<Volume> named(std::string_view name) const;  // of the living; Errc::not_found
    std::vector<Volume> living() const;

    uint64_t version = 0;
    std::map<uint32_t, Volume> volumes;
    std::map<NodeId, bool> hosts;  // of which somebody has said whether they are
    std::set<NodeId> joining;      // hosts for which the load is being evened out
};

// Group 0 as this metad has it. It may lag.
class ClusterView {
public:
    ClusterView(ClusterReads& state_in, const Consensus& consensus_in)
        : state(state_in), consensus(consensus_in) {}

    ClusterReads& state;
    const Consensus& consensus;
    // Shared by the leaders of all groups on this metad.
    const std::shared_ptr<CopyBudget> copy_budget = std::make_shared<CopyBudget>();
    KeyClock key_clock;

    // It rises with each change of the nodes or the records, also across a restore.
    uint64_t standing() const;
    const Records& records();
    const VolumeMap& map();
    std::string address_of(NodeId metad) const;  // "": it is no member

private:
    uint64_t read_at_ = 0;
    Records records_;
    VolumeMap map_;
};

}  // namespace lumeofs::metad
