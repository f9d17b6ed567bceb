// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/unfinished_overwrites.h"

#include <utility>

#include "metad/sessions/session_service.h"

namespace lumeofs::metad {

// The announcement of a lease that is granted later follows the command in the log.
void UnfinishedOverwrites::tick() {
    constexpr uint32_t kFilesPerTick = 1'000;
    if (!leader_.format().has(Feature::uncommitted_writes)) return;
    leader_.change_waits.check();  // otherwise only mutations wake the log's readers
    if (is_proposing_ || sessions_.recovery().is_running()) return;
    const std::vector<InodeId> files = leader_.state.overwritten_files(checked_, kFilesPerTick);
    checked_ = files.size() < kFilesPerTick ? InodeId() : files.back();
    wire::ApplyCutTailsT command;
    for (const InodeId ino : files) {
        if (!leader_.clients.leases.written_by_other({}, ino)) command.inodes.push_back(ino.value);
    }
    if (command.inodes.empty()) return;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    is_proposing_ = true;
    leader_.propose(std::move(op), [this](const auto&) { is_proposing_ = false; });
}

}  // namespace lumeofs::metad
