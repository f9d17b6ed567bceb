// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/quotas.h"

#include "common/base/owner.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kReleaseAwaited = 2 * kSecond;

uint64_t growth_to(uint64_t size, const Held& held) {
    return size - std::min(size, std::max(held.size, held.attr.reserved_end));
}

// A closed file that may be unlinked. It counts towards quotas until the leader hears of the close.
bool awaits_release(const Inode& inode) {
    return inode.opens.registered && !inode.opens.wanted() && !inode.lost &&
           (!inode.held || inode.held->attr.nlink == 0);
}

uint64_t uncommitted_growth(const Inode& inode) {
    const Held* held = inode.held.get();
    if (!held || held->quota_accounts.empty() || !inode.dirty()) return 0;
    return held->size - std::min(held->size, std::max(held->attr.size, held->attr.reserved_end));
}

bool has_gathered_owner(const Held& held) { return held.gathered.uid || held.gathered.gid; }

}  // namespace

// The reply does not count if it predates a change of owner that has returned from memory.
void Quotas::learn_accounts(Inode& inode, const wire::MetaReplyT& reply) {
    Held& held = *inode.held;
    if (reply.owner_quotas && reply.attr) {
        wire::AttrT now = *reply.attr;
        log_.lay_over(&now);
        if (held.gathered.uid.value_or(now.uid) != reply.attr->uid ||
            held.gathered.gid.value_or(now.gid) != reply.attr->gid)
            return;
    }
    const std::vector<InodeId> before = held.quota_accounts;
    held.learn_quota(reply);
    if (held.quota_accounts != before) count_growth(inode);
}

// Under a lease from before, a file may have come below a quota by a link or a restore, or have
// got another owner.
void Quotas::learn(const wire::MetaReplyT& reply) {
    const InodePtr inode = reply.attr ? inodes_.find(InodeId{reply.attr->ino}) : nullptr;
    const Held* held = inode ? inode->held.get() : nullptr;
    const bool is_regrant = held && reply.lease == wire::LeaseMode::write && inode->dirty();
    const auto learn_room = [&](const wire::QuotaRoom& room) {
        Account& known = accounts_[InodeId{room.root()}];
        if (room.as_of() >= known.room.as_of()) known.room = room;
        if (is_regrant) known.uncommitted += std::min(held->size, kUncommittedMax);
    };
    if (!reply.owner_quotas && reply.quota) learn_room(*reply.quota);
    for (const wire::QuotaRoom& room : reply.rooms) learn_room(room);
    for (const wire::QuotaState& state : reply.quota_states) learn_room(state.room());
    if (held) {
        const bool may_be_chown = reply.owner_quotas && reply.attr->version >= held->attr.version;
        if (held->quota_accounts.empty() || may_be_chown) learn_accounts(*inode, reply);
    }
    if (!blocked_.empty()) loop_.post(lifetime_.guard([this] { resume_writers(); }));
}

void Quotas::on_attached() {
    for (auto& [id, account] : accounts_) account.room = {id.value, account.room.bytes(), 0};
}

void Quotas::change_owner(InodeId ino, InodeId owner, bool limits_bytes) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || !inode->held) return;
    std::erase_if(inode->held->quota_accounts, [owner](InodeId old) {
        return Owner::is_account(old) && Owner::of(old).kind == Owner::of(owner).kind;
    });
    if (limits_bytes) inode->held->quota_accounts.push_back(owner);
    count_growth(*inode);
}

// --- growth

// Any bound from kUncommittedMax on causes a recount, so larger growth is capped.
void Quotas::count_growth(const Inode& inode) {
    const uint64_t growth = std::min(uncommitted_growth(inode), kUncommittedMax);
    for (const InodeId id : inode.held->quota_accounts) accounts_.at(id).uncommitted += growth;
}

Inodes::Table Quotas::recount(const std::vector<InodeId>& accounts) {
    Inodes::Table growing;
    for (const InodeId id : accounts) accounts_.at(id).uncommitted = 0;
    for (const auto& [ino, inode] : inodes_.all()) {
        const uint64_t growth = uncommitted_growth(*inode);
        if (growth == 0) continue;
        for (const InodeId id : inode->held->quota_accounts) {
            if (std::ranges::count(accounts, id) == 0) continue;
            accounts_.at(id).uncommitted += growth;
            growing[ino] = inode;
        }
    }
    return growing;
}

// A write far behind the end grows the file by more than the bound. It needs a fresh answer.
Quotas::Verdict Quotas::compare(const Held& held, uint64_t size, bool asked) const {
    Verdict verdict = Verdict::fits;
    const uint64_t growth = growth_to(size, held);
    if (growth == 0) return verdict;
    for (const InodeId id : held.quota_accounts) {
        const Account& account = accounts_.at(id);
        const uint64_t room = account.room.bytes(), all = account.uncommitted + growth;
        if (asked && growth > room) return Verdict::refused;
        const bool bounded = all <= kUncommittedMax || (asked && growth > kUncommittedMax / 2) ||
                             planted_bug("client.room_without_commit");
        if (all > room || !bounded) verdict = Verdict::ask;
    }
    return verdict;
}

Quotas::Verdict Quotas::judge(const Inode& inode, uint64_t size, bool asked) {
    const Held& held = *inode.held;
    if (compare(held, size, false) != Verdict::fits) {
        recount(held.quota_accounts);
        if (const Verdict exact = compare(held, size, asked); exact != Verdict::fits) return exact;
    }
    for (const InodeId id : held.quota_accounts) {
        Account& account = accounts_.at(id);
        account.uncommitted += growth_to(size, held);
        account.grown += growth_to(size, held);
    }
    return Verdict::fits;
}

void Quotas::ask(const InodePtr& inode, uint64_t size, const Task& then) {
    const uint64_t growth = growth_to(size, *inode->held), number = ++asks_;
    blocked_[number] = {inode, size, then};
    const Task flushed = [=, this] {
        if (blocked_.erase(number) == 0) return;
        wire::StatFsT op;
        op.ino = inode->ino.value;
        op.growth = growth;
        meta_.query({}, op, [=, this, was = inode->shown()](const MetaAnswer& answer) {
            const Attr now = inode->shown();
            if (inode->held && answer.status.is_ok() && now.uid == was.uid && now.gid == was.gid &&
                !has_gathered_owner(*inode->held))
                learn_accounts(*inode, answer.reply);
            then();
        });
    };
    Inodes::Table growing = recount(inode->held->quota_accounts);
    if (has_gathered_owner(*inode->held)) growing[inode->ino] = inode;
    flusher_.flush_each(growing, [=, this] {
        if (blocked_.contains(number))
            after_releases(unreleased(), loop_.now() + kReleaseAwaited, flushed);
    });
}

// A stream goes on with the first commit that makes room, so that its pipeline does not drain.
void Quotas::resume_writers() {
    std::vector<InodeId> counted;
    std::vector<Task> resumed;
    std::erase_if(blocked_, [&](const auto& entry) {
        const Held* held = entry.second.inode->held.get();
        if (!held) return false;
        if (std::exchange(counted, held->quota_accounts) != held->quota_accounts) recount(counted);
        if (compare(*held, entry.second.size, false) != Verdict::fits) return false;
        resumed.push_back(entry.second.then);
        return true;
    });
    for (const Task& then : resumed) then();
}

void Quotas::commit_if_due(const InodePtr& inode) {
    if (!inode->held || planted_bug("client.room_without_commit")) return;
    Inodes::Table due;
    for (const InodeId id : inode->held->quota_accounts) {
        Account& account = accounts_.at(id);
        if (account.grown < kUncommittedMax / 4) continue;
        account.grown = 0;
        Inodes::Table growing = recount({id});
        if (account.uncommitted >= kUncommittedMax / 2) due.merge(growing);
    }
    for (const auto& [ino, file] : due) {
        if (!file->unwritten.is_awaited()) flusher_.flush(file, [](const Status&) {});
    }
}

void Quotas::before_clone(const Inode& inode, uint64_t size, const Task& then) {
    if (!inode.held || compare(*inode.held, size, false) == Verdict::fits) return then();
    flusher_.flush_each(recount(inode.held->quota_accounts), then);
}

// --- removed files

void Quotas::note_logged_removal() { removals_until_ = loop_.now() + kReleaseAwaited; }

std::vector<InodePtr> Quotas::unreleased() const {
    std::vector<InodePtr> closed;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (awaits_release(*inode)) closed.push_back(inode);
    }
    return closed;
}

bool Quotas::wait_for_freed_space(const Task& then) {
    const std::vector<InodePtr> closed = unreleased();
    if (closed.empty() && loop_.now() >= removals_until_) return false;
    loop_.post(lifetime_.guard(
        [=, this] { after_releases(closed, loop_.now() + kReleaseAwaited, then); }));
    return true;
}

// The deadline keeps one file whose write-back is stuck from holding up the others.
void Quotas::after_releases(std::vector<InodePtr> closed, Nanos until, const Task& then) {
    std::erase_if(closed, [](const InodePtr& inode) { return !awaits_release(*inode); });
    if (closed.empty() || loop_.now() >= until) return then();
    loop_.after(kMillisecond, lifetime_.guard([=, this] { after_releases(closed, until, then); }));
}

}  // namespace lumeofs::client
