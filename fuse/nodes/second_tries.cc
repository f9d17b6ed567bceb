// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/second_tries.h"

#include <algorithm>

namespace lumeofs::fusefs {

void SecondTries::first(pid_t thread, InodeId directory, const Place& place) {
    const Nanos now = loop_.now();
    // The answer to a question that came in time may take long.
    std::erase_if(tries_, [now](const auto& one) { return one.second.until + kWaitMax <= now; });
    const bool is_last = is_second(thread);
    tries_[thread] = {directory, place, now + kBetweenTriesMax, is_last};
}

void SecondTries::watch(pid_t thread, InodeId directory, const Place& place) {
    const Nanos now = loop_.now();
    std::erase_if(watched_, [now](const auto& one) { return one.second.until <= now; });
    watched_[thread] = {directory, place, now + kBetweenTriesMax};
}

// One that has failed becomes a first try.
void SecondTries::check_watched(pid_t thread, const Place& asked) {
    const auto found = watched_.extract(thread);
    if (!found) return;
    const Try& its = found.mapped();
    if (loop_.now() >= its.until || asked.parent == its.directory || asked == its.place) return;
    if (known_.at(its.place) == its.directory) known_.may_be_at(its.directory, its.place);
    tries_[thread] = its;
}

InodeId SecondTries::missed(pid_t thread, const Place& asked) {
    check_watched(thread, asked);
    auto found = tries_.extract(thread);
    if (!found || loop_.now() >= found.mapped().until) return {};
    const InodeId node = asked.parent;
    if (const Try& its = found.mapped(); node == its.directory) {
        // A slow thread may have taken the directory to a place that it has left since.
        const bool late = !its.failed && !its.is_last && !known_.arrived(node, its.place);
        return late ? node : InodeId{};
    }
    Try& its = tries_.insert(std::move(found)).position->second;
    if (KnownNodes::is_stand_in(node)) ends_soon(thread);
    // One try looks a name up twice if the kernel had something else there.
    if (its.failed || asked == its.place) return {};
    its.failed = true;
    its.until = loop_.now() + kWaitMax;
    return its.directory;
}

void SecondTries::succeeded(pid_t thread) {
    tries_.erase(thread);
    watched_.erase(thread);
}

void SecondTries::ends_soon(pid_t thread) {
    const auto it = tries_.find(thread);
    if (it == tries_.end()) return;
    it->second.until = std::min(it->second.until, loop_.now() + kCallEndMax);
}

bool SecondTries::is_second(pid_t thread) const {
    const auto it = tries_.find(thread);
    return it != tries_.end() && it->second.failed;
}

}  // namespace lumeofs::fusefs
