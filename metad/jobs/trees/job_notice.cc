// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/trees/job_notice.h"

#include <fmt/format.h>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/jobs/base/paths.h"
#include "metad/leader/exports.h"

namespace lumeofs::metad {
namespace {

std::string job_path_word(const std::string& path) { return shell_word(excerpt(path, 200)); }

std::string job_owner_text(const wire::SetAttrT& owner) {
    const auto sets = [&owner](wire::SetAttrBits bit) {
        return (owner.valid & static_cast<uint32_t>(bit)) != 0;
    };
    return (sets(wire::SetAttrBits::uid) ? std::to_string(owner.uid) : "") +
           (sets(wire::SetAttrBits::gid) ? ":" + std::to_string(owner.gid) : "");
}

std::string job_command(StateMachine& state, const wire::StartTreeJobT& request) {
    Paths paths(state);
    const std::string top = job_path_word(paths.called(InodeId{request.top}));
    if (request.kind == wire::TreeJobKind::remove) return "rm -r " + top;
    if (request.kind == wire::TreeJobKind::chown)
        return fmt::format("chown -R {} {}", job_owner_text(*request.owner), top);
    const std::string parent = paths.called(InodeId{request.parent});
    return fmt::format("clone -r {} {}{}",
                       top,
                       job_path_word((parent == "/" ? parent : parent + "/") + request.name),
                       request.snapshot == 0 ? "" : " from a snapshot");
}

}  // namespace

Json job_notice(Leader& leader, const wire::TreeJobT& job) {
    const wire::JobClientT& client = *job.request->client;
    const uint32_t group = leader.settings.group;
    return {{"what",
             fmt::format("job {}{} as uid {}: {}",
                         job.id,
                         group == 0 ? "" : " @" + name_of_group(*leader.cluster, group),
                         job.caller->uid,
                         job_command(leader.state, *job.request))},
            {"key", client.credential},
            {"admin", client.is_admin},
            {"address", host_of(client.address)}};
}

}  // namespace lumeofs::metad
