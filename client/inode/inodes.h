// SPDX-License-Identifier: Apache-2.0
// Inodes: the table of what is open here, inodes and handles.
//
// It also knows what our own requests about one inode do to each other when they cross. A create
// names no inode: the lease that its answer brings is in doubt if the inode was given up, or cut,
// meanwhile. An open waits for the cut of a file that nobody has open here: a lease that was
// granted before the cut would be of the old file, and writes under it would be refused.
//
// A *cached* file is closed here but keeps its read lease, and so stays open at the leader. Scans
// of all() skip these files, and obtain() makes one active again.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "client/inode/closed_files.h"
#include "client/inode/inode.h"
#include "client/inode/losses.h"
#include "client/inode/page_versions.h"

namespace lumeofs::client {

class Inodes {
public:
    using Table = std::map<InodeId, InodePtr>;

    Inodes(std::shared_ptr<CacheBudget> read_budget,
           MetadataBudget& metadata_budget,
           OnLoss on_loss);
    ~Inodes();
    Inodes(const Inodes&) = delete;
    Inodes& operator=(const Inodes&) = delete;

    // Copied by whoever calls back: the table may change meanwhile.
    const Table& all() const { return inodes_; }
    InodePtr find(InodeId ino) const;  // null if it is neither open nor cached
    // It is open or cached, or is being cut.
    bool tracks(InodeId ino) const;
    InodePtr unlisted(InodeId ino) const { return std::make_shared<Inode>(ino, cache_budget_); }
    InodePtr obtain(InodeId ino);
    void forget(const InodePtr& inode);
    // Its handles keep it, and answer Errc::io for ever [21].
    void lose(const InodePtr& inode);
    Table lose_all();

    // --- cached files
    void cache(const InodePtr& inode, Nanos now);
    bool has_room_to_open_ahead() const { return cached_.has_room_to_open_ahead(); }
    void evict_older(Nanos than) { cached_.evict_older(than); }
    void drop_cached();  // without telling the leader
    // The file is active again, and is to be closed at the leader.
    std::function<void(const InodePtr&)> on_evicted;

    // An answer of the leader with our changes laid over it, and what it tells of an open inode.
    Attr overlaid(Attr attr) const;
    void learn(const wire::MetaReplyT& reply);
    // It is asked for again before it is shown. `back`: the leader's may be older than ours.
    void doubt_attr(InodeId ino, bool back = false);
    void doubt_all();

    HandleId open_handle(HandlePtr handle);
    HandlePtr handle(HandleId id) const;  // null if unknown
    void close_handle(HandleId id) { handles_.erase(id); }
    const std::map<HandleId, HandlePtr>& handles() const { return handles_; }
    // For a successor process.
    HandleId last_handle() const { return last_handle_; }
    void skip_handles_to(HandleId last) { last_handle_ = last; }
    void restore_handle(const HandlePtr& handle) { handles_[handle->id] = handle; }

    PageVersions& page_versions() { return page_versions_; }  // of the files that are not in all()
    void kernel_forgot(InodeId ino);
    Losses& losses() { return losses_; }
    const Losses& losses() const { return losses_; }
    bool any_unwritten() const;  // a file is dirty, or has lost data

    // --- requests that cross
    void begin_create() { ++creates_; }
    bool end_create(InodeId ino);  // true: its lease is in doubt
    void given_up(InodeId ino);
    void begin_cut(InodeId ino) { ++cuts_[ino].running; }
    void end_cut(InodeId ino);
    bool wait_for_cut(InodeId ino, const Task& open);  // false: none is under way

private:
    void deactivate(const Inode& inode);

    struct Cuts {
        int running = 0;
        std::vector<Task> waiting;
    };

    void evict(InodeId ino);

    std::shared_ptr<CacheBudget> cache_budget_;
    Table inodes_;
    mutable ClosedFiles cached_;  // a lookup may expand a file
    PageVersions page_versions_;
    std::map<HandleId, HandlePtr> handles_;
    HandleId last_handle_ = 0;
    int creates_ = 0;             // under way
    std::set<InodeId> given_up_;  // meanwhile
    std::map<InodeId, Cuts> cuts_;
    Losses losses_;
};

}  // namespace lumeofs::client
