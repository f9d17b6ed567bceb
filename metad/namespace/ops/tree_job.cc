// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/ops/tree_job.h"

#include <algorithm>

#include "common/wire/codec.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/records/tree_job.h"

namespace lumeofs::metad {
namespace {

constexpr auto kTreeJobRow = wire::DirectiveKind::tree_job;
constexpr size_t kTreeJobsRunningMax = 32;
constexpr size_t kTreeJobsPerUserMax = 4;
constexpr size_t kTreeJobsKept = 64;  // running ones included
constexpr size_t kTreeJobGroupsMax = 1'024;

// `id` 0: all.
std::vector<wire::TreeJobT> load_tree_jobs(Tables& t, uint64_t id) {
    std::vector<wire::TreeJobT> jobs;
    const NodeId last{id == 0 ? uint64_t{INT64_MAX} : id};
    for (const std::string& word : t.directives.words(kTreeJobRow, NodeId{id}, last)) {
        auto job = wire::decode<wire::TreeJob>(Bytes(word.begin(), word.end()));
        if (job && job->caller && job->request && job->request->client)
            jobs.push_back(std::move(*job));
    }
    return jobs;
}

void erase_tree_job(Tables& t, uint64_t id) {
    for (const std::string& word : t.directives.words(kTreeJobRow, NodeId{id}, NodeId{id}))
        t.directives.remove(kTreeJobRow, NodeId{id}, word);
}

bool is_own_job(const wire::TreeJobT& job,
                const wire::CallerT& caller,
                const wire::JobClientT* client) {
    const wire::JobClientT& starter = *job.request->client;
    return client && client->credential == starter.credential && client->root == starter.root &&
           caller.uid == job.caller->uid;
}

Errc check_job_request(OpContext& ctx, const wire::StartTreeJobT& op) {
    const bool clones = op.kind == wire::TreeJobKind::clone;
    if (!op.client || op.kind > wire::TreeJobKind::MAX || (op.snapshot != 0 && !clones))
        return Errc::inval;
    if (ctx.caller.groups.size() > kTreeJobGroupsMax) return Errc::toobig;
    if (op.snapshot != 0 && !is_in_snapshot(ctx.t, InodeId{op.top}, op.snapshot))
        return Errc::stale;
    InodeRow top, parent;
    if (Errc e = load_dir({ctx.t, op.snapshot}, InodeId{op.top}, &top); e != Errc::ok) return e;
    if (op.kind == wire::TreeJobKind::chown) {
        const auto ids = static_cast<uint32_t>(wire::SetAttrBits::uid | wire::SetAttrBits::gid);
        const uint32_t valid = op.owner ? op.owner->valid : 0;
        return valid != 0 && (valid & ~ids) == 0 ? Errc::ok : Errc::inval;
    }
    if (Errc e = load_dir(ctx.t, InodeId{op.parent}, &parent); e != Errc::ok) return e;
    if (Errc e = check_new_name(op.name, Errc::inval); e != Errc::ok) return e;
    if (!may(ctx.caller, parent, kMayExecute)) return Errc::acces;
    const std::optional<DentryRow> entry = ctx.t.dentries.load(parent.ino, op.name);
    if (!clones) return entry && entry->ino == top.ino ? Errc::ok : Errc::noent;
    // The copy reads every file and keeps every owner.
    if (ctx.caller.uid != 0 || !is_privileged(ctx.caller)) return Errc::opnotsupp;
    return entry ? Errc::exist : may_add(ctx.caller, parent);
}

// False: too many run.
bool make_room_for_job(OpContext& ctx, const wire::JobClientT& client) {
    const std::vector<wire::TreeJobT> jobs = load_tree_jobs(ctx.t, 0);
    const wire::TreeJobT* oldest = nullptr;
    size_t running = 0, own = 0;
    for (const wire::TreeJobT& job : jobs) {
        if (job.ended_ns == 0) {
            ++running;
            if (is_own_job(job, ctx.caller, &client)) ++own;
        } else if (!oldest || job.ended_ns < oldest->ended_ns) {
            oldest = &job;
        }
    }
    if (running >= kTreeJobsRunningMax || own >= kTreeJobsPerUserMax) return false;
    if (oldest && jobs.size() >= kTreeJobsKept) erase_tree_job(ctx.t, oldest->id);
    return true;
}

Reply start_tree_job(OpContext& ctx, const wire::StartTreeJobT& op) {
    if (Errc e = check_job_request(ctx, op); e != Errc::ok) return reply_error(e);
    if (!make_room_for_job(ctx, *op.client))
        return reply_error(Status(Errc::again, "too many jobs run; see `lumeofs job list`"));
    wire::TreeJobT job;
    job.id = ctx.index;
    job.request = std::make_unique<wire::StartTreeJobT>(op);
    job.caller = std::make_unique<wire::CallerT>(ctx.caller);
    job.caller->recovers = false;
    job.generation = ctx.t.state.cluster.generation;
    job.started_ns = ctx.now_ns;
    job.snapshot = op.snapshot;
    if (op.snapshot == 0) job.total = ctx.t.tree.below(InodeId{op.top}).inodes() + 1;
    save_tree_job(ctx.t, job);
    return reply_changes(job.id);
}

Reply cancel_tree_job(OpContext& ctx, const wire::CancelTreeJobT& op) {
    std::optional<wire::TreeJobT> job = load_tree_job(ctx.t, op.job);
    if (!job || (ctx.session && !is_own_job(*job, ctx.caller, op.client.get())))
        return reply_error(Status(Errc::noent, "there is no such job"));
    if (job->ended_ns != 0 || job->is_complete || job->errc != 0) return Reply();
    job->errc = static_cast<uint16_t>(Errc::canceled);
    save_tree_job(ctx.t, *job);
    return Reply();
}

}  // namespace

std::optional<wire::TreeJobT> load_tree_job(Tables& t, uint64_t id) {
    std::vector<wire::TreeJobT> jobs = load_tree_jobs(t, id);
    if (id == 0 || jobs.empty()) return std::nullopt;
    return std::move(jobs.front());
}

void save_tree_job(Tables& t, const wire::TreeJobT& job) {
    erase_tree_job(t, job.id);
    t.directives.save({.kind = kTreeJobRow,
                       .node = NodeId{job.id},
                       .word = std::string(as_text(wire::encode<wire::TreeJob>(job)))});
}

void reopen_unfinished_clones(Tables& t, Nanos fenced_ns) {
    for (wire::TreeJobT& job : load_tree_jobs(t, 0)) {
        if (job.errc == 0 || job.staging == 0 || job.ended_ns < fenced_ns) continue;
        const record::JobTree tree = record::tree_of(job);
        const std::optional<DentryRow> entry = t.dentries.load(tree.parent, tree.name);
        if (!entry || entry->ino != tree.top) continue;
        job.ended_ns = 0;
        save_tree_job(t, job);
    }
}

Reply get_tree_jobs(Tables& t, const wire::CallerT& caller, const wire::GetTreeJobsT& op) {
    std::vector<Json> items;
    for (const wire::TreeJobT& job : load_tree_jobs(t, op.job)) {
        if (is_own_job(job, caller, op.client.get())) items.push_back(record::tree_job_json(job));
    }
    const std::string text = Json(items).compact();
    Reply reply;
    reply.data.assign(text.begin(), text.end());
    return reply;
}

std::vector<wire::TreeJobT> TreeReads::tree_jobs(uint64_t id) {
    return load_tree_jobs(tables(), id);
}

// A removal must start also when the metadata disks are full.
const MutationRules kStartTreeJob = {
    .apply = [](OpContext& ctx,
                const auto& op) { return start_tree_job(ctx, *op.AsStartTreeJob()); },
    .grows = never_grows,
    .too_long =
        [](const auto& op) {
            return op.AsStartTreeJob()->path.size() > kMaxPathBytes ||
                   op.AsStartTreeJob()->name.size() > kMaxPathBytes;
        },
};

const MutationRules kCancelTreeJob = {
    .apply = [](OpContext& ctx,
                const auto& op) { return cancel_tree_job(ctx, *op.AsCancelTreeJob()); },
    .grows = never_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

}  // namespace lumeofs::metad
