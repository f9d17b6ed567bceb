// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/mover.h"

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "metad/chunks/configs/families.h"
#include "metad/namespace/records/nodes.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kMovesPerPage = 100;

bool costs_zone(const std::vector<Candidate>& all,
                const std::vector<NodeId>& members,
                NodeId from,
                NodeId to) {
    Loads zones;
    for (const Candidate& one : all) zones.add_node(one.node, one.zone, 1);
    return zones.costs_zone(members, {from, to});
}

}  // namespace

bool Mover::has_work() const {
    const Nanos now = leader_.loop.now();
    return balancer_.is_wanted() || spreader_.is_running() || classes_.has_work() ||
           std::any_of(drains_.begin(), drains_.end(), [now](const auto& one) {
               return one.second.rests_until <= now;
           });
}

std::string Mover::hindrance(NodeId node) const {
    const auto found = drains_.find(node);
    const bool of_copies = found != drains_.end() && !found->second.hindrance.empty();
    return of_copies ? found->second.hindrance : shards_.hindrance(node);
}

// --- the second step: a member goes --------------------------------------------------------------

void Mover::finish_moves(Changes* changes) {
    const auto page = overfull_scan_.overfull(leader_.state, kMovesPerPage);
    if (page.is_loading) return;
    if (page.rows.empty() && !overfull_scan_.is_mid_pass()) relieved_.clear();
    if (!overfull_scan_.is_mid_pass()) {
        repeats_orders_ = leader_.loop.now() >= next_repeat_;
        if (repeats_orders_) next_repeat_ = leader_.loop.now() + kBeat / 2;
    }
    overfull_scan_.advance_or_restart(page);
    for (const ChunkRow& row : page.rows) finish_move(row, changes);
}

void Mover::finish_move(const ChunkRow& row, Changes* changes) {
    if (!chunkds_.nodes.usable(row.members[0])) {
        if (auto promotion = configs_.promotion(row))
            changes->list.push_back(std::move(*promotion));
        return;
    }
    if (!configs_.in_force(row) || chunkds_.nodes.is_lost(row)) return;
    wire::ConfigChangeT change = change_of(row);
    if (row.joiner) {
        if (chunkds_.nodes.usable(row.joiner)) {
            if (repeats_orders_) chunkds_.order_fill(row);
            return;
        }
        change.joiner = 0;
    } else {
        // A full command would drop the change, and the choice of the leaving member with it.
        if (relieved_.contains(row.id) && changes->list.size() >= 3 * kMovesPerPage) return;
        std::vector<Holder> members;
        for (NodeId node : row.members) members.push_back(holder(node, row));
        const auto goes =
            surplus_member(members, row.wanted, leader_.state.cluster().min_write_replicas);
        if (!goes) return;
        std::erase(change.members, goes->value);
        // The newest member takes the primary's place, so that primaries spread as copies do.
        if (*goes == row.members[0]) std::reverse(change.members.begin(), change.members.end());
        std::stable_partition(change.members.begin(), change.members.end(), [this](uint64_t node) {
            return chunkds_.nodes.usable(NodeId{node});
        });
    }
    relieved_.erase(row.id);
    changes->to_tell.insert(row.id.value);
    changes->list.push_back(std::move(change));
}

Holder Mover::holder(NodeId id, const ChunkRow& chunk) const {
    if (!chunkds_.nodes.heard(id)) {
        const bool gone = chunkds_.state_of(id) == wire::NodeState::offline;
        return {id, gone ? Holder::gone : Holder::expected_back};
    }
    const LiveNode& node = chunkds_.nodes.at(id);
    Holder result{id, Holder::well, "", node.free_bytes};
    result.lacks_class =
        chunk.storage_class && class_space(node.disks, chunk.storage_class).disks == 0;
    for (const NodeRow& row : leader_.node_rows()) {
        if (row.id != id) continue;
        result.zone = row.zone;
        result.host = row.host;
    }
    if (leader_.is_in_maintenance(id)) result.standing = Holder::in_maintenance;
    if (node.full) result.standing = Holder::full;
    if (relieved_.contains(chunk.id) && relieved_.at(chunk.id) == id)
        result.standing = Holder::relieved;
    if (leader_.is_decommissioning(id)) result.standing = Holder::leaving;
    return result;
}

// --- the first step: a node joins ----------------------------------------------------------------

// The drained nodes take turns.
void Mover::begin_moves(Changes* changes) {
    std::erase_if(drains_, [this](const auto& one) { return !leader_.is_drained(one.first); });
    for (const auto& order : record::Maintenance::load_all(leader_.records())) {
        if (leader_.is_drained(order.node)) drains_.try_emplace(order.node);
    }
    for (const auto& order : record::Decommission::load_all(leader_.records()))
        drains_.try_emplace(order.node);
    for (size_t tried = 0; tried < drains_.size(); ++tried) {
        auto next = drains_.upper_bound(last_drained_);
        if (next == drains_.end()) next = drains_.begin();
        last_drained_ = next->first;
        if (next->second.rests_until > leader_.loop.now()) continue;
        drain(next->first, next->second, changes);
        break;
    }
    for (const auto& [id, node] : chunkds_.nodes) {
        if (chunkds_.nodes.usable(id) && !node.slow_chunks.empty()) relieve_slow(node, changes);
    }
    classes_.step([&](const ChunkRow& row, NodeId from, NodeId to) {
        return !can_move(row, to) || replace(row, {from, to}, {Purpose::conversion}, changes);
    });
    rebalance(changes);
    spread(changes);
}

// The chunk is whole, and nothing else is happening to it.
bool Mover::can_move(const ChunkRow& row, NodeId to) const {
    const auto is_drained = [this](NodeId node) { return leader_.is_drained(node); };
    if (std::ranges::any_of(row.holders(), is_drained)) return false;
    if (const auto& stripe = row.stripe)
        return shards_.is_at_rest(*stripe) && shards_.online(*stripe) == stripe->width();
    return count_heard(row) == row.wanted && row.wanted < kMaxReplicas && is_at_rest(row) &&
           chunkds_.nodes.knows_removed(to, row.id);
}

// False: the pace does not allow it now.
bool Mover::replace(const ChunkRow& row,
                    const Loads::Move& move,
                    Purpose purpose,
                    Changes* changes) {
    if (row.stripe) return shards_.move(row, move.from, move.to, purpose);
    if (!add_joiner(row, move.to, purpose, changes)) return false;
    relieved_[row.id] = move.from;
    return true;
}

void Mover::spread(Changes* changes) {
    if (balancer_.is_wanted()) spreader_.move_everything();
    if (!relatives_.empty()) return;
    const auto move = [&](const ChunkRow& row, NodeId from, NodeId to) {
        if (!can_move(row, to)) return true;
        if (!replace(row, {from, to}, {Purpose::spread}, changes)) return false;
        queue_relatives(row, {from, to}, spreader_.is_unlimited());
        return true;
    };
    spreader_.step(move, !balancer_.is_wanted() && balancer_.hindrance().empty());
}

// Chunks that are being written move off slow hardware. The slow replica goes last, as in any move,
// so a cluster without a healthy target keeps its redundancy.
void Mover::relieve_slow(const LiveNode& slow, Changes* changes) {
    std::vector<Candidate> targets = move_targets(chunkds_);
    for (Candidate& one : targets) one.usable = one.usable && !one.silent;
    const FailureDomains domains(targets);
    for (const uint64_t chunk : slow.slow_chunks) {
        const auto row = leader_.state.chunk(ChunkId{chunk});
        if (!row || row->stripe || row->members.size() != row->wanted ||
            row->wanted >= kMaxReplicas || !is_at_rest(*row))
            continue;
        std::vector<NodeId> others = row->members;
        if (std::erase(others, slow.node) == 0 || !chunkds_.nodes.usable(row->members[0])) continue;
        std::vector<Candidate> places = favor_relatives(chunkds_, *row, targets);
        std::erase_if(places, [&](const Candidate& one) { return one.node == slow.node; });
        const auto chosen = choose_nodes(places, 1, others, leader_.prng);
        if (chosen.empty() || domains.worsens(row->members, slow.node, chosen[0]) ||
            !chunkds_.nodes.knows_removed(chosen[0], row->id))
            continue;
        if (add_joiner(*row, chosen[0], {Purpose::rebalance}, changes))
            relieved_[row->id] = slow.node;
    }
}

bool Mover::is_at_rest(const ChunkRow& row) const {
    return !row.joiner && !chunkds_.pace.under_way().contains(row.id) && configs_.in_force(row) &&
           !chunkds_.nodes.is_lost(row);
}

size_t Mover::count_heard(const ChunkRow& row) const {
    return static_cast<size_t>(
        std::count_if(row.members.begin(), row.members.end(), [this](NodeId node) {
            return chunkds_.nodes.heard(node);
        }));
}

void Mover::drain(NodeId node, Drain& drain, Changes* changes) {
    const bool for_good = leader_.is_decommissioning(node);
    const Nanos now = leader_.loop.now();
    if (for_good ? chunkds_.pace.repairs(now) : !chunkds_.nodes.usable(node)) {
        drain.rests_until = now + kBeat;
        return;
    }
    const auto page = drain.scan.of_node(leader_.state, node, kMovesPerPage);
    const std::vector<Candidate> places = move_targets(chunkds_);
    for (const ChunkRow& row : page.rows) {
        const auto stay = std::count_if(row.members.begin(), row.members.end(), [this](NodeId one) {
            return chunkds_.nodes.usable(one) && !leader_.is_in_maintenance(one);
        });
        const bool member = std::count(row.members.begin(), row.members.end(), node) != 0;
        const bool needed = for_good ? count_heard(row) <= row.wanted
                                     : stay < leader_.state.cluster().min_write_replicas;
        if (member && chunkds_.nodes.is_lost(row))
            drain.of_this_pass = "some of its chunks are lost";
        if (member && is_at_rest(row)) {
            if (needed && !copy_away(node, row, places, changes)) return;
            if (!needed && !for_good && row.members[0] == node && !hand_over(row, changes)) return;
        }
        drain.scan.advance_to(row.id);
    }
    if (!page.ends_pass) return;
    drain = {{}, now + 2 * kBeat, drain.of_this_pass, ""};
}

bool Mover::copy_away(NodeId node,
                      const ChunkRow& row,
                      const std::vector<Candidate>& targets,
                      Changes* changes) {
    const auto hindered = [&](const char* why) {
        drains_[node].of_this_pass = why;
        return true;
    };
    if (!chunkds_.nodes.usable(row.members[0])) {
        if (auto promotion = configs_.promotion(row))
            changes->list.push_back(std::move(*promotion));
        return hindered("the primaries of some chunks are offline");
    }
    const bool for_good = leader_.is_decommissioning(node);
    if (for_good && count_heard(row) < row.members.size()) {
        return hindered("some chunks are waiting for an offline replica");
    }
    if (row.members.size() >= kMaxReplicas)
        return hindered("a chunk has reached its maximum number of replicas");
    // The zone of the node is free for the copy that takes its place.
    std::vector<NodeId> taken = row.members;
    std::erase(taken, node);
    for (NodeId old : row.absent) {
        if (chunkds_.nodes.usable(old) && !chunkds_.nodes.knows_removed(old, row.id))
            taken.push_back(old);
    }
    const auto chosen =
        choose_nodes(favor_relatives(chunkds_, row, targets), 1, taken, leader_.prng);
    if (chosen.empty()) return hindered("no other online chunk server has space for a replica");
    if (for_good && costs_zone(targets, row.members, node, chosen[0])) {
        return hindered(
            "two replicas would share a zone: no online chunk server in another zone has space");
    }
    if (!add_joiner(row, chosen[0], {Purpose::drain, node}, changes)) return false;
    if (planted_bug("metad.member_goes_first")) {
        std::erase(changes->list.back().members, node.value);
        changes->list.back().raise_epoch = true;
    }
    return true;
}

// The old primary stays a member, so the new one serves nothing before the old one knows.
bool Mover::hand_over(const ChunkRow& row, Changes* changes) {
    wire::ConfigChangeT change = change_of(row);
    std::stable_partition(change.members.begin(), change.members.end(), [this](uint64_t node) {
        return chunkds_.nodes.heard(NodeId{node}) && !leader_.is_drained(NodeId{node});
    });
    const NodeId next{change.members[0]};
    if (next == row.members[0] || count_heard(row) < row.members.size()) return true;
    if (chunkds_.nodes.at(next).orders_of(wire::OrderKind::adopt) >= LiveNode::kOrdersMax)
        return false;
    changes->to_tell.insert(row.id.value);
    changes->list.push_back(std::move(change));
    return true;
}

bool Mover::add_joiner(const ChunkRow& row, NodeId to, Purpose purpose, Changes* changes) {
    Pace::Copy copy{row.members[0], to, row.length, purpose};
    copy.length = paced_length(row);
    if (changes->joiners >= kMovesPerPage || !chunkds_.pace.allows(copy, leader_.loop.now()))
        return false;
    chunkds_.pace.begin(row.id, copy, leader_.loop.now());
    wire::ConfigChangeT change = change_of(row);
    ++changes->joiners;
    change.joiner = to.value;
    change.raise_epoch = false;
    changes->list.push_back(std::move(change));
    return true;
}

void Mover::rebalance(Changes* changes) {
    if (!move_relatives(changes)) return;
    const std::vector<ChunkRow> rows = balancer_.next_page(relieved_.empty() && shards_.is_idle());
    if (rows.empty()) return;
    std::vector<NodeId> places;
    for (const Candidate& one : move_targets(chunkds_)) {
        if (one.usable) places.push_back(one.node);
    }
    for (const ChunkRow& row : rows) {
        if (row.stripe && !rebalance_shards(row, places)) return;
        if (row.stripe) continue;
        const bool whole = row.members.size() == row.wanted && count_heard(row) == row.wanted;
        std::optional<Loads::Move> move;
        if (whole && row.wanted < kMaxReplicas && is_at_rest(row))
            move = balancer_.best_move(row, places);
        if (move && !chunkds_.nodes.knows_removed(move->to, row.id)) return;
        if (move && !add_joiner(row, move->to, {Purpose::rebalance}, changes)) return;
        if (move) relieved_[row.id] = move->from;
        if (move) queue_relatives(row, *move, true);
        balancer_.passed(row, move);
    }
}

// False: the pace does not allow it now.
bool Mover::rebalance_shards(const ChunkRow& row, const std::vector<NodeId>& places) {
    const StripeRow& stripe = *row.stripe;
    std::optional<Loads::Move> move;
    if (shards_.is_at_rest(stripe) && shards_.online(stripe) == stripe.width())
        move = balancer_.best_move(row, places);
    if (move && !shards_.move(row, move->from, move->to, {Purpose::rebalance})) return false;
    if (move) queue_relatives(row, *move, true);
    balancer_.passed(row, move);
    return true;
}

}  // namespace lumeofs::metad
