// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/awaited_moves.h"

#include <algorithm>
#include <utility>

namespace lumeofs::fusefs {

void AwaitedMoves::await(client::DirectoryNews news) {
    const auto early = std::ranges::find_first_of(early_, news.directories);
    if (early != early_.end()) {
        early_.erase(early);
        return follow_(std::move(news));
    }
    waiting_[++last_number_] = std::move(news);
    loop_.after(kPatience, [this, number = last_number_] { release(number); });
}

void AwaitedMoves::replayed(InodeId directory, bool has_moved) {
    for (const auto& [number, news] : waiting_) {
        if (std::ranges::count(news.directories, directory) > 0) return release(number);
    }
    if (!has_moved) return;
    early_.insert(directory);
    loop_.after(kPatience, [=, this] { early_.erase(directory); });
}

void AwaitedMoves::release(uint64_t number) {
    if (auto found = waiting_.extract(number)) follow_(std::move(found.mapped()));
}

void AwaitedMoves::release_all() {
    while (!waiting_.empty()) release(waiting_.begin()->first);
}

}  // namespace lumeofs::fusefs
