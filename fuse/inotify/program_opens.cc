// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/program_opens.h"

#include <algorithm>
#include <utility>

namespace lumeofs::fusefs {

void ProgramOpens::opened(InodeId file, client::HandleId handle, Task reply) {
    if (programs_.size() >= prune_at_) {
        std::erase_if(programs_, [this](const auto& one) { return !is_open_(one.second); });
        prune_at_ = 2 * programs_.size() + 1;
    }
    programs_.emplace(file, handle);
    if (file != closing_) return reply();
    waiting_.push_back(std::move(reply));
}

bool ProgramOpens::begin_close(InodeId file) {
    const auto [first, last] = programs_.equal_range(file);
    if (std::any_of(first, last, [this](const auto& one) { return is_open_(one.second); }))
        return false;
    closing_ = file;
    return true;
}

void ProgramOpens::end_close() {
    closing_ = {};
    for (const Task& reply : std::exchange(waiting_, {})) reply();
}

}  // namespace lumeofs::fusefs
