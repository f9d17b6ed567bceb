// SPDX-License-Identifier: Apache-2.0
#include "cli/removal.h"

#include <fmt/ranges.h>
#include <sys/stat.h>

#include <algorithm>

#include "cli/format.h"
#include "cli/path_arguments.h"
#include "client/remote/entries.h"

namespace lumeofs::cli {

void warn_of_trash(const Call& call, const Json& job, const std::string& path) {
    if (call.as_json() || job["trashed"].number() == 0) return;
    const Json purge = {{"remote", path},
                        {"volume", call["volume"]},
                        {"metads", format("{}", fmt::join(call.metads(), ","))},
                        {"from_root", true}};
    // The paths of other keys start at their export, and they cannot purge.
    const std::string advice =
        call.key() && call.key()->role != Role::admin
            ? ""
            : "; to free the space now: " +
                  command_line(*std::ranges::find(commands(), "trash purge", &Command::name),
                               purge);
    fmt::print(stderr,
               "lumeofs: the trash keeps {} with {}{}{}\n",
               count_text(job["trashed"].number(), "item"),
               size_text(job["trashed_bytes"].number()),
               call["skip_trash"].flag()
                   ? ", which you may not write or which lead to earlier deletions"
                   : "",
               advice);
}

Status remove_past_trash(client::RemoteFs& fs, const std::string& path) {
    LFS_ASSIGN(const client::Attr victim, fs.find_link(path));
    LFS_ASSIGN(const client::Location at, fs.locate(path));
    using Action = client::EntryChange::Action;
    return client::RemoteEntries(fs)
        .change({.action = S_ISDIR(victim.mode) ? Action::rmdir : Action::unlink,
                 .at = at,
                 .bypasses_trash = true})
        .status();
}

}  // namespace lumeofs::cli
