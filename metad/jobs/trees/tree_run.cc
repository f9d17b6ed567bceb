// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/trees/tree_run.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/text.h"
#include "metad/jobs/trees/job_notice.h"
#include "metad/namespace/records/tree_job.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/service/namespace_service.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kTreeJobPause = 100 * kMillisecond;
constexpr size_t kTreeBatchStepsMin = 8;
constexpr size_t kEntriesReadPerStep = 4;  // bounds a task that finds nothing to do

}  // namespace

TreeRun::TreeRun(const JobContext& context, uint64_t id, const size_t& running)
    : context_(context), id_(id), running_(running) {
    leader_.loop.post(continuation());
}

Task TreeRun::continuation() {
    return lifetime_.guard([this] { advance(); });
}

// `then` gets only errors that a retry cannot cure. The run advances afterwards.
template <typename Op>
void TreeRun::propose(Op op, const Then& then) {
    wire::MutationOpUnion any;
    any.Set(std::move(op));
    const auto answered = [this, then](const wire::MetaReplyT& reply) {
        const auto code = static_cast<Errc>(reply.errc);
        const bool passes = code == Errc::busy || code == Errc::unavailable ||
                            code == Errc::again || code == Errc::not_leader;
        if (then) then(reply, code == Errc::ok || passes ? Status() : Status(code, reply.text));
        if (code == Errc::ok) return leader_.loop.post(continuation());
        leader_.loop.after(kTreeJobPause, continuation());
    };
    parts_.names.carry_out(std::move(any), lifetime_.guard(answered));
}

// The job outlives its session, but not the key or the export rule that admitted it.
Status TreeRun::check_rights() const {
    const wire::JobClientT& client = *job_.request->client;
    if (leader_.passes.has_ended(client.credential))
        return Status(Errc::acces, "its key was revoked or has expired");
    Hello hello;
    hello.role = client.is_admin ? Role::admin : Role::client;
    hello.login = {.generation = client.is_admin, .credential = client.credential};
    const auto now = export_for(
        leader_.state, *leader_.cluster, *leader_.settings.exports, hello, client.address);
    if (!now) return now.status();
    const wire::ExportT* exported = now->get();
    const bool holds = !exported || (!exported->read_only && exported->root == client.root &&
                                     are_same_ids(exported->ids.get(), job_.caller->ids.get()));
    return holds ? Status() : Status(Errc::acces, "its export has changed");
}

uint64_t TreeRun::own_snapshot() const {
    const wire::StartTreeJobT& request = *job_.request;
    if (request.kind != wire::TreeJobKind::clone || request.snapshot != 0) return 0;
    const bool is_known = job_.snapshot != 0;
    const std::string name = record::staging_name(job_);
    for (const SnapshotRow& row : leader_.state.snapshots(
             is_known ? job_.snapshot - 1 : id_, is_known ? 1 : UINT32_MAX, InodeId{request.top})) {
        if (row.name == name) return row.id;
    }
    return 0;
}

void TreeRun::advance() {
    if (parts_.old.stops_clients() || parts_.old.awaits_witness() || leader_.is_stopped() ||
        parts_.sessions.recovery().is_running())
        return void(leader_.loop.after(kTreeJobPause, continuation()));
    std::vector<wire::TreeJobT> found;
    if (!leader_.state.try_read([&] { found = leader_.state.tree_jobs(id_); }, continuation()))
        return;
    has_ended_ = found.empty() || found.front().ended_ns != 0;
    if (found.empty()) return;
    job_ = std::move(found.front());
    if (has_ended()) {
        LFS_LOG(info, "JOB: {}", escape_controls(record::tree_job_json(job_).compact()));
        return;
    }
    if (!leader_.state.try_read([this] { own_snapshot_ = own_snapshot(); }, continuation())) return;
    if (job_.is_complete || is_walk_over_) return end();
    if (!is_announced_ && job_.done == 0 && job_.errc == 0) return announce();
    if (job_.errc == 0 && failure_.is_ok()) failure_ = check_rights();
    if (job_.errc == 0 && !failure_.is_ok()) return stop(failure_);
    if (job_.errc != 0 && job_.staging == 0) return end();
    const bool is_fence_lifted =
        failure_.code() == Errc::rofs && !record::WriteFence::exists(leader_.records());
    if (job_.errc != 0 && (!std::exchange(is_undoing_, true) || is_fence_lifted)) {
        walk_.reset();
        failure_ = {};
    }
    if (!failure_.is_ok()) return end();
    walk_ ? walk() : begin_walk();
}

// An administrator's job waits for group 0, like any admin command. Others need only their volume.
void TreeRun::announce() {
    Json notice;
    if (!leader_.state.try_read([&] { notice = job_notice(leader_, job_); }, continuation()))
        return;
    const auto answered = [this](const ApiAnswer& answer) {
        const bool is_away =
            answer.error_code() == "no_leader" || answer.error_code() == "unreachable";
        is_announced_ = !is_away || !job_.request->client->is_admin;
        leader_.loop.after(is_announced_ ? 0 : kBeat, continuation());
    };
    context_.ask_cluster({"POST", "/login/job", notice}, lifetime_.guard(answered));
}

void TreeRun::begin_walk() {
    using Pass = TreeWalk::Pass;
    Pass pass = job_.request->kind == wire::TreeJobKind::chown ? Pass::chown : Pass::remove;
    if (job_.request->kind == wire::TreeJobKind::clone && !is_undoing_) {
        pass = job_.staging == 0 ? Pass::copy : Pass::find_links;
        if (job_.snapshot == 0) job_.snapshot = own_snapshot_;
        if (job_.snapshot == 0) {
            wire::MakeSnapshotT make;
            make.dir = job_.request->top;
            make.name = record::staging_name(job_);
            return propose(std::move(make), [this](const auto&, const Status& status) {
                if (!status.is_ok()) failure_ = status.with_context("cannot take a snapshot");
            });
        }
    }
    walk_.emplace(leader_.state, job_, pass, [this](InodeId ino) {
        return leader_.clients.leases.written_by_other({}, ino) ||
               parts_.sessions.directories().is_covered({}, ino);
    });
    walk();
}

// False: the run advances again later.
bool TreeRun::read_ahead(size_t steps_wanted) {
    DirectoryLeases& directories = parts_.sessions.directories();
    for (size_t read = 0; walk_->steps_ready() < steps_wanted && walk_->next_directory();) {
        if (read >= steps_wanted * kEntriesReadPerStep || !failure_.is_ok()) {
            leader_.loop.post(continuation());
            return false;
        }
        TreeWalk::Page page;
        if (!leader_.state.try_read([&] { page = walk_->read_page(); }, continuation()))
            return false;
        // A mount may have acknowledged entries that are not committed yet.
        if (page.error != Errc::stale &&
            directories.revoke_covers({}, {walk_->next_directory()}, continuation()))
            return false;
        for (const TreeWalk::Entry& entry : page.entries) {
            if (job_.snapshot == 0 && entry.is_directory &&
                leader_.clients.leases.written_by_other({}, entry.ino))
                directories.revoke_covers({}, {entry.ino}, [] {});
        }
        failure_ = walk_->add_page(page);
        read += page.entries.size() + kEntriesReadPerStep;
    }
    return true;
}

void TreeRun::walk() {
    const size_t steps =
        std::max(kTreeBatchStepsMin, kMaxOpsPerBatch / std::max<size_t>(running_, 1));
    if (!read_ahead(steps)) return;
    is_walk_over_ = walk_->steps_ready() == 0;
    if (is_walk_over_) return end();
    if (!is_undoing_ && !leader_.passes.may_work(job_.request->client->credential,
                                                 std::min(steps, walk_->steps_ready())))
        return void(leader_.loop.after(kTreeJobPause, continuation()));
    wire::TreeBatchT batch = walk_->take_batch(steps);
    batch.job = id_;
    // A mutation recalls the leases of its files one after the other, so start them all at once.
    for (const auto& step : batch.steps) {
        if (const InodeId ino{step->ino}; ino && !leader_.clients.leases.grantable({}, ino))
            leader_.clients.leases.claim({}, ino, Claim::change, leader_.loop.now(), [] {});
    }
    propose(std::move(batch), [this](const wire::MetaReplyT& reply, const Status& status) {
        const Status outcomes = walk_->applied(reply);
        failure_ = status.is_ok() ? outcomes : status;
    });
}

void TreeRun::stop(const Status& why) {
    wire::TreeBatchT batch;
    batch.job = id_;
    batch.errc = static_cast<uint16_t>(why.code());
    batch.text = why.text().empty() ? errc_text(why.code()) : why.text();
    propose(std::move(batch));
}

void TreeRun::end() {
    const std::string staging = record::staging_name(job_);
    if (own_snapshot_ != 0 && !keeps_snapshot_) {
        wire::RemoveSnapshotT remove;
        remove.dir = job_.request->top;
        remove.name = staging;
        return propose(std::move(remove), [this](const auto&, const Status& status) {
            keeps_snapshot_ = !status.is_ok();
        });
    }
    wire::TreeBatchT batch;
    batch.job = id_;
    batch.ends = true;
    if (is_undoing_ && leader_.state.place_of(InodeId{job_.staging})) {
        batch.skipped = 1;
        batch.errc = static_cast<uint16_t>(failure_.code());
        const char* const fate = failure_.code() == Errc::rofs
                                     ? "will be removed when the volume is writable"
                                     : "could not be removed";
        batch.skipped_paths = {staging + ": the unfinished clone " + fate};
    } else if (walk_ && !is_undoing_) {
        batch.skipped = walk_->skipped;
        batch.skipped_paths = walk_->skipped_paths;
    }
    propose(std::move(batch));
}

}  // namespace lumeofs::metad
