// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/leases.h"

#include <utility>

#include "client/coherence/lease_return.h"
#include "client/inode/admission.h"
#include "client/rpc/convert.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr Nanos kSharedFor = kSecond;
constexpr Nanos kSharedFlushAfter = 100 * kMillisecond;
constexpr Nanos kSharedReturnAfter = 2 * kSecond;

}  // namespace

Leases::Leases(OwnLoop& loop,
               MetaClient& meta,
               KnownNames& names,
               ChunkClient& chunks,
               Inodes& inodes,
               Flusher& flusher,
               const Advance& advance,
               LeaseEvents events)
    : loop_(loop),
      meta_(meta),
      names_(names),
      chunks_(chunks),
      inodes_(inodes),
      flusher_(flusher),
      advance_(advance),
      events_(std::move(events)) {}

bool Leases::counts(const Inode& inode) const {
    if (inode.lease.partial() && !planted_bug("client.partial_knows_size")) return false;
    return inode.lease.held() && !inode.lease.releasing() && meta_.lease_valid();
}

bool Leases::knows_attr(const Inode& inode) const {
    return counts(inode) && inode.held->attr_known;
}

bool Leases::may_write_now(const Inode& inode, ChunkSpan span, uint64_t first_byte) const {
    const bool covered =
        inode.lease.span().contains(span) || planted_bug("client.writes_outside_span");
    return inode.lease.may_write() && covered && first_byte >= inode.lease.first_byte() &&
           !inode.lease.is_exclusive() && !inode.lease.has_waiters() && meta_.lease_valid();
}

// --- taking it

void Leases::note_write(Inode& inode, uint64_t bytes) {
    inode.use.data_written(loop_.now(), bytes);
}

void Leases::note_unleased_read(const InodePtr& inode, uint64_t version) {
    inode->use.read_unleased(version);
    if (!inode->use.has_stopped_changing() || inode->lease.held() || inode->busy() ||
        inode->opens.handles() == 0 || inode->opens.has_request() || inode->has_exclusive_pages())
        return;
    inode->use.read_requested();
    inode->lease.request_sent();
    wire::AcquireLeaseT op;
    op.ino = inode->ino.value;
    op.mode = wire::LeaseMode::read;
    meta_.session_request(
        op, [this, inode, times = inode->lease.returns()](const MetaAnswer& answer) {
            inode->lease.request_answered();
            if (!answer.status.is_ok() || answer.reply.lease == wire::LeaseMode::none) {
                inode->use.read_refused();
            } else if (inode->lease.accepts_grant(answer.reply.grant_number, times)) {
                inode->adopt_grant(answer.reply, true);
            }
            advance_(inode);
        });
}

void Leases::recheck_sharing(const InodePtr& inode) {
    if (inode->lease.shared() && !inode->has_exclusive_pages() &&
        loop_.now() - inode->use.granted_at() > kSharedFor)
        return_lease(inode);
}

void Leases::queue(const InodePtr& inode, LeaseWaiter waiter) {
    waiter.since = loop_.now();
    inode->lease.operation_queued(std::move(waiter));
    advance_(inode);
    if (inode->lease.has_waiters()) hurry_log(*inode);
}

void Leases::hurry_log(const Inode& inode) {
    names_.log().hurry(names_.log().position_of(inode.ino));
}

void Leases::need_alone(const InodePtr& inode, StatusDone refused, Alone run) {
    inode->opens.operation_began();
    StatusDone begin = [=, this](const Status& status) {
        if (!status.is_ok()) {
            inode->opens.operation_ended();
            return refused(status);
        }
        flusher_.flush(inode, [this, inode, refused, run](const Status& flushed) {
            const Task end = [this, inode] {
                inode->opens.operation_ended();
                inode->lease.exclusive_ended();
                advance_(inode);
            };
            if (inode->lease.reclaiming()) {
                need_alone(inode, refused, run);
                return end();
            }
            inode->lease.exclusive_flushed();
            // Our own change must not look like another client's (Pages::check_unleased).
            if (inode->held) inode->pages.version_leased(inode->held->attr.data_version);
            if (inode->held) return run(flushed, end);
            end();
            refused(Status(Errc::io, "the lease has ended"));
        });
    };
    queue(inode, {true, std::move(begin)});
}

LeaseStep Leases::next_step(const Inode& inode) const {
    LeaseFacts facts = inode.lease_facts();
    facts.is_session_valid = meta_.lease_valid();
    facts.is_paused = is_paused_;
    return inode.lease.next_step(facts);
}

bool Leases::step(const InodePtr& inode) {
    switch (next_step(*inode)) {
        case LeaseStep::wait:
        case LeaseStep::idle: return false;
        case LeaseStep::fail_waiters: fail_waiters(*inode, file_lost_error()); return false;
        case LeaseStep::request: acquire(inode); return false;
        case LeaseStep::send_return:
            inode->end_lease();
            send_lease_return(meta_, inode, advance_);
            inode->wake_readers();
            break;
        case LeaseStep::begin_return:
            inode->use.span_exceeded();
            inode->lease.return_began();
            break;
        case LeaseStep::run_waiter:
            inode->lease.take_next_waiter()(ok_status());
            inode->lease.waiter_returned();
            break;
    }
    return true;
}

void Leases::fail_waiters(Inode& inode, const Status& status) {
    for (const LeaseWaiter& waiter : inode.lease.take_waiters()) waiter.run(status);
}

void Leases::acquire(const InodePtr& inode) {
    inode->lease.request_sent();
    wire::AcquireLeaseT op;
    op.ino = inode->ino.value;
    const bool reads =
        inode->lease.yielded() == wire::LeaseMode::read && !inode->lease.has_waiters();
    op.mode = reads ? wire::LeaseMode::read : wire::LeaseMode::write;
    op.transient = true;
    const bool needs_all = inode->held || inode->lease.forgotten() ||
                           inode->has_exclusive_pages() || !inode->lease.has_waiters() ||
                           inode->use.is_scattered();
    if (!needs_all) inode->lease.waiters().front().span.put(&op);
    if (inode->lease.has_waiters() && !inode->lease.forgotten() && !inode->lease.has_yielded())
        op.first_byte = inode->lease.waiters().front().first_byte;
    meta_.session_request(op,
                          [this, inode, times = inode->lease.returns()](const MetaAnswer& answer) {
                              inode->lease.request_answered();
                              if (!inode->is_lost()) on_acquired(inode, times, answer);
                              if (!inode->lease.forgotten()) inode->wake_readers();
                              advance_(inode);
                          });
}

void Leases::on_acquired(const InodePtr& inode, uint64_t returns_then, const MetaAnswer& answer) {
    const bool was_yielded = inode->lease.has_yielded();
    if (was_yielded && answer.reply.lease == wire::LeaseMode::none) inode->yield_failed();
    if (!answer.status.is_ok()) {
        if (inode->lease.reclaiming()) return abandon(inode->ino);
        if (inode->lease.forgotten()) {  // nobody will take our changes any more
            const bool wanted = inode->lease.returning();
            events_.salvage(*inode);
            inode->end_lease();
            if (wanted) send_lease_return(meta_, inode, advance_);
            flusher_.give_up(inode, answer.status);
        }
        return fail_waiters(*inode, answer.status);
    }
    if (!inode->lease.accepts_grant(answer.reply.grant_number, returns_then)) return;
    if (was_yielded && answer.reply.lease == wire::LeaseMode::read)
        return inode->adopt_grant(answer.reply, true);
    if (answer.reply.lease != wire::LeaseMode::write) return;
    if (inode->lease.reclaiming()) return end_reclaim(inode, answer.reply);
    if (inode->lease.writes() && !inode->lease.writes_from_start())
        return inode->lease.extended(answer.reply.first_byte);
    const Nanos now = loop_.now();
    const Nanos waited =
        inode->lease.has_waiters() ? now - inode->lease.waiters().front().since : 0;
    inode->use.write_granted(now, waited);
    inode->adopt_grant(answer.reply, !answer.reply.sole_opener);
}

// The lease that came with an open, unless we have or are doing something with a lease already, or
// it was recalled before it came [27].
void Leases::take(const InodePtr& inode, uint64_t returns_then, const wire::MetaReplyT& reply) {
    if (inode->busy() || inode->lease.writes()) return;
    // The leader may believe that we hold what was void before it came: it asks when it matters.
    if (!inode->lease.accepts_grant(reply.grant_number, returns_then)) return;
    if (reply.lease == wire::LeaseMode::none) {
        if (!inode->lease.held() && reply.attr) inode->learn_unleased(to_attr(*reply.attr));
        return;
    }
    ++inode->serial;
    inode->use.granted_with_open(loop_.now());
    inode->adopt_grant(reply, false);
}

void Leases::on_time() {
    for (const auto& [ino, inode] : inodes_.all()) {
        if (planted_bug("client.use_survives_lapse")) break;
        inode->opens.session_lapsed();
    }
    const Inodes::Table inodes = inodes_.all();
    for (const auto& [ino, inode] : inodes) advance_(inode);
}

void Leases::tick() {
    std::vector<InodePtr> shared;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->lease.shared() && inode->lease.may_write()) shared.push_back(inode);
    }
    for (const InodePtr& inode : shared) {
        if (inode->busy() || inode->unwritten.is_awaited()) continue;
        const Nanos idle = loop_.now() - std::max(inode->use.written_at(), inode->use.granted_at());
        if (inode->dirty()) {
            if (idle > kSharedFlushAfter) flusher_.flush(inode, [](const Status&) {});
        } else if (idle > kSharedReturnAfter && !inode->has_exclusive_pages()) {
            return_lease(inode);
        }
    }
}

// --- recalls

// Without turns, a reader that follows a log would take the lease after every write. A stream gets
// no turn: it would only buffer more data for the other session to wait for.
void Leases::after_turn(const wire::RecallT& recall, const Task& obey) {
    const InodePtr inode = inodes_.find(InodeId{recall.ino});
    if (!inode || recall.kind != wire::RecallKind::revoke) return obey();
    const Nanos until = inode->use.turn_end();
    const bool buffers = inode->lease.may_write() && inode->dirty() &&
                         !inode->unwritten.is_awaited() &&
                         inode->unwritten.buffer().bytes() < WriteBuffer::kPieceBytes;
    if (!buffers || loop_.now() >= until) return obey();
    wire::RecallT rest = recall;
    if (rest.look != 0 && may_show(*inode)) show(*inode, std::exchange(rest.look, 0));
    loop_.at(until, unless_lost(inode, [this, rest, obey] { after_turn(rest, obey); }));
}

bool Leases::may_show(const Inode& inode) const {
    const bool differs = inode.dirty() || (inode.may_store() && inode.held &&
                                           inode.shown().allocated != inode.held->attr.allocated);
    if (!differs || inode.lease.is_exclusive()) return false;
    if (!inode.lease.partial()) return knows_attr(inode);
    return inode.lease.may_write() && meta_.lease_valid() && inode.held->gathered == SetAttrs{};
}

void Leases::on_recall(const wire::RecallT& recall) {
    const InodeId ino{recall.ino};
    if (recall.kind == wire::RecallKind::drop) {
        return names_.recall(ino, recall.last_grant, [this, ino, recall] {
            acknowledge(ino, recall.number, recall.kind);
        });
    }
    const InodePtr inode = inodes_.find(ino);
    if (recall.look != 0 && inode && may_show(*inode)) {
        show(*inode, recall.look);
        if (recall.kind == wire::RecallKind::show) return;
    }
    const bool revoke = recall.kind == wire::RecallKind::revoke;
    if (revoke) inodes_.given_up(ino);
    if (!inode && revoke) {
        wire::GiveBackT op;
        op.ino = ino.value;
        return meta_.tell(op);
    }
    if (!inode) return acknowledge(ino, recall.number, recall.kind);
    if (!revoke) return on_flush_recall(inode, recall.number);
    inode->opens.lease_revoked();
    inode->lease.recall_received(recall.last_grant);
    if (!inode->lease.held() && !inode->lease.forgotten())
        return send_lease_return(meta_, inode, advance_);
    inodes_.obtain(ino);  // it is no longer cached
    // A closed file is released instead, so that the other session becomes its only opener.
    if (inode->opens.is_registered() && !inode->opens.wanted() && !inode->opens.has_request() &&
        !inode->busy() && !inode->unsaved() && !inode->lease.has_waiters() &&
        names_.log().position_of(ino) == 0)
        return events_.close(inode);
    inode->lease.revoke_deferred();
    hurry_log(*inode);
    return_lease(inode);
}

void Leases::on_flush_recall(const InodePtr& inode, uint64_t number) {
    const bool nothing = !inode->lease.writes() || !inode->dirty();
    if (nothing && !inode->lease.releasing()) {
        if (inode->held) inode->held->mtime_committed = false;
        return acknowledge(inode->ino, number, wire::RecallKind::flush);
    }
    if (!inode->lease.flush_recall_received(number)) return;
    flusher_.flush(inode, [this, inode, number](const Status&) {
        inode->lease.flush_recall_ended(number);
        if (inode->held) inode->held->mtime_committed = false;
        if (!inode->is_lost()) acknowledge(inode->ino, number, wire::RecallKind::flush);
    });
}

// Somebody wants to see the attributes and nothing else: our changes stay here.
void Leases::show(const Inode& inode, uint64_t look) {
    wire::ShowT op;
    op.look = look;
    op.attr = std::make_unique<wire::AttrT>();
    put_attr(inode.shown(), op.attr.get());
    // A repeated request may have widened the lease at the leader only.
    if (inode.lease.partial()) op.attr->mode = 0;
    meta_.tell(std::move(op));
}

void Leases::acknowledge(InodeId ino, uint64_t number, wire::RecallKind kind) {
    wire::RecallAckT op;
    op.ino = ino.value;
    op.recall = number;
    op.kind = kind;
    meta_.tell(op);
}

void Leases::say_obeying() {
    wire::ObeyingT op;
    for (const auto& [ino, inode] : inodes_.all()) {
        // The replay may be waiting for the same request that waits for this file.
        if (names_.log().replaying() && names_.log().position_of(ino) != 0) continue;
        if (inode->lease.is_recalled() || inode->pages.has_sweep() || inode->pages.is_collecting())
            op.inodes.push_back(ino.value);
    }
    if (op.inodes.empty()) return;
    std::map<InodeId, uint64_t> unreachable = chunks_.unreachable();
    for (const uint64_t ino : op.inodes) op.unreachable.push_back(unreachable[InodeId{ino}]);
    meta_.tell(std::move(op));
}

// --- giving back

void Leases::propose_yield(const InodePtr& inode, uint64_t recall, std::function<void(bool)> done) {
    wire::RecallAckT op;
    op.ino = inode->ino.value;
    op.recall = recall;
    op.kind = wire::RecallKind::revoke;
    meta_.session_request(
        op, [done = std::move(done)](const MetaAnswer& answer) { done(answer.reply.yields); });
}

void Leases::return_lease(const InodePtr& inode) {
    if (inode->lease.returning() || inode->lease.releasing() || inode->is_lost()) return;
    inode->lease.return_began();
    advance_(inode);
}

// --- losing it

// In doubt whether our commit has given a lease back the leader knows. If it has not, the lease
// must protect our changes until the commit is repeated.
std::vector<wire::OpenRecordT> Leases::declare() const {
    std::vector<wire::OpenRecordT> records;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (!inode->opens.is_registered() && !inode->lease.held()) continue;
        wire::OpenRecordT& record = records.emplace_back();
        record.ino = ino.value;
        record.readers = inode->opens.is_registered() ? 1 : 0;
        record.writers = inode->opens.is_registered_writer() ? 1 : 0;
        record.executes = inode->opens.execution() != Opens::Record::none;
        record.lease = inode->lease.mode();
        if (inode->lease.has_yielded() && inode->lease.gone())
            record.lease = inode->lease.yielded();
        inode->lease.span().put(&record);
        if (auto slot = meta_.slot_of(inode->lease.commit_request());
            slot && inode->lease.releasing()) {
            record.release_slot = slot->number;
            record.release_sequence = slot->sequence;
        }
    }
    return records;
}

void Leases::drop_expired() {
    inodes_.drop_cached();  // the leader closes the files that an Attach does not declare
    if (meta_.lease_valid()) return;
    const Inodes::Table inodes = inodes_.all();
    for (const auto& [ino, inode] : inodes) {
        if (inode->lease.yielded() == wire::LeaseMode::read) {
            inode->yield_failed();
        } else if (!inode->lease.held() || inode->lease.writes()) {
            continue;
        }
        inode->lease.yield_ended();
        inode->end_lease();
        advance_(inode);
    }
}

void Leases::on_lost(InodeId ino) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->lease.reclaiming()) return;
    inode->lease.has_yielded() ? inode->yield_failed() : inode->lease.yield_ended();
    const bool beyond_buffer = inode->lease.is_exclusive() || inode->may_store();
    if (!inode->dirty() && !inode->unwritten.committing() && !beyond_buffer &&
        !inode->lease.forgotten()) {
        inode->end_lease();
        inode->wake_readers();
        return advance_(inode);
    }
    if (!inode->held || !inode->lease.may_suspend()) return abandon(ino);
    flusher_.suspend(*inode, beyond_buffer ? Reclaim::all : Reclaim::buffered);
    // A replay may find that a commit of the crashed client has returned the lease.
    const auto count = [this, inode](const Status&) {
        if (inode->lease.reclaiming()) ++files_lost_;
    };
    if (!meta_.recorder().wait_for_replay(count)) ++files_lost_;
    advance_(inode);
}

// A lease that was being taken again is not declared, so the leader cannot report it as lost.
void Leases::on_lapsed() {
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) {
        if (inode->lease.forgotten()) on_lost(ino);
        if (!inode->lease.may_write() || inode->lease.is_exclusive() || inode->held->size > 0)
            continue;
        inode->unwritten.touch();  // the commit clears InodeFlags::kIncomplete
        flusher_.account(inode);
    }
}

void Leases::end_reclaim(const InodePtr& inode, const wire::MetaReplyT& grant) {
    Held& held = *inode->held;
    const wire::AttrT* now = grant.attr.get();
    const bool permitted = now && held.has_same_permissions(*now);
    const bool unchanged =
        permitted && held.has_same_contents(*now) && (now->nlink > 0 || held.attr.nlink == 0);
    const bool matters = inode->dirty() || inode->lease.reclaims_all();
    if (!unchanged && permitted && now->nlink > 0 && append_again(inode, grant)) return;
    if (!unchanged && matters) return abandon(inode->ino);
    inode->unwritten.requeue(held.tail_start());
    held.written_end = held.attr.size;
    inode->void_data();
    inode->adopt_grant(grant, !grant.sole_opener);
    flusher_.account(inode);
    flusher_.flush(inode, [](const Status&) {});
}

// Appends to a shared log do not conflict with those of other clients: they go to its new end.
bool Leases::append_again(const InodePtr& inode, const wire::MetaReplyT& grant) {
    Unwritten& changes = inode->unwritten;
    const Held& old = *inode->held;
    if (!inode->lease.shared() || inode->lease.reclaims_all() || !changes.has_only_appends() ||
        old.size <= old.attr.size || old.gathered != SetAttrs{})
        return false;
    const uint64_t start = old.attr.size, length = old.size - start;
    changes.requeue(old.tail_start());
    std::vector<WriteBuffer::Piece> pieces = changes.buffer().overlay(start, length);
    if (old.small() && old.inline_data.size() == old.size)
        pieces = {{start, Buffer::copy_of(View(old.inline_data).subspan(start))}};
    uint64_t found = 0;
    for (const WriteBuffer::Piece& piece : pieces) found += piece.data.size();
    if (found != length || grant.attr->size > kFileSizeLimit - length) return false;
    changes.discard();
    changes.chunks.clear();
    inode->void_data();
    inode->adopt_grant(grant, !grant.sole_opener);
    {
        Recorder& recorder = meta_.recorder();
        const Recorder::Transaction all(recorder);
        recorder.data_settled(inode, inode->last_change());
        for (const WriteBuffer::Piece& piece : pieces) {
            const uint64_t end = inode->held->size;
            inode->write(end, piece.data, meta_.cluster_now());
            recorder.data_written(inode,
                                  {.offset = end, .data = piece.data.view(), .is_append = true});
        }
    }
    changes.retarget_jobs();
    inodes_.losses().data_renumbered(*inode);
    flusher_.account(inode);
    flusher_.flush(inode, [](const Status&) {});
    return true;
}

// Programs that have the file open get Errc::io, and all else goes on.
void Leases::abandon(InodeId ino) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode) return;
    ++files_lost_;
    inodes_.lose(inode);
    fail(inode);
    // The leader has it as open here still.
    const InodePtr closed = inodes_.obtain(ino);
    closed->opens.replaced(inode->opens, events_.has_locks(ino));
    events_.close(closed);
}

void Leases::fail(const InodePtr& inode) {
    flusher_.suspend(*inode, Reclaim::all);
    inode->unwritten.requeue(inode->held ? inode->held->tail_start() : 0);
    events_.salvage(*inode);
    inode->end_lease();
    flusher_.give_up(inode, Status(Errc::io, "the lease has ended with data not written back"));
    inode->wake_readers();
    advance_(inode);
}

// Everything from before is gone: what was dirty fails, handles answer io, and what is opened from
// now on has nothing to do with it [21].
void Leases::on_session_lost() {
    const Inodes::Table inodes = inodes_.lose_all();
    for (const auto& [ino, inode] : inodes) fail(inode);
    chunks_.fail_writes();
}

}  // namespace lumeofs::client
