// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/page_batches.h"

#include <cstring>
#include <utility>

#include "client/inode/admission.h"
#include "common/base/log.h"

namespace lumeofs::client {
namespace {

constexpr int kBatchAllocationsMax = 8;

bool has_page_batch(const Inode& inode) {
    const Unwritten& changes = inode.unwritten;
    return inode.page_batch.last_page > changes.committed() && inode.held &&
           inode.held->size <= kMaxIoBytes &&
           !changes.buffer().clean_up_to(inode.page_batch.last_page);
}

// A sweep needs the lease and all page locks, whose holders may be waiting for this write-back.
bool can_await_sweep(const Inode& inode) {
    return inode.may_store() && inode.lease.may_write() && !inode.lease.is_exclusive() &&
           inode.pages.writes == 0;
}

}  // namespace

uint64_t PageBatches::charged_memory(const Inode& inode) {
    const bool is_exempt = inode.page_batch.needs_sweep && has_page_batch(inode);
    return is_exempt ? 0 : inode.unwritten.buffer().memory();
}

bool PageBatches::advance(const InodePtr& inode, bool is_due) {
    PageBatch& batch = inode->page_batch;
    const WriteBuffer& buffer = inode->unwritten.buffer();
    if (batch.reading) return true;
    const bool has_batch = has_page_batch(*inode);
    if (!has_batch || batch.base_serial != inode->serial) batch.base = {};
    if (!has_batch || !is_due) return has_batch;
    if (batch.needs_sweep && can_await_sweep(*inode)) {
        events_.sweep(inode);
        return true;
    }
    if (buffer.pieces_in_flight() > 0) return true;
    const auto [from, to] = buffer.waiting_span();
    if (buffer.bytes() < to - from && (batch.base.offset > from || batch.base.end() < to)) {
        read_base(inode, {from, to - from});
        return true;
    }
    batch.allocations = 0;
    events_.send(inode, inode->unwritten.take_joined(std::exchange(batch.base, {})));
    return true;
}

void PageBatches::read_base(const InodePtr& inode, DataRange span) {
    PageBatch& batch = inode->page_batch;
    const Layout& layout = inode->held->layout;
    if (inode->unwritten.allocation.under_way()) return;
    // Unlike a query, an allocation never waits for a recall [29].
    if (!layout.knows(0, 0))
        return ++batch.allocations > kBatchAllocationsMax ? fail(inode) : events_.allocate(inode);
    batch.reading = true;
    batch.base = {};
    batch.base_serial = inode->serial;
    const auto is_current = [inode, serial = inode->serial] {
        return inode->serial == serial && !inode->lease.reclaiming();
    };
    const auto finish = [=, this](const Result<Buffer>& bytes) {
        inode->page_batch.reading = false;
        if (is_current()) {
            if (!bytes && bytes.code() != Errc::noent) return fail(inode);
            if (bytes) inode->page_batch.base = {span.offset, *bytes};
            if (!bytes) inode->void_data();  // a copy has replaced the chunk
        }
        events_.resume(inode);
    };
    // A read can end at once, and the caller must not be reentered.
    const auto done = [=, this](const Result<Buffer>& bytes) {
        loop_.post([=] { finish(bytes); });
    };
    if (const auto chunk = layout.chunks.find(0); chunk != layout.chunks.end())
        return chunks_.read(inode->ino, chunk->second, span.offset, span.length, done, is_current);
    Buffer hole = Buffer::allocate(span.length);
    std::memset(hole.mutable_data(), 0, span.length);
    done(hole);
}

void PageBatches::on_write_failed(const InodePtr& inode) {
    if (inode->page_batch.last_page > inode->unwritten.committed()) fail(inode);
}

void PageBatches::fail(const InodePtr& inode) {
    if (inode->is_lost() || std::exchange(inode->page_batch.failed, true)) return;
    LFS_LOG(error,
            "mapped pages of the locked inode {} could not be written: its handles fail",
            inode->ino.to_string());
    loop_.post(unless_lost(inode, [this, inode] { events_.abandon(inode); }));
}

}  // namespace lumeofs::client
