// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/tree_job.h"

#include "common/base/status.h"
#include "common/base/words.h"

namespace lumeofs::metad::record {
namespace {

const char* tree_job_state(const wire::TreeJobT& job) {
    const auto code = static_cast<Errc>(job.errc);
    if (job.ended_ns == 0) return code == Errc::ok ? "running" : "stopping";
    if (code == Errc::ok) return job.skipped == 0 ? "done" : "incomplete";
    return code == Errc::canceled ? "cancelled" : code == Errc::opnotsupp ? "declined" : "failed";
}

}  // namespace

JobTree tree_of(const wire::TreeJobT& job) {
    const wire::StartTreeJobT& request = *job.request;
    if (request.kind == wire::TreeJobKind::chown) return {InodeId{request.top}, {}, {}};
    if (request.kind == wire::TreeJobKind::remove)
        return {InodeId{request.top}, InodeId{request.parent}, request.name};
    return {InodeId{job.staging}, InodeId{request.parent}, staging_name(job)};
}

std::string staging_name(const wire::TreeJobT& job) {
    return ".clone-" + std::to_string(job.started_ns);
}

bool has_owner(const wire::SetAttrT& owner, uint32_t uid, uint32_t gid) {
    const auto keeps = [&owner](wire::SetAttrBits bit) {
        return (owner.valid & static_cast<uint32_t>(bit)) == 0;
    };
    return (keeps(wire::SetAttrBits::uid) || owner.uid == uid) &&
           (keeps(wire::SetAttrBits::gid) || owner.gid == gid);
}

Json tree_job_json(const wire::TreeJobT& job) {
    const std::vector<Json> skipped(job.skipped_paths.begin(), job.skipped_paths.end());
    Json json = {{"id", job.id},
                 {"kind", wire::EnumNameTreeJobKind(job.request->kind)},
                 {"state", tree_job_state(job)},
                 {"path", job.request->path},
                 {"uid", job.caller->uid},
                 {"host", host_of(job.request->client->address)},
                 {"started_at", date_text(job.started_ns)},
                 {"ended_at", job.ended_ns == 0 ? Json() : Json(date_text(job.ended_ns))},
                 {"done", job.done},
                 {"total", job.total == 0 ? Json() : Json(job.total)},
                 {"skipped", job.skipped},
                 {"skipped_paths", skipped},
                 {"why", Json::unless_empty(job.text)}};
    if (job.request->kind == wire::TreeJobKind::remove)
        return json.merge({{"trashed", job.trashed}, {"trashed_bytes", job.trashed_bytes}});
    if (job.request->kind != wire::TreeJobKind::clone) return json;
    return json.merge({{"bytes", job.bytes},
                       {"shared_bytes", job.shared_bytes},
                       {"incomplete_files", job.incomplete}});
}

}  // namespace lumeofs::metad::record
