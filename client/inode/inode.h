// SPDX-License-Identifier: Apache-2.0
// Inode: one regular file (or other inode) that is open here. It joins these state machines, which
// do not know each other, and supplies the facts that each needs from the others:
//   Opens        the handles, and the leader's record of them
//   Lease        the lease, and the operations that wait for it
//   Unwritten    the changes that the cluster does not have yet
//   KernelPages  the kernel's cached pages; PageBatch has those that must be written together,
//                and RetainedPages those that outlast a lease
// Held is what is known of the file, and lasts as long as the lease. Pure; single-thread: the loop.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/base/view_numbers.h"
#include "client/inode/extent_map.h"
#include "client/inode/held.h"
#include "client/inode/kernel_pages.h"
#include "client/inode/kernel_size.h"
#include "client/inode/lease.h"
#include "client/inode/lease_use.h"
#include "client/inode/opens.h"
#include "client/inode/page_batch.h"
#include "client/inode/retained_pages.h"
#include "client/inode/unwritten.h"
#include "client/inode/writers.h"

namespace lumeofs::client {

struct Inode {
    Inode(InodeId number, std::shared_ptr<CacheBudget> budget)
        : ino(number), cache_budget(std::move(budget)) {
        last_attr.ino = number;
    }

    const InodeId ino;
    const std::shared_ptr<CacheBudget> cache_budget;

    bool unsettled = false;     // another writer has left InodeFlags::kOverwriting
    bool opened_ahead = false;  // by DirectoryPrefetch, and by no program yet
    Opens opens;
    Attr last_attr;  // shown while there is no lease
    Lease lease;
    LeaseUse use;
    std::unique_ptr<Held> held;  // while the lease is held, or taken again
    // Null after each change and at the end of the lease. A seek that began before keeps its own.
    std::shared_ptr<ExtentMap> extents;
    Unwritten unwritten;
    Writers writers;
    HandleId last_writer = 0;  // that was opened; it may be closed
    KernelPages pages;
    RetainedPages retained;
    PageBatch page_batch;
    KernelSize kernel_size;

    uint64_t serial = 0;  // rises when the data known here is void: what is fetched is not kept

    void wake_readers();
    bool is_lost() const { return lease.is_lost(); }  // operations ask admit() instead
    // For the answer to a write-back. Null if the lease has ended, or the file is lost.
    Held* live_held() const { return is_lost() ? nullptr : held.get(); }
    bool dirty() const { return unwritten.dirty(); }
    uint64_t last_change() const { return unwritten.last_change(); }
    // Only a commit ends it.
    bool unsaved() const {
        return dirty() || unwritten.committing() || (held && held->ends_with_commit());
    }
    // Its lease is about to change, or an operation counts on it: nobody else may touch it. All
    // work that makes it busy ends in an Advance.
    bool busy() const { return lease.busy() || lease.is_exclusive() || unwritten.committing(); }
    // Its writer has lost data that it may have closed. While it is dirty, that writer is here.
    bool lacks_data() const { return (shown().flags & InodeFlags::kDataPending) != 0; }
    bool idle() const {
        return !opens.wanted() && !opens.has_request() && !lease.held() && !busy() &&
               !lease.has_waiters();
    }
    bool is_unused() const { return !opens.wanted() && !is_lost(); }  // it may be closed
    bool has_exclusive_pages() const { return pages.cover() == KernelPages::Cover::exclusive; }
    // Programs may store into them, and nobody is told.
    bool may_store() const {
        const bool is_ours = lease.writes_from_start() || lease.yielded() == wire::LeaseMode::write;
        return has_exclusive_pages() && is_ours && opens.has_mappers();
    }
    uint64_t known_data_version() const { return (held ? held->attr : last_attr).data_version; }
    void learn_unleased(const Attr& attr);  // requires: no lease
    std::optional<PageVersion> page_version() const { return retained.version(clean_version()); }
    std::optional<PageVersion> clean_version() const;  // of the leased file, if all is committed
    void pages_diverged();                             // from the file: none of them may stay
    void yield_failed() { lease.yield_ended(), pages_diverged(); }
    // Below this offset, there may be stores into a mapping that have not become writes here yet.
    // That outlasts may_store() while a lost lease is taken again, and after a restart.
    uint64_t pending_stores_end() const {
        if (!pages.write_backs().empty()) return kFileSizeLimit;
        return has_exclusive_pages() && opens.has_mappers() ? pages.valid_end() : 0;
    }

    // These leave the facts of the mount at their defaults.
    LeaseFacts lease_facts() const {
        return {unsaved(), unwritten.committing() || unwritten.allocation.under_way()};
    }
    WriteBackFacts write_back_facts() const;
    CloseFacts close_facts() const;
    PageFacts page_facts() const;
    void note_writer(int32_t pid, const std::optional<CopyOwner>& user);  // before its write

    // The reply of Open, Make or AcquireLease gave us the lease.
    void adopt_grant(const wire::MetaReplyT& reply, bool shared);
    // From here on nothing that was known under the lease counts [8].
    void end_lease();
    // Bytes that are being fetched, or were, are of the file before a cut.
    void void_data();
    // Takes the committed state over, unless we know a later one. Our changes stay on top.
    void learn(const wire::AttrT& attr);
    void write(uint64_t offset, const Buffer& data, int64_t now_ns);  // into memory
    // The same from offset 0, but the size stays. Requires: over kInlineMax zeros, and no data.
    void reserve(const Buffer& zeros, int64_t now_ns);
    // With our changes: what is known, or an answer of the leader.
    Attr shown() const { return overlaid(held ? held->attr : last_attr); }
    Attr overlaid(Attr attr) const;

    // --- small files
    // The file outgrows its inline data: all of it becomes dirty bytes of chunk 0, and the commit
    // that covers them drops the inline row [34 small file moves out].
    void move_out();
    // The write that made it too large has failed, and its program knows. The file is as it was
    // before that write, with our earlier changes, which are still to be written.
    void stay_inline();

    std::string describe() const;
};
using InodePtr = std::shared_ptr<Inode>;

// For a file that may have pending stores. `tar --sparse` does not read a file without blocks.
inline void show_at_least_one_block(Attr* attr) {
    if (attr->allocated == 0) attr->allocated = std::min<uint64_t>(attr->size, kBlockSize);
}

// A directory that is being listed.
struct Listing {
    std::deque<DirEntry> entries;  // of the last request, not asked for yet
    bool at_end = false;           // nothing follows them
    uint64_t next_cookie = 0;      // that the first of them follows
    uint64_t end_cookie = 0;       // the highest when the listing began; 0: no bound
    bool kept = true;              // their attributes may be kept
};

// An open file or directory.
struct Handle {
    InodePtr inode;  // files
    InodeId ino;
    uint32_t flags = 0;  // OpenMode
    HandleId id = 0;
    int32_t opener = 0;              // pid
    std::optional<CopyOwner> owner;  // unknown after a handover, and with `idmap`
    std::optional<Author> author;    // unset if the client that opened it has not recorded one
    bool writer = false;
    bool cached = false;      // reads go through the kernel's pages
    Nanos closing_until = 0;  // a descriptor was closed; if it was the last, we hear of it by then
    ReadAhead read_ahead;
    std::optional<Listing> listing;                    // directories
    std::optional<std::vector<Task>> awaiting_reopen;  // reads of a view's file, in a successor

    // The one whose turn a transfer takes: the opener, because the kernel's requests name others.
    uint32_t user(const Caller& caller) const { return author.value_or(caller.author).uid; }
    bool may_map() const { return (flags & OpenMode::kAccess) == 2; }  // and store
    bool may_output() const { return (flags & (OpenMode::kAccess | OpenMode::kAppend)) == 1; }
    bool executes() const { return (flags & OpenMode::kExecute) != 0; }
    HandleKind kind() const {
        return {{writer, executes()}, may_map(), cached, (flags & OpenMode::kAppend) != 0};
    }
    bool is_lost() const { return inode && inode->is_lost(); }
    bool is_dir() const { return listing.has_value(); }
    bool is_view() const { return ViewNumbers::is_view(ino); }
};
using HandlePtr = std::shared_ptr<Handle>;

}  // namespace lumeofs::client
