// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/quotas.h"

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

uint64_t growth_charged_to(InodeId account, const Inode& inode) {
    const uint64_t growth = uncommitted_growth(inode);
    return growth != 0 && std::ranges::count(inode.held->quota_accounts, account) != 0 ? growth : 0;
}

}  // namespace

// Under a lease from before, a file may have come below a quota by a link or a restore, or have
// got another owner.
void Quotas::learn(const wire::MetaReplyT& reply) {
    const InodePtr inode = reply.attr ? inodes_.find(InodeId{reply.attr->ino}) : nullptr;
    if (Held* held = inode ? inode->held.get() : nullptr) {
        const bool may_be_chown = reply.owner_quotas && reply.attr->version >= held->attr.version;
        if (held->quota_accounts.empty() || may_be_chown) held->learn_quota(reply);
    }
    const auto learn_room = [this](const wire::QuotaRoom& room) {
        wire::QuotaRoom& known = rooms_[InodeId{room.root()}];
        if (room.as_of() >= known.as_of()) known = room;
    };
    if (!reply.owner_quotas) learn_room(*reply.quota);
    for (const wire::QuotaRoom& room : reply.rooms) learn_room(room);
}

void Quotas::on_attached() {
    for (auto& [root, room] : rooms_) room = {room.root(), room.bytes(), 0};
}

uint64_t Quotas::uncommitted(InodeId account) const {
    uint64_t sum = 0;
    for (const auto& [ino, inode] : inodes_.all()) sum += growth_charged_to(account, *inode);
    return sum;
}

// A write far behind the end grows the file by more than the bound. It needs a fresh answer.
Quotas::Verdict Quotas::judge(const Inode& inode, uint64_t size, bool asked) const {
    const Held& held = *inode.held;
    Verdict verdict = Verdict::fits;
    const uint64_t growth = growth_to(size, held);
    if (growth == 0) return verdict;
    for (const InodeId account : held.quota_accounts) {
        const uint64_t room = rooms_.at(account).bytes(), all = uncommitted(account) + growth;
        if (asked && growth > room) return Verdict::refused;
        const bool bounded = all <= kUncommittedMax || (asked && growth > kUncommittedMax / 2) ||
                             planted_bug("client.room_without_commit");
        if (all > room || !bounded) verdict = Verdict::ask;
    }
    return verdict;
}

void Quotas::ask(const InodePtr& inode, uint64_t size, const Task& then) {
    const std::vector<InodeId> accounts = inode->held->quota_accounts;
    const uint64_t growth = growth_to(size, *inode->held);
    const Task flushed = [=, this] {
        wire::StatFsT op;
        op.ino = inode->ino.value;
        op.growth = growth;
        meta_.query({}, op, [=](const MetaAnswer& answer) {
            if (inode->held && answer.status.is_ok()) inode->held->learn_quota(answer.reply);
            then();
        });
    };
    Inodes::Table growing;
    std::vector<InodePtr> closed;
    for (const auto& entry : inodes_.all()) {
        const InodePtr& other = entry.second;
        const auto grows = [&](InodeId account) { return growth_charged_to(account, *other) != 0; };
        if (std::ranges::any_of(accounts, grows)) growing.insert(entry);
        if (awaits_release(*other)) closed.push_back(other);
    }
    flusher_.flush_each(
        growing, [=, this] { after_releases(closed, loop_.now() + kReleaseAwaited, flushed); });
}

// The deadline keeps one file whose write-back is stuck from holding up the others.
void Quotas::after_releases(std::vector<InodePtr> closed, Nanos until, const Task& then) {
    std::erase_if(closed, [](const InodePtr& inode) { return !awaits_release(*inode); });
    if (closed.empty() || loop_.now() >= until) return then();
    loop_.after(kMillisecond, lifetime_.guard([=, this] { after_releases(closed, until, then); }));
}

void Quotas::commit_if_due(const InodePtr& inode) {
    if (uncommitted_growth(*inode) >= kUncommittedMax / 2 && inode->unwritten.jobs.empty() &&
        !planted_bug("client.room_without_commit"))
        flusher_.flush(inode, [](const Status&) {});
}

}  // namespace lumeofs::client
