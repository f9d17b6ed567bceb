// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/preload.h"

#include <algorithm>

#include "common/wire/footprint.h"
#include "metad/leader/preloading.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kChunksPreloaded = 16;

// The leader does not look up the new names of a batch. Those of a single mutation are loaded so
// that apply, which holds up all later commits, need not wait for them.
void touch_operation(Clients& clients,
                     SessionId session,
                     const wire::MutationOpUnion& op,
                     bool is_logged) {
    const auto touch = [&](InodeId ino) {
        touch_inode(clients, session, ino);
        if (ino && !is_logged) clients.leader.state.xattrs(ino);
    };
    const wire::Footprint print = wire::footprint_of(op);
    for (const InodeId ino : print.inodes) touch(ino);
    touch(print.source);
    for (const wire::Footprint::Name& name : print.names) {
        touch(name.parent);
        if (is_logged && !name.taken_away && !name.moved) continue;
        touch(clients.leader.state.resolve(name.parent, name.name).value_or(InodeId{}));
    }
    if (const auto* wanted = op.AsAllocate(); wanted && !is_logged) {
        clients.leader.state.missing_chunks(
            InodeId{wanted->ino}, wanted->first, wanted->count, session);
        clients.leader.state.policy_of(InodeId{wanted->ino});
    }
}

void touch_file(Clients& clients, SessionId session, InodeId ino) {
    if (!ino) return;
    touch_inode(clients, session, ino);
    clients.leader.state.xattrs(ino);
    clients.leader.state.layout(ino, 0, kChunksPreloaded, session, false);
}

}  // namespace

void touch_inode(Clients& clients, SessionId session, InodeId ino) {
    if (!ino || !clients.leader.state.directory_of(ino)) return;
    const LiveSession* live = clients.sessions.active(session);
    if (live == nullptr || !live->exported) return;
    std::map<InodeId, bool> known;
    clients.leader.state.is_below(ino, InodeId{live->exported->root}, &known);
}

bool preload(Clients& clients,
             const std::shared_ptr<const wire::MutationT>& mutation,
             const Task& then) {
    const auto touch = [&clients, mutation](size_t i) {
        const SessionId session{mutation->session};
        if (i > 0) return touch_operation(clients, session, mutation->batch->ops[i - 1]->op, true);
        wire::MetaReplyT stored;
        clients.leader.state.check_slot(session, mutation->slot, mutation->sequence, &stored);
        touch_operation(clients, session, mutation->op, false);
    };
    return preload_items(
        clients.leader, 0, 1 + (mutation->batch ? mutation->batch->ops.size() : 0), touch, then);
}

bool preload(Clients& clients,
             const std::shared_ptr<const wire::SessionRequestT>& request,
             const Task& then) {
    const SessionId session{request->session};
    if (const auto* attach = request->op.AsAttach()) {
        const auto touch = [&clients, session, request](size_t i) {
            touch_inode(clients, session, InodeId{request->op.AsAttach()->opens[i]->ino});
        };
        return preload_items(clients.leader, 0, attach->opens.size(), touch, then);
    }
    if (const auto* open = request->op.AsOpen()) {
        const auto touch = [&clients, session, request](size_t i) {
            const wire::OpenT& op = *request->op.AsOpen();
            touch_file(clients, session, InodeId{i == 0 ? op.ino : op.batch[i - 1].ino()});
        };
        // A longer batch is refused.
        return preload_items(
            clients.leader, 0, 1 + std::min(open->batch.size(), kItemsPerAttempt), touch, then);
    }
    const auto* acquire = request->op.AsAcquireLease();
    if (acquire == nullptr) return true;
    const auto touch = [&clients, session, ino = InodeId{acquire->ino}](size_t) {
        touch_file(clients, session, ino);
    };
    return preload_items(clients.leader, 0, 1, touch, then);
}

}  // namespace lumeofs::metad
