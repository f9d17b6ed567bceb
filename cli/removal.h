// SPDX-License-Identifier: Apache-2.0
// `lumeofs rm` and the trash. Blocking; single-thread: main.
#pragma once

#include "cli/call.h"
#include "client/remote/remote_fs.h"

namespace lumeofs::cli {

// Says on standard error how much of a job's removals the trash keeps.
void warn_of_trash(const Call& call, const Json& job, const std::string& path);
// A file, or an empty directory.
Status remove_past_trash(client::RemoteFs& fs, const std::string& path);

}  // namespace lumeofs::cli
