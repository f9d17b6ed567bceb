// SPDX-License-Identifier: Apache-2.0
// What the cluster can spare, and so what may be done. Declared in diagnose.h.
#include <fmt/format.h>

#include <numeric>
#include <set>

#include "common/base/words.h"
#include "metad/admin/health/diagnose.h"
#include "metad/admin/health/volume_trouble.h"
#include "metad/placement/capacity.h"

namespace lumeofs::metad {

using fmt::format;
using wire::NodeState;

namespace {

// Voters that are reachable and up to date, minus the size of a majority.
int beyond_majority(const Facts& facts, NodeId without) {
    int voters = 0, ready = 0;
    for (const auto& member : facts.group.members) {
        if (member.learner) continue;
        ++voters;
        if (member.node != without && answers(member) && member.serves) ++ready;
    }
    return ready - (voters / 2 + 1);
}

// That any chunk of the node may be meant to have, in any volume.
size_t fewest_copies(const Facts& facts, NodeId node) {
    const auto& own = facts.count.sole_holders;
    size_t fewest = std::max<size_t>(facts.fewest_by_policy, own && !own->contains(node) ? 2 : 0);
    for (const VolumeFacts& one : facts.volumes) {
        const Json holders = one.share["sole_holders"];
        if (!holders.is_null() &&
            std::ranges::count(holders.items(), node.value, &Json::number) == 0) {
            fewest = std::min<size_t>(fewest, 2);
            continue;
        }
        // A volume that has not answered has no share.
        const Json stated = one.share["fewest_copies"];
        fewest = std::min<size_t>(
            fewest, stated.is_null() ? std::max<size_t>(facts.least, 1) : stated.number());
    }
    return fewest;
}

// The census reads chunks that have all their members only for drained nodes, so the others are
// judged by the policies. A write to a chunk without a spare replica gets a new one, as a new chunk
// does: both need min_write_replicas servers with free space.
std::string why_whole_chunks_need(const Facts& facts, const ChunkdFacts& node) {
    const bool has_uncounted = node.chunks > 0 && !node.migration;
    const size_t fewest = fewest_copies(facts, node.id);
    if (has_uncounted && facts.wanted <= facts.least) {
        return "there is no spare replica, because min_write_replicas equals default_replicas: put "
               "the server into maintenance first";
    }
    if (has_uncounted && fewest < 2) {
        return "it may hold the only replica of files with the policy replica:1: put the server "
               "into maintenance first";
    }
    const auto has_space = [](const ChunkdFacts& one) {
        return one.online() && !one.full && one.free_bytes >= kChunkSize;
    };
    const auto roomy = static_cast<size_t>(std::ranges::count_if(facts.chunkds, has_space));
    const size_t left = roomy - (has_space(node) ? 1 : 0);
    if (left < facts.least && (roomy >= facts.least || (has_uncounted && fewest <= facts.least))) {
        return format("{} with free space would be left, and writing needs {}",
                      count_text(left, "chunk server"),
                      facts.least);
    }
    for (const auto& [one, other] : facts.broken_links) {
        if (one != node.id && other != node.id && facts.chunkds_online() - 1 <= facts.least)
            return format(
                "{} and {} cannot reach each other", chunkd_name(one), chunkd_name(other));
    }
    return "";
}

}  // namespace

std::string chunks_text(const Facts& facts, uint64_t chunks) {
    return (facts.count.whole ? "" : "at least ") + count_text(chunks, "chunk");
}

size_t count_zones(const Facts& facts, NodeId without) {
    std::set<std::string> zones;
    for (const ChunkdFacts& node : facts.chunkds) {
        if (node.id == without || node.decommissioning) continue;
        zones.insert(node.zone.empty() ? chunkd_name(node.id) : node.zone);
    }
    return zones.size();
}

bool has_metad_elsewhere(const Facts& facts) {
    const auto boot_of = [&facts](const std::string& name) -> std::string {
        return facts.seen.contains(name) ? facts.seen.at(name).status.json["boot_id"].text() : "";
    };
    std::set<std::string> addresses, boots;
    for (const ChunkdFacts& node : facts.chunkds) {
        if (node.decommissioning) continue;
        addresses.insert(host_of(node.address));
        boots.insert(boot_of(chunkd_name(node.id)));
    }
    boots.erase("");
    return std::ranges::any_of(facts.group.members, [&](const auto& metad) {
        if (addresses.contains(host_of(metad.address))) return false;
        const std::string boot = boot_of(metad_name(metad.node));
        // Another address says nothing about a host that is known to have several.
        return boot.empty() || boots.empty() ? addresses.size() == 1 : !boots.contains(boot);
    });
}

size_t spare_metads(const Facts& facts) {
    return static_cast<size_t>(std::max(0, beyond_majority(facts, {})));
}

size_t spare_chunkds(const Facts& facts) {
    if (!facts.count.whole) return 0;
    const auto& few = facts.count.by_copies;
    const size_t copies =
        few.empty() ? std::min<size_t>(facts.wanted, facts.chunkds_online()) : few.begin()->first;
    size_t spare = std::max<size_t>(std::min(copies, facts.fewest_by_policy), 1) - 1;
    for (const VolumeFacts& one : facts.volumes) {
        if (one.share["is_counted"].flag())
            spare = std::min<size_t>(spare, one.share["spare_chunkds"].number());
    }
    const auto unreachable = std::ranges::count_if(facts.chunkds, [](const ChunkdFacts& one) {
        return one.missing || one.only_sends || one.unchecked;
    });
    return spare - std::min(spare, static_cast<size_t>(unreachable));
}

uint64_t after_copies(const Facts& facts, std::vector<uint64_t> bytes) {
    if (bytes.size() < facts.least) return 0;
    return spread_capacity(std::move(bytes), facts.wanted);
}

std::string why_not_stop(const Facts& facts, const ChunkdFacts& node) {
    if (!node.online()) return "";
    if (facts.chunkds_online() <= facts.least) {
        return format("{} would be left, and writing needs {}",
                      count_text(facts.chunkds_online() - 1, "chunk server"),
                      facts.least);
    }
    for (const ChunkdFacts& other : facts.chunkds) {
        // Of those that are about to be stopped, one at a time is told that it may.
        if (node.maintenance_until == 0 || other.maintenance_until == 0 || !other.online() ||
            other.id >= node.id)
            continue;
        return chunkd_name(other.id) +
               " is also in maintenance and still running: stop it first, or end its maintenance";
    }
    const ChunkCount::OfNode of = facts.count.of(node.id);
    if (of.needed > 0) {
        return format("{} would have fewer than {} copies online",
                      chunks_text(facts, of.needed),
                      facts.least);
    }
    if (!facts.count.whole) return facts.why_not_whole;
    if (node.decommissioning && of.held == 0) return "";
    if (std::string why = why_whole_chunks_need(facts, node); !why.empty()) return why;
    for (const ChunkdFacts& other : facts.chunkds) {
        if (other.late && other.id != node.id)
            return chunkd_name(other.id) + " has just stopped responding";
        if (other.only_sends && !node.only_sends)
            return chunkd_name(other.id) + " does not accept connections";
        if (other.unchecked && other.id != node.id)
            return "the leader has not checked " + chunkd_name(other.id) + " yet: try again";
    }
    if (facts.doubted_chunks == 0) return "";
    return format("the replicas on {} are being checked: try again",
                  count_text(facts.doubted_chunks, "chunk"));
}

std::string why_not_stop(const Facts& facts, const ConsensusStatus::Member& metad) {
    if (metad.learner || !answers(metad) || beyond_majority(facts, metad.node) >= 0)
        return why_volumes_need(facts, metad.node);
    return "the remaining metadata servers would have no majority";
}

std::string why_not_decommission(const Facts& facts, const ChunkdFacts& node) {
    uint64_t staying = 0, room = 0, moving = 0;
    for (const ChunkdFacts& one : facts.chunkds) {
        if (one.id == node.id || one.decommissioning) {
            moving += one.decommissioning ? std::min(one.used_bytes, one.migration->bytes_left)
                                          : one.used_bytes;
        } else if (one.state != NodeState::offline) {
            ++staying;
            room += one.free_bytes;
        }
    }
    if (staying < facts.wanted) {
        return format("{} would be left for {} replicas: add a chunk server first",
                      count_text(staying, "chunk server"),
                      facts.wanted);
    }
    if (room < moving) {
        return format(
            "{} must be moved, but the other servers have {} free: add a chunk server, or delete "
            "files",
            size_text(moving),
            size_text(room));
    }
    const size_t zones = count_zones(facts, node.id);
    if (zones >= std::min<size_t>(facts.wanted, count_zones(facts, {}))) return "";
    return format("{} would be left for {} replicas: add a chunk server in another zone first",
                  count_text(zones, "zone"),
                  facts.wanted);
}

}  // namespace lumeofs::metad
