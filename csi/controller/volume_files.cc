// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/volume_files.h"

#include <algorithm>
#include <set>

#include "common/base/inode_flags.h"
#include "common/base/log.h"

namespace lumeofs::csi {
namespace {

constexpr size_t kRemovalJobsMax = 2;  // of the four that a key may run
constexpr Nanos kRemovalRetry = 600 * kSecond;
constexpr Nanos kRestorePoll = 50 * kMillisecond;

bool is_job_running(const Json& job) { return !job.is_null() && job["ended_at"].is_null(); }

// A job shows only the path of its source. Starting that path at the target identifies the job,
// also if the controller died before it could record the number.
std::string restore_path_prefix(const VolumeRecord& volume) {
    return volume.directory() + "/../..";
}

// The running one, or else the recorded one, or null.
Result<Json> find_restore_job(const Operation& op, const VolumeRecord& volume) {
    LFS_ASSIGN(const Json jobs, op.fs().own_jobs());
    Json recorded;
    for (const Json& job : jobs.items()) {
        if (!job["path"].text().starts_with(restore_path_prefix(volume))) continue;
        if (is_job_running(job)) return job;
        if (job["id"].number() == volume.job) recorded = job;
    }
    return recorded;
}

// The leader declines if the policies differ. This outlasts the call if it must.
Status copy_through_controller(const Operation& op,
                               const std::string& from,
                               const VolumeRecord& volume) {
    LFS_TRY(discard_files(op, volume));
    LFS_ASSIGN(const client::Attr top, op.fs().find(from));
    return op.fs().clone_tree(top, volume.files).status();
}

Status failure_of_restore(const Json& job) {
    const std::string why = job["why"].text();
    const bool lacks_room =
        why.ends_with(errc_text(Errc::dquot)) || why.ends_with(errc_text(Errc::nospc));
    return Status(lacks_room ? Errc::nospc : Errc::canceled,
                  fmt::format("job {} did not copy the files: {}", job["id"].text(), why));
}

// Snapshots share the tree's chunks, which would otherwise follow the policy of its new place.
Status keep_policy(const Operation& op, const VolumeRecord& volume, const client::Attr& tree) {
    const std::string policy = volume.request["policy"].text();
    if (policy.empty()) return {};
    const Status set = op.fs().set_xattr(tree.ino, std::string(kPolicyName), as_view(policy));
    // A policy that the cluster can no longer meet must not prevent the deletion.
    return may_be_in_progress(set.code()) ? set : Status();
}

}  // namespace

Status restore_files(const Operation& op, const SnapshotRecord& from, VolumeRecord& volume) {
    const std::string source = from.path() + "/data";
    Json job;
    do {
        LFS_ASSIGN(job, find_restore_job(op, volume));
        if (is_job_running(job)) continue;
        // The copy gets its name when it is complete.
        if (const auto copy = op.fs().find(volume.files); copy.code() != Errc::noent)
            return copy.status();
        if (job["state"].text() == "declined") return copy_through_controller(op, source, volume);
        if (!job.is_null()) return failure_of_restore(job);
        LFS_TRY(discard_files(op, volume));
        const auto started =
            op.fs().start_clone(restore_path_prefix(volume) + source, volume.files);
        if (started.code() == Errc::again) continue;
        LFS_ASSIGN(volume.job, started);
        LFS_TRY(volume.save(op.fs()));
    } while (op.call.pause(kRestorePoll));
    return Status(
        Errc::busy,
        fmt::format(
            "volume {} is being filled: {} entries so far", volume.id, job["done"].number()));
}

Status discard_files(const Operation& op, const VolumeRecord& volume) {
    if (!volume.snapshot.empty()) {
        LFS_ASSIGN(const Json job, find_restore_job(op, volume));
        if (is_job_running(job)) LFS_TRY(op.fs().cancel_job(job["id"].number()));
    }
    LFS_ASSIGN(const auto names, names_in(op.fs(), volume.directory()));
    for (const std::string& name : names) {
        const std::string path = volume.directory() + "/" + name;
        const Result<client::Attr> tree = op.fs().find_link(path);
        LFS_TRY(tolerate(Errc::noent, tree.status()));
        if (!tree) continue;  // the cancelled job has removed it
        LFS_TRY(keep_policy(op, volume, *tree));
        const auto target = fmt::format("{}/{}.{}", kRemovedDirectory, volume.id, tree->ino.value);
        LFS_TRY(tolerate(Errc::noent, op.fs().rename(path, target, false)));
    }
    return {};
}

Result<bool> TreeRemover::advance(const Operation& op) {
    std::erase_if(retry_at_, [](const auto& entry) { return entry.second.time_left() == 0; });
    LFS_ASSIGN(const auto names, names_in(op.fs(), kRemovedDirectory));
    if (names.empty()) return false;
    LFS_ASSIGN(const Json jobs, op.fs().own_jobs());
    std::set<std::string> running;
    for (const Json& job : jobs.items()) {
        if (job["kind"].text() == "remove" && is_job_running(job))
            running.insert(job["path"].text());
    }
    Status stuck;
    for (const std::string& name : names) {
        const std::string path = kRemovedDirectory + ("/" + name);
        if (running.size() >= kRemovalJobsMax) break;
        if (running.contains(path)) continue;
        if (retry_at_.contains(path)) {
            if (op.fs().find_link(path))
                stuck = Status(Errc::notempty, path + " remains; see `lumeofs job list`");
            continue;
        }
        if (tolerate(Errc::noent, op.fs().remove(path)).is_ok()) continue;
        const Result<uint64_t> started = op.fs().start_removal(path);
        if (started.code() == Errc::again) break;
        retry_at_[path] = Call::lasting(kRemovalRetry);
        if (!started) return started.status().with_context(path);
        running.insert(path);
    }
    if (running.empty()) LFS_TRY(stuck);
    return !running.empty();
}

}  // namespace lumeofs::csi
