// SPDX-License-Identifier: Apache-2.0
// OpenFiles: create, open, release. The leader knows of each inode whether this session has it
// open, and for writing; opens beyond that are local. It hears of a close a little later, and of
// many at once: the file may be opened again.
//
//   F6  A file that was only read keeps its lease after the close, and counts as open at the leader
//       for as long. So it can be reopened without a request, and then survives an unlink.
// single-thread: the loop.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/coherence/leases.h"
#include "client/coherence/locks.h"
#include "client/coherence/pages.h"
#include "client/inode/inodes.h"
#include "client/names/known_names.h"
#include "client/ops/attributes.h"
#include "client/ops/changes.h"
#include "client/ops/size_watch.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class OpenFiles {
public:
    OpenFiles(Loop& loop,
              MetaClient& meta,
              KnownNames& names,
              Changes& changes,
              Flusher& flusher,
              Inodes& inodes,
              Leases& leases,
              Attributes& attributes,
              Locks& locks,
              Pages& pages,
              const Advance& advance);

    void create(const Caller& caller,
                InodeId parent,
                const std::string& name,
                uint32_t mode,
                uint32_t flags,
                Done<Opened> done);
    void open(const Caller& caller, InodeId ino, uint32_t flags, Done<Opened> done);
    // Takes the read leases of files that programs may open soon, in one request, and caches them.
    // Requires: may_open_ahead(); no file is tracked by Inodes or has entries in the name log.
    void open_ahead(const std::vector<InodeId>& files);
    bool may_open_ahead() const;
    // Tells the leader of a file whose handles a crashed client has left. `done` comes before
    // the lease is used.
    void reopen(const InodePtr& inode, const StatusDone& done);
    void descriptor_closed(Handle& file) {
        file.closing_until = loop_.now() + kLastCloseLate;
        if (file.writer) file.inode->opens.writer_descriptor_closed();
    }
    void release(HandleId id);
    void kernel_forgot(InodeId ino) { inodes_.kernel_forgot(ino); }
    // The leader asks whether the file is being executed, or is open for writing (F7).
    void report_use(const wire::RecallT& question, bool has_waited = false);

    // Is it still needed? If not it is written back and closed at the leader. Called again after
    // each step.
    void close_if_unused(const InodePtr& inode);
    // It is about to be removed: the leader should not keep it as one that is open.
    void end_linger(InodeId ino);
    void tick();
    void close_at_once();  // from now on
    void stop();

private:
    void send_reopen(const InodePtr& inode, OpenUse use, const StatusDone& done);
    void replace_removed(InodeId ino,
                         uint32_t flags,
                         const std::function<void(uint32_t more_flags)>& create_again,
                         const Done<Opened>& done);
    void make_known(const InodePtr& inode, uint32_t flags, StatusDone done);
    void add_handle(const InodePtr& inode,
                    const Caller& caller,
                    uint32_t flags,
                    const MetaAnswer& created,
                    Done<Opened> done);
    void prepare(const HandlePtr& file, const Caller& caller, StatusDone done);
    CloseFacts close_facts(const Inode& inode) const;
    void close(const InodePtr& inode, bool may_delay);
    void release_at_leader(const InodePtr& inode);
    void close_behind_log(const InodePtr& inode);
    void linger(const InodePtr& inode);
    void run_lingering();
    void send_releases();
    uint64_t paged_version(const Inode& inode) const;

    Loop& loop_;
    MetaClient& meta_;
    KnownNames& names_;
    Changes& changes_;
    Flusher& flusher_;
    Inodes& inodes_;
    Leases& leases_;
    Attributes& attributes_;
    Locks& locks_;
    Pages& pages_;
    const Advance& advance_;
    SizeWatch sizes_{loop_, names_, inodes_, pages_};
    Nanos no_batches_until_ = 0;  // the leader has refused one
    bool lingers_ = true;
    Nanos series_until_ = 0;                    // a close before then continues a series
    std::multimap<Nanos, InodePtr> lingering_;  // by when the leader is told of the close
    std::vector<InodePtr> to_release_;          // gathered for one Release
    std::weak_ptr<Inode> last_synced_;          // lingers until the next creation at most
    bool gathering_ = false;
    Timer timer_;
};

}  // namespace lumeofs::client
