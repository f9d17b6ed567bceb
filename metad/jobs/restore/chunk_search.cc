// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/restore/chunk_search.h"

#include "common/base/lifetime.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "common/wire/write_name.h"
#include "metad/chunks/repair/shard_keeper.h"
#include "metad/namespace/records/restore.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kSearchRowsPerTask = 500;
constexpr size_t kDescribedAtOnce = 32;  // each may cost the chunkd a seek
constexpr size_t kUndeletedAtOnce = 128;
constexpr size_t kRelinkedAtOnce = 64;
constexpr Nanos kInventoryTimeout = 10 * kSecond;

wire::ApplyRelinkT relink_command(ChunkId chunk, ChunkId replaces, const ChunkSource& source) {
    wire::ApplyRelinkT command;
    command.chunk = chunk.value;
    command.replaces = replaces.value;
    command.family = source.copies[0].family.value;
    command.ino = source.position.ino.value;
    command.index = source.position.index;
    for (const NodeId node : source.stale) command.stale.push_back(node.value);
    if (source.stripe) {
        // The writes of an encoded chunk are unknown, but it does hold data.
        command.reached = to_wire_ptr(WriteName{{}, {}, 1});
        command.stripe = to_wire_ptr(*source.stripe);
        return command;
    }
    command.reached = to_wire_ptr(source.copies[0].applied);
    for (const FoundCopy& copy : source.copies) command.members.push_back(copy.node.value);
    return command;
}

}  // namespace

ChunkSearch::ChunkSearch(Asker& asker, const LeaderParts& parts, ChunkId last_restored)
    : asker_(asker),
      parts_(parts),
      leader_(parts.leader),
      last_restored_(last_restored),
      first_new_{make_id(leader_.settings.group, leader_.state.cluster().generation, 0)},
      is_first_(record::FirstSearch::exists(leader_.records())) {}

// --- requests ------------------------------------------------------------------------------------

template <typename F>
auto ChunkSearch::while_running(F callback) {
    return leader_.guarded(guarded_by(weak_from_this(), std::move(callback)));
}

void ChunkSearch::later(Stage stage) {
    leader_.loop.after(kMillisecond, while_running([this, stage] { (this->*stage)(); }));
}

// The caller counts as one request, and ends it when it has sent the others.
void ChunkSearch::begin_requests(Stage then) {
    next_stage_ = then;
    pending_ = 1;
}

void ChunkSearch::end_request() {
    if (--pending_ == 0) later(next_stage_);
}

void ChunkSearch::ask(NodeId node,
                      const ApiRequest& request,
                      const TakeReply& take,
                      int tries_left) {
    const auto answered = [=, this](const ApiAnswer& answer) {
        const Status taken = take(answer);
        if (taken.is_ok()) return end_request();
        if (tries_left > 0) {
            leader_.loop.after(kBeat, while_running([=, this] {
                                   ask(node, request, take, tries_left - 1);
                                   end_request();
                               }));
            return;
        }
        LFS_LOG(warn, "cannot locate chunks on {}: {}", chunkd_name(node), taken.text());
        responding_.erase(node);
        outcome_.failed = true;
        end_request();
    };
    ++pending_;
    asker_.ask(leader_.state.node(node).value_or(NodeRow()).address,
               request,
               kInventoryTimeout,
               while_running(answered));
}

// Requires: the queue of the node is not empty.
std::string ChunkSearch::dequeue_addresses(NodeId node, size_t batch) {
    std::vector<std::string>& queue = queued_[node];
    // One disk per request, so that the chunkd blocks only briefly.
    const std::string disk = queue.back().substr(0, queue.back().find(':') + 1);
    std::string addresses;
    for (size_t i = 0; i < batch && !queue.empty() && queue.back().starts_with(disk);
         ++i, queue.pop_back())
        addresses += (i == 0 ? "" : ",") + queue.back();
    return addresses;
}

// --- missing chunks ------------------------------------------------------------------------------

void ChunkSearch::start(std::function<void(const Outcome&)> done) {
    done_ = std::move(done);
    begin_requests(&ChunkSearch::scan);
    for (const auto& [id, node] : leader_.chunkds.nodes) {
        if (!leader_.chunkds.nodes.usable(id)) continue;
        responding_.insert(id);
        list(id, "");
    }
    end_request();
}

void ChunkSearch::list(NodeId node, const std::string& from) {
    const auto take = [this, node](const ApiAnswer& answer) -> Status {
        LFS_ASSIGN(const InventoryPage page, parse_inventory(node, answer));
        for (const InventoryItem& item : page.items) note_listed(node, item);
        if (page.next) list(node, *page.next);
        return {};
    };
    ask(node, inventory_query(leader_.settings.group, from), take);
}

void ChunkSearch::note_listed(NodeId node, const InventoryItem& item) {
    const ChunkId id = item.id;
    if (id >= first_new_) return;
    const std::optional<ChunkRow> row = leader_.state.any_chunk(id);
    if (!row) {
        if (id > last_restored_ || leader_.state.stripe(id))
            candidates_.emplace(ChunkId{}, std::pair(node, item.at));
        return;
    }
    const WriteName applied = item.applied;
    if (!row->stripe && applied > row->reached && may_mix_times(*row)) advanced_.insert(id);
    const bool has_data = row->stripe ? id == row->stripe->id && item.epoch == kShardWhole
                                      : applied >= row->reached &&
                                            (row->reached.sequence != 0 || applied.sequence != 0);
    const bool is_in_place =
        has_data && !item.deleted && std::ranges::count(row->holders(), node) != 0;
    if (is_in_place) ++in_place_[row->id];
    if (row->origin || is_missing(*row) || may_lack_uncommitted(*row) || advanced_.contains(id)) {
        candidates_.emplace(row->id, std::pair(node, item.at));
    } else {
        candidates_.erase(row->id);
    }
}

// If the chunk was overwritten, the other chunks of its file may be older.
bool ChunkSearch::may_mix_times(const ChunkRow& row) const {
    const auto file = is_first_ ? leader_.state.inode(row.owner) : std::nullopt;
    return file && file->size > kChunkSize;
}

// A chunk that was written or encoded since the restore is the business of the ordinary repair.
bool ChunkSearch::is_missing(const ChunkRow& row) const {
    if (row.origin) return missing_.contains(row.origin);
    const auto found = in_place_.find(row.id);
    const uint32_t in_place = found == in_place_.end() ? 0 : found->second;
    if (row.stripe) return row.stripe->id < first_new_ && in_place < row.stripe->k;
    return in_place == 0 && row.reached.sequence != 0 &&
           generation_of(row.reached.epoch) < leader_.state.cluster().generation;
}

// Writes within a file's size are readable before their commit, and a writer may die without one.
// Such a chunk counts as empty, so its members would serve zeros if its data has gone elsewhere.
bool ChunkSearch::may_lack_uncommitted(const ChunkRow& row) const {
    return is_first_ && !row.stripe && !row.origin && row.reached.sequence == 0 && row.length > 0 &&
           !in_place_.contains(row.id) && !leader_.clients.leases.is_open(row.owner);
}

// Otherwise the chunk may be intact on the nodes that are offline.
bool ChunkSearch::can_decide(const ChunkRow& row) const {
    const auto silent = static_cast<size_t>(std::ranges::count_if(row.holders(), [this](NodeId id) {
        return !responding_.contains(id) && !leader_.is_removed(id);
    }));
    if (!row.stripe) return 2 * silent <= row.members.size();
    return silent + (in_place_.contains(row.id) ? in_place_.at(row.id) : 0) < row.stripe->k;
}

void ChunkSearch::scan() {
    const auto page = scan_.all(leader_.state, kSearchRowsPerTask);
    if (page.is_loading) return later(&ChunkSearch::scan);
    scan_.advance(page);
    for (const ChunkRow& row : page.rows) {
        if (row.id < first_new_ && is_missing(row)) missing_.insert(row.id);
        if (row.id < first_new_ && may_lack_uncommitted(row)) uncommitted_.insert(row.id);
    }
    later(page.rows.empty() || scan_.has_passed(first_new_) ? &ChunkSearch::describe
                                                            : &ChunkSearch::scan);
}

// --- their sources -------------------------------------------------------------------------------

void ChunkSearch::describe() {
    if (missing_.empty() && uncommitted_.empty() && advanced_.empty()) return done_(outcome_);
    for (auto& [chunk, copy] : std::exchange(candidates_, {})) {
        if (!chunk || missing_.contains(chunk) || uncommitted_.contains(chunk) ||
            advanced_.contains(chunk))
            queued_[copy.first].push_back(std::move(copy.second));
    }
    for (auto& [node, addresses] : queued_) std::ranges::sort(addresses);
    begin_requests(&ChunkSearch::choose_sources);
    for (const NodeId node : responding_) describe_queued(node);
    end_request();
}

void ChunkSearch::describe_queued(NodeId node) {
    if (queued_[node].empty()) return;
    const auto take = [this, node](const ApiAnswer& answer) -> Status {
        LFS_ASSIGN(const auto copies, parse_details(node, answer));
        for (const FoundCopy& copy : copies)
            found_[copy.stripe ? copy.stripe->chunk : copy.id].push_back(copy);
        describe_queued(node);
        return {};
    };
    ask(node, details_query(dequeue_addresses(node, kDescribedAtOnce)), take);
}

// In ascending order, so that the newest successor of a piece wins.
void ChunkSearch::choose_sources() {
    std::vector<NodeId> nodes;
    for (const auto& [id, node] : leader_.chunkds.nodes) nodes.push_back(id);
    std::stable_partition(
        nodes.begin(), nodes.end(), [this](NodeId id) { return responding_.contains(id); });
    for (uint32_t i = 0; i < kSearchRowsPerTask && !found_.empty(); ++i) {
        const auto one = found_.extract(found_.begin());
        const ChunkId id = one.key();
        const std::optional<ChunkRow> row = leader_.state.any_chunk(id);
        if (row) choose_source_of(*row, one.mapped(), nodes);
        if (row || id <= last_restored_) continue;
        ChunkRow unknown;
        unknown.id = id;
        unknown.wanted = leader_.state.cluster().default_replicas;
        const auto source = choose_source(one.mapped(), unknown, nodes);
        if (source && source->position.ino) successors_[source->position] = {id, {}, *source};
    }
    later(found_.empty() ? &ChunkSearch::choose_successors : &ChunkSearch::choose_sources);
}

void ChunkSearch::choose_source_of(const ChunkRow& row,
                                   const std::vector<FoundCopy>& copies,
                                   const std::vector<NodeId>& nodes) {
    const WriteName changed = last_change(copies);
    if (advanced_.contains(row.id) && changed > row.reached &&
        generation_of(changed.epoch) < leader_.state.cluster().generation)
        overwritten_.insert(row.owner);
    if (!missing_.contains(row.id) && !(uncommitted_.contains(row.id) && may_lack_uncommitted(row)))
        return;
    const auto source = choose_source(copies, row, nodes);
    if (!source) return;
    // The nodes that it has left may have been switched off for good.
    const bool has_moved = std::ranges::any_of(source->copies, [&row](const FoundCopy& copy) {
        return !copy.deleted && std::ranges::count(row.absent, copy.node) == 0;
    });
    if (!has_moved && !can_decide(row)) return;
    // Shards do not tell whether it was written before it was encoded.
    if (source->stripe && !row.stripe && changed.sequence == 0 && may_mix_times(row))
        overwritten_.insert(row.owner);
    links_.push_back({row.id, {}, *source});
    missing_.erase(row.id);
}

void ChunkSearch::choose_successors() {
    for (uint32_t rows = 0; rows < kSearchRowsPerTask && !successors_.empty();) {
        const InodeId ino = successors_.begin()->first.ino;
        std::vector<Link> of_file;
        bool has_changed = overwritten_.contains(ino);
        for (; !successors_.empty() && successors_.begin()->first.ino == ino; ++rows) {
            Link link = std::move(successors_.extract(successors_.begin()).mapped());
            const auto old = leader_.state.chunk_at(ino, link.source.position.index);
            if (!old || old->id > last_restored_) continue;
            const bool is_gone = missing_.contains(old->origin ? old->origin : old->id);
            const bool is_in_use =
                leader_.clients.leases.is_open(ino) ||
                generation_of(old->reached.epoch) == leader_.state.cluster().generation;
            outcome_.undecided |= is_gone && !can_decide(*old);
            if (is_gone ? !can_decide(*old) : is_in_use || !is_first_) continue;
            has_changed |= is_gone;
            link.replaces = old->id;
            for (const NodeId node : old->members) {
                if (!responding_.contains(node)) link.source.stale.push_back(node);
            }
            of_file.push_back(std::move(link));
        }
        // The intact chunks go first: an interrupted pass must still find the file incomplete.
        std::stable_partition(of_file.begin(), of_file.end(), [this](const Link& link) {
            return !missing_.contains(link.replaces);
        });
        if (has_changed) links_.insert(links_.end(), of_file.begin(), of_file.end());
    }
    later(successors_.empty() ? &ChunkSearch::undelete : &ChunkSearch::choose_successors);
}

// --- changes -------------------------------------------------------------------------------------

void ChunkSearch::undelete() {
    for (const Link& link : links_) {
        for (const FoundCopy& copy : link.source.copies) {
            if (copy.deleted && !planted_bug("restore.ignores_trash"))
                queued_[copy.node].push_back(copy.at);
        }
    }
    for (auto& [node, addresses] : queued_) std::ranges::sort(addresses);
    begin_requests(&ChunkSearch::commit);
    for (const NodeId node : responding_) undelete_queued(node);
    end_request();
}

void ChunkSearch::undelete_queued(NodeId node) {
    if (queued_[node].empty()) return;
    const auto take = [this, node](const ApiAnswer& answer) -> Status {
        LFS_ASSIGN(const auto ids, parse_undeleted(node, answer));
        for (const ChunkId id : ids) undeleted_.emplace(node, id);
        undelete_queued(node);
        return {};
    };
    ask(node, undelete_query(dequeue_addresses(node, kUndeletedAtOnce)), take);
}

void ChunkSearch::commit() {
    if (links_.empty()) {
        outcome_.found_all = missing_.empty();
        return done_(outcome_);
    }
    begin_requests(&ChunkSearch::commit);
    for (size_t i = 0; i < kRelinkedAtOnce && !links_.empty(); ++i, links_.pop_front()) {
        // A client may be writing to the empty chunk by now.
        if (uncommitted_.contains(links_.front().chunk) && !parts_.old.stops_clients()) continue;
        ChunkSource& source = links_.front().source;
        std::erase_if(source.copies, [this](const FoundCopy& copy) {
            return copy.deleted && !undeleted_.contains({copy.node, copy.id});
        });
        if (source.copies.size() < (source.stripe ? source.stripe->k : 1)) {
            outcome_.failed = true;
            continue;
        }
        wire::CommandOpUnion op;
        op.Set(relink_command(links_.front().chunk, links_.front().replaces, source));
        const auto applied = [this, link = links_.front()](const Result<wire::MetaReplyT>& reply) {
            const bool is_linked = reply && reply->changes > 0;
            if (is_linked) committed(link);
            outcome_.failed |= !is_linked;
            end_request();
        };
        ++pending_;
        leader_.propose(std::move(op), while_running(applied));
    }
    end_request();
}

void ChunkSearch::committed(const Link& link) {
    ++outcome_.relinked;
    if (link.replaces && !leader_.state.any_chunk(link.replaces)) missing_.erase(link.replaces);
    const std::optional<ChunkRow> row = leader_.state.any_chunk(link.chunk);
    if (!row) return;
    if (link.replaces || (row->stripe && row->stripe->id > last_restored_))
        outcome_.newer.insert(row->id);
    for (const NodeId id : row->absent) {
        if (LiveNode* node = leader_.chunkds.nodes.find(id))
            node->removals[row->id] = {row->epoch, node->lease_until};
    }
    if (!row->stripe) return;
    for (const NodeId node : row->stripe->nodes) {
        if (std::ranges::count(link.source.copies, node, &FoundCopy::node) == 0)
            parts_.shards.doubt(row->stripe->id, node);
    }
}

}  // namespace lumeofs::metad
