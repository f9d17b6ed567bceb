// SPDX-License-Identifier: Apache-2.0
#include "client/names/kernel_view.h"

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kHeldBackAfterWait = 10 * kMinute;

}  // namespace

// The kernel counts from when it takes the answer in, and in ticks: kSettle is for both.
Nanos KernelView::lend(Lent& lent, Nanos most, Nanos lease_until) {
    const Nanos now = loop_.now();
    const Nanos time = std::min(most, lease_until - kSettle - now);
    if (!lends_ || time <= 0 || now < lent.held_back_until || lent.taken_back) return 0;
    lent.told = now;
    until_all_ = std::max(until_all_, now + time + kSettle);
    return time;
}

Nanos KernelView::lend_attr(InodeId ino, Nanos lease_until, int32_t thread, Nanos most) {
    const bool is_new_file = most == kTimeOfNewFile;
    if (!kernel_.forget_attr || (is_new_file && loop_.now() < new_files_held_back_until_)) return 0;
    Lent& lent = inodes_[ino];
    const Nanos time = lend(lent, most, lease_until);
    if (time == 0) return 0;
    lent.attr_until = std::max(lent.attr_until, lent.told + time + kSettle);
    if (std::exchange(lent.attr_thread, thread) != thread)
        lent.others_attr_settled = lent.attr_settled;
    lent.attr_settled = lent.told + kSettle;
    lent.is_new_file = is_new_file;
    return time;
}

Nanos KernelView::lend_name(InodeId dir, const std::string& name, Nanos lease_until) {
    if (!kernel_.forget_attr) return 0;
    Lent& lent = inodes_[dir];
    const bool is_long = kernel_.expire_names && loop_.now() >= lent.busy_until;
    const Nanos time = lend(lent, is_long ? kTime : kTimeToWaitOut, lease_until);
    if (time == 0) return 0;
    lent.names_until = std::max(lent.names_until, lent.told + time + kSettle);
    lent.names[name] = lent.names_until;
    return time;
}

// The kernel does not keep an ACL if it is told to forget while it asks for it.
void KernelView::tell_acl(InodeId ino, bool leased) {
    if (!kernel_.forget_attr) return;
    leased && !is_taken_back(ino) ? void(inodes_[ino].acl = true) : kernel_.forget_attr(ino);
}

bool KernelView::lend_as(InodeId dir,
                         const std::string& name,
                         InodeId new_dir,
                         const std::string& new_name) {
    const auto from = inodes_.find(dir);
    if (from == inodes_.end()) return false;
    const auto old = from->second.names.find(name);
    if (old == from->second.names.end() || old->second <= loop_.now()) return false;
    const Nanos until = old->second, told = from->second.told;
    Lent& to = inodes_[new_dir];
    to.told = std::max(to.told, told);
    to.names_until = std::max(to.names_until, until);
    to.names[new_name] = to.names_until;
    to.renamed = true;
    return true;
}

void KernelView::renamed_between(InodeId dir, InodeId other) {
    if (is_gated(dir) == is_gated(other)) return;
    const InodeId open = is_gated(dir) ? other : dir;
    take_back(open, [] {});
    close_gate(open);
}

void KernelView::hold_back(InodeId ino, Nanos time) {
    if (!kernel_.forget_attr) return;
    Nanos& until = inodes_[ino].held_back_until;
    until = std::max(until, loop_.now() + time);
}

void KernelView::hold_back_as(InodeId ino, InodeId other) {
    const auto lent = inodes_.find(other);
    if (lent != inodes_.end() && lent->second.held_back_until > loop_.now())
        hold_back(ino, lent->second.held_back_until - loop_.now());
}

void KernelView::changes(InodeId ino, int32_t thread) {
    const auto found = inodes_.find(ino);
    if (found == inodes_.end()) return;
    const Lent& lent = found->second;
    const bool is_own = thread > 0 && thread == lent.attr_thread;
    if (loop_.now() < (is_own ? lent.others_attr_settled : lent.attr_settled)) forget_attr(ino);
}

void KernelView::names_change(InodeId dir) {
    if (kernel_.forget_attr) inodes_[dir].busy_until = loop_.now() + kBusy;
}

void KernelView::forget_attr(InodeId ino) {
    const auto lent = inodes_.find(ino);
    if (lent != inodes_.end() && std::exchange(lent->second.attr_until, 0) > loop_.now())
        kernel_.forget_attr(ino);
}

// --- the end of read leases

void KernelView::take_back(InodeId ino, Task done) {
    const auto found = inodes_.find(ino);
    if (found == inodes_.end() || planted_bug("client.kernel_keeps_names")) return done();
    Lent& lent = found->second;
    if (lent.gated) return done();
    lent.recalls.push_back(std::move(done));
    if (std::exchange(lent.taken_back, true)) return;
    if (std::max(lent.attr_until, lent.names_until) > loop_.now()) hold_back(ino);
    const Nanos settled = lent.told + kSettle;
    if (lent.is_new_file && settled > loop_.now())
        new_files_held_back_until_ = loop_.now() + kHeldBack;
    loop_.at(settled, [this, ino] { give_order(ino); });
}

bool KernelView::try_take_back(InodeId file) {
    const auto found = inodes_.find(file);
    if (found == inodes_.end()) return true;
    const Lent& lent = found->second;
    const Nanos now = loop_.now();
    if (lent.taken_back || now < std::max(lent.told + kSettle, lent.held_back_until)) return false;
    if (lent.acl || lent.attr_until > now) kernel_.forget_attr(file);
    inodes_.erase(found);
    return true;
}

bool KernelView::is_taken_back(InodeId ino) const {
    const auto lent = inodes_.find(ino);
    return lent != inodes_.end() && lent->second.taken_back;
}

void KernelView::close_gate(InodeId dir) {
    if (!is_taken_back(dir) || is_gated(dir)) return;
    Lent& lent = inodes_.at(dir);
    lent.gated = true;
    kernel_.forget_attr(dir);
    for (const Task& done : std::exchange(lent.recalls, {})) done();
}

bool KernelView::is_gated(InodeId dir) const {
    const auto lent = inodes_.find(dir);
    return lent != inodes_.end() && lent->second.gated;
}

void KernelView::give_order(InodeId ino) {
    Lent& lent = inodes_.at(ino);
    const Nanos now = loop_.now();
    if (std::exchange(lent.acl, false) || lent.attr_until > now) kernel_.forget_attr(ino);
    lent.attr_until = 0;
    lent.renamed = false;
    const uint64_t order = lent.order = ++last_order_;
    std::vector<std::string> names;
    for (const auto& [name, until] : lent.names) {
        if (until > now) names.push_back(name);
    }
    if (names.empty()) return end_order(ino, order, true);
    const bool is_short = lent.names_until - now <= kTimeToWaitOut + kSettle;
    loop_.after(lent.names_until - now, [=, this] { end_order(ino, order, is_short); });
    if (kernel_.expire_names)
        kernel_.expire_names(ino, std::move(names), [=, this] { end_order(ino, order, true); });
}

void KernelView::end_order(InodeId ino, uint64_t order, bool in_time) {
    const auto found = inodes_.find(ino);
    if (found == inodes_.end() || found->second.order != order) return;
    Lent& lent = found->second;
    if (!in_time) {
        ++waited_out_;
        hold_back(ino, kHeldBackAfterWait);
    }
    lent.order = 0;
    if (lent.renamed) return loop_.at(lent.told + kSettle, [this, ino] { give_order(ino); });
    lent.names.clear();
    lent.names_until = 0;
    std::vector<Task>& waiting = lent.gated ? lent.questions : lent.recalls;
    lent.taken_back = lent.gated = false;
    for (const Task& then : std::exchange(waiting, {})) then();
}

void KernelView::forget_acls() {
    for (auto& [ino, lent] : inodes_) {
        if (std::exchange(lent.acl, false)) kernel_.forget_attr(ino);
    }
}

std::vector<InodeId> KernelView::lent() const {
    std::vector<InodeId> inodes;
    for (const auto& [ino, lent] : inodes_) {
        if (std::max(lent.attr_until, lent.names_until) > loop_.now()) inodes.push_back(ino);
    }
    std::ranges::sort(inodes);
    return inodes;
}

void KernelView::tick() {
    const Nanos now = loop_.now();
    for (auto at = inodes_.begin(); at != inodes_.end();) {
        Lent& lent = at->second;
        std::erase_if(lent.names, [now](const auto& name) { return name.second <= now; });
        const bool over =
            std::max({lent.attr_until, lent.names_until, lent.held_back_until, lent.busy_until}) <=
            now;
        const bool goes = over && !lent.taken_back;
        if (goes && lent.acl) kernel_.forget_attr(at->first);
        at = goes ? inodes_.erase(at) : std::next(at);
    }
}

}  // namespace lumeofs::client
