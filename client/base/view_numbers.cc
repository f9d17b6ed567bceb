// SPDX-License-Identifier: Apache-2.0
#include "client/base/view_numbers.h"

#include "common/base/checksum.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kKeptWithoutKernel = kMinute;

}  // namespace

InodeId ViewNumbers::place_of(const Seen& seen) const {
    uint8_t bytes[16];
    put_le(bytes, seen.ino.value);
    put_le(bytes + 8, seen.via.value);
    for (uint64_t hash = checksum_seeded(View(bytes), seen.view);; ++hash) {
        const InodeId number{kFirst + hash % kCount};
        const auto there = known_.find(number);
        if (there == known_.end() || there->second.seen == seen) return number;
    }
}

InodeId ViewNumbers::number(const Seen& seen) {
    const InodeId number = place_of(seen);
    const auto [known, is_new] = known_.try_emplace(number, Known{seen});
    known->second.used = loop_.now();
    if (is_new) maybe_unused_.emplace_back(loop_.now(), number);
    return number;
}

std::optional<Seen> ViewNumbers::find(InodeId number) const {
    const auto known = known_.find(number);
    return known == known_.end() ? std::nullopt : std::optional(known->second.seen);
}

bool ViewNumbers::is_in_snapshot(InodeId number) const {
    return is_view(number) && wire::is_snapshot(find(number).value_or(Seen()).view);
}

void ViewNumbers::set_root(InodeId number) {
    root_ = number;
    is_snapshot_mount_ = is_in_snapshot(number);
}

InodeId ViewNumbers::shown(InodeId number) const {
    return is_snapshot_mount_ && is_in_snapshot(number) ? find(number)->ino : number;
}

void ViewNumbers::rename(const Seen& asked, wire::MetaReplyT* reply) {
    const bool made_up = !wire::is_snapshot(asked.view) && asked.view != wire::kTrashedView;
    const auto seen = [&](uint64_t view, uint64_t ino) {
        const bool itself = view == asked.view && ino == asked.ino.value;
        return Seen{view, InodeId{ino}, made_up && !itself ? asked.ino : asked.via};
    };
    // shown() and the name cache must also know the inodes that are only listed.
    const bool keeps_all = is_snapshot_mount_ || !reply->kept.empty();
    const auto listed = [&](uint64_t view, uint64_t ino) {
        return (keeps_all ? number(seen(view, ino)) : place_of(seen(view, ino))).value;
    };
    const auto rename_attr = [&](wire::AttrT* attr) {
        if (!attr) return;
        attr->parent = listed(attr->view, attr->parent);
        attr->ino = number(seen(attr->view, attr->ino)).value;
    };
    rename_attr(reply->attr.get());
    for (const auto& outcome : reply->outcomes) rename_attr(outcome->attr.get());
    for (const auto& entry : reply->entries) {
        rename_attr(entry->attr.get());
        entry->ino = listed(entry->view, entry->ino);
    }
}

void ViewNumbers::count(InodeId number, int64_t more) {
    const auto known = known_.find(number);
    if (known == known_.end()) return;
    has_kernel_ = true;
    if ((known->second.in_kernel += more) <= 0) maybe_unused_.emplace_back(loop_.now(), number);
}

void ViewNumbers::count_cached(InodeId number, int64_t more) {
    const auto known = known_.find(number);
    if (known != known_.end() && (known->second.in_cache += more) == 0 && has_kernel_)
        maybe_unused_.emplace_back(loop_.now(), number);
}

int64_t ViewNumbers::lookups(InodeId number) const {
    const auto known = known_.find(number);
    return known == known_.end() ? 0 : known->second.in_kernel;
}

void ViewNumbers::visit(const std::function<void(InodeId, const Seen&, int64_t)>& each) const {
    for (const auto& [number, known] : known_) each(number, known.seen, known.in_kernel);
}

void ViewNumbers::restore(InodeId number, const Seen& seen, int64_t lookups) {
    known_[number] = {seen, lookups, loop_.now()};
    maybe_unused_.emplace_back(loop_.now(), number);
}

void ViewNumbers::drop_unused() {
    const Nanos now = loop_.now();
    while (has_kernel_ && !maybe_unused_.empty() &&
           now - maybe_unused_.front().first > kKeptWithoutKernel) {
        const auto known = known_.find(maybe_unused_.front().second);
        maybe_unused_.pop_front();
        if (known == known_.end() || known->first == root_) continue;
        if (known->second.in_kernel > 0 || known->second.in_cache > 0) continue;
        if (now - known->second.used > kKeptWithoutKernel) {
            known_.erase(known);
        } else {
            maybe_unused_.emplace_back(now, known->first);
        }
    }
}

}  // namespace lumeofs::client
