// SPDX-License-Identifier: Apache-2.0
// Pages: the kernel can use pages of a file only under a lease. So reads and mappings follow the
// writes of other mounts, and stores into a mapping overwrite none.
//
//   I13  Two kernels never have a page that one of them may store into.
//
// The pages of an open file go before its lease does, unless the recall allows a *yield*
// (inode/lease.h) or brings a prefix lease (common/wire/prefix_lease.h), which covers no mapping
// that programs may store into. Those of a closed file stay, and the next open compares their
// version (inode/retained_pages.h). The kernel serves a cached read without a request, so pages
// also go when the session's leases expire.
//
// A store sends nothing. So where a handle is open for reading and writing, pages need the write
// lease, which is then kept until it is recalled. Else any lease of the whole file will do, or
// the read lease of its attributes.
//
// A stopped cluster or read-only volume grants no write lease, and a read(2) looks like a fault.
// Unless a program is known to store into the file, pages are then served *unleased* and taken back
// at once. A store into one waits or fails as a write does, and is a conflict if the file has
// changed by then.
//
// Stores are *collected* by a write-back that keeps the pages, because a direct read may have
// pinned one as its buffer. Taking pages back is a *sweep*, which writes dirty pages back and waits
// for locked ones. It spares the pages of queued reads, which are locked and empty. It begins after
// a moment, or a page could be gone before its store [59 one page, two hosts]. inode/kernel_pages.h
// has its phases.
//
// A read that comes during a sweep may stop it [57 the recall waits for a read]. If the sweep does
// not end soon the reads are served, and it is repeated.
//
// A write *passes* the pages if its handle is direct. The kernel may read the page just before, a
// program store beside those bytes, and the page go back over them [62 an old page goes back]. So
// until its old pages are gone the write is unanswered, and lies over each page that goes back.
// A write through the pages may pass them, too: a sweep, or the kernel itself, may have taken the
// page that it had changed, and a read brought the old one anew. Only pages that other threads
// have read are dropped, and not for long: the write may hold the lock of its page.
//
// An append is *displaced* if the file does not end where the kernel assumed. The kernel derives
// the size from its own offset, and without a direct handle it keeps the bytes there too. So those
// pages are dropped before the answer, and the size is raised before the next attributes.
// single-thread: the loop.
#pragma once

#include "client/coherence/leases.h"
#include "client/coherence/locks.h"
#include "client/coherence/quotas.h"

namespace lumeofs::client {

// Pages is large on purpose: pages.cc gets them and page_recalls.cc gives them up, with one state.
class Pages {
public:
    Pages(OwnLoop& loop,
          MetaClient& meta,
          Inodes& inodes,
          Leases& leases,
          Flusher& flusher,
          Locks& locks,
          Quotas& quotas,
          const Advance& advance)
        : loop_(loop),
          meta_(meta),
          inodes_(inodes),
          leases_(leases),
          flusher_(flusher),
          locks_(locks),
          quotas_(quotas),
          advance_(advance) {}

    // For Mount::advance(). `needs_sweep`: the write-back waits for the mapped pages.
    void step(const InodePtr& inode, bool needs_sweep);

    void set_kernel(ForgetPages sweep, ForgetPages drop) {
        forget_ = std::move(sweep);
        drop_ = std::move(drop);
    }
    bool has_kernel() const { return bool(forget_); }
    void set_kernel_files(KernelFiles files) { files_ = std::move(files); }  // else it sweeps

    using RaiseSize = std::function<void(InodeId, uint64_t size)>;
    void set_kernel_sizes(uint64_t page_bytes, RaiseSize raise) {
        page_bytes_ = page_bytes;
        raise_ = std::move(raise);
    }
    uint64_t page_bytes() const { return page_bytes_; }

    // A read into pages. It may be fetched more than once. An error may say why there is no lease.
    using Fetch = std::function<void(Done<ReadData>)>;
    void read(const HandlePtr& file,
              DataRange range,
              const Caller& caller,
              const Fetch& fetch,
              const Done<ReadData>& done);
    // Around a write through them.
    void begin_write(const InodePtr& inode, StatusDone go);
    void begin_append(const InodePtr& inode, DataRange assumed, const FatePtr& fate, StatusDone go);
    void end_write(Inode& inode, DataRange range);
    // The kernel has copied the bytes into its pages already, and may keep them after an error.
    Done<uint64_t> drop_if_refused(InodeId ino, DataRange range, Done<uint64_t> done);
    // An append is taken in at `offset`. Its answer goes through the result.
    Done<uint64_t> appended(
        const InodePtr& inode, Way way, DataRange assumed, uint64_t offset, Done<uint64_t> done);
    // A program's write is taken in. Its answer goes through the result, and so after `old` pages.
    Done<uint64_t> pass(const InodePtr& inode,
                        Way way,
                        KernelPages::Bypass write,
                        DataRange old,
                        Done<uint64_t> done);
    // The same for a range that fallocate has zeroed.
    StatusDone pass_hole(const InodePtr& inode, DataRange hole, StatusDone done);
    // A page goes back: with those writes laid over it.
    static Buffer under_passing(const Inode& inode, uint64_t offset, Buffer page);

    // `go` is told whether pages from before may stay.
    void opened(const Handle& file, const std::function<void(bool)>& go);
    void closed(const InodePtr& inode);  // its last handle

    // The stores of programs so far come here as writes. The caller may hold the kernel's lock of
    // the inode, but no page lock, and must not be a truncation.
    void collect_stores(InodeId ino, const Task& done);
    void collect_all_stores(const Task& done);
    void before_setattr(InodeId ino, const SetAttrs& attrs, const Task& done);
    // The kernel writes a page back. Its answer goes through the result.
    Done<uint64_t> track_write_back(const InodePtr& inode, Done<uint64_t> done);
    // A page has exceeded a quota. The others are written too, and faults ask for room from now on.
    void on_overdraft(const InodePtr& inode);
    // Under the write lease. An error if the write is of an unleased page that is out of date.
    Status check_unleased(const InodePtr& inode, Way way);
    // There may be stores that have not become writes here, other than into unleased pages.
    bool may_have_stores(const Inode& inode) const;
    // A handle could map it for writing. Without has_kernel(), nothing more is known.
    bool may_be_mapped(InodeId ino) const;
    bool has_one_handle(InodeId ino) const;
    // Before a write lock ends. Other mounts that have the file open count on its stores as on
    // shared memory, also if this one dies.
    void write_back(const InodePtr& inode, const Task& done);

    // The kernel drops an answer with attributes if anything else has touched its inode meanwhile.
    // So a size that other mounts have made is told apart from them [61 the kernel drops a size].
    // Returns the size that the kernel must have before it gets `attr`, or 0.
    uint64_t size_to_raise(const Attr& attr);
    // Without a request of the kernel. A stale last page would show zeros after its old end.
    bool can_raise_sizes() const { return raise_ && !holds_reads_ && stale_.empty(); }
    void raise_size(InodeId ino, uint64_t size) { raise_(ino, size); }

    void note_prefix_lease(const wire::RecallT& recall);  // at its arrival, before any delay
    // Of any lease. It is passed on, or to `again` if an append call may have begun meanwhile.
    void on_recall(const wire::RecallT& recall, const Task& again);
    // Leases that end without a recall. Other mounts do not wait for these sweeps; a program here
    // that gets a lock does.
    void on_read_leases_gone();
    void on_lease_gone(const InodePtr& inode);
    void abandon(const InodePtr& inode);                // its handles and mappings fail
    static constexpr Nanos kTick = 500 * kMillisecond;  // at most
    void tick();
    void when_fresh(Task go);

    // Returns write leases that are clean and unused, so that a suspended host delays nobody.
    void return_idle_leases();

    // --- for a successor process (client/drain.h)
    void hold_reads(bool holds);          // those that would need a new lease
    bool give_up(const InodePtr& inode);  // true once they are gone
    bool pass_on(const InodePtr& inode);  // true once they are gone, or left to the successor
    bool are_passed_on(const Inode& inode) const;
    void inherit(const InodePtr& inode);  // such pages; requires: `last_attr`
    // The kernel may have pages from a crashed client.
    void drop_inherited(const InodePtr& inode);
    bool any_stale() const { return !stale_.empty(); }

private:
    static constexpr Nanos kPagesKept = 2 * kMillisecond;
    static constexpr Nanos kReadPatience = kSecond;

    struct Sweep {
        TimerId timer = 0;
        bool spoiled = false;  // reads were served meanwhile
    };

    static void serve_queued(KernelPages& pages, const Status& status = {});
    uint64_t page_start(uint64_t offset) const { return offset - offset % page_bytes_; }
    DataRange last_partial_page(DataRange write) const;
    bool is_alone(const Inode& inode) const;
    static bool is_unleased(const Inode& inode) {
        return inode.pages.unleased_version() && !inode.lease.has_yielded();
    }
    PageFacts facts_of(const Inode& inode) const;
    void ask_write(const InodePtr& inode);
    void ask_shared(const InodePtr& inode);
    void serve_unleased(const InodePtr& inode);
    void granted(const InodePtr& inode, KernelPages::Cover cover, const Status& status);
    void admit_fault(const Handle& file, DataRange range, int32_t thread, const StatusDone& done);
    void ended_early(const InodePtr& inode, uint64_t end, bool may_be_overtaken);
    void cover_with_lease(const InodePtr& inode);
    void drop_outdated(const InodePtr& inode, const Task& done);

    // --- page_recalls.cc
    void collect(const InodePtr& inode, const Task& done, int rounds = 2);
    bool may_yield(const Inode& inode) const;
    void prepare_yield(const InodePtr& inode, uint64_t recall, Task agreed, Task refused);
    void evict_expired();
    void sweep_unless_stored(const InodePtr& inode);
    void take_back(const InodePtr& inode, Task gone = {});
    void take_back_end(const InodePtr& inode, Task gone);  // the pages behind the prefix lease
    void end_batch(const InodePtr& inode);
    void drop_stale(const InodePtr& inode);
    void close(const InodePtr& inode, Nanos patience);
    void sweep(const InodePtr& inode, Nanos patience);
    void watch(const InodePtr& inode, const std::shared_ptr<Sweep>& state, Nanos patience);

    OwnLoop& loop_;
    MetaClient& meta_;
    Inodes& inodes_;
    Leases& leases_;
    Flusher& flusher_;
    Locks& locks_;
    Quotas& quotas_;
    const Advance& advance_;
    ForgetPages forget_, drop_;
    RaiseSize raise_;
    KernelFiles files_;
    uint64_t page_bytes_ = kBlockSize;
    uint64_t last_number_ = 0;  // of reads, write-backs and writes that pass
    uint64_t read_lease_ends_ = 0;
    size_t evictions_ = 0;  // in progress
    bool holds_reads_ = false;
    std::set<const Inode*> stale_;  // until their sweeps end
    std::vector<Task> wait_for_fresh_;
};

}  // namespace lumeofs::client
