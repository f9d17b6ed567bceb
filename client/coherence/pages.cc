// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/pages.h"

#include <algorithm>
#include <cstring>

#include "client/inode/admission.h"
#include "client/rpc/convert.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

using Cover = KernelPages::Cover;

constexpr Nanos kPagesKept = 2 * kMillisecond;
constexpr Nanos kLastUse = kMillisecond / 2;  // from the answer to a read until its pages go
constexpr Nanos kSweepPatience = 10 * kMillisecond;
constexpr Nanos kIdleLeaseKept = 10 * kSecond;
// Reads from the kernel's pages are invisible here. More than this is too costly to fetch again.
constexpr uint64_t kIdlePagesMax = uint64_t{4} << 20;
constexpr Nanos kReadPatience = kSecond;
constexpr Nanos kOwnLockPatience = 50 * kMillisecond;

void serve_queued(KernelPages& pages, const Status& status = {}) {
    for (const KernelPages::Request& one : pages.take_queued()) one.go(status);
}

std::vector<DataRange> all_but_queued(const KernelPages& pages) {
    std::vector<DataRange> held;
    for (const KernelPages::Request& one : pages.queued()) {
        if (one.locked.length > 0 && is_waited_for(one.fate)) held.push_back(one.locked);
    }
    return all_but(std::move(held), {0, kFileSizeLimit});
}

// Runs `done` when the result is called for the `count`th time.
Task after_calls(size_t count, const Task& done) {
    return [left = std::make_shared<size_t>(count), done] {
        if (--*left == 0) done();
    };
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

// --- getting them

void Pages::read(const InodePtr& inode,
                 DataRange range,
                 const Caller& caller,
                 const Fetch& fetch,
                 const Done<ReadData>& done) {
    const auto go = [=, this](const Status& status) {
        if (!status.is_ok()) return done(status);
        if (inode->opens.has_mappers()) inode->pages.refilled(range, caller.pid);
        const uint64_t number = ++last_number_;
        inode->pages.read_began(
            number, range, [=, this] { read(inode, range, caller, fetch, done); });
        fetch([=](Result<ReadData> data) {
            if (inode->pages.read_ended(number)) done(std::move(data));
        });
    };
    inode->pages.request_queued({range, go, caller.fate});
    advance_(inode);
}

// A plain write is never held for a sweep: its last page may be locked, or not.
void Pages::begin_write(const InodePtr& inode, StatusDone go) {
    if (inode->pages.is_covered()) return go(Status());
    inode->pages.request_queued({{}, std::move(go), {}, true});
    advance_(inode);
}

// The kernel keeps this page locked during the request if it was not valid, and no other one.
DataRange Pages::last_partial_page(DataRange write) const {
    const uint64_t start = page_start(write.end() - 1);
    const bool is_whole = write.offset <= start && write.end() == start + page_bytes_;
    return is_whole ? DataRange{write.end(), 0} : DataRange{start, page_bytes_};
}

// The rest of its call would come after the lease has gone (N14), so it is held like a read. If it
// blocks the sweep and has to be served, the lease stays.
void Pages::begin_append(const InodePtr& inode,
                         DataRange assumed,
                         const FatePtr& fate,
                         StatusDone go) {
    KernelPages& pages = inode->pages;
    if (!pages.is_revoked()) return begin_write(inode, std::move(go));
    const auto served = [inode, go = std::move(go)](const Status& status) {
        inode->pages.append_served();
        go(status);
    };
    const DataRange last = last_partial_page(assumed);
    pages.request_queued(
        {last.offset >= pages.valid_end() ? last : DataRange{}, served, fate, true});
}

Done<uint64_t> Pages::appended(
    const InodePtr& inode, Way way, DataRange assumed, uint64_t offset, Done<uint64_t> done) {
    if (offset == assumed.offset || !forget_) return done;
    return [=, this](const Result<uint64_t>& written) {
        const Task answer = once([=] {
            if (!admit(*inode, done)) return;
            inode->kernel_size.append_displaced(offset + assumed.length);
            done(written);
        });
        if (way != Way::through_pages) return answer();
        const uint64_t from = page_start(std::min(offset, assumed.offset));
        const uint64_t last = last_partial_page(assumed).offset;
        const Task drop_rest = once([=, this] {
            if (inode->pages.valid_end() <= last) return answer();
            inode->pages.pages_dropped(last);
            loop_.after(kOwnLockPatience, answer);
            drop_(inode->ino, {{last, kFileSizeLimit - last}}, answer);
        });
        if (from == last) return drop_rest();
        // Not by drop_, which may queue behind a raise that waits for the locked page.
        const TimerId timeout = loop_.after(kReadPatience, drop_rest);
        forget_(inode->ino, {{from, last - from}}, [=, this] {
            loop_.cancel(timeout);
            drop_rest();
        });
    };
}

// Whole pages of it stay in the kernel, and a sweep may have passed them.
void Pages::end_write(Inode& inode, DataRange range) {
    if (range.length >= page_bytes_) inode.pages.pages_filled(page_start(range.end()));
    const bool kept = inode.has_exclusive_pages() && !inode.pages.is_invalidating();
    if (!kept && range.length >= kBlockSize) forget_(inode.ino, {range}, [] {});
}

Done<uint64_t> Pages::pass(
    const InodePtr& inode, Way way, KernelPages::Bypass write, DataRange old, Done<uint64_t> done) {
    const std::vector<DataRange> stale =
        way == Way::past_pages ? std::vector{old} : inode->pages.take_refilled(old, write.pid);
    if (!inode->pages.is_covered() || stale.empty()) return done;
    const uint64_t number = ++last_number_;
    inode->pages.bypass_began(number, std::move(write));
    return [=, this](const Result<uint64_t>& written) {
        const Task answer = once([=] {
            inode->pages.bypass_ended(number);
            if (!admit(*inode, done)) return;
            done(written);
        });
        if (way == Way::through_pages) loop_.after(kOwnLockPatience, answer);
        drop_(inode->ino, stale, answer);
    };
}

StatusDone Pages::pass_hole(const InodePtr& inode, DataRange hole, StatusDone done) {
    if (!inode->may_store()) return done;
    const Done<uint64_t> passed =
        pass(inode,
             Way::past_pages,
             {0, hole.offset, {}, hole.length},
             hole,
             [done = std::move(done)](const Result<uint64_t>& result) { done(result.status()); });
    return
        [passed](const Status& status) { status.is_ok() ? passed(uint64_t{0}) : passed(status); };
}

Buffer Pages::under_passing(const Inode& inode, uint64_t offset, Buffer page) {
    for (const auto& [number, one] : inode.pages.bypasses()) {
        const uint64_t from = std::max(offset, one.offset);
        const uint64_t to =
            std::min(offset + page.size(), one.offset + one.data.size() + one.zeros);
        if (from >= to) continue;
        page = Buffer::copy_of(page.view());
        if (one.zeros > 0) {
            std::memset(page.mutable_data() + (from - offset), 0, to - from);
            continue;
        }
        std::memcpy(page.mutable_data() + (from - offset),
                    one.data.data() + (from - one.offset),
                    to - from);
    }
    return page;
}

void Pages::opened(const InodePtr& inode, bool still_right, const std::function<void(bool)>& go) {
    if (!forget_) return go(still_right);
    if (inode->pages.is_covered()) {
        if (!inode->opens.has_mappers() || inode->may_store()) return go(still_right);
        return take_back(inode, [go] { go(false); });
    }
    const bool keeps = still_right && is_alone(*inode);
    if (keeps) inode->pages.pages_filled(kFileSizeLimit);
    if (keeps) granted(inode, Cover::exclusive, {});
    go(keeps);
}

// We have a lease of our own that is strong enough.
bool Pages::is_alone(const Inode& inode) const {
    return leases_.counts(inode) && !inode.lease.busy() &&
           (!inode.opens.has_mappers() || inode.lease.writes());
}

PageFacts Pages::facts_of(const Inode& inode) const {
    PageFacts facts = inode.page_facts();
    facts.lease_suffices = is_alone(inode);
    facts.are_reads_paused = holds_reads_;
    facts.is_cluster_stopped = meta_.cluster_stop() != 0;
    return facts;
}

void Pages::step(const InodePtr& inode, bool needs_sweep) {
    if (inode->page_batch.take_failure()) {
        const auto fail = [this, inode] {
            LFS_LOG(error,
                    "mapped pages of the locked inode {} could not be written: its handles fail",
                    inode->ino.to_string());
            abandon(inode);
        };
        loop_.post(unless_lost(inode, fail));  // a caller may still be using the lease
    }
    if (needs_sweep) give_up(inode);
    if (inode->pages.queued().empty()) return;  // the usual case needs no facts
    switch (inode->pages.next_step(facts_of(*inode))) {
        case PageStep::wait: return;
        case PageStep::serve: return serve_queued(inode->pages);
        case PageStep::use_file_lease: return granted(inode, Cover::exclusive, {});
        case PageStep::serve_unleased: return serve_unleased(inode);
        case PageStep::request_shared: return ask_shared(inode);
        case PageStep::request_write: return ask_write(inode);
    }
}

void Pages::ask_write(const InodePtr& inode) {
    inode->pages.lease_requested();
    leases_.need_write(inode, [this, inode](const Status& status) {
        inode->pages.lease_answered();
        if (status.code() == Errc::rofs && inode->pages.may_serve_unleased(inode->page_facts()))
            return serve_unleased(inode);
        granted(inode, Cover::exclusive, status);
    });
}

void Pages::ask_shared(const InodePtr& inode) {
    inode->pages.lease_requested();
    wire::SharePagesT op;
    op.ino = inode->ino.value;
    meta_.session_request(op, [this, inode, ends = read_lease_ends_](const MetaAnswer& answer) {
        inode->pages.lease_answered();
        const bool is_void =
            answer.status.is_ok() && !inode->pages.accepts_grant(answer.reply.grant_number);
        if (is_void || ends != read_lease_ends_ || inode->opens.has_mappers())
            return advance_(inode);
        granted(inode, Cover::shared, answer.status);
    });
}

void Pages::serve_unleased(const InodePtr& inode) {
    if (!inode->pages.version_requested()) return;
    wire::GetAttrT op;
    op.ino = inode->ino.value;
    meta_.query({}, op, [this, inode](const MetaAnswer& answer) {
        KernelPages& pages = inode->pages;
        pages.version_answered();
        if (pages.is_covered() || pages.has_sweep() ||
            !pages.may_serve_unleased(inode->page_facts()))
            return advance_(inode);
        const Result<Attr> attr = attr_of(answer);
        if (!attr) return serve_queued(pages, attr.status());
        pages.served_unleased(attr->data_version);
        granted(inode, Cover::exclusive, {});
        take_back(inode);
    });
}

Status Pages::check_unleased(const InodePtr& inode, Way way) {
    inode->pages.version_leased(inode->held->attr.data_version);
    if (!inode->pages.unleased_version() || way != Way::of_page) return {};
    loop_.post(unless_lost(inode, [this, inode] { abandon(inode); }));
    return {Errc::io, "another client has changed the file since this page was read"};
}

bool Pages::may_have_stores(const Inode& inode) {
    return inode.pages.unleased_version() ? !inode.pages.write_backs().empty()
                                          : inode.pending_stores_end() > 0;
}

void Pages::granted(const InodePtr& inode, Cover cover, const Status& status) {
    if (inode->pages.lease_decided(status.is_ok() ? cover : Cover::none, loop_.now()))
        serve_queued(inode->pages, status);
}

uint64_t Pages::size_to_raise(const Attr& attr) {
    const InodePtr inode = inodes_.find(attr.ino);
    if (!inode || inode->opens.handles() == 0) return 0;
    const uint64_t displaced_end = inode->kernel_size.displaced_end();
    if (displaced_end == 0 && inode->held && !inode->lease.shared()) return 0;
    const std::optional<Attr> before = inode->kernel_size.attributes_sent(attr);
    const bool is_told = before && before->version == attr.version && before->size == attr.size;
    if (displaced_end == 0 && is_told) return 0;
    // A raise makes it drop `attr`: it would keep old rights, and pages whose lease is gone.
    const auto rights = [](const Attr& one) { return std::tuple(one.mode, one.uid, one.gid); };
    if (rights(before.value_or(inode->last_attr)) != rights(attr) || stale_.contains(inode.get()))
        return 0;
    if (inode->held || attr.size >= displaced_end) inode->kernel_size.displacement_reported();
    // Our other writes tell of their ends when they are answered.
    return inode->held ? std::min(attr.size, std::max(inode->held->attr.size, displaced_end))
                       : attr.size;
}

// --- giving them back

void Pages::on_recall(const wire::RecallT& recall, const Task& overtaken) {
    const InodePtr inode = inodes_.find(InodeId{recall.ino});
    if (!inode) return leases_.on_recall(recall);
    KernelPages& pages = inode->pages;
    const bool drop = recall.kind == wire::RecallKind::drop;
    if (drop) pages.shared_recalled(recall.last_grant);
    const bool in_the_way =
        (drop && pages.cover() == Cover::shared) ||
        (recall.kind == wire::RecallKind::revoke && inode->has_exclusive_pages()) ||
        (recall.kind == wire::RecallKind::flush && inode->may_store());
    // The sweep of unleased pages may be waiting for the lease that another session asks for.
    const bool is_unleased = pages.unleased_version() && !inode->lease.writes();
    if (!in_the_way || is_unleased || planted_bug("client.pages_stay"))
        return leases_.on_recall(recall);
    const bool revokes = recall.kind == wire::RecallKind::revoke;
    if (revokes) pages.lease_revoked();
    const auto pass_on = [=, this] {
        if (revokes && !inode->pages.is_revoked()) return overtaken();
        leases_.on_recall(recall);
    };
    take_back(inode, unless_lost(inode, pass_on));
}

void Pages::collect_stores(InodeId ino, const Task& done) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->pending_stores_end() == 0) return done();
    if (inode->has_exclusive_pages()) return take_back(inode, done);
    const Task answered = after_calls(inode->pages.write_backs().size() + 1, done);
    for (const auto& [number, waiters] : inode->pages.write_backs())
        inode->pages.write_back_awaited(number, answered);
    answered();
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

bool Pages::may_be_mapped(InodeId ino) const {
    const InodePtr inode = inodes_.find(ino);
    return inode && inode->opens.has_mappers();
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
    if (!inode->lease.shared()) return done();
    const Task flush = [=, this] { flusher_.flush(inode, [done](const Status&) { done(); }); };
    // Also while the lease is being taken again, which may end in a conflict.
    inode->has_exclusive_pages() && inode->opens.has_mappers() ? take_back(inode, flush) : flush();
}

void Pages::on_read_leases_gone() {
    ++read_lease_ends_;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->pages.cover() == Cover::shared) drop_stale(inode);
    }
    tick();
}

void Pages::on_lease_gone(const InodePtr& inode) {
    if (inode && inode->has_exclusive_pages() && inode->opens.has_mappers()) drop_stale(inode);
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
        if (inode->has_exclusive_pages() && !inode->lease.held() &&
            !inode->pages.unleased_version())
            drop_stale(inode);
    }
    if (meta_.cluster_stop() == 0) return;
    // Reads that came before the news of the stop are waiting for the write lease.
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) {
        if (inode->pages.is_lease_requested() && !inode->pages.queued().empty()) advance_(inode);
    }
}

void Pages::return_idle_leases() {
    std::vector<InodePtr> idle;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (!leases_.may_write_now(*inode) || inode->dirty() || inode->busy() ||
            inode->opens.handles() == 0 || inode->opens.operations() > 0 ||
            inode->held->attr.nlink == 0)
            continue;
        const bool is_cached = inode->has_exclusive_pages() && inode->opens.was_read() &&
                               inode->held->size > kIdlePagesMax;
        if (!is_cached && loop_.now() - inode->use.used_at() > kIdleLeaseKept)
            idle.push_back(inode);
    }
    for (const InodePtr& inode : idle) {
        const Task give_back = [this, inode, written_at = inode->use.written_at()] {
            if (inode->use.written_at() == written_at) leases_.return_lease(inode);  // N14
        };
        inode->has_exclusive_pages() ? take_back(inode, give_back) : give_back();
    }
}

void Pages::drop_stale(const InodePtr& inode) {
    stale_.insert(inode.get());
    take_back(inode);
}

void Pages::when_fresh(Task go) {
    stale_.empty() ? go() : wait_for_fresh_.push_back(std::move(go));
}

void Pages::hold_reads(bool holds) {
    if (std::exchange(holds_reads_, holds) == holds || holds) return;
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) advance_(inode);
}

bool Pages::give_up(const InodePtr& inode) {
    if (inode->pages.is_covered()) take_back(inode);
    return inode->pages.are_gone();
}

void Pages::drop_inherited(const InodePtr& inode) {
    if (!forget_) return;
    inode->pages.pages_inherited(inode->opens.has_mappers() ? Cover::exclusive : Cover::shared);
    drop_stale(inode);
}

void Pages::take_back(const InodePtr& inode, Task gone) {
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
    inode->pages.invalidation_sent();
    const auto state = std::make_shared<Sweep>();
    watch(inode, state, patience);
    const Task swept = [=, this] {
        loop_.cancel(state->timer);
        if (state->spoiled) {
            inode->pages.sweep_repeated();
            return close(inode, std::min(2 * patience, kReadPatience));
        }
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
    forget_(inode->ino, all_but_queued(inode->pages), [=, this] {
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
