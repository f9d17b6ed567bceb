// SPDX-License-Identifier: Apache-2.0
#include "metad/service/registration.h"

#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/leader/porter.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kDuplicateRemembered = kHour;

Status check_current(Leader& leader,
                     const wire::RegisterT& op,
                     const NodeRow& row,
                     LiveNode& holder) {
    if (row.address == op.address || leader.settings.group != 0 || holder.given_up ||
        row.state == static_cast<uint8_t>(wire::NodeState::removed) ||
        older_disks(holder.disk_logs, op.disks).empty())
        return {};
    holder.refused = fmt::format(
        "the server at {} has an outdated copy of the disks of {}, which last ran at {}. Start the "
        "original. If that is lost, accept the copy with `lumeofs recovery start`",
        op.address,
        chunkd_name(row.id),
        row.address);
    return {Errc::busy, holder.refused};
}

}  // namespace

// Everybody calls an address with the ticket for the chunkd that has registered it. So a chunkd
// would cut off whoever is really there [103 the address of another]. A metad also goes by names
// and a virtual address that the leader does not know, all with its port.
Status check_address(Leader& leader, const wire::RegisterT& op, const std::string& from) {
    const auto own = leader.state.node(NodeId{op.node});
    if (own && own->address == op.address) return {};
    const bool comes_from_there = host_of(op.address) == host_of(from);
    for (const auto& metad : leader.consensus.status().members) {
        if (metad.address != op.address &&
            (comes_from_there || port_of(metad.address) != port_of(op.address)))
            continue;
        return Status(
            Errc::exist,
            fmt::format("{} advertises {}, which may lead to {} ({}): give it another \"port\"",
                        chunkd_name(NodeId{op.node}),
                        op.address,
                        metad_name(metad.node),
                        metad.address));
    }
    const auto chunkds = chunkd_keys(leader.state);
    const auto there = chunkds.find(op.address);
    if (there == chunkds.end() ||
        (comes_from_there && !leader.chunkds.nodes.may_serve(there->second.node)))
        return {};
    return Status(Errc::exist,
                  fmt::format("{0} advertises {1}, which {2} already uses: give it another "
                              "\"address\" or \"port\". If {2} is gone: lumeofs node remove {2}",
                              chunkd_name(NodeId{op.node}),
                              op.address,
                              chunkd_name(there->second.node)));
}

Status check_unique(Leader& leader,
                    const wire::RegisterT& op,
                    const std::shared_ptr<RpcPeer>& peer) {
    const NodeId id{op.node};
    const auto row = leader.state.node(id);
    LiveNode* holder = leader.chunkds.nodes.find(id);
    if (!row || holder == nullptr || row->uuid_high != op.uuid_high ||
        row->uuid_low != op.uuid_low || row->attempt == op.attempt || holder->peer == peer)
        return {};
    const Nanos now = leader.loop.now();
    Duplicates& others = holder->duplicates;
    if (!holder->may_serve(now) || (row->address == op.address && now >= others.contested_until)) {
        LFS_TRY(check_current(leader, op, *row, *holder));
        if (others.displaced.lock() == peer) others.contested_until = now + kMinute;
        others.displaced = holder->peer;
        others.waiting_since.clear();
        return {};
    }
    std::erase_if(others.waiting_since,
                  [now](const auto& one) { return now - one.second > kMinute; });
    const Nanos since = others.waiting_since.try_emplace(op.attempt, now).first->second;
    if (holder->last_beat - since < leader.settings.node_lease || leader.settings.group != 0) {
        return {Errc::busy,
                fmt::format("{} may still be running at {}: waiting for its lease to end",
                            chunkd_name(id),
                            row->address)};
    }
    others.report = fmt::format(
        "the server at {} has the same identity as {}, which is running at {}. Either may be the "
        "original: check before erasing anything. The clone needs an empty data_dir and its own "
        "node_id",
        row->address == op.address ? host_of(peer->address()) : op.address,
        chunkd_name(id),
        row->address);
    others.reported_until = now + kDuplicateRemembered;
    LFS_LOG(warn, "refused: {}", others.report);
    return {Errc::config, others.report};
}

}  // namespace lumeofs::metad
