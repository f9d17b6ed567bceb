// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/shard_keeper.h"

#include <algorithm>

#include "common/base/log.h"
#include "metad/chunks/configs/families.h"

namespace lumeofs::metad {

namespace {

constexpr uint32_t kStripesPerPage = 100;
constexpr uint32_t kReportedPerTurn = 2'048;
constexpr size_t kReportsMax = 4'096;     // what is beyond is found by the next report
constexpr size_t kDoubtsMax = 64 * 1024;  // more wait in their reports
// Each node may always have this many, so that a backlog does not hide the losses of others.
constexpr size_t kDoubtsPerNode = 4'096;

}  // namespace

void ShardKeeper::tick() {
    std::vector<ChunkId> failed;
    for (auto& [id, task] : tasks_) {
        if (task.errand.has_failed(chunkds_)) failed.push_back(id);
    }
    for (ChunkId id : failed) fail(id);
    for (const StripeRow& stripe : leader_.state.unfinished_stripes(kStripesPerPage)) {
        if (stripe.is_job() || tasks_.contains(stripe.id)) continue;
        if (const auto row = leader_.state.any_chunk(stripe.id))
            commit(*row, {}, false, [](bool) {});
    }
    std::erase_if(lost_, [this](ChunkId id) {
        const auto stripe = leader_.state.stripe(id);
        return !stripe || !rests_.has(id, leader_.loop.now() - kMinute);
    });
    take_strays();
    plan();
}

void ShardKeeper::plan() {
    read_reports();
    mend_doubted();
    for (const auto& [id, node] : chunkds_.nodes) {
        if (chunkds_.state_of(id) == wire::NodeState::offline || leader_.is_decommissioning(id)) {
            empty(id, leaving_[id]);
        } else {
            leaving_.erase(id);
        }
    }
}

uint32_t ShardKeeper::online(const Stripe& stripe) const {
    const auto task = tasks_.find(stripe.id);
    const NodeId mended = task == tasks_.end() ? NodeId{} : task->second.node;
    return static_cast<uint32_t>(std::ranges::count_if(stripe.nodes, [&](NodeId node) {
        return chunkds_.nodes.usable(node) && node != mended &&
               !doubts_.contains({stripe.id, node});
    }));
}

size_t ShardKeeper::doubted() const {
    const auto waiting = std::ranges::count_if(doubts_, [this](const auto& one) {
        return chunkds_.nodes.usable(one.second) && !lost_.contains(one.first);
    });
    const auto in_place =
        std::ranges::count_if(tasks_, [](const auto& one) { return !one.second.moves; });
    return static_cast<size_t>(waiting + in_place);
}

bool ShardKeeper::may_find_losses() const {
    if (has_unread_reports()) return true;
    ChunkId previous;
    for (const auto& [id, node] : doubts_) {
        // Every stripe survives the loss of one shard.
        const bool is_first = std::exchange(previous, id) != id && !tasks_.contains(id);
        if (is_first || lost_.contains(id)) continue;
        const auto stripe = leader_.state.stripe(id);
        if (stripe && online(*stripe) < stripe->k) return true;
    }
    return false;
}

std::set<ChunkId> ShardKeeper::doubted_or_lost() const {
    std::set<ChunkId> stripes = lost_;
    for (const auto& [id, node] : doubts_) {
        if (chunkds_.nodes.usable(node)) stripes.insert(id);
    }
    for (const auto& [id, task] : tasks_) {
        if (!task.moves) stripes.insert(id);
    }
    return stripes;
}

bool ShardKeeper::is_complete(const StripeRow& stripe) const {
    return !has_unread_reports() && is_at_rest(stripe) && !lost_.contains(stripe.id) &&
           online(stripe) == stripe.width();
}

bool ShardKeeper::is_at_rest(const StripeRow& stripe) const {
    return !stripe.is_job() && !stripe.joiner && !tasks_.contains(stripe.id) &&
           !rests_.has(stripe.id, leader_.loop.now());
}

std::string ShardKeeper::hindrance(NodeId node) const {
    const auto found = leaving_.find(node);
    return found == leaving_.end() ? "" : found->second.hindrance;
}

// --- shards that may be gone ---------------------------------------------------------------------

void ShardKeeper::reported(const wire::ChunkReportT& report) {
    Report page{NodeId{report.node}, {ChunkId{report.after}, ChunkId{report.end}}, {}};
    for (const auto& one : report.chunks) {
        if (one->epoch == kShardWhole.value && !one->doubtful) page.whole.emplace(one->chunk);
        if (one->stripe) note_stray(page.node, *one);
    }
    if (reports_.size() < kReportsMax) reports_.push_back(std::move(page));
    read_reports();
}

void ShardKeeper::doubt(ChunkId stripe, NodeId node) {
    if (doubts_.emplace(stripe, node).second) ++doubt_counts_[node];
}

void ShardKeeper::end_doubt(ChunkId stripe, NodeId node) {
    doubt_counts_[node] -= doubts_.erase({stripe, node});
}

bool ShardKeeper::has_unread_reports() const {
    return std::ranges::any_of(
        reports_, [this](const Report& one) { return chunkds_.nodes.usable(one.node); });
}

// A shard may have been made since the report. An order to mend it costs nothing then.
void ShardKeeper::read_reports() {
    for (uint32_t read = 0; read < kReportedPerTurn; read += kStripesPerPage) {
        const auto next = std::ranges::find_if(reports_, [this](const Report& one) {
            return doubts_.size() < kDoubtsMax || doubt_counts_[one.node] < kDoubtsPerNode;
        });
        if (next == reports_.end()) return;
        Report& report = *next;
        const auto page = report.scan.stripes_of_node(leader_.state, report.node, kStripesPerPage);
        report.scan.advance(page);
        for (ChunkId id : page.rows) {
            if (report.scan.is_beyond_end(id)) continue;
            if (report.whole.contains(id)) {
                absent_.erase({id, report.node});
            } else {
                absent_.emplace(id, report.node);
                doubt(id, report.node);
            }
        }
        if (page.ends_pass) reports_.erase(next);
    }
}

void ShardKeeper::mend_doubted() {
    for (size_t left = std::min<size_t>(kStripesPerPage, doubts_.size()); left > 0; --left) {
        const auto next = doubts_.upper_bound(doubt_cursor_);
        const auto [id, node] = doubt_cursor_ = next == doubts_.end() ? *doubts_.begin() : *next;
        const auto stripe = leader_.state.stripe(id);
        if (!stripe || !(stripe->lies_on(node) || stripe->joiner == node)) {
            end_doubt(id, node);
            absent_.erase({id, node});
            continue;
        }
        if (!is_at_rest(*stripe) || !chunkds_.nodes.usable(node)) continue;
        const auto row = leader_.state.any_chunk(id);
        if (!row) continue;
        const bool has_room = chunkds_.nodes.at(node).free_bytes >= kChunkSize;
        const auto home = has_room ? stray(*stripe, node) : new_home(*stripe, node);
        const Task task{home.value_or(node), stripe->shard_of(node), home.has_value()};
        if (begin(*row, task, {}) && !task.moves) end_doubt(id, node);
    }
}

// --- shards that adopted metadata does not know -------------------------------------------------

void ShardKeeper::note_stray(NodeId node, const wire::HeldChunkT& held) {
    const ChunkId id{held.chunk};
    const auto known = leader_.state.stripe(id);
    if (known && !known->is_job() && known->lies_on(node)) return;
    if (strays_.size() >= kDoubtsMax && !strays_.contains(id)) return;
    wire::StripeT& found = strays_.try_emplace(id, *held.stripe).first->second;
    if (held.shard < found.nodes.size()) found.nodes[held.shard] = node.value;
}

// The node to which this shard had moved.
std::optional<NodeId> ShardKeeper::stray(const StripeRow& stripe, NodeId old) const {
    const auto found = strays_.find(stripe.id);
    if (found == strays_.end() || found->second.nodes.size() != stripe.width()) return std::nullopt;
    const NodeId node{found->second.nodes[stripe.shard_of(old)]};
    return chunkds_.nodes.usable(node) && !stripe.lies_on(node) ? std::optional(node)
                                                                : std::nullopt;
}

// Chunks that were coded after the metadata was saved: their primaries find that no copy is left.
void ShardKeeper::take_strays() {
    auto at = strays_.upper_bound(stray_cursor_);
    for (uint32_t left = kReportedPerTurn / 4; left > 0 && at != strays_.end(); --left) {
        const auto& [id, found] = *at;
        stray_cursor_ = id;
        const auto row = leader_.state.any_chunk(ChunkId{found.chunk});
        if (row && !row->stripe && chunkds_.nodes.is_lost(*row) && stripe_of(&found)) {
            wire::ApplySwapT command;
            command.found = std::make_unique<wire::StripeT>(found);
            command.epoch = row->epoch.value;
            propose(leader_, std::move(command), [](bool) {});  // else in the next pass
        }
        const bool is_done =
            !row || (row->stripe && to_wire_ptr(*row->stripe)->nodes == found.nodes);
        at = is_done ? strays_.erase(at) : std::next(at);
    }
    if (at == strays_.end()) stray_cursor_ = {};
}

// --- nodes that go -------------------------------------------------------------------------------

// Nodes that hold or are getting the same shard of a related chunk.
std::set<NodeId> ShardKeeper::holders_in_family(const StripeRow& stripe, uint32_t shard) const {
    std::set<NodeId> nodes;
    const auto row = leader_.state.any_chunk(stripe.chunk);
    if (!row) return nodes;
    for (const ChunkRow& other : leader_.state.relatives(*row, kNearRelatives)) {
        if (!other.stripe || shard >= other.stripe->width()) continue;
        const auto task = tasks_.find(other.stripe->id);
        const bool moves = task != tasks_.end() && task->second.shard == shard;
        nodes.insert(moves ? task->second.node : other.stripe->nodes[shard]);
    }
    return nodes;
}

// The zone of the old node is free for the new one.
std::optional<NodeId> ShardKeeper::new_home(const StripeRow& stripe, NodeId old) {
    if (const auto has_it = stray(stripe, old)) return has_it;
    const StorageClass wanted =
        leader_.state.any_chunk(stripe.chunk).value_or(ChunkRow()).storage_class;
    std::vector<Candidate> targets = favor(holders_in_family(stripe, stripe.shard_of(old)),
                                           for_class(chunkds_, wanted, move_targets(chunkds_)));
    std::erase_if(targets, [old](const Candidate& one) { return one.node == old; });
    const auto chosen = choose_nodes(targets, 1, stripe.nodes, leader_.prng);
    return chosen.empty() ? std::nullopt : std::optional(chosen[0]);
}

// In each page those go first that can stand the fewest further losses.
void ShardKeeper::empty(NodeId node, Leaving& leaving) {
    const bool is_repair = chunkds_.state_of(node) == wire::NodeState::offline;
    if (!is_repair && chunkds_.pace.repairs(leader_.loop.now())) return;
    const auto page = leaving.scan.stripes_of_node(leader_.state, node, kStripesPerPage);
    std::multimap<int, ChunkRow> by_spare;
    for (ChunkId id : page.rows) {
        auto row = leader_.state.any_chunk(id);
        if (!row || !row->stripe->lies_on(node) || !is_at_rest(*row->stripe)) continue;
        by_spare.emplace(int(online(*row->stripe)) - int(row->stripe->k), std::move(*row));
    }
    for (const auto& [spare, row] : by_spare) {
        const auto home = new_home(*row.stripe, node);
        if (!home) {
            leaving.of_this_pass =
                "every online chunk server with free space already holds a shard of the chunk";
        } else if (spare < 0 && !chunkds_.nodes.usable(node) && !stray(*row.stripe, node)) {
            leaving.of_this_pass = "too few shards of some chunks are online";
        } else if (!move(row, node, *home, is_repair ? Purpose() : Purpose{Purpose::drain, node})) {
            return;
        }
    }
    if (page.ends_pass) {
        leaving = {{}, leaving.of_this_pass, ""};
    } else {
        leaving.scan.advance(page);
    }
}

// --- a task --------------------------------------------------------------------------------------

bool ShardKeeper::move(const ChunkRow& row, NodeId from, NodeId to, Purpose purpose) {
    return begin(row, {to, row.stripe->shard_of(from), true}, purpose);
}

// The rate holds back no shard of a chunk that could not stand another loss.
bool ShardKeeper::begin(const ChunkRow& row, const Task& task, Purpose purpose) {
    const StripeRow& stripe = *row.stripe;
    const Nanos now = leader_.loop.now();
    const bool is_repair = purpose.kind == Purpose::repair;
    const bool urgent = is_repair && online(stripe) <= stripe.k;
    Pace::Copy copy{stripe.nodes[task.shard], task.node, urgent ? 0 : stripe.part_bytes(), purpose};
    if (is_repair) copy.from = stripe.nodes[leader_.prng.below(stripe.width())];
    copy.is_coded = true;
    if (is_repair) chunkds_.pace.note_repair(now, stripe.id);
    if (urgent ? !chunkds_.pace.has_place(task.node) : !chunkds_.pace.allows(copy, now))
        return false;
    chunkds_.pace.begin(stripe.id, copy, now);
    tasks_[stripe.id] = task;
    const auto order = [this, row, id = stripe.id](bool may) {
        if (!may) return fail(id);
        Task& begun = tasks_.at(id);
        begun.errand.give(
            chunkds_, begun.node, wire::OrderKind::mend_shard, row, *row.stripe, begun.shard);
    };
    if (task.moves) {
        commit(row, task, false, order);
    } else {
        order(true);
    }
    return true;
}

void ShardKeeper::commit(const ChunkRow& row,
                         const Task& task,
                         bool done,
                         std::function<void(bool)> then) {
    wire::ApplyShardT command;
    command.chunk = row.id.value;
    command.epoch = row.epoch.value;
    command.index = task.shard;
    command.node = task.node.value;
    command.done = done;
    propose(leader_, command, std::move(then));
}

void ShardKeeper::ended(ChunkId id, uint64_t order, const Result<uint32_t>& blocks) {
    const auto task = tasks_.find(id);
    if (task == tasks_.end() || !task->second.errand.is(order)) return;
    const auto row = leader_.state.any_chunk(id);
    if (blocks.code() == Errc::corrupt && row && lost_.insert(id).second) {
        LFS_LOG(error, "chunk {}: too many of its shards are damaged or gone", row->id.value);
    }
    if (!blocks || !row) return fail(id);
    const auto finish =
        [this, id, node = task->second.node, bytes = *blocks * kBlockSize](bool well) {
            if (!well) return fail(id);
            tasks_.erase(id);
            rests_.forget(id);
            lost_.erase(id);
            absent_.erase({id, node});
            chunkds_.pace.finish(id, bytes, leader_.loop.now());
            if (tasks_.size() < leader_.settings.joins_per_node) plan();
        };
    if (!task->second.moves) return finish(true);
    task->second.errand = {};
    commit(*row, task->second, true, finish);
}

// Its joiner is given up in the next beat.
void ShardKeeper::fail(ChunkId id) {
    const auto task = tasks_.extract(id);
    if (!task.mapped().moves) doubt(id, task.mapped().node);
    chunkds_.pace.give_up(id);
    rests_.failed(id, leader_.loop.now());
}

}  // namespace lumeofs::metad
