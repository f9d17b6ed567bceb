// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/lease_watch.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>

#include "metad/service/leader.h"
#include "metad/service/metad_service.h"

namespace lumeofs::sim {
namespace {

constexpr Nanos kObeyed = 5 * kSecond;

}  // namespace

void LeaseWatch::tick(const std::vector<InodeId>& directories) {
    metad::MetadServer* server = cluster_.leader();
    metad::Leader* leader = server ? server->service().leader() : nullptr;
    if (leader == nullptr) return;
    one_writer(*leader, kRootInode);
    for (InodeId directory : directories) one_writer(*leader, directory);
    recalls(*leader);
}

// A fenced holder writes no more. Without any holder, a directory may count as written by a session
// that has not come to this leader yet.
void LeaseWatch::one_writer(metad::Leader& leader, InodeId directory) {
    const auto holds = [&](const auto& session) {
        return leader.clients.leases.held(session.first, directory) == metad::Lease::write;
    };
    if (std::ranges::none_of(leader.clients.sessions, holds)) return;
    for (const auto& [other, live] : leader.clients.sessions) {
        if (!leader.clients.leases.written_by_other(other, directory) ||
            !leader.clients.readers.has(other, directory))
            continue;
        const auto is_asked = [&, session = other](const metad::PendingRecall& recall) {
            return recall.session == session && recall.ino == directory;
        };
        if (std::ranges::any_of(leader.clients.readers.pending(), is_asked)) continue;
        cluster_.fail(fmt::format("N1: session {} keeps directory {}, which another writes",
                                  other.value,
                                  directory.value));
    }
}

void LeaseWatch::recalls(metad::Leader& leader) {
    const Nanos now = cluster_.world.now();
    std::map<uint64_t, Nanos> under_way;
    for (const metad::PendingRecall& recall : leader.clients.leases.pending()) {
        const Nanos since = recalled_at_.try_emplace(recall.number, now).first->second;
        under_way.emplace(recall.number, since);
        if (now - std::max(since, promises_.quick_since(recall.session)) <= kObeyed) continue;
        const auto inode = leader.state.inode(recall.ino);
        if (!inode || !S_ISDIR(inode->mode)) continue;
        cluster_.fail(fmt::format("N6: session {} has kept directory {} for {} ms after its recall",
                                  recall.session.value,
                                  recall.ino.value,
                                  (now - since) / kMillisecond));
    }
    recalled_at_ = std::move(under_way);
}

}  // namespace lumeofs::sim
