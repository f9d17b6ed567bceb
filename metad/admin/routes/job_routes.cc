// SPDX-License-Identifier: Apache-2.0
// The tree jobs of a volume. Clients start them, so that they have a user's rights.
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/admin/routes/managers.h"
#include "metad/admin/routes/tree_orders.h"
#include "metad/namespace/records/tree_job.h"

namespace lumeofs::metad {
namespace {

std::vector<wire::TreeJobT> visible_jobs(Office& at, const ApiRequest& request, uint64_t id = 0) {
    const ManagedKeys managed(at.leader, request);
    std::vector<wire::TreeJobT> jobs = at.leader.state.tree_jobs(id);
    std::erase_if(jobs, [&managed](const wire::TreeJobT& job) {
        return !managed.contains(job.request->client->credential);
    });
    return jobs;
}

}  // namespace

void list_jobs(Office& at, const ApiRequest& request, const ApiDone& done) {
    std::vector<Json> items;
    for (const wire::TreeJobT& job : visible_jobs(at, request))
        items.push_back(record::tree_job_json(job));
    done(api_list(items));
}

void cancel_job(Office& at, const ApiRequest& request, const ApiDone& done) {
    wire::CancelTreeJobT op;
    op.job = parse_number(request.subject).value_or(0);
    const std::string what = "job " + request.subject;
    const ApiAnswer unknown =
        api_error(404, "not_found", "there is no " + what, "lumeofs job list");
    if (op.job == 0 || visible_jobs(at, request, op.job).empty()) return done(unknown);
    carry_out(at, op, [=, &at, id = op.job](const wire::MetaReplyT& reply) {
        if (reply.errc != 0) return done(refusal(reply, what));
        const std::vector<wire::TreeJobT> jobs = at.leader.state.tree_jobs(id);
        done(jobs.empty() ? unknown : ApiAnswer{200, record::tree_job_json(jobs.front())});
    });
}

}  // namespace lumeofs::metad
