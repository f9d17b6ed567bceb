// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/comparison.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "metad/consensus/compare_entry.h"

namespace lumeofs::consensus {
namespace {

constexpr Nanos kHandOver = kSecond;
constexpr uint64_t kShortRound = 8;  // steps
constexpr Nanos kPausePerWork = 50;

}  // namespace

Verdict judge(LogIndex index, const Findings& findings, size_t voters) {
    Verdict verdict;
    std::map<uint64_t, size_t> votes;
    if (index.value == 0) return verdict;
    for (const auto& [node, found] : findings) {
        if (found.index != index || ++votes[found.digest] <= voters / 2) continue;
        verdict.right = found;
    }
    verdict.doubt = !verdict.right && votes.size() > 1;
    return verdict;
}

Comparison::Comparison(const Loop& loop,
                       DurableRaft& raft,
                       const Group& group,
                       Nanos every,
                       Nanos round_every,
                       std::function<void()> differs)
    : loop_(loop),
      raft_(raft),
      group_(group),
      every_(every),
      round_every_(round_every),
      differs_(std::move(differs)) {}

void Comparison::compare(const raft::Entry& entry) {
    is_pending_ = false;
    found_ = right_ = {};
    place_ = next_ = {};
    const std::optional<Bytes> asked = place_to_compare(entry, raft_.state());
    if (!asked) return;
    const Bytes& place = *asked;
    const Nanos began = loop_.now();
    Result<Compared> compared = raft_.state().compare(place);
    took_ = loop_.now() - began;
    steps_ = place.empty() ? 1 : steps_ + 1;
    if (!compared) return raft_.fail(compared.status().with_context("comparing the states"));
    found_ = {entry.index, compared->digest};
    place_ = place;
    next_ = std::move(compared->next);
    if (!next_.empty()) preload_next();
}

// A step that waits for the disk holds up the log, so the pause before it is used.
void Comparison::preload_next() {
    loading_.restart();
    const auto loaded = loading_.guard([this, began = loop_.now()] {
        loading_.end();
        took_ += loop_.now() - began;
        asked_at_ = loop_.now();  // the other metads may need longer
    });
    if (raft_.state().preload_comparison(next_, loaded)) loading_.end();
}

void Comparison::check(const Finding& right) {
    if (right.index.value != 0 && right.index == found_.index && right != found_) found_wrong();
}

void Comparison::tick(bool ready, size_t groups) {
    const Nanos now = loop_.now();
    if (state_is_wrong()) {
        if (raft_.leads() && now - wrong_since_ < kHandOver) return;
        return raft_.give_up_state(
            Status(Errc::conflict, "the database differs from that of a majority of the metads"));
    }
    if (!ready || every_ == 0) {
        asked_at_ = now;
        return;
    }
    count();
    if (state_is_wrong() || loading_.is_active() || now - asked_at_ < pause(groups)) return;
    if (next_.empty()) {  // no step has loaded the first rows of a round
        loading_.restart();
        if (!raft_.state().preload_comparison({}, loading_.guard([this] { loading_.end(); })))
            return;
        loading_.end();
    }
    asked_at_ = now;
    is_pending_ = true;
    // The same place once more if there was no majority yet.
    const Bytes& place = right_.index.value != 0 ? next_ : place_;
    Bytes asked(sizeof(uint64_t));
    put_le<uint64_t>(asked.data(), raft_.state().comparison_revision());
    asked.insert(asked.end(), place.begin(), place.end());
    raft_.step(raft::Proposed{{std::make_shared<const Bytes>(std::move(asked))},
                              raft::EntryKind::compare});
}

Findings Comparison::findings() const {
    Findings findings;
    for (const raft::Member& member : group_.membership().members) {
        if (member.role != raft::MemberRole::voter) continue;
        if (member.id == group_.own().node) findings[member.id] = found_;
        if (group_.answers(member)) findings[member.id] = group_.heard(member.id)->found;
    }
    return findings;
}

void Comparison::count() {
    const Findings all = findings();
    const Verdict verdict = judge(found_.index, all, group_.membership().voters().size());
    if (verdict.doubt && !doubt_) LFS_LOG(error, "{}", kStatesInDoubt);
    doubt_ = verdict.doubt || (doubt_ && !verdict.right);
    if (!verdict.right) return;
    right_ = *verdict.right;
    for (const auto& [node, found] : all) {
        if (found.index != right_.index || node == group_.own().node) continue;
        if (found == right_) {
            others_wrong_.erase(node);
        } else if (others_wrong_.insert(node).second) {
            LFS_LOG(error, "the database of metad {} differs from that of a majority", node.value);
        }
    }
    check(right_);
}

Nanos Comparison::pause(size_t groups) const {
    constexpr Nanos kInDoubt = 10;  // times as long
    const bool round_over = right_.index.value != 0 && next_.empty();
    if (round_over && others_wrong_.empty()) return round_every_;
    if (doubt_ || round_over) return kInDoubt * every_;
    const auto agrees = [this](const auto& one) { return one.second == right_; };
    if (steps_ < kShortRound || is_pending_ || !std::ranges::all_of(findings(), agrees))
        return every_;
    return std::clamp(took_ * kPausePerWork * static_cast<Nanos>(groups), every_ / 20, every_);
}

void Comparison::found_wrong() {
    if (state_is_wrong()) return;
    wrong_since_ = loop_.now();
    LFS_LOG(error,
            "the database of this metad differs from that of a majority (entry {}): it is set "
            "aside and replaced with the leader's",
            found_.index.value);
    differs_();
    if (!raft_.leads()) return;
    const NodeId next = group_.successor(raft_.status().followers, false);
    if (next) raft_.step(raft::TransferLeadership{next});
}

std::string Comparison::trouble() const {
    if (doubt_) return kStatesInDoubt;
    if (others_wrong_.empty()) return "";
    return fmt::format(
        "the database of metad {} differs from that of a majority: it is replaced at the next "
        "restart",
        others_wrong_.begin()->value);
}

}  // namespace lumeofs::consensus
