// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/page_batches.h"

#include <cstring>

#include "client/inode/admission.h"
#include "common/base/log.h"

namespace lumeofs::client {
namespace {

bool has_page_batch(const Inode& inode) {
    const Unwritten& changes = inode.unwritten;
    return inode.page_batch.last_page() > changes.committed() && inode.held &&
           inode.held->size <= kMaxIoBytes &&
           !changes.buffer().clean_up_to(inode.page_batch.last_page());
}

// A sweep needs the lease and all page locks, whose holders may be waiting for this write-back.
bool can_await_sweep(const Inode& inode) {
    return inode.may_store() && inode.lease.may_write() && !inode.lease.is_exclusive() &&
           !inode.pages.has_writes();
}

BatchFacts batch_facts_of(const Inode& inode, bool is_due) {
    if (!has_page_batch(inode)) return {.is_buffered = false};
    const WriteBuffer& buffer = inode.unwritten.buffer();
    BatchFacts facts{.is_due = is_due,
                     .can_await_sweep = can_await_sweep(inode),
                     .has_pieces_in_flight = buffer.pieces_in_flight() > 0,
                     .is_allocating = inode.unwritten.allocation.under_way(),
                     .knows_chunk = inode.held->layout.knows(0, 0)};
    if (!is_due || facts.has_pieces_in_flight) return facts;
    const auto [from, to] = buffer.waiting_span();
    if (buffer.bytes() < to - from) facts.gapped = {from, to - from};
    return facts;
}

}  // namespace

uint64_t PageBatches::charged_memory(const Inode& inode) {
    const bool is_exempt = inode.page_batch.needs_sweep() && has_page_batch(inode);
    return is_exempt ? 0 : inode.unwritten.buffer().memory();
}

bool PageBatches::advance(const InodePtr& inode, bool is_due) {
    PageBatch& batch = inode->page_batch;
    const BatchFacts facts = batch_facts_of(*inode, is_due);
    if (!facts.is_buffered || batch.base_serial() != inode->serial) batch.base_outdated();
    switch (batch.next_step(facts)) {
        case BatchStep::none: return false;
        case BatchStep::wait: break;
        case BatchStep::sweep: events_.sweep(inode); break;
        case BatchStep::allocate:
            batch.allocation_sent();
            events_.allocate(inode);
            break;
        case BatchStep::read_base: read_base(inode, facts.gapped); break;
        case BatchStep::send:
            events_.send(inode, inode->unwritten.take_joined(batch.take_base()));
            break;
        case BatchStep::fail: fail(inode); break;
    }
    return true;
}

void PageBatches::read_base(const InodePtr& inode, DataRange span) {
    const Layout& layout = inode->held->layout;
    inode->page_batch.base_requested(inode->serial);
    const auto is_current = [inode, serial = inode->serial] {
        return inode->serial == serial && !inode->lease.reclaiming();
    };
    const auto finish = [=, this](const Result<Buffer>& bytes) {
        const bool is_valid = is_current();
        inode->page_batch.base_answered(is_valid && bytes ? PageBatch::Piece{span.offset, *bytes}
                                                          : PageBatch::Piece{});
        if (is_valid && !bytes) {
            if (bytes.code() != Errc::noent) return fail(inode);
            inode->void_data();  // a copy has replaced the chunk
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
    if (inode->page_batch.last_page() > inode->unwritten.committed()) fail(inode);
}

void PageBatches::fail(const InodePtr& inode) {
    if (inode->is_lost() || !inode->page_batch.write_failed()) return;
    LFS_LOG(error,
            "mapped pages of the locked inode {} could not be written: its handles fail",
            inode->ino.to_string());
    loop_.post(unless_lost(inode, [this, inode] { events_.abandon(inode); }));
}

}  // namespace lumeofs::client
