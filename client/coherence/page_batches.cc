// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/page_batches.h"

#include <cstring>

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

}  // namespace

BatchFacts PageBatches::facts_of(const Inode& inode, bool is_due) {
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

uint64_t PageBatches::charged_memory(const Inode& inode) {
    const bool is_exempt = inode.page_batch.needs_sweep() && has_page_batch(inode);
    return is_exempt ? 0 : inode.unwritten.buffer().memory();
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
        if (is_valid && bytes.code() == Errc::noent) {
            inode->void_data();  // a copy has replaced the chunk
        } else if (is_valid && !bytes) {
            inode->page_batch.write_failed();
        }
        advance_(inode);
    };
    // A read can end at once, and the caller must not be reentered.
    const auto done = [=, this](const Result<Buffer>& bytes) {
        loop_.post([=] { finish(bytes); });
    };
    const Origin origin{inode->ino, inode->opens.writing_user()};
    if (const auto chunk = layout.chunks.find(0); chunk != layout.chunks.end())
        return chunks_.read(origin, chunk->second, span.offset, span.length, done, is_current);
    Buffer hole = Buffer::allocate(span.length);
    std::memset(hole.mutable_data(), 0, span.length);
    done(hole);
}

void PageBatches::on_write_failed(Inode& inode) {
    if (inode.page_batch.last_page() > inode.unwritten.committed()) inode.page_batch.write_failed();
}

}  // namespace lumeofs::client
