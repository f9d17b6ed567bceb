// SPDX-License-Identifier: Apache-2.0
#include "client/inode/inodes.h"
#include "common/base/planted_bug.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {
namespace {

constexpr uint64_t kCachedFileBytesMax = uint64_t{64} << 20;
// Estimates of the memory that a cached file takes.
constexpr uint64_t kBytesPerCachedFile = 3'072, kBytesPerCachedChunk = 512;

}  // namespace

Inodes::~Inodes() {
    // An inode and its waiters keep each other alive: break the cycle.
    auto drop_waiters = [](Inode& inode) {
        inode.waiters.clear();
        inode.unwritten.jobs.clear();
        inode.opens.waiting.clear();
        inode.readers.clear();
        inode.pages = {};
    };
    for (const auto& [ino, inode] : inodes_) drop_waiters(*inode);
    for (const auto& [id, file] : handles_) {
        if (file->inode) drop_waiters(*file->inode);
    }
}

InodePtr Inodes::find(InodeId ino) const {
    auto it = inodes_.find(ino);
    if (it != inodes_.end()) return it->second;
    const auto cached = cached_.find(ino);
    return cached == cached_.end() ? nullptr : cached->second->inode;
}

InodePtr Inodes::obtain(InodeId ino) {
    InodePtr& inode = inodes_[ino];
    if (!inode) inode = take_cached(ino);
    if (!inode) inode = unlisted(ino);
    return inode;
}

void Inodes::forget(const InodePtr& inode) {
    if (find(inode->ino) != inode) return;
    given_up(inode->ino);
    take_cached(inode->ino);
    inodes_.erase(inode->ino);
}

void Inodes::lose(const InodePtr& inode) {
    inode->lost = true;
    take_cached(inode->ino);
    inodes_.erase(inode->ino);
}

Inodes::Table Inodes::lose_all() {
    drop_cached();
    for (const auto& [ino, inode] : inodes_) inode->lost = true;
    given_up_.clear();
    return std::exchange(inodes_, {});
}

void Inodes::cache(const InodePtr& inode, Nanos now) {
    const Held& held = *inode->held;
    const uint64_t chunks = held.layout.chunks.size() + held.layout.holes.size();
    const uint64_t bytes =
        kBytesPerCachedFile + held.inline_data.size() + chunks * kBytesPerCachedChunk;
    inodes_.erase(inode->ino);
    cached_[inode->ino] = by_age_.insert(by_age_.end(), {inode, now, bytes});
    cached_bytes_ += bytes;
    while (cached_bytes_ > kCachedFileBytesMax) evict(by_age_.front().inode->ino);
}

InodePtr Inodes::take_cached(InodeId ino) {
    const auto entry = cached_.extract(ino);
    if (!entry) return nullptr;
    InodePtr inode = entry.mapped()->inode;
    cached_bytes_ -= entry.mapped()->bytes;
    by_age_.erase(entry.mapped());
    return inode;
}

void Inodes::evict(InodeId ino) {
    if (!cached_.contains(ino)) return;
    const InodePtr inode = obtain(ino);
    inode->opens.cacheable = false;
    on_evicted(inode);
}

void Inodes::evict_older(Nanos than) {
    while (!by_age_.empty() && by_age_.front().since < than) evict(by_age_.front().inode->ino);
}

void Inodes::drop_cached() {
    while (!by_age_.empty() && !planted_bug("client.cached_survives_attach")) {
        const InodePtr inode = by_age_.front().inode;
        inode->end_lease();
        inode->lost = true;
        forget(inode);
    }
}

Attr Inodes::overlaid(Attr attr) const {
    const InodePtr inode = find(attr.ino);
    return inode ? inode->overlaid(std::move(attr)) : attr;
}

void Inodes::learn(const wire::MetaReplyT& reply) {
    const auto learn_one = [this](const wire::AttrT* attr) {
        const InodePtr inode = attr && attr->mode != 0 ? find(InodeId{attr->ino}) : nullptr;
        if (inode && inode->lease.held()) inode->learn(*attr);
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
    evict_older(INT64_MAX);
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
    return untold_.any_data() ||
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
