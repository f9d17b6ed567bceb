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

constexpr Nanos kOwnLockPatience = 50 * kMillisecond;

}  // namespace

void Pages::serve_queued(KernelPages& pages, const Status& status) {
    for (const KernelPages::Request& one : pages.take_queued()) one.go(status);
}

void Pages::read(const HandlePtr& file,
                 DataRange range,
                 const Caller& caller,
                 const Fetch& fetch,
                 const Done<ReadData>& done) {
    const InodePtr inode = file->inode;
    const bool may_be_overtaken = !inode->pages.may_be_filled() || inode->pages.has_sweep();
    const auto go = [=, this](const Status& status) {
        if (!status.is_ok()) return done(status);
        if (inode->opens.has_mappers()) inode->pages.refilled(range, caller.pid);
        const uint64_t number = ++last_number_;
        const Task again = [=, this] { read(file, range, caller, fetch, done); };
        inode->pages.read_began(number, range, again);
        const auto fetched = [=, this](Result<ReadData> data) {
            if (!inode->pages.read_ended(number)) return;
            // The page would miss the eviction. The new read waits for the session.
            if (data && !meta_.lease_valid()) return again();
            if (data && data->size < range.length)
                ended_early(inode, range.offset + data->size, may_be_overtaken);
            done(std::move(data));
        };
        if (!file->may_map()) return fetch(fetched);
        admit_fault(*file, range, caller.pid, [=](const Status& admitted) {
            admitted.is_ok() ? fetch(fetched) : fetched(admitted);
        });
    };
    inode->pages.request_queued({range, go, caller.fate});
    advance_(inode);
}

// A store that could not be written later must fail at its fault, but a read(2) need not. If the
// caller cannot be inspected, a quota refuses both and a read-only volume neither.
void Pages::admit_fault(const Handle& file,
                        DataRange range,
                        int32_t thread,
                        const StatusDone& done) {
    const StatusDone judged = [=, this, ino = file.ino](const Status& status) {
        if (status.is_ok()) return done(status);
        const auto found = [=](std::optional<bool> is_mapped) {
            done(is_mapped.value_or(status.code() != Errc::rofs) ? status : Status());
        };
        files_.find_mapping ? files_.find_mapping(thread, ino, found) : found(std::nullopt);
    };
    if (file.inode->pages.are_writes_refused()) return judged(Status(Errc::rofs));
    // Until an fsync has reported that, the program would go on with pages that lack its stores.
    if (file.inode->pages.has_stores() && inodes_.losses().check_handle(file).code() == Errc::nospc)
        return judged(Status(Errc::nospc));
    quotas_.admit_fault(file.inode, range, judged);
}

// A short read lowers the kernel's size, unless an invalidation has overtaken it. The zeros behind
// the end then go, so that the next read of them comes here.
void Pages::ended_early(const InodePtr& inode, uint64_t end, bool may_be_overtaken) {
    if (!inode->kernel_size.may_exceed(end)) return;
    if (!may_be_overtaken) return inode->kernel_size.size_lowered(end);
    loop_.after(kPagesKept, [=, this] { drop_(inode->ino, {{end, kFileSizeLimit - end}}, [] {}); });
}

// A plain write is never held for a sweep: its last page may be locked, or not.
void Pages::begin_write(const InodePtr& inode, StatusDone go) {
    if (inode->pages.may_be_filled()) return go(Status());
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

Done<uint64_t> Pages::drop_if_refused(InodeId ino, DataRange range, Done<uint64_t> done) {
    if (!drop_) return done;
    return [=, this, done = std::move(done)](const Result<uint64_t>& written) {
        if (written) return done(written);
        const Task answer = once([=] { done(written); });
        loop_.after(kOwnLockPatience, answer);
        drop_(ino, {range}, answer);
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

void Pages::opened(const Handle& file, const std::function<void(bool)>& go) {
    const InodePtr& inode = file.inode;
    RetainedPages& retained = inode->retained;
    if (inode->pages.is_covered()) {
        if (is_alone(*inode) && inode->lease.writes() && file.may_map()) cover_with_lease(inode);
        if (inode->opens.has_mappers() && !inode->may_store())
            return take_back(inode, [go] { go(false); });
        if (stale_.contains(inode.get())) return go(false);
        return drop_outdated(inode, [go] { go(true); });
    }
    const bool is_known = retained.is_current() && leases_.counts(*inode);
    const bool only_writes = file.writer && !file.may_map();  // it cannot use them
    if (only_writes && (is_known || forget_)) return go(true);
    // With O_DIRECT, each write would have to wait for its pages to go.
    const bool writes_direct = file.writer && (file.flags & OpenMode::kDirect) != 0;
    const bool keeps = is_known && !writes_direct && (forget_ || file.cached || !file.writer) &&
                       (forget_ ? is_alone(*inode) : retained.outdated().empty());
    if (!keeps) retained.invalidated();
    if (!keeps && !forget_ && file.cached && leases_.counts(*inode)) retained.filled();
    if (!keeps || !forget_) return go(keeps);
    inode->pages.pages_filled(kFileSizeLimit);
    granted(inode, Cover::exclusive, {});
    drop_outdated(inode, [go] { go(true); });
}

void Pages::closed(const InodePtr& inode) {
    inode->pages.last_handle_closed();
    if (!inode->pages.has_sweep()) inode->lease.yield_ended();
    if (forget_ && inode->retained.has_outdated_before_end())
        drop_outdated(inode, keep_open(inode, [this, inode] { advance_(inode); }));
}

void Pages::drop_outdated(const InodePtr& inode, const Task& done) {
    std::vector<DataRange> ranges = inode->retained.outdated();
    if (ranges.empty()) return done();
    forget_(inode->ino, std::move(ranges), [=, changes = inode->retained.changes()] {
        inode->retained.outdated_dropped(changes);
        done();
    });
}

// The file's lease protects pages better than that of its attributes, which any change recalls.
void Pages::cover_with_lease(const InodePtr& inode) {
    if (inode->pages.cover() != Cover::shared || inode->pages.has_sweep()) return;
    inode->pages.file_leased();
    inode->retained.filled();
}

// We have a lease of our own that is strong enough.
bool Pages::is_alone(const Inode& inode) const {
    return leases_.counts(inode) && !inode.lease.busy() &&
           (!inode.opens.has_mappers() || inode.lease.writes_from_start());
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
    if (inode->pages.take_staleness()) drop_stale(inode);
    if (inode->lease.mode() == wire::LeaseMode::read && is_alone(*inode)) cover_with_lease(inode);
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
        inode->pages.writes_refused(status.code() == Errc::rofs);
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

bool Pages::may_have_stores(const Inode& inode) const {
    return is_unleased(inode) || are_passed_on(inode) ? !inode.pages.write_backs().empty()
                                                      : inode.pending_stores_end() > 0;
}

void Pages::granted(const InodePtr& inode, Cover cover, const Status& status) {
    const bool had_prefix = inode->pages.has_only_prefix();
    if (!inode->pages.lease_decided(status.is_ok() ? cover : Cover::none, loop_.now())) return;
    if (!inode->has_exclusive_pages() || !inode->lease.held()) {
        if (!had_prefix) inode->retained.invalidated();
    } else {
        inode->pages.writes_refused(false);
        if (!inode->retained.is_current()) inode->retained.filled();
    }
    meta_.recorder().file_changed(inode);
    serve_queued(inode->pages, status);
}

uint64_t Pages::size_to_raise(const Attr& attr) {
    const InodePtr inode = inodes_.find(attr.ino);
    if (!inode || inode->opens.handles() == 0) return 0;
    inode->kernel_size.size_known(attr.size);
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

}  // namespace lumeofs::client
