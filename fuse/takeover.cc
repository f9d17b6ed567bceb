// SPDX-License-Identifier: Apache-2.0
#include "fuse/takeover.h"

#include <poll.h>

#include <memory>
#include <optional>
#include <utility>

#include "client/saved_losses.h"
#include "client/state_transfer.h"
#include "common/base/log.h"

namespace lumeofs::fusefs {
namespace {

// After a crash, requests then wait for the cluster as usual, where signals and `soft` apply.
constexpr Nanos kClusterAwaited = 2 * kSecond;

Result<wire::SavedMountT> state_of_predecessor(GuardLink& guard) {
    wire::GuardMessageT ready;
    ready.kind = GuardLink::Kind::ready;
    ready.number = wire::kSavedMountVersion;
    guard.send(ready);
    std::optional<GuardPacket> packet = guard.await({GuardLink::Kind::state});
    if (!packet) return Status(Errc::io, "the guard process has died");
    LFS_ASSIGN(const SharedMemory memory, SharedMemory::map(std::move(packet->fds[kStateSlot])));
    return wire::decode_saved_mount(memory.bytes());
}

}  // namespace

Status take_over(RealLoop& loop, Session& session, GuardLink& guard, GuardPacket& start) {
    const bool has_crashed = start.message.kind == GuardLink::Kind::start_after_crash;
    LFS_TRY(session.connect(start));
    LFS_ASSIGN(wire::SavedMountT state,
               has_crashed ? session.recover(std::move(start.fds[kStateSlot]))
                           : state_of_predecessor(guard));
    if (has_crashed) {
        const bool has_lost = !session.replays_journal() && client::has_exposures(*state.client);
        LFS_LOG(error,
                "the client of {} {}, and is restarted{}",
                start.message.mount_point,
                start.message.text,
                has_lost ? "; changes that were not synced may be lost" : "");
    }
    session.start_journal();
    client::StateTransfer transfer(session.vfs());
    loop.run_and_wait([&] {
        session.restore(state);
        transfer.resume(*state.client);
        session.restore_journal();
    });
    if (session.replays_journal()) return {};  // it attaches once the guard has its journal
    // The guard bounds the wait of an upgrade.
    std::optional<Status> outcome;
    for (const Nanos until = loop.now() + kClusterAwaited; !outcome; poll(nullptr, 0, 1)) {
        loop.run_and_wait([&] { outcome = transfer.outcome(); });
        if (has_crashed && loop.now() >= until) break;
    }
    return outcome.value_or(Status());
}

}  // namespace lumeofs::fusefs
