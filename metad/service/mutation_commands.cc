// SPDX-License-Identifier: Apache-2.0
#include "metad/service/mutation_commands.h"

#include <sys/stat.h>

#include <algorithm>
#include <map>

#include "common/wire/footprint.h"
#include "metad/chunks/configs/new_chunks.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {

Result<wire::ApplyMutationT> single_command(Leader& leader,
                                            SessionService& sessions,
                                            RunningMutation& run,
                                            bool is_opening) {
    wire::ApplyMutationT command;
    command.trash_ns = leader.config().duration(setting::kTrashDays);
    if (auto* op = run.mutation.op.AsAllocate()) {
        const InodeId ino{op->ino};
        const auto missing = leader.state.missing_chunks(ino, op->first, op->count, run.session);
        if (Status placed = place_chunks(leader.chunkds, ino, missing, &command.placements);
            !placed.is_ok()) {
            return placed;
        }
        place_copies(leader.chunkds, ino, &command.placements);
        prepare_spares(leader.chunkds, ino, op, &command.placements);
    }
    for (InodeId ino : run.targets) command.recalled.push_back(ino.value);
    for (InodeId victim : leader.state.victims(run.mutation)) {
        command.recalled.push_back(victim.value);
        // A file that a rename replaces can be opened for a moment longer, by those who have just
        // looked its name up: open(2) of a name that is always there must not fail. The inode that
        // a Make on its way finds is open before we hear of it.
        const auto attr = leader.state.inode(victim);
        const bool file = attr && (S_ISREG(attr->mode) || S_ISLNK(attr->mode));
        const bool wanted = file && (wire::may_replace(run.mutation.op) || is_opening);
        if (wanted || leader.clients.leases.is_open(victim))
            command.openers.push_back(victim.value);
        sessions.orphans().add_holds(victim, &command.holds);
    }
    command.mutation = std::make_unique<wire::MutationT>(run.mutation);
    return command;
}

wire::ApplyMutationT batch_command(Leader& leader,
                                   SessionService& sessions,
                                   const RunningMutation& run) {
    wire::ApplyMutationT command;
    command.mutation = std::make_unique<wire::MutationT>(run.mutation);
    command.trash_ns = leader.config().duration(setting::kTrashDays);
    sessions.directories().check(run.session, command.mutation->batch.get());
    sessions.loans().restrict(run.session, command.mutation->batch.get());
    command.mutation->op.Reset();
    command.mutation->batch->seen.clear();
    if (run.replays) command.mutation->batch->ops.front()->refused = 0;
    ExportGuard(leader.clients, run.session).check(command.mutation->batch.get());
    std::map<uint64_t, InodeId> heirs;  // inodes of this batch, and whose policy they get
    const auto like = [&heirs](uint64_t ino) {
        return heirs.contains(ino) ? heirs[ino] : InodeId{ino};
    };
    const Nanos latest = leader.latest_time();
    for (const auto& logged : command.mutation->batch->ops) {
        // A time from before the clock was set back must not bring the deadlines nearer.
        if (logged->time_ns > latest + kMinute) logged->time_ns = leader.cluster_time();
        logged->time_ns = std::min(logged->time_ns, latest);
        logged->placements.clear();
        if (const auto* make = logged->op.AsMake(); make && leader.state.has_policies())
            heirs[logged->ino] = like(make->parent);
        auto* allocate = logged->op.AsAllocate();
        if (!allocate || logged->refused != 0 || !wire::fits_batch(logged->op)) continue;
        // The file may not be there yet, so each piece gets a place.
        std::vector<uint32_t> indices;
        for (uint32_t i = 0; i < allocate->count; ++i) indices.push_back(allocate->first + i);
        logged->refused = static_cast<uint16_t>(
            place_chunks(leader.chunkds, like(allocate->ino), indices, &logged->placements).code());
        prepare_spares(leader.chunkds, like(allocate->ino), allocate, &logged->placements);
    }
    return command;
}

}  // namespace lumeofs::metad
