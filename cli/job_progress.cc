// SPDX-License-Identifier: Apache-2.0
#include "cli/job_progress.h"

#include <unistd.h>

#include <algorithm>

#include "cli/format.h"
#include "cli/interrupt.h"
#include "cli/process.h"

namespace lumeofs::cli {
namespace {

Result<Json> poll_job(client::RemoteFs& fs, uint64_t id) {
    const bool shows_progress = isatty(STDERR_FILENO) == 1;
    for (const Nanos began = time_now();;) {
        if (take_interrupt()) LFS_TRY(fs.cancel_job(id));
        LFS_ASSIGN(const Json job, own_job(fs, id));
        if (shows_progress) fmt::print(stderr, "\r\033[K");
        if (!job["ended_at"].is_null()) return job;
        if (shows_progress) fmt::print(stderr, "{}", job_progress_text(job));
        look_again_later(std::clamp((time_now() - began) / 20, 5 * kMillisecond, kSecond / 5));
    }
}

}  // namespace

Result<uint64_t> start_job(const std::function<Result<uint64_t>()>& start) {
    for (bool is_first = true;; is_first = false) {
        // The job may exist before the reply arrives.
        catch_interrupt();
        Result<uint64_t> id = start();
        if (!id) release_interrupt();
        if (id.code() != Errc::again) return id;
        if (is_first) fmt::print(stderr, "lumeofs: waiting: {}\n", printable(id.status().text()));
        look_again_later(kSecond / 2);
    }
}

Result<Json> await_job(client::RemoteFs& fs, uint64_t id) {
    Result<Json> job = poll_job(fs, id);
    release_interrupt();
    return job;
}

Result<client::RemoteFs::Cloned> clone_here(
    client::RemoteFs& fs, const std::function<Result<client::RemoteFs::Cloned>()>& clone) {
    fs.end_clones_if(is_interrupted);
    catch_interrupt();
    Result<client::RemoteFs::Cloned> cloned = clone();
    release_interrupt();
    return cloned;
}

void print_skipped(const Json& job) {
    const std::vector<Json> named = job["skipped_paths"].items();
    for (const Json& one : named) fmt::print(stderr, "lumeofs: {}\n", printable(one.text()));
    if (const uint64_t skipped = job["skipped"].number(); skipped > named.size())
        fmt::print(stderr, "lumeofs: {} more skipped\n", skipped - named.size());
}

Status job_failure(const Json& job) {
    const std::string why = job["why"].is_null() ? "" : ": " + job["why"].text();
    return Status(Errc::canceled, job_progress_text(job) + why);
}

std::string job_progress_text(const Json& job) {
    return format("job {}: {}, {}{} done",
                  job["id"].number(),
                  job["state"].text(),
                  job["done"].number(),
                  job["total"].is_null() ? "" : " of about " + job["total"].text());
}

Result<Json> own_job(client::RemoteFs& fs, uint64_t id) {
    LFS_ASSIGN(const Json jobs, fs.own_jobs(id));
    if (!jobs.items().empty()) return jobs.items().front();
    return Status(Errc::not_found, format("job {} is no longer listed; see the leader's log", id));
}

}  // namespace lumeofs::cli
