// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/quotas.h"

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

uint64_t growth_below(InodeId root, const Inode& inode) {
    const Held* held = inode.held.get();
    if (!held || held->quota_root != root || !inode.dirty()) return 0;
    return held->size - std::min(held->size, held->attr.size);
}

}  // namespace

// A file may have come below the quota by a link or a restore, under a lease from before.
void Quotas::learn(const wire::MetaReplyT& reply) {
    const wire::QuotaRoom& room = *reply.quota;
    const InodePtr inode = reply.attr ? inodes_.find(InodeId{reply.attr->ino}) : nullptr;
    if (inode && inode->held && !inode->held->quota_root) inode->held->learn_quota(reply);
    wire::QuotaRoom& known = rooms_[InodeId{room.root()}];
    if (room.as_of() >= known.as_of()) known = room;
}

void Quotas::on_attached() {
    for (auto& [root, room] : rooms_) room = {room.root(), room.bytes(), 0};
}

uint64_t Quotas::uncommitted(InodeId root) const {
    uint64_t sum = 0;
    for (const auto& [ino, inode] : inodes_.all()) sum += growth_below(root, *inode);
    return sum;
}

// A write far behind the end grows the file by more than the bound. It needs a fresh answer.
Quotas::Verdict Quotas::judge(const Inode& inode, uint64_t size, bool asked) const {
    const Held& held = *inode.held;
    if (!held.quota_root || size <= held.size) return Verdict::fits;
    const uint64_t room = rooms_.at(held.quota_root).bytes(), growth = size - held.size;
    const uint64_t all = uncommitted(held.quota_root) + growth;
    const bool bounded = all <= kUncommittedMax || (asked && growth > kUncommittedMax / 2) ||
                         planted_bug("client.room_without_commit");
    if (all <= room && bounded) return Verdict::fits;
    return asked && growth > room ? Verdict::refused : Verdict::ask;
}

void Quotas::ask(const InodePtr& inode, const Task& then) {
    const InodeId root = inode->held->quota_root;
    const auto left = std::make_shared<size_t>(1);
    const StatusDone flushed = [=, this](const Status&) {
        if (--*left > 0) return;
        wire::StatFsT op;
        op.ino = inode->ino.value;
        meta_.query({}, op, [=](const MetaAnswer& answer) {
            if (inode->held && answer.status.is_ok()) inode->held->learn_quota(answer.reply);
            then();
        });
    };
    for (const auto& [ino, other] : Inodes::Table(inodes_.all())) {
        if (growth_below(root, *other) == 0) continue;
        ++*left;
        flusher_.flush(other, flushed);
    }
    flushed(Status());
}

void Quotas::commit_if_due(const InodePtr& inode) {
    const InodeId root = inode->held ? inode->held->quota_root : InodeId{};
    if (root && growth_below(root, *inode) >= kUncommittedMax / 2 &&
        inode->unwritten.jobs.empty() && !planted_bug("client.room_without_commit"))
        flusher_.flush(inode, [](const Status&) {});
}

}  // namespace lumeofs::client
