// SPDX-License-Identifier: Apache-2.0
// The part of Pages that collects stores, yields leases, and takes pages back.
#include <algorithm>

#include "client/coherence/pages.h"
#include "client/inode/admission.h"
#include "common/base/planted_bug.h"
#include "common/wire/prefix_lease.h"

namespace lumeofs::client {
namespace {

using Cover = KernelPages::Cover;

constexpr Nanos kLastUse = kMillisecond / 2;  // from the answer to a read until its pages go
constexpr Nanos kSweepPatience = 10 * kMillisecond;
constexpr Nanos kIdleLeaseKept = 10 * kSecond;
// Reads from the kernel's pages are invisible here. More than this is too costly to fetch again.
constexpr uint64_t kIdlePagesMax = uint64_t{4} << 20;

std::vector<DataRange> all_but_queued(const KernelPages& pages, uint64_t from) {
    std::vector<DataRange> held;
    for (const KernelPages::Request& one : pages.queued()) {
        if (one.locked.length > 0 && is_waited_for(one.fate)) held.push_back(one.locked);
    }
    return all_but(std::move(held), {from, kFileSizeLimit - from});
}

// A mount that goes on writing keeps none: another could append to a file that it has cut.
bool may_keep_prefix(const Inode& inode) {
    if (inode.opens.has_mappers() || inode.is_lost() || inode.lease.forgotten()) return false;
    return !inode.lease.writes() || (inode.pages.is_revoked() && !inode.lease.is_exclusive() &&
                                     inode.held->size >= inode.pages.prefix_end());
}

// Under a lock its pages must be of one moment, which takes a sweep (A6).
bool is_batched(const Inode& inode) { return inode.shown().size <= kMaxIoBytes; }

// Runs `done` when the result is called for the `count`th time.
Task after_calls(size_t count, const Task& done) {
    return [left = std::make_shared<size_t>(count), done] {
        if (--*left == 0) done();
    };
}

void await_present_write_backs(const InodePtr& inode, const Task& done) {
    const Task answered = after_calls(inode->pages.write_backs().size() + 1, done);
    for (const auto& [number, waiters] : inode->pages.write_backs())
        inode->pages.write_back_awaited(number, answered);
    answered();
}

// Runs `done` once no write-back is unanswered, and `make_room` before each wait.
void await_write_backs(const InodePtr& inode, const Task& make_room, const Task& done) {
    const auto& unanswered = inode->pages.write_backs();
    if (!unanswered.empty()) make_room();
    if (unanswered.empty()) return done();
    inode->pages.write_back_awaited(unanswered.begin()->first,
                                    [=] { await_write_backs(inode, make_room, done); });
}

}  // namespace

void Pages::note_prefix_lease(const wire::RecallT& recall) {
    if (const InodePtr inode = inodes_.find(InodeId{recall.ino}))
        inode->pages.prefix_granted(page_start(recall.prefix_bytes));
}

void Pages::on_recall(const wire::RecallT& recall, const Task& again) {
    const InodePtr inode = inodes_.find(wire::file_of_prefix_lease(InodeId{recall.ino}));
    if (!inode) return leases_.on_recall(recall);
    if (inode->ino.value != recall.ino) {
        const bool is_used = inode->pages.has_only_prefix() ||
                             (inode->pages.has_sweep() && inode->pages.prefix_end() > 0);
        inode->pages.prefix_ended();
        if (!is_used || planted_bug("client.prefix_pages_stay")) return leases_.on_recall(recall);
        return take_back(inode, [=, this] { leases_.on_recall(recall); });
    }
    if (are_passed_on(*inode)) return;  // the leader repeats it to the successor
    KernelPages& pages = inode->pages;
    const bool drop = recall.kind == wire::RecallKind::drop;
    const bool revokes = recall.kind == wire::RecallKind::revoke;
    if (drop) pages.shared_recalled(recall.last_grant);
    const bool in_the_way = (drop && pages.cover() == Cover::shared) ||
                            (revokes && inode->has_exclusive_pages()) ||
                            (recall.kind == wire::RecallKind::flush && inode->may_store());
    // The sweep of unleased pages may be waiting for the lease that another session asks for.
    if (!in_the_way || (is_unleased(*inode) && !inode->lease.writes()) ||
        planted_bug("client.pages_stay"))
        return leases_.on_recall(recall);
    const Task pass_on = unless_lost(inode, [=, this] {
        revokes && !inode->pages.is_revoked() ? again() : leases_.on_recall(recall);
    });
    if (!drop && !revokes) return collect(inode, pass_on);
    const Task sweep = [=, this] {
        if (revokes) inode->pages.lease_revoked();
        take_back_end(inode, pass_on);
    };
    if (!recall.may_yield || !may_yield(*inode)) return sweep();
    if (inode->lease.yields_to(recall.number)) return leases_.on_recall(recall);
    prepare_yield(inode, recall.number, again, sweep);
}

bool Pages::may_yield(const Inode& inode) const {
    if (inode.opens.has_mappers() && locks_.has_any(inode.ino) && is_batched(inode)) return false;
    return inode.has_exclusive_pages() && !inode.pages.has_sweep() && inode.opens.handles() > 0 &&
           (inode.lease.has_yielded() ||
            (inode.lease.held() && !inode.lease.partial() && inode.lease.first_byte() == 0));
}

// A second recall that comes meanwhile is ignored: the leader repeats it. A live upgrade leaves the
// dirty pages to the successor.
void Pages::prepare_yield(const InodePtr& inode, uint64_t recall, Task agreed, Task refused) {
    if (!inode->lease.yield_proposed()) return;
    const auto answered = [=, this](bool is_agreed) {
        inode->lease.yield_answered();
        if (inode->is_lost()) return;
        if (!is_agreed || !may_yield(*inode)) return refused();
        inode->lease.yield_agreed(recall);
        agreed();
    };
    const Task propose = [=, this] {
        may_yield(*inode) ? leases_.propose_yield(inode, recall, answered) : answered(false);
    };
    recall != 0 && inode->opens.has_mappers() ? collect(inode, propose) : propose();
}

// Before Linux 6.16, a page that is dirty again while it is being written waits for that answer.
void Pages::collect(const InodePtr& inode, const Task& done, int rounds) {
    if (!files_.act || inode->pages.has_sweep()) return take_back(inode, done);
    inode->pages.collection_began();
    const Task ended = keep_open(inode, [=, this] {
        inode->pages.collection_ended();
        done();
        advance_(inode);
    });
    files_.act(inode->ino, PageAction::write_back, [=, this](bool is_done) {
        if (!is_done) return take_back(inode, ended);
        if (inode->pages.write_backs().empty() || rounds == 1)
            return await_present_write_backs(inode, ended);
        await_present_write_backs(inode, [=, this] { collect(inode, ended, rounds - 1); });
    });
}

void Pages::collect_stores(InodeId ino, const Task& done) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->pending_stores_end() == 0) return done();
    inode->has_exclusive_pages() ? collect(inode, done) : await_present_write_backs(inode, done);
}

void Pages::collect_all_stores(const Task& done) {
    std::vector<InodeId> files;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->pending_stores_end() > 0) files.push_back(ino);
    }
    const Task collected = after_calls(files.size() + 1, done);
    for (const InodeId ino : files) collect_stores(ino, collected);
    collected();
}

Done<uint64_t> Pages::track_write_back(const InodePtr& inode, Done<uint64_t> done) {
    const uint64_t number = ++last_number_;
    inode->pages.write_back_began(number);
    return [inode, number, done = std::move(done)](const Result<uint64_t>& written) {
        const std::vector<Task> waiters = inode->pages.write_back_ended(number);
        done(written);
        for (const Task& waiter : waiters) waiter();
    };
}

void Pages::on_overdraft(const InodePtr& inode) {
    inode->pages.quota_overdrawn(true);
    give_up(inode);
}

bool Pages::may_be_mapped(InodeId ino) const {
    const InodePtr inode = inodes_.find(ino);
    return inode && inode->opens.has_mappers();
}

bool Pages::has_one_handle(InodeId ino) const {
    const InodePtr inode = inodes_.find(ino);
    return inode && inode->opens.handles() == 1;
}

// A flag of chattr(1) would refuse earlier stores, and they would replace an mtime. The kernel
// writes no page back during a truncation.
void Pages::before_setattr(InodeId ino, const SetAttrs& attrs, const Task& done) {
    const InodePtr inode = inodes_.find(ino);
    const bool sets_time = attrs.mtime && !attrs.size;
    if (attrs.size && inode) end_batch(inode);
    if (attrs.flags || sets_time) return collect_stores(ino, done);
    done();
}

void Pages::write_back(const InodePtr& inode, const Task& done) {
    if (!inode->lease.shared() && !inode->lease.has_yielded()) return done();
    const Task flush = [=, this] { flusher_.flush(inode, [done](const Status&) { done(); }); };
    // Also while the lease is being taken again, which may end in a conflict.
    if (!inode->has_exclusive_pages() || !inode->opens.has_mappers()) return flush();
    is_batched(*inode) ? take_back(inode, flush) : collect(inode, flush);
}

void Pages::on_read_leases_gone() {
    ++read_lease_ends_;
    for (const auto& [ino, inode] : inodes_.all()) {
        inode->pages.prefix_ended();
        if (inode->pages.is_covered() && !inode->has_exclusive_pages()) drop_stale(inode);
    }
    tick();
}

void Pages::on_lease_gone(const InodePtr& inode) {
    if (inode && inode->has_exclusive_pages()) drop_stale(inode);
}

void Pages::abandon(const InodePtr& inode) {
    on_lease_gone(inode);
    leases_.abandon(inode->ino);
}

void Pages::end_batch(const InodePtr& inode) {
    if (!inode->page_batch.pages_complete()) return;
    flusher_.account(inode);
    advance_(inode);
}

void Pages::tick() {
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->has_exclusive_pages() && !inode->lease.held() && !inode->lease.has_yielded() &&
            !inode->pages.unleased_version())
            drop_stale(inode);
    }
    if (meta_.lease_until() < loop_.now() + kTick)
        loop_.at(std::max(meta_.lease_until(), loop_.now()), [this] { evict_expired(); });
    if (meta_.cluster_stop() == 0) return;
    // Reads that came before the news of the stop are waiting for the write lease.
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) {
        if (inode->pages.is_lease_requested() && !inode->pages.queued().empty()) advance_(inode);
    }
}

// A sweep of pages that programs have stored into would wait here for the session, and could lose a
// direct read. They are only evicted, which spares the locked and mapped ones, and so is repeated.
void Pages::evict_expired() {
    if (meta_.lease_valid()) return;
    const bool may_evict = evictions_ == 0 && files_.act;
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) {
        const KernelPages& pages = inode->pages;
        if (!pages.is_covered()) continue;
        if (!inode->opens.has_mappers()) {
            if (!pages.has_sweep() && !inode->opens.is_only_executed()) give_up(inode);
        } else if (may_evict) {
            ++evictions_;
            files_.act(ino, PageAction::evict, [this, inode = inode](bool) {
                --evictions_;
                sweep_unless_stored(inode);
            });
        }
    }
}

// Only a write-back shows that no program has stored into the pages. A successor that has yet to
// attach keeps what it has inherited.
void Pages::sweep_unless_stored(const InodePtr& inode) {
    const auto is_due = [this, inode] {
        const KernelPages& pages = inode->pages;
        return !meta_.lease_valid() && meta_.lease_until() != 0 && pages.is_covered() &&
               !pages.has_sweep() && !pages.has_stores();
    };
    if (!is_due()) return;
    files_.act(inode->ino, PageAction::write_back, [=, this](bool is_done) {
        if (is_done && is_due()) give_up(inode);
    });
}

// A file with stores keeps its lease: a direct read may have pinned one of its pages.
void Pages::return_idle_leases() {
    std::vector<InodePtr> idle;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (!leases_.may_write_now(*inode, {}, kFileSizeLimit) || inode->dirty() || inode->busy() ||
            inode->opens.handles() == 0 || inode->opens.operations() > 0 ||
            inode->held->attr.nlink == 0)
            continue;
        const bool is_cached = inode->has_exclusive_pages() &&
                               (inode->held->size > kIdlePagesMax || inode->pages.has_stores());
        if (!is_cached && loop_.now() - inode->use.used_at() > kIdleLeaseKept)
            idle.push_back(inode);
    }
    for (const InodePtr& inode : idle) {
        const Task give_back = [this, inode, written_at = inode->use.written_at()] {
            if (inode->use.written_at() == written_at) leases_.return_lease(inode);  // N14
        };
        const Task sweep = [=, this] {
            if (!inode->has_exclusive_pages()) return give_back();
            if (!inode->pages.has_stores()) take_back(inode, give_back);
        };
        inode->may_store() && files_.act ? collect(inode, sweep) : sweep();
    }
}

void Pages::drop_stale(const InodePtr& inode) {
    stale_.insert(inode.get());
    inode->lease.yield_ended();
    take_back(inode);
}

void Pages::when_fresh(Task go) {
    stale_.empty() ? go() : wait_for_fresh_.push_back(std::move(go));
}

void Pages::hold_reads(bool holds) {
    leases_.set_paused(holds);
    if (std::exchange(holds_reads_, holds) == holds || holds) return;
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) advance_(inode);
}

bool Pages::give_up(const InodePtr& inode) {
    if (inode->pages.is_covered()) take_back(inode);
    return inode->pages.are_gone();
}

// Only where a program may store: the pages of other open files are cheap to lose in comparison
// with a request for each during the pause.
bool Pages::pass_on(const InodePtr& inode) {
    if (inode->pages.are_gone() || are_passed_on(*inode)) return true;
    if (!inode->may_store() || !may_yield(*inode)) return give_up(inode);
    if (inode->lease.may_write() && !inode->lease.will_yield())
        prepare_yield(
            inode, 0, [] {}, [this, inode] { give_up(inode); });
    return inode->lease.will_yield();
}

bool Pages::are_passed_on(const Inode& inode) const {
    return holds_reads_ && inode.lease.has_yielded() && inode.may_store() && inode.lease.gone() &&
           !inode.pages.has_sweep();
}

void Pages::inherit(const InodePtr& inode) {
    inode->pages.pages_inherited(Cover::exclusive);
    inode->pages.served_unleased(inode->last_attr.data_version);
    inode->retained.restored(PageVersion::of(inode->last_attr));
    inode->kernel_size.size_known(inode->last_attr.size);
    inode->lease.yield_inherited(wire::LeaseMode::write);
}

void Pages::drop_inherited(const InodePtr& inode) {
    if (!forget_) return;
    inode->pages.pages_inherited(inode->opens.has_mappers() ? Cover::exclusive : Cover::shared);
    drop_stale(inode);
}

void Pages::take_back(const InodePtr& inode, Task gone) {
    inode->pages.prefix_ended();
    take_back_end(inode, std::move(gone));
}

void Pages::take_back_end(const InodePtr& inode, Task gone) {
    KernelPages& pages = inode->pages;
    if (gone) pages.sweep_awaited(std::move(gone));
    if (!pages.sweep_requested()) return;
    inode->opens.operation_began();
    const Nanos kept = std::max<Nanos>(0, pages.since() + kPagesKept - loop_.now());
    loop_.after(kept, [this, inode] {
        inode->pages.sweep_began(loop_.now());
        close(inode, kSweepPatience);
    });
}

void Pages::close(const InodePtr& inode, Nanos patience) {
    KernelPages& pages = inode->pages;
    // A read may wait long for its chunkds. The sweep does not: the read begins anew, and is held.
    const Nanos waited = loop_.now() - pages.since();
    if (waited > kReadPatience) {
        for (const auto& [number, again] : pages.take_reads()) again();
    }
    if (!pages.has_reads())
        return loop_.at(loop_.now() + kLastUse, [=, this] { sweep(inode, patience); });
    loop_.after(std::clamp(waited / 8, kLastUse, kSweepPatience),
                [=, this] { close(inode, patience); });
}

void Pages::sweep(const InodePtr& inode, Nanos patience) {
    if (!may_keep_prefix(*inode)) inode->pages.prefix_ended();
    const uint64_t from = inode->pages.prefix_end();
    inode->pages.invalidation_sent();
    const auto state = std::make_shared<Sweep>();
    watch(inode, state, patience);
    const Task swept = [=, this] {
        loop_.cancel(state->timer);
        if (!may_keep_prefix(*inode)) inode->pages.prefix_ended();
        if (state->spoiled || inode->pages.prefix_end() < from) {
            inode->pages.sweep_repeated();
            return close(inode, std::min(2 * patience, kReadPatience));
        }
        if (from == 0) inode->retained.invalidated();
        inode->lease.yield_ended();
        for (const Task& gone : inode->pages.sweep_ended()) gone();
        end_batch(inode);
        inode->pages.sweep_waiters_ran();
        if (stale_.erase(inode.get()) > 0 && stale_.empty()) {
            for (const Task& go : std::exchange(wait_for_fresh_, {})) go();
        }
        inode->opens.operation_ended();
        advance_(inode);
    };
    // Older kernels, 6.1 among them, drop a page without waiting for its write-back. That may be
    // waiting for the buffer which the batch holds.
    forget_(inode->ino, all_but_queued(inode->pages, from), [=, this] {
        await_write_backs(
            inode, [=, this] { end_batch(inode); }, swept);
    });
}

void Pages::watch(const InodePtr& inode, const std::shared_ptr<Sweep>& state, Nanos patience) {
    state->timer = loop_.after(patience, [=, this] {
        if (planted_bug("client.sweep_holds_reads")) return;
        state->spoiled |= !inode->pages.queued().empty();
        watch(inode, state, patience);
        serve_queued(inode->pages);
    });
}

}  // namespace lumeofs::client
