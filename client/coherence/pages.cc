// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/pages.h"

#include <algorithm>
#include <cstring>

#include "client/inode/admission.h"
#include "client/rpc/convert.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

using Under = KernelPages::Lease;
using Phase = KernelPages::Phase;

constexpr Nanos kPagesKept = 2 * kMillisecond;
constexpr Nanos kLastUse = kMillisecond / 2;  // from the answer to a read until its pages go
constexpr Nanos kSweepPatience = 10 * kMillisecond;
constexpr Nanos kIdleLeaseKept = 10 * kSecond;
// Reads from the kernel's pages are invisible here. More than this is too costly to fetch again.
constexpr uint64_t kIdlePagesMax = uint64_t{4} << 20;
constexpr Nanos kReadPatience = kSecond;
constexpr Nanos kOwnLockPatience = 50 * kMillisecond;
constexpr size_t kRefillsNoted = 4'096;  // no write is overtaken by more reads

void serve_held(KernelPages& pages, const Status& status = {}) {
    for (const KernelPages::Request& one : std::exchange(pages.held, {})) one.go(status);
}

std::vector<DataRange> all_but_held(const KernelPages& pages) {
    std::vector<DataRange> held;
    for (const KernelPages::Request& one : pages.held) {
        if (one.locked.length > 0 && is_waited_for(one.fate)) held.push_back(one.locked);
    }
    return all_but(std::move(held), {0, kFileSizeLimit});
}

std::vector<DataRange> take_refilled(KernelPages& pages, DataRange within, int32_t writer) {
    std::vector<DataRange> found;
    for (const auto& [one, reader] : std::exchange(pages.refilled, {})) {
        const uint64_t from = std::max(one.offset, within.offset),
                       to = std::min(one.end(), within.end());
        if (from < to && (reader != writer || is_unidentified(reader)))
            found.push_back({from, to - from});
    }
    return found;
}

// A change of our own that commits later would look like a conflict.
bool may_read_unleased(const Inode& inode) {
    return inode.opens.has_mappers() && !inode.pages.has_stores && !inode.unsaved() &&
           !inode.lease.writes() &&
           !std::ranges::all_of(inode.pages.held, &KernelPages::Request::is_write);
}

// Runs `done` when the result is called for the `count`th time.
Task after_calls(size_t count, const Task& done) {
    return [left = std::make_shared<size_t>(count), done] {
        if (--*left == 0) done();
    };
}

// Runs `done` once no write-back is unanswered, and `make_room` before each wait.
void await_write_backs(const InodePtr& inode, const Task& make_room, const Task& done) {
    auto& unanswered = inode->pages.write_backs;
    if (!unanswered.empty()) make_room();
    if (unanswered.empty()) return done();
    unanswered.begin()->second.push_back([=] { await_write_backs(inode, make_room, done); });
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
        inode->pages.valid_end = std::max(inode->pages.valid_end, range.end());
        auto& refilled = inode->pages.refilled;
        if (refilled.size() == 2 * kRefillsNoted)
            refilled.erase(refilled.begin(), refilled.begin() + kRefillsNoted);
        if (inode->opens.has_mappers()) refilled.push_back({range, caller.pid});
        const uint64_t number = ++last_number_;
        inode->pages.reading[number] = [=, this] { read(inode, range, caller, fetch, done); };
        fetch([=](Result<ReadData> data) {
            if (inode->pages.reading.erase(number) > 0) done(std::move(data));
        });
    };
    inode->pages.held.push_back({range, go, caller.fate});
    advance(inode);
}

// A plain write is never held for a sweep: its last page may be locked, or not.
void Pages::begin_write(const InodePtr& inode, StatusDone go) {
    if (inode->pages.lease != Under::none) return go(Status());
    inode->pages.held.push_back({{}, std::move(go), {}, true});
    advance(inode);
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
    if (!pages.revoked) return begin_write(inode, std::move(go));
    const auto served = [inode, go = std::move(go)](const Status& status) {
        inode->pages.revoked = false;
        go(status);
    };
    const DataRange last = last_partial_page(assumed);
    pages.held.push_back({last.offset >= pages.valid_end ? last : DataRange{}, served, fate, true});
}

Done<uint64_t> Pages::appended(
    const InodePtr& inode, Way way, DataRange assumed, uint64_t offset, Done<uint64_t> done) {
    if (offset == assumed.offset || !forget_) return done;
    return [=, this](const Result<uint64_t>& written) {
        const Task answer = once([=] {
            if (!admit(*inode, done)) return;
            inode->pages.displaced_end = offset + assumed.length;
            done(written);
        });
        if (way != Way::through_pages) return answer();
        const uint64_t from = page_start(std::min(offset, assumed.offset));
        const uint64_t last = last_partial_page(assumed).offset;
        const Task drop_rest = once([=, this] {
            if (inode->pages.valid_end <= last) return answer();
            inode->pages.valid_end = last;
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
    if (range.length >= page_bytes_)
        inode.pages.valid_end = std::max(inode.pages.valid_end, page_start(range.end()));
    const bool kept = inode.has_pages_alone() && inode.pages.phase != Phase::sweeping;
    if (!kept && range.length >= kBlockSize) forget_(inode.ino, {range}, [] {});
}

Done<uint64_t> Pages::pass(const InodePtr& inode,
                           Way way,
                           KernelPages::Passing write,
                           DataRange old,
                           Done<uint64_t> done) {
    const std::vector<DataRange> stale =
        way == Way::past_pages ? std::vector{old} : take_refilled(inode->pages, old, write.pid);
    if (inode->pages.lease == Under::none || stale.empty()) return done;
    const uint64_t number = ++last_number_;
    inode->pages.passing[number] = std::move(write);
    return [=, this](const Result<uint64_t>& written) {
        const Task answer = once([=] {
            inode->pages.passing.erase(number);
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
    for (const auto& [number, one] : inode.pages.passing) {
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
    if (inode->pages.lease != Under::none) {
        if (!inode->opens.has_mappers() || inode->may_store()) return go(still_right);
        return take_back(inode, [go] { go(false); });
    }
    const bool keeps = still_right && is_alone(*inode);
    if (keeps) inode->pages.valid_end = kFileSizeLimit;
    if (keeps) granted(inode, Under::alone, {});
    go(keeps);
}

// We have a lease of our own that is strong enough.
bool Pages::is_alone(const Inode& inode) const {
    return leases_.counts(inode) && !inode.lease.busy() &&
           (!inode.opens.has_mappers() || inode.lease.writes());
}

void Pages::advance(const InodePtr& inode) {
    KernelPages& pages = inode->pages;
    if (pages.held.empty() || pages.phase > Phase::due) return;
    const bool has_write = std::ranges::any_of(pages.held, &KernelPages::Request::is_write);
    if (has_write && pages.revoked) return;
    if (pages.lease != Under::none || inode->is_lost()) return serve_held(pages);
    if (holds_reads_ && !has_write) return;
    if (is_alone(*inode)) return granted(inode, Under::alone, {});
    if (meta_.cluster_stop() != 0 && may_read_unleased(*inode)) return serve_unleased(inode);
    if (std::exchange(pages.asking, true)) return;
    if (!inode->opens.has_mappers()) return ask_shared(inode);
    leases_.need_write(inode, [this, inode](const Status& status) {
        inode->pages.asking = false;
        if (status.code() == Errc::rofs && may_read_unleased(*inode)) return serve_unleased(inode);
        granted(inode, Under::alone, status);
    });
}

void Pages::ask_shared(const InodePtr& inode) {
    wire::SharePagesT op;
    op.ino = inode->ino.value;
    meta_.session_request(op, [this, inode, ends = read_lease_ends_](const MetaAnswer& answer) {
        inode->pages.asking = false;
        const bool is_void =
            answer.status.is_ok() && answer.reply.grant_number <= inode->pages.void_grants;  // [27]
        if (is_void || ends != read_lease_ends_ || inode->opens.has_mappers())
            return advance(inode);
        granted(inode, Under::shared, answer.status);
    });
}

void Pages::serve_unleased(const InodePtr& inode) {
    if (std::exchange(inode->pages.asks_version, true)) return;
    wire::GetAttrT op;
    op.ino = inode->ino.value;
    meta_.query({}, op, [this, inode](const MetaAnswer& answer) {
        KernelPages& pages = inode->pages;
        pages.asks_version = false;
        if (pages.lease != Under::none || pages.phase != Phase::open || !may_read_unleased(*inode))
            return advance(inode);
        const Result<Attr> attr = attr_of(answer);
        if (!attr) return serve_held(pages, attr.status());
        pages.unleased_version = attr->data_version;
        granted(inode, Under::alone, {});
        take_back(inode);
    });
}

Status Pages::check_unleased(const InodePtr& inode, Way way) {
    std::optional<uint64_t>& version = inode->pages.unleased_version;
    if (version == inode->held->attr.data_version) version.reset();
    if (!version || way != Way::of_page) return {};
    loop_.post(unless_lost(inode, [this, inode] { abandon(inode); }));
    return {Errc::io, "another client has changed the file since this page was read"};
}

bool Pages::may_have_stores(const Inode& inode) {
    return inode.pages.unleased_version ? !inode.pages.write_backs.empty()
                                        : inode.pending_stores_end() > 0;
}

void Pages::granted(const InodePtr& inode, Under lease, const Status& status) {
    KernelPages& pages = inode->pages;
    if (pages.lease != Under::none) return;
    if (status.is_ok()) pages.lease = lease;
    pages.since = loop_.now();
    serve_held(pages, status);
}

uint64_t Pages::size_to_raise(const Attr& attr) {
    const InodePtr inode = inodes_.find(attr.ino);
    if (!inode || inode->opens.handles() == 0) return 0;
    const uint64_t displaced_end = inode->pages.displaced_end;
    if (displaced_end == 0 && inode->held && !inode->lease.shared()) return 0;
    const std::optional<Attr> before = std::exchange(inode->pages.told, attr);
    const bool is_told = before && before->version == attr.version && before->size == attr.size;
    if (displaced_end == 0 && is_told) return 0;
    // A raise makes it drop `attr`: it would keep old rights, and pages whose lease is gone.
    const auto rights = [](const Attr& one) { return std::tuple(one.mode, one.uid, one.gid); };
    if (rights(before.value_or(inode->last_attr)) != rights(attr) || stale_.contains(inode.get()))
        return 0;
    if (inode->held || attr.size >= displaced_end) inode->pages.displaced_end = 0;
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
    if (drop) pages.void_grants = std::max(pages.void_grants, recall.last_grant);
    const bool in_the_way = (drop && pages.lease == Under::shared) ||
                            (recall.kind == wire::RecallKind::revoke && inode->has_pages_alone()) ||
                            (recall.kind == wire::RecallKind::flush && inode->may_store());
    // The sweep of unleased pages may be waiting for the lease that another session asks for.
    const bool is_unleased = pages.unleased_version && !inode->lease.writes();
    if (!in_the_way || is_unleased || planted_bug("client.pages_stay"))
        return leases_.on_recall(recall);
    const bool revokes = recall.kind == wire::RecallKind::revoke;
    pages.revoked |= revokes;
    const auto pass_on = [=, this] {
        if (revokes && !inode->pages.revoked) return overtaken();
        leases_.on_recall(recall);
    };
    take_back(inode, unless_lost(inode, pass_on));
}

void Pages::collect_stores(InodeId ino, const Task& done) {
    const InodePtr inode = inodes_.find(ino);
    if (!inode || inode->pending_stores_end() == 0) return done();
    if (inode->has_pages_alone()) return take_back(inode, done);
    const Task answered = after_calls(inode->pages.write_backs.size() + 1, done);
    for (auto& [number, waiters] : inode->pages.write_backs) waiters.push_back(answered);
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
    inode->pages.has_stores = true;
    inode->pages.write_backs.try_emplace(number);
    return [inode, number, done = std::move(done)](const Result<uint64_t>& written) {
        const auto entry = inode->pages.write_backs.extract(number);
        done(written);
        for (const Task& waiter : entry.mapped()) waiter();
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
    inode->has_pages_alone() && inode->opens.has_mappers() ? take_back(inode, flush) : flush();
}

void Pages::on_read_leases_gone() {
    ++read_lease_ends_;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->pages.lease == Under::shared) drop_stale(inode);
    }
    tick();
}

void Pages::on_lease_gone(const InodePtr& inode) {
    if (inode && inode->has_pages_alone() && inode->opens.has_mappers()) drop_stale(inode);
}

void Pages::abandon(const InodePtr& inode) {
    on_lease_gone(inode);
    leases_.abandon(inode->ino);
}

void Pages::end_batch(const InodePtr& inode) {
    if (!std::exchange(inode->page_batch.needs_sweep, false)) return;
    flusher_.account(inode);
    flusher_.pump(inode);
}

void Pages::tick() {
    for (const auto& [ino, inode] : inodes_.all()) {
        if (inode->has_pages_alone() && !inode->lease.held() && !inode->pages.unleased_version)
            drop_stale(inode);
    }
    if (meta_.cluster_stop() == 0) return;
    // Reads that came before the news of the stop are waiting for the write lease.
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) {
        if (inode->pages.asking && !inode->pages.held.empty()) advance(inode);
    }
}

void Pages::return_idle_leases() {
    std::vector<InodePtr> idle;
    for (const auto& [ino, inode] : inodes_.all()) {
        if (!leases_.may_write_now(*inode) || inode->dirty() || inode->busy() ||
            inode->opens.handles() == 0 || inode->opens.operations() > 0 ||
            inode->held->attr.nlink == 0)
            continue;
        const bool is_cached = inode->has_pages_alone() && inode->opens.was_read() &&
                               inode->held->size > kIdlePagesMax;
        const Nanos used =
            std::max({inode->use.written_at, inode->use.read_at, inode->use.granted_at});
        if (!is_cached && loop_.now() - used > kIdleLeaseKept) idle.push_back(inode);
    }
    for (const InodePtr& inode : idle) {
        const Task give_back = [this, inode, written_at = inode->use.written_at] {
            if (inode->use.written_at == written_at) leases_.return_lease(inode);  // N14
        };
        inode->has_pages_alone() ? take_back(inode, give_back) : give_back();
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
    for (const auto& [ino, inode] : Inodes::Table(inodes_.all())) advance(inode);
}

bool Pages::are_gone(const Inode& inode) {
    const KernelPages& pages = inode.pages;
    return pages.lease == Under::none && pages.phase == Phase::open && !pages.asking;
}

bool Pages::give_up(const InodePtr& inode) {
    if (inode->pages.lease != Under::none) take_back(inode);
    return are_gone(*inode);
}

void Pages::drop_inherited(const InodePtr& inode) {
    if (!forget_) return;
    inode->pages.valid_end = kFileSizeLimit;
    inode->pages.lease = inode->opens.has_mappers() ? Under::alone : Under::shared;
    drop_stale(inode);
}

void Pages::take_back(const InodePtr& inode, Task gone) {
    KernelPages& pages = inode->pages;
    if (gone) pages.gone.push_back(std::move(gone));
    if (pages.phase != Phase::open) return;
    pages.phase = Phase::due;
    inode->opens.operation_began();
    const Nanos kept = std::max<Nanos>(0, pages.since + kPagesKept - loop_.now());
    loop_.after(kept, [this, inode] {
        inode->pages.since = loop_.now();
        close(inode, kSweepPatience);
    });
}

void Pages::close(const InodePtr& inode, Nanos patience) {
    KernelPages& pages = inode->pages;
    pages.phase = Phase::closing;
    // A read may wait long for its chunkds. The sweep does not: the read begins anew, and is held.
    const Nanos waited = loop_.now() - pages.since;
    if (waited > kReadPatience) {
        for (const auto& [number, again] : std::exchange(pages.reading, {})) again();
    }
    if (pages.reading.empty())
        return loop_.at(loop_.now() + kLastUse, [=, this] { sweep(inode, patience); });
    loop_.after(std::clamp(waited / 8, kLastUse, kSweepPatience),
                [=, this] { close(inode, patience); });
}

void Pages::sweep(const InodePtr& inode, Nanos patience) {
    inode->pages.phase = Phase::sweeping;
    inode->pages.refilled.clear();
    const auto state = std::make_shared<Sweep>();
    watch(inode, state, patience);
    const Task swept = [=, this] {
        loop_.cancel(state->timer);
        if (state->spoiled) return close(inode, std::min(2 * patience, kReadPatience));
        inode->pages.lease = Under::none;
        inode->pages.phase = Phase::open;
        inode->pages.passing.clear();
        inode->pages.refilled.clear();
        inode->pages.valid_end = 0;
        inode->pages.unleased_version.reset();
        for (const Task& gone : std::exchange(inode->pages.gone, {})) gone();
        end_batch(inode);
        inode->pages.revoked = false;
        if (stale_.erase(inode.get()) > 0 && stale_.empty()) {
            for (const Task& go : std::exchange(wait_for_fresh_, {})) go();
        }
        inode->opens.operation_ended();
        leases_.advance(inode);
        advance(inode);
    };
    // Older kernels, 6.1 among them, drop a page without waiting for its write-back. That may be
    // waiting for the buffer which the batch holds.
    forget_(inode->ino, all_but_held(inode->pages), [=, this] {
        await_write_backs(
            inode, [=, this] { end_batch(inode); }, swept);
    });
}

void Pages::watch(const InodePtr& inode, const std::shared_ptr<Sweep>& state, Nanos patience) {
    state->timer = loop_.after(patience, [=, this] {
        if (planted_bug("client.sweep_holds_reads")) return;
        state->spoiled |= !inode->pages.held.empty();
        watch(inode, state, patience);
        serve_held(inode->pages);
    });
}

}  // namespace lumeofs::client
