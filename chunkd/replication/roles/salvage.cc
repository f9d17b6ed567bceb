// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/salvage.h"

#include <algorithm>

namespace lumeofs::replication {
namespace {

Result<NamedWrite> write_from(const wire::ChunkReplyT& reply, Buffer bytes) {
    if (reply.errc != 0) return Status(static_cast<Errc>(reply.errc));
    NamedWrite write;
    write.data = std::move(bytes);
    write.checksums = reply.checksums;
    return write;
}

NamedWrite concatenated(NamedWrite head, const NamedWrite& tail) {
    Buffer both = Buffer::allocate(head.data.size() + tail.data.size());
    std::ranges::copy(tail.data.view(),
                      std::ranges::copy(head.data.view(), both.mutable_data()).out);
    head.data = std::move(both);
    head.checksums.insert(head.checksums.end(), tail.checksums.begin(), tail.checksums.end());
    head.lost.insert(head.lost.end(), tail.lost.begin(), tail.lost.end());
    return head;
}

// After a failure, Origin asks metad for the current holders. Only their answer is final.
void confirm_loss(Origin& origin, uint64_t offset, uint64_t length, const SalvageDone& done) {
    origin.ask({offset, length}, [=](const wire::ChunkReplyT& reply, Buffer bytes) {
        if (!reply.block_lost) return done(write_from(reply, std::move(bytes)));
        NamedWrite write;
        write.set_lost(static_cast<uint32_t>(offset / kBlockSize));
        done(std::move(write));
    });
}

}  // namespace

void salvage(const std::shared_ptr<Origin>& origin,
             uint64_t offset,
             uint64_t length,
             const SalvageDone& done) {
    origin->ask({offset, length}, [=](const wire::ChunkReplyT& reply, Buffer bytes) {
        if (length <= kBlockSize && reply.block_lost)
            return confirm_loss(*origin, offset, length, done);
        if (length <= kBlockSize || static_cast<Errc>(reply.errc) != Errc::corrupt)
            return done(write_from(reply, std::move(bytes)));
        const uint64_t half = (length / kBlockSize + 1) / 2 * kBlockSize;
        salvage(origin, offset, half, [=](const Result<NamedWrite>& head) {
            if (!head) return done(head);
            salvage(origin, offset + half, length - half, [=](const auto& tail) {
                done(tail ? concatenated(*head, *tail) : tail);
            });
        });
    });
}

}  // namespace lumeofs::replication
