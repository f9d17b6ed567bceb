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
               std::function<void(const InodePtr&)> on_idle)
    : loop_(loop),
      meta_(meta),
      names_(names),
      chunks_(chunks),
      inodes_(inodes),
      flusher_(flusher),
      on_idle_(std::move(on_idle)) {}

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
                inode->exclusive = false;
                advance(inode);
            };
            if (inode->held) return run(flushed, end);
            end();
            refused(Status(Errc::io, "the lease has ended"));
        });
    });
}

void Leases::advance(const InodePtr& at) {
    const InodePtr inode = at;  // `at` may be a member of what goes away below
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
            case LeaseStep::idle: return on_idle_(inode);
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
        if (inode->lease.forgotten()) {  // nobody will take our changes any more
            const bool wanted = inode->lease.winding();
            inode->end_lease();
            if (wanted) give_back(inode);
            flusher_.give_up(inode, answer.status);
        }
        return fail_waiters(*inode, answer.status);
    }
    const bool is_void = inode->lease.is_void(answer.reply.grant_number, times_given_back);
    if (is_void && !planted_bug("client.grant_after_recall")) return;
    if (answer.reply.lease == wire::LeaseMode::write) {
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

// Our unwritten changes of the file are lost; programs that have it open are told so, and all else
// goes on.
void Leases::on_lost(InodeId ino) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode) return;
    if (!inode->unsaved() && !inode->exclusive && !inode->lease.forgotten() &&
        !inode->may_store()) {
        inode->end_lease();
        return advance(inode);
    }
    ++files_lost_;
    inodes_.lose(inode);
    chunks_.fail_writes(ino);
    fail(inode);
    // The leader has it as open here still.
    const InodePtr closed = inodes_.obtain(ino);
    closed->opens.registered = inode->opens.registered || inode->opens.asking;
    closed->opens.registered_writer = inode->opens.registered_writer;
    on_idle_(closed);
}

void Leases::fail(const InodePtr& inode) {
    inode->end_lease();
    flusher_.give_up(inode, Status(Errc::io, "the lease has ended with data not written back"));
    inode->wake_readers();
    advance(inode);
}

// Everything from before is gone: what was dirty fails, handles answer io, and what is opened from
// now on has nothing to do with it [21].
void Leases::on_session_lost() {
    const Inodes::Table inodes = inodes_.lose_all();
    chunks_.fail_writes();
    for (const auto& [ino, inode] : inodes) fail(inode);
}

}  // namespace lumeofs::client
