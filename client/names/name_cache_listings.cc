// SPDX-License-Identifier: Apache-2.0
// The part of NameCache (name_cache.h) that applies changes to its kept listings.
#include "client/names/name_cache.h"

namespace lumeofs::client {
namespace {

constexpr size_t kRecalledListingsMax = 16;

bool any_entry(InodeId) { return true; }

// Requires: each of the names is either added or removed.
template <typename Names>
KeptListing::Edit edit_in(InodeId dir, const Names& names, InodeId subject, uint32_t mode) {
    KeptListing::Edit edit{{}, {}, subject, mode};
    for (const auto& one : names) {
        if (one.parent != dir) continue;
        (one.after == NameChange::After::changed ? edit.added : edit.removed) = one.name;
    }
    return edit;
}

}  // namespace

void NameCache::log_in_listings(const wire::MutationOpUnion& op, InodeId subject) {
    const wire::Footprint print = wire::footprint_of(op);
    if (wire::attributes_changed_by(op)) edit_listing(subject, {{}, {}, {}, 0, true});
    for (const wire::Footprint::Name& one : print.names) {
        auto edit = edit_in(one.parent, print.names, subject, inodes_.at(subject).attr->mode);
        edit.is_logged = true;
        edit_listing(one.parent, edit);  // it follows each version once
    }
}

void NameCache::note_listings(const wire::MutationOpUnion& op, NameChange* change) {
    const auto note_listing = [&](InodeId dir) {
        if (listing(dir)) change->listed[dir] = kept_attr(dir)->version;
    };
    if ((op.AsMake() && !op.AsMake()->recovery) || op.AsLink() || op.AsUnlink() || change->move) {
        for (const auto& one : change->names) note_listing(one.parent);
    } else if (const InodeId ino = wire::attributes_changed_by(op)) {
        note_listing(ino);
    }
}

void NameCache::edit_listing(InodeId dir, const KeptListing::Edit& edit) {
    Entry& entry = inodes_.at(dir);
    if (!entry.stored || !entry.attr) return;
    entry.stored->listing.follow(edit, entry.attr->version, entry.parent);
    charge(entry);
}

// The reply shows directories as they are now, so a new version is this change's only if no other
// one overlaps it. The first of those to end drops the listing.
void NameCache::follow_in_listings(const NameChange& change, const wire::MetaReplyT& reply) {
    const InodeId subject{reply.attr ? reply.attr->ino : 0};
    for (const auto& [dir, before] : change.listed) {
        const auto edit = edit_in(dir, change.names, subject, reply.attr ? reply.attr->mode : 0);
        if (has_attr(dir) && kept_attr(dir)->version == before + 1 &&
            (subject || edit.added.empty()))
            edit_listing(dir, edit);
    }
    for (const InodeId ino : change.inodes) {
        Entry* entry = kept_attr(ino) ? &inodes_.at(ino) : nullptr;
        if (!entry || !entry->stored || entry->stored->listing.is_current(*entry->attr)) continue;
        entry->stored->listing = {};
        charge(*entry);
    }
}

// --- the additions of other mounts

void NameCache::set_listing_aside(InodeId dir) {
    if (!has(dir) || !inodes_.at(dir).contents().listing.may_catch_up()) return;
    take_recalled_listing(dir);
    if (recalled_listings_.size() == kRecalledListingsMax)
        take_recalled_listing(recalled_listings_.begin()->first);
    Entry& entry = inodes_.at(dir);
    const KeptListing& listing = recalled_listings_[dir] = std::exchange(entry.edit().listing, {});
    charge(entry);
    set_bytes(bytes_ + listing.heap_bytes());
}

KeptListing NameCache::take_recalled_listing(InodeId dir) {
    auto node = recalled_listings_.extract(dir);
    if (!node) return {};
    set_bytes(bytes_ - node.mapped().heap_bytes());
    return std::move(node.mapped());
}

const KeptListing* NameCache::recalled_listing(InodeId dir) const {
    const auto found = recalled_listings_.find(dir);
    return found == recalled_listings_.end() ? nullptr : &found->second;
}

std::optional<ListedNames> NameCache::catch_up(InodeId dir,
                                               const wire::MetaReplyT& page,
                                               uint64_t cookie,
                                               bool may_keep) {
    KeptListing listing = take_recalled_listing(dir);
    if (!listing.may_catch_up() || !listing.catch_up(page)) return std::nullopt;
    std::optional<ListedNames> answer = listing.behind(cookie, any_entry);
    const Attr* now = may_keep && kept(page, dir) ? kept_attr(dir) : nullptr;
    if (!now || now->version != page.attr->version || !listing.is_current(*now)) {
        const uint64_t bytes = listing.heap_bytes();
        recalled_listings_[dir] = std::move(listing);
        set_bytes(bytes_ + bytes);
        return answer;
    }
    for (ListedNames piece; !piece.at_end;) {
        piece = *listing.behind(piece.entries.empty() ? 0 : piece.entries.back().cookie, any_entry);
        for (const DirEntry& one : piece.entries) keep_if_unknown(dir, one.name, one.ino);
    }
    Entry& entry = inodes_.at(dir);
    entry.complete = true;
    entry.edit().listing = std::move(listing);
    charge(entry);
    return answer;
}

}  // namespace lumeofs::client
