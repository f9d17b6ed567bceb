// SPDX-License-Identifier: Apache-2.0
// Held: all that is known of a file under its lease, and our changes of it that are not bytes.
// Held is large on purpose: all of it must end together, with the lease.
// It is made when the leader grants the lease and destroyed when the lease goes [8 grant outlives
// its lease]. Answers that come later find nothing to change. Pure; guarded by its inode.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "client/base/types.h"
#include "client/inode/hole_changes.h"
#include "client/inode/read_cache.h"
#include "client/rpc/chunk_client.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

// The chunks of the file, as far as they are known.
struct Layout {
    using Grants = std::vector<std::unique_ptr<wire::ChunkGrantT>>;

    std::map<uint32_t, ChunkPtr> chunks;
    std::set<uint32_t> holes;  // indices without a chunk, unless all are known
    bool complete = false;     // all are known

    bool knows(uint32_t first, uint32_t last) const;
    // Our grants; a newer configuration that a chunkd has told stays.
    void adopt(const Grants& grants);
    // The answer to a question about [first, first + count): it may be older than what is known.
    void learn(uint32_t first, uint32_t count, const Grants& grants);
    // Metad has heard how far these have got.
    void told(const std::vector<wire::ChunkWritten>& written);
};

// The inline bytes of a file that grows are on their way into chunk 0 [34].
struct MovingOut {
    bool under_way = false;
    uint64_t change = 0;      // they are among the changes up to this number
    uint64_t size = 0;        // of the file before
    bool refused = false;     // there was no room: once all is answered, they stay inline
    bool taken_back = false;  // the leader is to drop the chunks that it gave for them
};

// Changed bytes [from, to) of the inline data.
struct InlineChange {
    uint64_t from = UINT64_MAX;
    uint64_t to = 0;

    bool empty() const { return from >= to; }
    void add(const InlineChange& other) {
        from = std::min(from, other.from);
        to = std::max(to, other.to);
    }
};

struct Held {
    explicit Held(std::shared_ptr<CacheBudget> budget) : cache(std::move(budget)) {}

    // The committed state.
    bool attr_known = false;
    Attr attr;
    uint64_t truncate_generation = 0;
    bool is_inline = false;
    bool inline_data_omitted = false;  // only under a read lease
    Layout layout;
    ReadCache cache;
    std::vector<InodeId> quota_accounts;  // whose byte quotas limit the file (quotas.h)
    uint64_t view_session = 0;            // of a view's file: the session that has opened it
    bool owner_quotas = false;            // the volume has quotas of users or groups

    // With our changes.
    uint64_t size = 0;
    FileTime mtime;
    bool mtime_changed = false;
    // Mode, owner and times that were set and go with the next commit; later ones replace earlier.
    SetAttrs gathered;
    int64_t changed_at = 0;  // the ctime of the last write, or of the last of these
    Bytes inline_data;       // at most kInlineMax
    InlineChange inline_change;
    HoleChanges holes;
    MovingOut moving;
    bool grower = false;  // allocated since the last clean release
    // A write beyond the size has failed: a commit is to cut what is left of it.
    bool tail_failed = false;
    uint64_t written_end = 0;   // how far bytes are on the chunkds, or the size was set
    uint64_t reserved_end = 0;  // of the zeros of Inode::reserve(), until all is committed
    bool reserves_tail() const { return reserved_end > size; }

    // A commit under this lease has set the mtime and version, and nobody has read the file since.
    bool mtime_committed = false;
    bool was_read = false;         // a reader here has opened it since the last write
    bool announced = false;        // overwrites, under this lease
    bool wrote_below_end = false;  // also over bytes that were not committed yet
    // The version whose commit has announced overwrites before there were any; 0: there is none.
    // That counts only until the version changes.
    uint64_t announced_ahead_at = 0;
    // The guess that goes with the next complete commit, unless the file is written before it.
    wire::NextWrites next_writes = wire::NextWrites::unstated;
    bool has_ended_writes = false;  // by NextWrites::none, under this lease
    // The version at which the leader said MetaReply.unknown_writer; 0: it did not.
    uint64_t unknown_writer_at = 0;
    bool is_unknown_writer() const {
        return unknown_writer_at != 0 && unknown_writer_at == attr.version;
    }
    bool has_announced() const { return announced || announced_ahead_at != 0; }
    bool is_announced_ahead() const {
        return announced_ahead_at != 0 && announced_ahead_at == attr.version;
    }
    bool may_overwrite() const { return mtime_committed && (announced || is_announced_ahead()); }
    bool ends_with_commit() const { return grower || has_announced(); }
    SetAttrs requested;  // by this mount, while the answer is missing from `attr`

    // If the lease is lost, the leader discards what the chunks hold from this offset on.
    uint64_t tail_start() const { return is_inline ? 0 : attr.size; }
    // Reads and writes go to the inline data.
    bool small() const { return is_inline && !moving.under_way; }
    // The data has changed: a time that was set before counts no more.
    void changed(int64_t now_ns) { changed_at = std::max(ctime_ns() + 1, now_ns); }
    void modified(int64_t now_ns) {
        changed(now_ns);
        mtime = FileTime::of(now_ns);
        mtime_changed = true;
        was_read = false;
        gathered.mtime.reset();
        next_writes = wire::NextWrites::unstated;
    }
    // The reply shows the layout from chunk 0 on, as far as it is there.
    void adopt_layout(const wire::MetaReplyT& reply);
    // The next read must fetch the layout, and the inline data with it.
    void omit_contents() {
        layout = {};
        inline_data_omitted = is_inline;
    }
    void learn_layout(const wire::GetLayoutT& asked, const wire::MetaReplyT& reply);
    void learn_quota(const wire::MetaReplyT& reply) {
        owner_quotas = reply.owner_quotas;
        quota_accounts.clear();
        for (const wire::QuotaRoom& room : reply.rooms) quota_accounts.emplace_back(room.root());
        if (!owner_quotas && reply.quota) quota_accounts.emplace_back(reply.quota->root());
    }
    // Chunks have gone: another client has cut the file, or we have.
    void forget_chunks() {
        cache.clear();
        layout = {};
    }
    // The leader has changed the size; the reply shows the file as it is now.
    void resized(const wire::MetaReplyT& reply);
    void zero_inline(uint64_t from, uint64_t to);
    void written_by(const Caller& caller);  // set-id bits go
    // Each compares the leader's present attributes with the last commit that is known here.
    bool has_same_contents(const wire::AttrT& now) const;
    bool has_same_permissions(const wire::AttrT& now) const;
    void cut_inline() { inline_data.resize(std::min(inline_data.size(), attr.size)); }
    int64_t ctime_ns() const { return std::max(attr.ctime_ns, changed_at); }
    void lay_over(uint64_t unwritten_bytes, Attr* attr) const;
};

}  // namespace lumeofs::client
