// SPDX-License-Identifier: Apache-2.0
// MetadService: the contents page of this room. Receives the requests of clients and
// chunkds, answers not_leader with a hint where this metad does not lead, and otherwise hands
// them to the services of the current leadership, which it makes and destroys with it.
// single-thread: the metad loop.
#pragma once

#include <memory>
#include <optional>

#include "common/base/lifetime.h"
#include "common/rpc/server.h"
#include "metad/service/format_raise.h"
#include "metad/service/leader.h"
#include "metad/service/volume_directions.h"

namespace lumeofs::metad {

class CopyChecks;
class MirrorService;
class Mover;
class OldMetadata;
class Planner;
class ShardKeeper;
class SessionService;

// The parts of a leadership that administration looks at (metad/admin). Good while it lasts:
// callbacks go through Leader::guarded.
class NamespaceService;

struct LeaderParts {
    Leader& leader;
    SessionService& sessions;
    NamespaceService& names;
    const Mover& mover;
    CopyChecks& copies;
    OldMetadata& old;
    ShardKeeper& shards;
    const Planner& planner;
    MirrorService& mirror;
};

// The answer of a metad that does not serve the request.
void refuse(const RpcRequest& request,
            const Status& why,
            NodeId leader = {},
            const std::string& leader_address = "");

class MetadService {
public:
    MetadService(
        Loop& loop, Consensus& consensus, StateMachine& state, ServiceSettings settings, Prng prng);
    ~MetadService();

    void on_request(RpcPeer& peer, RpcRequest request);
    void on_gone(RpcPeer& peer);
    // Pushed to everybody when this metad starts to lead: the transport's list of peers.
    void set_peers(std::function<void(const std::function<void(RpcPeer&)>&)> for_each_peer);

    void set_exports(const ExportRules& rules);  // those of the configuration file
    const ExportRules& file_exports() const { return file_exports_; }
    // Brings the rules in force, ServiceSettings::exports, up to date and returns them.
    const ExportRules& update_exports();
    void set_disk(const DiskRoom& disk);
    // The group goes on from one disk, which may lack the last changes: see old_metadata.h.
    void adopt_when_leading() { adopts_next_ = true; }
    // It has seen no other leader since its start: all may have been put back meanwhile.
    void set_cold(bool cold) { cold_ = cold; }

    const RequestStats& requests() const { return *requests_; }
    const ServiceSettings& settings() const { return settings_; }
    bool leading() const { return leadership_ != nullptr; }
    // None: this metad does not lead, or the cluster is not founded yet.
    std::optional<LeaderParts> leadership();
    // Requires: it leads. `part` dies with this leadership, before all else.
    void keep_with_leadership(std::shared_ptr<void> part);
    // For the checks of the simulator; null when not leading.
    Leader* leader();

private:
    struct Leadership;

    void leadership_changed(bool ready);
    void begin_leadership();
    void bootstrap();
    void greet();
    void serve_early();
    void name_leader(const RpcRequest& request) const;

    Loop& loop_;
    Consensus& consensus_;
    StateMachine& state_;
    const ServiceSettings settings_;
    Prng prng_;
    const std::shared_ptr<RequestStats> requests_;
    std::function<void(const std::function<void(RpcPeer&)>&)> for_each_peer_;
    std::shared_ptr<Leadership> leadership_;
    std::vector<std::shared_ptr<Leadership>> ended_;
    Lifetime lifetime_;
    FormatRaise raise_{loop_, consensus_, state_};
    VolumeDirections directions_;
    DiskRoom disk_;
    ExportRules file_exports_;
    std::optional<uint64_t> exports_standing_;  // of group 0; none: the file was just read
    bool adopts_next_ = false;
    bool cold_ = false;
};

}  // namespace lumeofs::metad
