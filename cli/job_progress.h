// SPDX-License-Identifier: Apache-2.0
// Following a tree job that this user has started, or a clone that the command makes instead.
// Blocking; single-thread: main.
#pragma once

#include "client/remote/remote_fs.h"

namespace lumeofs::cli {

// Repeats `start` while too many jobs run. If it succeeds, await_job must follow.
Result<uint64_t> start_job(const std::function<Result<uint64_t>()>& start);
// Shows progress on a terminal, and returns the ended job. SIGINT cancels it.
Result<Json> await_job(client::RemoteFs& fs, uint64_t id);
// SIGINT ends the program once `clone` has removed its work and its snapshot.
Result<client::RemoteFs::Cloned> clone_here(
    client::RemoteFs& fs, const std::function<Result<client::RemoteFs::Cloned>()>& clone);
void print_skipped(const Json& job);
Status job_failure(const Json& job);  // Errc::canceled, with a complete message

Result<Json> own_job(client::RemoteFs& fs, uint64_t id);
std::string job_progress_text(const Json& job);

}  // namespace lumeofs::cli
