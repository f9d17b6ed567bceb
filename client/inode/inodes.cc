// SPDX-License-Identifier: Apache-2.0
#include "client/inode/inodes.h"
#include "common/base/planted_bug.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {

Inodes::Inodes(std::shared_ptr<CacheBudget> read_budget,
               MetadataBudget& metadata_budget,
               OnLoss on_loss)
    : cache_budget_(std::move(read_budget)),
      cached_(metadata_budget, cache_budget_, [this](InodeId ino) { evict(ino); }),
      page_versions_(metadata_budget),
      losses_(handles_, on_loss) {}

Inodes::~Inodes() {
    // An inode and its waiters keep each other alive: break the cycle.
    auto drop_waiters = [](Inode& inode) {
        inode.lease.take_waiters();
        inode.unwritten.take_jobs(UINT64_MAX);
        inode.opens.requests_dropped();
        inode.lease.take_readers();
        inode.pages = {};
    };
    for (const auto& [ino, inode] : inodes_) drop_waiters(*inode);
    for (const auto& [id, file] : handles_) {
        if (file->inode) drop_waiters(*file->inode);
        file->awaiting_reopen.reset();
    }
}

InodePtr Inodes::find(InodeId ino) const {
    auto it = inodes_.find(ino);
    return it != inodes_.end() ? it->second : cached_.find(ino);
}

bool Inodes::tracks(InodeId ino) const {
    return inodes_.contains(ino) || cached_.contains(ino) || cuts_.contains(ino);
}

InodePtr Inodes::obtain(InodeId ino) {
    InodePtr& inode = inodes_[ino];
    if (inode) return inode;
    inode = cached_.take(ino);
    if (!inode) inode = unlisted(ino);
    inode->retained.restored(page_versions_.take(ino));
    if (inode->held) inode->retained.lease_began(PageVersion::of(inode->held->attr));
    return inode;
}

void Inodes::deactivate(const Inode& inode) {
    if (!inodes_.contains(inode.ino)) return;
    if (const auto version = inode.page_version()) page_versions_.set(inode.ino, *version);
    inodes_.erase(InodeId(inode.ino));
}

void Inodes::kernel_forgot(InodeId ino) {
    page_versions_.take(ino);
    const auto active = inodes_.find(ino);
    if (active != inodes_.end() && active->second->opens.handles() == 0)
        active->second->retained.invalidated();
}

void Inodes::forget(const InodePtr& inode) {
    if (find(inode->ino) != inode) return;
    given_up(inode->ino);
    cached_.take(inode->ino);
    deactivate(*inode);
}

void Inodes::lose(const InodePtr& inode) {
    inode->lease.file_lost();
    cached_.take(inode->ino);
    inodes_.erase(inode->ino);
}

Inodes::Table Inodes::lose_all() {
    drop_cached();
    for (const auto& [ino, inode] : inodes_) inode->lease.file_lost();
    given_up_.clear();
    page_versions_.clear();  // metadata that was restored counts its versions again
    return std::exchange(inodes_, {});
}

void Inodes::cache(const InodePtr& inode, Nanos now) {
    const InodePtr closed = inode;  // the table may own the reference
    deactivate(*closed);
    cached_.add(closed, now);
}

void Inodes::evict(InodeId ino) {
    if (!cached_.contains(ino)) return;
    const InodePtr inode = obtain(ino);
    inode->opens.evicted();
    on_evicted(inode);
}

// The leader repeats no earlier grant after an Attach, so creates under way are not in doubt.
void Inodes::drop_cached() {
    if (planted_bug("client.cached_survives_attach")) return;
    for (const InodePtr& inode : cached_.take_all()) {
        inode->end_lease();
        inode->lease.file_lost();
    }
}

Attr Inodes::overlaid(Attr attr) const {
    const auto active = inodes_.find(attr.ino);  // a cached file has no changes
    return active != inodes_.end() ? active->second->overlaid(std::move(attr)) : attr;
}

void Inodes::learn(const wire::MetaReplyT& reply) {
    const auto learn_one = [this](const wire::AttrT* attr) {
        const InodePtr inode = attr && attr->mode != 0 ? find(InodeId{attr->ino}) : nullptr;
        if (inode && inode->lease.held()) inode->learn(*attr);
        if (attr && attr->mode != 0 && attr->nlink == 0) losses_.removed(InodeId{attr->ino});
        if (attr && attr->nlink == 0) evict(InodeId{attr->ino});
    };
    learn_one(reply.attr.get());
    for (const auto& changed : reply.changed) learn_one(changed.get());
}

void Inodes::doubt_attr(InodeId ino, bool back) {
    const InodePtr inode = find(ino);
    if (!inode || !inode->held) return;
    inode->held->attr_known = false;
    if (back) inode->held->attr.version = 0;
    evict(ino);
}

void Inodes::doubt_all() {
    cached_.doubt_all();
    for (const auto& [ino, inode] : inodes_) doubt_attr(ino);
}

HandleId Inodes::open_handle(HandlePtr handle) {
    handle->id = ++last_handle_;
    handles_[last_handle_] = std::move(handle);
    return last_handle_;
}

HandlePtr Inodes::handle(HandleId id) const {
    auto it = handles_.find(id);
    return it == handles_.end() ? nullptr : it->second;
}

bool Inodes::any_unwritten() const {
    return !losses_.marks().empty() ||
           std::ranges::any_of(inodes_, [](const auto& entry) { return entry.second->dirty(); });
}

bool Inodes::end_create(InodeId ino) {
    const bool in_doubt = given_up_.contains(ino) || cuts_.contains(ino) || find(ino);
    if (--creates_ == 0) given_up_.clear();
    return in_doubt;
}

void Inodes::given_up(InodeId ino) {
    if (creates_ > 0) given_up_.insert(ino);
}

void Inodes::end_cut(InodeId ino) {
    given_up(ino);
    Cuts& cuts = cuts_.at(ino);
    if (--cuts.running > 0) return;
    const std::vector<Task> waiting = std::move(cuts.waiting);
    cuts_.erase(ino);
    for (const Task& open : waiting) open();
}

bool Inodes::wait_for_cut(InodeId ino, const Task& open) {
    auto cuts = cuts_.find(ino);
    if (cuts == cuts_.end()) return false;
    cuts->second.waiting.push_back(open);
    return true;
}

}  // namespace lumeofs::client
