// SPDX-License-Identifier: Apache-2.0
// `lumeofs job list | cancel`. With a client key, they cover the user's own jobs.
#include "cli/job_progress.h"
#include "cli/ops/ops.h"
#include "cli/sessions.h"

namespace lumeofs::cli {
namespace {

ApiAnswer ask_about_jobs(Call& call,
                         std::string_view route,
                         const std::function<Result<Json>(client::RemoteFs&)>& as_client) {
    ApiAnswer answer = call.ask(route);
    if (answer.status != 403) return answer;
    const Result<Session*> session = session_of(call);
    if (!session) return answer;
    const Result<Json> own = as_client(**session);
    return own ? ApiAnswer{200, *own} : api_error(own.status());
}

}  // namespace

int list_jobs(Call& call) {
    const auto own = [](client::RemoteFs& fs) -> Result<Json> {
        LFS_ASSIGN(const Json jobs, fs.own_jobs());
        return api_list(jobs.items()).json;
    };
    return call.tell(ask_about_jobs(call, "GET /jobs", own), [](const Json& list) {
        return table_text(list["items"],
                          "JOB=id KIND=kind STATE=state DONE=done TOTAL=total SKIPPED=skipped "
                          "UID=uid HOST=host PATH=path WHY=why");
    });
}

int cancel_job(Call& call) {
    const uint64_t id = parse_number(call["job"].text()).value_or(0);
    if (id == 0)
        return call.complain(
            api_error(400, "bad_request", "JOB must be the number of a job", "lumeofs job list"));
    const auto own = [id](client::RemoteFs& fs) -> Result<Json> {
        LFS_TRY(fs.cancel_job(id));
        return own_job(fs, id);
    };
    return call.tell(ask_about_jobs(call, "DELETE /jobs/*", own),
                     [](const Json& job) { return job_progress_text(job) + "\n"; });
}

}  // namespace lumeofs::cli
