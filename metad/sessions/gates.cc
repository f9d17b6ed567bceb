// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/gates.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/inode_flags.h"
#include "common/base/planted_bug.h"
#include "common/base/rule_values.h"
#include "common/wire/footprint.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kLookAgainSoon = 100 * kMillisecond;
constexpr Nanos kYieldPatience = 5 * kSecond;

// It may bring an inode below another directory.
bool is_move(const wire::MutationOpUnion& op) {
    if (const auto* entry = op.AsChangeEntry()) {
        return entry->action == wire::EntryAction::link ||
               entry->action == wire::EntryAction::rename;
    }
    const auto* rename = op.AsRename();
    return op.AsLink() || op.AsRestore() || (rename && rename->parent != rename->new_parent);
}

// The inode on which it may lower a limit. An owner that loses its limit gets the default one.
InodeId limited_by(const wire::MutationOpUnion& op) {
    if (const auto* set = op.AsSetXattr(); set && is_quota_limit(set->name))
        return InodeId{set->ino};
    const auto* remove = op.AsRemoveXattr();
    const bool is_of_owner = remove && is_quota_limit(remove->name) &&
                             remove->name != kQuotaBytesName && remove->name != kQuotaInodesName;
    return InodeId{is_of_owner ? remove->ino : 0};
}

bool holds_all(const wire::MutationOpUnion& op) {
    return (op.AsSetWriteFence() && op.AsSetWriteFence()->enable) ||
           (op.AsMirrorStep() && op.AsMirrorStep()->at_rest);
}

}  // namespace

// Any user may move a tree across the border of a quota. The other changes are root's: one that
// will be refused stops no writer.
std::vector<InodeId> Gates::tops_of(const wire::MutationT& mutation) const {
    const wire::MutationOpUnion& op = mutation.op;
    if (const auto* rename = op.AsRename(); rename && is_move(op)) {
        const auto nearest = [this](uint64_t dir) {
            const std::vector<RuleRow> quotas = leader_.state.quotas_over(InodeId{dir});
            return quotas.empty() ? InodeId{} : quotas.front().ino;
        };
        if (nearest(rename->parent) == nearest(rename->new_parent)) return {};
        return leader_.state.lease_targets(op);
    }
    if (holds_all(op)) return {kRootInode};
    if (mutation.caller && mutation.caller->uid != 0) return {};
    if (const auto* make = op.AsMakeSnapshot()) return {InodeId{make->dir}};
    if (const InodeId top = limited_by(op)) return {top};
    return {};
}

bool Gates::is_behind_gate(InodeId ino) const {
    for (const GatePtr& gate : closed_) {
        if (gate->holds_all) return true;
        for (InodeId top : gate->tops) {
            std::map<InodeId, bool> known;
            if (leader_.state.is_below(ino, top, &known)) return true;
        }
    }
    return false;
}

std::vector<InodeId> Gates::leases_below(const Gate& gate) const {
    if (gate.holds_all) return clients_.leases.written();
    std::vector<InodeId> found;
    for (InodeId top : gate.tops) {
        const std::optional<wire::AttrT> attr = leader_.state.inode(top);
        const bool is_tree = attr && S_ISDIR(attr->mode);
        std::map<InodeId, bool> known;
        for (InodeId ino : clients_.leases.written(is_tree ? InodeId{} : top)) {
            if (gate.closed && gate.allows_yield && clients_.leases.is_yielded(ino)) continue;
            if (leader_.state.is_below(ino, top, &known)) found.push_back(ino);
        }
    }
    return found;
}

bool Gates::bars_lease(SessionId session, InodeId ino) const {
    if (!clients_.check_not_stopped(session, ino).is_ok()) return true;
    if (closed_.empty() || clients_.leases.held(session, ino) == Lease::write) return false;
    const LeaseTable& leases = clients_.leases;
    if (leases.held_or_yielded(session, ino) == Lease::write && leases.is_recalled(session, ino) &&
        std::ranges::none_of(closed_, &Gate::is_proposed))
        return false;
    return is_behind_gate(ino) && !planted_bug("metad.gate_gives_leases");
}

bool Gates::stops(const wire::MutationT& mutation, GatePtr& gate) {
    const std::vector<InodeId> tops = tops_of(mutation);
    if (tops.empty()) {
        open(gate);
        if (closed_.empty()) return false;
        const auto* make = mutation.op.AsMake();
        const auto to_write = static_cast<uint32_t>(wire::OpenFlags::write);
        if (make && (make->open_flags & to_write) != 0)
            return is_behind_gate(InodeId{make->parent});
        if (!is_move(mutation.op)) return false;
        const auto leads_in = [this](const auto& name) { return is_behind_gate(name.parent); };
        return std::ranges::any_of(closed_, &Gate::drains) ||
               std::ranges::any_of(wire::footprint_of(mutation.op).names, leads_in);
    }
    if (!gate) gate = std::make_shared<Gate>();
    gate->tops = tops;
    gate->holds_all = holds_all(mutation.op);
    if (gate->holds_all) gate->allows_yield = false;
    const bool at_rest = all_known_() && leases_below(*gate).empty();
    if (at_rest) close(gate);
    const bool drains = at_rest && moves_ > 0;
    if (std::exchange(gate->drains, drains) && !drains) wake();
    gate->is_proposed = at_rest && !drains;
    return !gate->is_proposed;
}

void Gates::close(const GatePtr& gate) {
    if (std::exchange(gate->closed, true)) return;
    closed_.push_back(gate);
    watch(gate, leader_.loop.now());
}

// The waiting pages of a yielded file can fill its kernel's queue, and so stop the recall of
// another.
void Gates::watch(const GatePtr& gate, Nanos closed_at) {
    const Task look = [=, this] {
        if (std::ranges::count(closed_, gate) == 0) return;
        watch(gate, closed_at);
        const Nanos now = leader_.loop.now();
        LeaseTable& leases = clients_.leases;
        const auto is_yielded = [&](InodeId ino) { return leases.is_yielded(ino); };
        if (gate->is_proposed || std::ranges::none_of(leases.written(), is_yielded)) return;
        if (now - closed_at > kYieldPatience && std::exchange(gate->allows_yield, false)) {
            for (const InodeId ino : leases_below(*gate))
                leases.claim({}, ino, Claim::data, now, [] {});
        }
        wake();
    };
    leader_.loop.after(kLookAgainSoon, leader_.guarded(look));
}

void Gates::wait(const GatePtr& gate, const Task& again) {
    if (!gate || gate->drains) return waiting_.push_back(again);
    if (!all_known_()) {
        return void(leader_.loop.after(kLookAgainSoon, leader_.guarded([=, this] {
            all_known_() ? again() : wait(gate, again);
        })));
    }
    const auto left = std::make_shared<size_t>(1);
    const auto obeyed = leader_.guarded([=, this] {
        if (--*left > 0) return;
        close(gate);
        leader_.loop.post(leader_.guarded(again));
    });
    for (InodeId ino : leases_below(*gate)) {
        ++*left;
        const bool flushes = !gate->closed && leader_.state.directory_of(ino) != ino;
        clients_.leases.claim({},
                              ino,
                              flushes ? Claim::flush : Claim::data,
                              leader_.loop.now(),
                              obeyed,
                              gate->allows_yield && !flushes ? Yield::allowed : Yield::no);
    }
    Task{obeyed}();
}

void Gates::open(GatePtr& gate) {
    if (gate && std::erase(closed_, std::exchange(gate, nullptr)) > 0) wake();
}

void Gates::proposed(const wire::MutationOpUnion& op) { moves_ += is_move(op) ? 1 : 0; }

void Gates::applied(const wire::MutationOpUnion& op) {
    if (limited_by(op)) ++limits_set_;
    if (is_move(op) && --moves_ == 0 && std::ranges::any_of(closed_, &Gate::drains)) wake();
}

void Gates::wake() {
    for (Task& again : std::exchange(waiting_, {}))
        leader_.loop.post(leader_.guarded(std::move(again)));
}

}  // namespace lumeofs::metad
