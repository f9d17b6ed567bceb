// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/loss_book.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace lumeofs::sim {

std::string name_of(const client::Author& author) {
    return fmt::format("user {} of group {}", author.uid, author.group);
}

bool LossBook::binds(const client::Author& fenced, const client::Author& caller) const {
    if (policy_ != client::OnLoss::author) return policy_ == client::OnLoss::mount;
    const bool groups_known = fenced.group != 0 && caller.group != 0;
    if (groups_known && fenced.group != caller.group) return false;
    return fenced.uid == caller.uid || (groups_known && fenced.uid == 0);
}

// --- calls

bool LossBook::may_refuse(const Call& call) const {
    return std::ranges::any_of(suspects_, [&](const auto& suspect) {
        const auto& [author, cause] = suspect;
        if (author == call.author && fresh_starters_.contains(author)) return false;
        return call.act != Act::none && binds(author, call.author) &&
               (call.act != Act::remove || cause != Cause::space);
    });
}

void LossBook::begin(Call* call) {
    hazards();
    call->began = now();
    call->may_be_refused = may_refuse(*call);
    if (call->changes) last_change_[call->author] = call->began;
}

void LossBook::end(Call* call, bool is_ok) {
    hazards();
    call->ended = now();
    call->may_be_refused |= may_refuse(*call);
    if (call->changes) last_change_[call->author] = call->ended;
    if (call->act != Act::barrier) {
        if (is_ok && call->act != Act::none && !call->may_end_fence) acts_.push_back(*call);
        return;
    }
    if (!settlements_.empty() && settlements_.back().from == settlements_.back().to &&
        settlements_.back().to > call->began)
        return;  // a crash has interrupted it
    call->may_be_refused |= std::exchange(hazards_told_[call->author.uid], hazards_) != hazards_;
    settlements_.push_back({call->began, call->ended});
    settled_ = std::max(settled_, call->began);
}

LossBook::Change& LossBook::add(Change change) {
    change.first = change.last = now();
    if (!change.is_of_data()) change.unreportable_from = change.first;
    return changes_.emplace_back(std::move(change));
}

// --- faults

void LossBook::endanger(Cause cause) {
    ++hazards_;
    last_hazard_ = now();
    for (const auto& [author, changed] : last_change_) {
        if (changed > settled_ && author != kDatabase)
            suspects_[author] = std::max(suspects_[author], cause);
    }
}

uint64_t LossBook::hazards() {
    if (cause_ == Cause::none) return hazards_;
    const uint64_t setbacks = setbacks_();
    if (std::exchange(setbacks_seen_, setbacks) != setbacks) endanger(cause_);
    return hazards_;
}

void LossBook::crashed(bool interrupts_calls) {
    hazards();
    const auto is_unsettled = [this](const auto& one) { return one.second > settled_; };
    if (interrupts_calls || std::ranges::any_of(last_change_, is_unsettled)) endanger(Cause::any);
    settled_ = now();
    settlements_.push_back({settled_, settled_});
}

// --- the end of fences

void LossBook::accepted(uint32_t uid) {
    hazards();
    for (const auto& [author, changed] : last_change_) {
        if (uid != 0 && author.uid != uid) continue;
        suspects_.erase(author);
        fence_ends_.emplace(author, now());
    }
}

bool LossBook::may_have_lapsed(const client::Author& author, Moment from, Moment to) const {
    const auto [begin, end] = fence_ends_.equal_range(author);
    return policy_ == client::OnLoss::go_on || std::any_of(begin, end, [=](const auto& one) {
               return from <= one.second && one.second <= to;
           });
}

// --- the verdict

std::string LossBook::check_fence(const Change& change, bool was_full) const {
    Moment lost_by = kNever;
    for (const Span& span : settlements_) {
        if (span.from > change.last) lost_by = std::min(lost_by, span.to);
    }
    for (const Call& call : acts_) {
        if (call.began < std::max(lost_by, change.unreportable_from) ||
            !binds(change.author, call.author) ||
            may_have_lapsed(change.author, change.first, call.ended))
            continue;
        if (was_full &&
            (call.act == Act::remove || (call.act == Act::create && change.is_of_data())))
            continue;
        return fmt::format("L3: {} has lost {} of inode {}, but a later {} by {} has succeeded",
                           name_of(change.author),
                           change.is_of_data() ? "data" : "a directory operation",
                           change.ino.value,
                           call.name,
                           name_of(call.author));
    }
    return "";
}

}  // namespace lumeofs::sim
