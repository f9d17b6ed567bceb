// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/page_recall.h"

#include <sys/stat.h>

#include <utility>

#include "common/wire/permission_lease.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kPageRecallPatience = 250 * kMillisecond;

std::vector<InodeId> read_by_others(Clients& clients, const wire::QueryT& query) {
    const SessionId session{query.session};
    const wire::MetaReplyT page = clients.leader.state.query(query);
    if (page.errc != 0) return {};
    const InodeId directory{query.op.AsReadDir()->ino};
    std::vector<InodeId> inodes{directory, wire::permission_lease_of(directory)};
    for (const auto& entry : page.entries) {
        if (entry->attr && !S_ISDIR(entry->attr->mode) && entry->attr->nlink == 1)
            inodes.emplace_back(entry->ino);
    }
    std::erase_if(inodes, [&](InodeId ino) {
        return clients.leases.written_by_other(session, ino) ||
               (!clients.readers.others_have(session, ino) &&
                clients.leases.grantable(session, ino));
    });
    return inodes;
}

}  // namespace

bool recall_page_readers(Clients& clients, const wire::QueryT& query, Task then) {
    const SessionId session{query.session};
    const auto* list = query.op.AsReadDir();
    if (!list || !list->write || !list->recall_readers) return false;
    const LiveSession* asker = clients.sessions.active(session);
    if (!asker || clients.leader.passes.is_limited(asker->credential) ||
        !ExportGuard(clients, session).check_data(InodeId{list->ino}, true).is_ok())
        return false;
    const std::vector<InodeId> inodes = read_by_others(clients, query);
    if (inodes.empty()) return false;

    const Task finish = clients.leader.guarded([once = std::make_shared<Task>(std::move(then))] {
        if (*once) std::exchange(*once, nullptr)();
    });
    // Posted, because the message that returns a lease may go on to close the file.
    const Task returned = clients.leader.guarded(
        [&clients, finish, left = std::make_shared<size_t>(2 * inodes.size())] {
            if (--*left == 0) clients.leader.loop.post(finish);
        });
    clients.leader.loop.after(kPageRecallPatience, finish);
    const Nanos now = clients.leader.loop.now();
    for (const InodeId ino : inodes) {
        clients.readers.block(ino);
        clients.readers.recall_others(
            session, ino, now, clients.leader.guarded([&clients, ino, returned] {
                clients.readers.unblock(ino);
                returned();
            }));
        clients.leases.grantable(session, ino)
            ? returned()
            : clients.leases.claim(session, ino, Claim::change, now, returned);
    }
    return true;
}

}  // namespace lumeofs::metad
