// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/open_file_register.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

namespace lumeofs::metad {
namespace {

// A client also reports files whose open or creation has not reached the leader yet.
constexpr size_t kUnknownOpensMax = 4'096;
constexpr uint64_t kNoReportAccepted = UINT64_MAX;

bool is_full_of_files(const wire::ApplyFreeOrphansT& command) {
    return command.in_use.size() + command.out_of_use.size() >= kMaxRowsPerCommand;
}

}  // namespace

OpenFileRegister::OpenFileRegister(Clients& clients, std::function<bool(SessionId)> is_gone)
    : clients_(clients), is_gone_(std::move(is_gone)) {
    for (const wire::OrphanHold& file : leader_.state.open_files()) {
        const SessionId id{file.session()};
        Files& files = sessions_[id];
        files.is_absent = true;
        files.recorded.insert(files.recorded.end(), InodeId{file.ino()});
        clients_.leases.set_absent_opener(id, InodeId{file.ino()}, true);
    }
}

void OpenFileRegister::reset(SessionId id, Files& files) {
    if (files.is_absent) {
        for (const InodeId ino : files.recorded) clients_.leases.set_absent_opener(id, ino, false);
    }
    Files fresh;
    fresh.recorded = std::move(files.recorded);
    fresh.has_changed = true;
    files = std::move(fresh);
}

void OpenFileRegister::attached(SessionId id) {
    Files& files = sessions_[id];
    reset(id, files);
    files.reports = true;
    for (const InodeId ino : clients_.leases.opened_by(id))
        files.open.insert(files.open.end(), ino);
}

void OpenFileRegister::requested(SessionId id, InodeId ino) {
    std::set<InodeId>& inodes = sessions_[id].requested;
    if (ino) inodes.insert(ino);
    if (inodes.size() > 2 * clients_.leases.inodes_of(id) + kUnknownOpensMax) {
        std::erase_if(
            inodes, [&](InodeId one) { return one != ino && !clients_.leases.has_open(id, one); });
    }
}

void OpenFileRegister::renewed(const LiveSession& session,
                               const wire::RenewT& op,
                               wire::MetaReplyT* reply) {
    Files& files = sessions_[session.id];
    files.requested_before = std::exchange(files.requested, {});
    reply->open_report = kNoReportAccepted;
    const wire::OpenReportT* report = op.opens.get();
    if (!report || report->attach != session.last_attach || report->number <= files.last_report)
        return;
    files.last_report = reply->open_report = report->number;
    files.has_changed = true;
    for (const uint64_t ino : report->closed) files.open.erase(InodeId{ino});
    const size_t limit = 2 * clients_.leases.inodes_of(session.id) + kUnknownOpensMax;
    for (const uint64_t ino : report->opened) {
        if (files.open.size() < limit) {
            files.open.insert(InodeId{ino});
        } else {
            reply->open_report = kNoReportAccepted;
        }
    }
}

// An attached session releases a cached file when its lease is recalled.
bool OpenFileRegister::may_use(SessionId id, InodeId ino) const {
    const LiveSession* session = clients_.sessions.find(id);
    if (!session) return false;
    const auto found = sessions_.find(id);
    if (session->attached || found == sessions_.end()) return true;
    const Files& files = found->second;
    // A session that has not attached to this leader has not said which files it uses.
    if (!files.reports && !session->outage.hung_up) return true;
    return files.open.contains(ino) || files.requested.contains(ino) ||
           files.requested_before.contains(ino) ||
           std::ranges::count(clients_.leases.users(ino, FileUse::write), id) > 0;
}

void OpenFileRegister::add_unreported(SessionId id, Files& files) const {
    files.open.merge(files.requested);
    files.open.merge(files.requested_before);
    for (const InodeId ino : clients_.leases.opened_by(id)) {
        if (may_use(id, ino)) files.open.insert(ino);
    }
    std::erase_if(files.open, [&](InodeId ino) { return !clients_.leases.has_open(id, ino); });
    files.is_dormant = files.has_changed = true;
}

void OpenFileRegister::tick() {
    if (is_proposing_) return;
    for (auto it = sessions_.begin(); it != sessions_.end();) {
        auto& [id, files] = *it;
        const bool is_gone = is_gone_(id);
        if (is_gone) {
            reset(id, files);
        } else if (!files.is_dormant && !files.is_absent && clients_.leases.is_dormant(id)) {
            add_unreported(id, files);
        }
        it = is_gone && files.recorded.empty() ? sessions_.erase(it) : std::next(it);
    }
    if (leader_.state.records_holders()) record_changes();
}

// Only files that the leader has let the session open are recorded.
void OpenFileRegister::compare(SessionId id, Files& files, wire::ApplyFreeOrphansT* command) const {
    std::vector<InodeId> changed;
    std::ranges::set_symmetric_difference(files.open, files.recorded, std::back_inserter(changed));
    files.has_changed = !changed.empty();
    for (const InodeId ino : changed) {
        if (is_full_of_files(*command)) return;
        if (!files.open.contains(ino)) {
            command->out_of_use.emplace_back(ino.value, id.value);
        } else if (clients_.leases.has_open(id, ino)) {
            command->in_use.emplace_back(ino.value, id.value);
        }
    }
}

void OpenFileRegister::record_changes() {
    wire::ApplyFreeOrphansT command;
    for (auto& [id, files] : sessions_) {
        if (files.has_changed && !is_full_of_files(command)) compare(id, files, &command);
    }
    if (command.in_use.empty() && command.out_of_use.empty()) return;
    is_proposing_ = true;
    wire::CommandOpUnion op;
    op.Set(wire::ApplyFreeOrphansT(command));
    leader_.propose(std::move(op), [this, command](const Result<wire::MetaReplyT>& reply) {
        is_proposing_ = false;
        if (!reply || reply->errc != 0) return;
        for (const wire::OrphanHold& file : command.in_use)
            sessions_.at(SessionId{file.session()}).recorded.insert(InodeId{file.ino()});
        for (const wire::OrphanHold& file : command.out_of_use)
            sessions_.at(SessionId{file.session()}).recorded.erase(InodeId{file.ino()});
        if (is_full_of_files(command)) record_changes();
    });
}

}  // namespace lumeofs::metad
