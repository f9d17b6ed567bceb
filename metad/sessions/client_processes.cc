// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/client_processes.h"

#include <algorithm>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/words.h"
#include "common/wire/command_session.h"

namespace lumeofs::metad {

ClientProcesses::ClientProcesses(Clients& clients, const DormantSessions& dormant)
    : clients_(clients), dormant_(dormant) {
    for (const wire::ClientProcessT& process : leader_.state.client_processes())
        processes_[SessionId{process.session}] = process;
}

void ClientProcesses::attached(const LiveSession& session, const wire::ClientProcessT* process) {
    if (!process || process->boot == 0) {
        if (processes_.erase(session.id) > 0) unrecorded_.insert(session.id);
        return record_changes();
    }
    first_attached_.try_emplace(session.id, leader_.loop.now());
    wire::ClientProcessT next = *process;
    next.session = session.id.value;
    next.origin =
        checksum_seeded(as_view(host_of(session.peer->address())), session.credential) | 1;
    next.exited = false;
    const auto fields = [](const wire::ClientProcessT& one) {
        return std::tuple(
            one.origin, one.machine, one.boot, one.pid_namespace, one.pid, one.exited);
    };
    if (fields(std::exchange(processes_[session.id], next)) == fields(next)) return;
    // At once: after a handover, the recorded process is about to exit.
    unrecorded_.insert(session.id);
    record_changes();
}

bool ClientProcesses::began_after(SessionId witness, SessionId silent) const {
    const LiveSession* heard = clients_.sessions.find(silent);
    return silent < witness && first_attached_.contains(witness) &&
           (!heard || heard->last_renewed <= first_attached_.at(witness));
}

void ClientProcesses::renewed(SessionId witness, const wire::RenewT& op, wire::MetaReplyT* reply) {
    if (!processes_.contains(witness)) return;
    const wire::ClientProcessT& live = processes_.at(witness);
    for (auto [it, end] = missing_.equal_range(live.origin); it != end; ++it) {
        const SessionId id = it->second;
        if (!processes_.contains(id) || has_exited(id) || !dormant_.is_asleep(id)) continue;
        wire::ClientProcessT& silent = processes_.at(id);
        if (silent.boot != live.boot) {
            silent.exited =
                live.machine != 0 && silent.machine == live.machine && began_after(witness, id);
        } else if (live.pid_namespace != 0 && silent.pid_namespace == live.pid_namespace) {
            silent.exited = op.exited_pids.size() <= kMaxSessions &&
                            std::ranges::count(op.exited_pids, silent.pid) > 0;
            if (!silent.exited) reply->missing_pids.push_back(silent.pid);
        }
        if (!silent.exited) continue;
        LFS_LOG(info,
                "the process of session {} has exited, as session {} on its host shows",
                id.value,
                witness.value);
        unrecorded_.insert(id);
    }
}

bool ClientProcesses::has_exited(SessionId id) const {
    const auto found = processes_.find(id);
    return found != processes_.end() && found->second.exited;
}

bool ClientProcesses::is_expendable(SessionId id) const {
    const auto row = leader_.state.session(id);
    return has_exited(id) || (row && row->mount == wire::kCommandClient);
}

void ClientProcesses::tick() {
    std::erase_if(processes_, [this](const auto& one) {
        if (clients_.sessions.contains(one.first) || dormant_.parked().contains(one.first))
            return false;
        unrecorded_.insert(one.first);
        return true;
    });
    if (!leader_.state.records_holders())
        std::erase_if(unrecorded_, [this](SessionId id) { return !processes_.contains(id); });
    std::erase_if(first_attached_,
                  [this](const auto& one) { return !processes_.contains(one.first); });
    missing_.clear();
    for (const auto& [id, process] : processes_) {
        if (!process.exited && dormant_.is_asleep(id)) missing_.emplace(process.origin, id);
    }
    record_changes();
}

void ClientProcesses::record_changes() {
    if (unrecorded_.empty() || !leader_.state.records_holders()) return;
    wire::ApplyFreeOrphansT command;
    std::vector<SessionId> ids;
    while (!unrecorded_.empty() && ids.size() < kMaxRowsPerCommand) {
        const SessionId id = ids.emplace_back(unrecorded_.extract(unrecorded_.begin()).value());
        auto& process = command.processes.emplace_back(std::make_unique<wire::ClientProcessT>());
        if (processes_.contains(id)) *process = processes_.at(id);
        process->session = id.value;
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [this, ids](const Result<wire::MetaReplyT>& reply) {
        if (!reply || reply->errc != 0) unrecorded_.insert(ids.begin(), ids.end());
    });
}

}  // namespace lumeofs::metad
