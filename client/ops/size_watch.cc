// SPDX-License-Identifier: Apache-2.0
#include "client/ops/size_watch.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kSizeRound = 900 * kMillisecond;  // every second tick
constexpr size_t kSizesPerTick = 4'096;
constexpr size_t kSizeQueriesMax = 32;

// A raise could undo a local writer's truncation. Also, many writers would all poll each other.
bool is_only_read(const Inode& inode) {
    return inode.opens.handles() > 0 && inode.opens.writers() == 0 && !inode.lease.writes() &&
           !inode.is_lost();
}

}  // namespace

void SizeWatch::tick() {
    if (!pages_.can_raise_sizes()) return;
    if (!position_) {
        if (loop_.now() < next_round_) return;
        next_round_ = loop_.now() + kSizeRound;
    }
    for (size_t seen = 0; seen < kSizesPerTick && asking_.size() < kSizeQueriesMax; ++seen) {
        const auto next = inodes_.all().upper_bound(position_);
        position_ = next == inodes_.all().end() ? InodeId{} : next->first;
        if (!position_) return;
        if (is_only_read(*next->second)) look_up(next->second);
    }
}

void SizeWatch::look_up(const InodePtr& inode) {
    if (inode->held) return found(*inode, inode->held->size);
    if (const auto attr = names_.attr(inode->ino)) return found(*inode, attr->size);
    if (!asking_.insert(inode->ino).second) return;
    names_.getattr({}, inode->ino, [this, inode, serial = inode->serial](const MetaAnswer& answer) {
        asking_.erase(inode->ino);
        if (answer.status.is_ok() && answer.reply.attr && serial == inode->serial)
            found(*inode, answer.reply.attr->size);
    });
}

void SizeWatch::found(Inode& inode, uint64_t size) {
    if (!is_only_read(inode) || !pages_.can_raise_sizes()) return;
    inode.kernel_size.size_known(size);
    if (inode.kernel_size.size_observed(size) && size > 0) pages_.raise_size(inode.ino, size);
}

}  // namespace lumeofs::client
