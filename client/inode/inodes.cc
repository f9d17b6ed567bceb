// SPDX-License-Identifier: Apache-2.0
#include "client/inode/inodes.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {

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
    return it == inodes_.end() ? nullptr : it->second;
}

InodePtr Inodes::obtain(InodeId ino) {
    InodePtr& inode = inodes_[ino];
    if (!inode) inode = unlisted(ino);
    return inode;
}

void Inodes::forget(const InodePtr& inode) {
    if (find(inode->ino) != inode) return;
    given_up(inode->ino);
    inodes_.erase(inode->ino);
}

void Inodes::lose(const InodePtr& inode) {
    inode->lost = true;
    inodes_.erase(inode->ino);
}

Inodes::Table Inodes::lose_all() {
    for (const auto& [ino, inode] : inodes_) inode->lost = true;
    given_up_.clear();
    return std::exchange(inodes_, {});
}

Attr Inodes::overlaid(Attr attr) const {
    const InodePtr inode = find(attr.ino);
    return inode ? inode->overlaid(std::move(attr)) : attr;
}

void Inodes::learn(const wire::MetaReplyT& reply) {
    const auto learn_one = [this](const wire::AttrT* attr) {
        const InodePtr inode = attr && attr->mode != 0 ? find(InodeId{attr->ino}) : nullptr;
        if (inode && inode->lease.held()) inode->learn(*attr);
    };
    learn_one(reply.attr.get());
    for (const auto& changed : reply.changed) learn_one(changed.get());
}

void Inodes::doubt_attr(InodeId ino, bool back) {
    const InodePtr inode = find(ino);
    if (!inode || !inode->held) return;
    inode->held->attr_known = false;
    if (back) inode->held->attr.version = 0;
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
