// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/preload.h"

#include <algorithm>

#include "common/wire/footprint.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kItemsPerAttempt = 64;  // a miss repeats only these
constexpr uint32_t kChunksPreloaded = 16;

using TouchItem = std::function<void(size_t)>;

bool preload_items(
    Leader& leader, size_t from, size_t count, const TouchItem& touch, const Task& then) {
    for (; from < count; from += kItemsPerAttempt) {
        const auto read = [&] {
            for (size_t i = from; i < std::min(count, from + kItemsPerAttempt); ++i) touch(i);
        };
        const auto again = [=, &leader] {
            if (preload_items(leader, from, count, touch, then)) then();
        };
        if (!leader.state.try_read(read, leader.guarded(again))) return false;
    }
    return true;
}

// The leader does not look up the new names of a batch. Those of a single mutation are loaded so
// that apply, which holds up all later commits, need not wait for them.
void touch_operation(Leader& leader,
                     SessionId session,
                     const wire::MutationOpUnion& op,
                     bool is_logged) {
    const auto touch = [&](InodeId ino) {
        touch_inode(leader, session, ino);
        if (ino && !is_logged) leader.state.xattrs(ino);
    };
    const wire::Footprint print = wire::footprint_of(op);
    for (const InodeId ino : print.inodes) touch(ino);
    touch(print.source);
    for (const wire::Footprint::Name& name : print.names) {
        touch(name.parent);
        if (is_logged && !name.taken_away && !name.moved) continue;
        touch(leader.state.resolve(name.parent, name.name).value_or(InodeId{}));
    }
    if (const auto* wanted = op.AsAllocate(); wanted && !is_logged) {
        leader.state.missing_chunks(InodeId{wanted->ino}, wanted->first, wanted->count, session);
        leader.state.policy_of(InodeId{wanted->ino});
    }
}

void touch_file(Leader& leader, SessionId session, InodeId ino) {
    if (!ino) return;
    touch_inode(leader, session, ino);
    leader.state.xattrs(ino);
    leader.state.layout(ino, 0, kChunksPreloaded, session, false);
}

}  // namespace

void touch_inode(Leader& leader, SessionId session, InodeId ino) {
    if (!ino || !leader.state.directory_of(ino)) return;
    const LiveSession* live = leader.sessions.active(session);
    if (live == nullptr || !live->exported) return;
    std::map<InodeId, bool> known;
    leader.state.is_below(ino, InodeId{live->exported->root}, &known);
}

bool preload(Leader& leader,
             const std::shared_ptr<const wire::MutationT>& mutation,
             const Task& then) {
    const auto touch = [&leader, mutation](size_t i) {
        const SessionId session{mutation->session};
        if (i > 0) return touch_operation(leader, session, mutation->batch->ops[i - 1]->op, true);
        wire::MetaReplyT stored;
        leader.state.check_slot(session, mutation->slot, mutation->sequence, &stored);
        touch_operation(leader, session, mutation->op, false);
    };
    return preload_items(
        leader, 0, 1 + (mutation->batch ? mutation->batch->ops.size() : 0), touch, then);
}

bool preload(Leader& leader,
             const std::shared_ptr<const wire::SessionRequestT>& request,
             const Task& then) {
    const SessionId session{request->session};
    if (const auto* attach = request->op.AsAttach()) {
        const auto touch = [&leader, session, request](size_t i) {
            touch_inode(leader, session, InodeId{request->op.AsAttach()->opens[i]->ino});
        };
        return preload_items(leader, 0, attach->opens.size(), touch, then);
    }
    if (const auto* open = request->op.AsOpen()) {
        const auto touch = [&leader, session, request](size_t i) {
            const wire::OpenT& op = *request->op.AsOpen();
            touch_file(leader, session, InodeId{i == 0 ? op.ino : op.batch[i - 1].ino()});
        };
        // A longer batch is refused.
        return preload_items(
            leader, 0, 1 + std::min(open->batch.size(), kItemsPerAttempt), touch, then);
    }
    const auto* acquire = request->op.AsAcquireLease();
    if (acquire == nullptr) return true;
    const auto touch = [&leader, session, ino = InodeId{acquire->ino}](size_t) {
        touch_file(leader, session, ino);
    };
    return preload_items(leader, 0, 1, touch, then);
}

bool preload(Leader& leader,
             const std::shared_ptr<const wire::NodeRequestT>& request,
             const Task& then) {
    const auto* get = request->op.AsGetConfigs();
    const auto* report = request->op.AsChunkReport();
    if (get == nullptr && report == nullptr) return true;
    const auto touch = [&leader, request](size_t i) {
        const auto* asked = request->op.AsGetConfigs();
        leader.state.any_chunk(
            ChunkId{asked ? asked->chunks[i] : request->op.AsChunkReport()->chunks[i]->chunk});
    };
    return preload_items(leader, 0, get ? get->chunks.size() : report->chunks.size(), touch, then);
}

}  // namespace lumeofs::metad
