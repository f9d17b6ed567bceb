// SPDX-License-Identifier: Apache-2.0
// LeaderJobs: owns and ticks the jobs of one leadership. Routes and the health report use its
// members. To add a job, give it a member here and a place in tick().
// single-thread: the metad loop.
#pragma once

#include "metad/jobs/address_watch.h"
#include "metad/jobs/block_recount.h"
#include "metad/jobs/incomplete_files.h"
#include "metad/jobs/restore/review.h"
#include "metad/jobs/snapshots/rollbacks.h"
#include "metad/jobs/snapshots/snapshot_schedules.h"
#include "metad/jobs/stop_drain.h"
#include "metad/jobs/trees/tree_jobs.h"
#include "metad/jobs/unfinished_overwrites.h"
#include "metad/jobs/volumes/volume_desk.h"
#include "metad/jobs/writer_watch.h"

namespace lumeofs::metad {

class LeaderJobs {
    const JobContext context_;  // first, because the jobs are constructed from it

public:
    LeaderJobs(JobContext context, LocalReplicas replicas, BlockRecount::Backlog& backlog);

    // Both are called every beat, before and after the health monitor sends its survey.
    void tick_before_survey();
    void tick();

    BlockRecount recount;
    VolumeDesk volumes;
    AddressWatch addresses{context_};
    Review review{context_};
    Rollbacks rollbacks{context_};
    SnapshotSchedules schedules{context_, rollbacks};
    WriterWatch writers{context_};
    StopDrain stop_drain{context_};
    IncompleteFiles incomplete{context_};
    TreeJobs trees{context_};
    UnfinishedOverwrites overwrites{context_};
};

}  // namespace lumeofs::metad
