// SPDX-License-Identifier: Apache-2.0
// VolumeDesk: the leader of group 0 looks after the map. It asks every metad about its volumes, in
// one question each, and changes the map one version at a time:
//
//   a volume's members are those that are wanted    it has settled; a new one serves from then on
//   a wanted metad is no host any more              the least loaded one is wanted in its place
//   a group has a leader, but no name               it is listed as found-N: the map was restored
//   a new volume stays without a leader             it is created again under a new group number
//   a new volume lacks only a silent minority       it serves, and settles when that is back
//   a metad has joined                              volumes move until the load is even
// single-thread: the metad loop.
#pragma once

#include "metad/jobs/base/job.h"
#include "metad/jobs/volumes/volume_facts.h"

namespace lumeofs::metad {

// The replicas of volumes on this metad.
struct LocalReplicas {
    std::function<Status(uint32_t group)> create;  // the first replica of a new group
    std::function<uint32_t()> last_group;          // 0 if there are none
};

class VolumeDesk final : public Job {
public:
    // It is given the map as it is when its turn has come.
    using Change = std::function<Result<wire::MapChangeT>(const VolumeMap&)>;
    using Changed = std::function<void(const Result<wire::MapChangeT>&)>;

    VolumeDesk(const JobContext& context, LocalReplicas local)
        : asker_(context.asker),
          report_event_(context.report_event),
          local_(std::move(local)),
          leader_(context.parts.leader) {}

    // `then` comes when all was asked anew; from inside if there can be no volume.
    void survey(Task then);
    std::vector<VolumeFacts> facts() const;  // of the living, by the last survey
    const std::set<NodeId>& answered() const { return answered_; }
    bool has_surveyed() const { return surveyed_at_ != 0; }
    void tick() override;

    void change(const std::string& who, Change make, Changed done);
    std::vector<Host> hosts(const VolumeMap& map) const;
    std::vector<ReplicaMove> plan(const VolumeMap& map) const;  // that evens out the load
    // Also above those that a restored map has forgotten. Requires: a survey.
    Result<uint32_t> next_group(const VolumeMap& map) const;

private:
    void ask_metads();
    void take(NodeId metad, const Json& said);
    std::optional<wire::MapChangeT> upkeep(const VolumeMap& map) const;
    std::optional<wire::MapChangeT> resume_creation(const VolumeMap& map,
                                                    const VolumeFacts& one) const;
    std::optional<wire::MapChangeT> even_out(const VolumeMap& map) const;
    void note_leaderless();
    void keep_up();
    void change_next();

    Asker& asker_;
    const EventSink report_event_;
    const LocalReplicas local_;
    Leader& leader_;
    std::map<uint32_t, VolumeFacts> heard_;
    std::set<NodeId> answered_;
    std::map<uint32_t, Nanos> leaderless_since_;  // volumes that are being created
    std::vector<Task> waiting_;
    bool is_asking_ = false;
    Nanos surveyed_at_ = 0;
    std::deque<std::tuple<std::string, Change, Changed>> changes_;  // the first is under way
};

// Nothing is given up while a metad is silent: the volume may be serving behind a cut in the
// network. The map does not tell which metads have it: it may be moving, or the map be an old one.
Status check_all_heard(const std::string& volume,
                       const ConsensusStatus& cluster,
                       const std::set<NodeId>& heard);
std::string metads_of(const ConsensusStatus& cluster);
wire::MapChangeT change_of(const Volume& volume, const std::string& what);
wire::MapChangeT change_of_host(NodeId metad, bool hosts, const std::string& what);

}  // namespace lumeofs::metad
