// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/node_generations.h"

#include <utility>

namespace lumeofs::fusefs {

uint32_t NodeGenerations::of(InodeId ino) const {
    const auto found = entries_.find(ino);
    return found == entries_.end() ? 0 : found->second.generation;
}

bool NodeGenerations::is_retired(InodeId ino) const {
    const auto found = entries_.find(ino);
    return found != entries_.end() && !found->second.is_named;
}

void NodeGenerations::retire(InodeId ino) {
    entries_[ino].is_named = false;
    const uint32_t generation = ++entries_[ino].generation;
    if (watcher_) watcher_(ino, generation);
}

void NodeGenerations::named(InodeId ino) {
    if (const auto found = entries_.find(ino); found != entries_.end())
        found->second.is_permanent = found->second.is_named = true;
}

void NodeGenerations::forgotten(InodeId ino) {
    const auto found = entries_.find(ino);
    if (found == entries_.end() || found->second.is_permanent) return;
    entries_.erase(found);
    if (watcher_) watcher_(ino, 0);
}

void NodeGenerations::inherit(InodeId ino, uint32_t generation) {
    entries_[ino] = {generation, true};
    if (watcher_) watcher_(ino, generation);
}

void NodeGenerations::visit(const Visitor& visitor) const {
    for (const auto& [ino, entry] : entries_) visitor(ino, entry.generation);
}

void NodeGenerations::watch(Visitor watcher) {
    watcher_ = std::move(watcher);
    visit(watcher_);
}

}  // namespace lumeofs::fusefs
