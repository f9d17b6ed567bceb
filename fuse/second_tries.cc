// SPDX-License-Identifier: Apache-2.0
#include "fuse/second_tries.h"

#include <utility>

namespace lumeofs::fusefs {

void SecondTries::first(pid_t thread, InodeId directory, const Place& place) {
    const Nanos now = loop_.now();
    std::erase_if(tries_, [now](const auto& one) { return one.second.until <= now; });
    tries_[thread] = {directory, place, now + kBetweenTriesMax};
}

InodeId SecondTries::missed(pid_t thread, const Place& asked) {
    const auto it = tries_.find(thread);
    // One try looks a name up twice if the kernel had something else there.
    if (it == tries_.end() || asked == it->second.place) return {};
    const InodeId node = asked.parent;
    Try& its = it->second;
    const bool recent = loop_.now() < its.until;
    if (recent && node != its.directory)
        return std::exchange(its.failed, true) ? InodeId{} : its.directory;
    // A slow thread may have taken the directory to a place that it has left since.
    const bool late = recent && !its.failed && !known_.arrived(node, its.place);
    tries_.erase(it);
    return late ? node : InodeId{};
}

bool SecondTries::is_second(pid_t thread) const {
    const auto it = tries_.find(thread);
    return it != tries_.end() && it->second.failed && loop_.now() < it->second.until;
}

}  // namespace lumeofs::fusefs
