// SPDX-License-Identifier: Apache-2.0
// TransferBatches: moves the small transfers of a busy program to workers (Loop::offload).
//
// A hand-off costs about as much as one small transfer with its encryption. So the transfers of all
// connections share jobs, and only while many calls are in flight. Transfers that come while a job
// runs wait for the next one: batches grow with the load.
// single-thread: the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "common/base/lifetime.h"
#include "common/env/transport.h"

namespace lumeofs {

class TransferBatches {
public:
    static constexpr uint64_t kCallsOnLoopMax = 8;
    // So many transfers do not wait for a running job: they start another.
    static constexpr size_t kTransfersPerExtraJob = 8;
    // Batching pauses after a series of jobs with too few frames to be worth their hand-offs.
    static constexpr uint64_t kJobsPerSeries = 32;
    static constexpr uint64_t kFramesPerJobMin = 3;
    static constexpr uint64_t kFramesPerPause = 8192;

    struct Transfer {
        Task work;  // on a worker
        Task done;  // on the loop; its captures must keep this object alive
    };
    // Called when the job starts. Empty if nothing is left to transfer.
    using Preparation = std::function<std::optional<Transfer>()>;

    explicit TransferBatches(Loop& loop) : loop_(loop) {}

    // For each frame that is sent or received.
    void count(FrameKind kind);
    bool is_busy() const { return calls_ > kCallsOnLoopMax && pause_frames_ == 0; }
    // Calls nothing from inside.
    void add(Preparation prepare);

private:
    bool may_start_job() const;
    void start_job();
    void job_ended();

    Loop& loop_;
    std::vector<Preparation> waiting_;
    bool is_start_posted_ = false;
    size_t running_jobs_ = 0;
    uint64_t calls_ = 0;  // an estimate: some requests get no reply
    uint64_t series_jobs_ = 0;
    uint64_t series_frames_ = 0;
    uint64_t pause_frames_ = 0;  // still to come
    Lifetime lifetime_;
};

}  // namespace lumeofs
