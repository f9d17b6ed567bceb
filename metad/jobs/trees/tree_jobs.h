// SPDX-License-Identifier: Apache-2.0
// TreeJobs: keeps a TreeRun for each unfinished `lumeofs rm -r`, `chown -R` and `clone -r`.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <memory>

#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

class TreeRun;

class TreeJobs final : public Job {
public:
    explicit TreeJobs(const JobContext& context);

    void tick() override;

private:
    const JobContext context_;
    const LeaderParts& parts_ = context_.parts;
    size_t running_ = 0;
    bool has_new_job_ = true;  // possibly
    std::map<uint64_t, std::shared_ptr<TreeRun>> runs_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::metad
