// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/flusher.h"

#include <algorithm>
#include <utility>

#include "client/base/layout.h"
#include "client/base/op_tracker.h"
#include "client/coherence/lease_return.h"
#include "client/inode/admission.h"
#include "client/rpc/convert.h"
#include "common/base/log.h"
#include "common/wire/bounds.h"
#include "common/wire/footprint.h"
#include "common/wire/write_name.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kAllocateAgain = 100 * kMillisecond;

}  // namespace

Flusher::Flusher(OwnLoop& loop,
                 MetaClient& meta,
                 KnownNames& names,
                 ChunkClient& chunks,
                 Inodes& inodes,
                 uint64_t dirty_limit,
                 const Advance& advance,
                 OnFailure on_failure)
    : loop_(loop),
      meta_(meta),
      names_(names),
      chunks_(chunks),
      inodes_(inodes),
      dirty_limit_(dirty_limit),
      advance_(advance),
      on_failure_(std::move(on_failure)),
      batches_(loop, chunks, advance) {}

void Flusher::flush(const InodePtr& inode, bool data_only, StatusDone done) {
    if (!admit(*inode, done)) return;
    skip_empty_commit(inode);
    if (!inode->dirty() && !inode->lease.releasing()) return done(ok_status());
    inode->unwritten.flush_requested(data_only, std::move(done));
    advance_(inode);
    names_.log().hurry(names_.log().position_of(inode->ino));
}

void Flusher::flush_each(const Inodes::Table& files, const Task& done) {
    const auto left = std::make_shared<size_t>(files.size() + 1);
    const StatusDone flushed = [left, done](const Status&) {
        if (--*left == 0) done();
    };
    for (const auto& [ino, inode] : files) flush(inode, flushed);
    flushed(Status());
}

void Flusher::skip_empty_commit(const InodePtr& inode) {
    Unwritten& changes = inode->unwritten;
    if (!changes.has_only_mark() || inode->busy() ||
        !names_.log().set_pending_mark(inode->ino, false))
        return;
    changes.cancel_mark();
    settle(inode, inode->last_change());
}

bool Flusher::is_short_of_space() const {
    return meta_.nearly_full() ||
           (!meta_.roomy() && has_failed_lately() && last_failure_ == Errc::nospc);
}

bool Flusher::send_ahead(const InodePtr& inode) {
    const Unwritten& changes = inode->unwritten;
    if (inode->dirty() && !changes.committing() && !inode->busy() && inode->lease.may_write() &&
        inode->held->small() && !inode->held->moving.taken_back && meta_.lease_valid() &&
        goes_in_log(*inode))
        send_inline(inode, inode->last_change());
    return !inode->dirty() || changes.is_all_in_log();
}

// A slot is quicker for whoever waits, unless it has to wait for the log all the same.
bool Flusher::goes_in_log(const Inode& inode) const {
    const bool unhurried = inode.opens.handles() == 0 && !inode.unwritten.is_awaited();
    return inode.unwritten.goes_with_names() &&
           (unhurried || names_.log().position_of(inode.ino) != 0);
}

// The result is the number of its request; 0: it stands in the log.
template <typename T>
uint64_t Flusher::write_back(const InodePtr& inode, T op, MetaDone done) {
    wire::MutationOpUnion any;
    any.Set(std::move(op));
    if (!goes_in_log(*inode) || !wire::fits_batch(any))
        return names_.write_back(std::move(any), std::move(done));
    names_.log().note_version(inode->ino, inode->held->attr.version);
    names_.write_back_in_log(std::move(any), [inode, done = std::move(done)](MetaAnswer answer) {
        // A slot tries again for as long as it takes.
        if (!answer.status.is_ok()) inode->unwritten.leave_log();
        done(std::move(answer));
    });
    const bool streams = inode->opens.handles() > 0 && !inode->held->small();
    const bool is_awaited = inode->lease.has_waiters() || inode->lease.has_readers();
    if (streams || is_awaited || inode->lease.is_revoked() || inode->unwritten.is_awaited())
        names_.log().hurry(names_.log().end());
    return 0;
}

WriteBackFacts Flusher::facts_of(const Inode& inode) const {
    WriteBackFacts facts = inode.write_back_facts();
    facts.leases_count = meta_.lease_valid();
    facts.memory_is_short = shares_.has_waiters();
    facts.now = loop_.now();
    return facts;
}

bool Flusher::step(const InodePtr& inode) {
    for (;;) {
        switch (inode->unwritten.next_step(facts_of(*inode))) {
            case WriteBackStep::stay_inline: inode->stay_inline(); break;
            case WriteBackStep::finish_jobs: finish_jobs(inode, inode->last_change()); break;
            case WriteBackStep::wait: return false;
            case WriteBackStep::return_chunks: take_back(inode); return false;
            case WriteBackStep::send_inline: send_inline(inode, inode->last_change()); return false;
            case WriteBackStep::announce: announce_overwrite(inode); return false;
            case WriteBackStep::send_pieces: {
                const bool needs_sweep = send_pieces(inode);
                commit_if_due(inode);
                return needs_sweep;
            }
        }
    }
}

bool Flusher::send_pieces(const InodePtr& inode) {
    Unwritten& changes = inode->unwritten;
    const uint64_t due = changes.due(inode->lease.returning());
    if (!changes.allocation.parked().empty() && !changes.allocation.under_way()) allocate(inode);
    PageBatch& batch = inode->page_batch;
    const BatchFacts facts = PageBatches::facts_of(*inode, due > 0);
    if (!facts.is_buffered || batch.base_serial() != inode->serial) batch.base_outdated();
    switch (batch.next_step(facts)) {
        case BatchStep::none:
            while (const auto piece = changes.take_piece(due)) send_piece(inode, *piece);
            break;
        case BatchStep::wait: break;
        case BatchStep::sweep: return true;
        case BatchStep::allocate:
            batch.allocation_sent();
            allocate(inode);
            break;
        case BatchStep::read_base: batches_.read_base(inode, facts.gapped); break;
        case BatchStep::send: send_piece(inode, changes.take_joined(batch.take_base())); break;
        case BatchStep::fail: batch.write_failed(); break;
    }
    return false;
}

ChunkPtr Flusher::writable_chunk(const Inode& inode, uint64_t offset, uint64_t length) const {
    if (!inode.held) return nullptr;
    const auto& chunks = inode.held->layout.chunks;
    auto it = chunks.find(chunk_index(offset));
    if (it == chunks.end()) return nullptr;
    const wire::ChunkGrantT& grant = it->second->grant;
    const bool far_enough = grant.write_limit >= offset % kChunkSize + length;
    return far_enough && grant.session == meta_.session() ? it->second : nullptr;
}

void Flusher::send_piece(const InodePtr& inode, const WriteBuffer::Piece& piece) {
    ChunkPtr chunk = writable_chunk(*inode, piece.offset, piece.data.size());
    if (!chunk) {
        if (write_early(inode, piece)) return;
        inode->unwritten.allocation.park(piece);
        if (!inode->unwritten.allocation.under_way()) allocate(inode);
        return;
    }
    chunks_.write({inode->ino, inode->opens.writing_user()},
                  chunk,
                  piece.offset % kChunkSize,
                  piece.data,
                  [this, inode, chunk, piece](const Result<WriteName>& reached) {
                      if (inode->lease.reclaiming()) return;  // suspended
                      if (reached.is_ok()) inode->unwritten.chunks.reached(*chunk, *reached);
                      if (reached.code() == Errc::conflict && inode->live_held())
                          return send_piece(inode, piece);
                      piece_done(inode, piece, reached.status());
                  });
}

void Flusher::piece_done(const InodePtr& inode,
                         const WriteBuffer::Piece& piece,
                         const Status& status) {
    const bool is_new_loss = !status.is_ok() && !inode->is_lost();
    if (is_new_loss) on_failure_(*inode, status.code());
    Held* held = inode->live_held();
    const bool is_in_tail = held != nullptr && status.is_ok() && piece.end() > held->tail_start();
    inode->unwritten.piece_ended(piece, is_in_tail, loop_.now());
    if (held != nullptr) {
        // Bytes that were fetched while the piece was under way may be from before it.
        held->cache.drop(piece.offset, piece.data.size());
        const bool moves = held->moving.under_way && held->is_inline;
        if (status.is_ok()) {
            held->written_end = std::max(held->written_end, std::min(piece.end(), held->size));
        } else if (moves) {
            // The inline bytes from before must not be lost with it.
            held->moving.refused |= piece.offset < held->moving.size;
        } else if (piece.end() > held->attr.size) {
            held->tail_failed = true;
            inode->unwritten.touch();
        }
    }
    if (is_new_loss) {
        const bool gone = status.code() == Errc::noent || status.code() == Errc::stale;
        record_error(*inode, gone ? Status(Errc::io, "the chunk is gone") : status);
        PageBatches::on_write_failed(*inode);
    }
    account(inode);
    // Only a commit frees the memory of the tail.
    const bool commits = tail_bytes_ >= dirty_limit_ / 4 && !inode->unwritten.tail().empty() &&
                         !inode->unwritten.is_awaited() && !inode->lease.returning();
    commits ? flush(inode, true, [](const Status&) {}) : advance_(inode);
}

void Flusher::suspend(Inode& inode, Reclaim reclaim) {
    inode.lease.reclaim_began(reclaim);
    inode.unwritten.allocation.cancel();
    chunks_.fail_writes(inode.ino);
}

// --- chunks for what has none

void Flusher::allocate(const InodePtr& inode) {
    const std::vector<WriteBuffer::Piece>& parked = inode->unwritten.allocation.parked();
    uint32_t first = parked.empty() ? 0 : UINT32_MAX;
    for (const auto& piece : parked) first = std::min(first, chunk_index(piece.offset));
    uint32_t count = 1;
    for (bool more = true; more && count < kMaxChunksPerAllocate;) {
        more = std::any_of(parked.begin(), parked.end(), [&](const auto& piece) {
            return chunk_index(piece.offset) == first + count;
        });
        if (more) ++count;
    }
    inode->unwritten.allocation.requested();
    wire::AllocateT op;
    op.ino = inode->ino.value;
    op.first = first;
    op.count = count;
    op.partial_lease = inode->lease.partial();
    op.truncate_generation = inode->held->truncate_generation;
    op.move_out_version = inode->held->is_inline ? inode->held->attr.version : 0;
    op.reserves_tail = first == 0 && inode->held->reserves_tail();
    op.reserved_end = op.reserves_tail ? inode->held->reserved_end : 0;
    begin_early_writes(inode, &op);
    write_back(inode, op, [this, inode, asks = op.spares != 0](const MetaAnswer& answer) {
        inode->unwritten.allocation.answered();
        const EarlyWrites early = end_early_writes(inode, answer);
        if (asks) spares_.add(answer.reply.spares);
        on_allocated(inode, answer, early.chunk != nullptr);
        for (const auto& write : early.answered) finish_early_write(inode, early.chunk, write);
    });
}

void Flusher::on_allocated(const InodePtr& inode, const MetaAnswer& answer, bool took_spare) {
    Held* held = inode->live_held();
    if (held == nullptr) return;
    const Errc code = answer.status.code();
    if (!answer.status.is_ok() && inode->lease.reclaiming()) return advance_(inode);
    if (code == Errc::recall) {  // the leader does not know our lease: take it again
        inode->lease.leader_forgot();
        return advance_(inode);
    }
    if (code == Errc::conflict && answer.reply.attr) {
        inode->learn(*answer.reply.attr);
        return advance_(inode);
    }
    // A chunkd may have told us of a newer configuration while the answer was on its way: what was
    // granted under the older one says nothing about the newer.
    const auto& grants = answer.reply.grants;
    const bool outdated = std::any_of(grants.begin(), grants.end(), [&](const auto& grant) {
        auto known = held->layout.chunks.find(grant->index);
        return known != held->layout.chunks.end() && known->second->grant.chunk == grant->chunk &&
               known->second->grant.epoch > grant->epoch;
    });
    if (answer.status.is_ok()) {
        held->grower = true;
        if (answer.reply.attr) inode->learn(*answer.reply.attr);
        held->layout.adopt(grants);
    } else if (held->moving.under_way && !held->grower) {
        held->moving.refused = true;
    }
    if (!held->is_inline) held->moving.refused = false;
    Allocation& allocation = inode->unwritten.allocation;
    bool progress = took_spare;
    for (const auto& piece : allocation.take_parked()) {
        if (writable_chunk(*inode, piece.offset, piece.data.size())) {
            progress = true;
            send_piece(inode, piece);
        } else if (answer.status.is_ok()) {
            allocation.park(piece);  // another chunk: the next request
        } else {
            piece_done(inode, piece, answer.status);
        }
    }
    if (allocation.parked().empty() || progress) return advance_(inode);
    if (outdated) return allocate(inode);
    // Answers have crossed: asked for again, but not at once, or it could go round for ever.
    LFS_LOG(warn,
            "inode {}: {} grants, and none for what was allocated; asking again",
            inode->ino.to_string(),
            grants.size());
    inode->unwritten.allocation.requested();
    loop_.at(loop_.now() + kAllocateAgain, [this, inode] {
        inode->unwritten.allocation.answered();
        advance_(inode);
    });
}

// --- commits

void Flusher::commit_if_due(const InodePtr& inode) {
    const auto [kind, covered] = inode->unwritten.next_commit(facts_of(*inode));
    if (kind == CommitStep::Kind::finish_jobs) finish_jobs(inode, covered);
    if (kind == CommitStep::Kind::commit) send_commit(inode, covered);
}

void Flusher::announce_overwrite(const InodePtr& inode) {
    const Commit commit = begin_announcement(*inode);
    names_.write_back(commit.said, committed(inode, commit));
}

void Flusher::send_commit(const InodePtr& inode, uint64_t covered) {
    const Commit commit = begin_size_commit(*inode, covered, loop_.now());
    const uint64_t request = write_back(inode, commit.said, committed(inode, commit));
    inode->lease.commit_sent(request);
    inode->unwritten.commit_logged(request == 0 && inode->held->small() ? covered : 0);
}

void Flusher::send_inline(const InodePtr& inode, uint64_t covered) {
    if (inode->held->inline_change.empty()) return send_commit(inode, covered);  // mtime only
    wire::WriteInlineT op;
    const Commit commit = begin_inline_commit(*inode, covered, loop_.now(), &op);
    const uint64_t request = write_back(inode, std::move(op), committed(inode, commit));
    inode->lease.commit_sent(request);
    inode->unwritten.commit_logged(request == 0 ? covered : 0);
}

MetaDone Flusher::committed(const InodePtr& inode, Commit commit) {
    meta_.recorder().commit_began(inode, commit.partial ? 0 : commit.covered);
    return [this, inode, commit = std::move(commit)](const MetaAnswer& answer) {
        inode->unwritten.commit_answered();
        if (inode->is_lost()) return;
        if (inode->held) on_committed(inode, commit, answer);
        advance_(inode);
    };
}

void Flusher::on_committed(const InodePtr& inode, const Commit& commit, const MetaAnswer& answer) {
    Held& held = *inode->held;
    Unwritten& changes = inode->unwritten;
    const bool ok = answer.status.is_ok();
    const Errc code = answer.status.code();
    // The reclaim decides what becomes of the data.
    if (!ok && inode->lease.reclaiming())
        return commit_again(inode, commit, {Status(Errc::recall), {}});
    // A truncate came between: the same again with its generation (which we may know already, by
    // another answer). Any other conflict means that the leader has cut what we had written (our
    // lease had ended there): that is lost.
    const bool outdated = code == Errc::conflict && answer.reply.attr &&
                          answer.reply.attr->truncate_generation > commit.said.truncate_generation;
    if (code == Errc::recall || outdated || code == Errc::not_inline) {
        return commit_again(inode, commit, answer);
    }
    if (!ok) on_failure_(*inode, code);
    if (!ok) PageBatches::on_write_failed(*inode);
    if (commit.announces) held.announced = held.mtime_committed = true;  // also if it is refused
    if (!commit.partial || !ok) changes.commit_covered(commit.covered);
    drop_gathered(held.gathered, commit.gathered);
    if (!changes.dirty()) held.gathered = {};  // the rest was logged behind this commit
    if (!changes.dirty()) held.reserved_end = 0;
    // The next try after a refusal needs the lease: a later commit gives it back.
    const bool refused = code == Errc::io && changes.chunks.refused(commit.said.written);
    if (refused) changes.touch();  // metad has yet to hear of the other chunks
    const bool released = commit.said.release && !refused;
    if (ok) {
        changes.chunks.told(commit.said);
        held.mtime_committed |= commit.said.mtime != 0;
        held.layout.told(commit.said.written);
        if (commit.said.moved_out) {
            held.moving.under_way = false;
            held.inline_data.clear();
        }
        if (commit.said.mtime == held.mtime.bits()) held.mtime_changed = false;
        if (released) held.grower = false;
        if (commit.said.cut) {  // with what we know of the chunks at the end
            held.tail_failed = false;
            held.layout = {};
        }
        if (answer.reply.attr) inode->learn(*answer.reply.attr);
        follow_next_writes(*inode, answer.reply);
    } else {
        record_error(*inode, answer.status);
        // The inline bytes from before must not be lost with it.
        if (refused && commit.said.moved_out && held.is_inline) held.moving.refused = true;
        if (!refused) held.grower = false;
        // Our inline bytes are out of date: they are asked for anew.
        if (!refused && !released && held.is_inline) inode->lease.return_began();
    }
    changes.commit_ended(ok ? held.tail_start() : kFileSizeLimit, commit.sent_at);
    if (refused) inode->lease.commit_refused();
    if (released) end_lease(inode, ok);
    settle_committed(inode);
}

// The last commit under the lease has been answered.
void Flusher::end_lease(const InodePtr& inode, bool is_returned) {
    inode->end_lease();
    if (!is_returned || inode->lease.is_revoked() || inode->lease.has_yielded())
        send_lease_return(meta_, inode, advance_);
    inode->wake_readers();
}

// The leader's state differs from what the commit took for granted.
void Flusher::commit_again(const InodePtr& inode, const Commit& commit, const MetaAnswer& answer) {
    Held& held = *inode->held;
    const bool was_inline = held.is_inline;
    inode->lease.commit_refused();
    held.inline_change.add(commit.inline_change);
    if (answer.reply.attr) inode->learn(*answer.reply.attr);
    if (answer.status.code() == Errc::recall) {
        inode->lease.leader_forgot();
    } else if (answer.status.code() == Errc::not_inline && was_inline &&
               !held.inline_change.empty()) {
        held.is_inline = false;
        held.adopt_layout(answer.reply);
        const InlineChange change = std::exchange(held.inline_change, {});
        const View bytes = View(held.inline_data).subspan(change.from, change.to - change.from);
        inode->unwritten.write(change.from, Buffer::copy_of(bytes));
    }
    advance_(inode);
    inode->wake_readers();
}

void Flusher::settle(const InodePtr& inode, uint64_t change) {
    inodes_.losses().data_settled(inode->ino, change);
    meta_.recorder().data_settled(inode, change);
}

void Flusher::settle_committed(const InodePtr& inode) {
    account(inode);
    finish_jobs(inode, inode->unwritten.committed());
}

void Flusher::finish_jobs(const InodePtr& inode, uint64_t done) {
    const bool was_full = meta_.recorder().is_full();
    settle(inode, done);
    if (was_full) loop_.post([this] { wake_room_waiters(); });
    const Status status = inode->is_lost() ? file_lost_error() : ok_status();
    for (const FlushJob& job : inode->unwritten.take_jobs(status.is_ok() ? done : UINT64_MAX))
        job.done(status);
}

void Flusher::record_error(Inode& inode, const Status& status) {
    // A full cluster fails every piece of a file.
    if (failures_logged_.try_emplace({inode.ino, status.code()}, loop_.now()).second) {
        LFS_LOG(
            error, "writing back inode {} failed: {}", inode.ino.to_string(), status.to_string());
    }
    failed_until_ = loop_.now() + kMinute;
    last_failure_ = status.code();
    const Errc error = to_posix(status, "write-back").code();
    inode.pages.file_write_failed(error);
    inode.pages_diverged();
    inodes_.losses().lose_data(inode, error);
    inode.unwritten.failed();
    // With the size and time of its source, a damaged copy would pass rsync's next check.
    if (inode.held) inode.held->gathered.mtime.reset();
}

// There were chunks for it, but no room in them. The leader drops them, with what was written
// there: it takes no inline data from who moves it.
void Flusher::take_back(const InodePtr& inode) {
    Held& held = *inode->held;
    inode->unwritten.chunks_return();
    held.layout.chunks.clear();
    held.written_end = held.attr.size;
    wire::PunchChunksT op;
    op.ino = inode->ino.value;
    op.count = 1;
    op.truncate_generation = held.truncate_generation;
    names_.write_back(op, [this, inode](const MetaAnswer& answer) {
        inode->unwritten.commit_answered();
        if (inode->is_lost()) return;
        if (answer.reply.attr) inode->learn(*answer.reply.attr);
        const Errc code = answer.status.code();
        if (inode->held) {
            inode->held->moving.taken_back = code == Errc::recall || code == Errc::conflict;
            if (code == Errc::recall) inode->lease.leader_forgot();
        }
        advance_(inode);
    });
}

// --- bounds

void Flusher::touch(Inode& inode) {
    inode.held->modified(meta_.cluster_now());
    inode.unwritten.touch();
}

// A larger buffer spans more chunks, and so more disks. It holds at most what they write in half
// of kDirtyAgeMax, because the end of a chunk waits twice as long as the average byte.
void Flusher::borrow_from(CacheBudget& cache) {
    constexpr uint64_t kDisksMin = 6;  // for two chunks
    const uint64_t rate = chunks_.disks() >= kDisksMin ? chunks_.disk_limited_write_rate() : 0;
    const uint64_t timely = rate * uint64_t{kDirtyAgeMax / kSecond} / 2;
    const uint64_t wanted = std::min({timely, 3 * dirty_limit_, 3 * kChunkSize});
    const auto excess = [](uint64_t bytes, uint64_t over) { return bytes - std::min(bytes, over); };
    const uint64_t long_tail = excess(tail_bytes_, dirty_limit_ / 2);
    borrowable_ = std::min(excess(wanted, dirty_limit_), excess(cache.lendable(), long_tail));
    cache.set_lent(excess(dirty_bytes_ + long_tail, dirty_limit_));
}

void Flusher::account(const InodePtr& inode) {
    const uint64_t memory = PageBatches::charged_memory(*inode);
    const Unwritten::Charge growth = inode->unwritten.recharge(memory, loop_.now());
    shares_.charge(inode.get(), inode->opens.writing_user(), memory);
    dirty_bytes_ += growth.buffer;
    tail_bytes_ += growth.tail;
    if (inode->dirty()) changed_.insert(inode->ino);
    borrow_from(*inode->cache_budget);
    meta_.recorder().file_changed(inode);
    wake_room_waiters();
}

void Flusher::wake_room_waiters() {
    while (const Task write = shares_.take_next(free_bytes(), loop_.now())) write();
}

void Flusher::give_up(const InodePtr& inode, const Status& why) {
    if (inode->dirty()) record_error(*inode, why);
    inode->unwritten.discard();
    account(inode);
    finish_jobs(inode, inode->last_change());
}

std::vector<InodePtr> Flusher::unwritten_files() {
    std::vector<InodePtr> files;
    std::erase_if(changed_, [&](InodeId ino) {
        const InodePtr inode = inodes_.find(ino);
        if (inode && inode->dirty()) files.push_back(inode);
        return !inode || (!inode->dirty() && inode->unwritten.dirty_since() == 0);
    });
    return files;
}

void Flusher::wait_for_room(uint32_t user, Task task) {
    shares_.wait(user, std::move(task));
    for (const InodePtr& inode : unwritten_files()) {
        const Unwritten& changes = inode->unwritten;
        const bool takes_room =
            !changes.buffer().empty() || !changes.tail().empty() || meta_.recorder().is_full();
        if (takes_room && !changes.is_all_awaited()) flush(inode, true, [](const Status&) {});
    }
}

void Flusher::bound_journal(const InodePtr& inode) {
    const uint64_t in_memory = inode->unwritten.buffer().bytes() + tail_bytes_;
    if (meta_.recorder().written_bytes(*inode) > in_memory + dirty_limit_ / 2 &&
        !inode->unwritten.is_awaited())
        flush(inode, true, [](const Status&) {});
}

void Flusher::flush_late() {
    std::erase_if(failures_logged_,
                  [this](const auto& one) { return loop_.now() - one.second >= kMinute; });
    for (const InodePtr& inode : unwritten_files()) {
        if (!inode->dirty() || inode->unwritten.is_awaited() ||
            !inode->unwritten.is_late(loop_.now()))
            continue;
        flush(inode, [](const Status&) {});
    }
}

}  // namespace lumeofs::client
