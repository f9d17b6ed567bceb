// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/leader_jobs.h"
#include <initializer_list>
#include <utility>
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

void tick_in_order(std::initializer_list<Job*> jobs) {
    for (Job* job : jobs) job->tick();
}

}  // namespace

LeaderJobs::LeaderJobs(JobContext context, LocalReplicas replicas, BlockRecount::Backlog& backlog)
    : context_(std::move(context)),
      recount(context_, backlog),
      volumes(context_, std::move(replicas)) {}

void LeaderJobs::tick_before_survey() { recount.tick(); }

// Append new jobs to their list: a different order changes what each simulator seed does.
void LeaderJobs::tick() {
    // Once for the whole cluster.
    if (context_.parts.leader.settings.group == 0) tick_in_order({&volumes});
    // In every volume, also during a restore.
    tick_in_order({&addresses, &review});
    // In every volume that serves clients. Outdated or just restored metadata must not replace or
    // expire a good snapshot, for example.
    if (!context_.parts.old.stops_clients())
        tick_in_order(
            {&rollbacks, &schedules, &writers, &incomplete, &stop_drain, &trees, &overwrites});
}

}  // namespace lumeofs::metad
