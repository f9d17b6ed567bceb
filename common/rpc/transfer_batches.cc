// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/transfer_batches.h"

#include <memory>
#include <utility>

namespace lumeofs {

void TransferBatches::count(FrameKind kind) {
    if (is_busy()) ++series_frames_;
    if (pause_frames_ > 0) --pause_frames_;
    if (kind == FrameKind::request) ++calls_;
    if (kind == FrameKind::reply && calls_ > 0) --calls_;
}

void TransferBatches::add(Preparation prepare) {
    waiting_.push_back(std::move(prepare));
    if (!may_start_job() || std::exchange(is_start_posted_, true)) return;
    loop_.post(lifetime_.guard([this] {
        is_start_posted_ = false;
        start_job();
    }));
}

bool TransferBatches::may_start_job() const {
    return running_jobs_ == 0 || waiting_.size() >= kTransfersPerExtraJob;
}

void TransferBatches::start_job() {
    if (!may_start_job()) return;
    const auto batch = std::make_shared<std::vector<Transfer>>();
    for (const Preparation& prepare : std::exchange(waiting_, {})) {
        if (auto transfer = prepare()) batch->push_back(std::move(*transfer));
    }
    if (batch->empty()) return;
    ++running_jobs_;
    loop_.offload(
        [batch] {
            for (const Transfer& transfer : *batch) transfer.work();
        },
        [this, batch] {
            job_ended();
            for (const Transfer& transfer : *batch) transfer.done();
        });
}

// The next job starts first, so that it runs while the loop handles the results of this one.
void TransferBatches::job_ended() {
    --running_jobs_;
    if (++series_jobs_ == kJobsPerSeries) {
        if (series_frames_ < kFramesPerJobMin * kJobsPerSeries) pause_frames_ = kFramesPerPause;
        series_jobs_ = series_frames_ = 0;
    }
    start_job();
}

}  // namespace lumeofs
