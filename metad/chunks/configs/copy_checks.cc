// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/copy_checks.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/wire/write_name.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kRowsAtOnce = 1024;
constexpr size_t kRowsPerTurn = 2 * kRowsAtOnce;
constexpr size_t kPagesMax = 4096;        // what is beyond is found by the next report
constexpr size_t kChecksMax = 64 * 1024;  // more wait in their pages
constexpr size_t kChecksPerTurn = 1024;
constexpr size_t kPromotionsAtOnce = 64;
constexpr Nanos kCheckHolds = 5 * kBeat;

bool is_member(const ChunkRow& row, NodeId node) {
    return std::find(row.members.begin(), row.members.end(), node) != row.members.end();
}

bool has_told_all(const LiveNode& node) {
    return node.holdings_reported && node.suspected_chunks == 0;
}

}  // namespace

void CopyChecks::reported(const wire::ChunkReportT& report) {
    Page page;
    page.node = NodeId{report.node};
    page.scan = ChunkScan(ChunkId{report.after}, ChunkId{report.end});
    for (const auto& one : report.chunks) {
        if (!one->doubtful) page.held[ChunkId{one->chunk}] = from_wire(one->applied.get());
    }
    if (pages_.size() < kPagesMax) pages_.push_back(std::move(page));
    const size_t before = missing_.size();
    look();
    if (missing_.size() == before) return;
    LFS_LOG(info,
            "chunkd {} does not hold {} chunks of its own; their primaries ask",
            report.node,
            missing_.size() - before);
    tick();
}

void CopyChecks::check_now(const ChunkRow& row) {
    Check& check = missing_[row.id];
    check.is_urgent = true;
    check.nodes.insert(row.members[0]);
    order(row, &check);
}

bool CopyChecks::was_just_checked(const ChunkRow& row) const {
    const auto found = just_checked_.find(row.id);
    return found != just_checked_.end() && !missing_.contains(row.id) && !row.members.empty() &&
           found->second.primary == row.members[0] &&
           found->second.incarnation == chunkds_.nodes.at(row.members[0]).incarnation;
}

bool CopyChecks::awaits_check(const ChunkRow& row) const {
    if (was_just_checked(row)) return chunkds_.nodes.at(row.members[0]).suspected_chunks != 0;
    return may_lack(row.id) || std::ranges::any_of(row.members, [this](NodeId id) {
               const LiveNode* node = chunkds_.nodes.find(id);
               return !node || !has_told_all(*node);
           });
}

bool CopyChecks::may_find_losses() const {
    for (const auto& [id, node] : chunkds_.nodes) {
        if (chunkds_.nodes.usable(id) && !has_told_all(node)) return true;
    }
    if (!pages_.empty() || missing_.size() > kChecksPerTurn) return true;
    return std::ranges::any_of(missing_, [this](const auto& check) {
        const auto row = leader_.state.chunk(check.first);
        return row && std::ranges::none_of(row->members, [&](NodeId member) {
                   return chunkds_.nodes.usable(member) && !check.second.nodes.contains(member);
               });
    });
}

void CopyChecks::look() {
    for (size_t rows_left = kRowsPerTurn;
         !pages_.empty() && rows_left >= kRowsAtOnce && missing_.size() < kChecksMax;
         rows_left -= kRowsAtOnce) {
        Page& page = pages_.front();
        const auto expected = page.scan.of_node(leader_.state, page.node, kRowsAtOnce);
        page.scan.advance(expected);
        for (const ChunkRow& row : expected.rows) {
            if (page.scan.is_beyond_end(row.id)) break;
            const auto copy = page.held.find(row.id);
            const bool whole = copy != page.held.end() && copy->second >= row.reached;
            if (!whole && is_member(row, page.node)) {
                missing_[row.id].nodes.insert(page.node);
            }
        }
        if (expected.ends_pass) pages_.pop_front();
    }
}

void CopyChecks::tick() {
    std::erase_if(just_checked_, [this](const auto& one) {
        return leader_.loop.now() - one.second.at > kCheckHolds;
    });
    look();
    std::vector<wire::ConfigChangeT> promotions;
    auto it = missing_.upper_bound(cursor_);
    for (size_t left = std::min(kChecksPerTurn, missing_.size()); left > 0; --left) {
        if (it == missing_.end()) it = missing_.begin();
        cursor_ = it->first;
        Check& check = it->second;
        const auto row = leader_.state.chunk(it->first);
        std::erase_if(check.nodes, [&row](NodeId node) { return !row || !is_member(*row, node); });
        if (check.nodes.empty()) {
            withdraw(check);
            it = missing_.erase(it);
            continue;
        }
        if (!chunkds_.nodes.usable(row->members[0])) {
            auto change = configs_.promotion(*row);
            if (change && promotions.size() < kPromotionsAtOnce) {
                promotions.push_back(std::move(*change));
            }
        } else {
            order(*row, &check);
        }
        ++it;
    }
    if (promotions.empty() || promoting_) return;
    promoting_ = true;
    configs_.change(std::move(promotions),
                    [this](const Result<std::vector<wire::ChunkGrantT>>&) { promoting_ = false; });
}

void CopyChecks::order(const ChunkRow& row, Check* check) {
    const NodeId primary = row.members[0];
    LiveNode* node = chunkds_.nodes.find(primary);
    if (!node || !configs_.in_force(row)) return;
    if (check->primary == primary && node->orders.contains(check->order)) return;
    if (node->orders_of(wire::OrderKind::check_copies) >= LiveNode::kOrdersMax) return;
    withdraw(*check);
    check->primary = primary;
    check->asked = check->nodes;
    check->order = chunkds_.order(*node,
                                  wire::OrderKind::check_copies,
                                  std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(row)));
}

void CopyChecks::withdraw(const Check& check) {
    if (LiveNode* node = chunkds_.nodes.find(check.primary)) node->orders.erase(check.order);
}

void CopyChecks::done(NodeId primary, ChunkId chunk, uint64_t order) {
    auto it = missing_.find(chunk);
    if (it == missing_.end() || it->second.primary != primary || it->second.order != order) return;
    for (NodeId node : it->second.asked) it->second.nodes.erase(node);
    if (!it->second.nodes.empty()) return;
    if (it->second.is_urgent)
        just_checked_[chunk] = {
            primary, chunkds_.nodes.at(primary).incarnation, leader_.loop.now()};
    missing_.erase(it);
}

void compare_holdings(Chunkds& chunkds,
                      const wire::ChunkDigestT& op,
                      const std::function<void(const wire::ConfigReplyT&)>& answer) {
    const NodeId id{op.node};
    const ChunkId after{op.after}, end{op.end};
    wire::ConfigReplyT reply;
    const auto read = [&] {
        reply.differs = op.of_ranges ? chunkds.leader.state.range_digest(id, after, end) !=
                                           wire::RangeDigest{op.count, op.sum}
                                     : chunkds.leader.state.holdings(id, after, end, op.count) !=
                                           wire::Holdings{op.count, op.sum};
    };
    const auto again = [=, &chunkds] { compare_holdings(chunkds, op, answer); };
    if (!chunkds.leader.state.try_read(read, chunkds.leader.guarded(again))) return;
    if (LiveNode* node = chunkds.nodes.find(id))
        node->holdings_reported =
            !reply.differs && (node->holdings_reported || op.end == UINT64_MAX);
    answer(reply);
}

}  // namespace lumeofs::metad
