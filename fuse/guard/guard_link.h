// SPDX-License-Identifier: Apache-2.0
// GuardLink: one end of a guard's socket to a client or a guard. A packet is a GuardMessage of
// schema/handover.fbs with descriptors. Move-only; one thread uses it at a time.
#pragma once

#include <array>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>

#include "common/wire/handover.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

// A client that the guard executes has this first argument, and its link on this descriptor.
inline constexpr const char* kGuardedFlag = "--guarded";
inline constexpr int kGuardLinkFd = 3;

// The places of a packet's descriptors. Their numbers are part of the protocol.
enum GuardSlot : size_t {
    kLifeSlot,      // a LifeSign
    kDeviceSlot,    // /dev/fuse
    kAbortSlot,     // writing to it aborts the connection
    kLifelineSlot,  // with auto_unmount, fusermount3 acts when all its holders have died
    kStateSlot,     // a SavedMount, or a CrashLedger
    kProcessSlot,   // between guards: a pidfd of a client
    kLinkSlot,      // between guards: the link to an offered client
    kLockSlot,      // between guards: the lock of the active one
    kGuardSlots,
};

struct GuardPacket {
    wire::GuardMessageT message;
    std::array<OwnedFd, kGuardSlots> fds;
};

class GuardLink {
public:
    using Kind = wire::GuardKind;
    using Fds = std::map<GuardSlot, int>;  // negative ones are left out

    GuardLink() = default;
    explicit GuardLink(OwnedFd socket) : socket_(std::move(socket)) {}
    int fd() const { return socket_.get(); }  // negative once the other end has closed

    // A failure shows as the end of the link.
    void send(wire::GuardMessageT message, Fds fds = {}) const;
    void send(Kind kind, const std::string& text = "", Fds fds = {}) const;
    void forward(const GuardPacket& packet) const;
    std::optional<GuardPacket> receive_now() { return receive(false); }
    // Blocks, and skips other kinds. nullopt: the other end has closed.
    std::optional<GuardPacket> await(std::initializer_list<Kind> kinds);

private:
    std::optional<GuardPacket> receive(bool waits);

    OwnedFd socket_;
};

}  // namespace lumeofs::fusefs
