// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/leases.h"

#include <utility>

#include "client/rpc/convert.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {

Leases::Leases(OwnLoop& loop,
               MetaClient& meta,
               KnownNames& names,
               ChunkClient& chunks,
               Inodes& inodes,
               Flusher& flusher,
               LeaseEvents events)
    : loop_(loop),
      meta_(meta),
      names_(names),
      chunks_(chunks),
      inodes_(inodes),
      flusher_(flusher),
      events_(std::move(events)) {}

bool Leases::counts(const Inode& inode) const {
    return inode.lease.held() && !inode.lease.releasing() && meta_.lease_valid();
}

bool Leases::knows_attr(const Inode& inode) const {
    return counts(inode) && inode.held->attr_known;
}

bool Leases::may_write_now(const Inode& inode) const {
    return inode.lease.may_write() && !inode.exclusive && inode.waiters.empty() &&
           meta_.lease_valid();
}

// --- taking it

void Leases::queue(const InodePtr& inode, bool exclusive, StatusDone run) {
    inode->waiters.push_back({exclusive, std::move(run)});
    advance(inode);
}

void Leases::need_alone(const InodePtr& inode, StatusDone refused, Alone run) {
    ++inode->opens.pending;
    queue(inode, true, [=, this](const Status& status) {
        if (!status.is_ok()) {
            --inode->opens.pending;
            return refused(status);
        }
        flusher_.flush(inode, [this, inode, refused, run](const Status& flushed) {
            const Task end = [this, inode] {
                --inode->opens.pending;
                inode->exclusive = inode->exclusive_began = false;
                advance(inode);
            };
            if (inode->reclaim != Reclaim::none) {
                need_alone(inode, refused, run);
                return end();
            }
            inode->exclusive_began = true;
            if (inode->held) return run(flushed, end);
            end();
            refused(Status(Errc::io, "the lease has ended"));
        });
    });
}

void Leases::advance(const InodePtr& at) {
    const InodePtr inode = at;  // `at` may be a member of what goes away below
    if (inode->reclaim != Reclaim::none && !inode->lost) return acquire(inode);
    for (;;) {
        switch (inode->next_step()) {
            case LeaseStep::wait: return;
            case LeaseStep::fail:
                return fail_waiters(*inode, Status(Errc::io, "the session was ended"));
            case LeaseStep::take: return acquire(inode);
            case LeaseStep::flush: return flusher_.pump(inode);
            case LeaseStep::give_back:
                inode->end_lease();
                give_back(inode);
                break;
            case LeaseStep::wind: inode->lease.wind(); break;
            case LeaseStep::run:
                if (!meta_.lease_valid()) return;  // on_time() comes back
                run_next(inode);
                break;
            case LeaseStep::idle: return events_.on_idle(inode);
        }
    }
}

void Leases::run_next(const InodePtr& inode) {
    LeaseWaiter waiter = std::move(inode->waiters.front());
    inode->waiters.pop_front();
    inode->exclusive = waiter.exclusive;
    waiter.run(ok_status());
}

void Leases::fail_waiters(Inode& inode, const Status& status) {
    auto failed = std::exchange(inode.waiters, {});
    for (LeaseWaiter& waiter : failed) waiter.run(status);
}

void Leases::acquire(const InodePtr& inode) {
    if (!inode->lease.may_ask()) return;
    const bool in_doubt =
        inode->unwritten.committing || inode->unwritten.allocating || inode->resizing;
    if (inode->reclaim != Reclaim::none && in_doubt) return;
    inode->lease.ask();
    wire::AcquireLeaseT op;
    op.ino = inode->ino.value;
    op.mode = wire::LeaseMode::write;
    op.transient = inode->lease.shared(loop_.now());
    meta_.session_request(
        op,
        [this, inode, transient = op.transient, times = inode->lease.times_given_back()](
            const MetaAnswer& answer) {
            inode->lease.answered();
            if (!inode->lost) on_acquired(inode, transient, times, answer);
            if (!inode->lease.forgotten()) inode->wake_readers();
            advance(inode);
        });
}

void Leases::on_acquired(const InodePtr& inode,
                         bool transient,
                         uint64_t times_given_back,
                         const MetaAnswer& answer) {
    if (!answer.status.is_ok()) {
        if (inode->reclaim != Reclaim::none) return abandon(inode->ino);
        if (inode->lease.forgotten()) {  // nobody will take our changes any more
            const bool wanted = inode->lease.winding();
            events_.salvage(*inode);
            inode->end_lease();
            if (wanted) give_back(inode);
            flusher_.give_up(inode, answer.status);
        }
        return fail_waiters(*inode, answer.status);
    }
    const bool is_void = inode->lease.is_void(answer.reply.grant_number, times_given_back);
    if (is_void && !planted_bug("client.grant_after_recall")) return;
    if (answer.reply.lease == wire::LeaseMode::write) {
        if (inode->reclaim != Reclaim::none) return end_reclaim(inode, answer.reply, transient);
        inode->adopt_grant(answer.reply, transient);
        flusher_.pump(inode);
    } else {  // somebody else has it open: take it for one operation at a time
        inode->lease.share(loop_.now());
    }
}

// The lease that came with an open, unless we have or are doing something with a lease already, or
// it was recalled before it came [27].
void Leases::take(const InodePtr& inode, uint64_t times_given_back, const wire::MetaReplyT& reply) {
    if (inode->busy() || inode->lease.writes()) return;
    // The leader may believe that we hold what was void before it came: it asks when it matters.
    const bool is_void = inode->lease.is_void(reply.grant_number, times_given_back);
    if (is_void && !planted_bug("client.grant_after_recall")) return;
    if (reply.lease == wire::LeaseMode::none) {
        inode->lease.share(loop_.now());
        if (!inode->lease.held() && reply.attr) inode->opens.attr = to_attr(*reply.attr);
        return;
    }
    inode->lease.alone();
    ++inode->serial;
    inode->adopt_grant(reply, false);
}

void Leases::on_time() {
    const Inodes::Table inodes = inodes_.all();
    for (const auto& [ino, inode] : inodes) {
        flusher_.pump(inode);
        advance(inode);
    }
}

// --- recalls

void Leases::on_recall(const wire::RecallT& recall) {
    const InodeId ino{recall.ino};
    if (recall.kind == wire::RecallKind::drop) {
        return names_.recall(ino, recall.last_grant, [this, ino, recall] {
            acknowledge(ino, recall.number, recall.kind);
        });
    }
    const InodePtr inode = inodes_.find(ino);
    if (recall.look != 0 && inode && inode->dirty() && !inode->exclusive && knows_attr(*inode)) {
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
    inode->opens.wanted_elsewhere = true;
    inode->lease.recalled(recall.last_grant);
    if (!inode->lease.held() && !inode->lease.forgotten()) return give_back(inode);
    inode->revoked = true;
    names_.log().hurry(names_.log().position_of(ino));
    wind_down(inode);
}

void Leases::on_flush_recall(const InodePtr& inode, uint64_t number) {
    const bool nothing = !inode->lease.writes() || !inode->dirty();
    if (nothing && !inode->lease.releasing()) {
        return acknowledge(inode->ino, number, wire::RecallKind::flush);
    }
    if (!inode->flush_recalls.insert(number).second) return;  // being obeyed
    flusher_.flush(inode, [this, inode, number](const Status&) {
        inode->flush_recalls.erase(number);
        if (!inode->lost) acknowledge(inode->ino, number, wire::RecallKind::flush);
    });
}

// Somebody wants to see the attributes and nothing else: our changes stay here.
void Leases::show(const Inode& inode, uint64_t look) {
    wire::ShowT op;
    op.look = look;
    op.attr = std::make_unique<wire::AttrT>();
    put_attr(inode.shown(), op.attr.get());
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
        const bool sweeps = inode->pages.phase != KernelPages::Phase::open;
        if (inode->revoked || !inode->flush_recalls.empty() || sweeps)
            op.inodes.push_back(ino.value);
    }
    if (!op.inodes.empty()) meta_.tell(std::move(op));
}

// --- giving back

void Leases::wind_down(const InodePtr& inode) {
    if (inode->lease.winding() || inode->lease.releasing() || inode->lost) return;
    inode->lease.wind();
    advance(inode);
}

// Tells the leader that we have nothing of it. Requires: nothing dirty, no lease.
void Leases::give_back(const InodePtr& inode) {
    wire::GiveBackT op;
    op.ino = inode->ino.value;
    inode->revoked = false;
    inode->lease.give_back();
    meta_.session_request(op, [this, inode](const MetaAnswer&) {
        inode->lease.gave_back();
        advance(inode);
    });
}

void Leases::on_released(const InodePtr& inode, bool given_back) {
    if (!given_back) give_back(inode);
    inode->end_lease();
    if (inode->revoked) give_back(inode);
    inode->wake_readers();
}

// --- losing it

// In doubt whether our commit has given a lease back the leader knows. If it has not, the lease
// must protect our changes until the commit is repeated.
std::vector<wire::OpenRecordT> Leases::declare() const {
    std::vector<wire::OpenRecordT> records;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (!inode->opens.registered && !inode->lease.held()) continue;
        wire::OpenRecordT& record = records.emplace_back();
        record.ino = ino.value;
        record.readers = inode->opens.registered ? 1 : 0;
        record.writers = inode->opens.registered_writer ? 1 : 0;
        record.lease = inode->lease.mode();
        if (auto slot = meta_.slot_of(inode->release_request); slot && inode->lease.releasing()) {
            record.release_slot = slot->number;
            record.release_sequence = slot->sequence;
        }
    }
    return records;
}

void Leases::drop_expired() {
    if (meta_.lease_valid()) return;
    const Inodes::Table inodes = inodes_.all();
    for (const auto& [ino, inode] : inodes) {
        if (!inode->lease.held() || inode->lease.writes()) continue;
        inode->end_lease();
        advance(inode);
    }
}

void Leases::on_lost(InodeId ino) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->reclaim != Reclaim::none) return;
    const bool beyond_buffer = inode->exclusive || inode->may_store();
    if (!inode->dirty() && !inode->unwritten.committing && !beyond_buffer &&
        !inode->lease.forgotten()) {
        inode->end_lease();
        return advance(inode);
    }
    // An fallocate writes to the chunkds by itself, and cannot be suspended.
    if (!inode->held || (inode->exclusive_began && !inode->resizing)) return abandon(ino);
    ++files_lost_;
    inode->lease.forget();
    flusher_.suspend(*inode, beyond_buffer ? Reclaim::all : Reclaim::buffered);
    advance(inode);
}

// A lease that was being taken again is not declared, so the leader cannot report it as lost.
void Leases::on_lapsed() {
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) {
        if (inode->lease.forgotten()) on_lost(ino);
        if (!inode->lease.may_write() || inode->exclusive || inode->held->size > 0) continue;
        inode->unwritten.touch();  // the commit clears InodeFlags::kIncomplete
        flusher_.account(inode);
    }
}

void Leases::end_reclaim(const InodePtr& inode, const wire::MetaReplyT& grant, bool transient) {
    Held& held = *inode->held;
    const wire::AttrT* now = grant.attr.get();
    const bool unchanged =
        now && now->size == held.attr.size && FileTime(now->mtime) == held.attr.mtime &&
        now->is_inline == held.is_inline && (now->nlink > 0 || held.attr.nlink == 0);
    const bool matters = inode->dirty() || inode->reclaim == Reclaim::all;
    if (!unchanged && matters && !planted_bug("client.reclaim_unchecked"))
        return abandon(inode->ino);
    inode->reclaim = Reclaim::none;
    inode->unwritten.requeue(held.tail_start());
    held.written_end = held.attr.size;
    inode->void_data();
    inode->adopt_grant(grant, transient);
    flusher_.account(inode);
    flusher_.flush(inode, [](const Status&) {});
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
    closed->opens.registered = inode->opens.registered || inode->opens.asking;
    closed->opens.registered_writer = inode->opens.registered_writer;
    closed->opens.keeps_locks = events_.has_locks(ino);
    events_.on_idle(closed);
}

void Leases::fail(const InodePtr& inode) {
    flusher_.suspend(*inode, Reclaim::all);
    inode->unwritten.requeue(inode->held ? inode->held->tail_start() : 0);
    events_.salvage(*inode);
    inode->end_lease();
    flusher_.give_up(inode, Status(Errc::io, "the lease has ended with data not written back"));
    inode->wake_readers();
    advance(inode);
}

// Everything from before is gone: what was dirty fails, handles answer io, and what is opened from
// now on has nothing to do with it [21].
void Leases::on_session_lost() {
    const Inodes::Table inodes = inodes_.lose_all();
    for (const auto& [ino, inode] : inodes) fail(inode);
    chunks_.fail_writes();
}

}  // namespace lumeofs::client
