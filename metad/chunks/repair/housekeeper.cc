// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/housekeeper.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/chunks/configs/families.h"
#include "metad/chunks/configs/member_room.h"
#include "metad/namespace/records/upkeep.h"
#include "metad/placement/spread.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kRowsLookedAt = 500;  // in one turn of one duty
constexpr uint32_t kChunksPerBeat = 64;
constexpr uint32_t kChunksPerRound = 128;
constexpr size_t kRefusalsPerPage = 16;
constexpr size_t kCopiesCheckedPerBeat = 256;
constexpr Nanos kRoundPause = 20 * kMillisecond;  // after a long round, for clients
constexpr uint32_t kChunksPerStep = 200;          // their changes fit into one command
constexpr Nanos kSoughtAt = 5 * kSecond;          // one node, by the primary of a lost chunk
constexpr Nanos kSoughtAgain = 60 * kSecond;

bool holds(const std::vector<NodeId>& nodes, NodeId node) {
    return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

Pace::Copy repair_copy(const ChunkRow& row, NodeId target) {
    return {.from = row.members[0], .to = target, .bytes = row.length, .length = paced_length(row)};
}

// An old replica is cheap to refill, but is not worth a zone or host.
bool has_better_spread_home(const std::vector<Candidate>& all, const ChunkRow& row, NodeId old) {
    const FailureDomains domains(all);
    const Crowding shared = domains.crowding(row.members, old);
    return shared != Crowding() && std::ranges::any_of(all, [&](const Candidate& one) {
               return one.usable && one.free_bytes >= kChunkSize && !holds(row.members, one.node) &&
                      domains.crowding(row.members, one.node) < shared;
           });
}

bool is_poor_target(Chunkds& chunkds,
                    const std::vector<Candidate>& all,
                    const ChunkRow& row,
                    NodeId old) {
    return std::ranges::any_of(chunkds.nodes.at(old).disks, &wire::DiskInfoT::slow) ||
           chunkds.complaints.between(row.members[0], old, chunkds.leader.loop.now()) ||
           has_better_spread_home(all, row, old);
}

}  // namespace

void Housekeeper::tick() {
    trash_.tick(!is_recovering_());
    if (is_recovering_()) return;
    clean_up();
    follow_directives();
    take_out();
    repair(true);
}

// Joins are answered in batches, and one round follows them all.
void Housekeeper::joined() {
    if (is_recovering_()) return;
    round_due_ = true;
    if (!pause_.running()) pause_.start(0, [this] { start_due_round(); });
}

void Housekeeper::clean_up() {
    if (cleanup_running_) return;
    const wire::ApplyCleanupT cleanup = trash_.next_cleanup();
    if (!leader_.state.cleanup_pending(cleanup, leader_.cluster_time())) return;
    cleanup_running_ = true;
    wire::CommandOpUnion op;
    op.Set(wire::ApplyCleanupT(cleanup));
    const Nanos next = leader_.loop.now() + kPurgeEvery;
    leader_.propose(std::move(op), [this, next](const Result<wire::MetaReplyT>& reply) {
        if (!reply || !reply->more) {
            cleanup_running_ = false;
            trash_.next_cleanup();  // ends a finished purge before more files are deleted
            return;
        }
        leader_.loop.after(std::max<Nanos>(next - leader_.loop.now(), 0), leader_.guarded([this] {
            cleanup_running_ = false;
            clean_up();
        }));
    });
}

void Housekeeper::follow_directives() {
    chunkds_.pace.set_speed(static_cast<Speed>(record::RepairSpeed::load(leader_.records()).speed));
    // Not at once: a clock that was set wrong for a while must end nothing for good.
    const Nanos day_ago = std::min(leader_.loop.wall_now(), leader_.recorded_time()) - kDay;
    if (const auto erasure = record::erase_one_ended_before(leader_.records(), day_ago))
        leader_.propose(*erasure);
}

// Nobody can be filled from a lost chunk. A node that was taken out of it earlier may have all of
// it: each that is here is its joiner for a while, and asked by the primary (chunkd's
// loss.h). Nobody twice in a minute.
std::optional<wire::ConfigChangeT> Housekeeper::seek_holder(const ChunkRow& row) {
    const Nanos now = leader_.loop.now();
    Search& search = searches_[row.id];
    wire::ConfigChangeT change = change_of(row);
    if (row.joiner) {
        if (std::exchange(search.node, row.joiner) != row.joiner) search.since = now;
        if (chunkds_.nodes.usable(row.joiner) && now - search.since < kSoughtAt) {
            chunkds_.order_fill(row);
            return std::nullopt;
        }
        change.joiner = 0;
        return change;
    }
    search.node = {};
    const auto back = std::find_if(row.absent.begin(), row.absent.end(), [&](NodeId node) {
        const auto asked = search.asked.find(node);
        return chunkds_.nodes.knows_removed(node, row.id) &&
               (asked == search.asked.end() || now - asked->second >= kSoughtAgain);
    });
    if (back == row.absent.end()) return std::nullopt;
    search.asked[*back] = now;
    change.joiner = back->value;
    change.raise_epoch = false;
    return change;
}

// Of all lost chunks, however many members they have: all of those may have lost it.
void Housekeeper::seek_holders(std::vector<wire::ConfigChangeT>* changes) {
    const std::set<ChunkId> lost = chunkds_.nodes.lost_chunks(lost_cursor_, kRowsLookedAt);
    const bool is_last_page = lost.size() < kRowsLookedAt;
    const auto end = is_last_page ? searches_.end() : searches_.upper_bound(*lost.rbegin());
    for (auto at = searches_.upper_bound(lost_cursor_); at != end;)
        at = lost.contains(at->first) ? std::next(at) : searches_.erase(at);
    for (const ChunkId chunk : lost) {
        if (changes->size() >= kChunksPerBeat) return;
        lost_cursor_ = chunk;
        const auto row = leader_.state.chunk(chunk);
        if (!row || !chunkds_.nodes.is_lost(*row) || !configs_.in_force(*row)) continue;
        if (auto change = seek_holder(*row)) changes->push_back(std::move(*change));
    }
    if (is_last_page) lost_cursor_ = {};
}

// All members are dead, and nothing that counts is lost with them: no write is answered while there
// are so few members, and no commit names an earlier one. Another node leads, and finds
// that the chunk may go on from what is left (chunkd's loss.h): programs need not wait for ever.
std::optional<wire::ConfigChangeT> Housekeeper::elsewhere(const ChunkRow& row) {
    const bool may_hold_answered = row.reached.sequence != 0 ||
                                   row.members.size() >= leader_.state.cluster().min_write_replicas;
    const bool all_dead = std::all_of(row.members.begin(), row.members.end(), [this](NodeId node) {
        return chunkds_.state_of(node) == wire::NodeState::offline;
    });
    if (may_hold_answered || !all_dead) return std::nullopt;
    wire::ConfigChangeT change = change_of(row);
    if (row.joiner) {
        if (!chunkds_.nodes.usable(row.joiner)) {
            change.joiner = 0;
            return change;
        }
        change.members.insert(change.members.begin(), std::exchange(change.joiner, 0));
        LFS_LOG(info,
                "chunk {}: nothing was committed, and its members are dead: node {} leads",
                row.id.value,
                row.joiner.value);
        return change;
    }
    const auto old = std::find_if(row.absent.begin(), row.absent.end(), [&](NodeId node) {
        return chunkds_.nodes.knows_removed(node, row.id);
    });
    const auto home = old != row.absent.end() ? std::optional(*old) : next_home(chunkds_, row);
    if (!home) return std::nullopt;
    change.joiner = home->value;
    change.raise_epoch = false;
    return change;
}

bool Housekeeper::blocks_program(const ChunkRow& row) const {
    if (!configs_.awaited().contains(row.id)) return false;
    const auto takes_writes = [&](NodeId node) {
        return chunkds_.nodes.may_serve(node) &&
               !chunkds_.complaints.between(row.members[0], node, leader_.loop.now());
    };
    return std::ranges::count_if(row.members, takes_writes) <
           leader_.state.cluster().min_write_replicas;
}

// The node for a further replica; nothing if the chunk has to wait.
std::optional<NodeId> Housekeeper::choose_target(const ChunkRow& row) {
    // A node that has an older copy catches up by difference: cheaper than an empty one.
    NodeId target;
    bool expected = false;
    for (NodeId node : row.absent) {
        if (leader_.is_decommissioning(node)) continue;
        // next_home() still picks it if there is no other.
        if (chunkds_.nodes.knows_removed(node, row.id) &&
            is_poor_target(chunkds_, round_.candidates, row, node))
            continue;
        if (chunkds_.nodes.knows_removed(node, row.id) && !chunkds_.nodes.find(node)->full)
            target = node;
        // One that is just back learns first which chunks it is out of.
        const bool learns = chunkds_.nodes.usable(node) &&
                            !chunkds_.nodes.knows_removed(node, row.id) &&
                            leader_.loop.now() - chunkds_.nodes.find(node)->here_since <
                                leader_.config().duration(setting::kNodeTimeout);
        expected |= learns || chunkds_.expected_back(node);
    }
    if (target) return target;
    // A member that was only started again has its copy: it is waited for, as long as writes
    // can go on without it.
    const auto remaining = std::ranges::count_if(row.members, [this](NodeId node) {
        return chunkds_.state_of(node) != wire::NodeState::offline;
    });
    if (expected && remaining >= std::max(1u, leader_.state.cluster().min_write_replicas) &&
        !blocks_program(row))
        return std::nullopt;
    return next_home(chunkds_, row, round_.candidates);
}

// The one thing to do next for a chunk that has too few members; nothing if it must wait.
std::optional<wire::ConfigChangeT> Housekeeper::next_step(const ChunkRow& row) {
    if (!chunkds_.nodes.usable(row.members[0])) {
        auto change = configs_.promotion(row);
        return change ? change : elsewhere(row);
    }
    if (!configs_.in_force(row)) return std::nullopt;  // the primary must not hear of it yet [3]
    if (chunkds_.nodes.is_lost(row)) return std::nullopt;  // see seek_holders()
    if (row.joiner) {
        if (chunkds_.nodes.usable(row.joiner)) {
            // carry_out() has ordered it. Repeating that in every round would flood the primary.
            if (!round_.is_beat && !configs_.awaited().contains(row.id)) return std::nullopt;
            if (!chunkds_.pace.under_way().contains(row.id))  // an earlier leader has begun it
                chunkds_.pace.begin(row.id, repair_copy(row, row.joiner), leader_.loop.now());
            chunkds_.order_fill(row);
            return std::nullopt;
        }
        wire::ConfigChangeT change = change_of(row);
        change.joiner = 0;
        return change;
    }
    if (chunkds_.pace.under_way().contains(row.id)) return std::nullopt;  // planned in this round
    const std::optional<NodeId> chosen = choose_target(row);
    if (!chosen) return std::nullopt;
    const NodeId target = *chosen;
    // The rate holds back no copy that programs wait for, or that saves the last one.
    // Nor is it charged: the others would wait for its debt.
    const auto online = std::count_if(row.members.begin(), row.members.end(), [this](NodeId node) {
        return chunkds_.nodes.usable(node);
    });
    const bool urgent =
        blocks_program(row) || online < std::max(2u, leader_.state.cluster().min_write_replicas);
    Pace::Copy copy = repair_copy(row, target);
    if (urgent) copy.bytes = 0;
    const Nanos now = leader_.loop.now();
    chunkds_.pace.note_repair(now, row.id);
    round_.fewest_members = std::min(round_.fewest_members, row.members.size());
    if (urgent ? !chunkds_.pace.has_place(target) : !chunkds_.pace.allows(copy, now)) {
        ++round_.refused;
        return std::nullopt;
    }
    chunkds_.pace.begin(row.id, copy, now);
    ++round_.begun;
    wire::ConfigChangeT change = change_of(row);
    change.joiner = target.value;
    change.raise_epoch = false;
    return change;
}

void Housekeeper::repair_page(const std::vector<ChunkRow>& rows,
                              std::vector<wire::ConfigChangeT>* changes) {
    round_.rows += rows.size();
    for (const ChunkRow& row : rows) {
        if (auto change = next_step(row)) changes->push_back(std::move(*change));
    }
}

// A member whose node stays offline is replaced where there is a node to replace it with; otherwise
// it stays a member: it comes back with its data, and needs no catching up if nothing was written.
std::optional<wire::ConfigChangeT> Housekeeper::without(NodeId offline,
                                                        const ChunkRow& row,
                                                        const std::vector<Candidate>& candidates) {
    if (!holds(row.members, offline)) return std::nullopt;
    if (!chunkds_.nodes.usable(row.members[0])) return configs_.promotion(row);
    // With so few members the next one comes first.
    if (row.members.size() <= leader_.state.cluster().min_write_replicas) return next_step(row);
    if (!configs_.in_force(row) || chunkds_.nodes.is_lost(row)) return std::nullopt;
    if (choose_nodes(candidates, 1, row.members, leader_.prng).empty()) return std::nullopt;
    wire::ConfigChangeT change = change_of(row);
    std::erase(change.members, offline.value);
    return change;
}

// Naming the joiner with the removal saves one of a repair's three commands.
void Housekeeper::add_replacement(ChunkRow row, wire::ConfigChangeT* removal) {
    const size_t left = removal->members.size();
    if (row.joiner || left >= row.members.size() || left >= row.wanted ||
        left > round_.fewest_members || chunkds_.nodes.is_lost(row))
        return;
    for (const NodeId node : std::exchange(row.members, {})) {
        if (std::ranges::count(removal->members, node.value) == 0) row.absent.push_back(node);
    }
    for (const uint64_t node : removal->members) {
        if (!chunkds_.nodes.usable(row.members.emplace_back(node))) return;
    }
    if (const auto next = next_step(row)) removal->joiner = next->joiner;
}

// They get the next free place: their turn may be hours away.
void Housekeeper::repair_awaited(std::vector<wire::ConfigChangeT>* changes) {
    std::vector<ChunkId> served;
    for (const auto& [chunk, since] : configs_.awaited()) {
        const auto row = leader_.state.chunk(chunk);
        if (!row) continue;
        const bool is_blocking = blocks_program(*row);
        const auto away = std::ranges::find_if(row->members, [&](NodeId node) {
            return chunkds_.state_of(node) == wire::NodeState::offline ||
                   (is_blocking && !chunkds_.nodes.may_serve(node));
        });
        if (away != row->members.end()) {
            if (auto change = without(*away, *row, round_.candidates))
                changes->push_back(std::move(*change));
        } else if (!is_blocking) {
            served.push_back(chunk);
        } else if (row->members.size() < kMaxReplicas) {
            repair_page({*row}, changes);
        }
    }
    for (const ChunkId chunk : served) configs_.forget_awaited(chunk);  // frees its place
}

// All of them side by side, each from where its last turn ended: one of which nothing can be moved
// must not hold up the others.
void Housekeeper::replace_offline(std::vector<wire::ConfigChangeT>* changes) {
    std::vector<NodeId> offline;
    for (const auto& [id, node] : chunkds_.nodes) {
        if (chunkds_.state_of(id) == wire::NodeState::offline) offline.push_back(id);
    }
    std::erase_if(offline_scans_, [&](const auto& one) { return !holds(offline, one.first); });
    if (offline.empty()) return;
    if (planted_bug("metad.only_first_dead")) offline.resize(1);
    const std::vector<Candidate>& candidates = round_.candidates;
    const auto share = std::max(1u, kRowsLookedAt / static_cast<uint32_t>(offline.size()));
    // A member that is removed long before it can be replaced must catch up if its node returns.
    const bool has_room =
        !round_.is_held_back() && std::ranges::count_if(candidates, &Candidate::usable) >=
                                      leader_.state.cluster().default_replicas;
    const size_t most =
        std::max<size_t>(1, (has_room ? kChunksPerRound : kChunksPerBeat) / offline.size());
    const Task loaded = leader_.guarded([this] { repair(false); });
    for (NodeId id : offline) {
        OfflineScan& of = offline_scans_[id];
        if (of.is_replaced && !round_.is_beat) continue;
        const auto limit = of.is_dense ? std::min(share, kChunksPerRound) : share;
        const auto page = of.scan.of_node(leader_.state, id, limit, loaded);
        if (page.is_loading) continue;
        const size_t before = changes->size(), refused = round_.refused;
        of.is_dense = false;
        round_.rows += page.rows.size();
        of.scan.advance_or_restart(page);
        for (const ChunkRow& row : page.rows) {
            of.found_member |= holds(row.members, id);
            auto change = without(id, row, candidates);
            if (!change) continue;
            add_replacement(row, &*change);
            changes->push_back(std::move(*change));
            const bool lacks_places =
                !round_.is_beat && round_.refused - refused >= kRefusalsPerPage;
            if (changes->size() - before < most && !lacks_places) continue;
            of.is_dense = true;
            of.scan.advance_to(row.id);
            break;
        }
        if (!of.scan.is_mid_pass()) {
            of.is_first_pass = false;
            of.is_replaced = !std::exchange(of.found_member, false);
        }
        round_.has_more |= has_room && (of.is_first_pass || changes->size() > before);
    }
}

void Housekeeper::take_out() {
    for (const NodeRow& row : leader_.node_rows()) {
        if (row.state != static_cast<uint8_t>(wire::NodeState::removed)) continue;
        const LiveNode* node = chunkds_.nodes.find(row.id);
        if (leader_.is_removed(row.id)) drop_garbage(row.id);
        if (!node || node->taken_out || chunkds_.nodes.may_serve(row.id)) continue;
        if (taking_out_.try_emplace(row.id).second) take_out_step(row.id);
    }
}

// A node that was removed will never say that it has deleted anything.
void Housekeeper::drop_garbage(NodeId id) {
    wire::ApplyGarbageDoneT command;
    command.node = id.value;
    for (const GarbageRow& row : leader_.state.garbage_of_node(id, {}, kRowsLookedAt)) {
        command.chunks.push_back(row.chunk.value);
    }
    if (command.chunks.empty()) return;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op),
                    [](const Result<wire::MetaReplyT>&) {});  // else in the next beat
}

void Housekeeper::take_out_step(NodeId id) {
    ChunkScan& scan = taking_out_[id];
    const Task again = leader_.guarded([this, id] { take_out_step(id); });
    const auto page = scan.of_node(leader_.state, id, kChunksPerStep, again);
    if (page.is_loading) return;
    std::vector<wire::ConfigChangeT> changes;
    std::vector<ChunkId> unchecked;
    for (const ChunkRow& row : page.rows) {
        wire::ConfigChangeT change = change_of(row);
        if (row.joiner == id) change.joiner = 0;
        std::erase(change.members, id.value);
        if (change.members.empty()) continue;  // nobody else ever had it
        if (row.joiner != id && change.members.size() == row.members.size()) {
            // Its old copy is remembered while the chunk may yet need it.
            if (row.members.size() < row.wanted || !leader_.is_removed(id)) continue;
            if (!configs_.members_have_data(row)) {
                unchecked.push_back(row.id);
                continue;
            }
            change.written_off = {id.value};
        }
        const auto well = [this](uint64_t node) { return chunkds_.nodes.usable(NodeId{node}); };
        if (row.members[0] == id) {
            std::stable_partition(change.members.begin(), change.members.end(), well);
        }
        changes.push_back(std::move(change));
    }
    if (!changes.empty()) {
        // Chunks that did not fit into the command, or have changed, are looked at again.
        return configs_.change(std::move(changes), [this, id](const auto& grants) {
            if (grants) return take_out_step(id);
            taking_out_.erase(id);
        });
    }
    for (const ChunkId chunk : unchecked) configs_.write_off_when_surplus(chunk);
    if (!page.ends_pass) {
        scan.advance(page);
        return leader_.loop.post(again);
    }
    taking_out_.erase(id);
    if (LiveNode* node = chunkds_.nodes.find(id)) node->taken_out = true;
    wire::ChunkReportT nothing;  // it keeps its places in stripes, but not the trust
    nothing.node = id.value;
    nothing.end = UINT64_MAX;
    shards().reported(nothing);
    LFS_LOG(info, "chunkd {} is taken out of its chunks", id.value);
}

void Housekeeper::repair_short(std::vector<wire::ConfigChangeT>* changes) {
    // A policy may want more than the cluster does by default.
    const uint32_t wanted = leader_.state.totals().under_replicated > 0 ? kMaxReplicas : 0;
    const Task loaded = leader_.guarded([this] { repair(false); });
    for (uint32_t members = 1; members < wanted && changes->size() < kChunksPerBeat; ++members) {
        const auto first =
            first_pages_[members].under_replicated(leader_.state, members, kChunksPerBeat, loaded);
        if (first.is_loading) {  // chunks with more replicas must not take their place
            round_.fewest_members = std::min<size_t>(round_.fewest_members, members);
            break;
        }
        repair_page(first.rows, changes);
        if (first.ends_pass) continue;
        // Those may all have to wait for something; the others get their turn.
        ChunkScan& scan = repair_scans_[members];
        if (!scan.has_passed(first.last_id)) scan.advance(first);
        const uint32_t limit = round_.is_held_back() ? kChunksPerBeat : kChunksPerRound;
        const auto more = scan.under_replicated(leader_.state, members, limit);
        repair_page(more.rows, changes);
        scan.advance_or_restart(more);
    }
    round_.has_more |= changes->size() >= kChunksPerBeat;
}

void Housekeeper::start_due_round() {
    if (round_due_) repair(false);
}

// Members of dead nodes have their share of each beat: there may always be something else to do.
void Housekeeper::repair(bool beat) {
    beat_due_ |= beat;
    round_due_ = repair_running_ || (pause_.running() && !beat_due_);
    if (round_due_) return;
    round_ = {.is_beat = std::exchange(beat_due_, false), .candidates = chunkds_.candidates()};
    if (round_.is_beat) forget_ended_copies();
    std::vector<wire::ConfigChangeT> changes;
    seek_holders(&changes);
    repair_awaited(&changes);
    repair_short(&changes);
    if (round_.is_beat || changes.empty() || !round_.is_held_back()) replace_offline(&changes);
    round_due_ = round_.has_more && !round_.is_held_back();
    if (round_due_ || round_.rows >= kChunksPerBeat)
        pause_.start(kRoundPause, [this] { start_due_round(); });
    Changes all{std::move(changes), {}};
    mover_.finish_moves(&all);
    mover_.begin_moves(&all);
    carry_out(std::move(all));
}

void Housekeeper::move() {
    cuts_.tick();
    if (repair_running_ || is_recovering_() || !mover_.has_work()) return;
    Changes changes;
    mover_.finish_moves(&changes);
    mover_.begin_moves(&changes);
    carry_out(std::move(changes));
}

void Housekeeper::forget_ended_copies() {
    const auto& copies = chunkds_.pace.under_way();
    for (size_t left = std::min(copies.size(), kCopiesCheckedPerBeat); left > 0; --left) {
        const auto next = copies.upper_bound(copies_cursor_);
        copies_cursor_ = (next == copies.end() ? copies.begin() : next)->first;
        forget_if_ended(copies_cursor_);
    }
}

void Housekeeper::forget_if_ended(ChunkId chunk) {
    const auto copy = chunkds_.pace.under_way().find(chunk);
    if (copy == chunkds_.pace.under_way().end() || copy->second.is_coded) return;
    const auto row = leader_.state.chunk(chunk);
    if (!row || row->joiner != copy->second.to) chunkds_.pace.give_up(chunk);
}

void Housekeeper::carry_out(Changes changes) {
    if (changes.list.empty()) return;
    repair_running_ = true;
    std::vector<ChunkId> chunks;
    chunks.reserve(changes.list.size());
    for (const wire::ConfigChangeT& change : changes.list) chunks.emplace_back(change.chunk);
    auto changed = [this, chunks = std::move(chunks), told = std::move(changes.to_tell)](
                       const Result<std::vector<wire::ChunkGrantT>>& grants) {
        repair_running_ = false;
        for (const ChunkId chunk : chunks) forget_if_ended(chunk);
        if (!grants) return;
        configs_.tell_primaries(told, *grants);
        for (const auto& grant : *grants) {
            auto row = leader_.state.chunk(ChunkId{grant.chunk});
            if (row && row->joiner && configs_.in_force(*row) &&
                chunkds_.nodes.usable(row->members[0])) {
                chunkds_.order_fill(*row);
            }
        }
        // This task has applied the log, and a round can take as long again.
        if (round_due_) leader_.loop.post(leader_.guarded([this] { start_due_round(); }));
    };
    configs_.change(std::move(changes.list), std::move(changed));
}

}  // namespace lumeofs::metad
