// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/orphan_keeper.h"

#include <algorithm>
#include <utility>

#include "metad/namespace/files/spare_chunks.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kOrphansLookedAt = 4'000;
constexpr uint32_t kOrphansPerCommand = 256;
constexpr Nanos kOrphanGrace = kSecond;
constexpr Nanos kSparesKept = kMinute;
constexpr int kSpareHoldersKept = 2;  // a client asks for more before it has used the last spare

// A mount or the library, as opposed to a gateway or tool.
bool serves_applications(const SessionRow& row) {
    return row.mount.starts_with('/') || row.mount.starts_with("liblumeofs:");
}

size_t longest_change(const wire::ApplyFreeOrphansT& command) {
    return std::max({command.opened.size(), command.closed.size(), command.recharged.size()});
}

// The connected session that can still use spares of this orphan, or 0.
// No drain or repair waits for them.
SessionId user_of_spares(Clients& clients, InodeId ino) {
    LeaderCore& leader = clients.leader;
    const std::optional<GrowerRow> grower = leader.state.grower(ino);
    const LiveSession* session = grower ? clients.sessions.active(grower->session) : nullptr;
    const auto file = session && session->peer ? leader.state.inode(ino) : std::nullopt;
    if (!file || !may_hold_spares(*file)) return {};
    const auto is_away = [&](NodeId node) {
        return leader.is_drained(node) || clients.chunkds.state_of(node) != wire::NodeState::online;
    };
    bool has_any = false;
    for (uint32_t i = 0; i < kMaxSparesPerAllocate; ++i) {
        const auto spare = leader.state.chunk_at(ino, kFirstSpareIndex + i);
        if (spare && std::ranges::any_of(spare->members, is_away)) return {};
        has_any |= spare.has_value();
    }
    return has_any ? grower->session : SessionId{};
}

}  // namespace

void OrphanKeeper::add_holds(InodeId ino, std::vector<wire::OrphanHold>* holds) const {
    if (!leader_.state.records_holders()) return;
    for (const SessionId id : users_of(ino)) holds->emplace_back(ino.value, id.value);
}

std::vector<SessionId> OrphanKeeper::users_of(InodeId ino) const {
    std::vector<SessionId> users = clients_.leases.absent_openers_of(ino);
    for (const SessionId id : clients_.leases.openers_of(ino)) {
        if (open_files_.may_use(id, ino)) users.push_back(id);
    }
    return users;
}

// A session may have opened a cached file after its last report, so a short outage frees nothing.
bool OrphanKeeper::may_be_open(InodeId ino) const {
    if (clients_.leases.expects_strangers() || !users_of(ino).empty()) return true;
    return std::ranges::any_of(clients_.leases.openers_of(ino), [this](SessionId id) {
        const LiveSession* session = clients_.sessions.find(id);
        return session && (!clients_.leases.is_dormant(id) ||
                           leader_.loop.now() - session->last_renewed <= kSessionTimeout);
    });
}

bool OrphanKeeper::has_forfeited(const LiveSession& dormant) const {
    if (processes_.has_exited(dormant.id)) return true;
    if (!dormant.outage.hung_up) return false;
    const auto row = leader_.state.session(dormant.id);
    return !row || !serves_applications(*row);
}

bool OrphanKeeper::is_gone(SessionId id) const {
    const auto parked = dormant_.parked().find(id);
    return parked != dormant_.parked().end() ? has_forfeited(parked->second)
                                             : !clients_.sessions.contains(id);
}

bool OrphanKeeper::may_have_open(SessionId id, InodeId ino) const {
    const auto parked = dormant_.parked().find(id);
    const LiveSession* session =
        parked != dormant_.parked().end() ? &parked->second : clients_.sessions.find(id);
    if (session == nullptr) return false;
    if (parked != dormant_.parked().end()) return !has_forfeited(*session);
    const bool has_declared = session->known && !session->outage.locks_unknown;
    return !has_declared || clients_.leases.has_open(id, ino);
}

bool OrphanKeeper::compare_holds(InodeId ino, wire::ApplyFreeOrphansT* command) const {
    if (!leader_.state.records_holders()) return false;
    const std::vector<SessionId> holders = leader_.state.holders_of(ino);
    bool is_held = false;
    for (const SessionId id : holders) {
        if (may_have_open(id, ino)) {
            is_held = true;
        } else if (command->closed.size() < kOrphansPerCommand) {
            command->closed.emplace_back(ino.value, id.value);
        }
    }
    for (const SessionId id : users_of(ino)) {
        if (command->opened.size() < kOrphansPerCommand && may_have_open(id, ino) &&
            !std::ranges::binary_search(holders, id))
            command->opened.emplace_back(ino.value, id.value);
    }
    if (is_held && command->recharged.size() < kOrphansPerCommand &&
        leader_.state.has_outdated_charge(ino))
        command->recharged.push_back(ino.value);
    return is_held;
}

void OrphanKeeper::tick() {
    processes_.tick();
    open_files_.tick();
    free_unused();
}

void OrphanKeeper::free_unused() {
    if (is_proposing_) return;
    const Nanos now = leader_.loop.now();
    const InodeId after = cursor_;
    const std::vector<InodeId> page = leader_.state.orphans(after, kOrphansLookedAt);
    const bool is_last = page.size() < kOrphansLookedAt;
    cursor_ = is_last ? InodeId{} : page.back();
    std::map<InodeId, Nanos> unused;
    wire::ApplyFreeOrphansT command;
    for (const InodeId ino : page) {
        if (compare_holds(ino, &command) || may_be_open(ino) || clients_.held_by_jobs.contains(ino))
            continue;
        const auto known = unused_since_.find(ino);
        const Nanos since = known == unused_since_.end() ? now : known->second;
        unused.emplace(ino, since);
    }
    std::map<SessionId, int> spare_holders;
    for (auto newest = unused.rbegin(); newest != unused.rend(); ++newest) {
        const auto [ino, since] = *newest;
        if (now - since < kOrphanGrace || command.inodes.size() == kOrphansPerCommand) continue;
        const SessionId user =
            now - since < kSparesKept ? user_of_spares(clients_, ino) : SessionId{};
        if (!user || ++spare_holders[user] > kSpareHoldersKept) command.inodes.push_back(ino.value);
    }
    std::ranges::reverse(command.inodes);
    unused_since_.erase(unused_since_.upper_bound(after),
                        is_last ? unused_since_.end() : unused_since_.upper_bound(page.back()));
    unused_since_.merge(unused);
    if (!command.inodes.empty() || longest_change(command) != 0) propose(std::move(command), after);
}

// A client that opens a file while it is being freed waits, and finds it gone.
void OrphanKeeper::propose(wire::ApplyFreeOrphansT command, InodeId page_after) {
    is_proposing_ = true;
    const std::vector<uint64_t> freed = command.inodes;
    const bool has_more = !freed.empty() || longest_change(command) == kOrphansPerCommand;
    for (const uint64_t ino : freed) clients_.leases.block(InodeId{ino});
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [=, this](const Result<wire::MetaReplyT>& reply) {
        is_proposing_ = false;
        if (reply.code() == Errc::not_leader) return;  // another one may free them yet
        for (const uint64_t ino : freed) clients_.leases.unblock(InodeId{ino}, leader_.loop.now());
        if (!reply || !has_more) return;
        for (const uint64_t ino : freed) {
            if (!leader_.state.directory_of(InodeId{ino})) clients_.readers.forget(InodeId{ino});
        }
        cursor_ = page_after;
        free_unused();
    });
}

void OrphanKeeper::check_closed(SessionId id, const std::vector<InodeId>& inodes) {
    wire::ApplyFreeOrphansT command;
    for (const InodeId ino : inodes) {
        if (leader_.state.quotas_charged_with(ino).empty() || may_have_open(id, ino)) continue;
        command.closed.emplace_back(ino.value, id.value);
        if (command.closed.size() == kOrphansPerCommand) end_holds(std::exchange(command, {}));
    }
    if (!command.closed.empty()) end_holds(std::move(command));
}

void OrphanKeeper::check_removed(SessionId id, const wire::BatchT& applied) {
    std::vector<InodeId> removed;
    for (const auto& logged : applied.ops) {
        if (logged->ino != 0 && !logged->op.AsMake()) removed.emplace_back(logged->ino);
    }
    check_closed(id, removed);
}

void OrphanKeeper::end_holds(wire::ApplyFreeOrphansT command) {
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    const uint64_t number = ++closes_;
    closing_.try_emplace(number);
    // If this fails, tick() repeats it.
    leader_.propose(std::move(op), [this, number](const Result<wire::MetaReplyT>&) {
        const auto done = closing_.extract(number);
        for (const Task& go : done.mapped()) go();
    });
}

bool OrphanKeeper::defers(const Task& go) {
    if (closing_.empty()) return false;
    closing_.rbegin()->second.push_back(go);
    return true;
}

}  // namespace lumeofs::metad
