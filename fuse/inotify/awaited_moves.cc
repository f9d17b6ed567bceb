// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/awaited_moves.h"

#include <algorithm>
#include <utility>

namespace lumeofs::fusefs {
namespace {

constexpr size_t kEarlyMovesMax = 16;

}  // namespace

void AwaitedMoves::await(client::DirectoryNews news) {
    const auto early = std::ranges::find_first_of(early_, news.directories);
    if (early != early_.end()) {
        early_.erase(early);
        return follow_(std::move(news));
    }
    news.followed = client::once(std::move(news.followed));
    loop_.after(kMoverWaits, news.followed);
    waiting_[++last_number_] = std::move(news);
    loop_.after(kPatience, [this, number = last_number_] { release(number); });
}

void AwaitedMoves::replayed(InodeId directory) {
    for (const auto& [number, news] : waiting_) {
        if (std::ranges::count(news.directories, directory) > 0) return release(number);
    }
    early_.push_back(directory);
    if (early_.size() > kEarlyMovesMax) early_.pop_front();
}

void AwaitedMoves::release(uint64_t number) {
    if (auto found = waiting_.extract(number)) follow_(std::move(found.mapped()));
}

void AwaitedMoves::release_all() {
    while (!waiting_.empty()) release(waiting_.begin()->first);
}

}  // namespace lumeofs::fusefs
