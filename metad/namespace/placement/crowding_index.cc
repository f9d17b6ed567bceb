// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/placement/crowding_index.h"

#include "common/base/checksum.h"
#include "metad/namespace/placement/node_hosts.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kCrowdingPerStep = 256;

const CrowdingTable::Servers& servers_of(Tables& t) {
    std::optional<CrowdingTable::Servers>& cached = t.crowding.servers;
    if (cached && cached->nodes_version == t.state.nodes_version) return *cached;
    CrowdingTable::Servers found{t.state.nodes_version};
    uint64_t digest = 0;
    for (const NodeRow& row : nodes_with_hosts(t)) {
        const bool stays = row.state != static_cast<uint8_t>(wire::NodeState::removed);
        found.all.push_back({.node = row.id, .zone = row.zone, .usable = stays, .host = row.host});
        digest = checksum_seeded(as_view(row.zone), digest + row.id.value);
        digest = checksum_seeded(as_view(row.host), digest + (stays ? 1 : 0));
    }
    found.domains = FailureDomains(found.all);
    if (found.domains.matter()) found.digest = digest | 1;
    cached = std::move(found);
    return *cached;
}

// A chunk with a surplus member is tested when that has left.
CrowdingEntry crowding_of(Tables& t, const ChunkRow& row) {
    const CrowdingTable::Servers& servers = servers_of(t);
    if (servers.digest == 0 || row.members.size() > row.wanted) return {};
    return {servers.domains.improvement(row.holders(), servers.all, 0).has_value(),
            row.stripe && servers.domains.most_in_one_zone(row.holders()) > row.stripe->m()};
}

bool is_unused(const CrowdingSummary& index) {
    return index.digest == 0 && index.spreadable + index.exposed == 0;
}

}  // namespace

void update_crowding(Tables& t) {
    if (t.state.nodes_version == t.state.applied &&
        servers_of(t).digest != t.crowding.summary().digest) {
        t.crowding.save_walk(servers_of(t).digest, ChunkId{});
        walk_crowding(t);
    }
    if (t.due.notes.placed.empty() || is_unused(t.crowding.summary())) return;
    for (const ChunkId id : t.due.notes.placed) {
        const std::optional<ChunkRow> row = t.chunks.load(id);
        t.crowding.save(id, row ? crowding_of(t, *row) : CrowdingEntry());
    }
}

void walk_crowding(Tables& t) {
    const CrowdingSummary index = t.crowding.summary();
    if (!index.walked_to) return;
    std::vector<ChunkRow> rows;
    if (!is_unused(index)) rows = t.chunks.page(*index.walked_to, kCrowdingPerStep);
    for (const ChunkRow& row : rows) t.crowding.save(row.id, crowding_of(t, row));
    t.crowding.save_walk(
        index.digest,
        rows.size() < kCrowdingPerStep ? std::nullopt : std::optional(rows.back().id));
}

bool is_crowding_indexed(Tables& t) {
    const CrowdingSummary index = t.crowding.summary();
    if (t.late.exist() && index.digest != servers_of(t).digest) return false;
    if (is_unused(index)) return true;
    for (auto rows = t.chunks.page({}, kCrowdingPerStep); !rows.empty();
         rows = t.chunks.page(rows.back().id, kCrowdingPerStep)) {
        for (const ChunkRow& row : rows) {
            if (index.walked_to.value_or(row.id) < row.id) return true;
            if (t.crowding.load(row.id) != crowding_of(t, row)) return false;
        }
    }
    return true;
}

}  // namespace lumeofs::metad
