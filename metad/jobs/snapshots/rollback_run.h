// SPDX-License-Identifier: Apache-2.0
// RollbackRun: one attempt to make a live tree equal to a snapshot.
//
// It walks the directories below which `saved` differs from the snapshot, three times:
//   1  Remove what the snapshot does not have anywhere. This makes room under inode quotas.
//   2  Restore the snapshot's entries, reusing files and directories that were moved.
//   3  Remove the remaining names, and revert the attributes of directories.
// Each step is an ordinary mutation that recalls leases and leaves a valid tree, so mounts stay
// coherent and an attempt may end anywhere. Files of one directory are handled concurrently.
// single-thread: the metad loop.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "metad/jobs/snapshots/rollback_plan.h"
#include "metad/namespace/reads/changed_directories.h"
#include "metad/service/namespace_service.h"

namespace lumeofs::metad {

class RollbackRun : public std::enable_shared_from_this<RollbackRun> {
public:
    using Ended = std::function<void(const Status&)>;
    RollbackRun(Leader& leader,
                NamespaceService& names,
                InodeId top,
                uint64_t target,
                uint64_t saved,
                Ended ended);

    void start() {
        later(0, [this] { advance(); });
    }
    // Ends it once the entries that it has begun are complete, so that no file stays half restored.
    void stop(const Status& why);

    uint64_t changes = 0;
    uint64_t skipped = 0;
    std::vector<std::string> skipped_paths;  // the first ones, each with its reason

private:
    enum class Pass : uint8_t { none, prune, restore, sweep };
    struct Listed {
        std::string name;
        InodeId ino;
        bool is_directory = false;
    };
    struct Frame {
        InodeId live = {};
        InodeId past = {};  // 0: the directory is to be removed
        Place place = {};
        std::deque<Listed> entries = {};
        uint64_t cookie = 0;
        bool at_end = false;
    };
    struct Job {
        RollbackEntry entry;
        bool descends = false;
        uint32_t attempts = 0;  // since the last progress
    };
    using JobPtr = std::shared_ptr<Job>;

    void later(Nanos delay, Task task);
    void advance();
    Status read_page(Frame& frame);
    void leave_directory();
    void restore_entries();
    void remove_entries();
    void begin(RollbackEntry entry, bool descends = false);
    void step(const JobPtr& job);
    void answered(const JobPtr& job, const RollbackStep& taken, const wire::MetaReplyT& reply);
    void skip(const JobPtr& job, Errc why);
    void finish(const JobPtr& job);
    void end(const Status& status);
    std::string path_of(const RollbackEntry& entry) const;

    Leader& leader_;
    NamespaceService& names_;
    const InodeId top_;
    RollbackPlan plan_;
    ChangedDirectories changed_;
    Ended ended_;  // empty once it was called
    Status stopped_;
    Pass pass_ = Pass::none;
    std::vector<Frame> stack_;
    size_t jobs_ = 0;
};

}  // namespace lumeofs::metad
