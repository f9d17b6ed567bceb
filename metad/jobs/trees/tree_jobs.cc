// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/trees/tree_jobs.h"

#include "metad/jobs/trees/tree_run.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/service/namespace_service.h"

namespace lumeofs::metad {

TreeJobs::TreeJobs(const JobContext& context) : context_(context) {
    parts_.names.on_tree_job = lifetime_.guard([this] {
        has_new_job_ = true;
        parts_.leader.loop.post(lifetime_.guard([this] { tick(); }));
    });
}

void TreeJobs::tick() {
    // Lifting the write fence reopens jobs that ended behind it.
    if (std::erase_if(runs_, [](const auto& entry) { return entry.second->has_ended(); }) > 0)
        has_new_job_ = true;
    StateMachine& state = parts_.leader.state;
    std::vector<wire::TreeJobT> jobs;
    if (has_new_job_ &&
        state.try_read([&] { jobs = state.tree_jobs(); }, lifetime_.guard([this] { tick(); }))) {
        has_new_job_ = !jobs.empty() && record::WriteFence::exists(parts_.leader.records());
        for (const wire::TreeJobT& job : jobs) {
            if (job.ended_ns == 0 && !runs_.contains(job.id))
                runs_[job.id] = std::make_shared<TreeRun>(context_, job.id, running_);
        }
    }
    running_ = runs_.size();
}

}  // namespace lumeofs::metad
