// SPDX-License-Identifier: Apache-2.0
// CrashLedger: what a new client must know after this one has crashed (U3), in memory that outlives
// the process: open handles, lock holders, and the records of Losses. The changes themselves are
// in the journal (journal/journal.h), without which they are lost.
//
// Each fact is recorded before the request is answered, and removed once it has ceased to hold. So
// a crash can report the loss of a change whose commit was under way, but never hide one. A record
// counts once its kind is set. A later release may read the ledger of a shared mount.
// single-thread: the loop.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "client/inode/loss_table.h"
#include "client/vfs.h"
#include "common/base/lifetime.h"
#include "common/env/loop.h"
#include "common/wire/handover.h"

namespace lumeofs::client {

class CrashLedger {
public:
    // Raise it when a record changes, or the layout of the file (fuse/guard/ledger_file.h).
    // A reader skips kinds that it does not know.
    static constexpr uint32_t kVersion = 4;
    static constexpr uint32_t kOldestVersion = 3;  // it has no journal
    enum class Kind : uint32_t {
        free,
        header,
        metad,
        view,
        handle,
        lock,
        pages = 7,
        stores,
        generation,
        loss,
        replays,
        deadline
    };
    struct Record {
        Kind kind = Kind::free;
        int32_t pid = 0;
        std::array<uint64_t, 7> values = {};
    };
    // Makes room for so many records, keeps the old ones and zeroes the rest. Empty: it has failed.
    using Grow = std::function<std::span<Record>(size_t count)>;

    // Records the client as it is. Requires: it has started, and the first `grow` succeeds.
    // `alive_at` is that of the crashed client that it continues, if any.
    CrashLedger(Loop& loop, Vfs& vfs, Grow grow, Nanos alive_at = 0);
    // `has_journal`: that keeps the locks and the changes, so their handles do not fail.
    static Result<wire::SavedClientT> read(std::span<const Record> records,
                                           bool has_journal = false);
    // The parts of the state that concern the kernel: generations and replays.
    static void read_generations(std::span<const Record> records, wire::SavedMountT* state);
    // For the guard, while the client runs. Up to this time of its loop, the kernel's pages are
    // under a lease, or the client drops them itself. Those that programs store into, or only
    // execute, do not expire.
    static Nanos page_deadline(std::span<const Record> records);
    static std::vector<InodeId> files_that_expire(std::span<const Record> records);
    static constexpr size_t kFirstRecords = 1'024;

    // --- before the answer to a request
    void opened(HandleId id);
    void add_flags(HandleId id, uint32_t flags);  // of OpenMode
    void closed(HandleId id);
    void used(InodeId ino);  // it was read, changed, synced or closed
    void locks_changed(InodeId ino);
    // The kernel has got or forgotten a directory of a view.
    void view_counted(InodeId number);
    // The kernel gets this directory with another generation from now on. The default is 0.
    void note_generation(InodeId ino, uint32_t generation);
    // While it names a thread, a release that does not know replays refuses this ledger.
    void note_replays(const wire::SavedReplaysT& replays);

private:
    using Slot = size_t;
    using Holder = std::tuple<HandleId, int32_t, bool, bool>;  // pid, is_flock, is_lost
    Slot add(const Record& record);                            // 0: there is no room
    void remove(Slot slot);
    Slot add_view(InodeId number);
    void note_loss(const LossKey& key, const LossEntry* entry);
    void note_pages(InodeId ino);
    void note_time();
    void note_lost_handles();
    void note_metads();

    Mount& mount_;
    const Grow grow_;
    std::span<Record> records_;
    std::vector<Slot> free_;
    std::unordered_map<HandleId, std::pair<Slot, Slot>> handles_;  // and its view
    std::map<LossKey, Slot> losses_;
    std::map<InodeId, std::map<Holder, Slot>> locks_;
    std::unordered_map<InodeId, Slot> views_;
    std::unordered_map<InodeId, Slot> generations_;
    std::map<InodeId, Slot> pages_;
    std::map<InodeId, Slot> stores_;  // files with KernelPages::has_stores
    std::set<std::string> metads_;
    Slot replays_ = 0;
    Slot deadline_ = 0;
    uint64_t losses_seen_ = 0;
    Timer slow_timer_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::client
